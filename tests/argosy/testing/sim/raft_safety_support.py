"""The helpers that test_raft_safety.py shares with other tests."""

from argosy.node.protocol.events import GroupRecord, LogRecord
from argosy.node.raft.messages import Entry
from argosy.testing.sim.disk import SimDisk


def disk_with(*terms):
    disk = SimDisk()
    disk.apply_record(LogRecord(1, [GroupRecord(7, None, 1, [Entry(term, 0, b"%d" % term) for term in terms])]))
    return disk
