"""Resolution of the names in a statement along the search path, before the statement is planned or executed.

Only the statement itself is resolved. In the text of a view or a default, a name without a schema means `public`.
"""

from collections.abc import Mapping
from dataclasses import replace
from typing import NamedTuple

from argosy.node.base.coroutine import Coro
from argosy.sql.base.datatypes.builtin.enums import reference_of
from argosy.sql.base.dialect import Dialect
from argosy.sql.base.system.qualified import SearchPath, bare_name, schema_of, written_name
from argosy.sql.base.system.relations import PUBLIC
from argosy.sql.parser import ast
from argosy.sql.parser.utility.trees import rewrite
from argosy.sql.planner.stored.views import relation_literal, with_relation_literal
from argosy.sql.storage.catalog import Schema
from argosy.sql.storage.key_encoding import TABLES_PREFIX
from argosy.sql.storage.namespaces import RELATIONS, ROUTINES, TYPES, Group, find_name
from argosy.txn.client.transaction import KvTransaction

NAMED_TYPES = (*TYPES, TABLES_PREFIX)  # A table is also the type of its rows.


class Use(NamedTuple):
    """A written name, and the kinds of objects that it can stand for."""

    group: Group
    written: str


def use_in(node: object, with_literals: bool = False) -> tuple[Use, int] | None:
    """Return the name that a node of PostgreSQL's dialect uses, and its location, or None.

    A literal such as that of `nextval('s')` counts only `with_literals`. A query resolves it when it is evaluated.
    So does the name of a function, which the binder resolves.
    """
    if isinstance(node, ast.TableName):
        return (Use(RELATIONS, node.written), node.location) if node.dialect is Dialect.POSTGRES else None
    if isinstance(node, (ast.Cast, ast.ColumnDef)) and (wanted := reference_of(node)) and not wanted.id:
        schema = schema_of(wanted.name) if wanted.is_qualified else ""
        return Use(NAMED_TYPES, written_name(schema, bare_name(wanted.name))), wanted.location
    if with_literals and (literal := relation_literal(node)):
        return Use(RELATIONS, literal[0]), literal[1]
    if with_literals and isinstance(node, ast.Call) and node.dialect is Dialect.POSTGRES and node.schema != PUBLIC:
        return (Use(ROUTINES, node.name), node.location) if node.name.isidentifier() else None
    return None


def uses_in(tree: object, with_literals: bool = False) -> list[tuple[Use, int]]:
    """Return the results of `use_in` for all parts of an AST."""
    found: list[tuple[Use, int] | None] = []
    rewrite(tree, lambda each: found.append(use_in(each, with_literals)))
    return list(filter(None, found))


def find_uses(
    uses: list[tuple[Use, int]], path: SearchPath, schema: Schema, transaction: KvTransaction
) -> Coro[dict[Use, str]]:
    """Return the stored name for each use. Raises 0A000 for a temporary object of another session."""
    names = dict[Use, str]()
    for use, _ in uses:
        if use not in names:
            names[use] = yield from find_name(schema, transaction, path, *use)
    return names


def with_names[T](tree: T, names: Mapping[Use, str], with_literals: bool = False) -> T:
    """Return an AST with the stored names, each of which counts as qualified, in place of the written ones."""

    def resolve(node: object) -> object:
        if (found := use_in(node, with_literals)) is None or (name := names.get(found[0])) is None:
            return None
        if found[0].group == ROUTINES:
            return None
        if isinstance(node, ast.TableName):
            return node.resolved(name)
        if not isinstance(node, (ast.Cast, ast.ColumnDef)) or (wanted := reference_of(node)) is None:
            return with_relation_literal(node, name)
        typed = replace(node, declared=None)  # The other parts of the node can have names too.
        return replace(rewrite(typed, resolve), declared=replace(wanted, name=name, is_qualified=True))

    return rewrite(tree, resolve)
