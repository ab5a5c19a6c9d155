"""Tests of the router: finding leaders, following range changes, retries, timestamps and batching."""

import pytest

from argosy.node.base.coroutine import LOCAL_NODE, Send
from argosy.node.protocol.messages import Busy, Done, GroupNotFound, NotLeader
from argosy.ranges.base.descriptor import RangeDescriptor
from argosy.ranges.base.messages import EpochNotMatch, RangeNotReady
from argosy.ranges.placement.protocol.admin import ListNodes
from argosy.ranges.placement.protocol.messages import GetRoutes, GetTimestamps
from argosy.ranges.routing.retry import RETRY_DELAY_SECONDS_MAX
from argosy.ranges.routing.router import MOVED, RPC_TIMEOUT_SECONDS, SendResult
from argosy.txn.requests.put import Put
from argosy.txn.requests.read import ReadRequest
from tests.ranges.support.router_harness import ALL_REPLICAS, RouterHarness, make_range, scripted_responder

KEY = b"\x10k"
READ = ReadRequest((KEY,), 0)


def contacted_nodes(harness: RouterHarness) -> list[int]:
    """Return the nodes to which read requests were sent, in order."""
    return [each.node for each in harness.sent if type(each.message) is ReadRequest]


def run_call(*replies, seconds: float = 10.0, descriptors=(), **options) -> tuple[RouterHarness, SendResult]:
    harness = RouterHarness(scripted_responder(*replies), *descriptors)
    return harness, harness.run(harness.router.call(KEY, READ, seconds, **options))


def test_answered_request_is_not_ambiguous():
    harness, result = run_call(Done())
    assert (result.reply, result.ambiguous, result.range_version) == (Done(), 0, 1)
    assert harness.range_cache.leaders[1] == 1, "the node that answered is cached as the leader"


def test_leader_hint_is_followed_without_delay():
    harness, result = run_call(NotLeader(1, 3), Done())
    assert (contacted_nodes(harness), result.ambiguous, harness.coroutines.now) == ([1, 3], 0, 0.0)
    assert harness.range_cache.leaders[1] == 3


def test_record_failure_caches_the_hinted_leader_and_its_address():
    harness = RouterHarness(scripted_responder())
    harness.router.record_failure(make_range(), 1, NotLeader(1, 7, "n7"))
    assert (harness.range_cache.leaders[1], harness.range_cache.address(7)) == (7, "n7")


def test_circular_leader_hints_cause_backoff():
    answers = iter(range(10**6))

    def respond(send):
        next(answers)
        return NotLeader(1, 3 - send.node) if type(send.message) is ReadRequest else None

    harness = RouterHarness(respond)
    result = harness.run(harness.router.call(KEY, READ, 1.0))
    assert (result.reply, result.ambiguous) == (None, 0)
    assert len(contacted_nodes(harness)) < 60


def test_silent_leader_costs_one_timeout_and_one_ambiguous_attempt():
    harness, result = run_call(None, NotLeader(1, 3), Done())
    assert contacted_nodes(harness) == [1, 2, 3]
    assert result.ambiguous == 1
    assert RPC_TIMEOUT_SECONDS <= harness.coroutines.now < RPC_TIMEOUT_SECONDS + 0.2


def test_stalled_node_costs_one_timeout_for_all_its_groups():
    middle = KEY + b"m"
    parts = make_range(1, end=middle, range_version=2), make_range(2, start=middle, range_version=2), make_range(0)
    harness = RouterHarness(lambda send: None if send.node == 1 else Done(), *parts[:2])
    harness._pd_reply = lambda message: None
    for group in range(3):
        harness.range_cache.set_leader(group, 1)
    assert harness.run(harness.router.call(KEY, READ, 5.0)).ambiguous == 1
    assert harness.run(harness.router.call(middle, READ, 5.0)).ambiguous == 0
    assert harness.run(harness.router.call_pd(READ, 5.0)) == Done()
    assert harness.coroutines.now < RPC_TIMEOUT_SECONDS + 0.2


def loaded_leader(*replies, answered_at: float) -> RouterHarness:
    """Return a router for which node 1 leads groups 0 to 2, and will have answered other requests at that time."""
    harness = RouterHarness(scripted_responder(*replies))
    for group in range(3):
        harness.range_cache.set_leader(group, 1)
    harness.router.answered_at[1] = answered_at
    return harness


@pytest.mark.parametrize("to_pd", [False, True])
def test_slow_leader_keeps_its_routes_and_gets_the_request_again(to_pd):
    harness, result = loaded_leader(None, Done(), answered_at=RPC_TIMEOUT_SECONDS / 2), SendResult()
    router = harness.router
    harness.run(router.call_pd(READ, 5.0, result) if to_pd else router.call(KEY, READ, 5.0, result=result))
    assert [(each.node, each.timeout) for each in harness.sent] == [(1, 0.8), (1, 1.6)]
    assert result.ambiguous == 1
    assert harness.range_cache.leaders == {0: 1, 1: 1, 2: 1}


def test_second_timeout_goes_to_another_replica_although_the_node_answers():
    harness = loaded_leader(None, None, Done(), answered_at=3 * RPC_TIMEOUT_SECONDS)
    harness.run(harness.router.call(KEY, READ, 5.0))
    assert contacted_nodes(harness) == [1, 1, 2]
    assert harness.range_cache.leaders[2] == 1


def test_node_that_fails_just_after_an_answer_costs_one_timeout():
    harness = loaded_leader(None, Done(), answered_at=0.05)
    harness.run(harness.router.call(KEY, READ, 5.0))
    assert contacted_nodes(harness) == [1, 2]
    assert harness.range_cache.leaders == {1: 2}


@pytest.mark.parametrize("is_connected", [False, True])
def test_missing_reply_erases_the_routes_to_an_answering_node_only_after_a_disconnect(is_connected):
    harness = loaded_leader(answered_at=0.0)
    harness.coroutines.answered_at = harness.router.answered_at
    if not is_connected:
        harness.coroutines.on_disconnect(1)
    harness.router.record_failure(make_range(), 1, None)
    assert (1 in harness.range_cache.leaders.values()) == is_connected


def test_node_is_no_longer_avoided_once_it_has_answered_any_request():
    harness = loaded_leader(Done(), answered_at=-10.0)
    harness.router.record_failure(make_range(), 1, None)
    harness.range_cache.set_leader(1, 1)
    harness.router.answered_at[1] = 0.0
    harness.run(harness.router.call(KEY, READ, 5.0))
    assert contacted_nodes(harness) == [1]


@pytest.mark.parametrize("to_pd", [False, True])
def test_silent_leader_that_answers_again_is_tried_first(to_pd):
    silence = [None]
    harness = RouterHarness(lambda send: NotLeader(1, 1) if send.node != 1 else silence.pop() if silence else Done())
    harness._pd_reply = lambda message: None
    call = harness.router.call_pd if to_pd else lambda *args: harness.router.call(KEY, *args)
    harness.range_cache.set_leader(0 if to_pd else 1, 1)
    harness.run(call(READ, 5.0))
    before = len(harness.sent)
    harness.run(call(READ, 5.0))
    assert [each.node for each in harness.sent[before:]] == [1]


@pytest.mark.parametrize(("hint", "expected"), [(0, [1, 2, 3]), (1, [1, 2, 1])])
def test_silent_leader_is_tried_again_only_if_it_still_has_a_follower(hint, expected):
    harness, result = run_call(None, NotLeader(1, hint), Done())
    assert contacted_nodes(harness) == expected
    assert result.reply == Done()


@pytest.mark.parametrize("is_busy", [False, True])
def test_silence_ends_all_waits_for_a_node_but_those_for_long_work(is_busy):
    harness, ended = RouterHarness(scripted_responder()), []
    put = Put(bytes(16), 0, KEY, b"")
    sends = [Send(1, 1, 1, READ, 60.0), Send(1, 1, 1, put, 0.8), Send(1, 1, 1, put, 5.0), Send(2, 1, 1, put, 0.8)]

    def wait(send):
        yield send
        ended.append(send)

    for send in sends:
        harness.coroutines.start(wait(send))
    harness.range_cache.set_leader(1, 1)
    harness.coroutines.note_busy(1, 1.0 if is_busy else 0.0)
    harness.router.on_silence(harness.coroutines, 1)
    assert ended == ([] if is_busy else sends[:2])
    assert not harness.range_cache.leaders and harness.router.unresponsive_nodes() == {1}


def test_timeout_grows_for_a_slow_leader():
    harness, result = run_call(None, NotLeader(1, 1), NotLeader(1, 1), NotLeader(1, 1), None, Done(), seconds=20.0)
    assert result.ambiguous == 2
    waits = [each.timeout for each in harness.sent if each.node == 1 and type(each.message) is ReadRequest]
    assert waits == sorted(waits) and waits[0] < waits[-1]


def test_call_gives_up_at_its_deadline():
    harness, result = run_call(*[None] * 20, seconds=3.0)
    assert result.reply is None and result.ambiguous == len(contacted_nodes(harness)) >= 2
    assert harness.coroutines.now == pytest.approx(3.0, abs=0.2)


@pytest.mark.parametrize("to_pd", [False, True])
def test_suspension_of_the_caller_does_not_use_up_the_timeout(to_pd):
    clock_jumps = iter([10_000.0, 20_000.0])
    suspended_seconds = 0.0

    def respond(send):
        nonlocal suspended_seconds
        if type(send.message) is not ReadRequest:
            return None
        suspended_seconds = next(clock_jumps, suspended_seconds)
        return Done() if len(contacted_nodes(harness)) == 3 else None

    harness = RouterHarness(respond)
    harness.router.now = lambda: harness.coroutines.now + suspended_seconds
    if to_pd:
        assert harness.run(harness.router.call_pd(READ, 10.0)) == Done()
    else:
        assert harness.run(harness.router.call(KEY, READ, 10.0)).reply == Done()


def test_split_is_followed_with_the_new_range_version():
    right = make_range(2, b"\x10c", b"\xff", range_version=2)
    harness, result = run_call(EpochNotMatch((make_range(1, end=b"\x10c", range_version=2), right)), Done())
    assert [(each.group_id, each.range_version) for each in harness.sent] == [(1, 1), (2, 2)]
    assert (result.ambiguous, result.range_version) == (0, 2)


def test_long_chain_of_splits_is_resolved_by_a_lookup():
    def right(group):
        return make_range(group, b"\x10a%05d" % group, range_version=group)

    def respond(send):
        if type(send.message) is not ReadRequest:
            return None
        return Done() if send.group_id == 1000 else EpochNotMatch((right(send.group_id), right(send.group_id + 1)))

    harness = RouterHarness(respond)
    harness.catalog = [right(1000)]
    result = harness.run(harness.router.call(b"\x10b", READ, 5.0))
    assert result.reply == Done()
    assert len(contacted_nodes(harness)) < 10


def test_range_change_returns_moved_if_it_must_not_be_followed():
    right = make_range(2, b"\x10c", b"\xff", range_version=2)
    harness, result = run_call(EpochNotMatch((right,)), follow_range_change=False)
    assert (result.reply, result.ambiguous, result.range_version) == (MOVED, 0, 1)
    result = harness.run(harness.router.call(KEY, READ, 1.0, result=SendResult(None, 1, 1), follow_range_change=False))
    assert (result.reply, result.ambiguous, len(contacted_nodes(harness))) == (MOVED, 1, 1), (
        "the change is found in the range cache, without sending a request"
    )


def test_resumed_call_keeps_its_ambiguous_count():
    harness = RouterHarness(scripted_responder(None, RangeNotReady(), Done()))
    result = SendResult(None, 2, 1)
    resumed = harness.run(harness.router.call(KEY, READ, 9.0, result=result))
    assert resumed is result and (result.ambiguous, result.reply) == (3, Done())


@pytest.mark.parametrize("refusal", [Busy(), RangeNotReady()])
def test_busy_or_not_ready_range_is_retried_after_a_delay(refusal):
    harness, result = run_call(refusal, refusal, Done())
    assert (result.ambiguous, contacted_nodes(harness)) == (0, [1, 1, 1])
    assert 0 < harness.coroutines.now < 0.1


def test_lookup_is_repeated_until_the_range_version_is_newer():
    lookups = []

    def respond(send):
        if type(send.message) is GetRoutes:
            lookups.append(send)
            if len(lookups) == 3:
                harness.catalog = [make_range(range_version=5)]
            return None
        return Done()

    harness = RouterHarness(respond)
    result = harness.run(harness.router.call(KEY, READ, 9.0, newer_than_version=4))
    assert (result.reply, result.range_version, len(lookups)) == (Done(), 5, 3)


def test_a_group_that_left_its_nodes_is_looked_up_again():
    moved = RangeDescriptor(1, b"\x01", b"\xff", 1, 2, ALL_REPLICAS[2:])

    def respond(send):
        if type(send.message) is ReadRequest:
            return Done() if send.node == 3 else GroupNotFound(1)
        harness.catalog = [moved]
        return None

    harness = RouterHarness(respond)
    result = harness.run(harness.router.call(KEY, READ, 9.0))
    assert (result.reply, result.ambiguous, contacted_nodes(harness)) == (Done(), 0, [1, 3])


def test_result_holds_the_largest_range_version_sent():
    harness = RouterHarness(scripted_responder(GroupNotFound(1), Done()), make_range(range_version=2))
    harness.catalog = [make_range(range_version=1)]
    result = harness.run(harness.router.call(KEY, READ, 9.0))
    assert (
        [each.range_version for each in harness.sent if type(each.message) is ReadRequest],
        result.range_version,
    ) == (
        [2, 1],
        2,
    )


def test_call_group_does_not_follow_a_range_change():
    stale = EpochNotMatch((make_range(range_version=3),))
    harness = RouterHarness(scripted_responder(NotLeader(1, 2), stale))
    assert harness.run(harness.router.call_group(make_range(), READ, 5.0)) is stale
    assert contacted_nodes(harness) == [1, 2]


def test_pd_leader_is_found_despite_refusals_and_timeouts():
    replies = [NotLeader(0, 2), None, NotLeader(0, 0), Done()]
    harness = RouterHarness(lambda send: replies.pop(0))
    assert harness.run(harness.router.call_pd(ListNodes(), 9.0)) == Done()
    assert [each.node for each in harness.sent][:2] == [1, 2]
    assert harness.range_cache.leaders[0] == harness.sent[-1].node


def test_router_without_known_pd_members_asks_the_local_node():
    harness = RouterHarness(lambda send: Done())
    harness.range_cache.__init__()
    assert harness.run(harness.router.call_pd(ListNodes(), 9.0)) == Done()
    assert harness.sent[0].node == LOCAL_NODE


def test_router_with_only_former_pd_members_asks_the_local_node():
    for former_reply in (None, NotLeader(0, 0)):
        harness = RouterHarness(
            lambda send, former_reply=former_reply: (
                former_reply if send.node else NotLeader(0, 3, "n3:1") if former_reply else Done()
            )
        )
        harness.range_cache.update_pd_nodes(((1, "n1:1"),))
        harness.run(harness.router.call_pd(ListNodes(), 5.0))
        tried_nodes = [each.node for each in harness.sent]
        assert tried_nodes[0] == 1
        assert LOCAL_NODE in tried_nodes[:3]


def test_hint_to_a_former_pd_leader_falls_back_to_other_nodes():
    """The local node keeps naming node 1, because it does not know the current members either."""

    def respond(send):
        return Done() if send.node == 2 else NotLeader(0, 1, "n1:1") if send.node == LOCAL_NODE else NotLeader(0, 0)

    harness = RouterHarness(respond)
    harness.range_cache.update_pd_nodes(((1, "n1:1"),))
    assert harness.run(harness.router.call_pd(ListNodes(), 5.0)) == Done()
    assert len(harness.sent) < 20


def test_latest_timestamp_is_remembered_and_never_decreases():
    harness = RouterHarness(lambda send: None)
    assert harness.run(harness.router.get_timestamps(3)) == 10 << 16
    assert harness.router.latest_ts == 10 << 16
    harness.router.observe_timestamp(5)
    assert harness.router.latest_ts == 10 << 16


def test_timestamp_request_follows_the_pd_leader():
    def respond(send):
        return NotLeader(0, 3, "n3:9") if type(send.message) is GetTimestamps and send.node != 3 else None

    harness = RouterHarness(respond)
    harness.range_cache.set_leader(0, 2)
    for expected_nodes in ([2, 3], [2, 3, 3]):
        assert harness.run(harness.router.get_timestamps()) is not None
        assert [each.node for each in harness.sent] == expected_nodes
    assert harness.range_cache.address(3) == "n3:9" and harness.coroutines.now == 0.0


def test_silent_oracle_times_out_after_trying_other_nodes():
    harness = RouterHarness(lambda send: None)
    harness._pd_reply = lambda message: None
    harness.range_cache.set_leader(0, 2)
    assert harness.run(harness.router.get_timestamps(1, 3.0)) is None
    assert [each.node for each in harness.sent][:2] == [2, 1]
    assert harness.coroutines.now == pytest.approx(3.0, abs=0.2)


def test_timestamp_request_returns_none_on_timeout():
    harness = RouterHarness(lambda send: Busy() if type(send.message) is GetTimestamps else None)
    assert harness.run(harness.router.get_timestamps(1, 1.0)) is None


def test_items_are_batched_by_range_and_size():
    harness = RouterHarness(lambda send: None, make_range(1, end=b"\x10c"), make_range(2, b"\x10c"))
    keys = [b"\x10" + name.encode() for name in "abcdefg"]
    batches = harness.run(harness.router.batch_by_range(keys, bytes, len, 4))
    assert batches == [tuple(keys[0:2]), tuple(keys[2:4]), tuple(keys[4:6]), tuple(keys[6:])]
    assert harness.run(harness.router.batch_by_range([], bytes, len, 4)) == []
    assert harness.run(harness.router.batch_by_range(keys[:2], bytes, len, 1)) == [(keys[0],), (keys[1],)]


def test_uncached_ranges_are_looked_up_once():
    harness = RouterHarness(lambda send: None, make_range(1, end=b"\x10c"), make_range(2, b"\x10c"))
    harness.range_cache.descriptors.clear()
    harness.range_cache.starts.clear()
    batches = harness.run(harness.router.batch_by_range([b"\x10a", b"\x10b", b"\x10z"], bytes, len, 99))
    assert [len(each) for each in batches] == [2, 1]
    assert len(harness.sent) == 1


@pytest.mark.parametrize("leader", [0, 2])
def test_lookup_finds_range_when_all_cached_replicas_are_stale(leader):
    """The range has moved to node 3 and elected a leader there, and its former replicas never learn that."""
    stale = RangeDescriptor(1, b"\x01", b"\xff", 1, 2, ALL_REPLICAS[:2])

    def respond(send):
        if type(send.message) is not ReadRequest:
            return None
        return Done() if send.node == 3 else NotLeader(1, leader if leader != send.node else 1)

    harness = RouterHarness(respond, stale)
    harness.catalog = [RangeDescriptor(1, b"\x01", b"\xff", 1, 5, ALL_REPLICAS[2:])]
    result = harness.run(harness.router.call(KEY, READ, 5.0))
    assert (result.reply, result.ambiguous, contacted_nodes(harness)[-1]) == (Done(), 0, 3)
    assert len(contacted_nodes(harness)) <= 8


def test_range_not_ready_triggers_a_lookup_that_finds_the_merge():
    """The right side's last replicas refuse until they are dropped. Only the catalog knows the keys' new owner."""
    merged = make_range(7, range_version=5)

    def respond(send):
        if type(send.message) is GetRoutes:
            harness.catalog = [merged]
        elif type(send.message) is ReadRequest:
            return RangeNotReady() if send.group_id == 1 else Done()
        return None

    harness = RouterHarness(respond, make_range(1, range_version=4))
    result = harness.run(harness.router.call(KEY, READ, 9.0))
    assert result.reply == Done()
    assert [each.group_id for each in harness.sent if type(each.message) is ReadRequest] == [1, 7]


@pytest.mark.parametrize("to_pd", [False, True])
def test_backoff_stays_long_until_a_leader_has_answered(to_pd):
    replies = []
    harness = RouterHarness(lambda send: replies.pop() if replies else NotLeader(1, 0))
    if to_pd:
        harness._pd_reply = lambda message: None
    call = harness.router.call_pd if to_pd else lambda *args: harness.router.call(KEY, *args)

    def refused_once() -> float:
        before, replies[:] = harness.coroutines.now, (Done(), NotLeader(1, 0))
        harness.run(call(READ, 5.0))
        return harness.coroutines.now - before

    harness.run(call(READ, 1.0))
    assert refused_once() >= RETRY_DELAY_SECONDS_MAX / 2 > refused_once() > 0


@pytest.mark.parametrize("seconds", [0.3, 1.0])
def test_short_call_after_long_outage_tries_all_replicas_and_pd(seconds):
    harness = RouterHarness(lambda send: NotLeader(1, 0))
    harness.run(harness.router.call(KEY, READ, 10.0))
    harness.sent.clear()
    harness.run(harness.router.call(KEY, READ, seconds))
    assert set(contacted_nodes(harness)) == {1, 2, 3}
    assert GetRoutes in {type(each.message) for each in harness.sent}
