"""The `versions` workload: conditional puts, adds, fresh commits and the lookup of unknown outcomes.

Registers and counters are contended, and must be linearizable. Witness keys are written at most once, so the final scan
shows exactly which of their writes were applied, and at which timestamp.
"""

from collections.abc import Callable
from functools import partial
from random import Random

from argosy.node.base.coroutine import Coro
from argosy.testing.checkers.history import Outcome, Violation
from argosy.testing.workloads.base import OperationFields, Workload
from argosy.txn.client.database import KvDatabase
from argosy.txn.client.transaction import KvTransaction
from argosy.txn.protocol.errors import OPERATION_ERRORS, HistoryCollected, OutcomeUnknown, VersionMismatch
from tests.simulator.checkers.linearizability import LinearizabilityChecker, RegisterOp
from tests.simulator.checkers.sets_counters import CounterChecker, CounterIncrement, CounterRead
from tests.simulator.checkers.versions import ReportedWrite, VersionChecker

REGISTERS = (b"register-0", b"register-1")
COUNTERS = (b"counter-0", b"counter-1")
WITNESS_PREFIXES = (b"witness-0/", b"witness-1/", b"witness-2/")
AMOUNT_MAX = 5
Versioned = tuple[bytes | None, int]


class VersionWorkload(Workload):
    """Writes of every kind that is based on versions. Each ticket is looked up as soon as possible, and at the end."""

    name = "versions"
    concurrency = 2

    def __init__(self, rng: Random, clock: Callable[[], float]) -> None:
        super().__init__(rng, clock)
        self.keys = [*COUNTERS, *REGISTERS, *WITNESS_PREFIXES]
        self._registers = LinearizabilityChecker()
        self._counters = CounterChecker()
        self._versions = VersionChecker()
        self._last_step_ts = 0  # After the last step has begun, the runner rewrites the first key of each range.
        self._last_seen: dict[bytes, Versioned] = {}
        self._tickets: list[tuple[bytes, ReportedWrite]] = []
        self._open_tickets: list[tuple[bytes, ReportedWrite]] = []

    def step(self, client: int, database: KvDatabase) -> Coro[None]:
        """Look up an unknown outcome if there is one, and otherwise run one operation."""
        self._last_step_ts = max(self._last_step_ts, database.router.latest_ts)
        if self._open_tickets:
            ticket, write = self._open_tickets.pop(0)
            op_fields, _ = yield from self.run_operation(client, self._look_up(database, ticket, write))
            if op_fields[2] is not Outcome.OK:
                self._open_tickets.append((ticket, write))
            return
        operations = (self._read, self._write_register, self._increment, self._write_witness, self._commit_stale_read)
        yield from self.rng.choices(operations, (3, 6, 5, 5, 1))[0](client, database)

    def finish(self, database: KvDatabase) -> Coro[None]:
        """Look up every ticket once more, and read all keys."""
        for ticket, write in self._tickets:
            yield from self.retry_until_ok(partial(self._look_up, database, ticket, write))
        op_fields, rows = yield from self.retry_until_ok(lambda: database.begin().scan_versioned())
        state: dict[bytes, Versioned] = {key: (value, version) for key, value, version in rows}
        for key in (*REGISTERS, *COUNTERS):
            self._record_read(op_fields, key, state.pop(key, (None, 0)))
        for key, (value, version) in state.items():
            self._versions.observe(key, value, version)

    def check(self) -> None:
        """Check that registers and counters are linearizable, and that every reported outcome is true."""
        self._versions.check(self._last_step_ts)
        self._registers.check()
        self._counters.check()

    # -- Registers and counters --------------------------------------------------------------------------------------

    def _read(self, client: int, database: KvDatabase) -> Coro[None]:
        key = self.rng.choice((*REGISTERS, *COUNTERS))
        op_fields, found = yield from self.run_operation(client, self._get_versioned(database, key))
        if found is not None:
            self._record_read(op_fields, key, found)

    def _get_versioned(self, database: KvDatabase, key: bytes) -> Coro[Versioned]:
        reader = (yield from database.snapshot()) if self.rng.random() < 0.3 else database.begin()
        if self.rng.random() < 0.7:
            return (yield from reader.get_versioned(key))
        rows = yield from reader.scan_versioned(key, key + b"\x00")
        return rows[0][1:] if rows else (None, 0)

    def _record_read(self, op_fields: OperationFields, key: bytes, found: Versioned) -> None:
        self._versions.observe(key, *found)
        if key in COUNTERS:
            self._counters.record(CounterRead(*op_fields, key, int(found[0] or 0)))
        else:
            self._registers.record(RegisterOp(*op_fields, key, observed=found[0]))
            self._last_seen[key] = found

    def _write_register(self, client: int, database: KvDatabase) -> Coro[None]:
        """Write or delete a register: usually if it is unchanged since any client saw it, or else unconditionally."""
        key, roll = self.rng.choice(REGISTERS), self.rng.random()
        write = ReportedWrite((key,), b"%d" % self.next_unique_id())
        value, (expected, version) = None if roll < 0.15 else write.value, self._last_seen.get(key, (None, 0))
        self._versions.record(write)
        if roll > 0.85:
            coroutine = self._report(write, self._write_in_transaction(database, write, False))
            op_fields, _ = yield from self.run_operation(client, coroutine)
            self._registers.record(RegisterOp(*op_fields, key, written=value))
            return
        begin = self.clock()
        try:
            coroutine = self._report(write, database.put_if(key, value, version))
            op_fields, commit_ts = yield from self.run_operation(client, coroutine)
        except VersionMismatch as mismatch:
            if mismatch.version == version:
                raise Violation(f"a put of {key!r} was refused, although it had the version {version}") from None
            self._record_read((begin, self.clock(), Outcome.OK, client), key, (mismatch.value, mismatch.version))
            return
        self._registers.record(RegisterOp(*op_fields, key, observed=expected, written=value))
        if commit_ts is not None:
            self._last_seen[key] = (None, 0) if value is None else (value, commit_ts)

    def _increment(self, client: int, database: KvDatabase) -> Coro[None]:
        key, amount = self.rng.choice(COUNTERS), self.rng.randint(1, AMOUNT_MAX)

        def body(transaction: KvTransaction) -> Coro[int]:
            total = int((yield from transaction.get(key)) or 0) + amount
            transaction.put(key, b"%d" % total)
            return total

        coroutine = database.add(key, amount) if self.rng.random() < 0.8 else database.run(body)
        op_fields, total = yield from self.run_operation(client, coroutine)
        self._counters.record(CounterIncrement(*op_fields, key, amount, total))

    # -- Witness keys and tickets ------------------------------------------------------------------------------------

    def _new_witness(self, key_count: int) -> ReportedWrite:
        value = b"%d" % self.next_unique_id()
        write = ReportedWrite(tuple(prefix + value for prefix in self.rng.sample(WITNESS_PREFIXES, key_count)), value)
        self._versions.record(write, write_once=True)
        return write

    def _write_witness(self, client: int, database: KvDatabase) -> Coro[None]:
        roll = self.rng.random()
        write = self._new_witness(1 if roll < 0.5 else self.rng.randint(1, len(WITNESS_PREFIXES)))
        if roll < 0.3:
            coroutine = database.put(write.keys[0], write.value)
        elif roll < 0.5:
            coroutine = database.put_if(write.keys[0], write.value, 0)  # VersionMismatch would fail the run.
        else:
            coroutine = self._write_in_transaction(database, write, roll < 0.7)
        yield from self.run_operation(client, self._report(write, coroutine))

    def _write_in_transaction(self, database: KvDatabase, write: ReportedWrite, resolving: bool) -> Coro[int]:
        transaction = database.begin()
        if self.rng.random() < 0.3:  # With a read outside the write set, the commit may need a transaction record.
            yield from transaction.get(WITNESS_PREFIXES[0])
        if self.rng.random() < 0.3:
            transaction.require_fresh_commit()
        transaction.write_many(dict.fromkeys(write.keys, write.value))
        return (yield from database.commit_resolving(transaction) if resolving else transaction.commit())

    def _commit_stale_read(self, client: int, database: KvDatabase) -> Coro[None]:
        """Change a key that a transaction has read, after which its fresh commit must fail (rule C7)."""
        change, stale = self._new_witness(1), self._new_witness(self.rng.randint(0, 2))
        transaction = database.begin()
        op_fields, _ = yield from self.run_operation(client, transaction.get(change.keys[0]))
        if op_fields[2] is not Outcome.OK:
            return
        put = self._report(change, database.put(change.keys[0], change.value))
        if (yield from self.run_operation(client, put))[1] is None:
            return
        transaction.require_fresh_commit()
        transaction.write_many(dict.fromkeys(stale.keys, stale.value))
        stale.reports.append(None)
        yield from self.run_operation(client, self._report(stale, transaction.commit()))

    def _report(self, write: ReportedWrite, coroutine: Coro[int]) -> Coro[int]:
        """Run a write, and record its outcome or keep its ticket."""
        try:
            commit_ts = yield from coroutine
        except OutcomeUnknown as error:
            self._tickets.append((error.ticket, write))
            self._open_tickets.append((error.ticket, write))
            raise
        except OPERATION_ERRORS:
            write.reports.append(None)
            raise
        write.reports.append(commit_ts)
        return commit_ts

    def _look_up(self, database: KvDatabase, ticket: bytes, write: ReportedWrite) -> Coro[None]:
        try:
            write.reports.append((yield from database.outcome(ticket)))
            name = "found not applied" if write.reports[-1] is None else "found applied"
        except HistoryCollected:
            name = "found collected"
        self.count(name)
