"""Column descriptors from their definitions."""

from collections.abc import Sequence
from dataclasses import replace
from datetime import tzinfo

from argosy.node.base.coroutine import Coro
from argosy.sql.base.datatypes.builtin.enums import enum_of
from argosy.sql.base.datatypes.builtin.integers import REGCLASS
from argosy.sql.base.datatypes.user_types import Domain, base_type, domain_of, is_pseudo_type
from argosy.sql.base.errors import SqlError
from argosy.sql.base.lexical import quote_text
from argosy.sql.base.system.names import quote_name
from argosy.sql.base.system.qualified import qualified_name, schema_of
from argosy.sql.base.types import Type
from argosy.sql.executor.generation.keys import require_sequence
from argosy.sql.executor.transaction_state import TransactionState
from argosy.sql.expression.compiler import compile_scalar
from argosy.sql.expression.nodes import Expression, referenced_fields
from argosy.sql.parser import ast
from argosy.sql.parser.stored import embed_postgres, postgres_source, stored_dialect
from argosy.sql.parser.utility.trees import find_nodes
from argosy.sql.planner.binder import Scope
from argosy.sql.planner.binding.rules import rules_of
from argosy.sql.planner.columns import stored_default
from argosy.sql.planner.context import PlanContext, RoutineBinder
from argosy.sql.planner.plan import table_fields
from argosy.sql.planner.routines.calls import load_binder
from argosy.sql.planner.select import plan_query
from argosy.sql.planner.stored.defaults import name_in_public, nextval_sequence, nextval_text
from argosy.sql.planner.stored.enums import resolve_default
from argosy.sql.planner.stored.expressions import parse_stored_expression, row_binder
from argosy.sql.planner.stored.moments import for_all_sessions, with_offsets
from argosy.sql.planner.stored.paths import find_uses, uses_in
from argosy.sql.planner.subquery import ClauseBinder
from argosy.sql.statements.definition.sequences import create_owned_sequence
from argosy.sql.statements.schema.clock_words import with_clock_words, with_fixed_clock
from argosy.sql.storage.catalog import Column, Schema, Table
from argosy.sql.storage.catalog_writes import Rng

# The primary key of a table that declares none. Its name appears only in messages.
ROW_ID_COLUMN = Column("row id", Type.INTEGER, True, hidden=True)


def build_column(table: Table, definition: ast.ColumnDef, state: TransactionState, rng: Rng) -> Coro[Column]:
    """Return a new column for `table`, and create the sequence that it owns, if any."""
    if is_pseudo_type(definition):
        raise SqlError("42P16", f'column "{definition.name}" has pseudo-type record', definition.location)
    column = Column(
        definition.name,
        definition.type,
        definition.not_null,
        declared=base_type(definition).declared,
        generated=definition.generated_text,
        domain=domain_of(definition),
        collation=stored_collation(definition),
    )
    if definition.default is not None:
        return (
            yield from with_default(column, definition.default, definition.default_text, state, definition.location)
        )
    if definition.generation in ("", "expression"):
        return (yield from with_domain_default(column, state))
    options, location = definition.sequence_options, definition.location
    return (yield from with_sequence(table, column, definition.generation, options, state, rng, location))


def stored_collation(definition: ast.ColumnDef) -> str:
    """Return a column's collation if pg_collation lists it, or else ""."""
    return definition.collation if definition.collation in ("C", "POSIX", "ucs_basic") else ""


def with_domain_default(column: Column, state: TransactionState) -> Coro[Column]:
    """Return the column with the default of its domain, unless it has its own."""
    if column.inherits_default:
        column = replace(column, default=b"", default_text="", default_source="", inherits_default=False)
    domain = column.domain
    if column.has_default or not isinstance(domain, Domain) or not domain.default or domain.storage is not column.type:
        return column
    column = yield from with_default(column, parse_stored_expression(domain.default), domain.default, state, -1)
    return replace(column, inherits_default=True)


def with_default(
    column: Column, default: ast.Expression, text: str, state: TransactionState, location: int
) -> Coro[Column]:
    """Return the column with a default, given as an AST and as text. A constant one is stored as its value."""
    if sequence := nextval_sequence(default):
        if name_in_public(sequence) and not (yield from Schema(caching=False).sequence(state.transaction, sequence)):
            sequence = name_in_public(sequence)
        yield from require_sequence(sequence, Schema(caching=False), state.transaction)
        text = nextval_text(sequence)
        default = parse_stored_expression(text)
    elif column.declared is REGCLASS and isinstance(default, ast.Constant) and not column.type.element:
        text = (yield from _qualified_regclass(default, state)) or text
        default = parse_stored_expression(text) if text else default
    routines, schema = None, Schema(caching=False)
    if find_nodes(default, ast.Call):
        routines = yield from load_binder(schema, state.transaction, (yield from state.search_path(schema)))
    value, is_constant = _bind_default(column, default, text, location, routines)
    if postgres_source(text) and (marked := with_clock_words(parse_stored_expression(text))):
        _bind_default(column, marked, text, location, routines)
        if (fixed := with_fixed_clock(text, marked, state.environment())) != text:
            return (yield from with_default(column, parse_stored_expression(fixed), fixed, state, location))
    if (fixed := with_offsets(text, value, state.session.settings.zone)) != text:
        text = fixed
        value, is_constant = _bind_default(column, parse_stored_expression(text), text, location, routines)
    if is_constant and not (column.domain and compile_scalar(value)(()) is None):  # NULL overrides a domain's default.
        constant = stored_default(column, compile_scalar(value)(()))
        source = text if constant and postgres_source(text) and not enum_of(column) else ""
        return replace(column, default=constant, default_text="", default_source=source, inherits_default=False)
    return replace(column, default=b"", default_text=text, default_source="", inherits_default=False)


def _qualified_regclass(literal: ast.Constant, state: TransactionState) -> Coro[str]:
    """Return a default that means the same relation on any search path, or nothing if the literal names none."""
    schema = Schema(caching=False)
    uses = uses_in(ast.Cast(literal, Type.INTEGER, declared=REGCLASS), with_literals=True)
    found = yield from find_uses(uses, (yield from state.search_path(schema)), schema, state.transaction)
    name = next(filter(schema_of, found.values()), "")
    return name and embed_postgres(f"{quote_text(quote_name(qualified_name(name)))}::regclass")


def _bind_default(
    column: Column, default: ast.Expression, text: str, location: int, routines: RoutineBinder | None
) -> tuple[Expression, bool]:
    """Return the value of a default, by the rules of the dialect of its text, and whether it is constant."""
    context = PlanContext({}, (), {}, plan_query, routines)
    binder = ClauseBinder(context, Scope()).binder
    rules = rules_of(stored_dialect(text))
    column = replace(column, not_null=False) if rules.allows_null_default else column
    value = binder.bind(resolve_default(default, column))
    value = rules.to_default(column, value, binder.site("DEFAULT", location))
    return value, not context.extra_params


def with_sequence(
    table: Table,
    column: Column,
    generation: str,
    options: ast.SequenceOptions,
    state: TransactionState,
    rng: Rng,
    location: int = -1,
) -> Coro[Column]:
    """Return the column with a new sequence of its own. `generation` is as in `ast.ColumnDef`."""
    if column.type is not Type.INTEGER:
        raise SqlError("42P16", f"column {column.name} draws from a sequence, so it must be an integer", location)
    name = yield from create_owned_sequence(table, column, options, state, rng)
    column = replace(column, not_null=True, sequence=name)
    if generation == "serial":
        return replace(column, default_text=nextval_text(name))
    return (
        replace(column, autoincrement=True) if generation == "autoincrement" else replace(column, identity=generation)
    )


def with_generated_columns(table: Table, definitions: Sequence[ast.ColumnDef], zone: tzinfo) -> Table:
    """Check and store the expressions of new generated columns. Each may use only the generated columns before it."""
    fields, columns = table_fields(table, table.name), list(table.columns)
    for each in definitions:
        if each.generated is not None:
            position = [column.name for column in table.columns].index(each.name)
            binder = row_binder(fields)
            rules, site = rules_of(stored_dialect(each.generated_text)), binder.site("GENERATED", each.location)
            value = rules.to_default(table.columns[position], binder.bind(each.generated), site)
            for field in referenced_fields(value):
                if field.position >= position and table.columns[field.position].generated:
                    message = f"generated column {each.name} cannot use {field.name}, which is not computed before it"
                    raise SqlError("42P16", message, each.location)
            generated = for_all_sessions(columns[position].generated, value, zone)
            columns[position] = replace(columns[position], generated=generated)
    return replace(table, columns=tuple(columns))
