"""The tokens of a statement of SQLite. Those that are not replaced keep their spelling, comments and lines."""

import re
from collections.abc import Callable

_TOKEN = re.compile(
    r"""((?:\s|--[^\n]*|/\*.*?\*/)*+)([xX]?(?:'[^']*')++|(?:"[^"]*")++|(?:`[^`]*`)++|\[[^\]]*\]"""
    r"|(?:[0-9]+\.?[0-9]*|\.[0-9]+)(?:[eE][+-]?[0-9]+)?\w*|[\w$]+|->>?|\|\||<[<>=]|>[>=]|[=!]=|.|\Z)",
    re.DOTALL,
)


class RefusalError(Exception):
    """A part of a definition is not known to keep its meaning. The arguments are the reason and the remedy."""


class Tokens:
    """A cursor. A *word* is a token in upper case, and the last one is empty."""

    def __init__(self, text: str) -> None:
        matches = list(_TOKEN.finditer(text))
        self.texts = [each[2] for each in matches]
        self.words = [each.upper() for each in self.texts]
        self.starts = [each.start(2) for each in matches]
        self.at = 0
        self._original = text
        self._gaps = [each[1] for each in matches]
        self._parts = [each[0] for each in matches]

    def peek(self, ahead: int = 0) -> str:
        """Return the next word, or a later one."""
        return self.words[min(self.at + ahead, len(self.words) - 1)]

    def take(self) -> str:
        """Read a token, and return it as it is written."""
        if not self.peek():
            raise self.unknown()
        self.at += 1
        return self.texts[self.at - 1]

    def accept(self, *phrases: str) -> str:
        """Read the first of the phrases that comes next and return it, or return an empty string."""
        for phrase in phrases:
            if self.words[self.at : self.at + len(words := phrase.split())] == words:
                self.at += len(words)
                return phrase
        return ""

    def expect(self, phrase: str) -> None:
        """Read a phrase."""
        if not self.accept(phrase):
            raise self.unknown()

    def name(self) -> str:
        """Read a name, and return it in lower case and without quotes."""
        return unquote(self.take()).lower()

    def separated[T](self, read: Callable[[], T]) -> list[T]:
        """Read one or more items that are separated by commas."""
        items = [read()]
        while self.accept(","):
            items.append(read())
        return items

    def closed[T](self, inside: T) -> T:
        """Read a closing bracket, and return what has been read before it."""
        self.expect(")")
        return inside

    def find(self, *words: str) -> int:
        """Return the position of the next of these words outside brackets, or else of the end of the enclosing ones."""
        at, depth = self.at, 0
        while (word := self.words[at]) and (depth or word not in (*words, ")")):
            at, depth = at + 1, depth + (word == "(") - (word == ")")
        return at

    def text(self, start: int, end: int | None = None) -> str:
        """Return the present text from token `start` up to `end` or the cursor."""
        return "".join(self._parts[start : self.at if end is None else end]).removeprefix(self._gaps[start])

    def written(self, start: int, end: int) -> str:
        """Return the original text from token `start` up to `end`."""
        return self._original[self.starts[start] : self.starts[end - 1] + len(self.texts[end - 1])]

    def replace(self, start: int, end: int, text: str) -> None:
        """Replace the tokens from `start` up to `end`."""
        if text.split() != self.text(start, end).split():
            before = self._gaps[start] or " " * (self.words[start - 1] != "(")
            after = " " * (not self._gaps[end] and self.words[end] not in (",", ")", ""))
            self._parts[start:end] = [before + text + after, *[""] * (end - start - 1)]

    def unknown(self) -> RefusalError:
        """Return the refusal of the next token."""
        return RefusalError(f"{self.texts[self.at][:40] or 'its end'} is not known in this place", "rewrite that part")


def unquote(token: str) -> str:
    """Return the content of a name or a string."""
    quote = token[:1]
    return token[1:-1].replace(quote * 2, quote) if quote in ("'", '"', "`") else token.strip("[]")


def quoted(text: str, quote: str = "'") -> str:
    """Return a string literal, or with `"`, a name."""
    return quote + text.replace(quote, quote * 2) + quote
