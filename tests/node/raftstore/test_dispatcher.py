"""The way of a request to its group: services, orders, commands behind a record, ticks, groups that are elsewhere."""

from dataclasses import dataclass
from typing import Any

import pytest

from argosy.node.base.config import BATCH_WAIT_SECONDS, REQUEST_TIMEOUT_SECONDS, NodeSettings
from argosy.node.base.coroutine import Coro
from argosy.node.protocol.messages import (
    OVERLOADED,
    Busy,
    ChangeMembers,
    Done,
    GetProgress,
    GroupNotFound,
    NotLeader,
    ProgressResponse,
    Refused,
    TransferLeader,
)
from argosy.node.protocol.ports import NodeIdentity
from argosy.node.protocol.requests import ServiceRequest
from argosy.node.protocol.state_machine import Request
from argosy.node.raft.messages import Member
from argosy.node.raftstore import dispatcher as intake_module
from argosy.node.raftstore.dispatcher import Dispatcher
from argosy.node.replica.proposal_batch import BatchWindow
from tests.node.support.replica_harness import FakeMessage, FakeStore, ReplicaHarness, Signal, put, wait_for_signal

TICK = 1 << 16


@dataclass(frozen=True, slots=True)
class Errand(ServiceRequest):
    """A message to a service."""


VOTERS = (11, 12, 13)


class Door:
    """A group as far as the intake sees it: what reached it, in order."""

    batch_window: BatchWindow | None = None
    is_follower = False
    leading = 0

    def __init__(self, number: int, seen: list[tuple[Any, ...]]) -> None:
        self.number = number
        self.seen = seen
        self.proposed, self.pending = False, lambda: self

    def handle_request(self, request: Request) -> None:
        self.seen.append(("take", self.number, request.request_id, request.ts))


class Desk(FakeStore):
    """Node 2 with the groups 0, 5 and 6. `seen` is what reached them; `asked` the questions for ticks."""

    def __init__(self) -> None:
        super().__init__(NodeSettings(leases=False))
        self.identity = NodeIdentity(b"c" * 16, 2, 1, "n2")
        self.log_batcher, self.is_busy = self, False
        self.seen: list[tuple[Any, ...]] = []
        self.by_group: dict[int, Any] = {number: Door(number, self.seen) for number in (0, 5, 6)}
        self.replicas = self.hooks = self.routes = self.outbox = self.liveness = self.table = self
        self.members: tuple[tuple[int, str], ...] = ((1, "n1"), (3, "n3"), (4, "n4"))
        self.errand = Signal()
        self.asked: list[tuple[int, Signal]] = []
        self.intake = Dispatcher(self, {Errand: lambda _: self._wait(self.errand)}, self._ticks)  # type: ignore[arg-type]

    def contains(self, replica: Any) -> bool:
        return self.by_group.get(replica.number) is replica

    def pd_addresses(self) -> tuple[tuple[int, str], ...]:
        return self.members

    def schedule(self, replica: Any) -> None:
        self.ready_queue[replica] = None

    def _wait(self, signal: Signal) -> Coro[Any]:
        value = yield from wait_for_signal(signal)
        if isinstance(value, Exception):
            raise value
        return None if value == "silence" else value

    def _ticks(self, count: int) -> Coro[int | None]:
        self.asked.append((count, Signal()))
        return self._wait(self.asked[-1][1])

    def tell(self, value: Any) -> None:
        """The answer to the last question for ticks."""
        self.set_signal(self.asked[-1][1], value)

    def take(self, *requests: Request) -> None:
        for request in requests:
            self.intake.dispatch(request)

    @property
    def replies(self) -> dict[int, Any]:
        return {each[1]: each[2] for each in self.calls if each[0] == "reply"}


def request(copy: int, group: int = 5, message: Any = None, tick: int = 0) -> Request:
    return Request(1, copy, group, 1, b"", message or FakeMessage("query"), 0.0, tick)


def command(copy: int, group: int = 5, wants_tick: bool = False) -> Request:
    return request(copy, group, FakeMessage("command", wants_tick))


def timely(copy: int, group: int = 5, tick: int = 0) -> Request:
    return request(copy, group, FakeMessage("query", True), tick)


# -- services --------------------------------------------------------------------------------------------------------


def test_a_service_is_a_flow_and_its_result_is_the_reply():
    desk = Desk()
    desk.is_busy = True
    desk.take(request(1, group=9, message=Errand()))
    assert not desk.replies, "it runs, wherever its group may be and whatever the journal does"
    desk.set_signal(desk.errand, "run")
    assert desk.replies == {1: "run"}


def test_a_service_that_this_node_does_not_offer_is_refused():
    desk = Desk()
    desk.take(request(1, message=FakeMessage("service")))
    assert desk.replies == {1: Refused("node 2 does not offer Saying")}


def test_a_service_that_breaks_is_not_taken_for_a_reply():
    desk = Desk()
    desk.take(request(1, message=Errand()))
    with pytest.raises(ZeroDivisionError):
        desk.set_signal(desk.errand, ZeroDivisionError("a mistake"))
    assert not desk.replies


# -- orders ----------------------------------------------------------------------------------------------------------


def test_orders_reach_their_group_also_while_the_journal_syncs():
    desk = Desk()
    desk.is_busy = True
    for number in (5, 6):
        desk.by_group[number] = ReplicaHarness(3).serve().replica
    desk.take(request(1, message=ChangeMembers(VOTERS, (14,), VOTERS)), request(2, 6, TransferLeader(12)))
    assert desk.replies == {2: Done()}, "the other one is when it is applied"
    assert desk.by_group[5].raft.configuration.learners == (Member(4, 14),)
    assert list(desk.ready_queue) == [desk.by_group[5], desk.by_group[6]]


def test_a_leader_tells_how_far_each_member_is():
    desk = Desk()
    for copy, stage in enumerate((ReplicaHarness(3), ReplicaHarness(3).elect(), ReplicaHarness(3).serve()), 1):
        desk.by_group[5] = stage.replica
        desk.take(request(copy, message=GetProgress()))
    stage.submit_and_run(put(9))
    desk.take(request(4, message=GetProgress()))
    nobody = NotLeader(7, 0, "")
    assert desk.replies == {
        1: nobody,
        2: nobody,
        3: ProgressResponse(2, ((12, 2), (13, 0))),
        4: ProgressResponse(3, ((12, 2), (13, 0))),
    }


def test_a_node_that_has_not_learned_is_not_made_a_voter():
    desk = Desk()
    desk.by_group[5] = ReplicaHarness(3).serve().replica
    desk.take(request(1, message=ChangeMembers((11, 12, 14), (), VOTERS)))
    assert desk.replies == {1: Refused("group 7: node 14 has not learned yet: it comes as a learner first")}
    desk.take(request(2, message=ChangeMembers((11, 12, 13), (14,), VOTERS)))
    assert desk.by_group[5].raft.configuration.learners == (Member(4, 14),)
    desk.take(request(3, message=ChangeMembers((11, 12, 14), (), VOTERS)))
    assert "has not learned yet" in desk.replies[3].reason, "nothing has come from it"


@pytest.mark.parametrize("before", [(11, 12), (11, 12, 13, 14), (11, 12, 15)])
def test_an_order_that_was_decided_by_what_had_been_changes_nothing(before):
    desk = Desk()
    desk.by_group[5] = stage = ReplicaHarness(3).serve().replica
    desk.take(request(1, message=ChangeMembers((11,), (), before)))
    assert "are on nodes [11, 12, 13] by now" in desk.replies[1].reason
    assert stage.raft.configuration.version == 1


def test_members_stay_while_a_merge_counts_on_them():
    desk = Desk()
    desk.by_group[5] = stage = ReplicaHarness(3).serve().replica
    stage.machine.membership_locked = True
    desk.take(request(1, message=ChangeMembers((11, 12), (), VOTERS)))
    assert desk.replies == {1: Refused("group 7: it is being merged: its members stay as they are")}


def test_what_is_no_request_is_refused():
    desk = Desk()
    desk.take(request(1, message=Done()))
    assert desk.replies == {1: Refused("Done is not a request")}
    assert not desk.seen


# -- commands behind a record ----------------------------------------------------------------------------------------


def test_commands_that_come_while_a_record_syncs_begin_in_their_order_when_the_journal_has_answered():
    desk = Desk()
    desk.is_busy = True
    desk.take(command(1), command(2, group=6), request(3), command(4))
    assert desk.seen == [("take", 5, 3, 0)], "a query waits for no disk"
    assert not desk.intake.release_batches()
    desk.intake.on_log_synced()
    assert desk.intake.release_batches()
    assert [copy for _, _, copy, _ in desk.seen] == [3, 1, 4, 2], "in their order in each group"
    assert list(desk.ready_queue) == [desk.by_group[5], desk.by_group[6]]
    desk.intake.release_batches()
    assert len(desk.seen) == 4, "they begin once"


def test_commands_that_come_while_no_record_syncs_begin_at_once():
    desk = Desk()
    desk.take(command(1))
    assert desk.seen == [("take", 5, 1, 0)]


def test_what_was_held_begins_with_any_answer_of_the_journal():
    desk = Desk()
    desk.is_busy = True
    desk.take(command(1))
    desk.intake.on_log_synced()
    desk.intake.release_batches()
    assert desk.seen == [("take", 5, 1, 0)], "the next record is for it, even if another one is under way"


def test_l4_nothing_of_a_held_command_is_looked_at_before_it_begins():
    desk = Desk()
    desk.is_busy = True
    desk.take(command(1, wants_tick=True), command(2), command(3, group=9))
    desk.intake.assign_timestamps()
    assert (desk.asked, desk.replies) == ([], {}), "no tick that is too old, no answer that may change"
    del desk.by_group[5]
    desk.by_group[9] = Door(9, desk.seen)
    desk.intake.on_log_synced()
    desk.intake.release_batches()
    assert desk.replies == {1: GroupNotFound(5), 2: GroupNotFound(5)}
    assert desk.seen == [("take", 9, 3, 0)]


def test_a_held_command_has_its_tick_asked_for_when_it_begins():
    desk = Desk()
    desk.is_busy = True
    desk.take(command(1, wants_tick=True))
    desk.intake.on_log_synced()
    desk.intake.release_batches()
    desk.intake.assign_timestamps()
    desk.tell(3 * TICK)
    assert desk.seen == [("take", 5, 1, 3 * TICK)]


# -- ticks -----------------------------------------------------------------------------------------------------------


def test_one_question_is_asked_for_all_that_want_a_tick_and_each_gets_its_own():
    desk = Desk()
    desk.take(timely(1), timely(2, group=6), request(3), timely(4), command(5, wants_tick=True))
    assert desk.seen == [("take", 5, 3, 0)]
    desk.intake.assign_timestamps()
    assert [count for count, _ in desk.asked] == [4]
    desk.ready_queue.clear()
    desk.tell(9 * TICK)
    ticks = [("take", 5, 1, 9 * TICK), ("take", 6, 2, 10 * TICK), ("take", 5, 4, 11 * TICK), ("take", 5, 5, 12 * TICK)]
    assert desk.seen[1:] == ticks
    assert list(desk.ready_queue) == [desk.by_group[5], desk.by_group[6]], "they know the time, and cycle in this step"


def test_o3_who_comes_after_a_question_waits_for_the_next_one():
    desk = Desk()
    desk.take(timely(1))
    desk.intake.assign_timestamps()
    desk.take(timely(2))
    desk.tell(9 * TICK)
    assert desk.seen == [("take", 5, 1, 9 * TICK)]
    desk.intake.assign_timestamps()
    assert [count for count, _ in desk.asked] == [1, 1]
    desk.tell(20 * TICK)
    assert desk.seen[1:] == [("take", 5, 2, 20 * TICK)]


def test_nobody_is_asked_for_a_tick_that_nobody_wants():
    desk = Desk()
    desk.take(request(1), command(2), timely(3, tick=8 * TICK))
    desk.intake.assign_timestamps()
    assert not desk.asked
    assert desk.seen == [("take", 5, 1, 0), ("take", 5, 2, 0), ("take", 5, 3, 8 * TICK)]


def test_silence_instead_of_ticks_leaves_requests_unanswered():
    desk = Desk()
    desk.take(timely(1), timely(2))
    desk.intake.assign_timestamps()
    desk.tell("silence")
    assert (desk.seen, desk.replies) == ([], {})
    desk.intake.assign_timestamps()
    assert len(desk.asked) == 1, "their senders send again"


def test_a_source_of_ticks_that_breaks_is_not_silence():
    desk = Desk()
    desk.take(timely(1))
    desk.intake.assign_timestamps()
    with pytest.raises(ZeroDivisionError):
        desk.tell(ZeroDivisionError("a mistake"))


@pytest.mark.parametrize("anew", [False, True])
def test_a_group_that_has_gone_while_its_ticks_were_asked_for_takes_none_of_them(anew):
    desk = Desk()
    desk.take(timely(1, group=6), timely(2), timely(3, group=6), timely(4))
    desk.intake.assign_timestamps()
    del desk.by_group[5]
    if anew:
        desk.by_group[5] = Door(5, desk.seen)
    desk.ready_queue.clear()
    desk.tell(TICK)
    assert desk.seen == [("take", 6, 1, TICK), ("take", 6, 3, 3 * TICK)]
    assert list(desk.ready_queue) == [desk.by_group[6]]
    assert not desk.replies


# -- elsewhere -------------------------------------------------------------------------------------------------------


def test_of_a_group_that_is_not_here_nothing_is_known():
    desk = Desk()
    desk.take(request(1, group=9), command(2, group=9), timely(3, group=9), request(4, 9, TransferLeader(1)))
    assert desk.replies == dict.fromkeys((1, 2, 3, 4), GroupNotFound(9))
    desk.intake.assign_timestamps()
    assert not desk.asked


def test_who_asks_for_group_0_elsewhere_is_sent_to_a_member_with_its_address_each_copy_to_the_next_one():
    desk = Desk()
    del desk.by_group[0]
    desk.take(*(request(copy, group=0) for copy in range(4)))
    assert desk.replies == {copy: NotLeader(0, node, f"n{node}") for copy, node in enumerate((1, 3, 4, 1))}
    desk.members = ()
    desk.take(request(7, group=0))
    assert desk.replies[7] == GroupNotFound(0)


def test_group_0_takes_its_requests_where_it_is():
    desk = Desk()
    desk.take(request(1, group=0))
    assert (desk.seen, desk.replies) == ([("take", 0, 1, 0)], {})


def test_commands_wait_for_those_before_them_in_their_group_but_not_for_long():
    desk = Desk()
    desk.by_group[5].batch_window, desk.by_group[5].proposed = BatchWindow(0.0), True
    desk.take(command(1), command(2, group=6), request(3))
    assert desk.seen == [("take", 6, 2, 0), ("take", 5, 3, 0)], "another group, and a query"
    assert (desk.intake.wake_at, desk.intake.release_batches()) == (BATCH_WAIT_SECONDS, False)
    desk.by_group[5].proposed = False
    desk.take(command(4))  # who comes while others are held joins them
    assert desk.intake.release_batches()
    assert desk.seen[2:] == [("take", 5, 1, 0), ("take", 5, 4, 0)]


def test_what_is_held_has_a_limit_an_age_and_can_be_refused(monkeypatch):
    monkeypatch.setattr(intake_module, "INBOX_REQUESTS_MAX", 2)
    desk = Desk()
    desk.is_busy = True
    desk.take(command(1), command(2), command(3))
    assert desk.replies == {3: OVERLOADED}
    desk.now = REQUEST_TIMEOUT_SECONDS + 1.0
    desk.is_busy = False
    desk.intake.release_batches()
    assert not desk.seen, "who sent them has given up long ago"
    desk.is_busy = True
    desk.take(command(4))
    desk.intake.reject_batched("the disk is full")
    assert desk.replies[4] == Busy("the disk is full")
    desk.intake.release_batches()
    assert not desk.seen


def test_who_does_not_lead_says_so_without_a_tick():
    desk = Desk()
    desk.by_group[5].is_follower = True
    desk.take(timely(1), timely(2, group=6))
    desk.intake.assign_timestamps()
    assert [count for count, _ in desk.asked] == [1]
    assert desk.seen == [("take", 5, 1, 0)]
