"""Provides three stores that run divergence checks against each other, with Raft stubbed out."""

from __future__ import annotations

from random import Random

from tests.doubles.backend import MemoryBackend
from tests.doubles.clock import ManualClock
from tests.doubles.files import MemoryFileSystem
from zetcd.actors.repair.divergence_check import DivergenceCheck
from zetcd.config import parse_config
from zetcd.core.apply import Applier, ApplierOptions, Identity, initialise
from zetcd.core.lease import Lessor, LessorOptions
from zetcd.messages.base import Message
from zetcd.messages.cluster import AlarmRequest, Member
from zetcd.messages.codec import decoder_of, encode
from zetcd.messages.damage import DamageFound
from zetcd.messages.digest import DigestQuery, DigestResult
from zetcd.messages.kv import PutRequest
from zetcd.messages.node import (
    ActorRole,
    HashQuery,
    HashReply,
    LeaderInfo,
    Origin,
    Proposal,
    ProposalBatch,
    Propose,
    Role,
)
from zetcd.messages.raft import EntryType, LogEntry
from zetcd.runtime.files.checkpoints import CheckpointFiles

NAMES = ("a", "b", "c")
INITIAL = ",".join(f"{name}=tcp://127.0.0.1:{2380 + 10 * at}" for at, name in enumerate(NAMES))
TURN_SECONDS = 0.05


def config_text(at: int) -> str:
    port = 2380 + 10 * at
    return f"""
name = "{NAMES[at]}"
listen-peer-urls = ["tcp://127.0.0.1:{port}"]
listen-native-client-urls = ["tcp://127.0.0.1:{port + 2}"]
listen-client-urls = ["http://127.0.0.1:{port + 3}"]
initial-cluster = "{INITIAL}"
corrupt-check-time = "1s"
"""


class CheckedMember:
    """One member's store and divergence check. The test cluster stands in for Raft."""

    def __init__(self, cluster: CheckedCluster, at: int) -> None:
        config = parse_config(config_text(at))
        self.id = config.member_id()
        self.config = config
        self.rebuild([])
        self.sent: list[Message] = []
        self.damage: list[DamageFound] = []
        self.results: list[DigestResult] = []
        self.is_away = False
        self.files = CheckpointFiles(MemoryFileSystem(), "/snap", config.cluster_id())
        self.files.prepare()
        self.check = DivergenceCheck(
            config,
            5,
            self.files,
            clock=cluster.clock,
            rng=Random(at),
            send_to_raft=self._send,
            send_to_apply=self._send,
            report_damage=self.damage.append,
            on_result=self.results.append,
        )

    def rebuild(self, log: list[LogEntry]) -> None:
        self.backend = MemoryBackend()
        members = tuple(Member(each.id, each.name) for each in self.config.initial_members())
        initialise(self.backend, Identity(self.config.cluster_id(), self.id), members)
        self.restart()
        self.applier.apply_entries(log, 0.0)

    def restart(self) -> None:
        self.applier = Applier(self.backend, Lessor(LessorOptions()), ApplierOptions(self.id))

    def _send(self, message: Message) -> bool:
        self.sent.append(message)
        return True

    def facts(self) -> dict[str, str]:
        return dict(self.check.facts())


class CheckedCluster:
    """Connects three members by relaying their messages and appending their proposals to the log."""

    def __init__(self) -> None:
        self.clock = ManualClock()
        self.members = [CheckedMember(self, at) for at in range(3)]
        self.index = 0
        self.log: list[LogEntry] = []
        #: The alarms that have been proposed.
        self.alarms: list[AlarmRequest] = []
        self.apply(*(PutRequest(b"k%d" % at, b"v") for at in range(20)))

    def apply(self, *requests: Proposal, is_internal: bool = False) -> None:
        self.index += 1
        origin = Origin(0, ActorRole.GATEWAY, 0, 1)
        batch = ProposalBatch(origin, self.index, requests, is_internal=is_internal)
        entry = LogEntry(EntryType.NORMAL, 1, self.index, encode(batch))
        self.log.append(entry)
        for member in self.members:
            if not member.is_away:
                member.applier.apply_entries([entry], 0.0)

    def lead(self, leader: int) -> None:
        for at, member in enumerate(self.members):
            role = Role.LEADER if at == leader else Role.FOLLOWER
            info = LeaderInfo(1, self.members[leader].id, role)
            member.check.leader_info(info, self.clock.now())

    def run(self, seconds: float) -> None:
        for _ in range(int(seconds / TURN_SECONDS)):
            self.clock.advance(TURN_SECONDS)
            for member in self.members:
                if not member.is_away:
                    member.check.advance(member.backend, self.clock.now())
                    self._carry(member)

    def _carry(self, member: CheckedMember) -> None:
        sent, member.sent = member.sent, []
        for message in sent:
            if isinstance(message, Propose):
                batch = decoder_of(ProposalBatch).decode(message.data)
                self.alarms += [each for each in batch.requests if isinstance(each, AlarmRequest)]
                self.apply(*batch.requests, is_internal=batch.is_internal)
                continue
            assert isinstance(message, HashQuery | HashReply | DigestQuery | DigestResult)
            assert message.sender == member.id
            (target,) = (each for each in self.members if each.id == message.to)
            if target.is_away:
                continue
            if isinstance(message, HashQuery):
                target.check.query(message, self.clock.now())
                self._carry(target)
            elif isinstance(message, DigestQuery):
                target.check.handle_response(
                    target.applier.digest.respond(message), self.clock.now()
                )
                self._carry(target)
            elif isinstance(message, DigestResult):
                target.check.result(message)
            else:
                target.check.handle_response(message, self.clock.now())
