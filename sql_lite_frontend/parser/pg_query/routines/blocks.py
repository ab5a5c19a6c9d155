"""The blocks of PL/pgSQL with their conditions, loops and other steps, and the bodies of functions in SQL."""

import re
from collections.abc import Sequence
from dataclasses import replace
from functools import lru_cache
from itertools import pairwise

from argosy.sql.base.cache import TextBudget
from argosy.sql.base.errors import SqlError
from argosy.sql.base.session_use import combined
from argosy.sql.base.system.conditions import CONDITIONS
from argosy.sql.parser import ast
from argosy.sql.parser.pg_query.nodes import POSTGRES, unsupported
from argosy.sql.parser.pg_query.routines.reader import Reader, find, syntax_error
from argosy.sql.parser.pg_query.schema.tokens import Token, Tokens, items
from argosy.sql.parser.utility import block_ast as pl
from argosy.sql.parser.utility.block_ast import (
    TRIGGER_VARIABLES,
    Assign,
    Body,
    Diagnostics,
    Dynamic,
    Program,
    Raise,
    Return,
    ReturnQuery,
    Run,
    Sql,
    Step,
)

DEPTH_MAX = 32
LANGUAGES = ("sql", "plpgsql")
_REFUSED_WORDS = ("open", "fetch", "move", "close", "call", "commit", "rollback")
_BODY_ENDS = ("", "end", "else", "elsif", "elseif", "exception", "when")

RAISE_LEVELS = ("debug", "log", "info", "notice", "warning", "exception")
RAISE_OPTIONS = ("errcode", "message", "detail", "hint", "column", "constraint", "datatype", "table", "schema")
STACKED_ITEMS = (
    "returned_sqlstate", "message_text", "pg_exception_detail", "pg_exception_hint", "pg_exception_context",
    "column_name", "constraint_name", "pg_datatype_name", "table_name", "schema_name",
)  # fmt: skip


@lru_cache(256)
def parse_program(language: str, text: str, name: str, parameters: Sequence[str], result: str) -> Program:
    """Parse a body. A parameter may have an empty name. Raises SqlError without a position.

    `result` says what it returns: `trigger`, `set`, `value`, `void`, or with OUT parameters `out` or `out set`.
    """
    _TEXTS.add(text)
    reader = Reader(text)
    for number, each in enumerate(parameters, 1):
        reader.declare(name, each, reader.declare(name, f"${number}"))
    for each in TRIGGER_VARIABLES if result == "trigger" else ():
        reader.declare(name, each)
    found = reader.declare(name, "found" if language == "plpgsql" else "")
    try:
        parser = _Parser(reader, result)
        conflict, block = parser.whole() if language == "plpgsql" else ("use_column", _sql_body(reader, result))
    except SqlError as error:
        error.offset = None
        raise
    calls = frozenset(reader.calls)
    session_use = combined(reader.session_uses)
    uses = reader.uses_tables, reader.sends_notices, session_use, frozenset(reader.relations)
    return Program(block, reader.slots, found, conflict, calls, *uses)


_TEXTS: TextBudget = TextBudget(parse_program.cache_clear)


def _sql_body(reader: Reader, result: str) -> pl.Block:
    statements = list[Sql]()
    while reader.peek():
        if not reader.accept(";"):
            statements.append(reader.sql(reader.source(reader.until())))
    body = list[Step](pl.Run(each, discards=True) for each in statements)
    if result != "void":
        if not statements:
            raise SqlError("42P13", "return type mismatch in function: it has no final statement")
        body[-1] = pl.ReturnQuery(statements[-1])
    return pl.Block("", (), tuple(body))


class _Parser:
    def __init__(self, reader: Reader, result: str) -> None:
        self._reader, self._result = reader, result
        self._enclosing: list[tuple[str, bool]] = []  # the label of each construct, and whether it is a loop
        self._handlers = 0

    def whole(self) -> tuple[str, pl.Block]:
        reader, conflict = self._reader, "error"
        if reader.accept("#"):
            reader.expect("variable_conflict")
            if not (conflict := reader.accept("error", "use_variable", "use_column")):
                raise reader.unexpected()
        block = self._block(self._label())
        reader.accept(";")
        if reader.peek():
            raise reader.unexpected()
        return conflict, block

    def _label(self) -> str:
        if not self._reader.accept("<"):
            return ""
        self._reader.expect("<")
        label = self._reader.name(self._reader.take())
        self._reader.expect(">", ">")
        return label

    def _end(self, label: str, *words: str) -> None:
        reader = self._reader
        reader.expect("end", *words)
        if reader.peek() not in ("", ";") and (given := reader.name(reader.take())) != label:
            raise syntax_error(f'end label "{given}" differs from the label of its block')

    def _body(self, label: str = "", is_loop: bool = False) -> Body:
        if len(self._enclosing) >= DEPTH_MAX:
            raise SqlError("54001", f"blocks, conditions and loops can be nested at most {DEPTH_MAX} deep")
        self._enclosing.append((label, is_loop))
        body: list[Step] = []
        while self._reader.peek() not in _BODY_ENDS:
            if not self._reader.accept("null"):
                body.append(self._step(self._label()))
            self._reader.expect(";")
        self._enclosing.pop()
        return tuple(body)

    def _step(self, label: str) -> Step:
        reader, word = self._reader, self._reader.peek()
        if word in ("declare", "begin"):
            return self._block(label)
        if reader.peek(1) in (":", "=", "[") or (reader.peek(1) == "." and ("", word) in reader.names):
            return _simple_step(reader)
        if word in _REFUSED_WORDS:
            raise unsupported(f"{word.upper()} in PL/pgSQL", hint="cursors and transaction control are not available")
        match reader.accept("if", "case", "loop", "while", "for", "foreach", "exit", "continue", "return", "raise"):
            case "if":
                return self._if()
            case "case":
                return self._case()
            case "loop" | "while":
                condition = reader.expression(reader.until("loop")) if word == "while" else None
                return pl.Loop(label, condition, self._loop_body(label, has_started=word == "loop"))
            case "for" | "foreach":
                return self._for(label, word == "foreach")
            case "exit" | "continue":
                return self._jump(word)
            case "return":
                return self._checked_return(_return_step(reader))
            case "raise":
                if not (step := _raise_step(reader)).level and not self._handlers:
                    raise SqlError("0Z002", "RAISE without parameters cannot be used outside an exception handler")
                return step
        if reader.accept("get"):
            return _diagnostics_step(reader, bool(self._handlers))
        return self._assert() if reader.accept("assert") else _simple_step(reader)

    # -- Blocks ------------------------------------------------------------------------------------------------------

    def _block(self, label: str) -> pl.Block:
        reader, variables, handlers, error_slot = self._reader, list[pl.Declaration](), [], 0
        with reader.scope():
            while reader.accept("declare"):
                while reader.peek() not in ("begin", "declare", ""):
                    variables += self._declaration(label, variables)
                    reader.expect(";")
            reader.expect("begin")
            body = self._body(label)
            if reader.accept("exception"):
                error_slot, _ = reader.declare(label, "sqlstate"), reader.declare(label, "sqlerrm")
                self._handlers += 1
                while reader.accept("when"):
                    handlers.append((self._states(), self._body(label)))
                self._handlers -= 1
        self._end(label)
        return pl.Block(label, tuple(variables), body, tuple(handlers), error_slot)

    def _states(self) -> tuple[str, ...]:
        reader, states = self._reader, list[str]()
        while not states or reader.accept("or"):
            name = "" if reader.accept("others") else _condition_name(reader)
            state = CONDITIONS.get(name, name)
            states.append(state[:2] if state[2:] == "000" else state)
        reader.expect("then")
        return tuple(states)

    def _declaration(self, label: str, earlier: list[pl.Declaration]) -> list[pl.Declaration]:
        reader = self._reader
        name = reader.name(reader.take())
        if any(each.name == name for each in earlier):
            raise syntax_error(f'duplicate declaration at or near "{name}"')
        if reader.accept("alias"):
            reader.expect("for")
            reader.declare(label, name, reader.variable(reader.until()).slot)
            return []
        is_constant, tokens = reader.accept("constant"), reader.until(":", "=", "default", "not")
        words = [each.word for each in tokens]
        if refused := {"cursor", "refcursor", "collate"}.intersection(words):
            raise unsupported(f"{min(refused).upper()} in a declaration")
        kind: str | int = reader.source(tokens)
        if words[1:] == ["%", "type"]:
            kind = reader.variable(tokens[:1]).slot
        elif words == ["record"]:
            kind = ""
        if not_null := bool(reader.accept("not")):
            reader.expect("null")
        value = reader.expression(_value_after(rest)) if (rest := reader.until()) else None
        slot = reader.declare(label, name)
        if is_constant:
            reader.constants.add(slot)
        return [pl.Declaration(slot, name, kind, value, not_null)]

    # -- Conditions --------------------------------------------------------------------------------------------------

    def _branch(self, template: str = "{}") -> tuple[Sql, Body]:
        reader = self._reader
        condition = reader.sql("SELECT " + template.format(reader.source(reader.until("then"))))
        reader.expect("then")
        return condition, self._body()

    def _if(self) -> pl.If:
        branches: list[tuple[Sql | None, Body]] = [self._branch()]
        while self._reader.accept("elsif", "elseif"):
            branches.append(self._branch())
        if self._reader.accept("else"):
            branches.append((None, self._body()))
        self._reader.expect("end", "if")
        return pl.If(tuple(branches))

    def _case(self) -> pl.Block:
        reader, variables, branches = self._reader, [], list[tuple[Sql | None, Body]]()
        with reader.scope():
            if subject := reader.until("when"):
                value = reader.expression(subject)
                variables.append(pl.Declaration(reader.declare("", "case value"), "case value", "", value))
            while reader.accept("when"):
                branches.append(self._branch('"case value" IN ({})' if subject else "{}"))
            missing = pl.Raise("exception", ("case not found",), condition="case_not_found")
            branches.append((None, self._body() if reader.accept("else") else (missing,)))
        reader.expect("end", "case")
        return pl.Block("", tuple(variables), (pl.If(tuple(branches)),))

    def _assert(self) -> pl.If:
        reader = self._reader
        condition = reader.expression(reader.until(","))
        message = reader.expression(reader.until()) if reader.accept(",") else reader.sql("SELECT 'assertion failed'")
        return pl.If(((condition, ()), (None, (pl.Raise("exception", ("", ""), (message,), "assert_failure"),))))

    # -- Loops and jumps ---------------------------------------------------------------------------------------------

    def _loop_body(self, label: str, has_started: bool = False) -> Body:
        if not has_started:
            self._reader.expect("loop")
        body = self._body(label, is_loop=True)
        self._end(label, "loop")
        return body

    def _for(self, label: str, is_foreach: bool) -> pl.For:
        reader = self._reader
        names = reader.until("in", "slice")
        if reader.peek() == "slice":
            raise unsupported("FOREACH with SLICE")
        reader.expect("in", *("array",) * is_foreach)
        tokens = reader.until("loop")
        if not is_foreach and (bounds := self._range(tokens)) is not None:
            with reader.scope():
                counter = pl.Target(reader.declare(label, reader.name(self._only(names))))
                return pl.For(label, (counter,), bounds, self._loop_body(label))
        source = reader.expression(tokens) if is_foreach else reader.statement(tokens)
        return pl.For(label, tuple(map(reader.target, items(names))), source, self._loop_body(label), is_foreach)

    def _only(self, names: Tokens) -> Token:
        if len(names) != 1:
            raise syntax_error("integer FOR loop must have only one target variable")
        return names[0]

    def _range(self, tokens: Tokens) -> pl.Range | None:
        reader = self._reader
        dots = (
            each for each in tokens if each.word[0] == "." and reader.text[each.start - 1] == "." and not each.depth
        )
        if (dot := next(dots, None)) is None:
            return None
        reverse, end = tokens[0].word == "reverse", find(tokens, "by")
        first, last = reader.text[tokens[reverse].start : dot.start - 1], reader.text[dot.end : tokens[end - 1].end]
        step = reader.expression(tokens[end + 1 :]) if tokens[end:] else None
        return pl.Range(reader.sql(f"SELECT {first}"), reader.sql(f"SELECT {last}"), step, reverse)

    def _jump(self, word: str) -> Step:
        reader = self._reader
        jump = pl.Jump(word == "exit")
        if reader.peek() not in (";", "when"):
            jump = replace(jump, label=reader.name(reader.take()))
        reachable = (label for label, is_loop in self._enclosing if is_loop or (jump.exits and jump.label))
        if not any(jump.label in ("", each) for each in reachable):
            raise syntax_error(
                f"{word.upper()} cannot be used outside a loop, or with a label that does not enclose it"
            )
        return pl.If(((reader.expression(reader.until()), (jump,)),)) if reader.accept("when") else jump

    def _checked_return(self, step: pl.Return | pl.ReturnQuery) -> Step:
        result, adds_rows = self._result, isinstance(step, pl.ReturnQuery) or step.is_next
        if adds_rows and "set" not in result:
            raise SqlError("42804", "cannot use RETURN NEXT or RETURN QUERY in a non-SETOF function")
        if isinstance(step, pl.Return):
            needs_value = result in (("set",) if adds_rows else ("value", "trigger"))
            if step.value is not None and not needs_value:
                raise SqlError("42804", "RETURN cannot have a parameter here", hint="check the function's result type")
            if step.value is None and needs_value:
                raise syntax_error('missing expression at or near ";"')
        return step


def _condition_name(reader: Reader) -> str:
    """Read the name of a condition, or SQLSTATE and its code, and return that name or code. Raises 42704."""
    if reader.accept("sqlstate"):
        if not re.fullmatch("[0-9A-Z]{5}", state := reader.string()):
            raise syntax_error("invalid SQLSTATE code")
        return state
    if (name := reader.name(reader.take())) not in CONDITIONS:
        raise SqlError("42704", f'unrecognized exception condition "{name}"')
    return name


def _value_after(tokens: Tokens) -> Tokens:
    """Return what follows the `:=`, `=` or DEFAULT with which the tokens start."""
    return tokens[2 if [each.word for each in tokens[:2]] == [":", "="] else 1 :]


def _raise_step(reader: Reader) -> Raise:
    """Read what follows RAISE."""
    if reader.peek() == ";":
        return Raise("")
    level, parts, name = reader.accept(*RAISE_LEVELS) or "exception", list[str](), ""
    if reader.peek().startswith(("'", "e'", "$")):
        parts.append("")
        for piece in re.split("(%%|%)", reader.string()):
            parts[-1:] = [parts[-1], ""] if piece == "%" else [parts[-1] + piece.replace("%%", "%")]
    elif reader.peek() != "using":
        name = _condition_name(reader)
    arguments = reader.expressions(reader.until("using")) if parts and reader.accept(",") else ()
    if parts and len(arguments) != len(parts) - 1:
        raise syntax_error(f"too {'few' if len(arguments) < len(parts) else 'many'} parameters specified for RAISE")
    options = dict[str, Sql]()
    for each in items(reader.until()) if reader.accept("using") else ():
        if not each or (option := each[0].word) not in RAISE_OPTIONS:
            raise syntax_error("unrecognized RAISE statement option")
        if option in options or (option == "message" and parts) or (option == "errcode" and name):
            raise syntax_error(f"RAISE option already specified: {option.upper()}")
        options[option] = reader.expression(_value_after(each[1:]))
    reader.sends_notices |= level in ("info", "notice", "warning")
    return Raise(level, tuple(parts), arguments, name, tuple(options.items()))


def _return_step(reader: Reader) -> Return | ReturnQuery:
    """Read what follows RETURN."""
    if reader.accept("query"):
        return ReturnQuery(reader.statement(reader.until()))
    is_next, tokens = bool(reader.accept("next")), reader.until()
    slot = reader.names.get(("", tokens[0].word)) if len(tokens) == 1 else None
    return Return(reader.expression(tokens) if tokens else None, is_next, slot)


def _diagnostics_step(reader: Reader, in_handler: bool) -> Diagnostics:
    """Read what follows GET."""
    is_stacked = reader.accept("current", "stacked") == "stacked"
    if is_stacked and not in_handler:
        raise SqlError("0Z002", "GET STACKED DIAGNOSTICS cannot be used outside an exception handler")
    reader.expect("diagnostics")
    found = []
    for each in items(reader.until()):
        item = reader.source(each[-1:]).lower()
        if item not in ("pg_context", *(STACKED_ITEMS if is_stacked else ("row_count", "pg_routine_oid"))):
            raise unsupported(f"{item[:40].upper()} in GET {'STACKED' if is_stacked else 'CURRENT'} DIAGNOSTICS")
        found.append((reader.target(each[: find(each, ":", "=")]), item))
    return Diagnostics(tuple(found))


def _simple_step(reader: Reader) -> Assign | Run:
    """Read an assignment, PERFORM, EXECUTE or an SQL statement."""
    tokens, end = reader.until(), 1
    while tokens[end:] and tokens[end].word == ".":
        end += 2
    if tokens[end:] and tokens[end].word in (":", "=", "["):
        return _assignment(reader, tokens[:end], tokens[end:])
    if tokens and tokens[0].word == "perform":
        return Run(reader.expression(tokens[1:]), discards=True)
    return _statement(reader, tokens)


def _assignment(reader: Reader, name: Tokens, rest: Tokens) -> Assign:
    target, end = reader.target(name), find(rest, ":", "=")
    if not end:
        return Assign(target, reader.expression(_value_after(rest)))
    # The grammar reads an assignment to an element only in UPDATE.
    variable, value = reader.source(name), reader.source(_value_after(rest[end:]))
    text = f"UPDATE t SET a{reader.source(rest[:end])} = ({value}), b = {variable}"
    used_tables, update = reader.uses_tables, reader.sql(text)
    if not isinstance(update.statement, ast.Update):
        return Assign(target, update)
    (_, change), (_, array) = update.statement.assignments
    assert isinstance(change, ast.Call), "an assignment to an element is a call"
    output = ast.SelectItem(replace(change, name="assign elements", arguments=(array, *change.arguments[1:])), "")
    reader.uses_tables = used_tables or "select" in text.lower()
    return Assign(target, replace(update, statement=ast.Select((output,), None, dialect=POSTGRES)))


def _statement(reader: Reader, tokens: Tokens) -> Run:
    """Take INTO and its variables out of a statement."""
    candidates = (
        position
        for position, (previous, each) in enumerate(pairwise(tokens), 1)
        if each.word == "into" and not each.depth and previous.word not in ("insert", "merge")
    )
    source: Sql | Dynamic
    if (start := next(candidates, None)) is None:
        source = reader.statement(tokens)
        return Run(source, discards=isinstance(source, Dynamic))
    strict = [each.word for each in tokens[start + 1 : start + 2]] == ["strict"]
    first = start + 1 + strict
    end = first + 1
    while end < len(tokens) and tokens[end].word in (",", "."):
        end += 2
    before, after = tokens[:start], tokens[end:]
    if tokens[0].word == "execute":
        source = reader.statement(before + after)
    else:
        source = reader.sql(" ".join(reader.source(each) for each in (before, after) if each))
    return Run(source, tuple(map(reader.target, items(tokens[first:end]))), strict)
