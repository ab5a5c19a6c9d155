"""Planning of window functions.

One projection computes every value that the windows need. Each distinct combination of PARTITION BY and ORDER BY then
gets a sort and a Window node, which appends the results of its calls.
"""

from collections import defaultdict
from collections.abc import Callable, Iterator, Sequence
from dataclasses import replace
from itertools import count

from argosy.sql.base.datatypes.builtin.integers import INT4
from argosy.sql.base.errors import SqlError
from argosy.sql.base.types import NUMBER_TYPES, Type, TypeInfo
from argosy.sql.expression import nodes
from argosy.sql.expression.nodes import Constant, Expression, Field
from argosy.sql.functions.windows import WINDOW_FUNCTIONS
from argosy.sql.parser import ast
from argosy.sql.planner import plan
from argosy.sql.planner.binder import Scope
from argosy.sql.planner.binding.coercion import assignment_cast, cast, sort_value, unknown_as_text
from argosy.sql.planner.binding.rules import rules_of
from argosy.sql.planner.context import PlanContext
from argosy.sql.planner.query.aggregates import AggregateBinder
from argosy.sql.planner.query.outputs import output_field
from argosy.sql.planner.subquery import ClauseBinder

WindowKey = tuple[tuple[Field, ...], tuple[plan.SortKey, ...]]
DEFAULT_FRAME = ast.Frame("range", ast.FrameBound(-1), ast.FrameBound(0))


class WindowPlanner:
    """A collector of the window calls of one SELECT, whose WINDOW clause is `definitions`.

    `bind_value` binds the expressions inside a call. `inputs` maps each of them to the field that will hold it, and
    `results` lists the fields of the calls. A call is accepted only while `allowed` is set. With `repeats_volatile`,
    each aggregate evaluates a volatile argument for itself.
    """

    def __init__(
        self,
        context: PlanContext,
        definitions: Sequence[tuple[str, ast.Window]],
        bind_value: Callable[[ast.Expression], Expression],
    ) -> None:
        self._context = context
        self._bind_value = bind_value
        self._windows: dict[WindowKey, dict[plan.WindowCall, Field]] = {}
        self._keys: set[Field] = set()  # the fields by which any window partitions or sorts
        self._named: dict[str, ast.Window] = {}
        self._copy_numbers: dict[Expression, Iterator[int]] = defaultdict(count)
        self.inputs: dict[Expression, Field] = {}
        self.results: list[Field] = []
        self.allowed = True
        self.repeats_volatile = False
        for name, window in definitions:
            if name in self._named:
                raise SqlError("42P20", f"window {name} is defined more than once", window.location)
            self._named[name] = self._resolve(window)

    def bind(self, node: ast.Expression) -> Expression | None:
        """Register a window call and return its result. Returns None for any other node."""
        if isinstance(node, ast.Call) and node.name in WINDOW_FUNCTIONS:
            hint = f"write {node.name}(…) OVER (ORDER BY …)"
            raise SqlError("42809", f"window function {node.name} requires OVER", node.location, hint)
        if not isinstance(node, ast.WindowCall) or not self.allowed:
            return None
        self.allowed = False
        window = self._resolve(node.window)
        equality_key = rules_of(node.call.dialect).equality_key
        partition = tuple(self._input(equality_key(self._bind_value(each))) for each in window.partition_by)
        keys = [sort_value(self._bind_value(each.expression), each) for each in window.order_by]
        order = tuple(
            plan.SortKey(self._input(key), each.descending, each.nulls_first)
            for key, each in zip(keys, window.order_by, strict=True)
        )
        frame = self._bind_frame(window, keys)
        if node.call.name in WINDOW_FUNCTIONS:
            call, field = self._bind_call(node.call, frame)
            calls = {call: field}
            result: Expression = field
        else:
            calls, result = self._bind_aggregate(node.call, frame)
        self.allowed = True
        self._keys.update(partition, [each.field for each in order])
        known = self._windows.setdefault((partition, order), {})
        fields: dict[Expression, Field] = {each: known.setdefault(call, each) for call, each in calls.items()}
        self.results += fields.values()
        return nodes.substitute(result, fields.get)

    def as_key(self, output: Expression) -> Expression:
        """Return the field of a volatile output if a window partitions or sorts by it, or else the output."""
        field = self.inputs.get(output) if nodes.is_volatile(output) else None
        if field not in self._keys:
            return output
        assert field is not None, "a key of a window is a field"
        self.results.append(field)
        return field

    def attach(self, source: plan.Node, rebind: Callable[[Expression], Expression]) -> plan.Node:
        """Return `source` with the results of all calls. `rebind` rewrites each input over the fields of `source`."""
        if not self._windows:
            return source
        fields = source.fields
        source = plan.Project(source, (*fields, *map(rebind, self.inputs)), (*fields, *self.inputs.values()))
        for (partition, order), calls in reversed(self._windows.items()):  # The first window orders the output.
            keys = (*(plan.SortKey(each, False, True) for each in partition), *order)
            sorted_rows = plan.Sort(source, keys) if keys else source
            source = plan.Window(sorted_rows, partition, order, tuple(calls), tuple(calls.values()))
        return source

    def _input(self, expression: Expression) -> Field:
        return self.inputs.setdefault(expression, output_field(expression, str(expression)))

    def _resolve(self, window: ast.Window) -> ast.Window:
        """Merge a window with the named one that it builds on. Raises 42704 or 42P20."""
        if not window.base:
            return window
        base = self._named.get(window.base)
        if base is None:
            hint = f"define it with WINDOW {window.base} AS (…)"
            raise SqlError("42704", f"window {window.base} does not exist", window.location, hint)
        if (
            window.partition_by
            or (window.order_by and base.order_by)
            or (base.frame and (window.order_by or window.frame))
        ):
            message = f"cannot override the PARTITION BY, ORDER BY or frame of window {window.base}"
            raise SqlError("42P20", message, window.location)
        return replace(base, order_by=window.order_by or base.order_by, frame=window.frame or base.frame)

    def _bind_frame(self, window: ast.Window, keys: Sequence[Expression]) -> plan.Frame:
        frame = window.frame or DEFAULT_FRAME
        start, end = (each.direction * (2 if each.offset is None else 1) for each in (frame.start, frame.end))
        if start > end or start == 2 or end == -2:
            raise SqlError("42P20", "a window frame cannot end before it starts", window.location)
        bounds = (self._bind_bound(each, frame.unit, window, keys) for each in (frame.start, frame.end))
        return plan.Frame(frame.unit, next(bounds), next(bounds), frame.exclude)

    def _bind_bound(
        self, bound: ast.FrameBound, unit: str, window: ast.Window, keys: Sequence[Expression]
    ) -> plan.FrameBound:
        if bound.offset is None:
            return plan.FrameBound(bound.direction)
        offset, location = self._bind_value(bound.offset), window.location
        if nodes.referenced_fields(offset) or nodes.is_volatile(offset):
            raise SqlError("42P10", "the offset of a window frame must be the same for all rows", location)
        if unit != "range":
            return plan.FrameBound(bound.direction, self._integer(offset, unit.upper(), location))
        if len(keys) != 1:
            raise SqlError("42P20", "RANGE with an offset requires exactly one ORDER BY expression", location)
        if nodes.is_volatile(keys[0]):
            message = "RANGE with an offset is not supported if ORDER BY is volatile"
            raise SqlError("0A000", message, location, "compute the sort key in a subquery")
        if offset.type is Type.UNKNOWN:
            offset = cast(offset, keys[0].type if keys[0].type in NUMBER_TYPES else Type.INTERVAL, location)
        operator = "+" if (bound.direction > 0) is not window.order_by[0].descending else "-"
        rules = rules_of(window.order_by[0].dialect)
        key, limit = rules.range_bound(keys[0], offset, self._context.site(operator, location))
        return plan.FrameBound(bound.direction, self._input(limit), self._input(key))

    def _integer(self, value: Expression, context: str, location: int) -> Field:
        return self._input(assignment_cast(value, Type.INTEGER, context, location))

    def _bind_call(self, call: ast.Call, frame: plan.Frame) -> tuple[plan.WindowCall, Field]:
        name = call.name
        results = {len(types): result for types, result in WINDOW_FUNCTIONS[name].signatures[call.dialect]}
        if len(call.arguments) not in results:
            raise SqlError("42883", f"wrong number of arguments for window function {name}", call.location)
        if call != ast.Call(name, call.arguments, call.location, dialect=call.dialect):
            raise SqlError(
                "42809", f"{name} is not an aggregate function, and takes only plain arguments", call.location
            )
        values = [self._bind_value(each) for each in call.arguments]
        rules, site = rules_of(call.dialect), self._context.site(name, call.location)
        if not values:
            return plan.WindowCall(name, (), frame), Field(name, results[0].info.type, False)
        if (position := int(name != "ntile")) < len(values):
            values[position] = rules.assign(values[position], TypeInfo(Type.INTEGER, True, INT4), site)
        if name == "ntile":
            arguments = [self._integer(values[0], name, call.location)]
        elif name in ("lag", "lead"):
            value, offset, default = values + [Constant(1, Type.INTEGER), Constant(None, Type.NULL)][len(values) - 1 :]
            value, default = rules.unify((value, default), site)
            arguments = [self._input(value), self._integer(offset, name, call.location), self._input(default)]
        else:
            arguments = [
                self._input(unknown_as_text(values[0])),
                *(self._integer(each, name, call.location) for each in values[1:]),
            ]
        typed = arguments[2] if arguments[0].type is Type.NULL and len(arguments) == 3 else arguments[0]
        return plan.WindowCall(name, tuple(arguments), frame), Field(
            name,
            typed.type,
            True,
            declared=INT4 if rules.keeps_declared_types and name == "ntile" else typed.declared,
        )

    def _bind_aggregate(self, call: ast.Call, frame: plan.Frame) -> tuple[dict[plan.WindowCall, Field], Expression]:
        """Return the window calls that an aggregate needs, and its result as an expression over their fields."""

        def bind_argument(node: ast.Expression) -> Expression:
            value = self._bind_value(node)
            if self.repeats_volatile and nodes.is_volatile(value) and not call.order_by:
                copies = (nodes.distinct_copy(value, number) for number in self._copy_numbers[value])
                value = next(each for each in copies if each not in self.inputs)
            return self._input(value) if nodes.referenced_fields(value) or nodes.is_volatile(value) else value

        binder = AggregateBinder(ClauseBinder(self._context, Scope(), bind_argument))
        if (result := binder.bind(call)) is None:
            hint = "use an aggregate function, or one of " + ", ".join(WINDOW_FUNCTIONS)
            raise SqlError("42809", f"{call.name[:60]} is not a window function", call.location, hint)
        return {plan.WindowCall(call.name, (), frame, each): field for each, field in binder.aggregates.items()}, result
