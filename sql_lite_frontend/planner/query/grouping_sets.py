"""Planning of GROUPING SETS, ROLLUP and CUBE, as the union of one aggregation for each set."""

from collections.abc import Callable, Mapping, Sequence
from dataclasses import replace

from argosy.sql.base.datatypes.builtin.integers import INT4
from argosy.sql.base.errors import SqlError
from argosy.sql.base.types import Type
from argosy.sql.expression.nodes import Constant, Expression, Field, Operation
from argosy.sql.parser import ast
from argosy.sql.planner import effects, plan
from argosy.sql.planner.binding.rules import DialectRules
from argosy.sql.planner.context import PlanContext
lazy from argosy.sql.planner.query.equal_values import by_equality
lazy from argosy.sql.planner.query.set_operations import balanced_union


class GroupingSets:
    """The grouping sets of one SELECT. `calls` maps the arguments of each GROUPING call to the field of its result."""

    def __init__(
        self, context: PlanContext, keys: Mapping[Expression, Field], bind_key: Callable[[ast.Expression], Expression]
    ) -> None:
        self._context = context
        self._keys = keys
        self._bind_key = bind_key
        self.calls: dict[tuple[Expression, ...], Field] = {}

    def bind(self, node: ast.Expression) -> Expression | None:
        """Register a GROUPING call and return its result field. Returns None for any other node."""
        if type(node) is not ast.Call or node.name != ast.GROUPING:
            return None
        arguments = tuple(map(self._bind_key, node.arguments))
        if len(arguments) > 31:
            raise SqlError("54000", "GROUPING must have fewer than 32 arguments", node.location)
        if not all(each in self._keys for each in arguments):
            raise SqlError("42803", "the arguments of GROUPING must be keys of GROUP BY", node.location)
        return self.calls.setdefault(arguments, Field("grouping", Type.INTEGER, False, declared=INT4))

    def expand(self, full: plan.GroupBy, sets: Sequence[Sequence[Expression]], rules: DialectRules) -> plan.Node:
        """Return the rows of all sets, with the fields of `full` and then those of the GROUPING calls."""
        fields = (*full.fields, *self.calls.values())
        if len(sets) == 1 or not effects.has_effect(full):
            union = balanced_union([self._aggregate(full, {}, each, fields, rules) for each in sets])
            return plan.Project(union, union.fields, fields)
        # All sets must see the same rows, so the input is computed once and kept.
        values = (*full.keys, *(each.argument for each in full.aggregates if each.argument is not None))
        inputs = tuple(Field("input", each.type, each.nullable) for each in values)
        holder, arguments = Field("grouped rows", Type.NULL, False), iter(inputs[len(full.keys) :])
        position = self._context.new_parameter(holder, holder.name).position
        aggregates = tuple(replace(each, argument=each.argument and next(arguments)) for each in full.aggregates)
        kept = replace(full, source=plan.WorkTable(holder.name, position, inputs), aggregates=aggregates)
        key_inputs = dict(zip(full.keys, inputs, strict=False))
        union = balanced_union([self._aggregate(kept, key_inputs, each, fields, rules) for each in sets])
        rows = plan.Apply(plan.Values((), ((),)), "rows", plan.Project(full.source, values, inputs), (), (), holder)
        return plan.Project(plan.Lateral(rows, union, (holder,), (position,), False), union.fields, fields)

    def _aggregate(
        self,
        full: plan.GroupBy,
        inputs: Mapping[Expression, Field],
        keys: Sequence[Expression],
        fields: Sequence[Field],
        rules: DialectRules,
    ) -> plan.Project:
        """Return the groups of one set, with NULL for each key that it omits. `inputs` has the precomputed keys."""
        own = {each: replace(self._keys[each]) for each in keys}
        results = tuple(replace(each) for each in full.fields[len(full.keys) :])
        groups = replace(full, keys=tuple(inputs.get(each, each) for each in own), fields=(*own.values(), *results))
        masks = (sum((key not in own) << bit for bit, key in enumerate(reversed(each))) for each in self.calls)
        cells = (
            *(own.get(each) or Constant(None, each.type) for each in full.keys),
            *results,
            *(Constant(each, Type.INTEGER) for each in masks),
        )
        return plan.Project(by_equality(groups, rules), cells, tuple(replace(each) for each in fields))


def with_nullable_keys(expression: Expression) -> Expression:
    """Mark each operation on a nullable value as nullable. It was bound for keys that no set had replaced by NULL."""
    if not isinstance(expression, Operation):
        return expression
    arguments = tuple(map(with_nullable_keys, expression.arguments))
    return replace(expression, arguments=arguments, nullable=any(each.nullable for each in (expression, *arguments)))
