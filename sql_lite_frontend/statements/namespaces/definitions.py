"""The names in a schema change: the schema of what it creates, and the objects that it refers to."""

from collections.abc import Callable, Mapping
from dataclasses import replace
from typing import Any

from argosy.node.base.coroutine import Coro
from argosy.sql.base.dialect import Dialect
from argosy.sql.base.errors import SEPARATOR, SqlError
from argosy.sql.base.lexical import quote_text
from argosy.sql.base.system.names import quote_name
from argosy.sql.base.system.qualified import TEMPORARY, is_temporary, sibling_name, written_name
from argosy.sql.base.types import Type
from argosy.sql.parser import ast
from argosy.sql.parser.schema import changes
from argosy.sql.parser.schema.enums_and_extensions import AlterEnum, CreateEnum, CreateType, DropEnum
from argosy.sql.parser.utility.trees import find_nodes, rewrite
from argosy.sql.planner.stored.expressions import parse_stored_expression
from argosy.sql.planner.stored.paths import Use, find_uses, uses_in, with_names
from argosy.sql.planner.stored.views import parse_view_query
from argosy.sql.statements.definition.sequences import owned_sequence_name
from argosy.sql.statements.namespaces.creation import new_name, schema_exists
from argosy.sql.statements.schema.context import SchemaContext
from argosy.sql.statements.schema.source_text import replace_whole_names
from argosy.sql.storage.catalog_searches import table_with_primary_key
from argosy.sql.storage.descriptors import Column, Table
from argosy.sql.storage.namespaces import INDEXES, RELATIONS, ROUTINES, TYPES

# The field that names what a statement creates.
_CREATED: dict[type, str] = {
    ast.CreateTable: "table",
    changes.CreateTableAs: "table",
    changes.CreateView: "view",
    ast.CreateSequence: "name",
}


def resolve_definition(context: SchemaContext, statement: Any) -> Coro[Any]:
    """Return a schema change with stored names, also in the texts that it stores. Raises 3F000, 42P16 and others."""
    statement = yield from _with_own_names(context, statement)
    path = yield from context.path()  # The session may have a temporary schema by now.
    for each in find_nodes(statement, ast.TableName):
        path.require_accessible(each.name)
        is_required = each.schema and not (getattr(statement, "if_exists", False) or hasattr(statement, "query"))
        if (
            is_required
            and not each.schema.startswith(TEMPORARY)
            and not (yield from schema_exists(context, each.schema))
        ):
            raise SqlError("3F000", f'schema "{each.schema}" does not exist', each.location)
    if context.dialect is Dialect.POSTGRES:
        names = yield from find_uses(uses_in(statement, True), path, context.schema, context.transaction)
        for own in (yield from _new_relations(context, statement)) if names else ():  # The statement can name them.
            names |= {use: own for use in names if _hides(own, names[use], path.candidates(use.written), use)}
        statement = with_names(with_qualified_texts(statement, names), names, True)
    _require_same_lifetime(statement)
    return statement


def _new_relations(context: SchemaContext, statement: object) -> Coro[list[str]]:
    """Return the stored names of the table that a statement creates, and of the sequences of its new columns."""
    definition = statement.definition if isinstance(statement, changes.CreateTableLike) else statement
    names: list[str] = []
    table = None
    if isinstance(definition, ast.CreateTable):
        names.append(definition.table.name)
        table = Table(0, definition.table.name, (), (), short_names=context.rules.shortens_names)
    elif isinstance(statement, changes.Alter) and statement.kind == "table":
        table = yield from context.schema.table(context.transaction, statement.target.name)
    if table is None:
        return names
    existing = {each.name for each in table.columns}  # ADD COLUMN IF NOT EXISTS skips these.
    owners = [
        (each.name, each.sequence_options)
        for each in find_nodes(statement, ast.ColumnDef)
        if each.generation not in ("", "expression") and each.name not in existing
    ]
    owners += [
        (each.column.name, each.options) for each in find_nodes(statement, changes.SetIdentity) if each.action == "add"
    ]
    for name, options in owners:
        names.append((yield from owned_sequence_name(table, Column(name, Type.INTEGER, True), options, context.state)))
    return names


def _hides(new: str, found: str, candidates: list[str], use: Use) -> bool:
    """Return whether a relation that is being created comes before the object that a lookup has found."""
    earlier = candidates[: candidates.index(found)] if found in candidates else candidates
    return use.group == RELATIONS and new in earlier


def _with_own_names(context: SchemaContext, statement: Any) -> Coro[Any]:
    """Resolve the name that a statement creates, and those that are not of tables, views or sequences."""
    match statement:
        case changes.CreateTableLike(definition, likes):
            sources = []
            for each in likes:
                sources.append(replace(each, source=(yield from context.state.resolve(context.schema, each.source))))
            return changes.CreateTableLike((yield from _with_own_names(context, definition)), tuple(sources))
        case CreateEnum() | CreateType():
            return replace(statement, name=(yield from new_name(context, statement.name)))
        case AlterEnum():
            name = yield from context.find(TYPES, statement.name)
            return replace(statement, name=name, new_name=statement.new_name and sibling_name(name, statement.new_name))
        case DropEnum():
            types = []
            for written in statement.names:
                types.append((yield from context.find(TYPES, written)))
            return replace(statement, names=tuple(types))
        case changes.Drop("index"):
            indexes = []
            for index in statement.names:
                indexes.append((yield from _find_index(context, index)))
            return replace(statement, names=tuple(indexes))
        case (
            changes.Comment("index", target)
            | changes.Alter("index", target)
            | changes.Reindex("index", ast.TableName() as target)
        ):
            return replace(statement, target=(yield from _find_index(context, target)))
        case changes.Alter("table", target):  # It can also rename an index.
            name = yield from context.find((*RELATIONS, *INDEXES), target.written)
            return replace(statement, target=target.resolved(name))
    if (field := _CREATED.get(type(statement))) is None:
        return statement
    created: ast.TableName = getattr(statement, field)
    written = created.written
    if isinstance(statement, changes.CreateView) and (yield from _reads_temporary(context, statement)):
        if created.schema and not created.schema.startswith(TEMPORARY):
            raise SqlError("42P16", "cannot create temporary relation in non-temporary schema", created.location)
        if not created.schema:
            context.state.session.notify(f'view "{created.name}" will be a temporary view')
            written = written_name(TEMPORARY, written)
    return replace(statement, **{field: created.resolved((yield from new_name(context, written)))})


def _reads_temporary(context: SchemaContext, view: changes.CreateView) -> Coro[bool]:
    names = yield from find_uses(uses_in(view.query), (yield from context.path()), context.schema, context.transaction)
    return any(map(is_temporary, names.values()))


def _find_index(context: SchemaContext, index: ast.TableName) -> Coro[ast.TableName]:
    """Resolve the name of an index. That of a primary key has no key in the catalog."""
    name, candidates = (
        (yield from context.find(INDEXES, index.written)),
        (yield from context.path()).candidates(index.written),
    )
    if len(candidates) > 1 or name not in candidates:
        is_found = (yield from context.schema.index(context.transaction, name)) is not None
        for each in candidates:
            if (is_found and each == name) or (yield from table_with_primary_key(context.transaction, each)):
                return index.resolved(each)
    return index.resolved(name)


def _require_same_lifetime(statement: Any) -> None:
    """Raise 42P16 if a permanent table has ON COMMIT, or if a foreign key would join it with a temporary one."""
    tables: list[ast.CreateTable | changes.CreateTableAs] = [*find_nodes(statement, ast.CreateTable)]
    for table in (*tables, *find_nodes(statement, changes.CreateTableAs)):
        kind = "temporary" if is_temporary(table.table.name) else "permanent"
        if table.on_commit and kind == "permanent":
            raise SqlError("42P16", "ON COMMIT can only be used on temporary tables", table.table.location)
        for key in table.foreign_keys if isinstance(table, ast.CreateTable) else ():
            if is_temporary(key.parent.name) != (kind == "temporary"):
                message = f"constraints on {kind} tables may reference only {kind} tables"
                raise SqlError("42P16", message, key.parent.location)


def with_qualified_texts[T](statement: T, names: Mapping[Use, str]) -> T:
    """Write the schemas of the objects outside `public` into the texts that a statement stores."""
    qualified = {use: name for use, name in names.items() if SEPARATOR in name[1:] and name != use.written}

    def edit(text: str, parse: Callable[[str], object] = parse_stored_expression) -> str:
        if not text:
            return text
        tree, edits = parse(text), dict[int, str]()
        literals = {location for _, location in uses_in(tree, True)} - {location for _, location in uses_in(tree)}
        for use, location in uses_in(tree, True):
            if use in qualified:
                spelled = quote_name(qualified[use])
                edits[location] = quote_text(spelled) if location in literals and use.group != ROUTINES else spelled
        return replace_whole_names(text, edits)

    def qualify(node: object) -> object:
        match node:
            case ast.ColumnDef():
                return replace(node, default_text=edit(node.default_text), generated_text=edit(node.generated_text))
            case ast.CheckDef() | changes.SourceExpression():
                return replace(node, text=edit(node.text))
            case changes.CreateView():
                return replace(node, text=edit(node.text, parse_view_query))
            case CreateType():
                checks = tuple((name, edit(text)) for name, text in node.checks)
                return replace(node, fields=rewrite(node.fields, qualify), checks=checks)
        return None

    return rewrite(statement, qualify) if qualified else statement
