"""CREATE TYPE ... AS (...) and CREATE DOMAIN."""

from collections.abc import Sequence
from dataclasses import replace
from itertools import count

from argosy.node.base.coroutine import Coro
from argosy.sql.base.datatypes.builtin.integers import OID_ALIASES
from argosy.sql.base.datatypes.user_types import (
    Domain,
    TypeDescriptor,
    base_type,
    domain_of,
    is_pseudo_type,
    record_type,
)
from argosy.sql.base.errors import SqlError
from argosy.sql.base.limits import COLUMNS_MAX
from argosy.sql.base.system.qualified import bare_name
from argosy.sql.base.types import Type, TypeInfo
from argosy.sql.parser import ast
from argosy.sql.parser.schema.enums_and_extensions import CreateType
from argosy.sql.planner.domains import bind_domain_check
from argosy.sql.planner.stored.moments import for_all_sessions
from argosy.sql.statements.definition.columns import with_default
from argosy.sql.statements.schema.context import SchemaContext
from argosy.sql.statements.types.enums import put_type, require_unused_type
from argosy.sql.storage.catalog import Column
from argosy.sql.storage.catalog_writes import allocate_id, refuse_bits
from argosy.sql.storage.key_encoding import user_type_key


def create_type(context: SchemaContext, statement: CreateType) -> Coro[None]:
    """Create a composite type or a domain. Raises 42710, 42701, 42P16, 54011 and the errors of its expressions."""
    name, fields = statement.name, statement.fields
    if statement.if_not_exists and (yield from context.transaction.get(user_type_key(name))):
        return
    yield from require_unused_type(context, name)
    check_fields(fields)
    type_id = yield from allocate_id(context.transaction)
    composite = record_type(((each.name, each) for each in fields), type_id, name)
    declared = (yield from _domain(context, statement, type_id, name)) if statement.is_domain else composite
    put_type(context, TypeDescriptor(type_id, name, declared, statement.comment))


def check_fields(fields: Sequence[ast.ColumnDef]) -> None:
    """Raise 54011, 42P16, 0A000 or 42701 unless a type can have these fields."""
    if len(fields) > COLUMNS_MAX:
        raise SqlError("54011", f"a composite type can have at most {COLUMNS_MAX} fields")
    names = set[str]()
    for each in fields:
        if is_pseudo_type(each) or each.type is Type.UNKNOWN:
            raise SqlError("42P16", f'"{each.name}" cannot have a pseudo-type', each.location)
        if each.declared in OID_ALIASES.values():  # A stored value would keep only its number.
            raise SqlError(
                "0A000", f"type {str(each.declared).lower()} is not supported here", each.location, "use oid"
            )
        refuse_bits(each)
        if each.name in names:
            raise SqlError("42701", f'column "{each.name}" specified more than once', each.location)
        names.add(each.name)


def _domain(context: SchemaContext, statement: CreateType, type_id: int, name: str) -> Coro[Domain]:
    (value,) = statement.fields
    inherited = domain_of(value)
    default = value.default_text or (inherited.default if inherited and inherited.storage is value.type else "")
    domain = Domain(type_id, name, TypeInfo(value.type, True, value.declared), value.not_null, default)
    if value.default is not None:
        column = Column(bare_name(name), value.type, False, declared=base_type(value).declared, domain=inherited)
        column = yield from with_default(column, value.default, default, context.state, value.location)
        domain = replace(domain, default=column.default_text or column.default_source or default)
    checks = dict[str, str]()
    for wanted, text in statement.checks:
        if wanted in checks:
            raise SqlError("42710", f'constraint "{wanted}" for domain "{name}" already exists')
        generated = (f"{bare_name(name)}_check{number or ''}" for number in count())
        text = for_all_sessions(text, bind_domain_check(domain, text)[1], context.state.session.settings.zone)
        checks[wanted or next(each for each in generated if each not in checks)] = text
    return replace(domain, checks=tuple(checks.items()))
