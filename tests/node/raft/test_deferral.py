"""A leader that sends new entries to only one of its followers."""

from argosy.node.raft.leader import defer_follower
from argosy.node.raft.messages import Append, AppendReply, Propose
from tests.node.raft.single_replica import deliver, make_leader, messages_of_type, persist, take_ready


def test_deferred_follower_does_not_count_for_the_commit():
    raft = make_leader()
    defer_follower(raft, raft.leader_state, *raft.leader_state.followers, raft.now)
    raft.step(Propose((b"a", b"b")))
    assert [target for target, _ in messages_of_type(take_ready(raft), Append)] == [2]
    persist(raft)
    acknowledged = raft.last_entry_id.index - 1
    deliver(raft, 2, AppendReply(raft.term, acknowledged))
    assert raft.commit == acknowledged
