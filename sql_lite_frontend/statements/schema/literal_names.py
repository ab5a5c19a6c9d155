"""Following a rename or a drop into the literals that name a relation, as in `nextval('s') * 2` or `'t'::regclass`.

PostgreSQL resolves such a literal once. Here it is stored as text, so it could find a later object of that name.
"""

from collections.abc import Iterable
from dataclasses import replace

from argosy.node.base.coroutine import Coro
from argosy.sql.base.datatypes.user_types import Domain
from argosy.sql.base.errors import SqlError
from argosy.sql.planner.stored.defaults import named_by_domain, named_by_type, named_by_view, relations_in_defaults
from argosy.sql.planner.stored.expressions import parse_stored_expression
from argosy.sql.planner.stored.views import relation_literals
from argosy.sql.statements.schema.source_text import rename_relation
from argosy.sql.storage.catalog import Column, Table
from argosy.sql.storage.catalog_dependency import find_by_term
from argosy.sql.storage.catalog_searches import views_reading
from argosy.sql.storage.catalog_writes import Rng, bump_catalog_version, put_table, put_view
from argosy.sql.storage.descriptor_encoding import encode_descriptor
from argosy.sql.storage.key_encoding import user_type_key, view_key
from argosy.sql.storage.mirror.sections import TABLES, USER_TYPES, VIEWS
from argosy.txn.client.transaction import KvTransaction


def release_literals(name: str, cascade: bool, transaction: KvTransaction, rng: Rng) -> Coro[None]:
    """Drop the defaults and views that name a dropped relation. Without `cascade`, raise 2BP01 if there are any."""
    views = yield from find_by_term(transaction, VIEWS, named_by_view, name)
    tables = yield from find_by_term(transaction, TABLES, _named_by_table, name)
    types = yield from find_by_term(transaction, USER_TYPES, named_by_type, name)
    users = [f"view {each.name}" for each in views]
    users += [f"a default of table {each.name}" for each in tables] + [f"domain {each.name}" for each in types]
    if users and not cascade:
        raise SqlError("2BP01", f"cannot drop {name}: {users[0]} uses it", hint="add CASCADE to drop that too")
    for view in views:
        yield from delete_view(view.name, transaction, rng)
    if tables or types:
        yield from follow_in_literals(name, "", transaction, rng)


def delete_view(name: str, transaction: KvTransaction, rng: Rng) -> Coro[None]:
    """Drop a view and all views that read it."""
    transaction.delete(view_key(name))
    bump_catalog_version(transaction, rng)
    for each in (yield from views_reading(transaction, name)):
        yield from delete_view(each.name, transaction, rng)


def follow_in_literals(old: str, new: str, transaction: KvTransaction, rng: Rng) -> Coro[None]:
    """Make the defaults of columns and domains, and the queries of views, use the new name of a relation."""
    for table in (yield from find_by_term(transaction, TABLES, _named_by_table, old)):
        columns = tuple(_renamed_in_column(each, old, new) for each in table.columns)
        put_table(replace(table, columns=columns), transaction, rng)
    for view in (yield from find_by_term(transaction, VIEWS, named_by_view, old)):
        put_view(replace(view, text=rename_relation(view.text, old, new, is_query=True)), transaction, rng)
    for descriptor in (yield from find_by_term(transaction, USER_TYPES, named_by_type, old)):
        assert isinstance(descriptor.declared, Domain), "no other type has a default"
        renamed = replace(descriptor, declared=_renamed_in_domain(descriptor.declared, old, new))
        transaction.put(user_type_key(descriptor.name), encode_descriptor(renamed))


def _renamed_default(text: str, old: str, new: str) -> str:
    """Return a default after a rename. If `new` is empty, a default that names the relation is removed."""
    if new:
        return rename_relation(text, old, new)
    return "" if text and old in relation_literals(parse_stored_expression(text)).values() else text


def _renamed_in_column(column: Column, old: str, new: str) -> Column:
    domain = _renamed_in_domain(column.domain, old, new) if isinstance(column.domain, Domain) else None
    return replace(column, default_text=_renamed_default(column.default_text, old, new), domain=domain)


def _renamed_in_domain(domain: Domain, old: str, new: str) -> Domain:
    return replace(domain, default=_renamed_default(domain.default, old, new))


def _named_by_table(table: Table) -> Iterable[str]:
    return relations_in_defaults(table) + [name for each in table.columns for name in named_by_domain(each.domain)]
