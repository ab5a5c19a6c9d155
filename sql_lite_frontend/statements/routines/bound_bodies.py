"""Bodies that are written as RETURN or BEGIN ATOMIC, whose names and times are resolved when the function is created.

Such a body is stored as ordinary text, with a schema before each name and a comment that marks it. A dump thus
keeps its meaning.
"""

from collections.abc import Callable
from contextlib import suppress
from dataclasses import replace

from argosy.node.base.coroutine import Coro
from argosy.sql.base.errors import SEPARATOR, SqlError
from argosy.sql.base.lexical import quote_text
from argosy.sql.base.system.names import quote_name
from argosy.sql.base.system.qualified import is_temporary, qualified_name
from argosy.sql.base.system.relations import PUBLIC
from argosy.sql.parser import ast
from argosy.sql.parser.stored import embed_postgres, postgres_source
from argosy.sql.parser.utility import block_ast
from argosy.sql.parser.utility.block_ast import Program, Sql
from argosy.sql.parser.utility.trees import find_nodes
from argosy.sql.planner.routines.functions import Function
from argosy.sql.planner.stored.paths import Use, uses_in
from argosy.sql.statements.schema.clock_words import with_clock_words, with_fixed_clock
from argosy.sql.statements.schema.context import SchemaContext
from argosy.sql.statements.schema.source_text import replace_whole_names
from argosy.sql.storage.key_encoding import CATALOG_TABLE_ID, encode_value, row_type_use_key
from argosy.sql.storage.namespaces import RELATIONS, ROUTINES
lazy from argosy.sql.system.builtins import functions

BOUND_MARK = "/* BEGIN ATOMIC */ "
BOUND_BODIES_KEY = row_type_use_key(CATALOG_TABLE_ID)  # It is present once a function has had such a body.
PlanSql = Callable[[SchemaContext, Function, Sql], Coro[object]]  # It plans a statement of a function's body.


def statements_of(program: Program) -> list[Sql]:
    """Return the statements of a function in SQL."""
    steps = (each for each in program.block.body if isinstance(each, (block_ast.Run, block_ast.ReturnQuery)))
    return [each.source for each in steps if isinstance(each.source, Sql)]


def bound_body(context: SchemaContext, program: Program) -> Coro[str]:
    """Return the text to store for a body, or "" if it uses no object. An unknown name stays as it is."""
    has_names = any(SEPARATOR in each for each in program.calls)
    texts = []
    for sql in statements_of(program):
        plain = uses_in(sql.statement)
        edits = dict[int, str]()
        for use, location in uses_in(sql.statement, with_literals=True):
            is_literal = use.group == RELATIONS and (use, location) not in plain
            is_generated = use.group == ROUTINES and not _is_call_of(use.written, sql.text[location:])
            if not is_generated and (name := (yield from _existing_name(context, use))):
                edits[location] = quote_text(quote_name(name)) if is_literal else quote_name(name)
        has_names |= bool(edits) or any(each.schema == PUBLIC for each in find_nodes(sql.statement, ast.Call))
        texts.append(postgres_source(replace_whole_names(embed_postgres(sql.text), edits)) or "")
    return BOUND_MARK + ";\n".join(texts) if has_names else ""


def with_fixed_times(context: SchemaContext, function: Function, plan: PlanSql) -> Coro[str]:
    """Return a body with its time literals as this session reads them, or "" if none depends on the session."""
    statements, texts = statements_of(function.program), []
    for sql in statements:
        text = embed_postgres(sql.text)
        if marked := with_clock_words(sql.statement):
            with suppress(SqlError):  # A call reports it.
                yield from plan(context, function, replace(sql, statement=marked))
            text = with_fixed_clock(text, marked, context.state.environment())
        texts.append(postgres_source(text) or "")
    mark = BOUND_MARK * function.routine.body.startswith(BOUND_MARK)
    return "" if texts == [each.text for each in statements] else mark + ";\n".join(texts)


def _is_call_of(name: str, text: str) -> bool:
    """Return whether a text starts with a function's name. The parser also turns operators and keywords into calls."""
    return text.lstrip('"').lower().startswith(name.lower())


def _existing_name(context: SchemaContext, use: Use) -> Coro[str]:
    name = yield from context.find(use.group, use.written)
    found = yield from context.transaction.get_many([prefix + encode_value(name) for prefix in use.group])
    if not any(found) or is_temporary(name):
        return ""
    if use.group == ROUTINES and name != use.written and _is_built_in(use.written):
        return ""  # With a schema other than `public`, the call could no longer mean the built-in function.
    return qualified_name(name)


def _is_built_in(name: str) -> bool:
    return any(each.name == name for each in functions().values())
