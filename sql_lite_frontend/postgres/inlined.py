"""Execution of statements with inlined literals through the cached plans of their templates.

The type of a quoted literal is inferred under one catalog version, and holds only under that version. Whenever a
template cannot be used, the statement runs from its own text, which also reports errors with their positions.
"""

from dataclasses import dataclass, replace
from datetime import tzinfo

from argosy.node.base.coroutine import Coro
from argosy.sql.base.datatypes.pg_types import text_decoder
from argosy.sql.base.errors import SqlError
from argosy.sql.base.rows import Row, Value
from argosy.sql.base.types import Type, TypeInfo
from argosy.sql.executor.system.origins import compile_with_origins
from argosy.sql.executor.transaction_state import TransactionState
from argosy.sql.parser.pg_query.templates import Template
from argosy.sql.planner import plan
from argosy.sql.postgres.statements import Prepared, cached_statement, undescribed
from argosy.sql.session.planned import current_schema, prepare_statement
from argosy.sql.session.resources import EngineResources


@dataclass(frozen=True, slots=True)
class Inlined:
    """The statement `text`, as a template and the values of its parameters."""

    text: str
    template: Template
    values: list[Value]


@dataclass(frozen=True, slots=True)
class TemplatePlan:
    """A template under one catalog version. `prepared` is None if it is unusable. `quoted` lists what to decode."""

    version: bytes | None
    prepared: Prepared | None = None
    quoted: tuple[tuple[int, TypeInfo], ...] = ()

    def decode(self, values: list[Value], zone: tzinfo) -> Row | None:
        """Return the values of the parameters, or None if a literal is not valid for its type."""
        values = values.copy()
        try:
            for position, info in self.quoted:
                values[position] = text_decoder(info, zone)(values[position])
        except SqlError:
            return None
        return tuple(values)


def plan_template(template: Template, engine: EngineResources, state: TransactionState) -> Coro[TemplatePlan]:
    """Plan a template under the transaction's catalog version."""
    schema, source = (yield from current_schema(engine, state)), template.source
    if template.plan is not None and template.plan.version == schema.version:
        known: TemplatePlan = template.plan
        return known
    if not schema.caching or schema.version is None:
        return TemplatePlan(b"")  # No catalog has this version, so a later statement tries again.
    try:
        spec = undescribed(source, template.types).parsed.param_spec
        planned = yield from prepare_statement(source.statement, spec, schema, state, template.types)
    except SqlError:
        return TemplatePlan(schema.version)
    roots = (planned.root, *(each.query for each in planned.init_plans))
    scans = (each for root in roots for each in plan.walk(root) if isinstance(each, plan.Scan))
    if any(index.predicate for each in scans for index in each.table.indexes):
        return TemplatePlan(schema.version)  # Only a constant can show that a partial index applies.
    key, types = (source.text, (schema.version, template.types)), planned.param_types
    schema.cache_plan(key, compile_with_origins(planned))
    parsed = replace(cached_statement(source.text, source.statement, types), plan_key=key, only_version=schema.version)
    quoted = tuple((i, types[i]) for i, each in enumerate(template.types) if each.type is Type.UNKNOWN)
    return TemplatePlan(schema.version, Prepared(parsed, source.tag, None), quoted)
