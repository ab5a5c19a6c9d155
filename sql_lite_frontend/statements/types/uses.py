"""The uses of types in descriptors: as the type of a column, and by name in a stored text."""

from collections.abc import Callable
from dataclasses import replace
from functools import partial

from argosy.sql.base.datatypes.builtin.enums import enum_of
from argosy.sql.base.datatypes.definition import DataType, UserType
from argosy.sql.base.datatypes.user_types import Domain, nested_types, with_type
from argosy.sql.base.errors import SqlError
from argosy.sql.base.lexical import quote_identifier
from argosy.sql.parser import ast
from argosy.sql.parser.stored import postgres_source
from argosy.sql.parser.utility.trees import find_nodes
from argosy.sql.planner.stored.enums import NamedType, references_in
from argosy.sql.planner.stored.expressions import parse_stored_expression
from argosy.sql.planner.stored.views import parse_view_query
from argosy.sql.statements.schema.source_text import replace_whole_names
from argosy.sql.storage.catalog_searches import used_type_ids
from argosy.sql.storage.descriptors import Column, Index, Table, View


def has_type(column: Column, enum: NamedType) -> bool:
    """Return whether a column holds values of the type, or arrays of them."""
    return (own := enum_of(column)) is not None and own.id == enum.id


def contains_type(column: Column, used: NamedType) -> bool:
    """Return whether a column's type is this one, or is defined with it."""
    return any(each.id == used.id for each in nested_types(column.full_type.declared))


def uses_type(owner: Table | View, used: NamedType) -> bool:
    """Return whether a table or a view depends on the type."""
    return used.id in used_type_ids(owner) or (isinstance(owner, View) and used.name in named_types(owner))


def named_types(view: View) -> list[str]:
    """Return the types that the text of a view names. A table's texts name only the types of its columns."""
    return [each.name for each in references_in(parse_view_query(view.text))] if postgres_source(view.text) else []


def _locations(text: str, parse: Callable[[str], object], name: str) -> list[int]:
    """Return the places where a stored text names a type. Only PostgreSQL's dialect can."""
    return [each.location for each in references_in(parse(text)) if each.name == name] if postgres_source(text) else []


def table_texts(table: Table) -> list[str]:
    """Return the texts of a table's defaults, generated columns, checks and indexes."""
    texts = [text for each in table.columns for text in (each.default_text, each.generated)]
    texts += [each.text for each in table.checks]
    texts += [text for each in table.indexes for text in (each.predicate, *(key.text for key in each.expressions))]
    return list(filter(None, texts))


def require_type_unnamed(table: Table, removed: Column, location: int) -> None:
    """Raise 2BP01 if the table has lost its last column of a type that one of its expressions still names."""
    kept = {each.id for column in table.columns for each in nested_types(column.declared)}
    for name in (each.name for each in nested_types(removed.declared) if each.id not in kept):
        if any(_locations(each, parse_stored_expression, name) for each in table_texts(table)):
            message = f'an expression of table {table.name} casts to type "{name}", so it needs column {removed.name}'
            raise SqlError("2BP01", message, location, "drop that constraint, index or default first")


def mentions_label(owner: Table | View, label: str) -> bool:
    """Return whether a literal in a stored text may be this label, or an array with it."""
    trees = (
        [parse_view_query(owner.text)] if isinstance(owner, View) else map(parse_stored_expression, table_texts(owner))
    )
    texts = (each.value for tree in trees for each in find_nodes(tree, ast.Constant) if isinstance(each.value, str))
    return any(each == label or ("{" in each and (label in each or "\\" in each)) for each in texts)


def _renamed(text: str, parse: Callable[[str], object], old: NamedType, new: NamedType) -> str:
    locations = _locations(text, parse, old.name) if old.name != new.name else []
    return replace_whole_names(text, dict.fromkeys(locations, quote_identifier(new.name))) if locations else text


def updated_type(declared: DataType | None, old: NamedType, new: NamedType) -> DataType | None:
    """Return a type with the new definition of one that it is or uses."""

    def change(part: UserType) -> DataType | None:
        if part.id == old.id:
            return new.declared
        if not isinstance(part, Domain):
            return None
        edit = partial(_renamed, parse=parse_stored_expression, old=old, new=new)
        base = part.base._replace(declared=with_type(part.base.declared, change))
        return replace(
            part, base=base, default=edit(part.default), checks=tuple((name, edit(text)) for name, text in part.checks)
        )

    return with_type(declared, change)


def _columns(owner: Table | View, old: NamedType, new: NamedType) -> tuple[Column, ...]:
    update = partial(updated_type, old=old, new=new)
    return tuple(replace(each, declared=update(each.declared), domain=update(each.domain)) for each in owner.columns)


def updated_view(view: View, old: NamedType, new: NamedType) -> View:
    """Return a view with the new definition of a type."""
    return replace(view, columns=_columns(view, old, new), text=_renamed(view.text, parse_view_query, old, new))


def updated_table(table: Table, old: NamedType, new: NamedType) -> Table:
    """Return a table with the new definition of a type."""

    def edit(text: str) -> str:
        return _renamed(text, parse_stored_expression, old, new)

    def edit_index(index: Index) -> Index:
        expressions = tuple(replace(each, text=edit(each.text)) for each in index.expressions)
        return replace(index, predicate=edit(index.predicate), expressions=expressions)

    columns = (
        replace(each, default_text=edit(each.default_text), generated=edit(each.generated))
        for each in _columns(table, old, new)
    )
    checks = tuple(replace(each, text=edit(each.text)) for each in table.checks)
    return replace(table, columns=tuple(columns), checks=checks, indexes=tuple(map(edit_index, table.indexes)))
