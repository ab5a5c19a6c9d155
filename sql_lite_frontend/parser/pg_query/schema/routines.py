"""The translation of the statements that define functions and triggers."""

from collections.abc import Iterator
from itertools import takewhile

from argosy.sql.base.errors import SqlError
from argosy.sql.base.system.names import quote_name
from argosy.sql.base.system.qualified import written_name
from argosy.sql.parser import ast
from argosy.sql.parser.pg_query import session
from argosy.sql.parser.pg_query.nodes import Node, strings, unsupported
from argosy.sql.parser.pg_query.schema import source
from argosy.sql.parser.pg_query.schema.names import columns, dotted_relation, relation
from argosy.sql.parser.pg_query.schema.tokens import Tokens, after, enclosed, items, tokens_of
from argosy.sql.parser.pg_query.translator import Translator
from argosy.sql.parser.schema import routines
from argosy.sql.parser.statement import Tagged

FUNCTION_KINDS = ("function", "routine")
_MODES = {"DEFAULT": "i", "IN": "i", "OUT": "o", "INOUT": "b", "VARIADIC": "v", "TABLE": "t"}
_HINTS_TO_THE_PLANNER = ("cost", "rows", "parallel", "leakproof")
_EVENTS = {4: "INSERT", 8: "DELETE", 16: "UPDATE", 32: "TRUNCATE"}
_BEFORE, _INSTEAD = 2, 64


def _written(names: list[Node]) -> str:
    *qualifiers, name = strings(names)
    return written_name("".join(qualifiers[-1:]), name)


def _type_text(fields: Node) -> str:
    """Return the text of a type. As in PostgreSQL, a function ignores its modifiers."""
    name = ".".join(map(quote_name, strings(fields["names"])))
    return name + "%type" * ("pct_type" in fields) + "[]" * ("arrayBounds" in fields)


def _options(translator: Translator, nodes: list[Node]) -> Iterator[tuple[str, object]]:
    for each in (node["DefElem"] for node in nodes):
        name, value = each["defname"], each["arg"]
        if name == "security" and value["Boolean"].get("boolval"):
            raise unsupported("SECURITY DEFINER", hint="a function always runs with the permissions of its caller")
        if name in ("language", "volatility"):
            yield name, value["String"]["sval"]
        elif name == "as":
            yield "body", strings(value["List"]["items"])[0]
        elif name == "strict":
            yield name, value["Boolean"].get("boolval", False)
        elif name == "set":
            change, _ = translator.apply(session.RULES, value)
            if not isinstance(change, (ast.Set, ast.Reset)):
                raise unsupported("a function that sets transaction modes")
            yield "setting", (change.name, change.value if isinstance(change, ast.Set) else None)
        elif name != "security" and name not in _HINTS_TO_THE_PLANNER:
            raise unsupported(f"the function option {name.upper()}")


def create_function(translator: Translator, node: Node) -> Tagged:
    """Translate CREATE FUNCTION."""
    if "is_procedure" in node:
        raise unsupported("CREATE PROCEDURE", hint="create a function that returns void")
    tokens, parameters = tokens_of(translator.text), []
    lists = iter(items(enclosed(tokens)))
    for each in (each["FunctionParameter"] for each in node.get("parameters", ())):
        own, default = next(lists, Tokens()), ""
        if "defexpr" in each:
            text = after(own, next(token.word for token in own if token.word in ("default", "=")))
            default = source.stored_expression(translator, each["defexpr"], text, "a default").text
        mode = _MODES[each["mode"].removeprefix("FUNC_PARAM_")]
        parameters.append(routines.ParameterDef(each.get("name", ""), mode, _type_text(each["argType"]), default))
    options = list(_options(translator, node.get("options", [])))
    given = {name: str(value) for name, value in options}
    language, body = given.get("language", "sql" if "sql_body" in node else "").lower(), given.get("body")
    if language and language not in ("sql", "plpgsql"):
        raise unsupported(f'a function in the language "{language[:63]}"', hint="write it in SQL or PL/pgSQL")
    if "sql_body" in node and language == "sql" and body is None:
        is_expression = "ReturnStmt" in node["sql_body"]
        part = after(tokens, "return") if is_expression else after(tokens, "begin", "atomic")[:-1]
        body = "SELECT " * is_expression + (translator.text[part[0].start : part[-1].end] if part else "")
    if not language or body is None:
        raise SqlError("42P13", f"no {'function body' if language else 'language'} specified")
    result = node.get("returnType", {})
    others = tuple(each for each in options if each[0] not in ("language", "body"))
    statement = routines.CreateFunction(
        _written(node["funcname"]),
        tuple(parameters),
        _type_text(result) if result else "",
        "setof" in result,
        language,
        body,
        others,
        "replace" in node,
        binds_names="sql_body" in node and language == "sql",
    )
    return statement, "CREATE FUNCTION"


def signature(node: Node) -> routines.Signature:
    """Translate an ObjectWithArgs or its fields."""
    fields = node.get("ObjectWithArgs", node)
    types = tuple(_type_text(each["TypeName"]) for each in fields.get("objargs", ()))
    return routines.Signature(_written(fields["objname"]), None if "args_unspecified" in fields else types)


def alter_function(translator: Translator, node: Node) -> Tagged:
    """Translate ALTER FUNCTION with a list of options."""
    options = tuple(_options(translator, node["actions"]))
    return routines.AlterFunction(signature(node["func"]), options), "ALTER FUNCTION"


def create_trigger(translator: Translator, node: Node) -> Tagged:
    """Translate CREATE TRIGGER."""
    table, timing = relation(translator, node["relation"]), node.get("timing", 0)
    if "isconstraint" in node or timing == _INSTEAD:
        raise unsupported("INSTEAD OF" if timing == _INSTEAD else "CREATE CONSTRAINT TRIGGER")
    if "transitionRels" in node:
        raise unsupported("a trigger with REFERENCING", hint="use a trigger FOR EACH ROW")
    condition = ""
    if "whenClause" in node:
        tokens = after(tokens_of(translator.text, table.location), "when")
        inside = list(takewhile(lambda each: each.depth, tokens[1:]))
        condition = source.stored_expression(translator, node["whenClause"], inside, "the WHEN of a trigger").text
    statement = routines.CreateTrigger(
        node["trigname"],
        table,
        _written(node["funcname"]),
        timing == _BEFORE,
        tuple(name for bit, name in _EVENTS.items() if node["events"] & bit),
        "row" in node,
        columns(node.get("columns", []), table.location),
        condition,
        strings(node.get("args")),
        "replace" in node,
    )
    return statement, "CREATE TRIGGER"


def named_trigger(translator: Translator, node: Node) -> tuple[str, ast.TableName]:
    """Translate `name ON table` in DROP and COMMENT."""
    *table, name = strings(node["List"]["items"])
    return name, dotted_relation(translator, table)
