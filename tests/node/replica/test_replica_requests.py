"""Requests on a replica: before the leader serves (rule L1), commands, and the loss of leadership (rule F3).

Reads and wait tokens are tested in tests/node/replica/test_parked_requests.py, and admin requests and applying in
tests/node/replica/test_advance.py.
"""

import pytest

from argosy.node.base.config import ENTRY_BYTES_MAX, LEADER_WAIT_SECONDS
from argosy.node.protocol.messages import OVERLOADED, Busy, NotLeader
from argosy.node.protocol.state_machine import Answer, ApplyResult, Wait
from argosy.node.raft.config import RaftSettings
from argosy.node.raft.core import Raft
from argosy.node.raft.membership import EMPTY_CONFIGURATION
from argosy.node.raft.messages import (
    Append,
    AppendReply,
    Entry,
    EntryId,
    EntryKind,
    HardState,
    ProbeLeader,
    Quiesce,
    Role,
    TimeoutNow,
    TransferLeadership,
    VoteReply,
)
from argosy.node.replica.replica import LEADER_KNOWN_TOKEN, LEADER_READY_TOKEN, PendingRequests, Replica
from argosy.ranges.base.config import VALUE_BYTES_MAX
from tests.node.raft.single_replica import receive
from tests.node.support.replica_harness import GROUP, INITIAL_ENTRY_ID, SUPPORT_EPOCH, ReplicaHarness, get, put

REDIRECT = NotLeader(GROUP, 13, "n13")  # Replica 3 is the leader.
NO_LEADER = NotLeader(GROUP, 0, "")


# -- followers, and leaders that do not serve yet --------------------------------------------------------------------


def test_l1_requests_are_parked_until_leader_serves():
    harness = ReplicaHarness().elect()
    harness.submit_and_run(put(1), get(2))
    assert harness.request_queues == {1: "parked", 2: "parked"}
    assert list(harness.replica.pending().parked) == [LEADER_READY_TOKEN]
    assert not harness.calls_of("admit", "read", "become_leader")
    harness.sync()
    assert harness.calls_of("become_leader", "admit", "read") == [("become_leader", 2), ("admit", 1), ("read", 2)]
    assert (harness.request_queues, harness.replies) == ({1: "proposed"}, {2: "read"})


def test_l1_leader_serves_after_applying_entry_of_its_term():
    harness = ReplicaHarness(apply_later_bytes=0).elect()
    harness.sync()
    assert harness.raft.commit == 2, "committed, and not yet applied"
    harness.submit_and_run(put(1))
    assert (harness.request_queues, harness.replica.leader_term) == ({1: "parked"}, 0)
    harness.store.schedule(harness.replica)
    harness.replica.apply_committed()
    harness.run_until_idle()
    assert (harness.request_queues, harness.replica.leader_term) == ({1: "proposed"}, 2)


def test_l1_parked_requests_are_redirected_if_leader_never_serves():
    harness = ReplicaHarness(3).elect()
    harness.submit_and_run(put(1), get(2))
    harness.lose_leadership()
    assert harness.replies == {1: REDIRECT, 2: REDIRECT}
    assert not harness.request_queues
    assert not harness.calls_of("become_leader", "step_down")


def test_l1_parked_requests_do_not_wait_for_next_leader():
    harness = ReplicaHarness(3).elect()
    harness.submit_and_run(put(1))
    harness.store.now = 0.1
    harness.receive(3, AppendReply(3, 0, 0))  # A later term shows that another replica is campaigning.
    assert harness.raft.leader == 0
    assert harness.replies == {1: NO_LEADER}


def test_follower_redirects_without_contacting_leader():
    harness = ReplicaHarness(3)
    harness.lose_leadership()
    harness.calls.clear()
    harness.submit_and_run(put(1), get(2))
    assert harness.replies == {1: REDIRECT, 2: REDIRECT}
    assert not harness.sent_messages


def test_leaderless_query_hastens_election_and_waits_for_leader():
    harness = ReplicaHarness(3)
    before = harness.raft.deadline
    harness.submit_and_run(get(1), get(2))
    assert harness.request_queues == {1: "parked", 2: "parked"}
    assert harness.raft.deadline < before
    harness.lose_leadership()
    assert harness.replies == {1: REDIRECT, 2: REDIRECT}


def test_leaderless_command_is_rejected_immediately():
    """This may be the client's last attempt. Without a reply, it could not know whether the write will be applied."""
    harness = ReplicaHarness(3)
    before = harness.raft.deadline
    harness.submit_and_run(put(1))
    assert harness.replies == {1: NO_LEADER}
    assert harness.raft.deadline < before


def test_leaderless_query_is_redispatched_when_replica_becomes_leader():
    harness = ReplicaHarness()
    harness.submit_and_run(get(1))
    harness.elect().sync()
    assert harness.calls_of("dispatch", "read")[-2:] == [("dispatch", 1), ("read", 1)], "the query may need a timestamp"
    assert harness.replies == {1: "read"}


def test_leaderless_query_is_rejected_after_timeout():
    harness = ReplicaHarness(3)
    harness.submit_and_run(get(1))
    assert harness.calls_of("add_timeout") == [("add_timeout", LEADER_KNOWN_TOKEN, LEADER_WAIT_SECONDS)]
    harness.store.now = LEADER_WAIT_SECONDS
    harness.replica.on_timeout(LEADER_KNOWN_TOKEN)
    assert harness.replies == {1: NO_LEADER}


def test_z4_request_unquiesces_the_replica():
    harness = ReplicaHarness(3)
    harness.raft.support.supporting[13] = SUPPORT_EPOCH
    harness.lose_leadership()
    harness.receive(3, Quiesce(3, 1))
    assert harness.raft.quiesced
    harness.submit_and_run(get(1))
    assert harness.replies == {1: REDIRECT}
    assert not harness.raft.quiesced
    assert harness.sent_messages[-1] == (3, ProbeLeader(3))


@pytest.mark.parametrize("tokens", [set(), {"something"}])
def test_quiesced_replica_frees_its_queues_only_if_empty(tokens):
    harness = ReplicaHarness(3)
    harness.raft.support.supporting[13] = SUPPORT_EPOCH
    harness.lose_leadership()
    harness.replica.pending().running_tokens |= tokens
    harness.receive(3, Quiesce(3, 1))
    assert harness.raft.quiesced
    assert (harness.replica.queues is None) == (not tokens)
    assert harness.replica.pending().running_tokens == tokens


@pytest.mark.parametrize("name", PendingRequests.__slots__)
def test_pending_requests_is_empty_checks_every_queue(name):
    pending = PendingRequests()
    assert pending.is_empty()
    setattr(pending, name, ["something"])
    assert not pending.is_empty()


def test_leader_missing_from_configuration_is_located_by_sender_node():
    harness = ReplicaHarness(3)
    harness.replica.pending().node_by_replica[5] = 25
    harness.receive(5, Append(3, INITIAL_ENTRY_ID, (), 1))
    harness.submit_and_run(put(1))
    assert harness.replies == {1: NotLeader(GROUP, 25, "n25")}
    assert [harness.replica.node_of(each) for each in (1, 2, 5, 6)] == [11, 12, 25, 0]


def test_uninitialized_replica_replies_not_leader():
    harness = ReplicaHarness()
    raft = Raft(4, EMPTY_CONFIGURATION, HardState(0, 0, 0), EntryId(0, 0), (), 0, RaftSettings(), lambda: 0.5, 0.0)
    replica = Replica(harness.store, GROUP, 4, raft, None)  # type: ignore[arg-type]
    replica.handle_request(put(1))
    assert harness.replies == {1: NO_LEADER}


# -- commands --------------------------------------------------------------------------------------------------------


def test_command_is_proposed_with_header_and_answered_on_apply():
    harness = ReplicaHarness().serve()
    harness.submit(put(1, b"a"), put(2, b"b"))
    assert harness.request_queues == {1: "unproposed", 2: "unproposed"}
    harness.run_until_idle()
    assert {index: each.request_id for index, each in harness.replica.pending().proposed.items()} == {3: 1, 4: 2}
    harness.sync()
    assert harness.calls_of("apply") == [("apply", b"+a", 1), ("apply", b"+b", 2)], (
        "the leader's state machine receives the requests with their entries"
    )
    assert (harness.request_queues, harness.replies) == ({}, {1: b"+a", 2: b"+b"})


def test_command_answered_at_admission_is_not_proposed():
    harness = ReplicaHarness().serve()
    harness.machine.outcomes[1] = [Answer("no")]
    harness.submit_and_run(put(1))
    assert harness.replies == {1: "no"}
    assert harness.raft.last_entry_id.index == 2


def test_full_memtable_rejects_commands_but_serves_reads():
    harness = ReplicaHarness().serve()
    harness.store.state.load_factor = 1.0
    harness.submit_and_run(put(1), get(2))
    assert harness.replies == {1: OVERLOADED, 2: "read"}
    assert not harness.calls_of("admit")
    harness.store.state.load_factor = 0.99
    harness.submit_and_run(put(3))
    assert harness.request_queues == {3: "proposed"}


def test_oversized_command_is_rejected():
    harness = ReplicaHarness().serve()
    harness.submit_and_run(put(1, bytes(ENTRY_BYTES_MAX + 1)), put(2, bytes(ENTRY_BYTES_MAX)))
    assert (harness.replies, harness.request_queues) == ({1: Busy()}, {2: "proposed"})


def test_command_is_rejected_during_leadership_transfer():
    harness = ReplicaHarness(3).serve()
    harness.raft.step(TransferLeadership(2))
    harness.submit_and_run(put(1))
    assert harness.replies == {1: Busy()}


def test_admitted_command_is_proposed_before_leadership_transfer():
    """Readers wait until the write is applied or leadership ends, and a failed transfer does not end it."""
    harness = ReplicaHarness(3).serve()
    harness.submit(put(1))
    assert harness.replica.transfer_leadership(2) is None
    harness.run_until_idle()
    assert (harness.request_queues, harness.raft.last_entry_id.index) == ({1: "proposed"}, 3)


# -- loss of leadership ----------------------------------------------------------------------------------------------


def fill_request_queues(harness: ReplicaHarness) -> None:
    """Put one request into each of the leader's five request queues. Request 1 is the proposed one."""
    harness.machine.outcomes[3] = [Wait("token")]
    harness.submit_and_run(put(1), get(2), put(3))
    harness.submit(put(4), get(5))
    queues = {1: "proposed", 2: "reads_by_round", 3: "parked", 4: "unproposed", 5: "queued_reads"}
    assert harness.request_queues == queues


def test_f3_leadership_loss_answers_all_but_proposed_requests():
    harness = ReplicaHarness(3).serve()
    fill_request_queues(harness)
    harness.lose_leadership()
    assert harness.replies == dict.fromkeys((2, 3, 4, 5), REDIRECT)
    assert not harness.request_queues
    assert harness.replica.leader_term == 0
    assert harness.calls.index(("step_down",)) < harness.calls.index(("reply", 2, REDIRECT))


def test_f3_stopped_replica_answers_all_but_proposed_requests():
    harness = ReplicaHarness(3).serve()
    fill_request_queues(harness)
    harness.replica.stop()
    assert harness.replies == dict.fromkeys((2, 3, 4, 5), NO_LEADER)
    assert not harness.request_queues
    harness.replica.stop()
    assert len(harness.calls_of("step_down")) == 1


def test_f3_parked_reply_is_sent_on_leadership_loss():
    harness = ReplicaHarness(3).serve()
    harness.machine.apply_results[b"+x"] = ApplyResult("applied", wait=Wait("token"))
    harness.submit_and_run(put(1))
    harness.acknowledge(3)
    harness.sync()
    assert harness.request_queues == {1: "parked"}
    harness.lose_leadership()
    assert harness.replies == {1: "applied"}


def test_f3_unapplied_membership_change_is_unanswered_on_leadership_loss():
    harness = ReplicaHarness(3).serve()
    harness.change_members(1, (11, 12, 13), (14,))
    harness.run_until_idle()
    assert harness.request_queues == {1: "config_changes"}
    harness.lose_leadership()
    assert (harness.request_queues, harness.replies) == ({}, {})


def test_f3_later_leaders_entry_does_not_answer_old_request():
    harness = ReplicaHarness(3).serve()
    harness.submit_and_run(put(1))
    assert harness.request_queues == {1: "proposed"}
    harness.receive(3, Append(3, EntryId(2, 2), (Entry(3, EntryKind.COMMAND, b"theirs"),), 3))
    harness.sync()
    assert harness.calls_of("apply") == [("apply", b"theirs", None)]
    assert not harness.replies


def test_state_machine_has_configuration_before_first_apply():
    harness = ReplicaHarness(3)
    assert harness.machine.configuration == harness.raft.configuration


def test_leadership_callbacks_run_once_per_term():
    harness = ReplicaHarness(3).serve()
    harness.submit_and_run(put(1))
    assert not harness.calls_of("become_leader"), "on_become_leader was already called"
    harness.lose_leadership()
    harness.tick(0.1)
    assert harness.calls_of("become_leader", "step_down") == [("step_down",)]


def test_f3_leadership_regained_within_a_step_resets_requests():
    harness = ReplicaHarness(3).serve()
    harness.submit_and_run(put(1))
    harness.submit(put(2))
    for source, message in ((3, Append(3, INITIAL_ENTRY_ID, (), 1)), (3, TimeoutNow(3)), (2, VoteReply(4, True))):
        receive(harness.raft, source, message)
    assert harness.raft.role is Role.LEADER
    harness.submit_and_run(put(3), get(4))
    assert harness.replies == dict.fromkeys((2, 3, 4), NO_LEADER)
    assert (harness.request_queues, harness.replica.leader_term) == ({}, 0)
    assert harness.calls_of("become_leader", "step_down") == [("step_down",)]
    harness.sync()
    harness.receive(2, AppendReply(4, 4))
    assert harness.calls_of("apply") == [("apply", b"+x", None)], "the entry commits, but its request stays unanswered"
    assert (1 in harness.replies, harness.replica.leader_term) == (False, 4)


def test_command_with_the_largest_value_is_proposed():
    harness = ReplicaHarness(voters=3).serve()
    harness.submit_and_run(put(1, b"key" + bytes(VALUE_BYTES_MAX)))
    assert harness.request_queues == {1: "proposed"}
