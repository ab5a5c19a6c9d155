"""The parser for DO blocks: the part of PL/pgSQL that migrations and maintenance scripts use.

SQL statements, expressions and types stay text until they run, because earlier steps can create what they name.
"""

import re
from itertools import islice, pairwise

from argosy.sql.base.errors import SqlError
from argosy.sql.base.system.names import parse_name
from argosy.sql.parser.pg_query.library import parse_tree
from argosy.sql.parser.pg_query.nodes import Node, Tree, strings, unsupported
from argosy.sql.parser.pg_query.scanner import scan
from argosy.sql.parser.pg_query.schema.source import require_no_parameters
from argosy.sql.parser.pg_query.schema.tokens import Tokens, items, tokens_of
from argosy.sql.parser.pg_query.translator import Translator
from argosy.sql.parser.utility.block_ast import Assign, Block, Body, For, If, Raise, Return, SqlStep, Step

DEPTH_MAX = 32
# Maps the name of a condition to the start of the SQLSTATEs that it matches.
CONDITIONS = {
    "others": "", "duplicate_object": "42710", "duplicate_table": "42P07", "duplicate_column": "42701",
    "duplicate_schema": "42P06", "undefined_object": "42704", "undefined_table": "42P01", "undefined_column": "42703",
    "undefined_function": "42883", "invalid_table_definition": "42P16", "insufficient_privilege": "42501",
    "dependent_objects_still_exist": "2BP01", "integrity_constraint_violation": "23", "not_null_violation": "23502",
    "foreign_key_violation": "23503", "unique_violation": "23505", "check_violation": "23514",
    "invalid_parameter_value": "22023", "invalid_text_representation": "22P02", "raise_exception": "P0001",
    "no_data_found": "P0002", "too_many_rows": "P0003", "division_by_zero": "22012", "data_exception": "22",
}  # fmt: skip
_REFUSED_WORDS = (
    "foreach", "loop", "while", "case", "assert", "get", "open", "exit", "continue", "call", "commit", "rollback",
)  # fmt: skip
_REFUSED_IN_DECLARATION = ("constant", "cursor", "alias", "collate", "not", "%")
_TAKES_VARIABLES = frozenset(("SelectStmt", "InsertStmt", "UpdateStmt", "DeleteStmt", "CreateTableAsStmt"))
_BODY_ENDS = ("end", "else", "elsif", "elseif", "exception", "when")


def do_statement(node: Node) -> tuple[Block, str]:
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
            hint = "a block can have variables, SQL statements, EXECUTE, IF, FOR, EXCEPTION and RAISE"
            raise unsupported(f"{self._word.upper()} in a DO block", hint=hint)

    def _until(self, end: str) -> Tokens:
        """Read the tokens before the next `end` that is not in brackets."""
        start = self._index
        while self._word and (self._word != end or self._tokens[self._index].depth):
            self._index += 1
        tokens = self._tokens[start : self._index]
        self._expect(end)
        return tokens

    def _source(self, tokens: Tokens) -> str:
        """Return the text of the tokens, of which there must be some."""
        if not tokens:
            raise SqlError("42601", "syntax error in a DO block: a statement, an expression or a type is missing")
        return self._text[tokens[0].start : tokens[-1].end]

    def _name(self, tokens: Tokens) -> str:
        text = self._source(tokens)
        if len(tokens) > 1 or not (text.startswith('"') or text.isidentifier()):
            raise unsupported(f"{text[:63]} as a variable of a DO block")
        return parse_name(text)[1]

    def _declaration(self) -> Assign:
        name, *rest = self._until(";") or [self._tokens[self._index - 1]]
        end = _find(rest, ":", "=", "default")
        if refused := [each.word for each in rest[:end] if each.word in _REFUSED_IN_DECLARATION]:
            raise unsupported(f"{refused[0].upper()} in a declaration of a DO block")
        value = self._value(rest[end:]) if rest[end:] else "NULL"
        return Assign(self._name([name]), value, self._source(rest[:end]))

    def _value(self, tokens: Tokens) -> str:
        """Return the expression that follows `:=`, `=` or DEFAULT."""
        return self._source(tokens[2 if [each.word for each in tokens[:2]] == [":", "="] else 1 :])

    def _block(self, depth: int) -> Block:
        variables = []
        while self._accept("declare"):
            while self._word not in ("begin", "declare", ""):
                variables.append(self._declaration())
        self._expect("begin")
        body, handlers = self._body(depth), []
        if self._accept("exception"):
            while self._accept("when"):
                states = [self._condition()]
                while self._accept("or"):
                    states.append(self._condition())
                self._expect("then")
                handlers.append((tuple(states), self._body(depth)))
        self._expect("end")
        return Block(tuple(variables), body, tuple(handlers))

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
        steps: list[Step] = []
        while self._word and self._word not in _BODY_ENDS:
            self._refuse_next()
            if self._word in ("declare", "begin"):
                steps.append(self._block(depth + 1))
            elif word := self._accept("if", "for"):
                steps.append((self._if if word == "if" else self._for)(depth + 1))
            elif self._accept("return"):
                steps.append(Return())
            elif not self._accept("null"):
                steps.append(self._raise() if self._accept("raise") else self._simple_step(self._until(";")))
                continue
            self._expect(";")
        return tuple(steps)

    def _simple_step(self, tokens: Tokens) -> Assign | SqlStep:
        if tokens[1:] and tokens[1].word in (":", "="):
            return Assign(self._name(tokens[:1]), self._value(tokens[1:]))
        if tokens and tokens[0].word == "perform":
            return SqlStep("perform", f"SELECT {self._source(tokens[1:])}")
        return self._statement(tokens)

    def _statement(self, tokens: Tokens) -> SqlStep:
        """Take INTO and its variables out of a statement, and likewise the USING of EXECUTE."""
        candidates = (
            position
            for position, (previous, each) in enumerate(pairwise(tokens), 1)
            if each.word == "into" and not each.depth and previous.word not in ("insert", "merge")
        )
        start = next(candidates, len(tokens))
        strict = [each.word for each in tokens[start + 1 : start + 2]] == ["strict"]
        first = start + 1 + strict
        end = first + 1
        while end < len(tokens) and tokens[end].word in (",", "."):
            end += 2
        into = tuple(map(self._name, items(tokens[first:end]))) if tokens[first:end] else ()
        before, after = (tokens[:start], tokens[end:]) if into else (tokens, [])
        if not tokens or tokens[0].word != "execute":
            return SqlStep(
                "sql", " ".join([self._source(before), *map(self._source, filter(None, [after]))]), into, strict
            )
        rest = before[1:] + after
        end = _find(rest, "using")
        using = tuple(map(self._source, items(rest[end + 1 :]))) if rest[end + 1 :] else ()
        return SqlStep("execute", self._source(rest[:end]), into, strict, using)

    def _for(self, depth: int) -> For:
        names, tokens = self._until("in"), self._until("loop")
        targets, text = tuple(map(self._name, items(names) if names else [[]])), self._source(tokens)
        dots = (each.start for each in tokens if each.word == "." and self._text[each.start - 1] == ".")
        source: SqlStep | tuple[str, str]
        if (split := next(dots, None)) is None:
            source = self._statement(tokens)
        elif tokens[0].word == "reverse" or _find(tokens, "by") < len(tokens) or len(targets) > 1:
            raise unsupported("this form of FOR in a DO block", hint="loop over SELECT generate_series(…)")
        else:
            split -= tokens[0].start
            source = text[: split - 1], text[split + 1 :]
        body = self._body(depth)
        self._expect("end")
        self._expect("loop")
        return For(targets, source, body)

    def _if(self, depth: int) -> If:
        branches = [(self._source(self._until("then")), self._body(depth))]
        while self._accept("elsif", "elseif"):
            branches.append((self._source(self._until("then")), self._body(depth)))
        if self._accept("else"):
            branches.append(("true", self._body(depth)))
        self._expect("end")
        self._expect("if")
        return If(tuple(branches))

    def _raise(self) -> Raise:
        level, parts = self._accept("notice", "warning", "exception") or "exception", [""]
        for piece in re.split("(%%|%)", self._string()):
            if piece == "%":
                parts.append("")
            else:
                parts[-1] += piece.replace("%%", "%")
        tokens = self._until(";")
        if tokens and (tokens[0].word != "," or _find(tokens, "using") < len(tokens)):
            raise unsupported("RAISE with options in a DO block")
        arguments = tuple(map(self._source, items(tokens)[1:])) if tokens else ()
        if len(arguments) != len(parts) - 1:
            raise SqlError(
                "42601", f"too {'few' if len(arguments) < len(parts) else 'many'} parameters specified for RAISE"
            )
        return Raise(level, tuple(parts), arguments)


def _find(tokens: Tokens, *words: str) -> int:
    """Return the position of the first of the words outside brackets, or the number of tokens."""
    return next((at for at, each in enumerate(tokens) if each.word in words and not each.depth), len(tokens))


def column_references(text: str) -> list[tuple[int, int, tuple[str, ...]]]:
    """Return the start, the end and the parts of each name in a statement that could be a variable, in order."""
    tree, found = [each["stmt"] for each in parse_tree(text)], []
    require_no_parameters({"statements": tree}, "a DO block", -1)
    translator, pending = Translator(text), list[Tree](each for each in tree if each.keys() <= _TAKES_VARIABLES)
    while pending:
        node = pending.pop()
        pending += node.values() if isinstance(node, dict) else node if isinstance(node, list) else ()
        fields = node.get("ColumnRef", {}).get("fields") if isinstance(node, dict) else None
        if fields and "String" in fields[-1]:
            *_, last = islice(scan(text, start := translator.location(node)), 2 * len(fields) - 1)
            found.append((start, last.end, strings(fields)))
    return sorted(set(found))
