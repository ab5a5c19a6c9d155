"""Writes to `sqlite_sequence`, with which SQLite's dumps and scripts set the counters of AUTOINCREMENT keys.

No such table exists. Each statement restarts the sequences of the tables that it names.
"""

from collections.abc import Callable

from argosy.node.base.coroutine import Coro
from argosy.sql.base.errors import SqlError
from argosy.sql.base.rows import Value
from argosy.sql.base.types import Type
from argosy.sql.base.values import INTEGER_MAX
from argosy.sql.executor.transaction_state import TransactionState
from argosy.sql.expression.compiler import compile_filter, compile_scalar
from argosy.sql.expression.nodes import Field, referenced_fields
from argosy.sql.parser import ast
from argosy.sql.planner.binder import Binder, Scope
from argosy.sql.planner.binding.coercion import assignment_cast
from argosy.sql.statements.definition.sequences import change_sequence
from argosy.sql.storage.catalog import all_tables
from argosy.sql.storage.catalog_writes import Rng

NAME_FIELD = Field("name", Type.TEXT, False, ast.SQLITE_SEQUENCE)
Write = ast.Insert | ast.Update | ast.Delete


def write_sqlite_sequence(
    statement: Write, make_binder: Callable[..., Binder], params: tuple[Value, ...], state: TransactionState, rng: Rng
) -> Coro[int]:
    """Execute the statement and return its row count. `make_binder` takes a scope and a hook. Raises 0A000."""
    scope = Scope()
    scope.add_table(NAME_FIELD.table, (NAME_FIELD,))
    tables = yield from all_tables(state.transaction)
    sequences = {table.name: each.sequence for table in tables for each in table.columns if each.autoincrement}
    positions = _new_positions(statement, list(sequences), make_binder(scope, hook=_refuse_subquery), params)
    for name, last in positions:
        # SQLite keeps the case of a name that was not quoted, and ignores a row for an unknown table.
        if sequence := sequences.get(name) or sequences.get((name or "").lower()):
            restart = min(max(last or 0, 0) + 1, INTEGER_MAX)
            yield from change_sequence(sequence, (("restart", restart),), state, rng)
    return len(positions)


def _new_positions(
    statement: Write, names: list[str], binder: Binder, params: tuple[Value, ...]
) -> list[tuple[Value, Value]]:
    """Return the names of the tables that the statement writes, each with its last used key."""

    def evaluate(node: ast.Expression, kind: Type) -> Value:
        value = assignment_cast(binder.bind(node), kind, ast.SQLITE_SEQUENCE, node.location)
        if referenced_fields(value):
            raise _unsupported()
        return compile_scalar(value)(params)

    if statement.returning:
        raise _unsupported()
    if isinstance(statement, ast.Insert):
        columns = [each.name for each in statement.columns or ()]
        if statement.query or columns not in ([], ["name", "seq"]) or any(len(row) != 2 for row in statement.rows):
            raise _unsupported()
        return [(evaluate(name, Type.TEXT), evaluate(last, Type.INTEGER)) for name, last in statement.rows]
    assignments = statement.assignments if isinstance(statement, ast.Update) else ()
    if statement.others or [column.name for column, _ in assignments] not in ([], ["seq"]):
        raise _unsupported()
    rows = [(each,) for each in names]
    if statement.where is not None:
        rows = compile_filter(binder.bind_condition(statement.where), (NAME_FIELD,))(rows, params)
    return [(name, evaluate(assignments[0][1], Type.INTEGER) if assignments else 0) for (name,) in rows]


def _refuse_subquery(node: object) -> None:
    if isinstance(node, (ast.Subquery, ast.Default)):
        raise _unsupported()


def _unsupported() -> SqlError:
    hint = "use setval(pg_get_serial_sequence('table', 'column'), value)"
    return SqlError("0A000", f"only simple INSERT, UPDATE and DELETE of {ast.SQLITE_SEQUENCE} are supported", hint=hint)
