"""The records that every write creates."""

from argosy.node.base.codec import FastStruct
from argosy.sql.base.rows import Rows


class Batch(FastStruct):
    """Rows that are ready to be stored. `old_rows` are source rows. An insert has none, and a delete no `new_rows`."""

    old_rows: Rows
    new_rows: Rows


class Outcome(FastStruct):
    """The rows that a statement returns, and the number that it wrote, which is -1 for a query.

    `last_row_id` is the integer key of the last row that it inserted, if there is one.
    """

    row_count: int
    rows: Rows
    last_row_id: int | None = None
