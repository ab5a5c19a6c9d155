"""The abstract syntax tree: statements and expressions as written, before name resolution.

`location` is a node's offset in the statement text, or -1 if unknown. The statements that control a transaction or a
session are defined in sql_lite_frontend/parser/utility/session_ast.py.
"""

from dataclasses import dataclass, field, replace

from argosy.node.base.records import Record
from argosy.sql.base.datatypes.definition import DataType
from argosy.sql.base.dialect import Dialect
from argosy.sql.base.rows import Value
from argosy.sql.base.system.qualified import bare_name, schema_of, written_name
from argosy.sql.base.types import Type
from argosy.sql.parser.utility.session_ast import Pragma as Pragma
from argosy.sql.parser.utility.session_ast import Release as Release
from argosy.sql.parser.utility.session_ast import Reset as Reset
from argosy.sql.parser.utility.session_ast import RollbackTo as RollbackTo
from argosy.sql.parser.utility.session_ast import Savepoint as Savepoint
from argosy.sql.parser.utility.session_ast import Set as Set
from argosy.sql.parser.utility.session_ast import SetConstraints as SetConstraints
from argosy.sql.parser.utility.session_ast import SettingStmt as SettingStmt
from argosy.sql.parser.utility.session_ast import SetTransaction as SetTransaction
from argosy.sql.parser.utility.session_ast import ShowSetting as ShowSetting
from argosy.sql.parser.utility.session_ast import SubtransactionStmt as SubtransactionStmt
from argosy.sql.parser.utility.session_ast import TransactionStmt as TransactionStmt
lazy from argosy.sql.base.identity import is_same_value
lazy from argosy.sql.parser.statement import Statement

STORED = "."  # the schema of a call in a stored text, where the search path has no say
FIELD_OF = "field of"  # the call for `(value).name`, in which the name may be a `Star`
NAMED_ARGUMENT = "named argument"  # the name of the call for `name => value`
# The call for a long chain of operators. Its arguments are the operators' calls, in order. From the second on, their
# left operand is a placeholder for the result so far.
CHAIN = "chain of operators"
GROUPING = "GROUPING"  # the name of the call for GROUPING(…), which is syntax and not a function


@dataclass(frozen=True, slots=True)
class Constant:
    """A literal value."""

    value: Value
    type: Type
    location: int = -1
    declared: DataType | None = None

    def __eq__(self, other: object) -> bool:
        if not isinstance(other, Constant) or self.location != other.location:
            return False
        return self.type is other.type and self.declared == other.declared and is_same_value(self.value, other.value)


@dataclass(frozen=True, slots=True)
class Parameter:
    """A parameter: `?` with its 0-based position, or `:name` with its name."""

    name: int | str
    location: int = -1


class LiftedLiteral(Parameter):
    """A parameter of a template, which is converted as the literal in its place would be."""

    __slots__ = ()


@dataclass(frozen=True, slots=True)
class Column:
    """A column reference: `name` or `table.name`."""

    table: str
    name: str
    location: int = -1
    dialect: Dialect = Dialect.ARGOSY  # PostgreSQL's names match only exactly.


@dataclass(frozen=True, slots=True)
class Variable(Column):
    """A name in a function that can stand for `value`, which reads a variable. `conflict` is as in a `Program`."""

    value: "Expression | None" = None
    conflict: str = "error"


class Star(Record):
    """A wildcard: `*` or `table.*`."""

    table: str
    location: int = -1


class WholeRow(Record):
    """A row where it is converted to JSON: `table.*`, the expressions of ROW, or a name that may be a table's."""

    reference: Star | Column | tuple["Expression", ...]
    location: int = -1


class ResolvedColumn(Record):
    """A column from the expansion of `*`. It is already resolved, because its name may be ambiguous.

    `field` is a `Field`, which belongs to a higher layer.
    """

    field: object
    location: int = -1


class Cast(Record):
    """`CAST(… AS type)`. `bytea` is true if the type is spelled BYTEA, which decodes text instead of copying it."""

    argument: "Expression"
    type: Type
    location: int = -1
    bytea: bool = False
    declared: DataType | None = None
    dialect: Dialect = Dialect.ARGOSY


class FrameBound(Record):
    """A bound of a window frame. `direction` is -1 for PRECEDING, 0 for CURRENT ROW and 1 for FOLLOWING.

    PRECEDING or FOLLOWING without an `offset` is UNBOUNDED.
    """

    direction: int
    offset: "Expression | None" = None


class Frame(Record):
    """A window frame. `unit` is `rows`, `range` or `groups`. `exclude` is `current row`, `group`, `ties` or empty."""

    unit: str
    start: FrameBound
    end: FrameBound
    exclude: str = ""


class ParsedStatement(Record):
    """A statement and all parameters in its text, in order, including those that it never evaluates."""

    statement: "Statement"
    parameters: tuple[Parameter, ...]


@dataclass(frozen=True, slots=True)
class Call:
    """An operator or a function call, with its name in lower case.

    The operators are `and` `or` `not` `=` `<>` `<` `<=` `>` `>=` `+` `-` `*` `/` `%` `||` `neg` `is_null` `is_true`
    `is_false` `distinct_from` `in` `like` `ilike` and `case`. The arguments of `case` are (condition, value, …, else).
    """

    name: str
    arguments: tuple["Expression", ...]
    location: int = -1
    distinct: bool = False
    order_by: tuple["OrderByItem", ...] = ()  # the order of an aggregate's input
    dialect: Dialect = Dialect.ARGOSY  # whose rules choose the function and its result type
    schema: str = field(default="", compare=False)  # `public`, a system schema or `STORED`; others are in `name`


class AnyNull(Call):
    """The `is_null` that IS NOT NULL negates. Unlike IS NULL, it holds for a composite value if any field is NULL."""

    __slots__ = ()


class Subquery(Record):
    """A subquery in an expression. `kind` is `scalar`, `exists`, `in`, `any` or `array`.

    `test` is the left operand of IN, which may be a tuple of expressions, or of `operator ANY`. If a row value is
    compared with the subquery, each of its columns is a scalar subquery with `column` set to (position, width).
    """

    kind: str
    query: "Query"
    test: "Expression | tuple[Expression, ...] | None" = None
    location: int = -1
    operator: str = "="
    column: tuple[int, int] | None = None
    dialect: Dialect = Dialect.ARGOSY


class Window(Record):
    """A window, which may build on the one that the WINDOW clause names `base`."""

    base: str
    partition_by: tuple["Expression", ...]
    order_by: tuple["OrderByItem", ...]
    frame: Frame | None
    location: int = -1


class WindowCall(Record):
    """A function call with OVER."""

    call: Call
    window: Window
    location: int = -1


class Default(Record):
    """DEFAULT as a value in INSERT or SET."""

    location: int = -1


Expression = (
    Constant | Parameter | Column | ResolvedColumn | Star | WholeRow | Default | Cast | Call | WindowCall | Subquery
)


class TableName(Record):
    """A table reference. `alias` qualifies its columns and defaults to the table name.

    `name` has the form of a stored name. `schema` is empty if the search path still has to supply one.
    """

    name: str
    alias: str
    location: int = -1
    schema: str = ""
    dialect: Dialect = Dialect.ARGOSY
    hides_rows: bool = False  # Row-level security applies to this use of the table.

    @property
    def written(self) -> str:
        """The written name (sql_lite_frontend/base/system/qualified.py)."""
        return written_name(self.schema, bare_name(self.name)) if self.schema else self.name

    def resolved(self, stored: str) -> "TableName":
        """Return the reference with the stored name that it was found to mean."""
        return replace(self, name=stored, schema=schema_of(stored))


class SystemTable(Record):
    """A table of `pg_catalog` or `information_schema` in FROM. Only PostgreSQL's dialect has these."""

    schema: str
    name: str
    alias: str
    location: int = -1


class WithQuery:
    """The definition of a WITH query, which its uses share. The parser counts them in `uses`."""

    def __init__(self, materialized: bool) -> None:
        self.materialized = materialized
        self.uses = 0


@dataclass(frozen=True, slots=True)
class DerivedTable:
    """A subquery in FROM, with its alias and any column aliases.

    If `is_cte` is true, the query was defined elsewhere. It then sees the outer columns of its WITH clause, which is
    `levels_up` expression subqueries further out, or none at all if that is None.
    """

    query: "Query"
    alias: str
    columns: tuple[str, ...]
    is_cte: bool
    location: int = -1
    levels_up: int | None = None
    lateral: bool = False  # whether it sees the FROM items before it
    definition: WithQuery | None = field(default=None, compare=False, repr=False)


@dataclass(frozen=True, slots=True)
class WorkTable:
    """The reference of a recursive query to itself."""

    name: str
    alias: str
    location: int = -1


KEY_FUNCTIONS = ("argosy_keys", "argosy_mapping")  # These read the keys of the key-value API.


class TableFunction(Record):
    """A function in FROM."""

    call: Call
    alias: str
    columns: tuple[str, ...]
    location: int = -1
    ordinality: bool = False  # whether a last column numbers the rows

    @property
    def reads_keys(self) -> bool:
        """Whether the function is one of KEY_FUNCTIONS, and not a stored one with such a name."""
        return self.call.name in KEY_FUNCTIONS and self.call.schema != "public"


class JoinedTable(Record):
    """Joins in parentheses. An `alias` hides the names of the tables inside."""

    source: "FromItem"
    joins: tuple["Join", ...]
    alias: str = ""
    columns: tuple[str, ...] = ()
    location: int = -1


FromItem = TableName | SystemTable | DerivedTable | WorkTable | TableFunction | JoinedTable


class Join(Record):
    """A join with the preceding FROM items, on `condition`, on the `using` columns or on all common ones."""

    kind: str  # "inner", "left", "right" or "full"
    table: FromItem
    condition: Expression | None
    using: tuple[Column, ...] = ()
    natural: bool = False
    dialect: Dialect = Dialect.ARGOSY


class SelectItem(Record):
    """An item of a select list or of RETURNING."""

    expression: Expression
    alias: str


class OrderByItem(Record):
    """An item of ORDER BY."""

    expression: Expression
    descending: bool
    nulls_first: bool
    dialect: Dialect = Dialect.ARGOSY


class LockClause(Record):
    """FOR UPDATE or a variant, with the `mode` in lower case, and the aliases after OF.

    `policy` is `wait`, `nowait` or `skip`.
    """

    mode: str
    tables: tuple[str, ...]
    policy: str


class LockTables(Record):
    """A LOCK TABLE statement, with the `mode` in lower case."""

    tables: tuple[TableName, ...]
    mode: str
    nowait: bool


class Select(Record):
    """A single SELECT."""

    outputs: tuple[SelectItem, ...]
    source: FromItem | None
    joins: tuple[Join, ...] = ()
    where: Expression | None = None
    group_by: tuple[Expression, ...] = ()
    having: Expression | None = None
    order_by: tuple[OrderByItem, ...] = ()
    limit: Expression | None = None
    offset: Expression | None = None
    distinct: bool = False
    distinct_on: tuple[Expression, ...] = ()
    windows: tuple[tuple[str, Window], ...] = ()
    dialect: Dialect = Dialect.ARGOSY
    grouping_sets: tuple[tuple[int, ...], ...] = ()  # for each set, the positions of its keys in `group_by`
    locks: tuple[LockClause, ...] = ()


class Values(Record):
    """A VALUES list used as a query."""

    rows: tuple[tuple[Expression, ...], ...]
    order_by: tuple[OrderByItem, ...] = ()
    limit: Expression | None = None
    offset: Expression | None = None
    location: int = -1
    dialect: Dialect = Dialect.ARGOSY


class SetOperation(Record):
    """A `union`, `intersect` or `except` of several queries, from left to right. `all` keeps duplicates."""

    operator: str
    all: bool
    operands: tuple["Query", ...]
    order_by: tuple[OrderByItem, ...] = ()
    limit: Expression | None = None
    offset: Expression | None = None
    location: int = -1
    dialect: Dialect = Dialect.ARGOSY


class RecursiveQuery(Record):
    """A recursive WITH query: the union of `anchor` and of `steps`, each of which reads the latest rows."""

    name: str
    columns: tuple[str, ...]
    anchor: "Query"
    steps: tuple["Query", ...]
    all: bool
    order_by: tuple[OrderByItem, ...] = ()
    limit: Expression | None = None
    offset: Expression | None = None
    location: int = -1
    dialect: Dialect = Dialect.ARGOSY


Query = Select | Values | SetOperation | RecursiveQuery


class OnConflict(Record):
    """An ON CONFLICT clause. `target` and `constraint` may be empty, and `assignments` is None for DO NOTHING.

    `target` holds columns and expressions, and `predicate` is the WHERE that selects a partial index.
    """

    target: tuple[Expression, ...]
    assignments: tuple[tuple[Column, Expression], ...] | None
    where: Expression | None
    location: int = -1
    constraint: str = ""
    predicate: Expression | None = None


class Insert(Record):
    """An INSERT of `rows` or of the result of `query`.

    Empty `columns` means all columns in table order, and None means DEFAULT VALUES. `alternative` is the `replace` or
    `ignore` of INSERT OR, and `overriding` is the `system` or `user` of OVERRIDING ... VALUE.
    """

    table: TableName
    columns: tuple[Column, ...] | None
    rows: tuple[tuple[Expression, ...], ...]
    query: Query | None = None
    conflict: OnConflict | None = None
    returning: tuple[SelectItem, ...] = ()
    alternative: str = ""
    overriding: str = ""
    dialect: Dialect = Dialect.ARGOSY


class Update(Record):
    """An UPDATE statement. `others` is a query that has its FROM clause."""

    table: TableName
    assignments: tuple[tuple[Column, Expression], ...]
    where: Expression | None
    returning: tuple[SelectItem, ...] = ()
    others: Select | None = None
    dialect: Dialect = Dialect.ARGOSY


class Delete(Record):
    """A DELETE statement. `others` is a query whose FROM clause is its USING clause."""

    table: TableName
    where: Expression | None
    returning: tuple[SelectItem, ...] = ()
    others: Select | None = None


class MergeClause(Record):
    """A WHEN clause of MERGE. Its `action` names the target, and is None for DO NOTHING."""

    is_matched: bool
    condition: Expression | None
    action: Insert | Update | Delete | None


class Merge(Record):
    """A MERGE statement. `others` is a query whose FROM clause is its USING clause."""

    table: TableName
    others: Select
    condition: Expression
    clauses: tuple[MergeClause, ...]


Write = Insert | Update | Delete | Merge


class WithWrites(Record):
    """A query or a write whose WITH clause has other writes. A `WorkTable` of the same name reads their RETURNING."""

    writes: tuple[tuple[str, Insert | Update | Delete], ...]
    statement: Query | Write


# Pairs of a name and a value, which is None for the default. The names are those of the numeric fields of a sequence
# descriptor, and `declared`, `cycle`, `restart`, `name` and `owner`.
SequenceOptions = tuple[tuple[str, Value], ...]
SQLITE_SEQUENCE = "sqlite_sequence"


class ColumnDef(Record):
    """A column definition.

    `generation` is empty, `serial`, `autoincrement`, the `always` or `by default` of an identity, or `expression` for
    a column that is computed from `generated`. `rowid_type` means that the type is spelled INTEGER.
    """

    name: str
    type: Type
    not_null: bool
    default: Expression | None
    location: int = -1
    declared: DataType | None = None
    default_text: str = ""
    generation: str = ""
    sequence_options: SequenceOptions = ()
    generated: Expression | None = None
    generated_text: str = ""
    rowid_type: bool = False
    collation: str = ""


class ForeignKeyDef(Record):
    """A foreign key. The name and `parent_columns` may be empty, and the actions are in lower case."""

    name: str
    columns: tuple[Column, ...]
    parent: TableName
    parent_columns: tuple[Column, ...]
    on_delete: str
    on_update: str
    match_full: bool
    deferrable: bool
    initially_deferred: bool


@dataclass(frozen=True, slots=True)
class IndexDef:
    """An index or a UNIQUE constraint. The name of a constraint may be empty."""

    name: str
    columns: tuple[Column, ...]
    unique: bool
    location: int = -1
    nulls_not_distinct: bool = False
    deferral: str = ""  # as in the descriptor of an index
    bucket_count: int = 0


class CheckDef(Record):
    """A CHECK constraint. The name may be empty, and `text` includes the enclosing parentheses."""

    name: str
    condition: Expression
    text: str
    location: int = -1


class CreateTable(Record):
    """A CREATE TABLE statement."""

    table: TableName
    columns: tuple[ColumnDef, ...]
    primary_key: tuple[Column, ...]
    if_not_exists: bool
    indexes: tuple[IndexDef, ...] = ()
    checks: tuple[CheckDef, ...] = ()
    foreign_keys: tuple[ForeignKeyDef, ...] = ()
    primary_key_name: str = ""
    on_commit: str = ""  # `drop`, `delete rows` or `preserve rows`, for a temporary table
    bucket_count: int = 0  # of the primary key, which may be hidden


class CreateSequence(Record):
    """A CREATE SEQUENCE statement."""

    name: TableName
    options: SequenceOptions
    if_not_exists: bool


class AlterSequence(Record):
    """An ALTER SEQUENCE statement."""

    name: TableName
    options: SequenceOptions
    if_exists: bool


class DropSequence(Record):
    """A DROP SEQUENCE statement."""

    names: tuple[TableName, ...]
    if_exists: bool
    cascade: bool


class Explain(Record):
    """An EXPLAIN statement. With `analyze`, the inner statement is also executed."""

    statement: "Statement"
    analyze: bool = False
    as_json: bool = False


class Show(Record):
    """A SHOW statement. `subject` holds its words, such as `tables` or `create table`; `table` restricts it."""

    subject: str
    table: TableName | None = None


class ForeignKeyCheck(Record):
    """A PRAGMA foreign_key_check, of all tables if `table` is None."""

    table: TableName | None


def has_star(row: tuple[Expression, ...]) -> bool:
    """Return whether a row of VALUES has `table.*` or `(value).*`, so that only the planner knows its length."""
    for cell in row:
        if type(cell) is Star and cell.table:
            return True
        if type(cell) is Call and cell.name == FIELD_OF and type(cell.arguments[1]) is Star:
            return True
    return False
