"""A follower applies small commands that come one by one together, and nothing waits for that for long."""

import pytest

from argosy.node.raft.config import SMALL_COMMAND_BYTES
from argosy.node.raft.core import Raft
from argosy.node.raft.membership import encode_configuration
from argosy.node.raft.messages import Append, AppendReply, Entry, EntryKind, Heartbeat, Quiesce
from tests.node.raft.single_replica import THREE_VOTERS, deliver, make_raft, persist

SMALL = Entry(1, EntryKind.COMMAND, bytes(SMALL_COMMAND_BYTES))


def streamed(raft: Raft, *entries: Entry) -> int:
    """How many entries it applies for an Append that names all before it as committed."""
    ready = deliver(raft, 2, Append(1, raft.last_entry_id, entries, raft.last_entry_id.index))
    assert ready.messages_after_append == [(2, AppendReply(1, raft.last_entry_id.index))], (
        "an acknowledgement never waits"
    )
    persist(raft)
    return len(ready.committed)


@pytest.fixture
def raft() -> Raft:
    """One that has passed over one commit."""
    raft = make_raft((1,), apply_batch_entries_max=4)
    assert [streamed(raft, SMALL), streamed(raft, SMALL)] == [1, 0]
    return raft


def test_so_many_are_applied_together(raft):
    assert [streamed(raft, SMALL) for _ in range(7)] == [0, 0, 4, 0, 0, 0, 4]


def test_fewer_are_after_the_time_of_a_heartbeat(raft):
    raft.now += raft.settings.heartbeat_seconds
    assert streamed(raft, SMALL) == 2


@pytest.mark.parametrize("message", [Heartbeat(1, 3, 0), Quiesce(1, 3)], ids=str)
def test_the_rest_is_when_no_more_come(raft, message):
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
def test_the_commit_of_any_other_append_is_taken_at_once(raft, entries):
    assert streamed(raft, *entries) == 2


def test_who_catches_up_gathers_nothing(raft):
    deliver(raft, 2, Append(1, raft.last_entry_id, (SMALL,), 4))
    assert raft.commit == 4
