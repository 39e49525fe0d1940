"""What a run asks of each application."""

import time
from contextlib import ExitStack

from tests.applications.journal import Journal

#: The TTL of all sessions, in seconds. Patroni accepts no shorter one.
TTL = 20


class Application:
    """Runs during a ``with`` block, and reaches the store through the balancer."""

    def __init__(self, name, directory, balancer):
        self.name, self.balancer = name, balancer
        self.home = directory / name
        self.home.mkdir()
        self.journal = Journal(self.home / "journal")

    def __enter__(self):
        with ExitStack() as stack:
            self.start(stack)
            self._stack = stack.pop_all()
        return self

    def __exit__(self, *_):
        self._stack.close()

    def start(self, stack):
        """Start the programs, and leave their ending to ``stack``."""
        raise NotImplementedError

    def stop(self):
        """Stop the programs that use the store, and return a function that starts them again, if there is one."""
        self._stack.close()

    def works(self, client, since):
        """Return whether all of it works, and has done some work after ``since``."""
        raise NotImplementedError

    def resumed(self, served):
        """Return when it went back to work, if the store has served since ``served``."""
        raise NotImplementedError

    def faults(self, client, cell):
        """Yield the faults that its records and its data show."""
        raise NotImplementedError

    def note_leader(self):
        """Remember who leads in the copy."""

    def hand_over(self):
        """Return whether leadership has changed as the cell requires, and if not, ask for that."""
        return True

    def cut_off(self):
        """Return the names of its programs that must not reach the recovered cluster."""
        return ()


class Led(Application):
    """An application with one leader, which records that it has "worked"."""

    leader_in_copy = None

    def latest(self, since=0):
        return next(reversed(self.journal.read("worked", since=since)), None)

    def note_leader(self):
        self.leader_in_copy = self.latest()

    def has_new_leader(self):
        latest = self.latest(since=time.monotonic() - 2)
        return latest is not None and latest.who != self.leader_in_copy.who

    def resumed(self, served):
        worked = self.journal.read("worked", since=served)
        return next(
            x.at for x in worked if (x.who, x.tenure) == (worked[-1].who, worked[-1].tenure)
        )
