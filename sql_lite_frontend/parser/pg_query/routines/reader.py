"""The position in the body of a function, and the variables that are in scope there."""

from collections.abc import Iterator
from contextlib import contextmanager

from argosy.sql.base.errors import SqlError
from argosy.sql.base.session_use import SessionUse, use_of_call
from argosy.sql.base.system.names import parse_name
from argosy.sql.base.system.qualified import bare_name
from argosy.sql.parser import ast
from argosy.sql.parser.pg_query import script
from argosy.sql.parser.pg_query.schema.tokens import Token, Tokens, items, tokens_of
from argosy.sql.parser.utility.block_ast import Dynamic, Names, Sql, Target
from argosy.sql.parser.utility.postgres_ast import Refused
from argosy.sql.parser.utility.trees import find_nodes

BODY_CHARS_MAX = 256 << 10
VARIABLES_MAX = 1_024


def syntax_error(message: str, hint: str = "") -> SqlError:
    """Return a 42601 without a position."""
    return SqlError("42601", message, hint=hint)


def find(tokens: Tokens, *words: str) -> int:
    """Return the position of the first of the words outside brackets and CASE, or the number of tokens."""
    open_cases = 0
    for position, each in enumerate(tokens):
        if each.word in words and not (each.depth or open_cases):
            return position
        open_cases += (each.word == "case") - (each.word == "end" and open_cases > 0)
    return len(tokens)


def _session_use(call: ast.Call) -> SessionUse:
    first = call.arguments[0] if call.arguments else None
    if isinstance(first, ast.Cast):
        first = first.argument
    return use_of_call(call.name, first.value if isinstance(first, ast.Constant) else None)


class Reader:
    """The tokens of a body. Its other fields describe the SQL so far, as in a `Program`."""

    def __init__(self, text: str) -> None:
        if len(text) > BODY_CHARS_MAX:
            raise SqlError("54000", f"a function or a DO block can have at most {BODY_CHARS_MAX} characters")
        self.text, self._tokens, self._index = text, tokens_of(text), 0
        self.names: Names = {}
        self.slots, self.constants = 0, set[int]()
        self.calls, self.uses_tables, self.sends_notices = set[str](), False, False
        self.relations: set[str] = set()
        self.session_uses: set[SessionUse] = set()

    def peek(self, ahead: int = 0) -> str:
        """Return a word without reading it, or the empty string at the end."""
        return self._tokens[self._index + ahead].word if self._index + ahead < len(self._tokens) else ""

    def take(self) -> Token:
        """Read a token."""
        if not self.peek():
            raise self.unexpected()
        self._index += 1
        return self._tokens[self._index - 1]

    def accept(self, *words: str) -> str:
        """Read and return the next word if it is one of these. Otherwise return the empty string."""
        return self.take().word if self.peek() in words else ""

    def expect(self, *words: str) -> None:
        """Read a phrase."""
        for word in words:
            if not self.accept(word):
                raise self.unexpected(f"expected {word.upper()}")

    def unexpected(self, hint: str = "") -> SqlError:
        """Return the error for the next token."""
        return syntax_error(
            f'syntax error at or near "{self.peek()[:40]}"' if self.peek() else "syntax error at end of input", hint
        )

    def until(self, *ends: str) -> Tokens:
        """Read the tokens before the next of these words, or before a semicolon."""
        start, open_cases = self._index, 0
        while (word := self.peek()) not in ("", ";") and (
            word not in ends or open_cases or self._tokens[self._index].depth
        ):
            if (word, self.peek(1)) == ("begin", "atomic"):
                self._index += find(self._tokens[self._index :], "end")
            open_cases += (word == "case") - (word == "end")
            self._index += 1
        return self._tokens[start : self._index]

    def source(self, tokens: Tokens) -> str:
        """Return the text of the tokens, of which there must be some."""
        if not tokens:
            raise self.unexpected("a statement, an expression, a name or a type is missing")
        return self.text[tokens[0].start : tokens[-1].end]

    def name(self, token: Token) -> str:
        """Return the name that a token spells."""
        if not (token.word[0] in '"$' or token.word.replace("$", "_").isidentifier()):
            raise syntax_error(f'syntax error at or near "{token.word[:40]}"', "expected a name")
        return parse_name(self.source([token]))[1]

    def string(self) -> str:
        """Read a quoted text, which may continue on further lines."""
        tokens = [self.take()]
        while self.peek().startswith("'"):
            tokens.append(self.take())
        values = find_nodes(self.expression(tokens).statement, ast.Constant)
        if len(values) != 1 or not isinstance(values[0].value, str):
            raise syntax_error(f'syntax error at or near "{tokens[0].word[:40]}"', "expected a quoted text")
        return values[0].value

    # -- Variables ---------------------------------------------------------------------------------------------------

    @contextmanager
    def scope(self) -> Iterator[None]:
        """Forget the variables that are declared inside the context."""
        outer = self.names
        yield
        self.names = outer

    def declare(self, label: str, name: str, slot: int | None = None) -> int:
        """Bring a new variable into scope, or another name for `slot`. Returns the slot."""
        if slot is None:
            slot, self.slots = self.slots, self.slots + 1
        if max(slot, len(self.names) // 4) >= VARIABLES_MAX:
            raise SqlError("54000", f"a function or a DO block can have at most {VARIABLES_MAX} variables")
        self.names = {**self.names, ("", name): slot, (label, name): slot}
        return slot

    def variable(self, tokens: Tokens) -> Target:
        """Return the variable or the field that a dotted name stands for."""
        parts = list(map(self.name, tokens[::2]))
        is_labelled = len(parts) > 1 and (parts[0], parts[1]) in self.names
        label, name, *fields = parts if is_labelled else ("", *(parts or [""]))
        if (label, name) not in self.names or any(each.word != "." for each in tokens[1::2]):
            raise syntax_error(f'"{self.source(tokens)[:63]}" is not a known variable')
        return Target(self.names[label, name], tuple(fields))

    def target(self, tokens: Tokens) -> Target:
        """Return a `variable` that can be assigned."""
        target = self.variable(tokens)
        if target.slot in self.constants:
            raise SqlError("22005", f'variable "{self.source(tokens)}" is declared CONSTANT')
        return target

    # -- SQL ---------------------------------------------------------------------------------------------------------

    def sql(self, text: str) -> Sql:
        """Parse one statement. An error other than one of syntax waits until the statement runs."""
        statements = script.parse_script(text)
        if len(statements) != 1:
            raise self.unexpected()
        statement = statements[0].statement
        if not isinstance(statement, Refused):
            calls = find_nodes(statement, ast.Call)
            self.calls.update(each.name for each in calls)
            self.relations.update(bare_name(each.name) for each in find_nodes(statement, ast.TableName))
            self.session_uses.update(map(_session_use, calls))
        self.uses_tables |= not isinstance(statement, ast.Query) or bool(find_nodes(statement, ast.TableName))
        self.uses_tables |= any(each.reads_keys for each in find_nodes(statement, ast.TableFunction))
        return Sql(text, statement, self.names)

    def expression(self, tokens: Tokens) -> Sql:
        """Parse an expression, which can go on like a query."""
        return self.sql(f"SELECT {self.source(tokens)}")

    def expressions(self, tokens: Tokens) -> tuple[Sql, ...]:
        """Parse a list of expressions, which may be empty."""
        return tuple(map(self.expression, items(tokens))) if tokens else ()

    def statement(self, tokens: Tokens) -> Sql | Dynamic:
        """Parse a statement or EXECUTE."""
        if not tokens or tokens[0].word != "execute":
            return self.sql(self.source(tokens))
        self.uses_tables, end = True, find(tokens, "using")
        self.calls.add("set_config")  # The text may call it.
        return Dynamic(self.expression(tokens[1:end]), self.expressions(tokens[end + 1 :]))
