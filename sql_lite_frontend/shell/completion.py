"""Tab completion of SQL keywords, tables, columns, commands and file names.

After a table name or alias and a dot, only that table's columns are offered. Elsewhere, the columns of tables that the
statement mentions come before those of other tables.
"""

import re
from collections.abc import Iterable, Iterator

from prompt_toolkit.completion import CompleteEvent, Completer, Completion, PathCompleter
from prompt_toolkit.document import Document

from argosy.sql.base.dialect import Dialect
from argosy.sql.base.errors import shown
from argosy.sql.planner.binding.rules import rules_of
from argosy.sql.shell.catalog_cache import CatalogCache
from argosy.sql.shell.console.formats import FORMATTERS
from argosy.sql.shell.console.splitter import is_command
from argosy.sql.shell.meta_commands import COMMANDS
from argosy.sql.shell.transfer.exporter import LEADING_OPTIONS
from argosy.sql.shell.transfer.options import PARSERS
from argosy.sql.storage.catalog import Table

FILE_COMMANDS = ("\\i", "\\o", ".import", ".export")
TABLE_COMMANDS = (".tables", ".schema", ".dump", "\\copy")
_OPENINGS = {"PRIMARY KEY": " (", "COLUMNS": " (", "TYPES": " (", "NULL": " '"}
IMPORT_OPTIONS = tuple(name + _OPENINGS.get(name, " ") for name in PARSERS)
WORD = re.compile(r"(?:([^\W\d]\w*)\.)?([^\W\d]\w*)?$")
KEYWORDS = re.findall(
    r"\w+",
    """
    ALL AND AS ASC BEGIN BETWEEN BY CASE CAST CHECK COMMIT CONFLICT CREATE CROSS DEFAULT DELETE DESC DISTINCT DO DROP
    ELSE END EXCEPT EXISTS EXPLAIN FALSE FROM GROUP HAVING IF IN INDEX INNER INSERT INTERSECT INTO IS JOIN KEY LEFT
    LIKE LIMIT NODES NOT NOTHING NULL OFFSET ON OR ORDER PRIMARY RANGES RETURNING ROLLBACK SELECT SET SHOW TABLE TABLES
    THEN TRUE UNION UNIQUE UPDATE USING VALUES WHEN WHERE WITH
    INTEGER REAL NUMERIC TEXT BLOB BOOLEAN DATE TIMESTAMP
    """,
)


class SqlCompleter(Completer):
    """The shell's completer for prompt_toolkit."""

    def __init__(self, catalog: CatalogCache) -> None:
        self._catalog = catalog
        self._files = PathCompleter(expanduser=True)

    def get_completions(self, document: Document, event: CompleteEvent) -> Iterable[Completion]:
        """Yield the completions of the word at the cursor."""
        before = document.text_before_cursor.lstrip()
        if not is_command(before) and before not in ("\\", "."):
            yield from self._complete_statement(document)
            return
        name, space, rest = before.partition(" ")
        if not space:
            yield from _complete_prefix(name, COMMANDS)
        elif name in FILE_COMMANDS and " " not in (file := LEADING_OPTIONS.sub("", rest, count=1)):
            yield from self._files.get_completions(Document(file), event)
        elif name == ".mode":
            yield from _complete_prefix(rest, FORMATTERS)
        elif name == "\\d":
            yield from _complete_prefix(rest, map(shown, self._catalog.tables))
        elif name in TABLE_COMMANDS:
            yield from _complete_prefix(rest.rpartition(" ")[2], map(shown, self._catalog.tables))
        elif name == ".import":
            yield from _complete_prefix(rest.rpartition(" ")[2], (*map(shown, self._catalog.tables), *IMPORT_OPTIONS))
        elif name == ".export":
            yield from self._complete_statement(document)

    def _complete_statement(self, document: Document) -> Iterator[Completion]:
        match = WORD.search(document.text_before_cursor)
        assert match is not None, "WORD matches the empty string, so the search cannot fail"
        table, prefix = match[1], match[2] or ""
        tables = self._catalog.tables
        if table is not None:
            descriptor = tables.get(table.lower()) or self._resolve_alias(table.lower(), document.text.lower())
            yield from _complete_prefix(
                prefix, [each.name for each in descriptor.visible_columns] if descriptor else []
            )
        elif prefix:
            yield from _complete_prefix(prefix, self._candidates(document.text.lower(), prefix.isupper()))

    def _resolve_alias(self, alias: str, text: str) -> Table | None:
        """Return the table that has this alias in `text`, if any."""
        names = re.findall(rf"(\w+)\s+(?:as\s+)?{re.escape(alias)}\b", text)
        return next((self._catalog.tables[each] for each in names if each in self._catalog.tables), None)

    def _candidates(self, text: str, upper: bool) -> Iterator[str]:
        """Yield the columns of mentioned tables, then tables, keywords and functions, then all other columns."""
        mentioned = set(re.findall(r"\w+", text))
        tables = self._catalog.tables.values()
        keywords = [each if upper else each.lower() for each in KEYWORDS]
        yield from (column.name for each in tables if each.name in mentioned for column in each.columns)
        yield from (shown(each.name) for each in tables)
        yield from keywords
        yield from rules_of(Dialect.ARGOSY).functions.public_names()
        yield from (column.name for each in tables if each.name not in mentioned for column in each.columns)


def _complete_prefix(prefix: str, words: Iterable[str]) -> Iterator[Completion]:
    start = prefix.lower()
    for word in dict.fromkeys(words):
        if word.lower().startswith(start) and word != prefix:
            yield Completion(word, -len(prefix))
