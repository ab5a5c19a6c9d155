"""The casts from text whose result depends on the order of DateStyle. A plan serves sessions with any order."""

from datetime import UTC, tzinfo

from argosy.sql.base.datatypes.definition import Conversion, Mode
from argosy.sql.base.datatypes.pg_types import data_type
from argosy.sql.base.datatypes.user_types import composite_of
from argosy.sql.base.errors import SqlError
from argosy.sql.base.rows import Value
from argosy.sql.base.text_formats.dates import OrderedZone
from argosy.sql.base.types import TEMPORAL_TYPES, Type, Typed, TypeInfo
from argosy.sql.expression.nodes import Constant, Expression
from argosy.sql.functions.pg_library.conversions import over_elements


def ordered_conversion(value: Expression, target: TypeInfo) -> Conversion | None:
    """Return the cast that follows the session's order, or None if the order cannot matter for this value."""
    if (value.type.element or value.type) not in (Type.TEXT, Type.UNKNOWN) or not has_dates(target):
        return None
    kind = data_type(
        target._replace(type=target.type.element) if value.type.element and target.type.element else target
    )

    def read(zone: tzinfo, text: str) -> Value:
        return kind.reader(zone)(text)

    convert = over_elements(read) if value.type.element else read

    def outcome(zone: tzinfo, constant: Value) -> Value:
        try:
            return None if constant is None else convert(zone, constant)
        except SqlError:
            return None

    if isinstance(value, Constant):
        usual = outcome(UTC, value.value)
        if all(outcome(OrderedZone(UTC, each), value.value) == usual for each in ("DMY", "YMD")):
            return None
    return Conversion(Mode.EXPLICIT, convert, zoned=True)


def has_dates(typed: Typed) -> bool:
    """Return whether a type is a date or a timestamp, or holds one."""
    if (composite := composite_of(typed)) is not None:
        return any(map(has_dates, composite.members))
    return (typed.type.element or typed.type) in TEMPORAL_TYPES
