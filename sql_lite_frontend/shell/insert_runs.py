"""Runs of consecutive INSERTs in a script, which cost far less as one statement of many rows."""

from collections.abc import Callable, Iterator

from argosy.sql.parser.templates import Lifted
from argosy.sql.shell.console.splitter import Statement

RUN_STATEMENTS_MAX = 512
RUN_CHARS_MAX = 256 << 10


class Run:
    """One statement of any kind, or several INSERTs with the same template, which have the literals of `inserts`.

    The shell sets `is_done` once it has executed all of them together.
    """

    def __init__(self) -> None:
        self.statements: list[Statement] = []
        self.inserts: list[Lifted] = []
        self.is_done = False


def find_runs(statements: Iterator[Statement], lift: Callable[[str], Lifted | None]) -> Iterator[Run]:
    """Group statements in their order. `lift` returns None for one that must run before the next is read."""
    run, chars = Run(), 0
    try:
        for statement in statements:
            lifted = lift(statement.text) if len(statement.text) < RUN_CHARS_MAX // 2 else None
            is_full = len(run.inserts) == RUN_STATEMENTS_MAX or chars > RUN_CHARS_MAX
            if run.inserts and (is_full or lifted is None or lifted.template is not run.inserts[0].template):
                yield run
                run, chars = Run(), 0
            run.statements.append(statement)
            if lifted is None:
                yield run
                run = Run()
            else:
                run.inserts.append(lifted)
                chars += len(statement.text)
    except Exception:  # The statements before a line that cannot be read still run.
        yield run
        raise
    yield run
