"""The command `.dump`, which streams tables from one snapshot to the shell's output.

The last line is written only after the last row. The splitter fails a script that lacks it, so a dump that was
interrupted or cut short cannot be loaded unnoticed.
"""

import re
from collections.abc import Callable, Iterator, Sequence
from contextlib import contextmanager

from argosy.node.base.coroutine import Coro
from argosy.sql.base.arrays import Array
from argosy.sql.base.datatypes.user_types import TypeDescriptor
from argosy.sql.base.errors import shown
from argosy.sql.base.lexical import quote_identifier
from argosy.sql.base.rows import Row
from argosy.sql.base.system.qualified import TEMPORARY_PREFIX, bare_name, is_temporary
from argosy.sql.session.result import translate_errors
from argosy.sql.session.session import Session
from argosy.sql.shell.console.arguments import find_table, parse_name_list
from argosy.sql.shell.console.errors import ShellError
from argosy.sql.shell.console.progress import lazy_progress
from argosy.sql.shell.console.splitter import DUMP_END, DUMP_START
from argosy.sql.shell.dump.outline import Outline, outline_dump
from argosy.sql.shell.dump.statements import dumped_columns, insert_statements, omitted_indexes, staging_table_name
from argosy.sql.shell.transfer.context import TransferContext
from argosy.sql.statements.reflection.definitions import schema_statement
from argosy.sql.statements.reflection.objects import read_catalog
from argosy.sql.storage.catalog import Table, all_enums, all_routines
from argosy.sql.storage.descriptor_encoding import decode_descriptor
from argosy.sql.storage.descriptors import Namespace
from argosy.sql.storage.key_encoding import USER_TYPES_PREFIX, prefix_end
from argosy.sql.storage.namespaces import all_namespaces
from argosy.sql.storage.padding import padded_positions
from argosy.sql.storage.routines import Routine
from argosy.txn.client.transaction import KvTransaction
from argosy.txn.protocol.errors import ArgosyError

INCOMPLETE_LINE = "-- INCOMPLETE: the dump was interrupted here.\n"


def dump_tables(context: TransferContext, argument: str) -> None:
    """Run `.dump`. An unknown table or a definition that cannot be dumped raises `ShellError` before any output.

    If the dump leaves out an object, `ShellError` is raised after the rest has been written.
    """
    names, screen = parse_name_list(argument), context.screen
    with _snapshot(context.session) as transaction, lazy_progress(screen, "dumping") as progress:
        catalog = context.run(translate_errors(read_catalog(transaction)))
        names = list(dict.fromkeys((catalog.find(each) or find_table(catalog.tables, each)).name for each in names))
        counters = context.session.session_state.counters
        enums = context.run(translate_errors(all_enums(transaction)))
        enums = [each for each in enums if not is_temporary(each.name)]
        outlining = outline_dump(names or catalog.names, catalog, enums, counters, transaction)
        outline = context.run(translate_errors(outlining))
        outline.first[:0] = _schema_statements(
            context.run(translate_errors(all_namespaces(transaction))), outline, not names
        )
        routines = context.run(translate_errors(all_routines(transaction)))
        omissions = _omitted_functions(routines, outline, not names)
        omissions += [each for table, _ in outline.tables for each in omitted_indexes(catalog.tables[table.name])]
        if not names:
            omissions += context.run(translate_errors(_omitted_types(transaction)))
        for warning in (*outline.warnings, *omissions):
            screen.warn(shown(warning))
        count = 0

        def on_rows(rows: int) -> None:
            nonlocal count
            count += rows
            if not screen.shows_on_terminal:  # A bar would be drawn over the rows.
                progress(count, None)

        screen.show_script(_script(context, outline, staging_table_name(catalog.names), on_rows))
    if omissions:
        raise ShellError(
            f"the dump leaves out {len(omissions):,} object{'s' * (len(omissions) > 1)}",
            "use pg_dump or a backup for a complete copy, or name only the tables that you need after .dump",
        )


def _definitions(outline: Outline) -> str:
    return "\n".join(
        (*outline.first, *(each for _, statements in outline.tables for each in statements), *outline.last)
    )


def _omitted_functions(routines: list[Routine], outline: Outline, is_whole: bool) -> list[str]:
    """Return a message for each stored function, or for those that a partial dump calls. A script cannot create one."""
    text = _definitions(outline)
    return [
        f"function {name} is not in the dump, and what calls it cannot be loaded without it"
        for name in dict.fromkeys(each.name for each in routines if not is_temporary(each.name))
        if is_whole or re.search(rf'(?<!\w){re.escape(bare_name(name))}"?\s*\(', text, re.IGNORECASE)
    ]


def _omitted_types(transaction: KvTransaction) -> Coro[list[str]]:
    rows = yield from transaction.scan(USER_TYPES_PREFIX, prefix_end(USER_TYPES_PREFIX))
    names = (decode_descriptor(TypeDescriptor, value).name for _, value in rows)
    return [f"type {name} is not in the dump" for name in names if not is_temporary(name)]


def _schema_statements(namespaces: list[Namespace], outline: Outline, is_whole: bool) -> list[str]:
    """Return the statements that create all schemas, or those that the definitions of a partial dump mention."""
    text = _definitions(outline)
    lasting = (each for each in namespaces if not each.name.startswith(TEMPORARY_PREFIX))
    return [schema_statement(each) for each in lasting if is_whole or f"{quote_identifier(each.name)}." in text]


@contextmanager
def _snapshot(session: Session) -> Iterator[KvTransaction]:
    """Yield the session's open transaction, or else one that ends with the block."""
    if session.failed:
        raise ShellError("the current transaction was aborted", "run ROLLBACK first")
    is_own = session.transaction is None
    if is_own:
        session.begin()
    assert session.transaction is not None, "begin() must open a transaction"
    try:
        yield session.transaction
    finally:
        if is_own:
            session.rollback()


def _script(
    context: TransferContext,
    outline: Outline,
    staging_table: str,
    on_rows: Callable[[int], None],
) -> Iterator[str]:
    """Yield the text of the dump, in whole lines."""
    yield f"{DUMP_START}\n"
    yield _paragraph(outline.first)
    try:
        for table, statements in outline.tables:
            yield _paragraph(statements)
            for statement in insert_statements(table, _rows(context, table, on_rows), staging_table):
                context.raise_if_cancelled()
                yield f"{statement};\n"
    except ArgosyError, ShellError:
        yield INCOMPLETE_LINE
        raise
    yield f"{_paragraph(outline.last)}\n{DUMP_END}\n"


def _paragraph(statements: Sequence[str]) -> str:
    return "\n" * bool(statements) + "".join(f"{each};\n" for each in statements)


def _rows(context: TransferContext, table: Table, on_rows: Callable[[int], None]) -> Iterator[Row]:
    names = ", ".join(quote_identifier(each.name) for each in dumped_columns(table))
    result = context.run(context.session.execute(f"SELECT {names} FROM {quote_identifier(table.name)}"))
    padded = padded_positions(dumped_columns(table))
    for rows in context.batches(result):
        if any(_ends_with_space(row[position]) for position in padded for row in rows):
            raise ShellError(f"{table.name} has bpchar values with trailing spaces; use pg_dump or a backup")
        yield from rows
        on_rows(len(rows))


def _ends_with_space(value: object) -> bool:
    texts = value.items if isinstance(value, Array) else (value,)
    return any(isinstance(each, str) and each.endswith(" ") for each in texts)
