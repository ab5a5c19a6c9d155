"""A cursor over sqlglot's tokens, for the statements that sqlglot misreads or does not know."""

from collections.abc import Callable

from argosy.sql.base.errors import UNSUPPORTED_HINTS, SqlError
from argosy.sql.base.limits import CLOSE_BRACKETS, OPEN_BRACKETS
from argosy.sql.parser import ast
from argosy.sql.parser.conversion import Token
from argosy.sql.parser.expression import exp, parse_identifier, parse_table_name

# Runs a rule of sqlglot's parser, such as `bitwise`, on the start of some tokens. Returns its tree and the tokens used.
ParsePrefix = Callable[[str, list[Token], str], tuple[exp.Expr | None, int]]
_LITERAL_TOKENS = ("IDENTIFIER", "STRING", "NATIONAL_STRING", "HEX_STRING", "BYTE_STRING", "HEREDOC_STRING")


class TokenReader:
    """The tokens of one statement and a position in them.

    A *word* is the upper-case text of a token that is not quoted. sqlglot makes one token of PRIMARY KEY and of
    FOREIGN KEY. Every method that expects something raises 42601 if it is not there.
    """

    def __init__(self, text: str, tokens: list[Token], parse_prefix: ParsePrefix) -> None:
        self.text = text
        self.tokens = tokens
        self.index = 0
        self._parse_prefix = parse_prefix
        self._words = ["" if each.token_type.name in _LITERAL_TOKENS else each.text.upper() for each in tokens]

    @property
    def at_end(self) -> bool:
        """Whether all tokens have been read."""
        return self.index >= len(self.tokens)

    @property
    def location(self) -> int:
        """The offset of the next token, or of the last one at the end."""
        return self.tokens[min(self.index, len(self.tokens) - 1)].start

    def peek(self, ahead: int = 0) -> str:
        """Return the next word, or a later one. It is empty for a quoted token and at the end."""
        position = self.index + ahead
        return self._words[position] if position < len(self._words) else ""

    def at(self, *words: str) -> bool:
        """Return whether these words come next."""
        return tuple(self._words[self.index : self.index + len(words)]) == words

    def accept(self, *words: str) -> bool:
        """Read these words if they come next, and return whether they did."""
        found = self.at(*words)
        self.index += len(words) * found
        return found

    def accept_any(self, *phrases: str) -> str:
        """Read the first of the phrases that comes next and return it, or return an empty string."""
        return next((each for each in phrases if self.accept(*each.split())), "")

    def expect(self, *words: str) -> None:
        """Read these words."""
        if not self.accept(*words):
            raise self.error(f"expected {' '.join(words)}")

    def expect_any(self, *phrases: str) -> str:
        """Read one of the phrases and return it."""
        found = self.accept_any(*phrases)
        if not found:
            raise self.error(f"expected {', '.join(phrases[:-1])} or {phrases[-1]}")
        return found

    def expect_end(self) -> None:
        """Check that nothing follows."""
        if not self.at_end:
            raise self.error("expected the end of the statement")

    def error(self, message: str) -> SqlError:
        """Return a syntax error at the next token."""
        near = "at the end" if self.at_end else f"near {self.tokens[self.index].text[:40]!r}"
        return SqlError("42601", f"{message} {near}", self.location)

    def unsupported(self, feature: str) -> SqlError:
        """Return the 0A000 error for a feature at the next token."""
        return SqlError("0A000", f"{feature[:60]} is not supported", self.location, UNSUPPORTED_HINTS.get(feature, ""))

    def name(self) -> str:
        """Read a name, folded to lower case unless it is quoted."""
        return parse_identifier(self._identifier())

    def column(self) -> ast.Column:
        """Read the name of a column."""
        location = self.location
        return ast.Column("", self.name(), location)

    def table_name(self) -> ast.TableName:
        """Read the name of a table or of another object in a schema, which may be qualified."""
        first = self._identifier()
        return parse_table_name(
            exp.Table(this=self._identifier(), db=first) if self.accept(".") else exp.Table(this=first)
        )

    def _identifier(self) -> exp.Identifier:
        token = None if self.at_end else self.tokens[self.index]
        quoted = token is not None and token.token_type.name == "IDENTIFIER"
        if token is None or not (quoted or self.peek().replace("$", "_").isidentifier()):
            raise self.error("expected a name")
        self.index += 1
        # The text of a keyword's token may have lost its case, which an unquoted name does not keep anyway.
        return exp.Identifier(this=token.text, quoted=quoted).update_positions(token)

    def string(self) -> str | None:
        """Read a string literal if one comes next, and return its value."""
        if self.at_end or self.tokens[self.index].token_type.name != "STRING":
            return None
        self.index += 1
        return self.tokens[self.index - 1].text

    def integer(self) -> int:
        """Read an integer with an optional sign."""
        sign = -1 if self.accept_any("-", "+") == "-" else 1
        digits = self.peek()
        if not (digits.isascii() and digits.isdigit() and len(digits) <= 40):
            raise self.error("expected an integer")
        self.index += 1
        return sign * int(digits)

    def separated[T](self, read_item: Callable[[], T]) -> tuple[T, ...]:
        """Read one or more items that are separated by commas."""
        items = [read_item()]
        while self.accept(","):
            items.append(read_item())
        return tuple(items)

    def bracketed[T](self, read_item: Callable[[], T]) -> tuple[T, ...]:
        """Read a list of items in parentheses."""
        self.expect("(")
        items = self.separated(read_item)
        self.expect(")")
        return items

    def parse(self, rule: str, end: int | None = None) -> tuple[exp.Expr, str]:
        """Read what a rule of sqlglot's parser matches before token `end`, and return its tree and its source text.

        The rules include `disjunction` for an expression, `bitwise` for one without comparisons and logic, and `types`.
        """
        start = self.index
        if end is None and rule != "statement":
            end = self._item_end()
        parsed, count = (None, 0) if self.at_end else self._parse_prefix(rule, self.tokens[start:end], self.text)
        if parsed is None:
            raise self.error("expected a type" if rule == "types" else "expected an expression")
        self.index += count
        return parsed, self.text_since(start)

    def _item_end(self) -> int | None:
        """Return the position after the next comma outside brackets. sqlglot copies all tokens that it is given."""
        depth = 0
        for position in range(self.index, len(self._words)):
            word = self._words[position]
            depth += (word in OPEN_BRACKETS) - (word in CLOSE_BRACKETS)
            if word == "," and depth <= 0:
                return position + 1
        return None

    def text_since(self, start: int) -> str:
        """Return the source text from token `start` to the last token that was read."""
        return self.text[self.tokens[start].start : self.tokens[self.index - 1].end + 1]
