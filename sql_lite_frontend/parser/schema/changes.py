"""The AST of schema changes other than CREATE TABLE and the statements on sequences."""

from dataclasses import dataclass

from argosy.node.base.records import Record
from argosy.sql.parser import ast


class SourceExpression(Record):
    """An expression together with its source text, which is what the catalog stores."""

    node: ast.Expression
    text: str
    location: int = -1


class IndexKey(Record):
    """A column or an expression in the key of an index."""

    value: ast.Column | SourceExpression
    descending: bool = False
    reverses_nulls: bool = False


@dataclass(frozen=True, slots=True, kw_only=True)
class ExclusionDef(ast.IndexDef):
    """An exclusion constraint whose operators are all `=`. It has `keys` in place of `columns`."""

    method: str
    keys: tuple[IndexKey, ...]
    operator_classes: tuple[str, ...]
    included: tuple[ast.Column, ...]
    predicate: SourceExpression | None


class CreateIndex(Record):
    """A CREATE INDEX statement. The name may be empty, and `included` holds the columns of INCLUDE.

    `method` and `operator_classes` are as in the descriptor of an index.
    """

    name: str
    table: ast.TableName
    keys: tuple[IndexKey, ...]
    unique: bool
    if_not_exists: bool = False
    included: tuple[ast.Column, ...] = ()
    predicate: SourceExpression | None = None
    location: int = -1
    nulls_not_distinct: bool = False
    method: str = ""
    operator_classes: tuple[str, ...] = ()
    bucket_count: int = 0


class CreateView(Record):
    """A CREATE VIEW statement. `text` is the source text of the query, and `columns` renames its first columns."""

    view: ast.TableName
    columns: tuple[ast.Column, ...]
    query: ast.Query
    text: str
    replace: bool = False
    if_not_exists: bool = False


class CreateTableAs(Record):
    """A CREATE TABLE ... AS statement. `columns` renames the first columns of the query."""

    table: ast.TableName
    columns: tuple[ast.Column, ...]
    query: ast.Query
    if_not_exists: bool = False
    with_data: bool = True
    on_commit: str = ""
    bucket_count: int = 0


class Like(Record):
    """LIKE in CREATE TABLE. It follows `position` of the statement's own columns. `options` holds what it includes."""

    source: ast.TableName
    position: int
    options: frozenset[str]


class CreateTableLike(Record):
    """A CREATE TABLE statement with LIKE. `definition` holds its other elements."""

    definition: ast.CreateTable
    likes: tuple[Like, ...]


class Drop(Record):
    """A DROP statement. `kind` is `table`, `view` or `index`."""

    kind: str
    names: tuple[ast.TableName, ...]
    if_exists: bool = False
    cascade: bool = False


class Truncate(Record):
    """A TRUNCATE statement."""

    tables: tuple[ast.TableName, ...]
    restart_identity: bool = False
    cascade: bool = False


class Reindex(Record):
    """A REINDEX statement. `kind` is `index`, `table`, `schema`, `database` or `system`.

    In SQLite's form, `kind` is empty, and `target` names a table, an index or a collation. `name` is that of a schema
    or a database, if the statement gives one.
    """

    kind: str
    target: ast.TableName | None = None
    name: str = ""


class Comment(Record):
    """A COMMENT ON statement. For a `column` or a `constraint`, `target` is its table and `member` is its name."""

    kind: str
    target: ast.TableName
    member: ast.Column | None
    text: ast.Expression  # a constant expression


@dataclass(frozen=True, slots=True)
class Add:
    """ADD COLUMN or ADD CONSTRAINT. `elements` holds the column, if there is one, and the constraints."""

    elements: ast.CreateTable
    if_not_exists: bool = False
    not_valid: bool = False


class AdoptIndex(Record):
    """ADD CONSTRAINT ... USING INDEX. `name` is that of the new constraint."""

    index: ast.Column
    name: str
    is_primary: bool


class SetDeferrable(Record):
    """ALTER CONSTRAINT, which changes when a foreign key is checked."""

    constraint: ast.Column
    deferrable: bool
    initially_deferred: bool


class SetTriggers(Record):
    """DISABLE TRIGGER or ENABLE TRIGGER, for one `name` or for all. `firing` is as in a `Trigger`."""

    firing: str
    name: str
    includes_foreign_keys: bool


class DropMember(Record):
    """DROP COLUMN or DROP CONSTRAINT. `kind` is `column` or `constraint`. An empty name stands for the primary key."""

    kind: str
    member: ast.Column
    if_exists: bool = False
    cascade: bool = False


class Validate(Record):
    """VALIDATE CONSTRAINT."""

    constraint: ast.Column


class SetDefault(Record):
    """SET DEFAULT, or DROP DEFAULT if `default` is None."""

    column: ast.Column
    default: SourceExpression | None


class SetNotNull(Record):
    """SET NOT NULL or DROP NOT NULL."""

    column: ast.Column
    not_null: bool


class SetType(Record):
    """SET DATA TYPE. `definition` holds the new type, and `using` computes the new values."""

    column: ast.Column
    definition: ast.ColumnDef
    using: ast.Expression | None = None


class SetIdentity(Record):
    """A change of a column's identity. `action` is `add`, `set` or `drop`, and `kind` is empty if it stays."""

    column: ast.Column
    action: str
    kind: str = ""
    options: ast.SequenceOptions = ()
    if_exists: bool = False


class Rename(Record):
    """RENAME of a `column` or a `constraint`, or of the statement's target if `member` is None."""

    kind: str
    member: ast.Column | None
    name: ast.Column


class SetBucketCount(Record):
    """SET (bucket_count = n) on an index or on the primary key of a table, or RESET if `count` is 0."""

    count: int


class SetRowSecurity(Record):
    """ENABLE or DISABLE ROW LEVEL SECURITY."""

    is_enabled: bool


Action = (
    Add | AdoptIndex | SetDeferrable | SetTriggers | DropMember | Validate | SetDefault | SetNotNull | SetType
    | SetIdentity | SetBucketCount | SetRowSecurity | Rename
)  # fmt: skip


class Alter(Record):
    """An ALTER statement. `kind` is `table`, `view` or `index`. Actions without any effect are left out."""

    kind: str
    target: ast.TableName
    actions: tuple[Action, ...]
    if_exists: bool = False


class NoChange(Record):
    """A statement, usually with IF EXISTS or IF NOT EXISTS, that never has anything to do."""

    notice: str


SchemaChange = CreateIndex | CreateView | CreateTableAs | Drop | Truncate | Reindex | Comment | Alter
