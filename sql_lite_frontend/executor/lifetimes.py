"""The parts of a transaction's state that last longer or shorter than one attempt."""

from collections.abc import Callable
from typing import Protocol

from argosy.node.base.codec import FastStruct, field
from argosy.sql.base.rows import Value
from argosy.sql.base.stacks import Stack
from argosy.sql.storage.catalog import Schema, Table
from argosy.sql.storage.counters import Counter
from argosy.sql.storage.transaction import SqlTransaction


class TransactionScope(FastStruct):
    """The facts that all attempts of a transaction share."""

    autocommit: bool  # whether it consists of one statement outside BEGIN
    commits: bool  # A query outside BEGIN needs no commit, until it calls stored code or notifies.
    epoch: int  # that of the undo log, until the transaction ends


class RunningCommand(Protocol):
    """The part of a `Command` that the statements inside it need."""

    schema: Schema
    tables: tuple[Table, ...]

    @property
    def reader(self) -> SqlTransaction:
        """The transaction as it was when the command began."""


class StatementState(FastStruct):
    """The state of the client's running statement, which the statements inside it change and restore."""

    commands: list[RunningCommand] = field(default_factory=list)  # those that write or call code, outermost first
    kept_reads: tuple[bytes, ...] = ()  # the prefixes under which reads are dependencies, even under READ COMMITTED
    rewritten_tables: tuple[int, ...] = ()  # the ids of the tables that stored functions are converting
    calls: tuple[object, ...] = ()  # the running functions and DO blocks, the innermost first
    trigger_depth: int = 0  # the number of triggers among them
    session_functions: Callable[..., Value] | None = None
    stack: Stack | None = None  # the one on which `session_functions` wait
    # These values were drawn ahead. Every draw in the statement uses them first, to keep their order.
    drawn_ahead: dict[Counter, range] = field(default_factory=dict)
    sequence_changes: int = 0  # After each, the statements that are running must read their sequences again.
    sequence_renames: list[tuple[str, str]] = field(default_factory=list)  # the old and new names, oldest first
    setval_calls: dict[int, int] = field(default_factory=dict)  # by sequence id; each outdates a known position
