"""The order, the rounds and the handovers of locks on a table with several ranges (rules N5, N17 and N18)."""

from collections import Counter
from pathlib import Path
from random import Random
from unittest.mock import patch

import pytest

from argosy.node.base.coroutine import Gather, Sleep, Spawn
from argosy.node.protocol.messages import Done, TransferLeader
from argosy.ranges.base.keys import SQL_SPACE
from argosy.ranges.placement.protocol.admin import AdminSplit
from argosy.sql.storage.catalog import all_tables
from argosy.testing.checkers.history import Violation
from argosy.testing.controls import ReadyCluster
from argosy.testing.sim import builder
from argosy.testing.sim.network import LinkModel
from argosy.txn.client.interception import intercept
from argosy.txn.client.locks import held, locker
from argosy.txn.contention import handover
from argosy.txn.contention.lock_messages import LOCK_SECONDS, LockKeys
from argosy.txn.protocol.errors import Aborted
from tests.simulator.workloads.sql.connections import query
from tests.sql.support.interleavings import END_SECONDS, SimulatedConnections, read_scripts, run_script

SCRIPTS = read_scripts(Path(__file__).with_name("lock_order.txt"))
ROUND_TRIP = 0.002
FILL = "DELETE FROM s; INSERT INTO s SELECT g, -g, 0 FROM generate_series(1, {}) g"


class ShardedTable:
    """A table with two rows in each range, whose leaders go round three nodes."""

    def __init__(self, seed, ranges=6):
        link = LinkModel("even", (ROUND_TRIP / 2,) * 2, 0.01, 0, 0, 1)
        with patch.object(builder, "random_link_model", lambda _: link):
            self.cluster = cluster = ReadyCluster(3, seed)
        self.connections = SimulatedConnections(cluster)
        self.sql("a", "CREATE TABLE s (id int PRIMARY KEY, due int UNIQUE, n int)")
        self.sql("a", FILL.format(max(12, 2 * ranges)))
        (table,) = cluster.run(all_tables(cluster.core.with_keyspace(SQL_SPACE).read_at(cluster.core.router.latest_ts)))
        self.keys = [SQL_SPACE + table.row_key((2 * each + 1,)) for each in range(ranges)]
        for key in self.keys[1:]:
            while type(cluster.run(cluster.core.router.call_pd(AdminSplit(key), END_SECONDS))) is not Done:
                cluster.advance(0.2)
        self.sql("a", "SELECT * FROM s")  # The client learns the routes.
        self.move_leaders(0)
        assert len({cluster.core.router.range_cache.find(key).group_id for key in self.keys}) == ranges

    def sql(self, name, text):
        return self.cluster.run(query(self.connections.session(name), text, ()))

    def move(self, key, node):
        return self.cluster.core.router.call(key, TransferLeader(node), END_SECONDS)

    def move_leaders(self, shift, nodes=3):
        for number, key in enumerate(self.keys):
            self.cluster.run(self.move(key, (number % nodes + shift) % 3 + 1))
        self.cluster.advance(0.5)

    def has_locks(self):
        services = [node.store.hooks.services[LockKeys].service for node in self.cluster.cluster.nodes]
        return any(each.table.queues or each.table.weight for each in services if each is not None)

    def run_script(self, script):
        self.sql("a", "ALTER TABLE s DROP IF EXISTS extra")
        self.sql("a", FILL.format(12))
        connections = SimulatedConnections(self.cluster)
        try:
            run_script(connections, script)
        finally:
            connections.close()
        assert not self.has_locks()


@pytest.fixture(scope="module", params=[1, 6], ids=["one range", "six ranges"])
def table(request):
    return ShardedTable(0, request.param)


@pytest.mark.parametrize("script", SCRIPTS, ids=lambda script: script.splitlines()[0])
@pytest.mark.parametrize("records", [held.RECORDS_MAX, 0], ids=["recorded", "logged"])
def test_script(table, script, records, monkeypatch):
    monkeypatch.setattr(held, "RECORDS_MAX", records)
    table.run_script(script)


def run_scripts(seed):
    table = ShardedTable(seed)
    for script in SCRIPTS:
        table.run_script(script)


@pytest.mark.parametrize("seed", [0])
def test_a_table_lock_moves_with_its_ranges_and_keeps_its_remaining_life(seed):
    table = ShardedTable(seed)
    table.sql("a", "BEGIN; LOCK s")
    for shift, nodes in ((1, 3), (0, 1), (1, 2)):
        table.move_leaders(shift, nodes)
        assert not table.sql("b", "SELECT id FROM s FOR SHARE SKIP LOCKED")
    table.sql("a", "COMMIT")
    assert not table.has_locks()
    with patch.object(locker, "RENEW_SECONDS", 3_600.0):
        table.sql("c", "BEGIN; LOCK s")
        for shift in range(int(LOCK_SECONDS / 0.5) + 1):
            table.move_leaders(shift)
    assert not table.has_locks()


def contend(table, disturb):
    """Change the leader while `a` holds two rows and `b` waits for them. Returns the errors of the commits."""
    errors = []
    for _ in range(3):  # The placement driver must learn of the balanced leaders, or it moves one itself.
        table.move_leaders(0)
        table.cluster.advance(2.0)

    def add(name, delay, seconds):
        session = table.connections.session(name)
        yield Sleep(delay)
        try:
            yield from query(session, "BEGIN; UPDATE s SET n = n + 1 WHERE id IN (1, 3)")
            yield Sleep(seconds)
            yield from query(session, "COMMIT")
        except (Aborted, Violation) as error:
            errors.append(error.__cause__.state)
            yield from query(session, "ROLLBACK")

    def disturb_later():
        yield Sleep(0.2)
        yield from disturb([node.stepper for node in table.cluster.cluster.nodes])

    table.cluster.run(iter(Gather((add("a", 0.0, 3.0), add("b", 0.1, 0.0), disturb_later()))))
    assert table.sql("a", "SELECT n FROM s WHERE id IN (1, 3)") == 2 * [(2 - len(errors),)]
    return errors


@pytest.mark.parametrize(("is_moved", "pause"), [(True, 0.1), (False, 1.2)], ids=["moved", "deposed"])
def test_a_busy_leader_hands_over_only_the_holder(is_moved, pause):
    table = ShardedTable(0, 2)

    def disturb(nodes):
        if is_moved:
            yield Spawn(table.move(table.keys[0], 2))
            yield Sleep(ROUND_TRIP)
        nodes[0].pause(pause)

    assert not contend(table, disturb)


def test_a_lock_survives_a_second_handover_during_the_first(monkeypatch):
    table = ShardedTable(0, 2)
    ask = handover.ask_for_locks

    def ask_slowly(*arguments):
        replies = yield from ask(*arguments)
        yield Sleep(0.5 if any(each.locks for each in replies) else 0.0)
        return replies

    def disturb(_):
        for node in (3, 1):
            yield from table.move(table.keys[0], node)
            yield Sleep(0.1)

    monkeypatch.setattr(handover, "ask_for_locks", ask_slowly)
    assert not contend(table, disturb)


def test_the_deadlock_after_a_lost_lock_is_found(monkeypatch):
    table = ShardedTable(0, 2)
    monkeypatch.setattr(handover, "install", lambda *_: None)
    assert contend(table, lambda _: table.move(table.keys[0], 3)) == ["40P01"]


def test_a_table_lock_has_one_deadline():
    table = ShardedTable(0)
    for name, row, seconds in (("a", 1, 0.8), ("b", 3, 1.6)):
        table.connections.send(name, f"BEGIN; DELETE FROM s WHERE id = {row}; SELECT pg_sleep({seconds}); END", 0.05)
    assert table.connections.send("c", "BEGIN; SET lock_timeout = '1s'; LOCK s", 1.1) == "55P03"


@pytest.mark.long
def test_locks_take_few_rounds_on_many_ranges():
    table = ShardedTable(0, ranges=20)

    def lock_requests(name, text):
        rounds = set()
        tried = Counter()

        def note(send):
            if isinstance(send.message, LockKeys):
                rounds.add(table.cluster.core.router.now())
                tried[type(send.message)] += send.message.limit
            return send

        table.sql(name, "SELECT sum(n) FROM s; BEGIN")
        table.cluster.run(intercept(query(table.connections.session(name), text), note))
        return len(rounds), tried[LockKeys]

    take = "SELECT id FROM s ORDER BY md5(id::text) LIMIT {} FOR UPDATE SKIP LOCKED"
    for text, rounds in (("UPDATE s SET n = 1", 1), ("SELECT n FROM s FOR UPDATE", 1), ("LOCK s IN SHARE MODE", 2)):
        assert lock_requests("a", text)[0] == rounds, text
        table.sql("a", "ROLLBACK")
    assert lock_requests("a", take.format(30)) == (1, 30)
    assert lock_requests("b", take.format(1)) == (3, 2)


@pytest.mark.long
@pytest.mark.parametrize("seed", range(6))
def test_single_statements_never_fail_each_other_while_leaders_move(seed):
    table = ShardedTable(seed)
    rng = Random(seed)
    increments = []

    def work(name):
        session = table.connections.session(name)
        for number in range(20):
            ids = sorted(rng.sample(range(1, 20), 4))
            rows = ", ".join(f"({each}, -{each}, 1)" for each in ids)
            take = "UPDATE s SET n = n + 1 WHERE id IN (SELECT id FROM s {}) RETURNING 1"
            texts = [
                f"UPDATE s SET n = n + 1 WHERE id IN {tuple(ids)} RETURNING 1",
                f"INSERT INTO s VALUES {rows} ON CONFLICT (id) DO UPDATE SET n = s.n + 1 RETURNING 1",
                take.format(f"WHERE due BETWEEN -{ids[2]} AND -{ids[0]} FOR UPDATE"),
                take.format("ORDER BY n LIMIT 1 FOR UPDATE"),
                take.format("ORDER BY n LIMIT 3 FOR UPDATE SKIP LOCKED"),
                rng.choice(["LOCK s", "LOCK s IN SHARE MODE", f"ALTER TABLE s ADD {name}{number} int"]),
            ]
            increments.extend((yield from query(session, "BEGIN; " + rng.choice(texts), ())))
            yield Sleep(rng.random() * 0.05)
            yield from query(session, "COMMIT", ())

    def move():
        for _ in range(15):
            yield Sleep(0.2)
            yield from table.move(rng.choice(table.keys), rng.randint(1, 3))

    table.cluster.run(iter(Gather((move(), *map(work, "abcde")))))
    assert table.sql("a", "SELECT sum(n) FROM s") == [(len(increments),)]
    assert not table.has_locks()


SCENARIOS = {
    "lock-order": run_scripts,
    "lock-handovers": test_a_table_lock_moves_with_its_ranges_and_keeps_its_remaining_life,
}


@pytest.mark.sampled(every=2)
@pytest.mark.parametrize("ranges", [1, 6])
def test_workers_that_wait_for_the_first_row_take_turns(ranges):
    table = ShardedTable(0, ranges)
    served = []

    def work(name):
        session = table.connections.session(name)
        while rows := (yield from query(session, "BEGIN; SELECT id FROM s ORDER BY id LIMIT 1 FOR UPDATE")):
            served.append(name)
            yield Sleep(50 * ROUND_TRIP)
            yield from query(session, f"DELETE FROM s WHERE id = {rows[0][0]}; COMMIT")
            yield Sleep(2 * ROUND_TRIP)

    table.cluster.run(iter(Gather(tuple(map(work, "abcd")))))
    assert Counter(served) == dict.fromkeys("abcd", 3)
