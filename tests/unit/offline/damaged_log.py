"""A log of puts, and a way to damage one of its entries."""

from tests.unit.offline.check.member_files import entry
from tests.unit.offline.stopped_member import MEMBERS
from zetcd.core.raft.membership import bootstrap_entries
from zetcd.messages.kv import PutRequest

LAST = 60


def log_of(members):
    indexes = range(len(members) + 1, LAST + 1)
    puts = [entry(each, PutRequest(b"<key %d>" % each, b"v" * 200)) for each in indexes]
    return [*bootstrap_entries(members), *puts]


LOG = log_of(MEMBERS)


def damage_entry(files, index):
    key = b"<key %d>" % index
    (segment,) = (each for each in files.segments() if key in each.read_bytes())
    files.flip_bit(segment, segment.read_bytes().index(key))
