"""The names of regclass values. A row stores only the OID, so each use of a column looks up the present name."""

from functools import partial

from argosy.node.base.records import Record
from argosy.sql.base.arrays import elementwise
from argosy.sql.base.datatypes.user_types import composite_of, has_regclass, map_fields
from argosy.sql.base.errors import SqlError
from argosy.sql.base.rows import Value
from argosy.sql.base.types import JSON_TYPES, Type, Typed, TypeInfo
from argosy.sql.expression.nodes import Expression, Operation, walk
from argosy.sql.functions.environment import Environment
from argosy.sql.planner.binding.clock import EnvironmentSource
from argosy.sql.planner.binding.session import call_system_function
from argosy.sql.planner.binding.site import Site


class _Namer(Record):
    """A function that gives names to the regclass parts of a value."""

    kind: Typed

    def __call__(self, environment: Environment, value: Value) -> Value:
        if not has_regclass(self.kind.declared):
            return value
        if row := composite_of(self.kind):
            fields = [partial(_Namer(each), environment) for each in row.members]
            return elementwise(partial(map_fields, fields), self.kind.type)(value)
        return elementwise(partial(call_system_function, "regclass", 1, environment), self.kind.type)(value)


def with_relation_names(value: Expression, source: EnvironmentSource | None) -> Expression:
    """Return a column or a variable whose regclass parts have names. Those of an immutable expression get none."""
    if source is None or not has_regclass(value.declared):
        return value
    arguments = Site("regclass", source=source).environment(session=True), without_relation_names(value)
    namer = _Namer(TypeInfo(value.type, True, value.declared))
    return Operation("relation_names", arguments, value.type, value.nullable, namer, declared=value.declared)


def without_relation_names(value: Expression) -> Expression:
    """Undo `with_relation_names` for a comparison or a group key, which must show the plain column."""
    return value.arguments[1] if isinstance(value, Operation) and isinstance(value.function, _Namer) else value


def require_no_relation_names(value: Expression, location: int) -> None:
    """Raise 42P17 if an expression that must be immutable writes a regclass value as text."""
    for part in walk(value):
        is_text = (part.type.element or part.type) in (Type.TEXT, *JSON_TYPES)
        if is_text and isinstance(part, Operation) and any(has_regclass(each.declared) for each in part.arguments):
            message = "the name of a relation can change, so a constraint or an index cannot use it"
            raise SqlError("42P17", message, location, "cast the value to oid")
