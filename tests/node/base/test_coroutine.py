"""Tests of the coroutine runner: each instruction completes exactly once, by a reply, a timeout or a disconnect."""

from typing import Any

import pytest
from hypothesis import given
from hypothesis import strategies as st

from argosy.node.base.coroutine import (
    BUSY_SECONDS_MAX,
    BYTES_PER_SECOND_MIN,
    INLINE_REPLIES_MAX,
    LARGE_TRANSFER_BYTES,
    LOCAL_NODE,
    TIMER_SWEEP_MIN,
    Coro,
    Gather,
    Send,
    Sleep,
    Spawn,
)
from argosy.node.replica import log_writes
from argosy.txn.requests.put import Put
from tests.node.base.coroutine_support import Harness, yield_all
from tests.node.raftstore.store_support import GROUP, Node


@pytest.fixture
def harness() -> Harness:
    return Harness()


def send(node: int = 1, seconds: float = 5.0, message: object = "m") -> Send:
    return Send(node, 7, 3, message, seconds)


def test_reply_resumes_its_own_request_once(harness: Harness) -> None:
    harness.start(yield_all(send()))
    harness.start(yield_all(send(), send()))
    assert list(harness.sent) == [1, 2]
    harness.runner.on_reply(2, "b")
    harness.runner.on_reply(2, "again")
    assert list(harness.sent) == [1, 2, 3]
    harness.runner.on_reply(1, "a")
    harness.runner.on_reply(3, "c")
    assert harness.results == [["a"], ["b", "c"]]
    assert len(harness.runner) == 0


def test_request_times_out_and_late_reply_is_dropped(harness: Harness) -> None:
    harness.start(yield_all(send(seconds=5.0), send(seconds=9.0)))
    assert harness.runner.wake_at == 5.0
    harness.runner.step(4.9)
    assert list(harness.sent) == [1]
    harness.runner.step(5.0)
    assert list(harness.sent) == [1, 2]
    harness.runner.on_reply(1, "late")
    assert harness.runner.wake_at == 14.0, "the timeout runs from the time of sending"
    harness.runner.on_reply(2, "x")
    assert harness.results == [[None, "x"]]
    assert harness.runner.wake_at == float("inf"), "a stale timer must not cause a wakeup"


def test_disconnect_fails_only_requests_to_that_node(harness: Harness) -> None:
    harness.start(yield_all(send(1)))
    harness.start(yield_all(send(2)))
    harness.runner.on_disconnect(1)
    assert harness.results == [[None]]
    harness.runner.on_reply(1, "late")
    harness.runner.on_reply(2, "y")
    assert harness.results == [[None], ["y"]]


def test_sleeps_end_in_deadline_order(harness: Harness) -> None:
    for seconds in (0.3, 0.1, 0.2, 0.1):
        harness.start(yield_all(Sleep(seconds)))
    harness.runner.step(0.15)
    assert len(harness.results) == 2
    harness.runner.step(1.0)
    assert harness.results == [[None]] * 4


def test_zero_sleep_yields_until_next_step(harness: Harness) -> None:
    """A coroutine with much work uses this to let others run."""
    harness.start(yield_all(Sleep(0.0), Sleep(0.0), Sleep(0.0)))
    for _ in range(3):
        assert harness.results == [] and harness.runner.wake_at <= 7.0, "the coroutine is due again immediately"
        harness.runner.step(7.0)
    assert harness.results == [[None] * 3]


def test_gather_returns_results_in_order(harness: Harness) -> None:
    harness.start(yield_all(Gather((yield_all(send()), yield_all(), yield_all(send(), send()))), Gather(())))
    harness.runner.on_reply(2, "b")
    harness.runner.on_reply(3, "c")
    assert harness.results == []
    harness.runner.on_reply(1, "a")
    assert harness.results == [[(["a"], [], ["b", "c"]), ()]]


def test_gather_accepts_bare_sends(harness: Harness) -> None:
    harness.local_replies["known"] = "k"
    harness.start(yield_all(Gather((send(), send(message="known"), yield_all(send()), send(seconds=2.0)))))
    harness.runner.on_reply(1, "a")
    harness.runner.on_reply(2, "b")
    harness.runner.step(2.0)
    assert harness.results == [[("a", "k", ["b"], None)]]
    harness.runner.on_reply(3, "late")
    assert len(harness.results) == 1 and harness.runner.wake_at == float("inf"), "a stale timer must not cause a wakeup"


def fail_after(*instructions: Any) -> Coro[None]:
    yield from yield_all(*instructions)
    raise KeyError("mine")


def catch_gather_error() -> Coro[str]:
    try:
        yield from Gather((fail_after(send()), yield_all(send())))
    except KeyError:
        return "caught"
    return "missed"


def test_gather_raises_first_error_after_all_children_finish(harness: Harness) -> None:
    harness.start(catch_gather_error())
    harness.runner.on_reply(1, None)
    assert harness.results == []
    harness.runner.on_reply(2, None)
    assert harness.results == ["caught"]


def test_closed_coroutine_and_its_children_send_nothing_more(harness: Harness) -> None:
    def inner() -> Coro[None]:
        yield from Gather((yield_all(Sleep(1.0), send()), yield_all(send(), send())))

    def outer() -> Coro[None]:
        yield from Gather((inner(), yield_all()))

    coroutine = outer()
    harness.start(coroutine)
    (request_id,) = harness.sent
    coroutine.close()
    harness.runner.on_reply(request_id, "late")
    harness.runner.step(100.0)
    assert list(harness.sent) == [request_id]
    assert harness.results == [None]


def test_error_is_passed_to_done_callback(harness: Harness) -> None:
    harness.start(fail_after(send()))
    harness.runner.on_reply(1, None)
    assert [type(each) for each in harness.results] == [KeyError]


def test_error_without_done_callback_is_raised(harness: Harness) -> None:
    harness.runner.start(fail_after(send()))
    with pytest.raises(KeyError, match="mine"):
        harness.runner.on_reply(1, None)


def test_spawn_does_not_block_parent(harness: Harness) -> None:
    order: list[str] = []

    def child() -> Coro[None]:
        yield send()
        order.append("child")

    def parent() -> Coro[None]:
        yield Spawn(child())
        order.append("parent")

    harness.start(parent())
    assert order == ["parent"] and harness.results == [None]
    harness.runner.on_reply(1, None)
    assert order == ["parent", "child"]


def test_immediate_spawn_error_reaches_runner_caller_not_parent(harness: Harness) -> None:
    def parent() -> Coro[str]:
        try:
            yield Spawn(fail_after())
        except KeyError:
            return "caught by the parent"
        return "missed"

    with pytest.raises(KeyError, match="mine"):
        harness.start(parent())
    assert harness.results == []


def test_local_replies_resume_immediately(harness: Harness) -> None:
    harness.local_replies = {"a": 1, "b": 2}
    harness.start(yield_all(send(message="a"), send(message="b"), Gather((yield_all(send(message="a")), yield_all()))))
    assert harness.results == [[1, 2, ([1], [])]]
    assert harness.sent == {} and len(harness.runner) == 0 and harness.runner.wake_at == float("inf")
    harness.start(yield_all(send(message="a"), send(), send(message="b")))
    harness.runner.on_reply(1, "x")
    assert harness.results[1:] == [[1, "x", 2]]


def test_consecutive_inline_replies_are_limited(harness: Harness) -> None:
    """The limit subjects a coroutine that never waits to the store's round limit, so it cannot hang the node."""
    harness.local_replies = {"a": 1}
    harness.start(yield_all(*[send(message="a")] * (INLINE_REPLIES_MAX + 1)))
    assert len(harness.sent) == 1 and harness.results == []
    harness.runner.on_reply(1, 1)
    assert harness.results == [[1] * (INLINE_REPLIES_MAX + 1)]


def test_consecutive_immediate_gathers_do_not_grow_stack(harness: Harness) -> None:
    harness.start(yield_all(*[Gather((yield_all(), yield_all()))] * 5_000, Gather(())))
    assert len(harness.results[0]) == 5_001 and harness.results[0][-1] == ()


def test_stale_timers_are_swept(harness: Harness) -> None:
    harness.start(yield_all(send(seconds=3.0)))
    for request_id in range(2, 5_000):
        harness.start(yield_all(send(seconds=9.0)))
        harness.runner.on_reply(request_id, "x")
        assert len(harness.runner._timers) <= TIMER_SWEEP_MIN
    assert harness.runner.wake_at == 3.0
    harness.runner.step(3.0)
    assert harness.results[-1] == [None], "the request that still waits keeps its timer"


def test_timer_sweep_preserves_pending_deadlines(harness: Harness) -> None:
    times = [float(number * 367 % 1_009) for number in range(1, 1_009)]  # Distinct values in a scrambled order.
    for seconds in times:
        harness.start(yield_all(send(seconds=seconds)))
    for request_id in range(1, 1_009, 2):
        harness.runner.on_reply(request_id, request_id)
    for _ in range(1_500):
        harness.start(yield_all(send(seconds=5_000.0)))
    for seconds in sorted(times[1::2]):
        assert harness.runner.wake_at == seconds
        harness.runner.step(seconds)
    assert len(harness.results) == 1_008 and len(harness.runner) == 1_500


def test_large_transfers_extend_timeouts_up_to_limit(harness: Harness) -> None:
    runner = harness.runner
    harness.start(yield_all(send(seconds=1.0)))
    harness.start(yield_all(send(seconds=1.5)))
    harness.start(yield_all(send(node=2, seconds=1.25)))
    for _ in range(2):
        runner.record_transfer(1, BYTES_PER_SECOND_MIN // 2)
    runner.record_transfer(2, LARGE_TRANSFER_BYTES - 1)
    for now, finished in ((1.0, 0), (1.25, 1), (1.5, 1), (2.0, 2), (2.5, 3)):
        assert runner.wake_at == now
        runner.step(now)
        assert harness.results == [[None]] * finished
    harness.start(yield_all(send(seconds=1.0)))
    runner.step(3.5)
    assert len(harness.results) == 4, "an old transfer does not extend the timeout"
    harness.start(yield_all(send(seconds=1.0)))
    while len(harness.results) == 4:
        runner.record_transfer(1, BYTES_PER_SECOND_MIN * 100)
        runner.step(runner.wake_at)
    assert runner.now == 3.5 + 1.0 + BUSY_SECONDS_MAX


@pytest.mark.parametrize("target", [LOCAL_NODE, 1])
def test_local_and_remote_sends_count_as_transfers(target: int, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(log_writes, "RECORDS_IN_FLIGHT_MAX", 1)  # The log store has not answered, so the put waits.
    node = Node()
    node.store.start_task(yield_all(Send(target, GROUP, 0, Put(bytes(16), 0, b"k", bytes(1 << 20)), 1.0)))
    node.step()
    node.store.coroutines.step(1.0)
    assert 1.1 < node.store.coroutines.wake_at < 1.2


def test_yielding_non_instruction_is_an_error(harness: Harness) -> None:
    harness.start(yield_all("nonsense"))
    assert [str(each) for each in harness.results] == ["coroutine yielded 'nonsense', which is not an instruction"]


@given(st.lists(st.tuples(st.sampled_from(["reply", "step", "lost", "start"]), st.integers(1, 12)), max_size=60))
def test_each_instruction_completes_once_in_random_schedules(script: list[tuple[str, int]]) -> None:
    harness, now = Harness(), 0.0
    started = 0
    for verb, number in script:
        if verb == "reply":
            harness.runner.on_reply(number, number)
        elif verb == "step":
            now += number / 4
            harness.runner.step(now)
        elif verb == "lost":
            harness.runner.on_disconnect(number % 3)
        else:
            started += 1
            harness.start(
                yield_all(send(number % 3, seconds=number / 2), Sleep(number / 8), send(number % 2, seconds=1.0))
            )
    now += 100.0
    for _ in range(3):
        now += 100.0
        harness.runner.step(now)
    assert len(harness.results) == started
    assert len(harness.runner) == 0 and harness.runner.wake_at == float("inf")
    for result in harness.results:
        assert len(result) == 3 and result[1] is None
    assert len(harness.sent) == 2 * started
