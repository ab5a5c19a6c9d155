"""Tests that a follower applies small commands in batches when they arrive one by one, with a bounded delay."""

import pytest

from argosy.node.raft.config import SMALL_COMMAND_BYTES
from argosy.node.raft.core import Raft
from argosy.node.raft.membership import encode_configuration
from argosy.node.raft.messages import Append, AppendReply, Entry, EntryKind, Heartbeat, Quiesce
from tests.node.raft.single_replica import THREE_VOTERS, deliver, make_raft, persist

SMALL = Entry(1, EntryKind.COMMAND, bytes(SMALL_COMMAND_BYTES))


def append_and_count_applied(raft: Raft, *entries: Entry) -> int:
    """Deliver an Append that commits all earlier entries, and return the number of entries to apply."""
    ready = deliver(raft, 2, Append(1, raft.last_entry_id, entries, raft.last_entry_id.index))
    assert ready.messages_after_append == [(2, AppendReply(1, raft.last_entry_id.index))], (
        "an acknowledgement is never deferred"
    )
    persist(raft)
    return len(ready.committed)


@pytest.fixture
def raft() -> Raft:
    """Return a follower that has deferred one commit."""
    raft = make_raft((1,), apply_batch_entries_max=4)
    assert [append_and_count_applied(raft, SMALL), append_and_count_applied(raft, SMALL)] == [1, 0]
    return raft


def test_deferred_commits_are_applied_in_full_batches(raft):
    assert [append_and_count_applied(raft, SMALL) for _ in range(7)] == [0, 0, 4, 0, 0, 0, 4]


def test_partial_batch_is_applied_after_heartbeat_interval(raft):
    raft.now += raft.settings.heartbeat_seconds
    assert append_and_count_applied(raft, SMALL) == 2


@pytest.mark.parametrize("message", [Heartbeat(1, 3, 0), Quiesce(1, 3)], ids=str)
def test_heartbeat_or_quiesce_applies_partial_batch(raft, message):
    assert len(deliver(raft, 2, message).committed) == 2


@pytest.mark.parametrize(
    "entries",
    [
        (),
        (SMALL, SMALL),
        (Entry(1, EntryKind.COMMAND, bytes(SMALL_COMMAND_BYTES + 1)),),
        (Entry(1, EntryKind.CONFIGURATION, encode_configuration(THREE_VOTERS)),),
    ],
    ids=["none", "several", "large", "configuration"],
)
def test_commit_of_other_appends_is_not_deferred(raft, entries):
    assert append_and_count_applied(raft, *entries) == 2


def test_catching_up_follower_does_not_defer_commit(raft):
    deliver(raft, 2, Append(1, raft.last_entry_id, (SMALL,), 4))
    assert raft.commit == 4
