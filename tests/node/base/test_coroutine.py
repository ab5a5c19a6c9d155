"""Flows: each wish is answered exactly once, by what came first: the reply, the time, the loss of the link."""

from typing import Any

import pytest
from hypothesis import given
from hypothesis import strategies as some

from argosy.node.base.coroutine import (
    BUSY_SECONDS_MAX,
    BYTES_PER_SECOND_MIN,
    INLINE_REPLIES_MAX,
    LARGE_TRANSFER_BYTES,
    LOCAL_NODE,
    TIMER_SWEEP_MIN,
    Coro,
    CoroutineRunner,
    Gather,
    Send,
    Sleep,
    Spawn,
)
from argosy.node.replica import log_writes
from argosy.txn.requests.put import Put
from tests.node.raftstore.test_store import GROUP, Node


class Run:
    """Flows, what they sent, and how they ended. What `known` maps a message to is answered at once."""

    def __init__(self) -> None:
        self.sent: dict[int, Send] = {}
        self.ended: list[Any] = []
        self.known: dict[object, object] = {}
        self.flows = CoroutineRunner(self.sent.__setitem__, lambda wish: self.known.get(wish.message))

    def start(self, flow: Coro[Any]) -> None:
        self.flows.start(flow, lambda value, error: self.ended.append(value if error is None else error))


@pytest.fixture
def run() -> Run:
    return Run()


def send(node: int = 1, seconds: float = 5.0, message: object = "m") -> Send:
    return Send(node, 7, 3, message, seconds)


def asks(*wishes: Any) -> Coro[list[Any]]:
    """Each wish in turn; what it was resumed with."""
    got = []
    for wish in wishes:
        got.append((yield wish))
    return got


def test_a_reply_resumes_its_own_copy_once(run: Run) -> None:
    run.start(asks(send()))
    run.start(asks(send(), send()))
    assert list(run.sent) == [1, 2]
    run.flows.on_reply(2, "b")
    run.flows.on_reply(2, "again")
    assert list(run.sent) == [1, 2, 3]
    run.flows.on_reply(1, "a")
    run.flows.on_reply(3, "c")
    assert run.ended == [["a"], ["b", "c"]]
    assert len(run.flows) == 0


def test_silence_ends_with_the_time_and_a_late_reply_is_dropped(run: Run) -> None:
    run.start(asks(send(seconds=5.0), send(seconds=9.0)))
    assert run.flows.wake_at == 5.0
    run.flows.step(4.9)
    assert list(run.sent) == [1]
    run.flows.step(5.0)
    assert list(run.sent) == [1, 2]
    run.flows.on_reply(1, "late")
    assert run.flows.wake_at == 14.0, "counted from when it was sent"
    run.flows.on_reply(2, "x")
    assert run.ended == [[None, "x"]]
    assert run.flows.wake_at == float("inf"), "an old timer wakes nobody"


def test_a_lost_link_is_silence_for_what_went_by_it(run: Run) -> None:
    run.start(asks(send(1)))
    run.start(asks(send(2)))
    run.flows.on_disconnect(1)
    assert run.ended == [[None]]
    run.flows.on_reply(1, "late")
    run.flows.on_reply(2, "y")
    assert run.ended == [[None], ["y"]]


def test_sleep_and_its_order(run: Run) -> None:
    for seconds in (0.3, 0.1, 0.2, 0.1):
        run.start(asks(Sleep(seconds)))
    run.flows.step(0.15)
    assert len(run.ended) == 2
    run.flows.step(1.0)
    assert run.ended == [[None]] * 4


def test_a_flow_that_sleeps_for_no_time_lets_the_step_end(run: Run) -> None:
    """It has much to do, and others are to have their turn."""
    run.start(asks(Sleep(0.0), Sleep(0.0), Sleep(0.0)))
    for _ in range(3):
        assert run.ended == [] and run.flows.wake_at <= 7.0, "it goes on at once"
        run.flows.step(7.0)
    assert run.ended == [[None] * 3]


def test_gather_gives_all_results_in_order(run: Run) -> None:
    run.start(asks(Gather((asks(send()), asks(), asks(send(), send()))), Gather(())))
    run.flows.on_reply(2, "b")
    run.flows.on_reply(3, "c")
    assert run.ended == []
    run.flows.on_reply(1, "a")
    assert run.ended == [[(["a"], [], ["b", "c"]), ()]]


def test_gather_takes_single_sends_too(run: Run) -> None:
    run.known["known"] = "k"
    run.start(asks(Gather((send(), send(message="known"), asks(send()), send(seconds=2.0)))))
    run.flows.on_reply(1, "a")
    run.flows.on_reply(2, "b")
    run.flows.step(2.0)
    assert run.ended == [[("a", "k", ["b"], None)]]
    run.flows.on_reply(3, "late")
    assert len(run.ended) == 1 and run.flows.wake_at == float("inf"), "an old timer wakes nobody"


def fails(*wishes: Any) -> Coro[None]:
    yield from asks(*wishes)
    raise KeyError("mine")


def catches() -> Coro[str]:
    try:
        yield from Gather((fails(send()), asks(send())))
    except KeyError:
        return "caught"
    return "missed"


def test_the_first_error_of_a_gather_is_raised_after_all_have_ended(run: Run) -> None:
    run.start(catches())
    run.flows.on_reply(1, None)
    assert run.ended == []
    run.flows.on_reply(2, None)
    assert run.ended == ["caught"]


def test_who_is_closed_asks_for_nothing_more_nor_do_those_that_it_waits_for(run: Run) -> None:
    def gathers() -> Coro[None]:
        yield from Gather((asks(Sleep(1.0), send()), asks(send(), send())))

    def waits() -> Coro[None]:
        yield from Gather((gathers(), asks()))

    flow = waits()
    run.start(flow)
    (copy,) = run.sent
    flow.close()
    run.flows.on_reply(copy, "late")
    run.flows.step(100.0)
    assert list(run.sent) == [copy]
    assert run.ended == [None]


def test_an_error_ends_a_flow(run: Run) -> None:
    run.start(fails(send()))
    run.flows.on_reply(1, None)
    assert [type(each) for each in run.ended] == [KeyError]


def test_an_error_that_nobody_waits_for_is_raised(run: Run) -> None:
    run.flows.start(fails(send()))
    with pytest.raises(KeyError, match="mine"):
        run.flows.on_reply(1, None)


def test_behind_goes_on_at_once(run: Run) -> None:
    order: list[str] = []

    def behind() -> Coro[None]:
        yield send()
        order.append("behind")

    def front() -> Coro[None]:
        yield Spawn(behind())
        order.append("front")

    run.start(front())
    assert order == ["front"] and run.ended == [None]
    run.flows.on_reply(1, None)
    assert order == ["front", "behind"]


def test_behind_that_fails_at_once_fails_whoever_moves_the_flows_and_not_its_parent(run: Run) -> None:
    def front() -> Coro[str]:
        try:
            yield Spawn(fails())
        except KeyError:
            return "it came here"
        return "missed"

    with pytest.raises(KeyError, match="mine"):
        run.start(front())
    assert run.ended == []


def test_what_is_known_is_answered_at_once(run: Run) -> None:
    run.known = {"a": 1, "b": 2}
    run.start(asks(send(message="a"), send(message="b"), Gather((asks(send(message="a")), asks()))))
    assert run.ended == [[1, 2, ([1], [])]]
    assert run.sent == {} and len(run.flows) == 0 and run.flows.wake_at == float("inf")
    run.start(asks(send(message="a"), send(), send(message="b")))
    run.flows.on_reply(1, "x")
    assert run.ended[1:] == [[1, "x", 2]]


def test_who_asks_on_and_on_what_is_known_waits_its_turn(run: Run) -> None:
    """So that a flow that never waits is met by the host's limit of rounds, and does not hang the node."""
    run.known = {"a": 1}
    run.start(asks(*[send(message="a")] * (INLINE_REPLIES_MAX + 1)))
    assert len(run.sent) == 1 and run.ended == []
    run.flows.on_reply(1, 1)
    assert run.ended == [[1] * (INLINE_REPLIES_MAX + 1)]


def test_many_gathers_in_a_row_that_need_not_wait_take_no_deeper_stack(run: Run) -> None:
    run.start(asks(*[Gather((asks(), asks()))] * 5_000, Gather(())))
    assert len(run.ended[0]) == 5_001 and run.ended[0][-1] == ()


def test_timers_of_waits_that_are_over_go(run: Run) -> None:
    run.start(asks(send(seconds=3.0)))
    for copy in range(2, 5_000):
        run.start(asks(send(seconds=9.0)))
        run.flows.on_reply(copy, "x")
        assert len(run.flows._timers) <= TIMER_SWEEP_MIN
    assert run.flows.wake_at == 3.0
    run.flows.step(3.0)
    assert run.ended[-1] == [None], "the one that still waits has kept its time"


def test_many_that_wait_keep_their_times(run: Run) -> None:
    times = [float(number * 367 % 1_009) for number in range(1, 1_009)]  # each once, in no order
    for seconds in times:
        run.start(asks(send(seconds=seconds)))
    for copy in range(1, 1_009, 2):
        run.flows.on_reply(copy, copy)
    for _ in range(1_500):
        run.start(asks(send(seconds=5_000.0)))
    for seconds in sorted(times[1::2]):
        assert run.flows.wake_at == seconds
        run.flows.step(seconds)
    assert len(run.ended) == 1_008 and len(run.flows) == 1_500


def test_a_busy_node_has_more_time_but_not_for_ever(run: Run) -> None:
    flows = run.flows
    run.start(asks(send(seconds=1.0)))
    run.start(asks(send(seconds=1.5)))
    run.start(asks(send(node=2, seconds=1.25)))
    for _ in range(2):
        flows.record_transfer(1, BYTES_PER_SECOND_MIN // 2)
    flows.record_transfer(2, LARGE_TRANSFER_BYTES - 1)
    for now, ended in ((1.0, 0), (1.25, 1), (1.5, 1), (2.0, 2), (2.5, 3)):
        assert flows.wake_at == now
        flows.step(now)
        assert run.ended == [[None]] * ended
    run.start(asks(send(seconds=1.0)))
    flows.step(3.5)
    assert len(run.ended) == 4, "it was busy long ago"
    run.start(asks(send(seconds=1.0)))
    while len(run.ended) == 4:
        flows.record_transfer(1, BYTES_PER_SECOND_MIN * 100)
        flows.step(flows.wake_at)
    assert flows.now == 3.5 + 1.0 + BUSY_SECONDS_MAX


@pytest.mark.parametrize("target", [LOCAL_NODE, 1])
def test_a_node_counts_the_bytes_that_it_sends_itself_and_others(target: int, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(log_writes, "RECORDS_IN_FLIGHT_MAX", 1)  # its own journal has not answered: the put waits
    node = Node()
    node.host.start_task(asks(Send(target, GROUP, 0, Put(bytes(16), 0, b"k", bytes(1 << 20)), 1.0)))
    node.step()
    node.host.coroutines.step(1.0)
    assert 1.1 < node.host.coroutines.wake_at < 1.2


def test_a_flow_that_yields_something_else_is_a_mistake(run: Run) -> None:
    run.start(asks("nonsense"))
    assert [str(each) for each in run.ended] == ["a flow yielded 'nonsense', which is no wish"]


@given(
    some.lists(some.tuples(some.sampled_from(["reply", "step", "lost", "start"]), some.integers(1, 12)), max_size=60)
)
def test_whatever_comes_each_wish_is_answered_once(script: list[tuple[str, int]]) -> None:
    run, now = Run(), 0.0
    started = 0
    for verb, number in script:
        if verb == "reply":
            run.flows.on_reply(number, number)
        elif verb == "step":
            now += number / 4
            run.flows.step(now)
        elif verb == "lost":
            run.flows.on_disconnect(number % 3)
        else:
            started += 1
            run.start(asks(send(number % 3, seconds=number / 2), Sleep(number / 8), send(number % 2, seconds=1.0)))
    now += 100.0
    for _ in range(3):
        now += 100.0
        run.flows.step(now)
    assert len(run.ended) == started
    assert len(run.flows) == 0 and run.flows.wake_at == float("inf")
    for got in run.ended:
        assert len(got) == 3 and got[1] is None
    assert len(run.sent) == 2 * started
