"""The table columns from which the columns of a result come. Drivers look them up in the catalog by these numbers."""

from collections.abc import Iterable
from dataclasses import replace

from argosy.sql.base.datatypes.builtin.fractions import Numeric
from argosy.sql.base.datatypes.definition import DataType
from argosy.sql.base.datatypes.pg_types import type_modifier
from argosy.sql.base.system.named_oid import FIRST_OBJECT_OID
from argosy.sql.base.types import Type, TypeInfo
from argosy.sql.executor.builder import compile_plan
from argosy.sql.executor.executable import Executable
from argosy.sql.expression.nodes import Constant, Expression, Field, Operation
from argosy.sql.planner import plan
from argosy.sql.storage.descriptors import Table

Origin = tuple[int, int]  # a table's OID and a column's number
COMPUTED = (0, 0)
Sources = dict[Field, tuple[Table, int]]


class TypesWithOrigins(tuple[TypeInfo, ...]):
    """The types of a result's columns, with the origin of each. Equal types can still differ in their `modifiers`."""

    origins: tuple[Origin, ...]
    modifiers: tuple[int, ...]
    precisions: list[DataType | None]  # as in `numeric_precisions`


def compile_with_origins(prepared: plan.PreparedPlan) -> Executable:
    """Compile a plan for a PostgreSQL session, whose `column_types` are then `TypesWithOrigins`."""
    compiled, root = compile_plan(prepared), prepared.root
    if not compiled.column_types:
        return compiled
    outputs: tuple[Expression, ...]
    if isinstance(root, plan.Write):
        assert root.returning is not None, "a write with result columns has RETURNING"
        own = (each for each in root.returning.fields if each not in root.returning.others)
        outputs, sources = root.returning.expressions, {each: (root.table, each.position) for each in own}
    else:
        outputs, sources = root.fields, _sources(root)
    types = TypesWithOrigins(compiled.column_types)
    types.origins = tuple(_origin(each, sources) for each in outputs)
    types.precisions = _precisions(outputs, root)
    types.modifiers = tuple(map(type_modifier, types))
    return replace(compiled, column_types=types)


def numeric_precisions(root: plan.Node) -> list[DataType | None]:
    """Return the NUMERIC(p, s) of the column or the cast that each output of a query passes on, or None."""
    return _precisions(root.fields, root)


def _precisions(outputs: tuple[Expression, ...], root: plan.Root) -> list[DataType | None]:
    known: dict[Expression, DataType | None] = {}

    def find(value: Expression) -> DataType | None:
        if isinstance(value, Field):
            return known.get(value, value.precision)
        if isinstance(value, Operation) and isinstance(value.variant, Numeric):
            return value.variant
        if isinstance(value, Operation):
            return common(_alternatives(value))
        return value.precision if isinstance(value, Constant) else None

    def common(values: Iterable[Expression]) -> DataType | None:
        found = set(map(find, values))
        return found.pop() if len(found) == 1 else None

    has_numeric = any(Type.NUMERIC in (each.type, each.type.element) for each in outputs)
    for node in reversed(list(plan.walk(root))) if has_numeric else ():
        if isinstance(node, (plan.Project, plan.GroupBy)):
            inputs = node.expressions if isinstance(node, plan.Project) else node.keys
            known |= dict(zip(node.fields, map(find, inputs), strict=False))
        elif isinstance(node, plan.SetOperation):
            for field, left, right in zip(node.fields, node.left.fields, node.right.fields, strict=False):
                known[field] = common((left, right))
        elif isinstance(node, plan.Values):
            known |= dict(zip(node.fields, map(common, zip(*node.rows, strict=True)), strict=False))
    return list(map(find, outputs))


def _alternatives(value: Operation) -> tuple[Expression, ...]:
    """Return the arguments of which an operation passes one on."""
    match value.name, value.arguments:
        case "case", (Operation("=", (tested, _)), Constant(None), result) if tested == result:  # NULLIF
            return (result,)
        case "case", arguments:
            return *arguments[1::2], arguments[-1]
    return value.arguments if value.name in ("coalesce", "least_value", "greatest_value") else ()


def _sources(root: plan.Node) -> Sources:
    """Return the column of each field in a plan that only passes one on."""
    sources: Sources = {}
    for node in reversed(list(plan.walk(root))):
        if isinstance(node, plan.Scan):
            sources |= {each: (node.table, each.position) for each in node.fields}
        elif isinstance(node, (plan.Project, plan.GroupBy)):
            inputs = node.expressions if isinstance(node, plan.Project) else node.keys
            pairs = zip(node.fields, map(_unpadded, inputs), strict=False)
            sources |= {field: sources[each] for field, each in pairs if isinstance(each, Field) and each in sources}
    return sources


def _unpadded(value: Expression) -> Expression:
    return value.arguments[0] if isinstance(value, Operation) and value.name.startswith("pad_") else value


def _origin(output: Expression, sources: Sources) -> Origin:
    field = _unpadded(output)
    if not isinstance(field, Field) or field not in sources:
        return COMPUTED
    table, position = sources[field]
    # A driver would assume that a NOT NULL column has no NULL, although an outer join pads it.
    is_padded = output.nullable and table.columns[position].not_null
    return COMPUTED if is_padded else (FIRST_OBJECT_OID + table.id, position + 1)
