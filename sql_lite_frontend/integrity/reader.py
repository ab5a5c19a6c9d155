"""The reads of one table, which assume nothing that its constraints promise."""

from collections.abc import Callable
from dataclasses import replace

from argosy.node.base.coroutine import Coro
from argosy.sql.base.rows import Rows
from argosy.sql.planner.plan import table_fields
from argosy.sql.storage.catalog import Table
from argosy.sql.storage.key_encoding import prefix_end
from argosy.sql.storage.row_decoder import KeyValues, compile_decoder
from argosy.txn.client.transaction import KvTransaction

# Called with the name of a stage and the rows that it has read. The check waits for it.
Progress = Callable[[str, int], Coro[None]]
LOOKUP_ROWS_MAX = 128


def lookup_batches(keys: list[bytes]) -> list[list[bytes]]:
    """Divide the keys of rows into batches. A page of small index entries or children can refer to very large rows."""
    return [keys[start : start + LOOKUP_ROWS_MAX] for start in range(0, len(keys), LOOKUP_ROWS_MAX)]


class TableReader:
    """A table in a snapshot. All columns of `table` are nullable, because compiled code would not expect a NULL."""

    def __init__(self, table: Table, snapshot: KvTransaction, progress: Progress) -> None:
        self.table = replace(table, columns=tuple(replace(each, not_null=False) for each in table.columns))
        self.snapshot = snapshot
        self.progress = progress
        self._decode = compile_decoder(table.layout, table_fields(self.table), None)

    def decode(self, pairs: KeyValues) -> Rows:
        """Return the complete rows."""
        return self._decode(pairs, ())

    def scan(self, stage: str, prefix: bytes, visit: Callable[[KeyValues], Coro[None]] | None = None) -> Coro[int]:
        """Pass each page of the keys with a prefix to `visit`. Returns the number of keys."""
        count = 0
        start: bytes | None = prefix
        while start is not None:
            page = yield from self.snapshot.scan_page(start, prefix_end(prefix))
            if visit is not None and page.rows:
                yield from visit(page.rows)
            count += len(page.rows)
            yield from self.progress(stage, count)
            start = page.resume_key
        return count
