"""The AST of DO blocks and of the bodies of functions.

Each variable has a slot, which is its position among the values of a run. Types stay text until their block starts,
because earlier steps can create them.
"""

from collections.abc import Mapping
from dataclasses import dataclass
from typing import TYPE_CHECKING

from argosy.node.base.records import Record
from argosy.sql.base.session_use import SessionUse

if TYPE_CHECKING:
    from argosy.sql.parser.statement import Statement

Body = tuple["Step", ...]
Names = Mapping[tuple[str, str], int]  # the slots of the variables in scope, by label and name; the label may be empty
# The variables of a trigger function. They follow its parameters, of which it has none.
TRIGGER_VARIABLES = (
    "new", "old", "tg_op", "tg_name", "tg_when", "tg_level", "tg_relid", "tg_relname", "tg_table_name",
    "tg_table_schema", "tg_nargs", "tg_argv",
)  # fmt: skip


@dataclass(frozen=True, slots=True, eq=False)
class Sql:
    """An SQL statement, and the variables that it can see. An expression is a query without the word SELECT."""

    text: str
    statement: "Statement"
    names: Names


class Dynamic(Record):
    """EXECUTE, with the expressions for the text and for its parameters."""

    text: Sql
    using: tuple[Sql, ...]


class Target(Record):
    """A variable that gets a value, or the part of it to which `fields` lead."""

    slot: int
    fields: tuple[str, ...] = ()


class Run(Record):
    """A statement whose first row goes `into` variables. Without any, it may have rows only if it `discards` them."""

    source: Sql | Dynamic
    into: tuple[Target, ...] = ()
    strict: bool = False
    discards: bool = False


class Assign(Record):
    """An assignment."""

    target: Target
    value: Sql


class Declaration(Record):
    """A variable. `type` is its text or the slot of another variable, or is empty if the value decides it."""

    slot: int
    name: str
    type: str | int
    value: Sql | None = None
    not_null: bool = False


class Block(Record):
    """DECLARE ... BEGIN ... END. Each handler has the starts of the SQLSTATEs that it catches.

    SQLSTATE has the slot `error_slot`, and SQLERRM the next one.
    """

    label: str
    variables: tuple[Declaration, ...]
    body: Body
    handlers: tuple[tuple[tuple[str, ...], Body], ...] = ()
    error_slot: int = 0


class Range(Record):
    """The integers of a FOR loop."""

    first: Sql
    last: Sql
    step: Sql | None
    reverse: bool


class Loop(Record):
    """LOOP, or WHILE with its `condition`."""

    label: str
    condition: Sql | None
    body: Body


class For(Record):
    """FOR over rows or integers. FOREACH is one over the rows of `unnest`."""

    label: str
    targets: tuple[Target, ...]
    source: Sql | Dynamic | Range
    body: Body
    is_foreach: bool = False


class Jump(Record):
    """EXIT or CONTINUE. Without a label, it concerns the innermost loop."""

    exits: bool
    label: str = ""


class Return(Record):
    """RETURN, or RETURN NEXT. `slot` is set if the value is only a variable."""

    value: Sql | None
    is_next: bool = False
    slot: int | None = None


class ReturnQuery(Record):
    """RETURN QUERY, or the last statement of a function in SQL."""

    source: Sql | Dynamic


class If(Record):
    """IF or CASE, as the conditions and the bodies of its branches. ELSE has no condition."""

    branches: tuple[tuple[Sql | None, Body], ...]


class Raise(Record):
    """RAISE. The values of `arguments` go between the `parts` of the message. An empty `level` raises again.

    `condition` is the name or the SQLSTATE that was given in place of a message.
    """

    level: str
    parts: tuple[str, ...] = ()
    arguments: tuple[Sql, ...] = ()
    condition: str = ""
    options: tuple[tuple[str, Sql], ...] = ()


class Diagnostics(Record):
    """GET DIAGNOSTICS or GET STACKED DIAGNOSTICS, with the name of the item for each target."""

    items: tuple[tuple[Target, str], ...]


Step = Block | If | Loop | For | Jump | Assign | Raise | Return | ReturnQuery | Run | Diagnostics


class Program:
    """A DO block or the body of a function. FOUND has the slot `found`, after those of the parameters.

    `conflict` says what a name means that is both a column and a variable: `error`, `use_variable` or `use_column`.
    `calls` has the bare names of the functions that it calls, and `set_config` for an EXECUTE. It `uses_tables` if it
    has EXECUTE, or any statement other than a query without a table. It `needs_order` if it does that or sends a notice
    itself, which shows when it runs among the rows of a statement. `session_use` is that of its built-in calls.
    `relations` has the bare names of its tables and views.
    """

    def __init__(
        self,
        block: Block,
        slots: int,
        found: int,
        conflict: str,
        calls: frozenset[str],
        uses_tables: bool,
        sends_notices: bool,
        session_use: SessionUse,
        relations: frozenset[str],
    ) -> None:
        self.block, self.slots, self.found = block, slots, found
        self.conflict, self.calls, self.uses_tables = conflict, calls, uses_tables
        self.needs_order = uses_tables or sends_notices
        self.session_use, self.relations = session_use, relations
