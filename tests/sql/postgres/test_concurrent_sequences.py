"""Sessions of one engine that need values of a sequence at the same moment."""

from types import SimpleNamespace

from argosy.node.base.coroutine import Gather, Signal, Sleep, Wait
from argosy.sql.storage.counters import SPARE_VALUES_MIN, Counter, Counters
from argosy.sql.storage.key_encoding import sequence_counter_key
from tests.sql.support.postgres_client import simple_query


def test_sessions_share_a_reservation_and_skip_no_values(pg):
    pg("CREATE SEQUENCE s")
    sessions = [pg.connect().session for _ in range(3 * SPARE_VALUES_MIN)]

    def draw():
        return (yield from Gather(tuple(simple_query(each, "SELECT nextval('s')") for each in sessions)))

    assert sorted(answer.rows[0][0] for (answer,) in pg.wait(draw())) == list(range(1, len(sessions) + 1))


def slow_counters(pg, before_reply):
    """Return counters for which the reply of each `get` waits for `before_reply`."""
    database = pg.engine.database

    def delayed(argument):
        reply = yield from database.get(argument)
        yield from before_reply()
        return reply

    counters = Counters(SimpleNamespace(timeout=600.0, get=delayed, run=database.run, router=database.router))
    counters.honors_cache = True
    return counters


def test_concurrent_calls_share_even_a_slow_read(pg):
    requests = []

    def count_request():
        requests.append("get")
        yield Sleep(1.2 if len(requests) == 1 else 0.001)

    counters = slow_counters(pg, count_request)
    counter = Counter(sequence_counter_key(100), "s", settable=True, cache=100)

    def draw():
        yield from counters.take(counter, 1)
        requests.clear()
        return (yield from Gather(tuple(counters.take(counter, 1) for _ in range(50))))

    assert sorted(value for (value,) in pg.wait(draw())) == list(range(2, 52))
    assert len(requests) == 2


def test_a_call_does_not_share_a_read_from_before_a_setval(pg):
    has_read = Signal()
    was_set = Signal()

    def hold_reply():
        has_read.set()
        yield from Wait(was_set, None)

    counters = slow_counters(pg, hold_reply)
    counter = Counter(sequence_counter_key(2), "s", settable=True, cache=100)

    def set_and_draw():
        yield from Wait(has_read, None)
        yield from Counters(pg.engine.database).set(counter, 500, used=False)
        was_set.set()
        return (yield from counters.take(counter, 1))

    def race():
        yield from counters.take(counter, 1)
        return (yield from Gather((counters.take(counter, 1), set_and_draw())))

    assert [value for (value,) in pg.wait(race())] == [2, 500]
