"""Simulates directory faults: a lost data directory, a restored old copy, and an unmounted disk.

An old copy can cause harm if no member can tell that it is outdated, so it is restored only if the cluster does not
depend on the missing data. The affected member must either recover all of its data or stop with an error. If it stops,
the simulated administrator restarts it with an empty disk. An unmounted disk, by contrast, is brought back even in the
worst case, when it is missing the most data.
"""

from __future__ import annotations

from collections.abc import Callable
from typing import Final

from tests.simulation.damage import damage_log, damage_store_and_checkpoints
from tests.simulation.disk import only_what_is_sure
from tests.simulation.invariants.durable_member import LOG_DIRECTORY, durable_log
from tests.simulation.invariants.reference import Reference
from tests.simulation.lost_disks import can_spare, is_whole
from tests.simulation.node import DiskCopy, SimulatedNode
from tests.simulation.world import World
from zetcd.actors.actor import SNAPSHOT

_LOOK_SECONDS: Final = 0.2
#: The maximum time that a member is kept down, whether or not the others have overtaken it.
_DOWN_SECONDS_MAX: Final = 2.0
#: The fraction of runs in which a member is started once without its disk.
_UNMOUNTED_CHANCE: Final = 0.3


class Directories:
    """Injects each directory fault once per run, as soon as it is safe to do so.

    This may not be until the other faults have stopped.
    """

    def __init__(
        self,
        world: World,
        nodes: list[SimulatedNode],
        reference: Reference,
        boot_later: Callable[[SimulatedNode], None],
    ) -> None:
        """Set up directory faults for ``nodes``, using ``boot_later`` to restart them."""
        self._world = world
        self._rng = world.rng("directories")
        self._mounts = world.rng("mounts")
        self._damage = world.rng("damage")
        self._nodes = nodes
        self._reference = reference
        self._boot_later = boot_later
        #: The number of faults that have not been injected yet.
        self.left = 0
        self.is_over = True
        for node in nodes:
            node.gave_up = self._start_with_nothing

    def start(self) -> None:
        """Schedule the faults."""
        self.left = 2
        self.is_over = False
        self._world.after(self._rng.uniform(0.5, 5.0), self._lose_data)
        self._world.after(self._rng.uniform(0.5, 4.0), self._copy)
        if self._mounts.random() < _UNMOUNTED_CHANCE:
            self.left += 1
            self._world.after(self._mounts.uniform(0.5, 4.0), self._unmount)
        for _ in range(self._damage.choice((0, 1, 2))):
            self._world.after(self._damage.uniform(1.0, 5.0), self._damage_files)

    def _damage_files(self) -> None:
        """Damage either a member's log or its store and checkpoints."""
        if self.is_over or not self.left:
            return
        node = self._damage.choice(self._nodes)
        if not self._may_trouble(node) or SNAPSHOT not in node.processes:
            self._world.after(_LOOK_SECONDS, self._damage_files)
        elif self._damage.random() < 0.5:
            damage_store_and_checkpoints(node)
        else:
            damage_log(node, self._damage)
            self._boot_later(node)

    def _start_with_nothing(self, node: SimulatedNode) -> None:
        node.lose_disk()
        self._boot_later(node)

    def _lose_data(self) -> None:
        """Delete the data directory of a member whose log is stored separately."""
        if self.is_over:
            return
        node = self._rng.choice(self._nodes)
        if self._may_trouble(node):
            node.lose_data()
            self._boot_later(node)
            self.left -= 1
        else:
            self._world.after(_LOOK_SECONDS, self._lose_data)

    def _may_trouble(self, node: SimulatedNode) -> bool:
        """Return whether a member is unaffected by other faults and the cluster can operate without it.

        A member that is recovering with a new log is excluded, because its disk does not show which entries it
        acknowledged earlier.
        """
        is_free = node.is_wanted and not node.is_held
        has_all = is_free and is_whole(node) and not durable_log(node).is_recovering
        return has_all and can_spare(node, self._nodes, self._reference)

    # --- remounted disks ---------------------------------------------------------------------------

    def _unmount(self) -> None:
        """Start a member without its disk."""
        if self.is_over:
            return
        node = self._mounts.choice(self._nodes)
        if not self._may_trouble(node) or not self._knows_others(node, disk := node.copied_disk()):
            self._world.after(_LOOK_SECONDS, self._unmount)
            return
        node.lose_disk()
        self._boot_later(node)
        # Usually wait until the member has been admitted with its new log. Otherwise, interrupt the admission at a
        # random point.
        is_patient = self._mounts.random() < 0.7
        seconds = self._mounts.uniform(0.1, 2.5)
        self._world.after(seconds, lambda: self._get_ahead(node, disk, is_patient=is_patient))

    def _get_ahead(self, node: SimulatedNode, disk: DiskCopy, *, is_patient: bool) -> None:
        """Stop a minority for a while, so that the rest commit entries that neither it nor ``disk`` has."""
        if self.is_over:
            return
        if is_patient and not self._may_trouble(node):
            self._world.after(_LOOK_SECONDS, lambda: self._get_ahead(node, disk, is_patient=True))
            return
        others = [each for each in self._nodes if each.is_wanted and each is not node]
        self._mounts.shuffle(others)
        newest = max((each.led_term for each in others), default=0)
        others.sort(key=lambda each: each.led_term == newest)
        away, seconds = others[: len(others) // 2], self._mounts.uniform(0.1, 1.0)
        self._hold_down(away, seconds)
        self._world.after(seconds, lambda: self._mount(node, disk, others[len(away) :]))

    def _mount(self, node: SimulatedNode, disk: DiskCopy, ahead: list[SimulatedNode]) -> None:
        """Restart a member from its old disk while the members with newer entries are down."""
        if node.is_held or not can_spare(node, self._nodes, self._reference):
            self._world.after(_LOOK_SECONDS, lambda: self._get_ahead(node, disk, is_patient=True))
            return
        self._world.note("mounted again", node.name)
        node.crash(is_power_loss=True)
        node.put_back(disk)
        self._hold_down([node], _LOOK_SECONDS)
        self._hold_down(ahead, self._mounts.uniform(0.0, 3.0))
        self.left -= 1

    def _hold_down(self, nodes: list[SimulatedNode], seconds: float) -> None:
        held = [node for node in nodes if not node.is_held]
        for node in held:
            node.crash(is_power_loss=False)
            node.is_held = True

        def release() -> None:
            for node in held:
                node.is_held = False
                if node.is_wanted and not node.is_up:
                    node.start()

        self._world.after(seconds, release)

    # --- old copies -------------------------------------------------------------------------------

    def _copy(self) -> None:
        """Copy a member's disk at an arbitrary moment, like a volume snapshot."""
        if self.is_over:
            return
        node = self._rng.choice([node for node in self._nodes if node.is_wanted])
        copy = node.copied_disk()
        if self._knows_others(node, copy):
            self._world.note("copy", node.name)
            self._world.after(self._rng.uniform(0.2, 3.0), lambda: self._take_down(node, copy))
        else:
            self._world.after(_LOOK_SECONDS, self._copy)

    def _knows_others(self, node: SimulatedNode, copy: DiskCopy) -> bool:
        """Return whether a member restored from ``copy`` would depend on other members for a quorum.

        If the member was the only voter when the copy was taken, it would act as a complete cluster and diverge until
        the others contacted it.
        """
        log = durable_log(node, only_what_is_sure(copy.disk, LOG_DIRECTORY))
        commit = log.hard_state.commit
        confs = [self._reference.at(index)[2] for index in range(commit, log.last_index + 1)]
        return commit > 0 and all(len(conf.voters) != 1 for conf in confs)

    def _take_down(self, node: SimulatedNode, copy: DiskCopy) -> None:
        """Stop a member to restore its old copy, as soon as the cluster can operate without that member."""
        if self.is_over:
            return
        if self._may_trouble(node):
            # A volume can be swapped without a reboot.
            node.crash(is_power_loss=self._world.rng("reboots").random() < 0.5)
            node.is_held = True
            self._put_back(node, copy, self._world.now + _DOWN_SECONDS_MAX)
        else:
            self._world.after(_LOOK_SECONDS, lambda: self._take_down(node, copy))

    def _put_back(self, node: SimulatedNode, copy: DiskCopy, until: float) -> None:
        """Restore the copy once the cluster does not depend on the missing data.

        On timeout, leave the disk unchanged.
        """
        is_harmless = can_spare(node, self._nodes, self._reference) and self._are_ahead(node)
        if not is_harmless and self._world.now < until and not self.is_over:
            self._world.after(_LOOK_SECONDS, lambda: self._put_back(node, copy, until))
            return
        node.is_held = False
        if is_harmless:
            node.put_back(copy)
            self.left -= 1
        else:
            self._world.after(_LOOK_SECONDS, lambda: self._take_down(node, copy))
        if node.is_wanted:
            node.start()

    def _are_ahead(self, node: SimulatedNode) -> bool:
        """Return whether all other voters have every entry of ``node`` and cannot win a term that it voted in."""
        reference, log = self._reference, durable_log(node)
        ids = {each for conf in reference.conf_states for each in conf.voters}
        others = [each for each in self._nodes if each.node_id in ids and each is not node]
        return not reference.has_open_change and all(
            is_whole(other) and not other.is_candidate() and durable_log(other).is_ahead_of(log)
            for other in others
        )
