"""The AST of the session statements that only PostgreSQL connections have.

Transaction control, savepoints, SET, RESET and SHOW use the classes of session_ast.py in both dialects.
"""

from collections.abc import Mapping
from dataclasses import dataclass

from argosy.node.base.records import Record
from argosy.sql.base.errors import SqlError
from argosy.sql.base.types import TypeInfo
from argosy.sql.parser import ast

FETCH_ALL = (1 << 63) - 1  # the count of FETCH ALL
# The options of COPY, by the kind of their value.
TEXT_OPTIONS = ("format", "header", "delimiter", "null", "encoding", "quote", "escape")
COLUMN_OPTIONS = ("force_quote", "force_not_null", "force_null")
ALL_COLUMNS = ("",)  # Stands for `*`, since no column has an empty name.


class DeclareCursor(Record):
    """A DECLARE CURSOR statement. `scroll` is None unless it says SCROLL or NO SCROLL."""

    name: str
    query: ast.Query
    hold: bool = False
    binary: bool = False
    scroll: bool | None = None


@dataclass(frozen=True, slots=True)
class Fetch:
    """A FETCH or MOVE statement. `direction` is `forward`, `backward`, `absolute` or `relative`.

    FIRST and LAST are the absolute positions 1 and -1. `count` may be negative, zero or `FETCH_ALL`.
    """

    name: str
    direction: str
    count: int
    move: bool = False


class CloseCursor(Record):
    """A CLOSE statement. An empty name means ALL."""

    name: str


class Prepare(Record):
    """A PREPARE statement. The parameters of `statement` belong to it, and `tag` is its command tag."""

    name: str
    types: tuple[TypeInfo, ...]
    statement: ast.Query | ast.Write | ast.WithWrites
    parameter_count: int
    tag: str


class Execute(Record):
    """An EXECUTE statement, with an expression for each parameter."""

    name: str
    arguments: tuple[ast.Expression, ...]


class Deallocate(Record):
    """A DEALLOCATE statement. An empty name means ALL."""

    name: str


class Discard(Record):
    """A DISCARD statement. `target` is `all`, `plans`, `sequences` or `temp`."""

    target: str


class Copy(Record):
    """A COPY FROM STDIN or TO STDOUT, of either `table` or `query`.

    `options` has the form that `build_options` in sql_lite_frontend/copying/options.py takes, but its `format` may
    also be `binary`.
    """

    table: ast.TableName | None
    columns: tuple[ast.Column, ...]
    query: ast.Query | ast.Write | None
    is_from: bool
    options: Mapping[str, str | tuple[str, ...]]


class CreateDatabase(Record):
    """A CREATE DATABASE statement. `has_c_ctype` is None unless it names a locale or an LC_CTYPE."""

    name: str
    template: str
    has_c_ctype: bool | None = None
    owner: str = ""


class AlterDatabase(Record):
    """ALTER DATABASE ... SET, or RESET if `value` is None. An empty `setting` stands for all."""

    name: str
    setting: str
    value: str | None


class DropDatabase(Record):
    """A DROP DATABASE statement."""

    name: str
    if_exists: bool


class Notify(Record):
    """A NOTIFY statement."""

    channel: str
    payload: str


class Listen(Record):
    """A LISTEN statement, or UNLISTEN unless it `listens`. An empty channel stands for `*`."""

    channel: str
    listens: bool


class MaintainedTable(Record):
    """A table in ANALYZE or VACUUM. Its `columns` are only checked, because a sample has whole rows."""

    name: ast.TableName
    columns: tuple[ast.Column, ...]


class Maintenance(Record):
    """ANALYZE, VACUUM or CHECKPOINT, which has an effect only if it `analyzes`. Its `tables` must exist.

    `refuses_blocks` is true if it cannot run in a transaction block.
    """

    tables: tuple[MaintainedTable, ...] = ()
    refuses_blocks: bool = False
    analyzes: bool = False


class Refused(Record):
    """A statement that is valid syntax but could not be translated. Executing or describing it raises `error`.

    The error is deferred so that the statements before it in a script run first, as they do in PostgreSQL.
    """

    error: SqlError
