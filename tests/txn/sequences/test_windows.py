"""The windows of sequences on a simulated server (rules SQ1 to SQ7)."""

from collections import Counter

import pytest

from argosy.node.base.coroutine import Gather, Sleep
from argosy.ranges.base.keys import SQL_SPACE
from argosy.ranges.base.timestamp import TIMESTAMP_MAX
from argosy.sql.storage.counters import Counters
from argosy.txn.protocol.errors import Aborted, Unavailable
from argosy.txn.sequences.messages import DrawValues
from argosy.txn.sequences.windows import IDLE_SECONDS, VALUES_AHEAD
from tests.perf.cost.meter import CostMeter
from tests.simulator.runner.simulation import Simulation
from tests.simulator.workloads.sql.connections import Gateways, query
from tests.txn.sequences.workload import COUNTER, SequenceWorkload

INSERT = "INSERT INTO t DEFAULT VALUES RETURNING id"


class Server(CostMeter):
    def wait(self, coroutine):
        results = []

        def keep():
            results.append((yield from coroutine))

        self.run(keep())
        return results[0]

    def engine(self, honors_cache=True):
        counters = Counters(self.database.with_keyspace(SQL_SPACE))
        counters.honors_cache = honors_cache
        return counters

    def draw(self, counter=COUNTER, honors_cache=True):
        return self.wait(self.engine(honors_cache).take(counter, 1))[0]

    def gateway(self):
        """Return the function that runs a statement on a new client, which has its own pin."""
        client = type(self._client)(self._world, f"gateway at {self._world.now}", [self._node.address])
        session = Gateways().connect(client.open_core(), {}, has_defaults=True)

        def run(text):
            results = []
            client.spawn(query(session, text), results.append)
            assert self._world.run(60.0, lambda: bool(results))
            return results[0]

        run("SELECT 1")
        return run


@pytest.fixture
def server():
    return Server()


def test_concurrent_draws_share_their_log_entries_and_skip_no_value(server):
    def draw_all():
        values = yield from Gather(tuple(server.engine().take(COUNTER, 1) for _ in range(200)))
        assert sorted(value for (value,) in values) == list(range(2, 202))

    assert server.draw() == 1
    assert server.measure(draw_all()).log_entries <= 2


@pytest.mark.parametrize(("ending", "expected"), [("stop", 3), ("idle", 3), ("crash", VALUES_AHEAD + 2)])
def test_only_a_crash_leaves_a_gap(server, ending, expected):
    def end():
        yield Sleep(IDLE_SECONDS + 1 if ending == "idle" else 0.5)

    assert [server.draw(), server.draw()] == [1, 2]
    store = server._node.store
    if ending == "stop":
        store.start_task(store.hooks.before_stop[0]())
        server.run(server.database.get(b"wakes the node"))
    server.run(end())
    server._node.crash()
    server._node.restart()
    assert server.draw() == expected


def test_engines_of_all_kinds_take_turns(server):
    assert [server.draw(), server.draw(honors_cache=False), server.draw()] == [1, 2, 3]


def test_a_repeated_request_gets_the_same_values(server):
    request = DrawValues(bytes(16), SQL_SPACE + COUNTER.key, COUNTER.progression, 1, None, True, TIMESTAMP_MAX)
    first, second = (server.wait(server.database.router.call(request.key, request, 10.0)).reply for _ in range(2))
    assert first == second and server.draw() == 2


def test_a_damaged_counter_is_reported(server):
    def draw():
        yield from server.database.with_keyspace(SQL_SPACE).put(COUNTER.key, b"text")
        with pytest.raises(Unavailable, match="damaged"):
            yield from server.engine().take(COUNTER, 1)

    server.run(draw())


def test_statements_do_not_see_the_window(server):
    first, second = server.gateway(), server.gateway()
    first("CREATE TABLE t (id serial PRIMARY KEY)")
    assert first(INSERT) + second(INSERT) + first(INSERT) == [(1,), (2,), (3,)]
    assert second("SELECT last_value FROM t_id_seq") == [(3,)]
    for change, expected in (
        ("ALTER TABLE t ADD v int", 4),
        ("ALTER SEQUENCE t_id_seq INCREMENT 10", 14),
        ("SELECT setval('t_id_seq', 5)", 15),
        ("ALTER SEQUENCE t_id_seq RESTART 100 INCREMENT 1", 100),
    ):
        second(change)
        assert first(INSERT) == [(expected,)], change
    assert first("SELECT max(nextval('t_id_seq')) FROM generate_series(1, 10)") == [(110,)]
    assert first(INSERT) == [(111,)]


def test_setval_behind_a_restart_reports_its_lock_timeout_soon(server):
    restarter = server.gateway()
    restarter("CREATE SEQUENCE s; SELECT nextval('s')")
    restarter("BEGIN; ALTER SEQUENCE s RESTART")
    session = Gateways().connect(server.database, {"lock_timeout": "100"}, has_defaults=True)
    started_at = server._world.now
    with pytest.raises(Aborted, match="55P03"):
        server.run(query(session, "SELECT setval('s', 9)"))
    assert server._world.now - started_at < 1


@pytest.mark.parametrize("seconds", [0.05, 2.0])
def test_setval_that_waits_for_a_restart_follows_it(server, seconds):
    restarter, setter = (Gateways().connect(server.database, {}, has_defaults=True) for _ in range(2))
    server.run(query(restarter, "CREATE SEQUENCE s; SELECT nextval('s')"))
    server.run(query(restarter, "BEGIN; ALTER SEQUENCE s RESTART"))

    def commit():
        yield Sleep(seconds)
        yield from query(restarter, "COMMIT")

    server.wait(Gather((commit(), query(setter, "SELECT setval('s', 9)"))))
    assert server.wait(query(setter, "SELECT nextval('s')")) == [(10,)]


def test_draws_do_not_starve_setval(server):
    class DrawingGuard:
        is_pessimistic = True

        """A guard that lets the counter change between each attempt's read and its commit."""

        def check(self, ts):
            yield from server.engine().take(COUNTER, 100)
            yield from server.engine().take(COUNTER, 100)

        def pass_lock(self):
            yield from ()

    server.run(server.engine().set(COUNTER, 7, True, DrawingGuard()))
    assert server.draw() == 8


@pytest.mark.long
def test_values_are_unique_and_ordered_under_faults():
    totals = Counter()
    for seed in range(6):
        totals.update(Simulation(seed, SequenceWorkload, 20.0).run().totals())
    assert totals["committed"] > 500 and totals["faults"] and totals["AdminSplit"] and totals["AdminMerge"]
