"""The parser for DO blocks, as far as migrations use them to make a statement conditional.

It reads PL/pgSQL's blocks, IF, EXCEPTION, NULL and RAISE with a plain message. SQL statements and conditions stay text
until they run. Variables, loops and dynamic SQL are refused.
"""

from dataclasses import dataclass
from typing import Any

from argosy.sql.base.errors import SqlError
from argosy.sql.parser.postgres.nodes import Node, unsupported
from argosy.sql.parser.postgres.schema.tokens import tokens_of

DEPTH_MAX = 32
# Maps the name of a condition to the start of the SQLSTATEs that it matches.
CONDITIONS = {
    "others": "", "duplicate_object": "42710", "duplicate_table": "42P07", "duplicate_column": "42701",
    "duplicate_schema": "42P06", "undefined_object": "42704", "undefined_table": "42P01", "undefined_column": "42703",
    "undefined_function": "42883", "invalid_table_definition": "42P16", "insufficient_privilege": "42501",
    "dependent_objects_still_exist": "2BP01", "integrity_constraint_violation": "23", "not_null_violation": "23502",
    "foreign_key_violation": "23503", "unique_violation": "23505", "check_violation": "23514",
    "invalid_parameter_value": "22023", "invalid_text_representation": "22P02", "raise_exception": "P0001",
}  # fmt: skip
_REFUSED_WORDS = (
    "declare", "execute", "perform", "for", "foreach", "loop", "while", "case", "return", "assert", "get", "open",
    "exit", "continue", "call", "commit", "rollback", "select", "<<",
)  # fmt: skip
_BODY_ENDS = ("end", "else", "elsif", "elseif", "exception", "when")
Body = tuple[Any, ...]  # Each step is the text of an SQL statement, or one of the classes below.


@dataclass(frozen=True, slots=True)
class Block:
    """BEGIN ... END. Each handler has the starts of the SQLSTATEs that it catches."""

    body: Body
    handlers: tuple[tuple[tuple[str, ...], Body], ...]


@dataclass(frozen=True, slots=True)
class If:
    """IF, as the conditions and the bodies of its branches. The condition of ELSE is `true`."""

    branches: tuple[tuple[str, Body], ...]


@dataclass(frozen=True, slots=True)
class Raise:
    """RAISE. `level` is `notice`, `warning` or `exception`."""

    level: str
    message: str


def do_statement(node: Node) -> tuple[Any, str]:
    """Translate DO."""
    options = {each["DefElem"]["defname"]: each["DefElem"]["arg"]["String"].get("sval", "") for each in node["args"]}
    if options.get("language", "plpgsql") != "plpgsql":
        raise unsupported(f'DO in the language "{options["language"][:63]}"')
    return _BlockParser(options.get("as", "")).parse(), "DO"


class _BlockParser:
    def __init__(self, text: str) -> None:
        self._text, self._tokens, self._index = text, tokens_of(text), 0

    def parse(self) -> Block:
        self._refuse_next()
        self._expect("begin")
        block = self._block(0)
        self._accept(";")
        self._expect("")
        return block

    @property
    def _word(self) -> str:
        return self._tokens[self._index].word if self._index < len(self._tokens) else ""

    def _accept(self, *words: str) -> str:
        word = self._word
        self._index += word in words
        return word if word in words else ""

    def _expect(self, word: str) -> None:
        if self._word != word:
            place = f'at or near "{self._word[:40]}"' if self._word else "at the end"
            raise SqlError("42601", f"syntax error {place} of a DO block", hint=f"expected {word.upper() or 'its end'}")
        self._index += 1

    def _refuse_next(self) -> None:
        if self._word in _REFUSED_WORDS:
            hint = "a block can have SQL statements without a result, IF, EXCEPTION and RAISE"
            raise unsupported(f"{self._word.upper()} in a DO block", hint=hint)

    def _until(self, end: str) -> str:
        """Read the text before the next `end` that is not in brackets."""
        start = self._index
        while self._word and (self._word != end or self._tokens[self._index].depth):
            self._index += 1
        tokens = self._tokens[start : self._index]
        self._expect(end)
        if not tokens:
            raise SqlError("42601", f'syntax error at or near "{end}" of a DO block')
        return self._text[tokens[0].start : tokens[-1].end]

    def _block(self, depth: int) -> Block:
        body, handlers = self._body(depth), []
        if self._accept("exception"):
            while self._accept("when"):
                states = [self._condition()]
                while self._accept("or"):
                    states.append(self._condition())
                self._expect("then")
                handlers.append((tuple(states), self._body(depth)))
        self._expect("end")
        return Block(body, tuple(handlers))

    def _condition(self) -> str:
        if self._accept("sqlstate"):
            state = self._string().upper()
            return state[:2] if state[2:] == "000" else state
        if self._word not in CONDITIONS:
            raise unsupported(f'the exception condition "{self._word[:63]}"', hint="write SQLSTATE and its code")
        return CONDITIONS[self._accept(self._word)]

    def _string(self) -> str:
        if not self._word.startswith("'"):
            raise unsupported("this form of RAISE or SQLSTATE in a DO block", hint="write a plain quoted text")
        token, self._index = self._tokens[self._index], self._index + 1
        return self._text[token.start + 1 : token.end - 1].replace("''", "'")

    def _body(self, depth: int) -> Body:
        if depth > DEPTH_MAX:
            raise SqlError("54001", f"a DO block can be nested at most {DEPTH_MAX} deep")
        steps: list[Any] = []
        while self._word and self._word not in _BODY_ENDS:
            self._refuse_next()
            word = self._accept("begin", "if", "raise", "null")
            if not word:
                steps.append(self._until(";"))
                continue
            if word == "raise":
                steps.append(self._raise())
            elif word != "null":
                steps.append(self._if(depth + 1) if word == "if" else self._block(depth + 1))
            self._expect(";")
        return tuple(steps)

    def _if(self, depth: int) -> If:
        branches = [(self._until("then"), self._body(depth))]
        while self._accept("elsif", "elseif"):
            branches.append((self._until("then"), self._body(depth)))
        if self._accept("else"):
            branches.append(("true", self._body(depth)))
        self._expect("end")
        self._expect("if")
        return If(tuple(branches))

    def _raise(self) -> Raise:
        level, message = self._accept("notice", "warning", "exception") or "exception", self._string()
        if self._word != ";" or "%" in message.replace("%%", ""):
            raise unsupported("RAISE with arguments in a DO block")
        return Raise(level, message.replace("%%", "%"))
