"""A follower applies small commands that come one by one together, and nothing waits for that for long."""

import pytest

from node.raft.core import Raft
from node.raft.membership import encode_configuration
from node.raft.messages import Append, AppendReply, Entry, GoToSleep, Heartbeat, Kind
from node.raft.settings import SMALL_BYTES
from tests.raft.lone import THREE, hear, lone, persist

SMALL = Entry(1, Kind.COMMAND, bytes(SMALL_BYTES))


def streamed(raft: Raft, *entries: Entry) -> int:
    """How many entries it applies for an Append that names all before it as committed."""
    ready = hear(raft, 2, Append(1, raft.last, entries, raft.last.index))
    assert ready.promises == [(2, AppendReply(1, raft.last.index))], "an acknowledgement never waits"
    persist(raft)
    return len(ready.committed)


@pytest.fixture
def raft() -> Raft:
    """One that has passed over one commit."""
    raft = lone((1,), gathered_entries_max=4)
    assert [streamed(raft, SMALL), streamed(raft, SMALL)] == [1, 0]
    return raft


def test_so_many_are_applied_together(raft):
    assert [streamed(raft, SMALL) for _ in range(7)] == [0, 0, 4, 0, 0, 0, 4]


def test_fewer_are_after_the_time_of_a_heartbeat(raft):
    raft.now += raft.settings.heartbeat_seconds
    assert streamed(raft, SMALL) == 2


@pytest.mark.parametrize("message", [Heartbeat(1, 3, 0), GoToSleep(1, 3)], ids=str)
def test_the_rest_is_when_no_more_come(raft, message):
    assert len(hear(raft, 2, message).committed) == 2


@pytest.mark.parametrize(
    "entries",
    [
        (),
        (SMALL, SMALL),
        (Entry(1, Kind.COMMAND, bytes(SMALL_BYTES + 1)),),
        (Entry(1, Kind.CONFIGURATION, encode_configuration(THREE)),),
    ],
    ids=["none", "several", "large", "configuration"],
)
def test_the_commit_of_any_other_append_is_taken_at_once(raft, entries):
    assert streamed(raft, *entries) == 2


def test_who_catches_up_gathers_nothing(raft):
    hear(raft, 2, Append(1, raft.last, (SMALL,), 4))
    assert raft.commit == 4
