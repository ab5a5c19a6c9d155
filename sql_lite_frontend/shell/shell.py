"""The shell at work: one statement or command after another, with its result shown or its error told.

Owns what a user has set (form, timing) and how statements are answered. Does not own where input comes from
(sql_lite_frontend/shell/repl.py, script.py) nor the commands (commands.py). Read next:
sql_lite_frontend/shell/meta_commands.py.
"""

import re
from collections.abc import Iterator, Sequence
from typing import Any

from argosy.node.base.clock import Clock
from argosy.node.base.coroutine import Coro
from argosy.node.base.errors import NodeError
from argosy.sql.base.errors import SqlError
from argosy.sql.parser import ast
from argosy.sql.session.result import Result
from argosy.sql.session.session import SqlEngine
from argosy.sql.shell import meta_commands
from argosy.sql.shell.cancellation import Canceller, Runner
from argosy.sql.shell.catalog_cache import CatalogCache
from argosy.sql.shell.console.errors import ShellError, format_error
from argosy.sql.shell.console.formats import FORMATTERS, Rows, format_row_count
from argosy.sql.shell.console.pager import Screen
from argosy.sql.shell.console.progress import lazy_progress
from argosy.sql.shell.console.splitter import Statement, is_command
from argosy.sql.shell.transfer.context import TransferContext
from argosy.txn.protocol.errors import ArgosyError

MODES_WITH_ROW_COUNT = ("table", "line", "markdown")  # forms for a person, who is told how many rows there are
CANCELLED_STATES = ("57014", "40003")
CANCELLED_DDL_HINTS = {
    "CREATE INDEX": "where \\di says that it is building, the same statement goes on, and DROP INDEX takes it away",
    "DROP INDEX": "where \\di does not show it any more, its entries go at the next DROP",
    "DROP TABLE": "where \\dt does not show it any more, its rows go at the next DROP",
}  # statements that take several transactions, and what is left when they are cancelled


class Shell:
    """A session with what surrounds it.

    1. `over`: no more is to be carried out.
    2. A statement that was cancelled leaves an open transaction failed: only ROLLBACK ends it.
    3. `rows_mode`: the last form that was set and is not `line`, which `\\x` goes back to.
    """

    def __init__(self, engine: SqlEngine, runner: Runner, screen: Screen, mode: str = "") -> None:
        self.engine = engine
        self.session = engine.session()
        self.screen = screen
        self.clock = Clock()
        self.canceller = Canceller(runner, engine.database)
        self.catalog = CatalogCache(engine, self.canceller.run)
        self.mode = self.unexpanded_mode = "table" if screen.is_terminal else "tabs"
        self.set_mode(mode or self.mode)
        self.timing = False
        self.script_depth = 0
        self.quit_requested = False

    def run(self, coroutine: Coro[Any]) -> Any:
        """The flow's result. Raises what it raises, and 57014 after Ctrl-C."""
        return self.canceller.run(coroutine)

    def transfer_context(self) -> TransferContext:
        """Return the parts of this shell that `.import` and `.export` use."""
        return TransferContext(
            engine=self.engine,
            session=self.session,
            screen=self.screen,
            clock=self.clock,
            run=self.run,
            batches=self.batches,
            raise_if_cancelled=self.canceller.raise_if_cancelled,
            committed_tables=lambda: self.catalog.current_tables(None),
        )

    def set_mode(self, mode: str) -> None:
        """Results are in this form from now on."""
        self.mode = mode
        if mode != "line":
            self.unexpanded_mode = mode

    def close(self) -> None:
        """The end: what was not committed is rolled back."""
        if self.session.transaction is not None:
            self.screen.write_error("The open transaction is rolled back: there was no COMMIT.\n")

    def try_execute(self, statement: Statement, source: str = "") -> bool:
        """Carry a statement or command out, or tell why not; True if it was. Raises NodeError and BrokenPipeError."""
        started = self.clock.now()
        try:
            with self.canceller.catch_interrupts():
                if is_command(statement.text):
                    meta_commands.run_command(self, statement.text)
                else:
                    self.execute(statement.text)
        except (NodeError, BrokenPipeError):
            raise
        except (ArgosyError, ShellError, OSError) as error:
            self._fail_if_cancelled(error)
            # where the terminal has shown ^C
            prefix = "\n" if self.canceller.interrupts and self.screen.interactive else ""
            self.screen.write_error(prefix + format_error(error, source, statement.line))
            return False
        finally:
            if self.timing:
                self.screen.write_error(f"Time: {(self.clock.now() - started) * 1000:.1f} ms\n")
        return True

    def _fail_if_cancelled(self, error: Exception) -> None:
        if isinstance(error, SqlError) and error.state in CANCELLED_STATES and self.session.transaction is not None:
            self.session.failed = True

    def execute(self, text: str) -> None:
        """Carry a statement out and show what it gives. Raises SqlError."""
        name = command_tag(self.engine.parse(text).statement)
        try:
            with lazy_progress(self.screen, name) as self.session.progress:
                result = self.run(self.session.execute(text))
        except SqlError as error:
            if error.state == "57014":
                error.hint = CANCELLED_DDL_HINTS.get(name, "")
            raise
        if result.columns:
            self.show(result.columns, self.batches(result))
            return
        self.screen.print_status(name if result.count < 0 else f"{name}: {format_row_count(result.count)}")

    def batches(self, result: Result) -> Iterator[Rows]:
        """The rows of a result, as they come."""
        while not result.exhausted:
            rows = self.run(result.next())
            yield rows or []

    def show(self, columns: Sequence[str], batches: Iterator[Rows]) -> None:
        """Rows in the form that is set."""
        count = 0

        def counted() -> Iterator[Rows]:
            nonlocal count
            for rows in batches:
                count += len(rows)
                yield rows

        def told() -> Iterator[str]:
            yield from FORMATTERS[self.mode](columns, counted(), self.screen.is_terminal)
            if self.mode in MODES_WITH_ROW_COUNT and self.screen.is_terminal:
                yield f"({format_row_count(count)})\n"

        self.screen.show(told())


def command_tag(statement: Any) -> str:
    """What kind of statement it is: `CREATE TABLE`."""
    if isinstance(statement, ast.TransactionStmt):
        return statement.action.upper()
    return re.sub(r"(?<!^)(?=[A-Z])", " ", type(statement).__name__).upper()
