"""The size of a SQL database: an estimate of the keys and values of its rows and index entries, counted once."""

from contextlib import suppress
from typing import Final, NamedTuple

from argosy.node.base.codec import decode_plain
from argosy.node.base.coroutine import Coro, Sleep
from argosy.node.base.errors import Malformed
from argosy.ranges.base.sql_layout import id_end
from argosy.txn.client.database import KvDatabase
from argosy.txn.client.sampling import Effort, SpanSampler
from argosy.txn.client.transaction import KvTransaction
from argosy.txn.gc.dropped_tables import LEASE_PREFIX
from argosy.txn.protocol.drop_markers import PREFIX_END, is_storage, prefix_span
from argosy.txn.sql_catalog.owners import read_index_prefixes

EXACT_KEYS_MAX: Final = 512  # A larger index is sampled.
QUICK: Final = Effort(ranges=16, blocks=48, values=0, size=0, wide_reads=32)
THOROUGH: Final = Effort(ranges=64, blocks=384, values=0, size=0, wide_reads=256)


class DatabaseSize(NamedTuple):
    """The bytes of a database, and the key prefixes of the tables that hold them."""

    size: int
    tables: tuple[bytes, ...]


def measure_database(snapshot: KvTransaction, database_id: int, effort: Effort = THOROUGH) -> Coro[DatabaseSize]:
    """Measure the tables of a snapshot of the plain SQL key space, with those that transactions are still loading."""
    prefixes = yield from read_index_prefixes(snapshot, database_id)
    for _, lease in (yield from snapshot.scan(LEASE_PREFIX, LEASE_PREFIX + PREFIX_END)):
        with suppress(Malformed):
            match decode_plain(lease):
                case [_, bytes(prefix), owner, *_] if owner == database_id and is_storage(prefix) and len(prefix) < 64:
                    prefixes.append(prefix)
    size = 0
    for each in prefixes:
        size += yield from _measure(snapshot.database, each, effort)
        yield Sleep(0.0)  # Local ranges answer within the current step.
    return DatabaseSize(size, tuple(sorted({each[: id_end(each)] for each in prefixes})))


def _measure(database: KvDatabase, prefix: bytes, effort: Effort) -> Coro[int]:
    span = prefix_span(prefix)
    sample = yield from SpanSampler(database, span, effort).read_whole(EXACT_KEYS_MAX)
    if sample is None:
        sample = yield from SpanSampler(database, span, effort).read_blocks()
    return round(sample.size)
