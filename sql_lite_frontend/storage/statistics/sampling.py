"""Samples of a table, with the rows that a transaction has not committed yet."""

from argosy.node.base.coroutine import Coro
from argosy.node.protocol.state_machine import BLOCK_ROWS
from argosy.sql.storage.descriptors import Table
from argosy.sql.storage.key_encoding import prefix_end
from argosy.sql.storage.transaction import loading_of
from argosy.txn.client.database import KvDatabase
from argosy.txn.client.sampling import Effort, Sample, SpanSampler, sample_spilled, sample_writes
from argosy.txn.client.transaction import KvTransaction
from argosy.txn.protocol.drop_markers import prefix_span

COUNTING = Effort(ranges=16, blocks=32, values=0, size=0)
QUICK = Effort(ranges=16, blocks=96, values=2_000, size=1 << 20)
THOROUGH = Effort(ranges=64, blocks=1_024, values=10_000, size=8 << 20)
SMALL_TABLE_KEYS = 1_024  # One request reads such a table.
SPARSE_KEYS_PER_ROW = 20  # A table with so many deleted keys needs more blocks.
SPARSE_BLOCKS = 512


class TableSampler:
    """The samples of one table. They leave `transaction` untouched, and their requests go through `database`.

    `has_own_rows` says whether the last sample holds rows that only the transaction sees.
    """

    def __init__(self, table: Table, transaction: KvTransaction, database: KvDatabase) -> None:
        self._table = table
        self._transaction = transaction
        self._database = database
        self._span = prefix_span(table.prefix)
        self.has_own_rows = False

    def sample_small(self, effort: Effort, since_ts: int = 0) -> Coro[Sample | None]:
        """Return a sample at little cost, or None if the table needs `sample_large`. Raises Unavailable."""
        sample = yield from SpanSampler(self._database, self._span, effort, since_ts).read_whole(SMALL_TABLE_KEYS)
        return sample and self._with_own_rows(sample, effort)

    def sample_large(self, effort: Effort, since_ts: int = 0) -> Coro[Sample]:
        """Return a sample of random blocks. Raises Unavailable."""
        sample = yield from SpanSampler(self._database, self._span, effort, since_ts).read_blocks()
        if effort is QUICK and sample.scale > 1 and sample.keys > SPARSE_KEYS_PER_ROW * sample.rows:
            return (yield from self.sample_large(effort._replace(blocks=SPARSE_BLOCKS), since_ts))
        sample.rows = max(sample.rows, sample.scale - 1)  # The blocks that were not read need not be empty too.
        return self._with_own_rows(sample, effort)

    def sample(self, effort: Effort) -> Coro[Sample]:
        """Return a sample of a table of any size. Raises Unavailable."""
        return (yield from self.sample_small(effort)) or (yield from self.sample_large(effort))

    def _with_own_rows(self, sample: Sample, effort: Effort) -> Sample:
        prefix = self._table.prefix
        state = self._transaction.state
        loading = loading_of(self._transaction)
        if loading is not None and loading.is_unpublished(prefix):
            own = sample_writes(loading.buffered_writes, (prefix, prefix_end(prefix)), effort)
            self.has_own_rows = True
        else:
            own = sample_writes(state.writes.recent, self._span, effort)
            if state.writes.spilled is not None:
                own.add(sample_spilled(state.writes.spilled.stored, self._span, effort))
            self.has_own_rows = own.rows > 1.25 * sample.rows  # Fewer writes may all be updates.
        if self.has_own_rows:
            sample.add(own)
        return sample


def estimate_rows(table: Table, transaction: KvTransaction) -> Coro[int]:
    """Return the approximate number of rows that a table has now. Raises Unavailable."""
    return round((yield from TableSampler(table, transaction, transaction.database).sample(COUNTING)).rows)


def has_more_rows(table: Table, transaction: KvTransaction, count: int) -> Coro[bool]:
    """Estimate whether a table has more than `count` rows. One with far too few blocks is not read."""
    database = transaction.database
    loading = loading_of(transaction)
    has_own_rows = transaction.state.writes.is_large or (loading and loading.is_unpublished(table.prefix))
    if not has_own_rows:
        blocks = yield from SpanSampler(database, prefix_span(table.prefix), COUNTING).count_blocks()
        if 2 * blocks * BLOCK_ROWS <= count:
            return False
    return (yield from estimate_rows(table, transaction)) > count
