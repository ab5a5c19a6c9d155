"""FOR UPDATE and its variants."""

from collections.abc import Callable
from contextlib import suppress
from functools import partial
from typing import Final, NamedTuple

from argosy.node.base.coroutine import Coro
from argosy.sql.base.memory import estimate_batch_bytes
from argosy.sql.base.rows import Row, Rows
from argosy.sql.executor import locks
from argosy.sql.executor.operators import ExecutionContext, Operator, OperatorFactory, compile_row_count
from argosy.sql.executor.restart import Restart, StaleSnapshot
from argosy.sql.planner import plan
from argosy.sql.storage.catalog import Table
from argosy.sql.storage.index_entries import tuple_getter
from argosy.txn.client.locks.held import locks_of
from argosy.txn.contention.modes import Mode

LARGE_QUERY_ROWS = 25_000  # A query that has locked so many rows locks the others too before it starts again.
GATHERED_BYTES_MAX = 16 << 20  # the estimated memory of the rows that are locked together
SPARE_CANDIDATES: Final = 64  # SKIP LOCKED offers this many more rows in one request than it needs.
SURPLUS_SHARE: Final = 0.1  # A query that cannot tell how many rows a limit will read locks at most this share more.


class _Target(NamedTuple):
    table: Table
    key_values: Callable[[Row], Row]
    mode: Mode
    policy: str

    def key(self, row: Row) -> bytes | None:
        """Return the key of the table's row, or None if an outer join has found none."""
        values = self.key_values(row)
        return None if values[0] is None else self.table.row_key(values)


class LockRows:
    """An operator that locks the rows that it passes on. It stops after `wanted` rows, unless that is None."""

    def __init__(
        self, execution: ExecutionContext, node: plan.Lock, source: Operator, targets: list[_Target], wanted: int | None
    ):
        self._transaction, self._source, self._wanted = execution.transaction, source, wanted
        self._targets = [each for each in targets if locks.is_lockable(execution.transaction, each.table)]
        self._unpublished = [each for each in targets if each not in self._targets]
        self._skips = any(each.policy == "skip" for each in self._targets)
        self._node = node
        self._rest = Rows()
        self._count = 0
        self.exhausted = False

    def next(self) -> Coro[Rows | None]:
        """Return the next locked rows. Raises Restart if one has changed since the statement's snapshot."""
        rows = None if self._wanted == 0 else self._rest or (yield from self._source.next())
        if rows is None:
            self.exhausted = True
            return None
        for each in self._unpublished:
            yield from locks.lock_replaced_storage(self._transaction, each.table, each.policy == "wait")
        if not (self._source.exhausted or self._rest):
            rows = yield from self._gather(rows)
        count = self._wanted or (1 + int(SURPLUS_SHARE * self._count) if self._node.may_stop_early else len(rows))
        if self._skips and len(self._targets) == 1:
            offered = count + SPARE_CANDIDATES
            positions = (yield from self._lock_free(self._targets[0], rows[:offered], count))[:count]
            self._rest = rows[positions[-1] + 1 if 0 < len(positions) == count else offered :]
            rows = [rows[each] for each in positions]
        else:
            count = 1 if self._skips else count
            rows, self._rest = rows[:count], rows[count:]
            is_large = self._count >= LARGE_QUERY_ROWS and self._wanted is None and not self._skips
            rows = yield from (self._lock_many(rows) if is_large else self._lock_all(rows))
        self._count += len(rows)
        if self._wanted is not None:
            self._wanted -= len(rows)
        self.exhausted = self._wanted == 0 or (self._source.exhausted and not self._rest)
        return rows

    def _gather(self, first: Rows) -> Coro[Rows]:
        """Add the further rows that the query is sure to need, so that all are tried at once and in one order."""
        goal = self._wanted or (0 if self._node.may_stop_early else LARGE_QUERY_ROWS)
        rows = list(first)
        size = estimate_batch_bytes(rows)
        while len(rows) < min(goal, LARGE_QUERY_ROWS) and size < GATHERED_BYTES_MAX and not self._source.exhausted:
            if (more := (yield from self._source.next())) is None:
                self._source.exhausted = True
                break
            rows += more
            size += estimate_batch_bytes(more)
        return rows

    def _lock_many(self, rows: Rows) -> Coro[Rows]:
        """Lock like `_lock_all`. After a changed row, lock all that follow, so that each cannot cause a restart."""
        with suppress(Restart):
            return (yield from self._lock_all(rows))
        while not self._source.exhausted and (more := (yield from self._source.next())) is not None:
            with suppress(Restart):
                yield from self._lock_all(more)
        for target in self._targets:
            yield from locks.prepare_large_restart(self._transaction, target.table)
        raise Restart(StaleSnapshot())

    def _lock_all(self, rows: Rows) -> Coro[Rows]:
        """Lock the rows of all tables. With SKIP LOCKED there is one row, which is dropped unless all are free."""
        transaction = self._transaction
        if not rows or not self._targets:
            return rows
        held = locks_of(transaction)
        position = held.position
        for target in self._targets:
            keys, wait = [key for row in rows if (key := target.key(row)) is not None], target.policy == "wait"
            if target.policy == "skip":
                if not (yield from self._lock_free(target, rows, 1)):
                    held.restore(position)
                    return []
            else:
                keys = keys if self._node.is_ordered else sorted(keys)
                yield from locks.lock_for_user(transaction, target.table, keys, target.mode, wait)
        return rows

    def _lock_free(self, target: _Target, rows: Rows, limit: int) -> Coro[list[int]]:
        """Lock the first `limit` rows of the table that are free. Returns the positions of all that need no other."""
        transaction = self._transaction
        keys = [key and transaction.range_key(key) for key in map(target.key, rows)]
        scope = transaction.range_key(target.table.prefix)
        acquired = yield from locks_of(transaction).acquire_free(filter(None, keys), target.mode, scope, limit)
        yield from locks.confirm_locks(transaction, target.table, acquired)
        if acquired.keys:
            locks.keep_open(transaction, target.table)
        locked = {None, *acquired.keys}
        return [position for position, key in enumerate(keys) if key in locked]


class _Mapped:
    """An operator that passes each batch of its source through a function."""

    def __init__(self, source: Operator, function: Callable[[Rows], Rows]) -> None:
        self._source = source
        self._function = function
        self.exhausted = False

    def next(self) -> Coro[Rows | None]:
        """Return the result for the next batch."""
        rows = yield from self._source.next()
        self.exhausted = self._source.exhausted
        return None if rows is None else self._function(rows)


def build_lock(node: plan.Lock, source: OperatorFactory) -> OperatorFactory:
    """Return the operator factory for a Lock node."""
    fields = node.source.fields
    targets = [
        _Target(each.table, tuple_getter(list(map(fields.index, each.key))), locks.ROW_MODES[each.mode], each.policy)
        for each in node.targets
    ]
    limit, offset = compile_row_count(node.limit, "LIMIT"), compile_row_count(node.offset, "OFFSET")

    def create(execution: ExecutionContext) -> Operator:
        if (portions := execution.portions) is not None and portions.node is node:
            key_of = targets[portions.target].key
            candidates = _Mapped(source(execution), partial(portions.unreturned, key_of))
            locked = LockRows(execution, node, candidates, targets, portions.size)
            return _Mapped(locked, partial(portions.note, key_of))
        count = limit(execution.params)
        wanted = None if count is None else count + (offset(execution.params) or 0)
        return LockRows(execution, node, source(execution), targets, wanted)

    return create
