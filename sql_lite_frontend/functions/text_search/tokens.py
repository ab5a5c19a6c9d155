"""The division of a text into tokens, with the results of PostgreSQL's default parser, in linear time.

The patterns apply to the text's *shape*, in which each character beyond ASCII is replaced by one for its class.
"""

import re
from collections.abc import Iterator
from enum import Enum, auto
from typing import NamedTuple

from argosy.sql.base.datatypes.text_search.lexemes import LEXEME_BYTES_MAX
from argosy.sql.base.errors import SqlError
from argosy.sql.base.pausing import paced
from argosy.sql.functions.text_search.characters import LETTER, MARK, shape_of

DOCUMENT_CHARS_MAX = 4 << 20


class Kind(Enum):
    """The classes of tokens that dictionaries and headlines tell apart."""

    WORD = auto()  # Only these are stemmed.
    NAME = auto()  # a word with digits, an address or a path
    NUMBER = auto()
    MARKUP = auto()  # an entity, or the scheme of a URL
    TAG = auto()
    BLANK = auto()


class Token(NamedTuple):
    """A piece of a text. A URL or a hyphenated word `is_compound`, and its parts follow it."""

    kind: Kind
    text: str
    is_compound: bool = False


_ALPHA = f"A-Za-z{LETTER}"
_ALNUM = f"0-9{_ALPHA}"
_PART = rf"(?>[{_ALPHA}]|[0-9]++[{_ALPHA}{MARK}])[{_ALNUM}{MARK}]*+"
_WITH_DIGIT = rf"(?=[{_ALPHA}{MARK}]*+[0-9]){_PART}"
_EXPONENT = r"[eE][-+]?[0-9]++"
_FILE = r"\w[\w-]*+(?>\.\w[\w-]*+)*+"
_PARENT = r"\.\.(?=[/\s]|\Z)"
_STEP = rf"/(?>[.~]/){{0,64}}+(?>[.~]?{_FILE}|{_PARENT})"  # Without a bound, `/././.` would take quadratic time.
_PATH_START = rf"(?>{_WITH_DIGIT}|[A-Za-z]++)(?>\.{_FILE}|{_STEP})|(?>[0-9]++|[.~]?){_STEP}|~{_FILE}|{_PARENT}"
_ATTRIBUTES = r"""(?>[\w\s=#/:.&?%~-]++|"(?>[^"\\]++|\\.)*+"|'(?>[^'\\]++|\\.)*+')*+>"""
_BLANKS = rf"[^{_ALNUM}<&/+-]*+"
_FLAGS = re.ASCII | re.DOTALL

# The first alternative that matches wins. Each group is named after its kind.
_TOKEN = re.compile(
    rf"(?P<NUMBER>[0-9]++(?>\.[0-9]++){{2,}}+|[-+]?[0-9]++(?>\.[0-9]++)?{_EXPONENT}"
    rf"|[-+]?[0-9]++\.[0-9]++(?!\.[0-9])|[-+][0-9]++(?!\.[0-9])|[0-9]++(?![{_ALPHA}{MARK}]|{_STEP}))"
    rf"|(?P<NAME>(?>{_PATH_START})(?>{_STEP})*+)"
    rf"|(?P<MARKUP>[A-Za-z]++://|&(?>[A-Za-z:_][{_ALNUM}:_.-]*+|#[0-9]++|#[xX][0-9A-Fa-f]++);)"
    rf"|(?P<WORD>{_PART}(?>-{_PART})*+)"
    rf"|(?P<TAG><(?>/[A-Za-z]|[A-Za-z:_])[{_ALNUM}:_.-]*+(?>/?>|\s{_ATTRIBUTES})|<(?>![Dd]|\?x){_ATTRIBUTES})"
    rf"|(?P<BLANK>.{_BLANKS})",
    _FLAGS,
)
_PLAIN_WORD = re.compile(rf"([{_ALPHA}]++)([\s,]{_BLANKS})", _FLAGS)  # Most of any prose needs no other pattern.
_LABELS = re.compile(rf"(?![0-9]++{_EXPONENT})[A-Za-z0-9]++(?>[._-][A-Za-z0-9]++)*+")
_UP_TO_DOMAIN = re.compile(r".*\.[A-Za-z]{2,}+(?![0-9])")
_MAILBOX_WITH_DIGIT = re.compile(rf"(?![0-9]++{_EXPONENT}){_WITH_DIGIT}")
_PORT = re.compile(r":[0-9]++")
_URL_PATH = re.compile(r"/[!#-;=?-\[\]_a-z~]++")
_TRAILING_HYPHEN = re.compile(rf"-[0-9{MARK}]")
_CODE_TAG = re.compile(r"<(?P<closing>/?)(?:script|style)[\s>]", _FLAGS | re.IGNORECASE)
_DIGIT = re.compile("[0-9]")


def check_document(text: str) -> None:
    """Raise 54000 if a text is too long to be parsed."""
    if len(text) > DOCUMENT_CHARS_MAX:
        message = f"a text of {len(text)} characters exceeds the limit of {DOCUMENT_CHARS_MAX} for text search"
        raise SqlError("54000", message, hint="divide the text, or shorten it with left()")


def tokenize(text: str) -> Iterator[Token]:
    """Yield the tokens, except for those that are too long for a lexeme. Raises 54000."""
    check_document(text)
    return (each for each in paced(_Scanner(text).tokens()) if len(each.text.encode()) <= LEXEME_BYTES_MAX)


def _word(text: str, is_compound: bool = False) -> Token:
    return Token(Kind.NAME if _DIGIT.search(text) else Kind.WORD, text, is_compound)


class _Scanner:
    def __init__(self, text: str) -> None:
        self._text = text
        self._shape = shape_of(text)
        self._offset = 0
        self._is_in_code = False  # inside a script or a style sheet
        # These two keep a search that has failed from being repeated for each token.
        self._no_address_before = 0
        self._last_comment_end = text.rfind("-->")

    def tokens(self) -> Iterator[Token]:
        while self._offset < len(self._text):
            if self._is_in_code or self._shape[self._offset] == "<":
                yield self._tag_or_blank()
            elif plain := _PLAIN_WORD.match(self._shape, self._offset):
                yield self._take(Kind.WORD, plain.end(1))
                yield self._take(Kind.BLANK, plain.end())
            elif address := self._address():
                yield from address
            else:
                token = self._take(*self._peek())
                yield from self._with_parts(token.text) if token.kind is Kind.WORD else (token,)

    def _take(self, kind: Kind, end: int) -> Token:
        token = Token(kind, self._text[self._offset : end])
        self._offset = end
        return token

    def _peek(self) -> tuple[Kind, int]:
        match = _TOKEN.match(self._shape, self._offset)
        assert match and match.lastgroup, "any character can start a blank"
        return Kind[match.lastgroup], match.end()

    def _with_parts(self, word: str) -> Iterator[Token]:
        first, *others = word.split("-")
        if others:
            yield _word(word, is_compound=True)
        yield _word(first)
        for part in others:
            yield Token(Kind.BLANK, "-")
            yield _word(part)
        if others and _TRAILING_HYPHEN.match(self._shape, self._offset):  # It is not the sign of a number here.
            yield self._take(Kind.BLANK, self._offset + 1)

    def _tag_or_blank(self) -> Token:
        start = self._offset
        if self._shape.startswith("<!--", start, max(0, self._last_comment_end)):
            return self._take(Kind.TAG, self._shape.index("-->", start + len("<!--")) + len("-->"))
        if code_tag := _CODE_TAG.match(self._shape, start):
            self._is_in_code = not code_tag["closing"]
        kind, end = self._peek()
        if kind is Kind.TAG or not self._is_in_code:
            return self._take(kind, end)
        end = self._shape.find("<", start + 1)
        return self._take(Kind.BLANK, len(self._shape) if end < 0 else end)

    def _address(self) -> list[Token]:
        """Take an email address, a host name or a URL, if one starts here."""
        start = self._offset
        labels = _LABELS.match(self._shape, start) if start >= self._no_address_before else None
        for mailbox in filter(None, (labels, _MAILBOX_WITH_DIGIT.match(self._shape, start))):
            if self._shape.startswith("@", mailbox.end()) and (end := self._host_end(mailbox.end() + 1)):
                return [self._take(Kind.NAME, end)]
        if labels is None:
            return []
        if (end := self._host_end(start)) is None:
            self._no_address_before = labels.end()
            return []
        host = self._take(Kind.NAME, end)
        if (match := _URL_PATH.match(self._shape, end)) is None:
            return [host]
        path = self._take(Kind.NAME, match.end())
        return [Token(Kind.NAME, host.text + path.text, is_compound=True), host, path]

    def _host_end(self, start: int) -> int | None:
        labels = _LABELS.match(self._shape, start)
        host = labels and _UP_TO_DOMAIN.match(self._shape, start, labels.end())
        return (_PORT.match(self._shape, host.end()) or host).end() if host else None
