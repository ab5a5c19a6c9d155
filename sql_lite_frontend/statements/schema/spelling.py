"""Names that are written in another case than the one that they were defined in.

SQLite ignores case even in quotes, so its dumps create `[Album]` and insert into `Album`. A name that matches nothing
therefore stands for the only name that differs from it in case. The catalog holds only exact names, so a schema change
is respelled before it runs. IF EXISTS always means the exact name.
"""

from dataclasses import replace

from argosy.node.base.coroutine import Coro
from argosy.sql.base.lexical import find_spelling
from argosy.sql.base.system.qualified import bare_name
from argosy.sql.parser import ast
from argosy.sql.parser.schema import changes
from argosy.sql.parser.statement import Statement
from argosy.sql.parser.utility.trees import find_nodes, rewrite
from argosy.sql.planner.binding.rules import rules_of
from argosy.sql.statements.definition.foreign_keys import with_parent_spelling
from argosy.sql.statements.schema.context import SchemaContext
from argosy.sql.statements.schema.source_text import replace_names
from argosy.sql.storage.catalog import Schema, Table
from argosy.sql.storage.catalog_dependency import find_by_term
from argosy.sql.storage.key_encoding import encode_value, references_prefix
from argosy.sql.storage.mirror.sections import REFERENCES, ReferenceKey
from argosy.txn.client.transaction import KvTransaction


def with_stored_names(statement: Statement, schema: Schema, transaction: KvTransaction) -> Coro[Statement]:
    """Return a query or a write with the exact names of its tables and views. Their aliases stay as written."""
    names: dict[str, str] = {}
    for each in find_nodes(statement, ast.TableName):
        if rules_of(each.dialect).ignores_case:
            names[each.name] = yield from schema.spelling(transaction, each.name)

    def respell(node: object) -> ast.TableName | None:
        return replace(node, name=names.get(node.name, node.name)) if isinstance(node, ast.TableName) else None

    return rewrite(statement, respell) if any(old != new for old, new in names.items()) else statement


def respelled_text(context: SchemaContext, statement: Statement, text: str) -> Coro[str]:
    """Return the text of a schema change with the exact names of the tables and the columns that it uses."""
    edits: dict[int, str] = {}
    name, names = "", list[str]()
    for each in _existing_relations(statement):
        if (name := (yield from context.schema.spelling(context.transaction, each.name))) != each.name:
            edits[each.location] = bare_name(name)
    uses: list[object] = [statement] if isinstance(statement, changes.CreateIndex) else []
    for new in find_nodes(statement, ast.CreateTable):
        names += [column.name for column in new.columns]
        uses += (new.primary_key, new.indexes, new.checks, *(key.columns for key in new.foreign_keys))
        uses += [column.generated for column in new.columns]
    if uses and name and (table := (yield from context.schema.table(context.transaction, name))):
        names += [each.name for each in table.visible_columns]
    for used in find_nodes(tuple(uses), ast.Column):
        if used.name not in names and (name := find_spelling(used.name, names)) != used.name:
            edits[used.location] = name
    return replace_names(text, edits) if edits else text


def _existing_relations(statement: Statement) -> list[ast.TableName]:
    """Return the names in a schema change that must belong to a table or a view."""
    match statement:
        case changes.CreateView() | changes.CreateTableAs():
            return find_nodes(statement.query, ast.TableName)
        case changes.CreateIndex():
            return [statement.table]
        case changes.Truncate():
            return list(statement.tables)
        case changes.Drop("table" | "view", names, False):
            return list(names)
        case changes.Alter("table" | "view", target, _, False):
            return [target]
    return []


def _parent_in_lower_case(reference: ReferenceKey) -> list[bytes]:
    return [reference.key.removesuffix(encode_value(reference.child)).lower()] if reference.child else []


def adopt_references(context: SchemaContext, parent: Table) -> Coro[None]:
    """Respell the foreign keys that have named a new table or its columns before it existed."""
    transaction = context.transaction
    prefix = references_prefix(parent.name).lower()
    for reference in (yield from find_by_term(transaction, REFERENCES, _parent_in_lower_case, prefix)):
        child = yield from context.table(ast.TableName(reference.child, ""))
        keys = []
        for each in child.foreign_keys:
            is_meant = (yield from context.schema.spelling(transaction, each.parent)) == parent.name
            keys.append(with_parent_spelling(each, parent) if is_meant else each)
        if tuple(keys) != child.foreign_keys:
            context.save(child, replace(child, foreign_keys=tuple(keys)))
