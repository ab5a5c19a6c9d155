"""Literals of dates and timestamps in stored PostgreSQL text.

A literal without an offset means a time in the zone of the session that defines a default or a constraint. The stored
text is bound again by other sessions, so the offset is written into it. So is a date that depends on DateStyle.
"""

from collections.abc import Iterator
from datetime import timedelta, tzinfo

from argosy.sql.base.errors import SqlError
from argosy.sql.base.interval import Interval
from argosy.sql.base.lexical import quote_text
from argosy.sql.base.text_formats.dates import OrderedZone
from argosy.sql.base.types import Type, Typed
from argosy.sql.expression import nodes
from argosy.sql.expression.nodes import Constant, Expression, Operation
from argosy.sql.parser.stored import as_written, embed_postgres, postgres_source
lazy from argosy.sql.base.datatypes.pg_types import data_type
lazy from argosy.sql.base.datatypes.user_types import depends_on_zone
lazy from argosy.sql.parser.pg_query.schema.tokens import tokens_of
lazy from argosy.sql.planner.pg_rules.date_order import has_dates


def with_offsets(text: str, bound: Expression, zone: tzinfo) -> str:
    """Return a stored text with the standard form of each literal that `bound`, its expression, reads with a zone."""
    source = postgres_source(text)
    literals = {literal: each for each in _parts(bound) if (literal := _zoned_literal(each))} if source else None
    if not source or not literals:
        return text
    for start, end, word, _ in reversed(tokens_of(source)):
        if word.startswith("'") and (quoted := source[start + 1 : end - 1].replace("''", "'")) in literals:
            source = source[:start] + standard_literal(quoted, literals[quoted], zone) + source[end:]
    return embed_postgres(source, text.startswith("("))


def standard_literal(text: str, target: Typed, zone: tzinfo) -> str:
    """Return a quoted literal that every session reads as a session with this zone reads `text`."""
    kind = data_type(target)
    return quote_text(kind.writer(zone)(kind.reader(zone)(text)))


def _parts(value: Expression) -> Iterator[Expression]:
    """Yield all subexpressions, including those of an array that is computed once."""
    for each in nodes.walk(value):
        yield each
        if isinstance(each, Operation) and isinstance(each.variant, Operation):
            yield from _parts(each.variant)


def _zoned_literal(value: Expression) -> str | None:
    if isinstance(value, Operation) and value.name == f"to_{value.declared or value.type}" and has_dates(value):
        operand = value.arguments[-1]
        if isinstance(operand, Constant) and operand.type is Type.TEXT:
            return operand.value and str(operand.value)
    return None


def for_all_sessions(text: str, bound: Expression, zone: tzinfo) -> str:
    """Return `with_offsets` for a CHECK, an index or a generated column, which computes in UTC.

    Raises 42P17 if the defining session has another zone, in which the expression could have another value.
    """
    if postgres_source(text) and not _is_utc(zone) and any(map(_depends_on_zone, _parts(bound))):
        message = f"{as_written(text)[:200]} depends on the session's time zone, but would be computed in UTC"
        hint = "name the zone, as in x AT TIME ZONE 'Europe/Paris', or define it after SET TimeZone = 'UTC'"
        raise SqlError("42P17", message, hint=hint)
    return with_offsets(text, bound, zone)


def _is_utc(zone: tzinfo) -> bool:
    return (zone.zone if isinstance(zone, OrderedZone) else zone).utcoffset(None) == timedelta()


def _depends_on_zone(value: Expression) -> bool:
    """Return whether an operation takes the zone, other than to read a literal, find an epoch or add a fixed time."""
    match value:
        case Operation(arguments=(Constant(tzinfo()), *operands)) if not _zoned_literal(value):
            constants = [each.value for each in operands if isinstance(each, Constant)]
            if any(each == "epoch" or (isinstance(each, Interval) and not any(each.parts[:2])) for each in constants):
                return False
            return any(map(depends_on_zone, (value, *operands)))
    return False
