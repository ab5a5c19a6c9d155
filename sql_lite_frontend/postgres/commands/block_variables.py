"""The variables of a DO block, and the SQL that uses them. A variable reaches a statement as a parameter."""

from collections import ChainMap
from collections.abc import Iterator, Sequence
from contextlib import contextmanager
from dataclasses import dataclass
from functools import partial
from typing import NamedTuple

from argosy.node.base.coroutine import Coro
from argosy.sql.base.datatypes.pg_types import named_type, pg_type_of
from argosy.sql.base.errors import SqlError
from argosy.sql.base.rows import Row, Value
from argosy.sql.base.types import TypeInfo
from argosy.sql.parser import ast
from argosy.sql.parser.pg_query.blocks import column_references
from argosy.sql.parser.pg_query.script import PostgresStatement
from argosy.sql.parser.utility import postgres_ast
from argosy.sql.parser.utility.block_ast import Block, SqlStep
from argosy.sql.postgres.cursors import Cursor
from argosy.sql.postgres.engine import PostgresEngine
from argosy.sql.postgres.statements import TEXT, describe_plan, undescribed
from argosy.sql.postgres.transactions import Transactions
from argosy.sql.session.result import Result

BOOL, INT4 = named_type("bool").info, named_type("int4").info
STATEMENT_CHARS_MAX = 256 << 10  # These statements are parsed on the event loop.
VARIABLES_MAX = 256
_SESSION_STATEMENTS = ast.TransactionStmt | ast.SubtransactionStmt | ast.SettingStmt | Block
Reference = tuple[int, int, tuple[str, ...]]  # the start, the end and the parts of a name


class TypedValue(NamedTuple):
    """A value, which may be None, with its type."""

    datum: Value
    type: TypeInfo


@dataclass(slots=True)
class Variable:
    """A variable with its type as written. A record holds the values of its fields, by name."""

    type: str
    value: TypedValue | dict[str, TypedValue]

    @property
    def is_record(self) -> bool:
        """Whether the variable takes a whole row."""
        return self.type.lower() == "record"


class RowReader:
    """The result of a statement, one row at a time."""

    def __init__(self, result: Result, engine: PostgresEngine) -> None:
        self.columns, self.count = result.columns, result.count
        self.types = [pg_type_of(each).info for each in result.column_types]
        self.cursor = Cursor(result, engine.workspace)

    def next(self) -> Coro[Row | None]:
        """Return the next row, or None at the end."""
        while not self.cursor.at_end:
            yield from self.cursor.workspace.pace(1)
            if rows := (yield from self.cursor.read(1)):
                return rows[0]
        return None


class Evaluator:
    """The variables that are in scope, and the execution of statements and expressions with them."""

    def __init__(self, engine: PostgresEngine, transactions: Transactions) -> None:
        self._engine, self._transactions = engine, transactions
        self.variables = ChainMap[str, Variable]()
        self._references: dict[str, list[Reference]] = {}
        self._unambiguous: set[str] = set()

    @contextmanager
    def scope(self) -> Iterator[ChainMap[str, Variable]]:
        """Yield the variables, and afterwards forget those that were added."""
        outer, self.variables = self.variables, self.variables.new_child()
        try:
            yield self.variables
        finally:
            self.variables = outer

    def variable(self, name: str) -> Variable:
        """Return a variable. Raises 42601."""
        if name not in self.variables:
            raise SqlError("42601", f'"{name}" is not a known variable')
        return self.variables[name]

    def store(self, variable: Variable, value: TypedValue) -> Coro[None]:
        """Convert a value to the type of a variable, and assign it."""
        if variable.is_record:
            raise SqlError("0A000", "assignment to a record is not supported", hint="use SELECT … INTO")
        if sum(map(len, self.variables.maps)) > VARIABLES_MAX:
            raise SqlError("54000", f"a DO block can have at most {VARIABLES_MAX} variables")
        variable.value = yield from self._cast(value, variable.type)

    def store_row(self, names: Sequence[str], rows: RowReader, row: Row | None) -> Coro[None]:
        """Assign a row to a record, or its columns to variables. What is missing is NULL."""
        values = list(map(TypedValue, row or (None,) * len(rows.types), rows.types))
        variables = list(map(self.variable, names))
        if len(variables) == 1 and variables[0].is_record:
            variables[0].value = dict(reversed(list(zip(rows.columns, values, strict=True))))
            return
        for position, each in enumerate(variables):
            yield from self.store(each, values[position] if position < len(values) else TypedValue(None, TEXT))

    def evaluate(self, expression: str) -> Coro[TypedValue]:
        """Return the value of an expression."""
        return (yield from _only_value((yield from self._run_static(f"SELECT {expression}"))))

    def evaluate_as(self, expression: str, type_name: str) -> Coro[Value]:
        """Return the value of an expression, converted to a type."""
        return (yield from self._cast((yield from self.evaluate(expression)), type_name)).datum

    def _cast(self, value: TypedValue, type_name: str) -> Coro[TypedValue]:
        if pg_type_of(value.type).sql_name == type_name:
            return value
        # As in PL/pgSQL, types without a cast between them are converted through text.
        try:
            return (yield from _only_value((yield from self._execute(f"SELECT CAST($1 AS {type_name})", [value]))))
        except SqlError as error:
            if error.state != "42846":
                raise
        return (yield from _only_value((yield from self._execute(f"SELECT CAST($1::text AS {type_name})", [value]))))

    def run(self, statement: SqlStep) -> Coro[RowReader]:
        """Start a statement. The text of an EXECUTE may have several, of which the last one gives the result."""
        if statement.kind != "execute":
            return (yield from self._run_static(statement.text))
        text, values = (yield from self.evaluate_as(statement.text, "text")), []
        if text is None:
            raise SqlError("22004", "query string argument of EXECUTE is null")
        for each in statement.using:
            values.append((yield from self.evaluate(each)))
        return (yield from self._execute(text, values))

    def _run_static(self, text: str) -> Coro[RowReader]:
        if text not in self._references:
            self._references[text] = column_references(_checked_length(text))
        used = [each for each in self._references[text] if len(each[2]) <= 2 and each[2][0] in self.variables]
        found = {each: value for each in used if (value := self._value_of(*each[2])) is not None}
        bound, values = _with_parameters(text, found), list(found.values())
        if found and bound not in self._unambiguous:
            yield from self._require_unambiguous(text, found)
            self._unambiguous.add(bound)
        return (yield from self._execute(bound, values))

    def _value_of(self, name: str, field: str = "") -> TypedValue | None:
        """Return what a name stands for, or None if it must be a column of a table that has the variable's name."""
        value = self.variables[name].value
        if isinstance(value, TypedValue):
            return None if field else value
        if not field:
            raise SqlError("0A000", f'the record "{name}" is not supported as a value', hint="name one of its fields")
        return value.get(field)

    def _require_unambiguous(self, text: str, found: dict[Reference, TypedValue]) -> Coro[None]:
        """Raise 42702 if the name of a variable would be valid as a column too. Each is tried as one in turn."""
        yield from self._plan(text, found)
        for reference in found:
            try:
                yield from self._plan(text, {each: value for each, value in found.items() if each != reference})
            except SqlError as error:
                if error.state in ("42703", "42P01"):
                    continue
                if not error.state.startswith("42"):
                    raise
            message = f'column reference "{".".join(reference[2])}" is ambiguous'
            raise SqlError("42702", message, hint="it could be a variable or a column; rename the variable")

    def _plan(self, text: str, found: dict[Reference, TypedValue]) -> Coro[None]:
        yield from self._engine.workspace.pace(len(text))
        (source,) = self._parse(_with_parameters(text, found))
        prepared = undescribed(source, [each.type for each in found.values()])
        yield from self._transactions.within(partial(describe_plan, prepared, self._engine))

    def _execute(self, text: str, values: Sequence[TypedValue]) -> Coro[RowReader]:
        rows = RowReader(Result(()), self._engine)
        for source in self._parse(text):
            if source.parameter_count > len(values):
                raise SqlError("42P02", f"there is no parameter ${source.parameter_count}")
            while (yield from rows.next()) is not None:
                pass
            yield from self._engine.workspace.pace(len(source.text))
            parsed = undescribed(source, [each.type for each in values]).parsed
            result = yield from self._transactions.run(parsed, tuple(each.datum for each in values))
            rows = RowReader(result, self._engine)
        return rows

    def _parse(self, text: str) -> list[PostgresStatement]:
        script = self._engine.parse_script(_checked_length(text))
        for source in script:
            statement = source.statement
            if isinstance(statement, postgres_ast.Refused):
                raise statement.error.with_traceback(None)
            if isinstance(statement, _SESSION_STATEMENTS) or statement.__module__ == postgres_ast.__name__:
                raise SqlError("0A000", f"{source.tag} in a DO block is not supported")
        return script


def _checked_length(text: str) -> str:
    if len(text) > STATEMENT_CHARS_MAX:
        raise SqlError("54000", f"a statement in a DO block can have at most {STATEMENT_CHARS_MAX} characters")
    return text


def _with_parameters(text: str, references: dict[Reference, TypedValue]) -> str:
    """Return the text with $1, $2 and so on in place of the references, which are in order."""
    parts, position = list[str](), 0
    for number, (start, end, _) in enumerate(references, 1):
        parts += text[position:start], f" ${number} "
        position = end
    return "".join(parts) + text[position:]


def _only_value(rows: RowReader) -> Coro[TypedValue]:
    if len(rows.types) != 1:
        raise SqlError("42601", f"query returned {len(rows.types)} columns")
    row = yield from rows.next()
    if (yield from rows.next()) is not None:
        raise SqlError("21000", "query returned more than one row")
    return TypedValue(row and row[0], rows.types[0])
