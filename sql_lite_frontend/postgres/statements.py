"""Prepared statements. They are planned before any parameter has a value, which gives their types.

Statements that differ only in the length of `column IN ($1, $2, …)` are *packed* into one statement with an array. The
list is reduced to its first item, whose parameter then holds all values. That item is bound like those of any list, so
the types and the conversions stay the same.
"""

import re
from collections.abc import Sequence
from contextlib import suppress
from dataclasses import dataclass, replace
from itertools import pairwise
from weakref import ref

from argosy.node.base.coroutine import Coro
from argosy.sql.base.datatypes.pg_types import pg_type_of, type_modifier
from argosy.sql.base.dialect import Dialect
from argosy.sql.base.errors import SqlError
from argosy.sql.base.settings import Settings
from argosy.sql.base.types import Type, TypeInfo
from argosy.sql.executor.executable import Executable
from argosy.sql.executor.transaction_state import TransactionState
from argosy.sql.parser import ast
from argosy.sql.parser.parameters import CachedStatement, Kind, PackedList, ParameterSpec
from argosy.sql.parser.pg_query.script import PostgresStatement
from argosy.sql.parser.schema.changes import CreateTableAs
from argosy.sql.parser.statement import Planned, Statement
from argosy.sql.parser.utility.postgres_ast import DeclareCursor
from argosy.sql.parser.utility.trees import find_nodes, rewrite
from argosy.sql.postgres.errors import result_type_changed
from argosy.sql.session.planning import PLANNED_STATEMENTS, plan_ahead, plan_key, with_inferred_types
from argosy.sql.session.resources import EngineResources
from argosy.sql.session.result import Result
from argosy.sql.session.templates import bind_cached, shared_plan
from argosy.sql.storage.catalog import Schema

TEXT = TypeInfo(Type.TEXT, True)
UNKNOWN = TypeInfo(Type.UNKNOWN, True)

SHORT_LIST_ITEMS = 16  # A list up to this length is planned as it is written.
_LIST = re.compile(r"\bIN\s*\(\s*(?:CAST\s*\(\s*)?\$", re.IGNORECASE)
_PARAMETER = re.compile(r"\$\d+")
_INTEGERS = ("int2", "int4", "int8")


@dataclass(slots=True, eq=False)
class Prepared:
    """A statement with the types of its parameters and of its result. `columns` is None if it returns no rows.

    `parsed.statement` is None for an empty query. `offset` is the start of the statement in the client's text, or
    None. Unless the statement `is_described`, its columns are known only once it runs.

    The gateway keeps the statement's codecs and its entry of the statistics here. Bounded caches own them, so the
    references are weak.
    """

    parsed: CachedStatement
    tag: str
    offset: int | None
    columns: tuple[str, ...] | None = None
    column_types: tuple[TypeInfo, ...] = ()
    is_described: bool = False
    from_sql: bool = False
    created_at: float = 0.0  # of a named statement, in seconds since the Unix epoch
    parameter_format: ref[object] | None = None
    row_format: ref[object] | None = None
    statistics: ref[object] | None = None

    @property
    def parameter_types(self) -> tuple[TypeInfo, ...]:
        """The type of each parameter."""
        return self.parsed.param_types or ()

    @property
    def parameter_oids(self) -> tuple[int, ...]:
        """The OID of each parameter's type."""
        return tuple(pg_type_of(each).oid for each in self.parameter_types)

    @property
    def inserts_one_row(self) -> bool:
        """Whether the statement is an INSERT of one row with parameters, without ON CONFLICT and RETURNING."""
        insert = self.parsed.statement
        is_plain = type(insert) is ast.Insert and not (insert.conflict or insert.returning or self.parsed.packed)
        return is_plain and len(insert.rows) == 1 and bool(self.parameter_types)

    def check_columns(self, result: Result) -> None:
        """Raise 0A000 unless a result has the columns that the client was promised."""
        if result.column_types is self.column_types:  # The plan is the same as before.
            return
        if (self.columns or ()) != result.columns or (
            self.column_types != result.column_types
            and list(map(_client_type, self.column_types)) != list(map(_client_type, result.column_types))
        ):
            raise result_type_changed()
        self.column_types = result.column_types
        self.row_format = None


def _client_type(info: TypeInfo) -> tuple[int, int]:
    return pg_type_of(info).oid, type_modifier(info)


def cached_statement(
    text: str, statement: Statement | None, types: Sequence[TypeInfo] = (), is_verbatim: bool = False
) -> CachedStatement:
    """Return a statement of PostgreSQL's dialect whose parameters have these types."""
    return CachedStatement(text, statement, ParameterSpec(len(types), {}), Dialect.POSTGRES, tuple(types), is_verbatim)


def undescribed(source: PostgresStatement | None, types: Sequence[TypeInfo] = ()) -> Prepared:
    """Return a statement with the given types for its first parameters. The types of the others are unknown."""
    if source is None:
        return Prepared(cached_statement("", None, types), "", None)
    if source.lifted is not None:
        return Prepared(source.lifted, source.tag, source.offset)
    types = (*types, *(UNKNOWN,) * (source.parameter_count - len(types)))
    return Prepared(cached_statement(source.text, source.statement, types, is_verbatim=True), source.tag, source.offset)


def planned_part(statement: Statement | None) -> Planned | None:
    """Return the query, INSERT, UPDATE or DELETE that is or is inside the statement, if it can have parameters."""
    if isinstance(statement, ast.Explain):
        statement = statement.statement
    if isinstance(statement, (DeclareCursor, CreateTableAs)):
        statement = statement.query
    return statement if isinstance(statement, PLANNED_STATEMENTS) else None


def describe_plan(prepared: Prepared, engine: EngineResources, state: TransactionState) -> Coro[None]:
    """Plan the statement, and fill in its types. Raises SqlError."""
    parsed, schema = prepared.parsed, (yield from state.current_schema())
    if (lifted := parsed.lifted) is not None:
        bound = (yield from shared_plan(lifted.template, schema, state)).bind(lifted.rows)
        parsed = bound[0] if bound else lifted.written
    statement = planned_part(parsed.statement)
    planned = parsed if statement is parsed.statement else replace(parsed, statement=statement)
    if planned is parsed and (packed := pack_list(parsed)):
        with suppress(SqlError):  # The statement as it is written either works, or gives the better message.
            _fill_types(prepared, (yield from plan_ahead(packed.parsed, schema, state)), packed)
            return
    _fill_types(prepared, (yield from plan_ahead(planned, schema, state)), None)


def describe_cached(prepared: Prepared, schema: Schema, settings: Settings) -> bool:
    """Fill in the types of a query or a write from a plan that `schema` has cached. Returns whether there is one."""
    parsed = prepared.parsed
    if parsed.kind not in (Kind.QUERY, Kind.WRITE):
        return False
    if parsed.lifted is not None and (bound := bind_cached(parsed.lifted, schema, settings)):
        parsed = bound[0]
    packed = pack_list(parsed)
    compiled: Executable | None = schema.plans.get(plan_key(packed.parsed if packed else parsed, (), settings))
    if compiled is not None:
        _fill_types(prepared, compiled, packed)
    return compiled is not None


def _fill_types(prepared: Prepared, compiled: Executable, packed: PackedList | None) -> None:
    parsed = prepared.parsed
    if packed is None:
        prepared.parsed = with_inferred_types(parsed, compiled)
    else:
        packed = replace(packed, parsed=with_inferred_types(packed.parsed, compiled))
        prepared.parsed = replace(parsed, param_types=_unpacked_types(packed, prepared.parameter_types), packed=packed)
    statement = parsed.statement
    if isinstance(statement, ast.Query) or (isinstance(statement, PLANNED_STATEMENTS) and compiled.prepared.columns):
        prepared.columns, prepared.column_types = compiled.prepared.columns, compiled.column_types


def require_parameter_types(prepared: Prepared) -> None:
    """Raise 42P18 if the type of a parameter is unknown."""
    if UNKNOWN in prepared.parameter_types:
        number = prepared.parameter_types.index(UNKNOWN) + 1
        raise SqlError("42P18", f"could not determine data type of parameter ${number}")


def pack_list(parsed: CachedStatement) -> PackedList | None:
    """Return the form of a statement with one long list of consecutive parameters, which appear nowhere else.

    A statement with further lists has none, because a span can combine written lists but not an array with a list.
    """
    types = parsed.param_types or ()
    if len(types) <= SHORT_LIST_ITEMS or not parsed.is_verbatim or not _LIST.search(parsed.text):
        return None
    lists = [each for each in find_nodes(parsed.statement, ast.Call) if each.name == "in" and len(each.arguments) > 2]
    if len(lists) != 1 or not isinstance(lists[0].arguments[0], ast.Column):
        return None
    column, *items = lists[0].arguments
    listed = _parameters_of(items)
    if len(listed) <= SHORT_LIST_ITEMS:
        return None
    positions = range(int(listed[0].name), int(listed[0].name) + len(listed))
    parameters = find_nodes(parsed.statement, ast.Parameter)
    item_type = _common_type(types[positions.start : positions.stop])
    if item_type is None or [each.name for each in parameters if each.name in positions] != list(positions):
        return None

    def renumbered(part: object) -> object:
        if part is lists[0]:
            return replace(lists[0], name="in array", arguments=(column, items[0]))
        if isinstance(part, ast.Parameter) and int(part.name) >= positions.stop:
            return replace(part, name=int(part.name) - len(positions) + 1)
        return None

    statement = rewrite(parsed.statement, renumbered)
    text = _shared_text(parsed.text, listed, find_nodes(statement, ast.Parameter))
    types = (*types[: positions.start], item_type, *types[positions.stop :])
    packed = replace(
        parsed, text=text, statement=statement, param_spec=ParameterSpec(len(types), {}), param_types=types
    )
    return PackedList(packed, positions) if text else None


def _unpacked_types(packed: PackedList, given: tuple[TypeInfo, ...]) -> tuple[TypeInfo, ...]:
    """Return the types of the original parameters, with those that the packed statement has inferred."""
    types, positions = packed.parsed.param_types or (), packed.positions
    listed = [
        each if each.type is Type.INTEGER else types[positions.start] for each in map(given.__getitem__, positions)
    ]
    return (*types[: positions.start], *listed, *types[positions.start + 1 :])


def _parameters_of(items: list[ast.Expression]) -> list[ast.Parameter]:
    """Return the parameters of items that are all bare or all have the same cast, and otherwise nothing."""
    values = [each.argument if isinstance(each, ast.Cast) else each for each in items]
    casts = {(each.type, each.declared, each.bytea) if isinstance(each, ast.Cast) else None for each in items}
    parameters = [each for each in values if isinstance(each, ast.Parameter)]
    is_consecutive = all(int(first.name) + 1 == second.name for first, second in pairwise(parameters))
    return parameters if len(casts) == 1 and len(parameters) == len(items) and is_consecutive else []


def _common_type(types: tuple[TypeInfo, ...]) -> TypeInfo | None:
    """Return the type of all items. Some drivers give each integer the narrowest type for its value."""
    distinct = set(types)
    if len(distinct) == 1:
        return types[0]
    is_integer = all(each.type is Type.INTEGER and pg_type_of(each).name in _INTEGERS for each in distinct)
    return max(distinct, key=lambda each: pg_type_of(each).name) if is_integer else None


def _shared_text(text: str, listed: list[ast.Parameter], remaining: list[ast.Parameter]) -> str:
    """Return the text under which the plan is cached, or an empty one. No statement has it, because it has a NUL."""
    pieces: list[str] = []
    position = 0
    for each in sorted(set(remaining), key=lambda parameter: parameter.location):
        is_list = each == listed[0]
        written = _PARAMETER.match(text, (listed[-1] if is_list else each).location)
        if written is None or each.location < position:
            return ""
        pieces += text[position : each.location], f"${int(each.name) + 1}", "\0" * is_list
        position = written.end()
    return "".join(pieces) + text[position:]
