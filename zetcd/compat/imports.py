"""Keeps released module paths and names importable, so that programs written for a release continue to work.

Importing a module by its old path returns the same module object as importing it by its new path. Every program imports
this file, so it must load quickly.
"""

import sys
from importlib.machinery import ExtensionFileLoader, ModuleSpec, PathFinder

from zetcd.compat.alias import add_old_names, alias_spec, call_after_import
from zetcd.compat.names import RENAMED

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Sequence

#: Maps old module paths to new ones. An entry for a package also applies to its submodules, and the resulting path may
#: itself be remapped.
MOVED = {
    "zetcd.actors.apply.leader_duties": "zetcd.actors.apply.leader_tasks",
    "zetcd.actors.raft.answer_route": "zetcd.actors.raft.response_router",
    "zetcd.actors.repair.admitters": "zetcd.actors.repair.peer_activity",
    "zetcd.runtime.lmdb.memory_budget": "zetcd.runtime.memory_budget",
    "zetcd.actors.apply.answers": "zetcd.actors.apply.pending_responses",
    "zetcd.actors.snapshot.divergence_check": "zetcd.actors.repair.divergence_check",
    "zetcd.actors.snapshot.scrubber": "zetcd.actors.repair.scrubber",
    "zetcd.http2": "zetcd.api.http2",
    "zetcd.ctl": "zetcd.commands.zetcdctl",
    "zetcd.utl": "zetcd.commands.zetcdutl",
    "zetcd.commands.utl": "zetcd.commands.zetcdutl.program",
    "zetcd.compiled": "zetcd.common.compiled",
    "zetcd.defects": "zetcd.common.defects",
    "zetcd.durations": "zetcd.common.durations",
    "zetcd.commands.zetcdctl.go_text": "zetcd.common.go_text",
    "zetcd.keys": "zetcd.common.keys",
    "zetcd.name_lookup": "zetcd.common.name_lookup",
    "zetcd.process_list": "zetcd.common.process_list",
    "zetcd.scalars": "zetcd.common.scalars",
    "zetcd.token_bucket": "zetcd.common.token_bucket",
    "zetcd.varint": "zetcd.common.varint",
    "zetcd.version": "zetcd.common.version",
    "zetcd.actors.snapshot.hash_jobs": "zetcd.compat.hash_jobs",
    "zetcd.apply": "zetcd.core.apply",
    "zetcd.archive": "zetcd.core.archive",
    "zetcd.auth": "zetcd.core.auth",
    "zetcd.snapshot": "zetcd.core.checkpoint",
    "zetcd.etcd_snapshot": "zetcd.core.etcd_snapshot",
    "zetcd.bolt": "zetcd.core.etcd_snapshot.bolt",
    "zetcd.lease": "zetcd.core.lease",
    "zetcd.membership": "zetcd.core.membership",
    "zetcd.mvcc": "zetcd.core.mvcc",
    "zetcd.compactor": "zetcd.core.mvcc.compactor",
    "zetcd.raft": "zetcd.core.raft",
    "zetcd.divergence": "zetcd.core.repair.divergence",
    "zetcd.supervision.repair_policy": "zetcd.core.repair.policy",
    "zetcd.scrub": "zetcd.core.repair.scrub",
    "zetcd.core.membership.cutover": "zetcd.core.standby",
    "zetcd.wal": "zetcd.core.wal",
    "zetcd.watch": "zetcd.core.watch",
    "zetcd.gateway.auth.admission": "zetcd.gateway.auth.auth_interceptor",
    "zetcd.gateway.auth.guard": "zetcd.gateway.auth.authorizer",
    "zetcd.console": "zetcd.gateway.console",
    "zetcd.gateway.etcd.turning_away": "zetcd.gateway.etcd.client_redirector",
    "zetcd.gateway.leader_questions": "zetcd.gateway.forwarding.lease_forwarder",
    "zetcd.gateway.service": "zetcd.gateway.request_pipeline",
    "zetcd.gateway.destinations": "zetcd.gateway.routing.request_queues",
    "zetcd.health.events": "zetcd.health.overview.events",
    "zetcd.health.overview_text": "zetcd.health.overview.text",
    "zetcd.health.timeline": "zetcd.health.overview.timeline",
    "zetcd.health.disarm": "zetcd.health.quota.disarm",
    "zetcd.health.space": "zetcd.health.quota.findings",
    "zetcd.health.forecast": "zetcd.health.quota.forecast",
    "zetcd.health.top_advice": "zetcd.health.top.advice",
    "zetcd.health.flows": "zetcd.health.top.flows",
    "zetcd.health.assessment": "zetcd.health.verdict.assessment",
    "zetcd.health.downgrade": "zetcd.health.verdict.downgrade",
    "zetcd.health.evidence": "zetcd.health.verdict.evidence",
    "zetcd.health.findings": "zetcd.health.verdict.findings",
    "zetcd.health.repairs": "zetcd.health.verdict.repairs",
    "zetcd.health.roster": "zetcd.health.verdict.roster",
    "zetcd.health.service": "zetcd.health.verdict.service",
    "zetcd.health.standby": "zetcd.health.verdict.standby",
    "zetcd.health.text": "zetcd.health.verdict.text",
    "zetcd.metrics": "zetcd.telemetry.metrics",
}
#: For each module that has been split, the modules that now contain its definitions.
SPLIT = {
    "zetcd.actors.parts": ("zetcd.compat.untyped_handlers",),
    "zetcd.commands.zetcdctl.cli": ("zetcd.compat.flag_rewriters",),
    "zetcd.commands.zetcdutl.main": ("zetcd.compat.flag_rewriters",),
    "zetcd.core.membership.versions": ("zetcd.compat.old_peers",),
    "zetcd.core.mvcc.range": ("zetcd.compat.list_counts",),
    "zetcd.gateway.etcd.endpoints": ("zetcd.gateway.etcd.console_files",),
    "zetcd.offline.lone_member": ("zetcd.health.survivor",),
    "zetcd.runtime.files.log_storage": ("zetcd.runtime.files.log_options",),
    "zetcd.runtime.files.write_behind": ("zetcd.compat.fixed_window",),
    "zetcd.runtime.lmdb.defragmentation": ("zetcd.runtime.lmdb.placement",),
    "zetcd.runtime.lmdb.pages": ("zetcd.compat.page_copy",),
    "zetcd.setup.rotate": ("zetcd.compat.archive_setup",),
    "zetcd.setup.units": ("zetcd.compat.archive_setup",),
}


def current_name(name: str) -> str:
    """Translate a module name that may be outdated to the module's current name.

    >>> current_name("zetcd.raft.log"), current_name("zetcd.membership.cutover")
    ('zetcd.core.raft.log', 'zetcd.core.standby')
    """
    package, _, last = name.rpartition(".")
    if package:
        name = f"{current_name(package)}.{last}"
    return MOVED.get(name, name)


class _Finder:
    def __init__(self) -> None:
        #: The modules that have not been given their old names yet.
        self._pending = {*SPLIT, *RENAMED}

    def find_spec(
        self, name: str, path: "Sequence[str] | None" = None, target: object = None
    ) -> "ModuleSpec | None":
        if not name.startswith("zetcd."):
            return None
        if (current := current_name(name)) != name:
            return alias_spec(name, current)
        spec = PathFinder.find_spec(name, path)
        if spec and isinstance(spec.loader, ExtensionFileLoader):
            # A compiled module loads other compiled modules without consulting any finder.
            call_after_import(spec, lambda: self._add_old_names(*self._pending))
        elif spec and (name in SPLIT or name in RENAMED):
            call_after_import(spec, lambda: self._add_old_names(name))
        # Returning None for the other modules would make Python search for each of them again.
        return spec

    def _add_old_names(self, *names: str) -> None:
        for name in names:
            module = sys.modules.get(name)
            if module and add_old_names(module, SPLIT.get(name, ()), RENAMED.get(name, "")):
                self._pending.discard(name)


def install() -> None:
    """Install the import finder for the old module paths.

    This finder must come before Python's default finder, which would load a second copy of a moved package's modules.
    """
    sys.meta_path.insert(0, _Finder())
