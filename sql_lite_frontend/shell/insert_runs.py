"""Runs of consecutive INSERTs in a script, which cost far less as one statement of many rows."""

import re
from collections.abc import Callable, Iterator

from argosy.sql.parser.literals import insert_head
from argosy.sql.shell.console.splitter import Statement

RUN_STATEMENTS_MAX = 512
RUN_CHARS_MAX = 96 << 10  # More could exceed the limit on the values of a statement.
_REST_OF_ROW = re.compile(r"(?>[^'()]++|'[^']*+')*+\)")


class Run:
    """One statement of any kind, or INSERTs of one row that all begin with `head`.

    The script sets `text` to the statement that may replace them all, and the shell sets `is_done` if that has run.
    """

    def __init__(self, first: Statement, head: str) -> None:
        self.statements, self.head, self._chars = [first], head, len(first.text)
        self.text, self.is_done = "", False

    def add(self, statement: Statement) -> bool:
        """Append a statement and return True, if it continues the run."""
        text = statement.text
        self._chars += len(text)
        has_room = len(self.statements) < RUN_STATEMENTS_MAX and self._chars <= RUN_CHARS_MAX
        if not (has_room and text.startswith(self.head) and _REST_OF_ROW.fullmatch(text, len(self.head))):
            return False
        self.statements.append(statement)
        return True

    def joined(self) -> Statement:
        """Return an INSERT of all rows."""
        start = len(self.head)
        return Statement(
            self.head + ",(".join([each.text[start:] for each in self.statements]), self.statements[0].line
        )


def find_runs(statements: Iterator[Statement], may_wait: Callable[[], bool]) -> Iterator[Run]:
    """Group statements in their order. Unless an INSERT `may_wait`, it must run before the next statement is read."""
    run = None
    try:
        for statement in statements:
            if run is not None:
                if run.add(statement):
                    continue
                yield run
            head = insert_head(statement.text) if len(statement.text) < RUN_CHARS_MAX and may_wait() else ""
            run = Run(statement, head)
            if not (head and _REST_OF_ROW.fullmatch(statement.text, len(head))):
                yield run
                run = None
    except Exception:  # The statements before a line that cannot be read still run.
        if run is not None:
            yield run
        raise
    if run is not None:
        yield run
