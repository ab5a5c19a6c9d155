"""The tokens of PostgreSQL's dialect, and the limits that apply before its grammar sees a text.

The scanner must agree with PostgreSQL's on where each string and comment ends, or tokens could escape the limits.
"""

import re
from collections.abc import Iterator
from typing import NamedTuple

from argosy.sql.base.errors import SqlError
from argosy.sql.base.lexical import comment_end
from argosy.sql.base.pausing import allow_pause

SCRIPT_BYTES_MAX = 64 << 20
SCRIPT_TOKENS_MAX = 1_000_000  # The parse tree takes about 400 bytes for each.
NESTING_MAX = 200  # brackets
CHAIN_TOKENS_MAX = 10_000  # consecutive tokens at one level of brackets, with no separator among them
REREAD_CHARS_MAX = 20_000_000

_OPERATOR_RUN = re.compile(r"[-+*/<>=~!@#%^&|`?]{32,}")
_LETTER = r"A-Za-z_\x80-\U0010ffff"
_ESCAPED = r"'(?>[^'\\]++|''|\\.)*+'"
# Two strings that only white space with a line break separates are one, and the second inherits the first one's E.
_CONTINUATION = r"(?>[ \t\f\v]|--[^\r\n]*+)*+[\r\n](?>[ \t\r\n\f\v]|--[^\r\n]*+)*+"
_TOKEN = re.compile(
    r"(?>[ \t\r\n\f\v]++|--[^\r\n]*+)*+(?:(?P<punctuation>[,()\[\];])"
    rf"|(?P<string>'(?>[^']++|'')*+'|[eE]{_ESCAPED}(?>{_CONTINUATION}{_ESCAPED})*+)"
    r"|(?P<number>[0-9][0-9_]*+(?:\.[0-9_]*+)?(?:[eE][-+]?[0-9]++)?)"
    rf"|(?P<word>[{_LETTER}][{_LETTER}0-9$]*+)"
    r'|(?P<name>"(?>[^"]++|"")*+")|(?P<parameter>\$[0-9]++)'
    rf"|(?P<dollars>\$(?:[{_LETTER}][{_LETTER}0-9]*+)?\$)|(?P<comment>/\*)|(?P<symbol>::|.)|\Z)",
    re.DOTALL,
)
# The grammar makes a flat list of what most of these separate. An operand of a set operation adds only one level.
_SEPARATORS = frozenset((",", ";", "and", "or", "when", "union", "intersect", "except"))


class Token(NamedTuple):
    """A token that occupies `text[start:end]`.

    `kind` is `word`, `name` for a quoted one, `string`, `number`, `parameter`, `punctuation` or `symbol`. Each
    character of an operator other than `::` is a symbol of its own.
    """

    kind: str
    start: int
    end: int


def scan(text: str, position: int = 0) -> Iterator[Token]:
    """Yield the tokens from `position` on. An unterminated comment or dollar quote extends to the end."""
    return map(Token._make, _spans(text, position))


def _spans(text: str, position: int) -> Iterator[tuple[str, int, int]]:
    while (match := _TOKEN.match(text, position)) and (kind := match.lastgroup):
        allow_pause()
        start, position = match.span(kind)
        if kind == "comment":
            position = _comment_end(text, start)
        elif kind == "dollars":
            closing = text.find(match[kind], position)
            position = len(text) if closing < 0 else closing + position - start
            yield "string", start, position
        else:
            yield kind, start, position


def _comment_end(text: str, start: int) -> int:
    try:
        return comment_end(text, start)
    except SqlError:
        return len(text)


def too_deep(location: int = -1) -> SqlError:
    """Return the error for a statement whose tree is too deep to be built."""
    return SqlError("54001", "statement is nested too deeply", location, "split long chains of operators or of UNION")


def check_script(text: str) -> None:
    """Raise 54000 if the text is too long, or 22021 if it has a NUL or cannot be encoded as UTF-8."""
    try:
        size = len(text) if text.isascii() or len(text) > SCRIPT_BYTES_MAX else len(text.encode())
    except UnicodeEncodeError as error:
        raise SqlError("22021", "statement contains invalid UTF-8 or an unpaired surrogate", error.start) from None
    if size > SCRIPT_BYTES_MAX:
        hint = "load many rows with COPY or with several INSERTs"
        raise SqlError("54000", f"query is longer than the limit of {SCRIPT_BYTES_MAX} bytes", hint=hint)
    if "\0" in text:  # The grammar would ignore the rest.
        raise SqlError("22021", 'invalid byte sequence for encoding "UTF8": 0x00', text.index("\0"))


def check_tokens(text: str) -> int:
    """Return the number of words and symbols, each of which can add a level to the tree.

    Raises 54000 if the text has too many tokens, or 54001 if its brackets or its chains of operators are too long.
    """
    levels, chain, outer_chains = 0, 0, list[int]()
    for count, (kind, start, end) in enumerate(_spans(text, 0)):
        if count == SCRIPT_TOKENS_MAX:
            hint = "load many rows with COPY or with several INSERTs, and send a long script in parts"
            raise SqlError("54000", f"query has more than {SCRIPT_TOKENS_MAX} tokens", start, hint)
        chain += 1
        levels += kind in ("word", "symbol")
        if kind in ("punctuation", "word"):
            token = text[start:end].lower()
            if token in _SEPARATORS:
                chain = 0
            elif token in ("(", "["):
                outer_chains.append(chain)
                chain = 0
            elif token in (")", "]") and outer_chains:
                chain = outer_chains.pop()
        if len(outer_chains) > NESTING_MAX:
            raise SqlError("54001", f"statement is nested more than {NESTING_MAX} levels deep", start)
        if chain > CHAIN_TOKENS_MAX:
            raise too_deep(start)
    if _reread_chars(text) > REREAD_CHARS_MAX and sum(map(_reread_chars, _unquoted_parts(text))) > REREAD_CHARS_MAX:
        raise SqlError("54001", "statement has too many adjacent signs or comments", hint="put spaces between them")
    return levels


def _reread_chars(text: str) -> int:
    """Estimate the work of the grammar, which reads a run of operator characters again after each sign or `/*`."""
    total = 0
    for match in _OPERATOR_RUN.finditer(text):
        run = match[0]
        code = run if "*/" in run else run.partition("--")[0]
        total += len(run) * (run.count("/*") + code.count("+") + code.replace("--", "").count("-"))
    return total


def _unquoted_parts(text: str) -> Iterator[str]:
    position = 0
    for kind, start, end in _spans(text, 0):
        if kind in ("string", "name"):
            yield text[position:start]
            position = end
    yield text[position:]
