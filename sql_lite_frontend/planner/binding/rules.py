"""The interface through which shared code applies the rules of a dialect.

The nodes of the syntax tree carry a `Dialect`, and `rules_of` returns its rules. Shared code applies types and
functions through them. It compares the dialect itself only for a few features that PostgreSQL's alone has.
"""

from abc import ABC, abstractmethod
from collections.abc import Container, Sequence
from functools import cache

from argosy.sql.base.dialect import Dialect
from argosy.sql.base.types import TypeInfo
from argosy.sql.expression.nodes import Expression
from argosy.sql.parser import ast
from argosy.sql.planner.binding.registry import Registry
from argosy.sql.planner.binding.site import Site
from argosy.sql.storage.catalog import Column
lazy from argosy.sql.planner.argosy_rules import ArgosyRules
lazy from argosy.sql.planner.binder import Binder
lazy from argosy.sql.planner.context import OuterScope, PlanContext, QueryPlan
lazy from argosy.sql.planner.pg_rules.rules import PostgresRules
lazy from argosy.sql.planner.query.aggregates import AggregateBinder

Pair = tuple[Expression, Expression]


class DialectRules(ABC):
    """The ways in which the dialects differ after parsing. A dialect sets the flags that hold for it."""

    functions: Registry
    aggregates: Container[str]
    bare_calls: Container[str] = ()  # These names are calls without parentheses, unless a column has that name.
    width_error_state: str  # the SQLSTATE for a row of INSERT with too few or too many values

    ignores_case = False  # A name matches in another case if it has no exact match.
    aliases_every_output = False  # The parser names each output of a SELECT, so ORDER BY can find a name twice.
    nulls_first = False  # NULL sorts first in ascending order.
    lists_common_columns_first = False  # The columns of USING and NATURAL precede the others.
    keeps_declared_types = False  # VALUES, set operations and views keep types such as INT4 and NUMERIC(8, 2).
    normalizes_keys = False  # In a new key or index, the jsonb values 1 and 1.0 are equal.
    reports_column_origins = False  # A result tells which table column each of its columns shows.
    reads_sequences_as_tables = False
    null_generates_key = False  # Inserting NULL into a generated primary key stands for its next value.
    converts_values_by_column = False  # A long VALUES list is planned with one conversion for each column.

    accepts_sqlite_scripts = False  # A foreign key may precede its table, and need not prevent DROP TABLE IF EXISTS.
    shortens_names = False  # See `short_names` in `Table`.
    allows_null_default = False  # A NOT NULL column may have DEFAULT NULL.
    allows_no_columns = False  # A table's last column can be dropped.
    alters_any_relation = False  # ALTER TABLE can rename an index, a sequence or a view.
    alters_in_passes = False  # The actions of ALTER TABLE run by kind, not in the written order.
    cascades_despite_other_keys = False  # CASCADE drops a foreign key even if another unique index could serve it.
    protects_constraint_indexes = False  # DROP INDEX refuses the index of a constraint.
    drops_shared_constraints = False  # DROP COLUMN needs no CASCADE for a constraint that has other columns too.
    retypes_by_assignment = False  # Changing a column's type converts as an assignment does, in the session's zone.

    @abstractmethod
    def bind_call(self, node: ast.Call, binder: "Binder") -> Expression:
        """Bind a scalar function or an operator."""

    @abstractmethod
    def bind_cast(self, node: ast.Cast, binder: "Binder") -> Expression:
        """Bind a CAST."""

    @abstractmethod
    def bind_aggregate(self, node: ast.Call, binder: "AggregateBinder") -> Expression | None:
        """Bind a call of one of `aggregates`. Returns None if it is a scalar function with the same name."""

    @abstractmethod
    def plan_table_function(
        self, context: "PlanContext", item: ast.TableFunction, outer_scope: "OuterScope | None"
    ) -> "QueryPlan":
        """Plan a function in FROM. Its arguments can use the columns of `outer_scope`."""

    @abstractmethod
    def unify(self, values: Sequence[Expression], site: Site, part: Site | None = None) -> tuple[Expression, ...]:
        """Convert values to their common type. An error may point to `part` instead of the clause. Raises 42804."""

    @abstractmethod
    def comparable(self, left: Expression, right: Expression, site: Site) -> Pair:
        """Convert a value and the column of a subquery to types that can be compared."""

    @abstractmethod
    def range_bound(self, key: Expression, offset: Expression, site: Site) -> Pair:
        """Return a window's sort key, and the limit that the operator `site.name` computes from it and an offset."""

    @abstractmethod
    def to_column(self, column: Column, value: Expression, site: Site) -> Expression:
        """Convert a value to a column's type and precision, and enforce NOT NULL."""

    @abstractmethod
    def default_targets(self, columns: Sequence[Column], width: int) -> Sequence[int]:
        """Return the positions of the columns that get the `width` values of an INSERT without a column list."""

    def to_default(self, column: Column, value: Expression, site: Site) -> Expression:
        """Convert a default or a generated value to its column's type."""
        return self.to_column(column, value, site)

    def assign(self, value: Expression, target: TypeInfo, site: Site) -> Expression:
        """Apply the dialect's own assignment cast, if it has one. Raises 42804."""
        return value

    @abstractmethod
    def in_sort_order(self, value: Expression) -> Expression:
        """Return an expression that sorts as the dialect sorts `value`."""

    def equality_key(self, value: Expression) -> Expression:
        """Return an expression that can be hashed in place of `value`. It is `value` if equal values are the same."""
        return value


@cache
def rules_of(dialect: Dialect) -> DialectRules:
    """Return the rules of a dialect.

    They are imported on first use, because they call back into the planner, and because a process that never sees
    PostgreSQL's dialect should not load it.
    """
    if dialect is Dialect.POSTGRES:
        return PostgresRules()
    return ArgosyRules()
