"""Builds a member's view of its cluster from a text description with one line per member.

Each line consists of a member name followed by any of these keywords:

    leader  learner  recovering  unfit  removed
    down        the member is not running
    unstarted   the member was added but has never started
    foreign     the member is running with a different cluster history
    unreported  the member has not sent a health report
    unheard     the member is running, but the leader receives no messages from it
    unreached   the member is running, but the member that assesses health cannot reach it
    lag=N  stalled=SECONDS  elections=N  restarts=N  fsync=MS  store=PERCENT  expires=DAYS
    alarm=NAME,NAME  version=V  url=URL  keyless=N  required
    live=PERCENT  grows=LIVE,HISTORY (percent an hour)  compacts  disarms
    budget=MIB (of a store on disk)  short=SHORTAGE,SHORTAGE
    fails=CAUSE,CAUSE  archived  waited=SECONDS  silent=SECONDS
    init (set up by zetcd init)  never (archived)  unrestorable  begins=DAYS
    outdated  lost=ADDRESS  moved=URL
    standby=LAG_MS  obstacle=CODE  detail=WORD
"""

from __future__ import annotations

import codecs

from zetcd.messages.cluster import AlarmMember, AlarmType, Member
from zetcd.messages.health import (
    ArchiveCondition,
    ArchiveRecord,
    ClusterView,
    Follower,
    MemberReport,
    NodeCondition,
    ReplicatorReport,
    Service,
    StandbyCondition,
    StoreSpace,
    WriteFailure,
)

#: 2030-01-01.
NOW = 1_893_456_000
QUOTA = 100 * 2**20


class Described:
    """A member description parsed from one line of text."""

    def __init__(self, number, line):
        name, *words = line.split()
        self.id = 0xA0 + number
        self.name = codecs.decode(name, "unicode_escape")
        self.words = dict(word.partition("=")[::2] for word in words)

    def has(self, *words):
        return any(word in self.words for word in words)

    def number(self, word):
        return int(self.words.get(word, 0))

    def member(self):
        url = self.words.get("url", f"https://{self.name}:2380")
        name = "" if self.has("unstarted") else self.name
        return Member(self.id, name, (url,), is_learner=self.has("learner"))

    def follower(self):
        return Follower(
            self.id,
            is_learner=self.has("learner"),
            is_active=not self.has("down", "unstarted", "unheard", "foreign"),
            is_recovering=self.has("recovering"),
            is_fit=not self.has("unfit"),
            lag=self.number("lag"),
            is_behind=self.has("lag"),
        )

    def space(self):
        live, history = map(int, self.words.get("grows", "0,0").split(","))
        return StoreSpace(
            QUOTA * self.number("live") // 100 if self.has("live") else None,
            3600 * (100 - self.number("store")) // (live + history) if self.has("grows") else None,
            QUOTA * live // 100,
            QUOTA * history // 100,
            self.has("compacts"),
            self.has("disarms"),
            self.number("budget") << 20 if self.has("budget") else None,
            tuple(filter(None, self.words.get("short", "").split(","))),
        )

    def standby(self):
        told = (self.words.get(each, "") for each in ("obstacle", "detail"))
        return StandbyCondition("open", ReplicatorReport(self.number("standby"), *told))

    def report(self, lines):
        leader = next((each for each in lines if each.has("leader")), None)
        alarms = [
            AlarmMember(each.id, AlarmType[name])
            for each in lines
            for name in filter(None, each.words.get("alarm", "").split(","))
        ]
        expires = NOW + 86_400 * self.number("expires")
        condition = NodeCondition(
            tuple(alarms),
            QUOTA * int(self.words.get("store", 1)) // 100,
            QUOTA,
            self.number("fsync"),
            (("peer cert-file", expires),) if self.has("expires") else (),
            (("apply-0", self.number("restarts")),),
            self.number("keyless"),
            self.has("required"),
            space=self.space(),
            write_failures=tuple(
                WriteFailure("etcd-gateway-0", cause, "what it saw")
                for cause in filter(None, self.words.get("fails", "").split(","))
            ),
            archive=ArchiveCondition(
                self.number("waited"),
                self.number("silent"),
                unrestorable="of this" * self.has("unrestorable"),
            )
            if self.has("archived")
            else None,
            archive_record=ArchiveRecord(1) if self.has("never") else ArchiveRecord(1, 7, 86_400),
            service=Service(is_set_up=self.has("init")),
            certificates_begin=NOW + 86_400 * self.number("begins"),
            unarchived_seconds=self.number("unarchived"),
            changed_authorities=("client cert-file",) if self.has("reissued") else (),
            lost_address=self.words.get("lost", ""),
            standby=self.standby() if self.has("standby") else None,
        )
        followers = [each.follower() for each in lines if each is not self]
        return MemberReport(
            self.id,
            self.name,
            self.words.get("version", "0.3.0"),
            term=2,
            leader=leader.id if leader else 0,
            is_recovering=self.has("recovering"),
            is_fit=not self.has("unfit"),
            condition=condition,
            elections=self.number("elections"),
            followers=tuple(followers) if self is leader else (),
            stalled_seconds=self.number("stalled"),
            history=0x11,
            is_outdated=self.has("outdated"),
            moved=tuple((each.id, (each.words["moved"],)) for each in lines if each.has("moved")),
            foreign=tuple((each.id, "22 (restored)") for each in lines if each.has("foreign")),
        )


def described(text):
    return [Described(number, line) for number, line in enumerate(text.splitlines(), 1)]


def view_of(lines, at=0):
    """Return the cluster view of the member described by the line at index `at`."""
    own, lines = lines[at], [each for each in lines if not each.has("removed")]
    reached = [
        each
        for each in lines
        if each is not own and not each.has("down", "unstarted", "unreached", "foreign")
    ]
    return ClusterView(
        0xC1,
        own.report(lines),
        tuple(each.member() for each in lines),
        tuple(each.report(lines) for each in reached if not each.has("unreported")),
        tuple(each.id for each in reached),
        tuple((each.id, "0.2.0") for each in lines if each.has("unreported")),
    )
