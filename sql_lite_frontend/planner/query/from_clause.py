"""Planning of FROM: tables, subqueries, and the joins between them with their padded and merged columns."""

from collections.abc import Sequence
from dataclasses import replace

from argosy.node.base.records import Record
from argosy.sql.base.datatypes.builtin.text import Char
from argosy.sql.base.errors import UNKNOWN_TABLE_HINT, SqlError
from argosy.sql.base.limits import JOINS_MAX
from argosy.sql.base.types import Type
from argosy.sql.expression.nodes import (
    Constant,
    Expression,
    Field,
    ImplicitField,
    RowMarker,
    conjoin,
    referenced_fields,
)
from argosy.sql.parser import ast
from argosy.sql.planner import plan
from argosy.sql.planner.binder import Scope, spelling_of
from argosy.sql.planner.binding.argosy_operations import bind_call
from argosy.sql.planner.binding.coercion import bind_comparison
from argosy.sql.planner.binding.rules import rules_of
from argosy.sql.planner.binding.site import Site
from argosy.sql.planner.context import OuterScope, PlanContext, QueryPlan, QueryScope, Tables
from argosy.sql.planner.query.outputs import apply_column_aliases
from argosy.sql.planner.subquery import ClauseBinder
lazy from argosy.sql.planner.query.with_queries import plan_with_query
lazy from argosy.sql.planner.sets.lateral import LateralScope, is_lateral
lazy from argosy.sql.planner.sets.user_keys import plan_key_function
lazy from argosy.sql.planner.system.tables import system_scan

FieldPair = tuple[Field, Field]


class Relation(Record):
    """A planned part of FROM. `fields` has its columns in the order of `*`, and those in `hidden` need a qualifier."""

    root: plan.Node
    tables: tuple[str, ...]
    fields: tuple[Field, ...]
    hidden: frozenset[Field] = frozenset()
    listed: tuple[Field, ...] = ()  # the columns of `*`, if their order is not that of `fields`

    @property
    def visible(self) -> list[Field]:
        """The columns that `*` lists."""
        named = (each for each in self.fields if not isinstance(each, ImplicitField))
        return list(self.listed) or [each for each in named if each not in self.hidden]


def _make_nullable(relation: Relation) -> Relation:
    """Return the relation with nullable fields, for the side of an outer join that is padded with NULLs."""
    fields = relation.root.fields
    if all(each.nullable for each in fields):
        return relation
    nullable = {each: replace(each, nullable=True) for each in fields}
    return Relation(
        plan.Project(relation.root, tuple(nullable), tuple(nullable.values())),
        relation.tables,
        tuple(nullable[each] for each in relation.fields),
        frozenset(nullable[each] for each in relation.hidden),
        tuple(nullable[each] for each in relation.listed),
    )


def _common_columns(join: ast.Join, left: Relation, right: Relation) -> list[FieldPair]:
    """Return the left and right field of each column of USING or NATURAL. Raises 42703."""
    columns: Sequence[ast.Column] = join.using
    if join.natural:
        names = {each.name for each in right.visible}
        shared = dict.fromkeys(each.name for each in left.visible if each.name in names)
        columns = [ast.Column("", name, join.table.location, join.dialect) for name in shared]
    pairs = []
    for column in columns:
        lefts, rights = (_named(side.visible, column) for side in (left, right))
        if len(lefts) != 1 or len(rights) != 1:
            clause = "NATURAL JOIN" if join.natural else "USING"
            message = f"{clause} column {column.name} must appear exactly once on each side of the join"
            raise SqlError("42703", message, column.location)
        pairs.append((lefts[0], rights[0]))
    return list(dict.fromkeys(pairs))


def _named(fields: Sequence[Field], column: ast.Column) -> list[Field]:
    name = spelling_of(column, (each.name for each in fields))
    return [each for each in fields if each.name == name]


def _merge_columns(joined: Relation, pairs: Sequence[FieldPair], join: ast.Join) -> Relation:
    """Let each common column appear once. PostgreSQL lists the common columns first."""
    merged = _merge_in_place(joined, pairs, join)
    if not pairs or not rules_of(join.dialect).lists_common_columns_first:
        return merged
    others = [each for each in joined.visible if not any(each in pair for pair in pairs)]
    common = {each.name: each for each in merged.fields if each not in merged.hidden and each not in others}
    return replace(merged, listed=(*(common[left.name] for left, _ in pairs), *others))


def _merge_in_place(joined: Relation, pairs: Sequence[FieldPair], join: ast.Join) -> Relation:
    """Let each common column appear once, in the place of its left field.

    In a RIGHT or FULL JOIN the left field may be padding, so a new field takes the value of the side that has one.
    """
    hidden = joined.hidden | {right for _, right in pairs}
    if join.kind not in ("right", "full") or not pairs:
        return replace(joined, hidden=hidden)
    site = Site("USING", join.table.location)
    values = []
    for pair in pairs:
        is_char = all(isinstance(each.declared, Char) for each in pair)  # Each side keeps the padding of its length.
        values.append(
            bind_call("coalesce", rules_of(join.dialect).unify(pair, site) if is_char else pair, site.location)
        )
    merged = {
        left: Field(left.name, value.type, value.nullable, declared=value.declared)
        for (left, _), value in zip(pairs, values, strict=True)
    }
    source = joined.root.fields
    root = plan.Project(joined.root, (*source, *values), (*source, *merged.values()))
    fields = (field for each in joined.fields for field in ((merged[each], each) if each in merged else (each,)))
    return Relation(root, joined.tables, tuple(fields), hidden | set(merged))


def table_scan(name: ast.TableName, tables: Tables, nullable: bool = False) -> plan.Scan:
    """Return a full scan of a table. Raises 42P01 if it does not exist."""
    table = tables[name.name]
    if table is None:
        raise SqlError("42P01", f"table {name.name} does not exist", name.location, UNKNOWN_TABLE_HINT)
    return plan.Scan(table, name.alias, plan.table_fields(table, name.alias, nullable), table.primary_index)


class FromPlanner:
    """The planner for one FROM clause. `primary_keys` maps the alias of each table to its key's column positions."""

    def __init__(self, context: PlanContext, scope: Scope, outer_scope: OuterScope | None) -> None:
        self._context = context
        self._scope = scope
        self._outer_scope = outer_scope
        self._table_count = 0
        self._never_all_null: set[str] = set()  # the tables with a marker or another column that is NOT NULL
        scope.padded_rows = context.padded_rows
        self.primary_keys: dict[str, tuple[int, ...]] = {}

    def build(self, first: ast.FromItem | None, joins: Sequence[ast.Join]) -> plan.Node:
        """Plan the items and add their columns to the scope. Without any item, the plan has one empty row."""
        if first is None:
            return plan.Values((), ((),))
        relation = self._joined(self._from_item(first, self._outer_scope), joins, self._outer_scope)
        _add_to_scope(self._scope, relation)
        return relation.root

    def _joined(self, left: Relation, joins: Sequence[ast.Join], before: OuterScope | None) -> Relation:
        """Plan a sequence of joins. `before` holds the columns that a lateral item sees besides those of `left`."""
        for join in joins:
            lateral = self._lateral_scope(left, before) if is_lateral(join.table) else None
            right = self._from_item(join.table, lateral or before, nullable=join.kind in ("left", "full"))
            for name in set(left.tables).intersection(right.tables):
                message = f"table name {name} appears more than once in FROM"
                raise SqlError(
                    "42701", message, join.table.location, "give one of them an alias, as in t AS u"
                ).for_postgres(state="42712")
            left = self._with_markers(_make_nullable(left)) if join.kind in ("right", "full") else left
            left = self._join(
                left, self._with_markers(right) if join.kind in ("left", "full") else right, join, lateral
            )
        return left

    def _with_markers(self, padded: Relation) -> Relation:
        """Add a marker to each table whose whole row the statement must tell from padding."""
        tables = [each for each in padded.tables if each in self._context.padded_rows - self._never_all_null]
        if not tables:
            return padded
        self._never_all_null.update(tables)
        markers, fields = tuple(RowMarker("*", Type.BOOLEAN, True, each) for each in tables), padded.root.fields
        root = plan.Project(padded.root, (*fields, *[Constant(True, Type.BOOLEAN)] * len(tables)), (*fields, *markers))
        return replace(padded, root=root, fields=padded.fields + markers)

    def _join_scope(self, outer: OuterScope | None, relation: Relation) -> QueryScope:
        scope = QueryScope(outer)
        _add_to_scope(scope, relation)
        scope.padded, scope.padded_rows = set(self._scope.padded), self._scope.padded_rows
        return scope

    def _lateral_scope(self, left: Relation, before: OuterScope | None) -> LateralScope:
        return LateralScope(self._context, self._join_scope(before, left), self._outer_scope)

    def _join(self, left: Relation, right: Relation, join: ast.Join, lateral: LateralScope | None) -> Relation:
        joined = Relation(
            plan.NO_ROWS, left.tables + right.tables, left.fields + right.fields, left.hidden | right.hidden
        )
        if left.listed or right.listed:
            joined = replace(joined, listed=(*left.visible, *right.visible))
        scope, location = self._join_scope(self._outer_scope, joined), join.table.location
        self._scope.padded.update(
            left.tables * (join.kind in ("right", "full")), right.tables * (join.kind in ("left", "full"))
        )
        scope.output_aliases = self._scope.output_aliases
        binder, pairs = ClauseBinder(self._context, scope), _common_columns(join, left, right)
        if join.condition is None:
            key = rules_of(join.dialect).equality_key
            condition = conjoin(*(bind_comparison("=", key(one), key(other), location) for one, other in pairs))
        else:
            condition = binder.bind_condition(join.condition)
        if lateral is not None and lateral.correlated:
            root: plan.Node = lateral.join(left.root, right.root, join, condition, binder.pending_applies)
        else:
            root = join_node(left.root, right.root, join, condition, binder)
        return _merge_columns(replace(joined, root=root), pairs, join)

    def _from_item(self, item: ast.FromItem, before: OuterScope | None, nullable: bool = False) -> Relation:
        """Plan an item of FROM, applying its aliases. `before` holds the columns that it sees if it is lateral."""
        if isinstance(item, ast.JoinedTable):
            inner = self._joined(self._from_item(item.source, before), item.joins, before)
            if not item.alias:
                return _make_nullable(inner) if nullable else inner
            for name in inner.tables:
                self.primary_keys.pop(name, None)
                self._never_all_null.discard(name)
                self._scope.sources.pop(name, None)
            return _aliased(inner.root, inner.visible, [each.name for each in inner.visible], item, nullable)
        self._table_count += 1
        if self._table_count > JOINS_MAX + 1:
            raise SqlError("54000", f"query has more than {JOINS_MAX} joins", item.location)
        if isinstance(item, ast.TableName):
            scan = table_scan(item, self._context.tables, nullable)
            self.primary_keys[item.alias] = scan.table.primary_key
            self._scope.sources[item.alias] = scan.table
            if any(each.not_null for each in scan.table.visible_columns):
                self._never_all_null.add(item.alias)
            return Relation(
                self._context.hide_rows(scan) if item.hides_rows else scan, (item.alias,), scan.visible_fields
            )
        if isinstance(item, ast.SystemTable):
            system = system_scan(item, self._context, nullable)
            if system.fields[0].name == "oid":
                self.primary_keys[item.alias] = (0,)
            return Relation(system, (item.alias,), system.fields)
        if isinstance(item, ast.WorkTable):
            table = next(each for each in reversed(self._context.work_tables) if each.name == item.name)
            fields = tuple(replace(each, table=item.alias) for each in table.fields)
            return Relation(replace(table, fields=fields), (item.alias,), fields)
        query = self._query(item, before if is_lateral(item) else self._outer_scope)
        return _aliased(query.root, query.root.fields, query.columns, item, nullable)

    def _query(self, item: ast.DerivedTable | ast.TableFunction, outer_scope: OuterScope | None) -> QueryPlan:
        if isinstance(item, ast.TableFunction):
            plan_function = plan_key_function if item.reads_keys else rules_of(item.call.dialect).plan_table_function
            return plan_function(self._context, item, outer_scope)
        if item.lateral:  # For the WITH queries that it reads, it is one level further in, like any other subquery.
            own_scope = OuterScope(self._context, QueryScope(outer_scope))
            query = self._query(replace(item, lateral=False), own_scope)
            return replace(query, root=own_scope.with_shared_queries(query.root))
        if item.is_cte and outer_scope is not None:
            outer_scope = None if item.levels_up is None else outer_scope.beyond(item.levels_up)
        if item.definition is not None:
            return plan_with_query(self._context, item, item.definition, outer_scope)
        return self._context.plan_query(self._context, item.query, outer_scope)


def _add_to_scope(scope: Scope, relation: Relation) -> None:
    if relation.listed:
        scope.listed = (*scope.fields, *relation.listed)
    scope.tables += relation.tables
    scope.fields += relation.fields
    scope.hidden |= relation.hidden


def _aliased(
    root: plan.Node,
    columns: Sequence[Field],
    names: Sequence[str],
    item: ast.DerivedTable | ast.TableFunction | ast.JoinedTable,
    nullable: bool,
) -> Relation:
    """Return `columns` of `root` as a table with the alias and the column aliases of `item`."""
    kind = type(columns[0]) if isinstance(item, ast.TableFunction) else Field
    fields = tuple(
        kind(name, each.type, nullable or each.nullable, item.alias, literal=each.literal, declared=each.declared)
        for name, each in zip(apply_column_aliases(item.columns, tuple(names), item.location), columns, strict=True)
    )
    return Relation(plan.Project(root, tuple(columns), fields), (item.alias,), fields)


def join_node(
    left: plan.Node, right: plan.Node, join: ast.Join, condition: Expression | None, binder: ClauseBinder
) -> plan.Node:
    """Return the plan of a join. A RIGHT JOIN becomes a LEFT JOIN with the sides swapped.

    Correlated subqueries in ON are evaluated above an inner join. In an outer join each is evaluated on one side, so it
    can refer only to that side.
    """
    if join.kind == "right":
        left, right = right, left
    if join.kind == "inner" and binder.pending_applies:
        return plan.with_filter(binder.attach_applies(plan.Join(left, right, "inner", None)), condition)
    for apply in binder.pending_applies:
        used = referenced_fields(*apply.arguments)
        if all(each in right.fields for each in used):
            right = replace(apply, source=right)
        elif all(each in left.fields for each in used):
            left = replace(apply, source=left)
        else:
            assert join.condition is not None, "a USING clause cannot contain subqueries"
            clause = f"ON of a {join.kind.upper()} JOIN if it refers to both sides"
            binder.reject_correlated(clause, join.condition.location)
    kind: plan.JoinKind = "inner" if join.kind == "inner" else "full" if join.kind == "full" else "left"
    return plan.Join(left, right, kind, condition)
