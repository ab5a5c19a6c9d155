"""Parsed statements, and the matching of a caller's values to their `?` or `:name` parameters."""

from collections.abc import Hashable, Mapping, Sequence
from enum import IntEnum, auto
from typing import Any

from argosy.node.base.records import Record, set_derived
from argosy.sql.base.arrays import Array
from argosy.sql.base.dialect import Dialect
from argosy.sql.base.errors import SqlError
from argosy.sql.base.rows import Row, Value
from argosy.sql.base.types import TypeInfo
from argosy.sql.parser import ast
from argosy.sql.parser.ast import Explain, Parameter
from argosy.sql.parser.utility.block_ast import Program
from argosy.sql.parser.utility.postgres_ast import Listen, Maintenance, Notify
lazy from argosy.sql.parser.templates import Lifted

Parameters = Sequence[Value] | Mapping[str, Value]


class ParameterSpec(Record):
    """The number of parameters of a statement, and the positions of the named ones."""

    count: int
    positions: Mapping[str, int]

    def to_positional(self, params: Parameters) -> Sequence[Value]:
        """Return the values in parameter order. Raises 22023 if they do not match the statement."""
        if self.positions:
            if not isinstance(params, Mapping):
                raise SqlError(
                    "22023",
                    "statement has named parameters, so their values must be a mapping",
                    hint="pass a dict of names and values",
                )
            missing = [name for name in self.positions if name not in params]
            if missing:
                raise SqlError("22023", f"no value was supplied for parameter :{missing[0]}")
            return [params[name] for name in self.positions]
        if type(params) is not tuple and (isinstance(params, (str, bytes, Mapping)) or not _is_sequence(params)):
            if isinstance(params, Mapping) and not self.count:
                return ()
            raise SqlError(
                "22023", "parameters must be a sequence of values", hint="pass a single value as a tuple, such as (5,)"
            )
        if len(params) != self.count:
            message = f"wrong number of parameters: expected {self.count}, got {len(params)}"
            raise SqlError("22023", message, hint="supply one value for each ? in the statement")
        return params


class Kind(IntEnum):
    """The way in which a session runs a statement."""

    QUERY = auto()
    WRITE = auto()
    DELETE_ALL = auto()  # It may replace the storage of its table.
    ANALYZED_WRITE = auto()
    DEFINITION = auto()
    UTILITY = auto()  # It has no plan, and a read-only transaction allows it.
    PROGRAM = auto()
    CONTROL = auto()  # It concerns transaction blocks, savepoints or settings.


_UTILITIES = (
    ast.Explain | ast.Show | ast.SetConstraints | ast.ForeignKeyCheck | ast.LockTables | Listen | Notify | Maintenance
)
_WRITES = ast.Write | ast.WithWrites
_PLANNED = ast.Query | _WRITES
_CONTROLS = ast.TransactionStmt | ast.SubtransactionStmt | ast.SettingStmt


def _kind_of(statement: object) -> Kind:
    if isinstance(statement, ast.Query):
        return Kind.QUERY
    if isinstance(statement, ast.Delete) and statement == ast.Delete(statement.table, None):
        return Kind.DELETE_ALL
    if isinstance(statement, _WRITES):
        return Kind.WRITE
    if isinstance(statement, _CONTROLS):
        return Kind.CONTROL
    if isinstance(statement, Explain) and statement.analyze and not isinstance(statement.statement, ast.Query):
        return Kind.ANALYZED_WRITE
    if isinstance(statement, _UTILITIES):
        return Kind.UTILITY
    return Kind.PROGRAM if isinstance(statement, Program) else Kind.DEFINITION


class CachedStatement(Record):
    """A parsed statement with its text and its parameter specification.

    With `param_types`, it is planned for those types whatever the values are.

    `identity` stands for the fields other than the text in the key of a plan. It leaves out a tree that `is_verbatim`,
    which means that the text alone has determined it. It is a frozenset because that computes its hash only once.
    """

    text: str
    statement: Any
    param_spec: ParameterSpec
    dialect: Dialect = Dialect.ARGOSY
    param_types: tuple[TypeInfo, ...] | None = None
    is_verbatim: bool = False
    for_client: bool = True  # Otherwise stored code gets the rows, and they must not be converted for display.
    packed: "PackedList | None" = None  # the statement that runs in this one's place
    lifted: "Lifted | None" = None  # the template that runs in this one's place, and whose tree `statement` is
    kind: Kind = Kind.QUERY  # This and `identity` are derived from the other fields.
    identity: Hashable = None

    def __post_init__(self) -> None:
        set_derived(self, "kind", _kind_of(self.statement))
        tree = self.statement if not self.is_verbatim and isinstance(self.statement, _PLANNED) else None
        inputs = self.dialect is Dialect.POSTGRES, self.param_types, self.for_client, tree
        set_derived(self, "identity", frozenset((inputs,)))

    def to_positional(self, params: Parameters) -> Sequence[Value]:
        """Return the values in parameter order. EXPLAIN without ANALYZE may omit them. Raises 22023."""
        if isinstance(self.statement, Explain) and not self.statement.analyze and not params:
            return ()
        return self.param_spec.to_positional(params)


class PackedList(Record):
    """A statement in which one array stands for the parameters at `positions` of another."""

    parsed: CachedStatement
    positions: range

    def pack(self, params: Row) -> Row:
        """Return the values for this statement, given those for the other."""
        start, stop = self.positions.start, self.positions.stop
        return (*params[:start], Array(params[start:stop]), *params[stop:])


def _is_sequence(params: object) -> bool:
    """Return whether `params` is a sequence or an array. A numpy scalar has `__getitem__` but no length."""
    return hasattr(params, "__getitem__") and hasattr(params, "__len__")


def parameter_spec(parameters: Sequence[Parameter]) -> ParameterSpec:
    """Return the specification for the parameters that appear in a statement."""
    names = dict.fromkeys(each.name for each in parameters if isinstance(each.name, str))
    return ParameterSpec(len(names) or len(parameters), {name: position for position, name in enumerate(names)})
