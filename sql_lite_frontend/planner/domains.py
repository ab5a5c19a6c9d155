"""The enforcement of the constraints of domains, also on the elements of arrays and the fields of composite values."""

from collections.abc import Callable
from functools import lru_cache

from argosy.sql.base.datatypes.builtin.fractions import value_type
from argosy.sql.base.datatypes.definition import DataType
from argosy.sql.base.datatypes.user_types import Composite, Domain, base_type
from argosy.sql.base.errors import SqlError
from argosy.sql.base.rows import Value
from argosy.sql.base.system.qualified import bare_name
from argosy.sql.base.types import Type, Typed
from argosy.sql.expression.compiler import compile_projection
from argosy.sql.expression.nodes import Expression, Field, Operation
from argosy.sql.planner.stored.expressions import parse_stored_expression, row_binder

Validator = Callable[[Value], None]


def bind_domain_check(domain: Domain, text: str) -> tuple[Field, Expression]:
    """Return the field that stands for VALUE, and the condition of a stored CHECK."""
    value = Field("value", domain.storage, True, declared=value_type(base_type(domain.base)).declared)
    return value, row_binder((value,)).bind_condition(parse_stored_expression(text))


@lru_cache(256)
def validator(storage: Type, declared: DataType | None) -> Validator | None:
    """Return a function that raises 23502 or 23514 for an invalid value, or None if all values are valid."""
    if not isinstance(declared, (Domain, Composite)):
        return None
    if storage is not declared.storage:
        return _for_elements(validator(declared.storage, declared))
    if isinstance(declared, Domain):
        return _for_domain(declared)
    fields = [(at, check) for at, each in enumerate(declared.members) if (check := validator(each.type, each.declared))]

    def validate(row: Value) -> None:
        for position, check in fields if row is not None else ():
            check(row[position])

    return validate if fields else None


def _for_elements(check: Validator | None) -> Validator | None:
    if check is None:
        return None

    def validate(array: Value) -> None:
        for each in array.items if array is not None else ():
            check(each)

    return validate


def _for_domain(domain: Domain) -> Validator | None:
    inner, tests = validator(domain.base.type, domain.base.declared), []
    for name, text in sorted(domain.checks):
        field, condition = bind_domain_check(domain, text)
        tests.append((name, compile_projection((condition,), (field,))))

    def validate(value: Value) -> None:
        if value is None and domain.not_null:
            raise SqlError("23502", f"domain {bare_name(domain.name)} does not allow null values")
        if inner is not None:
            inner(value)
        for name, test in tests:
            if test([(value,)], ())[0][0] is False:
                message = f'value for domain {bare_name(domain.name)} violates check constraint "{name}"'
                raise SqlError("23514", message).for_postgres(constraint=name)

    return validate if inner or tests or domain.not_null else None


def within_domains(value: Expression, target: Typed) -> Expression:
    """Return a value of the base type of `target`, with the checks of all domains in that type."""
    if not isinstance(target.declared, (Domain, Composite)) or not (
        validate := validator(target.type, target.declared)
    ):
        return value

    def checked(same: Value) -> Value:
        validate(same)
        return same

    name = f"check {target.declared}"
    return Operation(name, (value,), value.type, value.nullable, checked, strict=False, declared=value.declared)
