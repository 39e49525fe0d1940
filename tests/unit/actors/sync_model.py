"""A seeded discrete-event model of clients, a leader's log, and the wal actors that sync it."""

import heapq
import itertools
import random
from collections import deque
from dataclasses import dataclass

from zetcd.messages.raft import EntryType, HardState, LogEntry
from zetcd.messages.storage import StorageAppend

HOP_SECONDS = 0.0005


@dataclass(frozen=True)
class Load:
    """Clients and disks. All times are in seconds."""

    members: int = 3
    #: Each disk takes these times for a sync in turn, and changes every ``change_seconds`` on average.
    syncs: tuple[float, ...] = (0.1,)
    change_seconds: float = 1.0
    #: The last member's syncs take this many times as long.
    last_member_factor: float = 1.0
    #: The share of syncs that take up to twice as long, which puts their member out of step.
    hiccups: float = 0.0
    #: The number of clients that wait for each answer, and when they start.
    waiting: int = 0
    waiting_from: float = 0.0
    #: If all of them are answered at once, the first and the last write again after these times.
    returns: tuple[float, float] = (0.005, 0.06)
    #: The puts a second of independent clients, and when they stop.
    rate: float = 0.0
    rate_until: float = float("inf")
    #: The smallest and the largest put.
    put_bytes: tuple[int, int] = (298, 302)
    #: The share of puts that are 20 times as large, like pods among leases.
    large_share: float = 0.0
    #: Puts count if they are answered between these times.
    measured: tuple[float, float] = (2.0, 30.0)


class Member:
    """A wal actor, which asks its rule before each sync."""

    def __init__(self, model, rule, factor):
        self.model, self.rule, self.factor = model, rule, factor
        self.pending = []
        self.durable = 0
        self.is_syncing = False
        self.wake_at = 0.0

    def receive(self, append):
        self.pending.append(append)
        self.advance()

    def advance(self):
        model, rule = self.model, self.rule
        if self.is_syncing or not self.pending:
            return
        if model.now < rule.until and rule.can_wait(self.pending, model.now):
            if self.wake_at != rule.until:
                self.wake_at = rule.until
                model.at(rule.until, self.advance)
            return
        batch, self.pending, self.is_syncing = self.pending, [], True
        seconds = (model.sync_seconds * self.factor + 0.0003) * model.random.uniform(1, 1.03)
        if model.random.random() < model.load.hiccups:
            seconds *= model.random.uniform(1, 2)
        model.at(model.now + seconds, self.end_sync, batch, seconds)

    def end_sync(self, batch, seconds):
        model = self.model
        self.rule.record_sync(batch, seconds, model.now)
        self.is_syncing = False
        self.durable = batch[-1].entries[-1].index
        model.at(model.now + HOP_SECONDS, model.commit_durable)
        self.advance()


class Model:
    """Runs ``load`` against members that each have their own ``make_rule()``."""

    def __init__(self, load, make_rule, seed):
        self.load = load
        self.random = random.Random(seed)
        # Every rule meets the same disks and the same independent clients.
        self.outside = random.Random(-seed - 1)
        self.now = 0.0
        self.events = []
        self.order = itertools.count()
        factors = [1.0] * (load.members - 1) + [load.last_member_factor]
        self.members = [Member(self, make_rule(), factor) for factor in factors]
        self.speeds = itertools.cycle(load.syncs)
        self.sync_seconds = 0.0
        #: The puts in the gateway and in each uncommitted entry, as their start and whether their client waits.
        self.queued = []
        self.uncommitted = deque()
        self.commit = 0
        self.proposed_at = 0.0
        self.answered_until = 0.0
        self.latencies = []
        self.change_speed()
        for _ in range(load.waiting):
            self.at(load.waiting_from + self.random.uniform(*load.returns), self.put, "waiting")
        if load.rate:
            self.put_independently()
        while self.now < load.measured[1]:
            self.now, _, action, arguments = heapq.heappop(self.events)
            action(*arguments)
        self.latencies.sort()

    @property
    def puts(self):
        return len(self.latencies)

    def percentile(self, percent):
        return self.latencies[self.puts * percent // 100]

    def at(self, time, action, *arguments):
        heapq.heappush(self.events, (time, next(self.order), action, arguments))

    def change_speed(self):
        self.sync_seconds = next(self.speeds)
        seconds = self.load.change_seconds * self.outside.uniform(0.5, 1.5)
        self.at(self.now + seconds, self.change_speed)

    def put_independently(self):
        if self.now < self.load.rate_until:
            self.put("independent")
            self.at(self.now + self.outside.expovariate(self.load.rate), self.put_independently)

    def put(self, kind):
        if not self.queued:
            gap = max(self.sync_seconds / 32, 0.0015)
            self.at(max(self.now + HOP_SECONDS, self.proposed_at + gap), self.propose)
        self.queued.append((self.now, kind))

    def propose(self):
        puts, self.queued, self.proposed_at = self.queued, [], self.now
        self.uncommitted.append(puts)
        index = self.commit + len(self.uncommitted)
        size = 40 + sum(self.random.randint(*self.load.put_bytes) for _ in puts)
        if share := self.load.large_share:
            size += sum(19 * self.load.put_bytes[0] for _ in puts if self.random.random() < share)
        entry = LogEntry(EntryType.NORMAL, 1, index, bytes(size))
        append = StorageAppend((entry,), HardState(1, 1, self.commit))
        leader, *followers = self.members
        leader.receive(append)
        for follower in followers:
            self.at(self.now + HOP_SECONDS, follower.receive, append)

    def commit_durable(self):
        """Answer the committed puts. One processor serves the waiting clients, so they return in turn."""
        load = self.load
        first, last = load.returns
        durable = sorted(member.durable for member in self.members)[load.members // 2]
        self.answered_until = max(
            self.answered_until, self.now + first * self.random.uniform(0.7, 1.3)
        )
        pace = (last - first) / max(load.waiting, 1) * self.random.uniform(0.7, 1.3)
        while self.commit < durable:
            self.commit += 1
            for started, kind in self.uncommitted.popleft():
                answered = self.now + first
                if kind == "waiting":
                    self.answered_until += pace * self.random.expovariate(1)
                    answered = self.answered_until
                    self.at(answered, self.put, kind)
                if self.now >= load.measured[0]:
                    self.latencies.append(answered - started)
