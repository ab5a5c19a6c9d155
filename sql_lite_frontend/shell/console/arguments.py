"""What follows a command's name: words, names of tables, lists of columns.

Owns how they are read; names as SQL reads them. Read next: sql_lite_frontend/shell/meta_commands.py.
"""

import re

from argosy.sql.shell.console.errors import ShellError

WORD_PATTERN = re.compile(r"""'((?:[^']|'')*)'(?!\S)|"((?:[^"]|"")*)"(?!\S)|(\S+)""")
NAME_PATTERN = re.compile(r'\s*(?:"((?:[^"]|"")+)"|([^\W\d]\w*))\s*')


def split_word(text: str) -> tuple[str, str]:
    """The first word, which may stand in quotes, and what follows it; nothing of nothing."""
    match = WORD_PATTERN.match(text)
    if match is None:
        return "", ""
    if match[1] is not None:
        found = match[1].replace("''", "'")
    elif match[2] is not None:
        found = match[2].replace('""', '"')
    else:
        found = match[3]
    return found, text[match.end() :].strip()


def parse_name(text: str) -> str:
    """A name as SQL reads it. Raises ShellError."""
    match = NAME_PATTERN.fullmatch(text)
    if match is None:
        raise ShellError(f"{text.strip()[:80]} is no name", 'a name with other signs than letters stands in "quotes"')
    return match[1].replace('""', '"') if match[1] is not None else match[2].lower()


def quote_name(text: str) -> str:
    """A name as a statement may hold it."""
    return '"' + text.replace('"', '""') + '"'


def parse_names(text: str) -> list[str]:
    """Names with commas between them. Raises ShellError."""
    return [parse_name(each) for each in text.split(",")]
