"""Literals of dates and timestamps in stored PostgreSQL text.

A literal without an offset means a time in the zone of the session that defines a default or a constraint. The stored
text is bound again by other sessions, so the offset is written into it. So is a date that depends on DateStyle,
and the time that a literal such as 'now' or 'today' has at the definition.
"""

from collections.abc import Iterable, Mapping
from datetime import datetime, timedelta, tzinfo

from argosy.sql.base.errors import SqlError
from argosy.sql.base.types import TEMPORAL_TYPES, Type
from argosy.sql.expression import nodes
from argosy.sql.expression.nodes import Constant, Expression, Operation
from argosy.sql.functions.environment import Environment
from argosy.sql.parser.stored import embed_postgres, postgres_source
from argosy.sql.planner.binding.clock import CLOCK_LITERAL, RELATIVE_DAYS


def with_offsets(text: str, bound: Expression, zone: tzinfo) -> str:
    """Return a stored text with the standard form of each literal that `bound`, its expression, reads with a zone."""
    from argosy.sql.base.datatypes.pg_types import data_type

    kinds = {literal: data_type(each) for each in nodes.walk(bound) if (literal := _zoned_literal(each))}
    forms = (
        {literal: kind.writer(zone)(kind.reader(zone)(literal)) for literal, kind in kinds.items()}
        if postgres_source(text)
        else {}
    )
    return _with_literals(text, forms)


def with_fixed_clock(text: str, parts: Iterable[object], environment: Environment) -> str:
    """Return a stored text with the present value of each literal that reads the clock among its bound `parts`."""
    now = datetime.fromtimestamp(environment.transaction_time, environment.zone)
    constants = {each.value for each in parts if isinstance(each, Constant) and isinstance(each.value, str)}
    forms = {}
    for word in sorted(each.removeprefix(CLOCK_LITERAL) for each in constants if each.startswith(CLOCK_LITERAL)):
        if word in constants:
            message = f"using '{word}' both as a time and as text is not supported in a definition"
            raise SqlError("0A000", message, hint="write now() or current_date for the time")
        days = RELATIVE_DAYS.get(word.strip().lower())
        forms[word] = str(now if days is None else now.date() + timedelta(days))
    return _with_literals(text, forms)


def _with_literals(text: str, forms: Mapping[str, str]) -> str:
    if not forms or not (source := postgres_source(text)):
        return text
    from argosy.sql.parser.pg_query.schema.tokens import tokens_of

    for start, end, word, _ in reversed(tokens_of(source)):
        if word.startswith("'") and (quoted := source[start + 1 : end - 1]) in forms:
            source = f"{source[:start]}'{forms[quoted]}'{source[end:]}"
    return embed_postgres(source, text.startswith("("))


def _zoned_literal(value: Expression) -> str | None:
    if isinstance(value, Operation) and value.type in TEMPORAL_TYPES and value.name == f"to_{value.type}":
        operand = value.arguments[-1]
        if isinstance(operand, Constant) and operand.type is Type.TEXT:
            return operand.value and str(operand.value)
    return None
