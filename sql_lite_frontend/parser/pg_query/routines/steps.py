"""The steps of PL/pgSQL that have no body."""

import re
from dataclasses import replace
from itertools import pairwise

from argosy.sql.base.errors import SqlError
from argosy.sql.base.system.conditions import CONDITIONS
from argosy.sql.parser import ast
from argosy.sql.parser.pg_query.nodes import POSTGRES, unsupported
from argosy.sql.parser.pg_query.routines.reader import Reader, find, syntax_error
from argosy.sql.parser.pg_query.schema.tokens import Tokens, items
from argosy.sql.parser.utility.block_ast import Assign, Diagnostics, Dynamic, Raise, Return, ReturnQuery, Run, Sql

LEVELS = ("debug", "log", "info", "notice", "warning", "exception")
RAISE_OPTIONS = ("errcode", "message", "detail", "hint", "column", "constraint", "datatype", "table", "schema")
STACKED_ITEMS = (
    "returned_sqlstate", "message_text", "pg_exception_detail", "pg_exception_hint", "pg_exception_context",
    "column_name", "constraint_name", "pg_datatype_name", "table_name", "schema_name",
)  # fmt: skip


def condition(reader: Reader) -> str:
    """Read the name of a condition, or SQLSTATE and its code, and return that name or code. Raises 42704."""
    if reader.accept("sqlstate"):
        if not re.fullmatch("[0-9A-Z]{5}", state := reader.string()):
            raise syntax_error("invalid SQLSTATE code")
        return state
    if (name := reader.name(reader.take())) not in CONDITIONS:
        raise SqlError("42704", f'unrecognized exception condition "{name}"')
    return name


def value_after(tokens: Tokens) -> Tokens:
    """Return what follows the `:=`, `=` or DEFAULT with which the tokens start."""
    return tokens[2 if [each.word for each in tokens[:2]] == [":", "="] else 1 :]


def raise_step(reader: Reader) -> Raise:
    """Read what follows RAISE."""
    if reader.peek() == ";":
        return Raise("")
    level, parts, name = reader.accept(*LEVELS) or "exception", list[str](), ""
    if reader.peek().startswith(("'", "e'", "$")):
        parts.append("")
        for piece in re.split("(%%|%)", reader.string()):
            parts[-1:] = [parts[-1], ""] if piece == "%" else [parts[-1] + piece.replace("%%", "%")]
    elif reader.peek() != "using":
        name = condition(reader)
    arguments = reader.expressions(reader.until("using")) if parts and reader.accept(",") else ()
    if parts and len(arguments) != len(parts) - 1:
        raise syntax_error(f"too {'few' if len(arguments) < len(parts) else 'many'} parameters specified for RAISE")
    options = dict[str, Sql]()
    for each in items(reader.until()) if reader.accept("using") else ():
        if not each or (option := each[0].word) not in RAISE_OPTIONS:
            raise syntax_error("unrecognized RAISE statement option")
        if option in options or (option == "message" and parts) or (option == "errcode" and name):
            raise syntax_error(f"RAISE option already specified: {option.upper()}")
        options[option] = reader.expression(value_after(each[1:]))
    reader.sends_notices |= level in ("info", "notice", "warning")
    return Raise(level, tuple(parts), arguments, name, tuple(options.items()))


def return_step(reader: Reader) -> Return | ReturnQuery:
    """Read what follows RETURN."""
    if reader.accept("query"):
        return ReturnQuery(reader.statement(reader.until()))
    is_next, tokens = bool(reader.accept("next")), reader.until()
    slot = reader.names.get(("", tokens[0].word)) if len(tokens) == 1 else None
    return Return(reader.expression(tokens) if tokens else None, is_next, slot)


def diagnostics(reader: Reader, in_handler: bool) -> Diagnostics:
    """Read what follows GET."""
    is_stacked = reader.accept("current", "stacked") == "stacked"
    if is_stacked and not in_handler:
        raise SqlError("0Z002", "GET STACKED DIAGNOSTICS cannot be used outside an exception handler")
    reader.expect("diagnostics")
    found = []
    for each in items(reader.until()):
        item = reader.source(each[-1:]).lower()
        if item not in (STACKED_ITEMS if is_stacked else ("row_count",)):
            raise unsupported(f"{item[:40].upper()} in GET {'STACKED' if is_stacked else 'CURRENT'} DIAGNOSTICS")
        found.append((reader.target(each[: find(each, ":", "=")]), item))
    return Diagnostics(tuple(found))


def simple_step(reader: Reader) -> Assign | Run:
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
        return Assign(target, reader.expression(value_after(rest)))
    # The grammar reads an assignment to an element only in UPDATE.
    variable, value = reader.source(name), reader.source(value_after(rest[end:]))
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
