"""Searches of the catalog by index that several statements share."""

from collections.abc import Iterable

from argosy.node.base.coroutine import Coro
from argosy.sql.base.datatypes.user_types import TypeDescriptor, nested_types
from argosy.sql.base.system.qualified import sibling_name
from argosy.sql.storage.catalog_dependency import find_by_term
from argosy.sql.storage.descriptors import Table, View
from argosy.sql.storage.mirror.sections import TABLES, VIEWS
from argosy.txn.client.transaction import KvTransaction


def table_with_id(transaction: KvTransaction, table_id: int) -> Coro[Table | None]:
    """Return the table with an id, or None."""
    return next(iter((yield from find_by_term(transaction, TABLES, _id, table_id))), None)


def table_with_primary_key(transaction: KvTransaction, name: str) -> Coro[Table | None]:
    """Return the table whose primary key has a stored name, or None."""
    return next(iter((yield from find_by_term(transaction, TABLES, _primary_key_name, name))), None)


def tables_with_constraint(transaction: KvTransaction, name: str) -> Coro[list[Table]]:
    """Return the tables of all schemas that have a constraint with a bare name."""
    return find_by_term(transaction, TABLES, _constraint_names, name)


def views_reading(transaction: KvTransaction, name: str) -> Coro[list[View]]:
    """Return the views that name a table or a view."""
    return find_by_term(transaction, VIEWS, _dependencies, name)


def used_type_ids(user: Table | View | TypeDescriptor) -> list[int]:
    """Return the ids of the users' types of which a descriptor holds a copy."""
    if isinstance(user, TypeDescriptor):
        return [each.id for each in nested_types(user.declared) if each.id != user.id]
    return [each.id for column in user.columns for each in nested_types(column.full_type.declared)]


def _id(table: Table) -> Iterable[int]:
    return (table.id,)


def _primary_key_name(table: Table) -> Iterable[str]:
    return (sibling_name(table.name, table.primary_key_constraint),)


def _constraint_names(table: Table) -> Iterable[str]:
    return table.constraint_names


def _dependencies(view: View) -> Iterable[str]:
    return view.dependencies
