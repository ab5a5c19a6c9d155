"""GRANT, REVOKE and TRUNCATE under faults, against the requests of clients and gateways (AC1 to AC4, AC7, AC8)."""

from collections import Counter
from contextlib import suppress
from dataclasses import dataclass
from functools import partial
from math import inf

import pytest

from argosy.node.base.coroutine import Sleep
from argosy.ranges.base.keys import SQL_SPACE
from argosy.ranges.placement.protocol.access import VALID_SECONDS
from argosy.sql.storage import key_encoding as keys
from argosy.sql.storage.catalog import Schema
from argosy.sql.storage.catalog_writes import FIRST_TABLE_ID
from argosy.testing.checkers.history import Outcome, Violation
from argosy.testing.workloads.base import Workload
from argosy.txn.access import editing
from argosy.txn.access.acting import act_as, act_in_sql
from argosy.txn.access.privileges import records_prefix
from argosy.txn.client.database import KvDatabase
from argosy.txn.protocol.errors import PermissionDenied
from tests.simulator.invariants.convergence import run_full_gc
from tests.simulator.runner.simulation import GC_TIMEOUT_SECONDS, Simulation
from tests.simulator.workloads.sql.connections import TRANSIENT_STATES, Gateways, query

TABLES = ("a", "b", "c", "d")
SECURED_TABLE = "b"  # It keeps its grant, and row-level security denies its rows.
BOUND_SECONDS = 1.1 * VALID_SECONDS  # The clock of a node can be slow.


@dataclass
class Period:
    """The time from an acknowledged change of a table until its next change begins."""

    is_granted: bool
    start: float
    end: float = inf


class GrantsWorkload(Workload):
    """A grant applies at once, and a revoke within the bound. The user `ann` never has a right to write."""

    name = "grants"
    keyspace = SQL_SPACE
    concurrency = 2

    def __init__(self, rng, clock):
        super().__init__(rng, clock)
        self.keys = [records_prefix(0), *(keys.table_prefix(FIRST_TABLE_ID + each) for each in range(8))]
        self._gateways = Gateways()
        self._periods = {}

    def _execute(self, database, text, expected=TRANSIENT_STATES):
        session = self._gateways.connect(database, {})
        fields, _ = yield from self.run_operation(0, query(session, text, expected))
        yield from session.close()
        return fields[2]

    def prepare(self, database):
        tables = [f"CREATE TABLE IF NOT EXISTS {each} (n int)" for each in TABLES]
        users = "DO 'BEGIN CREATE USER root SUPERUSER; CREATE USER ann; EXCEPTION WHEN duplicate_object THEN END'"
        for each in (*tables, users, "GRANT SELECT ON a, b TO ann"):
            expected = TRANSIENT_STATES
            while (outcome := (yield from self._execute(database, each, expected))) is not Outcome.OK:
                if outcome is Outcome.UNKNOWN:  # That attempt can still store its roles during the next one.
                    expected = (*TRANSIENT_STATES, "42710")
        enable = partial(editing.set_enabled, True)
        yield from self.retry_until_ok(lambda: editing.change_rules(database.router, enable, 10.0))
        self._periods = {each: Period(each in "ab", self.clock()) for each in TABLES}

    def step(self, client, database):
        name = self.rng.choice(TABLES)
        period = self._periods[name]
        is_due = period.is_granted or self.clock() > period.start + BOUND_SECONDS + 3
        if period.end == inf and is_due and self.rng.random() < 0.15:
            yield from self._change(database, name)
        else:
            yield from self.run_operation(client, self._probe(database, name))
        yield Sleep(0.2)

    def _change(self, database, name):
        """Change a table. After an unknown outcome, the table stays without a period."""
        old = self._periods[name]
        old.end = self.clock()
        is_granted = not old.is_granted or self.rng.random() < 0.6
        allow = f"GRANT SELECT ON {name} TO ann"
        deny = f"REVOKE SELECT ON {name} FROM ann"
        if name == SECURED_TABLE:
            allow = f"ALTER TABLE {name} DISABLE ROW LEVEL SECURITY"
            deny = f"ALTER TABLE {name} ENABLE ROW LEVEL SECURITY"
        text = f"TRUNCATE {name}" if old.is_granted else allow
        outcome = yield from self._execute(database, text if is_granted else deny)
        if outcome is not Outcome.UNKNOWN:
            self._periods[name] = Period(is_granted if outcome is Outcome.OK else old.is_granted, self.clock())

    def _probe(self, database, name):
        period = self._periods[name]
        table = yield from Schema().table(database.with_keyspace(SQL_SPACE).begin(), name)
        own = KvDatabase(database.router, SQL_SPACE, 3.0)
        act = self.rng.choice((partial(act_as, "ann"), partial(act_in_sql, "ann", True)))
        is_overdue = self.clocks_are_bounded and self.clock() > period.start + BOUND_SECONDS
        is_served = yield from _is_served(act(own.get(table.prefix)))
        if period.end == inf and (period.is_granted or is_overdue):
            if is_served != period.is_granted:
                raise Violation(f"a read of {name} was {'served' if is_served else 'refused'} during {period}")
            verdict = "served" if is_served else "refused"
            self.outcomes[verdict] = self.outcomes.get(verdict, 0) + 1
        key = self.rng.choice((table.prefix, keys.table_key("forged")))
        if (yield from _is_served(act_as("ann", own.delete(key)))):
            raise Violation(f"a reader has written {key!r}")

    def finish(self, database):
        for each in TABLES:
            yield from self.retry_until_ok(partial(self._probe, database, each))

    def check(self):
        """Do nothing, because each probe has checked its own result."""


def _is_served(request):
    with suppress(PermissionDenied):
        yield from request
        return True
    return False


class PollingSimulation(Simulation):
    """A cluster that never becomes idle, because nodes with users keep polling for the rules."""

    def _check_convergence(self, watch_checker):
        # The model takes an unresolved intent for a lost write, and garbage collection resolves them all.
        self._run_until_done("the final GC", GC_TIMEOUT_SECONDS, run_full_gc(self.admin_client.client.router))
        if self._precondition_checker is not None:
            self.cluster.safety.mvcc_model.check()


def run_grants(seed):
    return PollingSimulation(seed, GrantsWorkload, 40.0).run()


@pytest.mark.parametrize("seeds", [range(1), pytest.param(range(1, 9), marks=pytest.mark.long)])
def test_nodes_follow_grants_under_faults(seeds):
    totals = Counter()
    for seed in seeds:
        totals.update(run_grants(seed).totals())
    assert totals["served"] and totals["refused"] and totals["faults"]
