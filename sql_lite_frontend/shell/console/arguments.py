"""Parsing of meta-command arguments: words, table names and column lists. Names follow the rules of SQL."""

import re
from collections.abc import Mapping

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


def parse_name_list(text: str) -> list[str]:
    """Parse identifiers that are separated by spaces or commas. Raises `ShellError` if one is invalid."""
    return [parse_name(each) for each in LIST_ITEM_PATTERN.findall(text)]


def find_table(tables: Mapping[str, Table], name: str) -> Table:
    """Return the table called `name`. Raises `ShellError` if there is none."""
    if name not in tables:
        hint = f"existing tables: {', '.join(tables)}" if tables else "the database has no tables"
        raise ShellError(f"table {name} does not exist", hint)
    return tables[name]


def parse_names(text: str) -> list[str]:
    """Parse a comma-separated list of identifiers. Raises `ShellError` if one is invalid."""
    return [parse_name(each) for each in text.split(",")]
