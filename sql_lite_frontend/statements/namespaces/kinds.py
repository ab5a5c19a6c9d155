"""The kinds of objects that a schema holds. Whatever concerns all objects of a schema goes through `KINDS`."""

from collections.abc import Callable
from functools import partial
from typing import NamedTuple

from argosy.node.base.coroutine import Coro
from argosy.sql.base.datatypes.builtin.enums import EnumType
from argosy.sql.base.datatypes.user_types import TypeDescriptor
from argosy.sql.base.system.qualified import schema_of
from argosy.sql.parser import ast
from argosy.sql.parser.schema import changes
from argosy.sql.statements.alter.renaming import move_table, move_view
from argosy.sql.statements.definition.sequences import change_sequence, drop_sequence
from argosy.sql.statements.routines.functions import drop_named, move_functions
from argosy.sql.statements.schema.context import SchemaContext
from argosy.sql.statements.schema.removal import drop
from argosy.sql.statements.types.dependents import keeping_row_type, release_row_types
from argosy.sql.statements.types.enums import drop_enum, move_enum
from argosy.sql.storage.catalog_dependency import find_in_catalog
from argosy.sql.storage.descriptor_encoding import decode_descriptor, decode_table
from argosy.sql.storage.descriptors import Sequence, View
from argosy.sql.storage.key_encoding import (
    ENUMS_PREFIX,
    ROUTINES_PREFIX,
    SEQUENCES_PREFIX,
    TABLES_PREFIX,
    USER_TYPES_PREFIX,
    VIEWS_PREFIX,
)
from argosy.sql.storage.namespaces import namespace_span
from argosy.sql.storage.routines import Overloads


class Kind(NamedTuple):
    """A kind of object. The key of each object starts with `prefix` and the encoding of its stored name.

    `name_of` reads the stored name from the value of a key. `drop` drops all objects of this kind that have a name,
    with CASCADE. `move` gives them another stored name, and updates whatever refers to them.
    """

    word: str
    prefix: bytes
    name_of: Callable[[bytes], str]
    drop: Callable[[SchemaContext, str], Coro[None]]
    move: Callable[[SchemaContext, str, str], Coro[None]]

    def names(self, context: SchemaContext, namespace: str) -> Coro[list[str]]:
        """Return the stored names of the objects in a schema."""
        start, end = namespace_span(self.prefix, namespace)

        def select(_: bytes, stored: bytes) -> str | None:
            return name if schema_of(name := self.name_of(stored)) == namespace else None

        return list(dict.fromkeys((yield from find_in_catalog(context.transaction, start, select, end))))


def _drop_relation(kind: str, context: SchemaContext, name: str) -> Coro[None]:
    if (yield from context.schema.kind_of(context.transaction, name)):  # A view may have gone with another one.
        # All tables go at once, so that none loses a column that has the row type of another.
        names = (yield from _TABLES.names(context, schema_of(name))) if kind == "table" else [name]
        statement = changes.Drop(kind, tuple(ast.TableName(each, each) for each in names), cascade=True)
        yield from release_row_types(context, statement)
        yield from drop(context, statement)


def _move_table(context: SchemaContext, old: str, new: str) -> Coro[None]:
    return keeping_row_type(context, old, move_table(context, old, new))


_TABLES = Kind(
    "table", TABLES_PREFIX, lambda each: decode_table(each).name, partial(_drop_relation, "table"), _move_table
)

# A schema is emptied in this order.
KINDS = (
    Kind("function", ROUTINES_PREFIX, lambda each: decode_descriptor(Overloads, each).name, drop_named, move_functions),
    Kind(
        "view",
        VIEWS_PREFIX,
        lambda each: decode_descriptor(View, each).name,
        partial(_drop_relation, "view"),
        move_view,
    ),
    _TABLES,
    Kind(
        "sequence",
        SEQUENCES_PREFIX,
        lambda each: decode_descriptor(Sequence, each).name,
        lambda context, name: drop_sequence(name, True, context.state, context.rng),
        lambda context, old, new: change_sequence(old, (("name", new),), context.state, context.rng),
    ),
    Kind("type", ENUMS_PREFIX, lambda each: decode_descriptor(EnumType, each).name, drop_enum, move_enum),
    Kind("type", USER_TYPES_PREFIX, lambda each: decode_descriptor(TypeDescriptor, each).name, drop_enum, move_enum),
)
