"""Translation of CREATE SEQUENCE, ALTER SEQUENCE and the options of identity columns."""

from argosy.sql.base.datatypes.builtin.integers import SEQUENCE_TYPES
from argosy.sql.base.errors import SqlError
from argosy.sql.base.rows import Value
from argosy.sql.base.system.qualified import bare_name
from argosy.sql.base.types import Type
from argosy.sql.base.values import INTEGER_MAX, INTEGER_MIN
from argosy.sql.parser import ast
from argosy.sql.parser.pg_query.nodes import Node, Tree, strings, unsupported
from argosy.sql.parser.pg_query.schema.names import dotted_relation, relation
from argosy.sql.parser.pg_query.translator import Translator
from argosy.sql.parser.statement import Tagged

NUMBER_OPTIONS = {
    **{each: each for each in ("increment", "start", "cache", "restart")},
    "minvalue": "minimum",
    "maxvalue": "maximum",
}


def create_sequence(translator: Translator, node: Node) -> Tagged:
    """Translate CREATE SEQUENCE."""
    name, options = relation(translator, node["sequence"]), sequence_options(translator, node.get("options", []))
    return ast.CreateSequence(name, options, node.get("if_not_exists", False)), "CREATE SEQUENCE"


def alter_sequence(translator: Translator, node: Node) -> Tagged:
    """Translate ALTER SEQUENCE with options."""
    name, options = relation(translator, node["sequence"]), sequence_options(translator, node["options"])
    return ast.AlterSequence(name, options, node.get("missing_ok", False)), "ALTER SEQUENCE"


def sequence_options(translator: Translator, nodes: list[Node]) -> ast.SequenceOptions:
    """Translate a list of options. Raises 42601 if one is repeated."""
    options: dict[str, Value] = {}
    for element in (each["DefElem"] for each in nodes):
        location = translator.location(element)
        name, value = _option(translator, element["defname"], element.get("arg"), location)
        if name in options:
            raise SqlError("42601", "conflicting or redundant options", location)
        options[name] = value
    return tuple(options.items())


def _option(translator: Translator, name: str, argument: Tree, location: int) -> tuple[str, Value]:
    if name in NUMBER_OPTIONS:
        return NUMBER_OPTIONS[name], argument and _number(argument, location)
    match name:
        case "cycle":
            return name, argument["Boolean"].get("boolval", False)
        case "as":
            kind = translator.column_type(argument["TypeName"])
            if kind.type is not Type.INTEGER or kind.declared not in SEQUENCE_TYPES:
                raise SqlError("22023", "sequence type must be smallint, integer, or bigint", location)
            return "declared", kind.declared
        case "sequence_name":
            return "name", bare_name(dotted_relation(translator, strings(argument["List"]["items"])).name)
        case "owned_by":
            *table, column = strings(argument["List"]["items"])
            if not table and column == "none":
                return "owner", None
            return "owner", ast.Column(dotted_relation(translator, table).written, column, location)
    raise unsupported(f"the sequence option {name}", location)


def _number(argument: Node, location: int) -> int:
    text = argument["Float"]["fval"] if "Float" in argument else str(argument["Integer"].get("ival", 0))
    if not text.removeprefix("-").isdigit():
        raise SqlError("22P02", f'invalid input syntax for type bigint: "{text[:40]}"', location)
    if len(text) > 20 or not INTEGER_MIN <= int(text) <= INTEGER_MAX:
        raise SqlError("22003", f'value "{text[:40]}" is out of range for type bigint', location)
    return int(text)
