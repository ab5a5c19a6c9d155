"""The look-up of PostgreSQL's casts: those that types define, and those through text. Modifiers apply afterwards."""

from collections.abc import Callable
from datetime import UTC, tzinfo
from functools import lru_cache, partial

from argosy.sql.base.datatypes.builtin.records import RECORD, RowValue
from argosy.sql.base.datatypes.builtin.text import STRINGS
from argosy.sql.base.datatypes.definition import Conversion, Mode
from argosy.sql.base.datatypes.pg_types import OID_TYPES, PgType, data_type, pg_type_of
from argosy.sql.base.datatypes.registry import REGISTERED_TYPES
from argosy.sql.base.datatypes.user_types import Composite, composite_of, depends_on_zone, map_fields
from argosy.sql.base.rows import Value
from argosy.sql.base.types import Typed

_CONVERSIONS = {names: each for kind in REGISTERED_TYPES for names, each in kind.conversions().items()}


def _between_records(source: Composite | None, target: Composite | None) -> Conversion | None:
    """Return the cast that converts each field. Two different named types have none."""
    if source is None or target is None:
        return Conversion(Mode.IMPLICIT) if target is None else None
    if len(source.members) != len(target.members) or (source.id and target.id and source.id != target.id):
        return None
    pairs = zip(source.members, target.members, strict=True)
    casts = list(filter(None, (find_conversion(pg_type_of(old), pg_type_of(new)) for old, new in pairs)))
    if len(casts) < len(source.members):
        return None
    fits = [data_type(each).postgres_fit() for each in target.members]

    def convert(zone: tzinfo, value: RowValue) -> RowValue:
        functions = [partial(each.function, zone) if each.function and each.zoned else each.function for each in casts]
        return map_fields(fits, map_fields(functions, value))

    mode, zoned = max((each.mode for each in casts), default=Mode.IMPLICIT), any(each.zoned for each in casts)
    return Conversion(mode, convert if zoned else partial(convert, UTC), zoned)


def _to_string(source: PgType, target: PgType) -> Conversion:
    fit = data_type(target.info).postgres_fit()
    if source.name in STRINGS:
        return Conversion(Mode.ASSIGNMENT if source.name == "name" and target.name != "text" else Mode.IMPLICIT, fit)
    finish, kind = fit or str, data_type(source.info)
    if depends_on_zone(source.info):
        return Conversion(Mode.ASSIGNMENT, lambda zone, value: finish(kind.writer(zone)(value)), True)
    write = kind.writer()
    return Conversion(Mode.ASSIGNMENT, write if fit is None else lambda value: finish(write(value)))


def from_string(target: Typed) -> Conversion:
    """Return the cast that reads text."""
    kind = data_type(target)
    if depends_on_zone(target):
        return Conversion(Mode.EXPLICIT, lambda zone, text: kind.reader(zone)(text), True)
    return Conversion(Mode.EXPLICIT, kind.reader())


def over_elements(function: Callable[..., Value]) -> Callable[..., Value]:
    """Return a function that applies `function` to the elements of its last argument, which is an array."""
    return lambda *arguments: arguments[-1].map(partial(function, *arguments[:-1]))


@lru_cache(1024)
def find_conversion(source: PgType, target: PgType) -> Conversion | None:
    """Return the cast between two types, or None if there is none. Casts to the reg* types yield plain OIDs."""
    if source is target:
        return Conversion(Mode.IMPLICIT)
    if source.type is RECORD and target.type is RECORD:
        return _between_records(composite_of(source.info), composite_of(target.info))
    if source in OID_TYPES and target in OID_TYPES:
        return Conversion(Mode.IMPLICIT, int)
    if target.name == "regclass" and source.name in ("text", "varchar"):
        return from_string(target.info)._replace(mode=Mode.IMPLICIT)
    names = ("oid" if source in OID_TYPES else source.name, "oid" if target in OID_TYPES else target.name)
    if names in _CONVERSIONS:
        return _CONVERSIONS[names]
    if source.element and target.element:
        each = find_conversion(source.element, target.element)
        return each and each._replace(function=each.function and over_elements(each.function))
    if target.name in STRINGS:
        return _to_string(source, target)
    return from_string(target.info) if source.name in STRINGS else None


def is_implicit(source: PgType, target: PgType) -> bool:
    """Return whether a value of type `source` can be used where `target` is expected."""
    conversion = find_conversion(source, target) if target.type else None
    return conversion is not None and conversion.mode is Mode.IMPLICIT
