import pytest

from argosy.node.base.coroutine import LOCAL_NODE
from argosy.node.protocol.messages import Busy, Done, GroupNotFound, NotLeader
from argosy.ranges.base.descriptor import RangeDescriptor
from argosy.ranges.base.messages import EpochNotMatch, RangeNotReady
from argosy.ranges.placement.protocol.admin import ListNodes
from argosy.ranges.placement.protocol.messages import GetRoutes, GetTimestamps
from argosy.ranges.routing.retry import RETRY_DELAY_SECONDS_MAX
from argosy.ranges.routing.router import MOVED, RPC_TIMEOUT_SECONDS, SendResult
from argosy.txn.requests.read import ReadRequest
from tests.ranges.support.router_harness import ALL_REPLICAS, RouterHarness, make_range, scripted_responder

KEY = b"\x10k"
READ = ReadRequest((KEY,), 0)


def nodes(played: RouterHarness) -> list[int]:
    return [each.node for each in played.sent if type(each.message) is ReadRequest]


def ask(*replies, seconds: float = 10.0, descriptors=(), **options) -> tuple[RouterHarness, SendResult]:
    played = RouterHarness(scripted_responder(*replies), *descriptors)
    return played, played.run(played.router.call(KEY, READ, seconds, **options))


def test_an_answer_is_definite():
    played, call = ask(Done())
    assert (call.reply, call.ambiguous, call.range_version) == (Done(), 0, 1)
    assert played.range_cache.leaders[1] == 1, "who answers leads"


def test_a_refusal_that_names_the_leader_is_followed_at_once():
    played, call = ask(NotLeader(1, 3), Done())
    assert (nodes(played), call.ambiguous, played.coroutines.now) == ([1, 3], 0, 0.0)
    assert played.range_cache.leaders[1] == 3


def test_where_the_leader_lives_is_learnt_by_who_sent_a_copy_by_himself_too():
    played = RouterHarness(scripted_responder())
    played.router.record_failure(make_range(), 1, NotLeader(1, 7, "n7"))
    assert (played.range_cache.leaders[1], played.range_cache.address(7)) == (7, "n7")


def test_two_who_name_each_other_are_not_asked_without_a_pause():
    answers = iter(range(10**6))

    def answer(send):
        next(answers)
        return NotLeader(1, 3 - send.node) if type(send.message) is ReadRequest else None

    played = RouterHarness(answer)
    call = played.run(played.router.call(KEY, READ, 1.0))
    assert (call.reply, call.ambiguous) == (None, 0)
    assert len(nodes(played)) < 60


def test_a_silent_leader_costs_one_try_and_its_copy_stays_open():
    played, call = ask(None, NotLeader(1, 3), Done())
    assert nodes(played) == [1, 2, 3]
    assert call.ambiguous == 1
    assert RPC_TIMEOUT_SECONDS <= played.coroutines.now < RPC_TIMEOUT_SECONDS + 0.2


def test_a_node_that_stands_still_costs_one_try_for_all_that_it_led():
    middle = KEY + b"m"
    parts = make_range(1, end=middle, range_version=2), make_range(2, start=middle, range_version=2), make_range(0)
    played = RouterHarness(lambda send: None if send.node == 1 else Done(), *parts[:2])
    played._pd_reply = lambda message: None
    for group in range(3):
        played.range_cache.set_leader(group, 1)
    assert played.run(played.router.call(KEY, READ, 5.0)).ambiguous == 1
    assert played.run(played.router.call(middle, READ, 5.0)).ambiguous == 0
    assert played.run(played.router.call_pd(READ, 5.0)) == Done()
    assert played.coroutines.now < RPC_TIMEOUT_SECONDS + 0.2


@pytest.mark.parametrize("of_control", [False, True])
def test_who_was_silent_and_answers_again_is_asked_first_again(of_control):
    silence = [None]
    played = RouterHarness(lambda send: NotLeader(1, 1) if send.node != 1 else silence.pop() if silence else Done())
    played._pd_reply = lambda message: None
    call = played.router.call_pd if of_control else lambda *order: played.router.call(KEY, *order)
    played.range_cache.set_leader(0 if of_control else 1, 1)
    played.run(call(READ, 5.0))
    before = len(played.sent)
    played.run(call(READ, 5.0))
    assert [each.node for each in played.sent[before:]] == [1]


def test_a_follower_that_still_believes_in_a_silent_leader_is_not_believed_at_once():
    played, call = ask(None, NotLeader(1, 1), Done())
    assert nodes(played)[0] == 1
    assert nodes(played)[2] != 1
    assert call.reply == Done()


def test_a_leader_that_is_only_slow_gets_longer():
    played, call = ask(None, NotLeader(1, 1), NotLeader(1, 1), NotLeader(1, 1), None, Done(), seconds=20.0)
    assert call.ambiguous == 2
    waits = [each.timeout for each in played.sent if each.node == 1 and type(each.message) is ReadRequest]
    assert waits == sorted(waits) and waits[0] < waits[-1]


def test_time_is_over_exactly_at_the_deadline():
    played, call = ask(*[None] * 20, seconds=3.0)
    assert call.reply is None and call.ambiguous == len(nodes(played)) >= 2
    assert played.coroutines.now == pytest.approx(3.0, abs=0.2)


@pytest.mark.parametrize("of_control", [False, True])
def test_while_the_asker_sleeps_its_time_does_not_pass(of_control):
    hours = iter([10_000.0, 20_000.0])
    slept = 0.0

    def answer(send):
        nonlocal slept
        if type(send.message) is not ReadRequest:
            return None
        slept = next(hours, slept)
        return Done() if len(nodes(played)) == 3 else None

    played = RouterHarness(answer)
    played.router.now = lambda: played.coroutines.now + slept
    if of_control:
        assert played.run(played.router.call_pd(READ, 10.0)) == Done()
    else:
        assert played.run(played.router.call(KEY, READ, 10.0)).reply == Done()


def test_a_split_is_followed_under_the_new_span_version():
    right = make_range(2, b"\x10c", b"\xff", range_version=2)
    played, call = ask(EpochNotMatch((make_range(1, end=b"\x10c", range_version=2), right)), Done())
    assert [(each.group_id, each.range_version) for each in played.sent] == [(1, 1), (2, 2)]
    assert (call.ambiguous, call.range_version) == (0, 2)


def test_a_range_that_was_split_a_thousand_times_is_not_followed_step_by_step():
    def right(group):
        return make_range(group, b"\x10a%05d" % group, range_version=group)

    def answer(send):
        if type(send.message) is not ReadRequest:
            return None
        return Done() if send.group_id == 1000 else EpochNotMatch((right(send.group_id), right(send.group_id + 1)))

    played = RouterHarness(answer)
    played.catalog = [right(1000)]
    call = played.run(played.router.call(b"\x10b", READ, 5.0))
    assert call.reply == Done()
    assert len(nodes(played)) < 10


def test_who_must_not_follow_is_told_that_the_range_moved():
    right = make_range(2, b"\x10c", b"\xff", range_version=2)
    played, call = ask(EpochNotMatch((right,)), follow_range_change=False)
    assert (call.reply, call.ambiguous, call.range_version) == (MOVED, 0, 1)
    call = played.run(played.router.call(KEY, READ, 1.0, result=SendResult(None, 1, 1), follow_range_change=False))
    assert (call.reply, call.ambiguous, len(nodes(played))) == (MOVED, 1, 1), "seen in the directory, without a copy"


def test_a_call_goes_on_counting():
    played = RouterHarness(scripted_responder(None, RangeNotReady(), Done()))
    call = SendResult(None, 2, 1)
    again = played.run(played.router.call(KEY, READ, 9.0, result=call))
    assert again is call and (call.ambiguous, call.reply) == (3, Done())


@pytest.mark.parametrize("refusal", [Busy(), RangeNotReady()])
def test_what_is_busy_or_behind_is_asked_again_a_little_later(refusal):
    played, call = ask(refusal, refusal, Done())
    assert (call.ambiguous, nodes(played)) == (0, [1, 1, 1])
    assert 0 < played.coroutines.now < 0.1


def test_a_stale_lookup_does_not_satisfy_a_question_under_a_newer_span_version():
    asked = []

    def answer(send):
        if type(send.message) is GetRoutes:
            asked.append(send)
            if len(asked) == 3:
                played.catalog = [make_range(range_version=5)]
            return None
        return Done()

    played = RouterHarness(answer)
    call = played.run(played.router.call(KEY, READ, 9.0, newer_than_version=4))
    assert (call.reply, call.range_version, len(asked)) == (Done(), 5, 3)


def test_a_group_that_left_its_nodes_is_looked_up_again():
    there = RangeDescriptor(1, b"\x01", b"\xff", 1, 2, ALL_REPLICAS[2:])

    def answer(send):
        if type(send.message) is ReadRequest:
            return Done() if send.node == 3 else GroupNotFound(1)
        played.catalog = [there]
        return None

    played = RouterHarness(answer)
    call = played.run(played.router.call(KEY, READ, 9.0))
    assert (call.reply, call.ambiguous, nodes(played)) == (Done(), 0, [1, 3])


def test_a_call_remembers_the_largest_span_version_that_it_sent_under():
    played = RouterHarness(scripted_responder(GroupNotFound(1), Done()), make_range(range_version=2))
    played.catalog = [make_range(range_version=1)]
    call = played.run(played.router.call(KEY, READ, 9.0))
    assert ([each.range_version for each in played.sent if type(each.message) is ReadRequest], call.range_version) == (
        [2, 1],
        2,
    )


def test_an_order_meant_for_a_group_is_not_followed_elsewhere():
    stale = EpochNotMatch((make_range(range_version=3),))
    played = RouterHarness(scripted_responder(NotLeader(1, 2), stale))
    assert played.run(played.router.call_group(make_range(), READ, 5.0)) is stale
    assert nodes(played) == [1, 2]


def test_group_zero_is_found_through_refusals_and_silence():
    replies = [NotLeader(0, 2), None, NotLeader(0, 0), Done()]
    played = RouterHarness(lambda send: replies.pop(0))
    assert played.run(played.router.call_pd(ListNodes(), 9.0)) == Done()
    assert [each.node for each in played.sent][:2] == [1, 2]
    assert played.range_cache.leaders[0] == played.sent[-1].node


def test_who_knows_nobody_asks_any_node():
    played = RouterHarness(lambda send: Done())
    played.range_cache.__init__()
    assert played.run(played.router.call_pd(ListNodes(), 9.0)) == Done()
    assert played.sent[0].node == LOCAL_NODE


def test_who_knows_only_members_that_are_gone_asks_any_node():
    for gone in (None, NotLeader(0, 0)):
        played = RouterHarness(
            lambda send, gone=gone: gone if send.node else NotLeader(0, 3, "n3:1") if gone else Done()
        )
        played.range_cache.update_pd_nodes(((1, "n1:1"),))
        played.run(played.router.call_pd(ListNodes(), 5.0))
        asked = [each.node for each in played.sent]
        assert asked[0] == 1
        assert LOCAL_NODE in asked[:3]


def test_who_is_told_of_a_leader_that_is_gone_asks_another_node():
    """The one at hand names node 1 for ever; it has not heard of today's members either."""

    def answer(send):
        return Done() if send.node == 2 else NotLeader(0, 1, "n1:1") if send.node == LOCAL_NODE else NotLeader(0, 0)

    played = RouterHarness(answer)
    played.range_cache.update_pd_nodes(((1, "n1:1"),))
    assert played.run(played.router.call_pd(ListNodes(), 5.0)) == Done()
    assert len(played.sent) < 20


def test_ticks_are_told_and_remembered():
    played = RouterHarness(lambda send: None)
    assert played.run(played.router.get_timestamps(3)) == 10 << 16
    assert played.router.latest_ts == 10 << 16
    played.router.observe_timestamp(5)
    assert played.router.latest_ts == 10 << 16


def test_a_tick_is_asked_of_the_known_leader_and_of_whoever_leads_now():
    def answer(send):
        return NotLeader(0, 3, "n3:9") if type(send.message) is GetTimestamps and send.node != 3 else None

    played = RouterHarness(answer)
    played.range_cache.set_leader(0, 2)
    for asked in ([2, 3], [2, 3, 3]):
        assert played.run(played.router.get_timestamps()) is not None
        assert [each.node for each in played.sent] == asked
    assert played.range_cache.address(3) == "n3:9" and played.coroutines.now == 0.0


def test_a_silent_oracle_is_given_up_in_time_and_its_leader_not_believed_in():
    played = RouterHarness(lambda send: None)
    played._pd_reply = lambda message: None
    played.range_cache.set_leader(0, 2)
    assert played.run(played.router.get_timestamps(1, 3.0)) is None
    assert [each.node for each in played.sent][:2] == [2, 1]
    assert played.coroutines.now == pytest.approx(3.0, abs=0.2)


def test_no_tick_in_time_is_none():
    played = RouterHarness(lambda send: Busy() if type(send.message) is GetTimestamps else None)
    assert played.run(played.router.get_timestamps(1, 1.0)) is None


def test_items_are_cut_by_range_and_size():
    played = RouterHarness(lambda send: None, make_range(1, end=b"\x10c"), make_range(2, b"\x10c"))
    keys = [b"\x10" + name.encode() for name in "abcdefg"]
    groups = played.run(played.router.batch_by_range(keys, bytes, len, 4))
    assert groups == [tuple(keys[0:2]), tuple(keys[2:4]), tuple(keys[4:6]), tuple(keys[6:])]
    assert played.run(played.router.batch_by_range([], bytes, len, 4)) == []
    assert played.run(played.router.batch_by_range(keys[:2], bytes, len, 1)) == [(keys[0],), (keys[1],)]


def test_ranges_that_nobody_knows_are_looked_up_once():
    played = RouterHarness(lambda send: None, make_range(1, end=b"\x10c"), make_range(2, b"\x10c"))
    played.range_cache.descriptors.clear()
    played.range_cache.starts.clear()
    groups = played.run(played.router.batch_by_range([b"\x10a", b"\x10b", b"\x10z"], bytes, len, 99))
    assert [len(each) for each in groups] == [2, 1]
    assert len(played.sent) == 1


@pytest.mark.parametrize("leader", [0, 2])
def test_replicas_that_only_follow_may_all_be_former_ones(leader):
    """The range has moved to node 3 and elected there; who is left of the old replicas never learns of it."""
    stale = RangeDescriptor(1, b"\x01", b"\xff", 1, 2, ALL_REPLICAS[:2])

    def answer(send):
        if type(send.message) is not ReadRequest:
            return None
        return Done() if send.node == 3 else NotLeader(1, leader if leader != send.node else 1)

    played = RouterHarness(answer, stale)
    played.catalog = [RangeDescriptor(1, b"\x01", b"\xff", 1, 5, ALL_REPLICAS[2:])]
    call = played.run(played.router.call(KEY, READ, 5.0))
    assert (call.reply, call.ambiguous, nodes(played)[-1]) == (Done(), 0, 3)
    assert len(nodes(played)) <= 8


def test_who_is_told_not_yet_learns_from_group_0_of_a_merge():
    """The right side's last replicas refuse until they end; only group 0 knows who has their keys."""
    merged = make_range(7, range_version=5)

    def answer(send):
        if type(send.message) is GetRoutes:
            played.catalog = [merged]
        elif type(send.message) is ReadRequest:
            return RangeNotReady() if send.group_id == 1 else Done()
        return None

    played = RouterHarness(answer, make_range(1, range_version=4))
    call = played.run(played.router.call(KEY, READ, 9.0))
    assert call.reply == Done()
    assert [each.group_id for each in played.sent if type(each.message) is ReadRequest] == [1, 7]


@pytest.mark.parametrize("of_control", [False, True])
def test_pauses_stay_long_until_the_missing_leader_has_answered(of_control):
    replies = []
    played = RouterHarness(lambda send: replies.pop() if replies else NotLeader(1, 0))
    if of_control:
        played._pd_reply = lambda message: None
    call = played.router.call_pd if of_control else lambda *order: played.router.call(KEY, *order)

    def refused_once() -> float:
        before, replies[:] = played.coroutines.now, (Done(), NotLeader(1, 0))
        played.run(call(READ, 5.0))
        return played.coroutines.now - before

    played.run(call(READ, 1.0))
    assert refused_once() >= RETRY_DELAY_SECONDS_MAX / 2 > refused_once() > 0


@pytest.mark.parametrize("seconds", [0.3, 1.0])
def test_after_a_long_outage_who_has_little_time_still_asks_all_replicas_and_group_zero(seconds):
    played = RouterHarness(lambda send: NotLeader(1, 0))
    played.run(played.router.call(KEY, READ, 10.0))
    played.sent.clear()
    played.run(played.router.call(KEY, READ, seconds))
    assert set(nodes(played)) == {1, 2, 3}
    assert GetRoutes in {type(each.message) for each in played.sent}
