"""The helpers that test_advance.py shares with other tests."""

from argosy.node.raft.membership import encode_configuration
from argosy.node.raft.messages import Append, Configuration, Entry, EntryKind, Member
from tests.node.support.replica_harness import INITIAL_ENTRY_ID, ReplicaHarness

WITHOUT_REPLICA_1 = Configuration(2, 4, (Member(2, 12), Member(3, 13)))


def entry(body: bytes, term: int = 3) -> Entry:
    return Entry(term, EntryKind.COMMAND, body)


def configuration_entry(configuration: Configuration) -> Entry:
    return Entry(3, EntryKind.CONFIGURATION, encode_configuration(configuration))


def append_committed(harness: ReplicaHarness, *entries: Entry) -> None:
    """Append committed entries from replica 3 after the initial entry, and sync them."""
    harness.receive(3, Append(3, INITIAL_ENTRY_ID, entries, 1 + len(entries)))
    harness.sync()
