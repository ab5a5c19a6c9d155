"""The JSON documents of SHOW CATALOG. Drivers depend on their keys, so keys may be added but never changed."""

import json

from argosy.sql.base.datatypes.builtin.integers import SEQUENCE_TYPES
from argosy.sql.base.errors import shown
from argosy.sql.statements.reflection.definitions import default_text
from argosy.sql.statements.reflection.objects import Catalog
from argosy.sql.statements.sql_text import format_type
from argosy.sql.storage.descriptors import FIRST_EXPRESSION, Column, ForeignKey, Index, Sequence, Table, View

Document = dict[str, object]


def catalog_row(name: str, catalog: Catalog) -> tuple[str, str, str]:
    """Return the kind, the name and the JSON text of an existing object."""
    if name in catalog.tables:
        kind, document = "table", _table(catalog.tables[name], catalog)
    elif name in catalog.views:
        kind, document = "view", _view(catalog.views[name], catalog)
    else:
        kind, document = "sequence", _sequence(catalog.sequences[name], catalog)
    return kind, shown(name), json.dumps(document)


def _table(table: Table, catalog: Catalog) -> Document:
    key = {
        "name": table.primary_key_constraint,
        "columns": _names(table, table.primary_key),
        "comment": table.primary_key_comment or None,
    }
    return {
        "columns": [_column(each, catalog, at == table.generated_key) for at, each in enumerate(table.visible_columns)],
        "primary_key": None if table.has_hidden_key else key,
        "indexes": [_index(table, each) for each in table.indexes],
        "checks": [
            {
                "name": each.name,
                "condition": each.text[1:-1].strip(),
                "validated": each.validated,
                "comment": each.comment or None,
            }
            for each in table.checks
        ],
        "foreign_keys": [_foreign_key(table, each, catalog) for each in table.foreign_keys],
        "comment": table.comment or None,
    }


def _view(view: View, catalog: Catalog) -> Document:
    return {
        "columns": [_column(each, catalog, False) for each in view.columns],
        "query": view.text,
        "dependencies": list(map(shown, view.dependencies)),
        "comment": view.comment or None,
    }


def _sequence(sequence: Sequence, catalog: Catalog) -> Document:
    tables = (each for each in catalog.tables.values() if each.id == sequence.owner_id)
    owners = [
        [shown(table.name), each.name] for table in tables for each in table.columns if each.sequence == sequence.name
    ]
    return {
        "type": SEQUENCE_TYPES[sequence.declared] or "BIGINT",
        "start": sequence.start,
        "increment": sequence.increment,
        "minimum": sequence.minimum,
        "maximum": sequence.maximum,
        "cycle": sequence.cycle,
        "cache": sequence.cache,
        "owner": owners[0] if owners else None,
        "comment": sequence.comment or None,
    }


def _column(column: Column, catalog: Catalog, is_generated_key: bool) -> Document:
    sequence = catalog.sequences.get(column.sequence)
    return {
        "name": column.name,
        "type": format_type(column),
        "nullable": not column.not_null,
        "default": default_text(column) or None,
        "autoincrement": is_generated_key or bool(column.sequence),
        "identity": column.identity or None,
        "sequence": None if sequence is None else {"name": shown(sequence.name), **_sequence(sequence, catalog)},
        "generated": column.generated[1:-1].strip() or None,
        "comment": column.comment or None,
    }


def _index(table: Table, index: Index) -> Document:
    keys = [
        {
            "column": table.columns[each].name if each < FIRST_EXPRESSION else None,
            "expression": None if each < FIRST_EXPRESSION else table.key_column(index, each).name,
            "descending": offset in index.descending,
        }
        for offset, each in enumerate(index.columns)
    ]
    return {
        "name": index.name,
        "keys": keys,
        "include": _names(table, index.included),
        "where": index.predicate or None,
        "unique": index.declared_unique,
        "constraint": index.constraint,
        "building": index.building,
        "comment": index.comment or None,
    }


def _foreign_key(table: Table, key: ForeignKey, catalog: Catalog) -> Document:
    parent = catalog.tables.get(key.parent)
    parent_key = [] if parent is None or parent.has_hidden_key else _names(parent, parent.primary_key)
    return {
        "name": key.name,
        "columns": _names(table, table.positions_of(key.column_ids)),
        "parent": shown(key.parent),
        "parent_columns": key.parent_columns or parent_key,
        "on_delete": key.on_delete,
        "on_update": key.on_update,
        "match_full": key.match_full,
        "deferrable": key.deferrable,
        "initially_deferred": key.initially_deferred,
        "validated": key.validated,
        "comment": key.comment or None,
    }


def _names(table: Table, positions: tuple[int, ...]) -> list[str]:
    return [table.columns[each].name for each in positions]
