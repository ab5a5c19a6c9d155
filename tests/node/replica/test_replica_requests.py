"""What becomes of a request on its replica: L1, commands, and the end of leadership (F3).

Reads, and who waits for a token: tests/node/replica/test_parked_requests.py. Orders and applying: tests/node/replica/test_handle_ready.py.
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
from tests.node.support.replica_harness import GROUP, INITIAL_ENTRY_ID, SUPPORT_EPOCH, ReplicaHarness, get, put

ELSEWHERE = NotLeader(GROUP, 13, "n13")  # replica 3 leads
NOBODY_KNOWN = NotLeader(GROUP, 0, "")


# -- before leadership serves, and without leadership ----------------------------------------------------------------


def test_l1_requests_that_come_before_a_leader_serves_are_parked_and_begin_when_it_does():
    stage = ReplicaHarness().elect()
    stage.submit_and_run(put(1), get(2))
    assert stage.request_queues == {1: "parked", 2: "parked"}
    assert list(stage.replica.pending().parked) == [LEADER_READY_TOKEN]
    assert not stage.calls_of("admit", "read", "lead")
    stage.sync()
    assert stage.calls_of("lead", "admit", "read") == [("lead", 2), ("admit", 1), ("read", 2)]
    assert (stage.request_queues, stage.replies) == ({1: "waiting"}, {2: "read"})


def test_l1_a_leader_serves_only_when_an_entry_of_its_own_term_is_applied():
    stage = ReplicaHarness(apply_later_bytes=0).elect()
    stage.sync()
    assert stage.raft.commit == 2, "committed, and not yet applied"
    stage.submit_and_run(put(1))
    assert (stage.request_queues, stage.replica.leader_term) == ({1: "parked"}, 0)
    stage.store.schedule(stage.replica)
    stage.replica.apply_committed()
    stage.run_until_idle()
    assert (stage.request_queues, stage.replica.leader_term) == ({1: "waiting"}, 2)


def test_l1_requests_that_waited_for_a_leader_which_never_served_are_told_who_leads():
    stage = ReplicaHarness(3).elect()
    stage.submit_and_run(put(1), get(2))
    stage.lose_leadership()
    assert stage.replies == {1: ELSEWHERE, 2: ELSEWHERE}
    assert not stage.request_queues
    assert not stage.calls_of("lead", "follow")


def test_l1_requests_that_waited_for_a_leader_which_never_served_do_not_wait_for_the_next_one():
    stage = ReplicaHarness(3).elect()
    stage.submit_and_run(put(1))
    stage.store.now = 0.1
    stage.receive(3, AppendReply(3, 0, 0))  # of a newer term: somebody stands there
    assert stage.raft.leader == 0
    assert stage.replies == {1: NOBODY_KNOWN}


def test_who_does_not_lead_names_whom_it_follows_and_does_not_disturb_it():
    stage = ReplicaHarness(3)
    stage.lose_leadership()
    stage.calls.clear()
    stage.submit_and_run(put(1), get(2))
    assert stage.replies == {1: ELSEWHERE, 2: ELSEWHERE}
    assert not stage.sent_messages


def test_who_asks_while_nobody_leads_has_the_replica_stand_sooner_and_is_told_of_the_next_leader():
    stage = ReplicaHarness(3)
    before = stage.raft.deadline
    stage.submit_and_run(get(1), get(2))
    assert stage.request_queues == {1: "parked", 2: "parked"}
    assert stage.raft.deadline < before
    stage.lose_leadership()
    assert stage.replies == {1: ELSEWHERE, 2: ELSEWHERE}


def test_who_writes_while_nobody_leads_hears_at_once_that_nothing_comes_of_it():
    """It may be its sender's last try: without an answer he would not know whether the write still happens."""
    stage = ReplicaHarness(3)
    before = stage.raft.deadline
    stage.submit_and_run(put(1))
    assert stage.replies == {1: NOBODY_KNOWN}
    assert stage.raft.deadline < before


def test_who_asks_while_nobody_leads_is_seen_to_anew_where_the_replica_itself_comes_to_serve():
    stage = ReplicaHarness()
    stage.submit_and_run(get(1))
    stage.elect().sync()
    assert stage.calls_of("hand over", "read")[-2:] == [("hand over", 1), ("read", 1)], "it may want a tick by now"
    assert stage.replies == {1: "read"}


def test_who_asks_while_nobody_leads_is_told_so_after_a_while():
    stage = ReplicaHarness(3)
    stage.submit_and_run(get(1))
    assert stage.calls_of("alarm") == [("alarm", LEADER_KNOWN_TOKEN, LEADER_WAIT_SECONDS)]
    stage.store.now = LEADER_WAIT_SECONDS
    stage.replica.on_timeout(LEADER_KNOWN_TOKEN)
    assert stage.replies == {1: NOBODY_KNOWN}


def test_z4_a_request_wakes_a_sleeping_replica():
    stage = ReplicaHarness(3, support=True)
    stage.raft.support.supporting[13] = SUPPORT_EPOCH
    stage.lose_leadership()
    stage.receive(3, Quiesce(3, 1))
    assert stage.raft.quiesced
    stage.submit_and_run(get(1))
    assert stage.replies == {1: ELSEWHERE}
    assert not stage.raft.quiesced
    assert stage.sent_messages[-1] == (3, ProbeLeader(3))


@pytest.mark.parametrize("held", [set(), {"something"}])
def test_in_its_sleep_a_replica_keeps_only_what_holds_something(held):
    stage = ReplicaHarness(3, support=True)
    stage.raft.support.supporting[13] = SUPPORT_EPOCH
    stage.lose_leadership()
    stage.replica.pending().running_tokens |= held
    stage.receive(3, Quiesce(3, 1))
    assert stage.raft.quiesced
    assert (stage.replica._pending is None) == (not held)
    assert stage.replica.pending().running_tokens == held


@pytest.mark.parametrize("name", PendingRequests.__slots__)
def test_a_desk_is_empty_when_all_of_it_is(name):
    desk = PendingRequests()
    assert desk.is_empty()
    setattr(desk, name, ["something"])
    assert not desk.is_empty()


def test_a_leader_that_no_configuration_names_is_found_by_the_node_that_it_spoke_from():
    stage = ReplicaHarness(3)
    stage.replica.pending().node_by_replica[5] = 25
    stage.receive(5, Append(3, INITIAL_ENTRY_ID, (), 1))
    stage.submit_and_run(put(1))
    assert stage.replies == {1: NotLeader(GROUP, 25, "n25")}
    assert [stage.replica.node_of(each) for each in (1, 2, 5, 6)] == [11, 12, 25, 0]


def test_a_replica_that_waits_for_its_first_snapshot_answers_that_it_does_not_lead():
    stage = ReplicaHarness()
    raft = Raft(4, EMPTY_CONFIGURATION, HardState(0, 0, 0), EntryId(0, 0), (), 0, RaftSettings(), lambda: 0.5, 0.0)
    group = Replica(stage.store, GROUP, 4, raft, None)  # type: ignore[arg-type]
    group.handle_request(put(1))
    assert stage.replies == {1: NOBODY_KNOWN}


# -- commands --------------------------------------------------------------------------------------------------------


def test_a_command_is_proposed_behind_its_stamp_and_answered_when_its_entry_is_applied():
    stage = ReplicaHarness().serve()
    stage.submit(put(1, b"a"), put(2, b"b"))
    assert stage.request_queues == {1: "proposals", 2: "proposals"}
    stage.run_until_idle()
    assert {index: each.request_id for index, each in stage.replica.pending().proposed.items()} == {3: 1, 4: 2}
    stage.sync()
    assert stage.calls_of("apply") == [("apply", b"+a", 1), ("apply", b"+b", 2)], (
        "the machine is handed its own requests"
    )
    assert (stage.request_queues, stage.replies) == ({}, {1: b"+a", 2: b"+b"})


def test_a_command_that_the_machine_answers_is_never_proposed():
    stage = ReplicaHarness().serve()
    stage.machine.split_results[1] = [Answer("no")]
    stage.submit_and_run(put(1))
    assert stage.replies == {1: "no"}
    assert stage.raft.last_entry_id.index == 2


def test_a_full_state_takes_no_command_but_still_answers_reads():
    stage = ReplicaHarness().serve()
    stage.store.state.load_factor = 1.0
    stage.submit_and_run(put(1), get(2))
    assert stage.replies == {1: OVERLOADED, 2: "read"}
    assert not stage.calls_of("admit")
    stage.store.state.load_factor = 0.99
    stage.submit_and_run(put(3))
    assert stage.request_queues == {3: "waiting"}


def test_a_command_that_no_frame_would_hold_is_not_taken():
    stage = ReplicaHarness().serve()
    stage.submit_and_run(put(1, bytes(ENTRY_BYTES_MAX + 1)), put(2, bytes(ENTRY_BYTES_MAX)))
    assert (stage.replies, stage.request_queues) == ({1: Busy()}, {2: "waiting"})


def test_a_leader_that_hands_its_place_over_takes_no_command():
    stage = ReplicaHarness(3).serve()
    stage.raft.step(TransferLeadership(2))
    stage.submit_and_run(put(1))
    assert stage.replies == {1: Busy()}


def test_what_was_admitted_is_proposed_before_a_place_is_handed_over():
    """Whoever reads it waits until it is applied, or the leadership has ended; and that may stay."""
    stage = ReplicaHarness(3).serve()
    stage.submit(put(1))
    assert stage.replica.transfer_leadership(2) is None
    stage.run_until_idle()
    assert (stage.request_queues, stage.raft.last_entry_id.index) == ({1: "waiting"}, 3)


# -- the end of leadership -------------------------------------------------------------------------------------------


def everywhere(stage: ReplicaHarness) -> None:
    """A leader with a request in each place; copy 1 is proposed."""
    stage.machine.split_results[3] = [Wait("token")]
    stage.submit_and_run(put(1), get(2), put(3))
    stage.submit(put(4), get(5))
    places = {1: "waiting", 2: "rounds", 3: "parked", 4: "proposals", 5: "reading"}
    assert stage.request_queues == places


def test_f3_what_was_proposed_is_not_answered_when_leadership_is_lost_and_all_else_is():
    stage = ReplicaHarness(3).serve()
    everywhere(stage)
    stage.lose_leadership()
    assert stage.replies == dict.fromkeys((2, 3, 4, 5), ELSEWHERE)
    assert not stage.request_queues
    assert stage.replica.leader_term == 0
    assert stage.calls.index(("follow",)) < stage.calls.index(("reply", 2, ELSEWHERE))


def test_f3_what_waits_on_a_replica_that_goes_is_answered_unless_it_was_proposed():
    stage = ReplicaHarness(3).serve()
    everywhere(stage)
    stage.replica.stop()
    assert stage.replies == dict.fromkeys((2, 3, 4, 5), NOBODY_KNOWN)
    assert not stage.request_queues
    stage.replica.stop()
    assert len(stage.calls_of("follow")) == 1


def test_f3_a_reply_that_only_waited_is_given_when_leadership_is_lost():
    stage = ReplicaHarness(3).serve()
    stage.machine.apply_results[b"+x"] = ApplyResult("applied", wait=Wait("token"))
    stage.submit_and_run(put(1))
    stage.acknowledge(3)
    stage.sync()
    assert stage.request_queues == {1: "parked"}
    stage.lose_leadership()
    assert stage.replies == {1: "applied"}


def test_f3_a_change_that_is_not_applied_is_not_answered_when_leadership_is_lost():
    stage = ReplicaHarness(3).serve()
    stage.change_members(1, (11, 12, 13), (14,))
    stage.run_until_idle()
    assert stage.request_queues == {1: "ordered"}
    stage.lose_leadership()
    assert (stage.request_queues, stage.replies) == ({}, {})


def test_f3_an_entry_that_a_later_leader_puts_at_the_same_index_answers_no_older_request():
    stage = ReplicaHarness(3).serve()
    stage.submit_and_run(put(1))
    assert stage.request_queues == {1: "waiting"}
    stage.receive(3, Append(3, EntryId(2, 2), (Entry(3, EntryKind.COMMAND, b"theirs"),), 3))
    stage.sync()
    assert stage.calls_of("apply") == [("apply", b"theirs", None)]
    assert not stage.replies


def test_a_machine_knows_its_members_before_anything_is_applied():
    stage = ReplicaHarness(3)
    assert stage.machine.configuration == stage.raft.configuration


def test_a_machine_leads_and_follows_once_for_each_leadership():
    stage = ReplicaHarness(3).serve()
    stage.submit_and_run(put(1))
    assert not stage.calls_of("lead"), "it led already"
    stage.lose_leadership()
    stage.tick(0.1)
    assert stage.calls_of("lead", "follow") == [("follow",)]


def test_f3_leadership_that_is_lost_and_won_again_within_a_step_begins_anew():
    stage = ReplicaHarness(3).serve()
    stage.submit_and_run(put(1))
    stage.submit(put(2))
    for source, message in ((3, Append(3, INITIAL_ENTRY_ID, (), 1)), (3, TimeoutNow(3)), (2, VoteReply(4, True))):
        stage.raft.receive(source, message)
    assert stage.raft.role is Role.LEADER
    stage.submit_and_run(put(3), get(4))
    assert stage.replies == dict.fromkeys((2, 3, 4), NOBODY_KNOWN)
    assert (stage.request_queues, stage.replica.leader_term) == ({}, 0)
    assert stage.calls_of("lead", "follow") == [("follow",)]
    stage.sync()
    stage.receive(2, AppendReply(4, 4))
    assert stage.calls_of("apply") == [("apply", b"+x", None)], "committed after all, and still not answered"
    assert (1 in stage.replies, stage.replica.leader_term) == (False, 4)
