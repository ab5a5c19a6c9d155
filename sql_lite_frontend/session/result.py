"""What a statement gave: rows, as they are asked for, or an error.

Owns `Result`, and what an error of `txn` is called in SQL. Read next: sql_lite_frontend/session/session.py.
"""

from typing import TypeVar

from argosy.node.base.coroutine import Coro
from argosy.sql.base.errors import SqlError
from argosy.sql.base.types import TypeInfo
from argosy.sql.executor.operators import Operator
from argosy.sql.expression.compiler import Rows
from argosy.sql.storage.key_encoding import VERSION_KEY
from argosy.txn.protocol.errors import Aborted, BadInput, OutcomeUnknown, Unavailable

T = TypeVar("T")


def translate_errors(coroutine: Coro[T], text: str = "") -> Coro[T]:
    """The flow; its errors as SQL calls them."""
    try:
        return (yield from coroutine)
    except SqlError as error:
        raise error.with_text(text) from None
    except Aborted as error:
        what = "a table or an index was made or dropped" if error.key == VERSION_KEY else "a row was changed"
        reason = f"{what} by somebody else after it was read" if error.key else str(error)
        raise SqlError("40001", reason, hint="nothing happened: run the transaction again") from error
    except OutcomeUnknown as error:
        raise SqlError("40003", str(error), hint="look before you try again") from error
    except Unavailable as error:
        raise SqlError("08006", str(error)) from error
    except BadInput as error:
        raise SqlError("54000", str(error)) from error


class Result:
    """What a statement gave: `columns`, their `kinds` and rows; of a write the `count` of its rows.

    1. Rows come in batches, as they are asked for, all from the snapshot of the statement.
    2. A write has columns and rows where it says RETURNING. Its changes are handed over before.
    """

    def __init__(
        self,
        columns: tuple[str, ...],
        count: int = -1,
        first_batch: Rows | None = None,
        source: Operator | None = None,
        column_types: tuple[TypeInfo, ...] = (),
    ) -> None:
        assert len(column_types) == len(columns), f"{len(columns)} columns, and {len(column_types)} kinds of columns"
        self.columns = columns
        self.column_types = column_types
        self.count = count
        self._first_batch = first_batch
        self._source = source

    @property
    def exhausted(self) -> bool:
        """Has every row been handed out?"""
        return self._first_batch is None and self._source is None

    def next(self) -> Coro[Rows | None]:
        """The next rows, maybe none; None at the end. Raises SqlError."""
        rows = self.next_nowait()
        if rows is None and self._source is not None:
            rows = yield from translate_errors(self._source.next())
            if rows is None or self._source.exhausted:
                self._source = None
        return rows

    def next_nowait(self) -> Rows | None:
        """The rows that came with the answer; None if the next ones have to be fetched, or there are none."""
        rows, self._first_batch = self._first_batch, None
        return rows
