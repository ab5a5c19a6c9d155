"""The statements that recreate tables, indexes, views and sequences exactly. They have no terminators."""

from collections.abc import Iterable
from dataclasses import replace
from itertools import takewhile

from argosy.sql.base.datatypes.builtin.enums import ENUM_SPELLING, EnumType
from argosy.sql.base.datatypes.builtin.integers import SEQUENCE_TYPES, SMALLINT, sequence_limits
from argosy.sql.base.datatypes.registry import postgres_spelling
from argosy.sql.base.lexical import quote_identifier
from argosy.sql.base.sharding import bucket_clause
from argosy.sql.base.system.qualified import sibling_name
from argosy.sql.base.types import Type
from argosy.sql.planner.columns import column_default
from argosy.sql.planner.stored.defaults import default_sequence
from argosy.sql.statements.reflection.objects import Catalog
from argosy.sql.statements.sql_text import format_literal, format_type
from argosy.sql.storage.descriptors import (
    FIRST_EXPRESSION,
    Check,
    Column,
    ForeignKey,
    Index,
    Namespace,
    Sequence,
    Table,
    View,
    constraint_timing,
)
from argosy.sql.storage.terms import supported_classes


def object_statements(name: str, catalog: Catalog, script: bool = False) -> list[str]:
    """Return the statements that create an object, with the sequences that it owns and its comments."""
    match found := catalog.find(name):
        case Table():
            sequences = [
                catalog.sequences[each.sequence] for each in found.columns if _needs_statement(found, each, catalog)
            ]
            created = [statement for each in sequences for statement in sequence_statements(each)]
            return [*created, *table_statements(found, catalog, script), *ownership_statements(found, catalog)]
        case View():
            return view_statements(found)
        case Sequence():
            return sequence_statements(found)
    return []


def script_names(names: Iterable[str], catalog: Catalog) -> list[str]:
    """Order objects so that their `object_statements` can run, and leave out the sequences that a table creates."""
    wanted = list(dict.fromkeys(names))
    tables = [catalog.tables[each] for each in wanted if each in catalog.tables]
    owned = {column.sequence for each in tables for column in each.columns}
    return [
        *(each for each in wanted if each in catalog.sequences and each not in owned),
        *(each.name for each in tables),
        *(each.name for each in catalog.in_dependency_order(wanted)),
    ]


# -- Tables ----------------------------------------------------------------------------------------------------------


def table_statements(table: Table, catalog: Catalog, script: bool = False) -> list[str]:
    """Return CREATE TABLE, followed by the statements for its other indexes and constraints, and its comments.

    The leading UNIQUE constraints are part of CREATE TABLE. The order of all indexes, by which the planner breaks ties,
    stays the same. A `script` has one column per line. Otherwise the text is that of SHOW CREATE TABLE, which writes a
    unique index like a constraint, and every integer key as INTEGER.
    """
    other_names = {each.name for each in table.checks} | {each.name for each in table.foreign_keys}
    inline = list(takewhile(lambda each: _can_be_constraint(each) and each.name not in other_names, table.indexes))
    inline = list(takewhile(lambda each: each.constraint or not script, inline))
    constraints: list[Check | ForeignKey] = [*table.checks, *table.foreign_keys]
    parts = [_column_definition(table, each, catalog, script) for each in table.visible_columns]
    if not table.has_hidden_key:
        name = table.primary_key_name and f"CONSTRAINT {quote_identifier(table.primary_key_name)} "
        parts.append(f"{name}PRIMARY KEY ({_column_list(table, table.primary_key)})")
    parts += [_constraint(table, each) for each in (*inline, *(each for each in constraints if each.validated))]
    body = "\n  " + ",\n  ".join(parts) + "\n" if script else ", ".join(parts)
    return [
        f"CREATE TABLE {quote_identifier(table.name)} ({body}){bucket_clause(table.bucket_count)}",
        *(_index_statement(table, each) for each in table.indexes[len(inline) :] if has_statement(table, each)),
        *(add_constraint(table, each) for each in constraints if not each.validated),
        *_table_comments(table, catalog),
        *(comment for each in constraints for comment in constraint_comment(table, each.name, each.comment)),
    ]


def add_constraint(table: Table, constraint: Check | ForeignKey | Index) -> str:
    """Return the ALTER TABLE that adds a constraint."""
    suffix = "" if isinstance(constraint, Index) or constraint.validated else " NOT VALID"
    return f"ALTER TABLE {quote_identifier(table.name)} ADD {_constraint(table, constraint)}{suffix}"


def _can_be_constraint(index: Index) -> bool:
    has_options = index.descending or index.included or index.nulls_not_distinct
    return index.declared_unique and index.is_plain and not has_options


def _constraint(table: Table, constraint: Check | ForeignKey | Index) -> str:
    match constraint:
        case Check():
            body = f"CHECK {constraint.text}"
        case Index():
            body = f"UNIQUE ({_column_list(table, constraint.columns)}){bucket_clause(constraint.bucket_count)}"
            body += constraint_timing(constraint)
        case ForeignKey():
            body = foreign_key_text(table, constraint)
    return f"CONSTRAINT {quote_identifier(constraint.name)} {body}"


def foreign_key_text(table: Table, key: ForeignKey) -> str:
    """Return the definition of a foreign key, without its name."""
    parts = [f"FOREIGN KEY ({_column_list(table, table.positions_of(key.column_ids))})"]
    parts.append(f"REFERENCES {quote_identifier(key.parent)}")
    parts += [f"({', '.join(map(quote_identifier, key.parent_columns))})"] * bool(key.parent_columns)
    parts += ["MATCH FULL"] * key.match_full
    actions = (("DELETE", key.on_delete), ("UPDATE", key.on_update))
    parts += [f"ON {event} {action.upper()}" for event, action in actions if action != "no action"]
    return " ".join(parts) + constraint_timing(key)


def _column_definition(table: Table, column: Column, catalog: Catalog, script: bool) -> str:
    name, kind = quote_identifier(column.name), format_type(column)
    if spelling := postgres_spelling(column.declared):
        kind = kind.replace(str(column.declared), spelling)
    if is_serial(table, column, catalog):
        return f"{name} {'SMALLSERIAL' if column.declared else 'SERIAL'}"
    is_key = column.type is Type.INTEGER and table.primary_key == (table.columns.index(column),)
    # A key that is spelled INTEGER is generated when a row has none.
    parts = [name, "BIGINT" if script and is_key and column.manual_key and kind == "INTEGER" else kind]
    parts += ["NOT NULL"] * column.not_null + ["AUTOINCREMENT"] * column.autoincrement
    if column.identity:
        options = f"SEQUENCE NAME {quote_identifier(column.sequence)} {_options(catalog.sequences[column.sequence])}"
        parts.append(f"GENERATED {column.identity.upper()} AS IDENTITY ({options.strip()})")
    elif column.generated:
        parts.append(f"GENERATED ALWAYS AS {column.generated} STORED")
    elif default := default_text(column):
        parts.append(f"DEFAULT {default}")
    return " ".join(parts)


def default_text(column: Column) -> str:
    """Return the SQL text of a column's default, which is empty if it has none."""
    return column.default_text or (format_literal(column_default(column).value) if column.default else "")


def has_statement(table: Table, index: Index) -> bool:
    """Return whether `table_statements` includes an index. It leaves out those that can have no entries."""
    return not index.method or bool(supported_classes(table, index))


def _index_statement(table: Table, index: Index) -> str:
    if index.constraint and _can_be_constraint(index) and table.constraint_names.count(index.name) == 1:
        return add_constraint(table, index)
    classes = {offset: f" {quote_identifier(name)}" for offset, name in enumerate(index.operator_classes) if name}
    keys = (
        (
            f"({index.expressions[each - FIRST_EXPRESSION].text})"
            if each >= FIRST_EXPRESSION
            else _column_list(table, (each,))
        )
        + (classes.get(offset, "") if index.method else "")
        + " DESC" * (offset in index.descending)
        for offset, each in enumerate(index.columns)
    )
    kind = "UNIQUE INDEX" if index.declared_unique else "INDEX"
    head = f"CREATE {kind} {quote_identifier(index.name)} ON {quote_identifier(table.name)}"
    head += f" USING {index.method}" if index.method else ""
    included = f" INCLUDE ({_column_list(table, index.included)})" if index.included else ""
    included += " NULLS NOT DISTINCT" * index.nulls_not_distinct + bucket_clause(index.bucket_count)
    return f"{head} ({', '.join(keys)}){included}{index.predicate and f' WHERE {index.predicate}'}"


def _column_list(table: Table, positions: Iterable[int]) -> str:
    return ", ".join(quote_identifier(table.columns[position].name) for position in positions)


# -- Sequences and views ---------------------------------------------------------------------------------------------


def is_serial(table: Table, column: Column, catalog: Catalog) -> bool:
    """Return whether SERIAL or SMALLSERIAL says all about a column and its sequence."""
    if not (column.sequence and column.not_null and column.default_text) or default_sequence(column) != column.sequence:
        return False
    sequence, name = (
        catalog.sequences[column.sequence],
        sibling_name(table.name, replace(table, columns=(column,)).constraint_name((0,), "seq", 0)),
    )
    usual = (None, "") if not column.declared else (SMALLINT, "AS SMALLINT")
    return column.type is Type.INTEGER and (column.declared, _options(sequence)) == usual and sequence.name == name


def _needs_statement(table: Table, column: Column, catalog: Catalog) -> bool:
    """Return whether the column owns a sequence that its definition does not create."""
    return bool(column.sequence) and not (column.identity or column.autoincrement or is_serial(table, column, catalog))


def implicit_sequences(table: Table, catalog: Catalog) -> list[Column]:
    """Return the columns whose definitions create their sequences."""
    return [each for each in table.columns if each.sequence and not _needs_statement(table, each, catalog)]


def ownership_statements(table: Table, catalog: Catalog) -> list[str]:
    """Return the statements that give the table's columns the sequences that were created separately."""
    return [
        f"ALTER SEQUENCE {quote_identifier(each.sequence)} OWNED BY {_member(table.name, each.name)}"
        for each in table.columns
        if _needs_statement(table, each, catalog)
    ]


def sequence_statements(sequence: Sequence) -> list[str]:
    """Return CREATE SEQUENCE and the comment. The sequence starts from its beginning."""
    name = quote_identifier(sequence.name)
    return [f"CREATE SEQUENCE {name} {_options(sequence)}".rstrip(), *_comment(f"SEQUENCE {name}", sequence.comment)]


def _options(sequence: Sequence) -> str:
    """Return the options in which a sequence differs from a new one."""
    highest = sequence_limits(sequence.declared)[1]
    low, high, start = (
        (1, highest, sequence.minimum) if sequence.increment > 0 else (-highest - 1, -1, sequence.maximum)
    )
    options = (
        ("AS", SEQUENCE_TYPES[sequence.declared], ""),
        ("INCREMENT BY", sequence.increment, 1),
        ("MINVALUE", sequence.minimum, low),
        ("MAXVALUE", sequence.maximum, high),
        ("START WITH", sequence.start, start),
        ("CACHE", sequence.cache, 1),
    )
    return " ".join(
        [f"{word} {value}" for word, value, usual in options if value != usual] + ["CYCLE"] * sequence.cycle
    )


def view_statements(view: View) -> list[str]:
    """Return CREATE VIEW and the comments."""
    name, columns = quote_identifier(view.name), ", ".join(quote_identifier(each.name) for each in view.columns)
    return [
        f"CREATE VIEW {name} ({columns}) AS {view.text}",
        *_comment(f"VIEW {name}", view.comment),
        *_column_comments(view),
    ]


def schema_statement(namespace: Namespace) -> str:
    """Return the statement that creates a schema, unless it exists."""
    comment = f" COMMENT {format_literal(namespace.comment)}" * bool(namespace.comment)
    return f"CREATE SCHEMA IF NOT EXISTS {quote_identifier(namespace.name)}{comment}"


def enum_statement(enum: EnumType) -> str:
    """Return the statement that creates an enum type. The dumps of two tables can share a type, so it may exist."""
    labels, comment = ", ".join(map(format_literal, enum.labels)), enum.comment and format_literal(enum.comment)
    head = f"CREATE {ENUM_SPELLING} IF NOT EXISTS {quote_identifier(enum.name)}"
    return f"{head} ({labels}){comment and f' COMMENT {comment}'}"


# -- Comments --------------------------------------------------------------------------------------------------------


def _table_comments(table: Table, catalog: Catalog) -> list[str]:
    comments = [*_comment(f"TABLE {quote_identifier(table.name)}", table.comment), *_column_comments(table)]
    for index in table.indexes:
        comments += _comment(
            f"INDEX {quote_identifier(sibling_name(table.name, index.name))}",
            index.comment if has_statement(table, index) else "",
        )
    for each in implicit_sequences(table, catalog):
        comments += _comment(f"SEQUENCE {quote_identifier(each.sequence)}", catalog.sequences[each.sequence].comment)
    return comments + constraint_comment(table, table.primary_key_constraint, table.primary_key_comment)


def constraint_comment(table: Table, name: str, text: str) -> list[str]:
    """Return the COMMENT ON of a constraint in a list, which is empty if `text` is."""
    return _comment(f"CONSTRAINT {quote_identifier(name)} ON {quote_identifier(table.name)}", text)


def _column_comments(owner: Table | View) -> list[str]:
    return [
        text for each in owner.columns for text in _comment(f"COLUMN {_member(owner.name, each.name)}", each.comment)
    ]


def _member(owner: str, name: str) -> str:
    return f"{quote_identifier(owner)}.{quote_identifier(name)}"


def _comment(subject: str, text: str) -> list[str]:
    return [f"COMMENT ON {subject} IS {format_literal(text)}"] if text else []
