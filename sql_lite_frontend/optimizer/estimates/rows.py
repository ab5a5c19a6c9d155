"""The rows that each kind of plan node produces. Inside a correlated subquery, they are those of one run."""

from collections.abc import Iterable
from typing import NamedTuple

from argosy.sql.base.rows import Value
from argosy.sql.base.types import Type
from argosy.sql.expression.nodes import Constant, Expression, conjoin, split_conjuncts
from argosy.sql.optimizer.estimates.knowledge import Knowledge
from argosy.sql.optimizer.estimates.selectivity import EQUALITY, LIST_VALUES, Column, Columns, Selectivity, clamp
from argosy.sql.optimizer.filter_pushdown import fold
from argosy.sql.planner import plan
from argosy.sql.storage.statistics.model import ColumnStatistics
lazy from argosy.sql.optimizer.conditions import fixed_values, split_join_keys
lazy from argosy.sql.optimizer.inverted import inverted_lookups, lookup_share
lazy from argosy.sql.planner.stored.indexes import bind_index_expressions

UNKNOWN_ROWS = 100.0  # of a series, a recursive query or a LIMIT
SYSTEM_ROWS = 1_000.0
SYSTEM_ROWS_PER_KEY = 5.0


class Profile(NamedTuple):
    """The estimates for the output of a node."""

    rows: float
    columns: Columns


class Estimator:
    """The estimates for the nodes of one statement, before or after the choice of their methods."""

    def __init__(self, knowledge: Knowledge) -> None:
        self.knowledge = knowledge
        # Both are keyed by `id`, and hold the object so that its ID is not used again.
        self._profiles: dict[int, tuple[plan.Node, Profile]] = {}
        self._tables: dict[int, tuple[object, Profile]] = {}

    def add_subquery(self, subquery: plan.InitPlan) -> None:
        """Note the rows of an uncorrelated subquery for the nodes that use its result."""
        query = subquery.query
        self.knowledge.subquery_rows[subquery.position] = self.rows(
            query.source if isinstance(query, plan.Write) else query
        )

    def rows(self, node: plan.Node) -> float:
        """Return the number of rows, which is at least 1."""
        return self.profile(node).rows

    def groups(self, node: plan.Node, keys: Iterable[Expression]) -> float:
        """Return the number of different values that `keys` have in the rows of a node."""
        return min(self.rows(node), self.over(self.profile(node).columns).distinct(keys))

    def over(self, columns: Columns) -> Selectivity:
        """Return the estimates for conditions on `columns`."""
        return Selectivity(columns, self.knowledge)

    def profile(self, node: plan.Node) -> Profile:
        """Return the estimates for a node. A field of which nothing is known has another value in each row."""
        if id(node) not in self._profiles:
            rows, columns = self._derive(node)
            rows = clamp(rows)
            unknown = Column(distinct=rows, null_share=EQUALITY, origin=id(node), origin_rows=rows)
            self._profiles[id(node)] = node, Profile(rows, {**dict.fromkeys(node.fields, unknown), **columns})
        return self._profiles[id(node)][1]

    def table(self, scan: plan.Scan) -> Profile:
        """Return the estimates for all rows of a scan's table."""
        fields = scan.all_fields
        if id(fields) in self._tables:
            return self._tables[id(fields)][1]
        table = scan.table
        statistics = self.knowledge.table(table)
        rows = clamp(statistics.rows)
        unique = {fields[each.columns[0]] for each in table.readable_indexes if each.is_unique_prefix(1)}
        known: dict[Expression, ColumnStatistics | None] = {}
        for index in (each for each in table.indexes if each.expressions and not each.method and not each.predicate):
            for number, expression in enumerate(bind_index_expressions(index, fields)):
                known[fold(expression)] = statistics.expressions.get((index.id, number))
        known.update(
            (field, statistics.columns.get(each.id)) for field, each in zip(fields, table.columns, strict=True)
        )
        columns = {}
        for operand, each in known.items():
            null_share = each.null_share if each else EQUALITY * operand.nullable
            distinct = each.distinct if each else 2.0 if operand.type is Type.BOOLEAN else 1 / EQUALITY
            distinct = rows * (1 - null_share) if operand in unique else distinct
            columns[operand] = Column(clamp(distinct), null_share, id(fields), rows, each)
        self._tables[id(fields)] = fields, Profile(rows, columns)
        return Profile(rows, columns)

    def found_by(self, lookup: plan.InvertedLookup, scan: plan.Scan) -> float:
        """Return the number of rows that a search of a GIN index finds."""
        statistics = self.knowledge.table(scan.table)
        operands = [each.operand for each in lookup.tests]

        def rows(*values: Value) -> float:
            known = {each: Constant(value, each.type) for each, value in zip(operands, values, strict=False)}
            return clamp(statistics.rows * lookup_share(lookup, statistics, known.get))

        return self.knowledge.measure(lookup, operands, rows) or rows()

    def row_count(self, count: Expression | None, absent: float) -> float:
        """Return the value of a LIMIT or an OFFSET, or `absent` if there is none."""
        if count is None:
            return absent
        rows = self.knowledge.measure(absent, (fold(count),), lambda value: absent if value is None else max(0, value))
        return UNKNOWN_ROWS if rows is None else rows

    def _derive(self, node: plan.Node) -> Profile:
        match node:
            case plan.Scan():
                return self._scan(node)
            case plan.Join():
                return self._join(node)
            case plan.SetOperation():
                return Profile(self.rows(node.left) + (self.rows(node.right) if node.operator == "union" else 0), {})
            case plan.Recursive():
                return Profile(max(self.rows(node.left), UNKNOWN_ROWS), {})
            case plan.Values():
                return Profile(len(node.rows), {})
            case plan.SystemScan():
                column = Column(SYSTEM_ROWS, EQUALITY, id(node), SYSTEM_ROWS)
                return Profile(SYSTEM_ROWS_PER_KEY if node.keys else SYSTEM_ROWS, dict.fromkeys(node.fields, column))
            case plan.WorkTable():
                return Profile(self.knowledge.subquery_rows.get(node.position, LIST_VALUES), {})
            case plan.Series():
                operands = (node.start, node.stop, node.step)
                rows = self.knowledge.measure(range, operands, lambda start, stop, step: int((stop - start) / step) + 1)
                return Profile(UNKNOWN_ROWS if rows is None else rows, {})
        return self._over_source(node, self.profile(node.source))

    def _over_source(self, node: plan.Unary | plan.Correlated, source: Profile) -> Profile:
        rows = source.rows
        match node:
            case plan.Filter():
                return self._filtered(source, node.condition)
            case plan.Project():
                return Profile(rows, self._renamed(node, node.expressions))
            case plan.GroupBy():
                return Profile(self.groups(node.source, node.keys), self._renamed(node, node.keys))
            case plan.Lateral():
                query = self.profile(node.query)
                return Profile(rows * query.rows, {**source.columns, **query.columns})
            case plan.Distinct():
                rows = self.groups(node.source, node.fields)
            case plan.DistinctOn():
                rows = self.groups(node.source, node.keys)
            case plan.Materialize():
                rows /= self.groups(node.source, node.keys)
            case plan.Limit():
                rows = min(rows - self.row_count(node.offset, absent=0), self.row_count(node.limit, absent=rows))
            case plan.ProjectSet(calls=(call,)) if call.reads_keys:
                rows *= UNKNOWN_ROWS
            case plan.ProjectSet():
                rows *= max(map(self.over({}).size_of, node.arguments), default=LIST_VALUES)
        return Profile(rows, source.columns)

    def _filtered(self, source: Profile, condition: Expression | None) -> Profile:
        conjuncts = split_conjuncts(condition)
        selectivity = self.over(source.columns)
        return Profile(source.rows * selectivity.of_all(conjuncts), selectivity.narrowed(conjuncts))

    def _scan(self, scan: plan.Scan) -> Profile:
        condition = scan.original_condition or scan.condition
        table = self.table(scan)
        if scan.has_unique_key(fixed := fixed_values(condition)):
            single = {each: table.columns[each]._replace(distinct=1.0) for each in fixed if each in table.columns}
            return Profile(1.0, {**table.columns, **single})
        lookups = inverted_lookups(scan)
        searched = [conjunct for each in lookups for conjunct in each.conjuncts]
        rows = min((self.found_by(each, scan) for each in lookups), default=table.rows)
        others = conjoin(*(each for each in split_conjuncts(condition) if each not in searched))
        return self._filtered(table._replace(rows=rows), others)

    def _renamed(self, node: plan.Project | plan.GroupBy, values: Iterable[Expression]) -> Columns:
        rows, columns = self.profile(node.source)
        return {
            field: columns.get(value) or Column(self.groups(node.source, (value,)), EQUALITY, id(node), rows)
            for field, value in zip(node.fields, values, strict=False)
        }

    def _join(self, node: plan.Join) -> Profile:
        left = self.profile(node.left)
        right = self.profile(node.right)
        columns = {**left.columns, **right.columns}
        pairs, residual = split_join_keys(split_conjuncts(node.condition), node.right)
        pairs += zip(node.left_keys, node.right_keys, strict=True)
        size = self.over(columns).join(pairs, residual, right.rows)
        if node.outer:
            columns.update(padded(right.columns, size.unmatched))
        return Profile(max(left.rows * size.growth(node.kind), right.rows * node.full), columns)


def padded(columns: Columns, share: float) -> Columns:
    """Return the columns of the right side of an outer join that pads `share` of its rows with NULLs."""
    return {key: each._replace(null_share=max(each.null_share, share)) for key, each in columns.items()}
