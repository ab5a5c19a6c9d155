"""Parsing of meta-command arguments: words, table names and column lists. Names follow the rules of SQL."""

import re
from collections.abc import Mapping

from argosy.sql.base.system.qualified import stored_name
from argosy.sql.parser.conversion import SCHEMA_NAMES
from argosy.sql.shell.console.errors import ShellError
from argosy.sql.storage.catalog import Table

WORD_PATTERN = re.compile(r"""'((?:[^']|'')*)'(?!\S)|"((?:[^"]|"")*)"(?!\S)|(\S+)""")
NAME_PATTERN = re.compile(r'\s*(?:"((?:[^"]|"")+)"|([^\W\d]\w*))\s*')
LIST_ITEM_PATTERN = re.compile(r'(?:"[^"]*"|[^\s,])+')


def split_word(text: str) -> tuple[str, str]:
    """Split off the first word, which may be quoted, and return it and the rest. Both are empty for empty text."""
    match = WORD_PATTERN.match(text)
    if match is None:
        return "", ""
    if match[1] is not None:
        word = match[1].replace("''", "'")
    elif match[2] is not None:
        word = match[2].replace('""', '"')
    else:
        word = match[3]
    return word, text[match.end() :].strip()


def parse_name(text: str) -> str:
    """Parse a SQL identifier, folding it to lower case unless it is quoted. Raises `ShellError` if it is invalid."""
    match = NAME_PATTERN.fullmatch(text)
    if match is None:
        raise ShellError(
            f"{text.strip()[:80]} is not a valid name", 'put a name with special characters in "double quotes"'
        )
    return match[1].replace('""', '"') if match[1] is not None else match[2].lower()


def parse_table_name(text: str) -> str:
    """Parse the name of a table, which may have a schema, and return its stored name. Raises `ShellError`."""
    first = NAME_PATTERN.match(text)
    if first is None or not text.startswith(".", first.end()):
        return parse_name(text)
    schema = parse_name(first[0])
    return stored_name("" if schema in SCHEMA_NAMES else schema, parse_name(text[first.end() + 1 :]))


def parse_name_list(text: str) -> list[str]:
    """Parse names of tables that are separated by spaces or commas. Raises `ShellError` if one is invalid."""
    return [parse_table_name(each) for each in LIST_ITEM_PATTERN.findall(text)]


def find_table(tables: Mapping[str, Table], name: str) -> Table:
    """Return the table called `name`. Raises `ShellError` if there is none."""
    if name not in tables:
        hint = f"existing tables: {', '.join(tables)}" if tables else "the database has no tables"
        raise ShellError(f"table {name} does not exist", hint)
    return tables[name]


def parse_names(text: str) -> list[str]:
    """Parse a comma-separated list of identifiers. Raises `ShellError` if one is invalid."""
    return [parse_name(each) for each in text.split(",")]
