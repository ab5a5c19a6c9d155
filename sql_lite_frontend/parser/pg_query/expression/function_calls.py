"""The translation of function calls, aggregates, windows and sort keys."""

from dataclasses import replace

from argosy.sql.base.datatypes.builtin.integers import INT4
from argosy.sql.base.errors import SqlError
from argosy.sql.base.system.qualified import written_name
from argosy.sql.base.system.relations import PUBLIC
from argosy.sql.base.types import Type
from argosy.sql.functions.aggregate import POSTGRES_AGGREGATES
from argosy.sql.functions.builtin import INTERNAL_FUNCTIONS
from argosy.sql.parser import ast
from argosy.sql.parser.pg_query.expression.casts import unqualified
from argosy.sql.parser.pg_query.nodes import (
    POSTGRES,
    SCHEMAS,
    Node,
    Rule,
    call,
    path_as_text,
    rule,
    strings,
    unsupported,
)
from argosy.sql.parser.query.lowering import INTERVAL_ARGUMENTS, OPERATOR_NAMES, filtered, single_input, within_group
lazy from argosy.sql.parser.pg_query.translator import Translator

# The names under which the AST has syntax other than a call. Quotes would make them valid function names.
RESERVED_NAMES = frozenset(
    (
        *OPERATOR_NAMES,
        *INTERNAL_FUNCTIONS,
        "and",
        "or",
        "not",
        "in",
        "in array",
        "case",
        "array",
        "subscript",
        "slice",
        "filter",
        ast.GROUPING,
    )
)
# The functions that accept `name => value`, with their parameters and the text of each default, if there is one.
NAMED_PARAMETERS: dict[str, dict[str, str | None]] = {
    "make_interval": dict.fromkeys(INTERVAL_ARGUMENTS, "0"),
    "make_date": dict.fromkeys(("year", "month", "day")),
    "make_time": dict.fromkeys(("hour", "min", "sec")),
    "make_timestamp": dict.fromkeys(("year", "month", "mday", "hour", "min", "sec")),
    "parse_ident": {"str": None, "strict": "true"},
    "jsonb_set": {"jsonb_in": None, "path": None, "replacement": None, "create_if_missing": "true"},
    **{
        f"jsonb_path_{name}": {"target": None, "path": None, "vars": "{}", "silent": "false"}
        for name in ("exists", "match", "query", "query_array", "query_first")
    },
    "jsonb_insert": {"jsonb_in": None, "path": None, "replacement": None, "insert_after": "false"},
}
JSON_CONVERTERS = frozenset((
    "row_to_json", "to_json", "to_jsonb",
    *(f"{kind}_{name}" for kind in ("json", "jsonb") for name in ("agg", "object_agg", "build_object", "build_array")),
))  # fmt: skip
_AGGREGATE_SYNTAX = {
    "agg_within_group": "WITHIN GROUP",
    "agg_order": "ORDER BY",
    "agg_filter": "FILTER",
    "agg_star": "*",
    "agg_distinct": "DISTINCT",
}

# The bits of a WindowDef's `frameOptions`. Those of the end bound are twice those of the start bound.
_EXPLICIT_FRAME = 0x1
_FRAME_UNITS = {0x2: "range", 0x4: "rows", 0x8: "groups"}
_START_DIRECTIONS = {0x20: -1, 0x80: 1, 0x200: 0, 0x800: -1, 0x2000: 1}
_EXCLUSIONS = {0x8000: "current row", 0x10000: "group", 0x20000: "ties"}


def _function_call(translator: "Translator", fields: Node) -> ast.Expression:
    location = translator.location(fields)
    name, schema = _function_name(translator, fields, location)
    if name not in POSTGRES_AGGREGATES and name != "regr_count":
        for field, words in _AGGREGATE_SYNTAX.items():
            if field in fields:
                raise SqlError("42809", f"{words} specified, but {name} is not a known aggregate function", location)
    values = _arguments(translator, name, fields, location)
    arguments = single_input(name, values, location, POSTGRES) if name in POSTGRES_AGGREGATES else values
    if name == "regr_count" and len(values) == 2:
        name, arguments = "count", (call("pair", values, location),)
    order = sort_keys(translator, fields.get("agg_order")) or _distinct_order(name, values, fields, location)
    name = "to_json" if name == "row_to_json" else name
    result = ast.Call(name, arguments, location, "agg_distinct" in fields, order, POSTGRES, schema)
    result = _with_aggregate_clauses(translator, result, fields)
    if (over := fields.get("over")) is None:
        return result
    if "name" in over:
        return ast.WindowCall(result, ast.Window(over["name"], (), (), None, translator.location(over)), location)
    return ast.WindowCall(result, window(translator, over), location)


def _function_name(translator: "Translator", fields: Node, location: int) -> tuple[str, str]:
    """Return the name and the schema of a `Call`. A name that the AST has for other syntax gets a schema."""
    *qualifiers, name = strings(fields["funcname"])
    if len(qualifiers) > 2:
        raise SqlError("42601", "improper qualified name (too many dotted names)", location)
    schema = "".join(qualifiers[-1:])
    if schema not in ("", *SCHEMAS) or name in RESERVED_NAMES or not name.isidentifier():
        return written_name(schema or PUBLIC, name), ""
    return name, schema or translator.function_schema


def _with_aggregate_clauses(translator: "Translator", result: ast.Call, fields: Node) -> ast.Call:
    """Apply WITHIN GROUP and FILTER to a call."""
    name, location = result.name, result.location
    if name in POSTGRES_AGGREGATES and POSTGRES_AGGREGATES[name].within_group:
        if "agg_within_group" not in fields:
            raise SqlError("42809", f"WITHIN GROUP is required for ordered-set aggregate {name}", location)
        result = within_group(result, result.order_by)
    elif "agg_within_group" in fields:
        raise unsupported(f"WITHIN GROUP after {name}", location)
    if "agg_filter" in fields:
        if not result.arguments:
            raise SqlError("42809", f"{name}(*) must be used to call a parameterless aggregate function", location)
        result = filtered(result, translator.expression(fields["agg_filter"]))
    return result


def _distinct_order(
    name: str, values: tuple[ast.Expression, ...], fields: Node, location: int
) -> tuple[ast.OrderByItem, ...]:
    """Return the order of an aggregate with DISTINCT. PostgreSQL sorts its input, and applications rely on that."""
    if "agg_distinct" not in fields or name not in ("string_agg", "json_agg", "jsonb_agg") or not values:
        return ()
    key = call("to_jsonb", values[:1], location) if isinstance(values[0], ast.WholeRow) else values[0]
    return (ast.OrderByItem(key, False, False, POSTGRES),)


def _arguments(translator: "Translator", name: str, fields: Node, location: int) -> tuple[ast.Expression, ...]:
    nodes = fields.get("args", ())
    if "agg_star" in fields:
        return (ast.Star("", location),)
    if "func_variadic" in fields:
        if "A_ArrayExpr" not in nodes[-1]:
            raise unsupported("VARIADIC with anything but ARRAY[…]", location)
        nodes = [*nodes[:-1], *nodes[-1]["A_ArrayExpr"].get("elements", ())]
    if name.startswith("jsonb_path_"):
        nodes = list(map(path_as_text, nodes))
    if name == "make_interval" or any("NamedArgExpr" in each for each in nodes):
        return _named_arguments(translator, name, nodes, location)
    if name == "count" and len(nodes) == 1 and "A_Star" in nodes[0].get("ColumnRef", {}).get("fields", [{}])[-1]:
        return (_json_input(translator, nodes[0]),)
    if name == "count" and len(nodes) == 1 and "RowExpr" in nodes[0]:
        return (call("row_key", translator.expressions(nodes[0]["RowExpr"].get("args")), location),)
    if name == "array_to_json" and len(nodes) == 1:
        return (_rows_in_array(translator.expression(nodes[0])),)
    if name in JSON_CONVERTERS:
        return tuple(_json_input(translator, each) for each in nodes)
    return translator.expressions(nodes)


def _json_input(translator: "Translator", node: Node) -> ast.Expression:
    """Translate a value that is converted to JSON, and can therefore be a row."""
    if "RowExpr" in node:
        return ast.WholeRow(translator.expressions(node["RowExpr"].get("args")), translator.location(node))
    return _possible_row(translator.expression(node))


def _possible_row(value: ast.Expression) -> ast.Expression:
    if isinstance(value, ast.Star) or (isinstance(value, ast.Column) and not value.table):
        return ast.WholeRow(value, value.location)
    return value


def _rows_in_array(value: ast.Expression) -> ast.Expression:
    """Allow a row in `array_to_json(array_agg(t))`."""
    if isinstance(value, ast.Call) and value.name == "array_agg":
        return replace(value, arguments=tuple(map(_possible_row, value.arguments)))
    return value


def _named_arguments(
    translator: "Translator", name: str, nodes: list[Node], location: int
) -> tuple[ast.Expression, ...]:
    """Return the arguments in positional order, with the defaults of those that are omitted."""
    parameters = NAMED_PARAMETERS.get(name)
    if parameters is None:
        return tuple(_argument(translator, each) for each in nodes)
    mismatch = SqlError("42883", f"{name} takes {', '.join(parameters)}, each once", location)
    values: dict[str, ast.Expression] = {}
    has_named = False
    for positional, each in zip((*parameters, ""), nodes, strict=False):
        named = each.get("NamedArgExpr")
        if has_named and named is None:
            raise SqlError("42601", "positional argument cannot follow named argument", translator.location(each))
        has_named, key = named is not None, positional if named is None else named["name"]
        if key not in parameters or key in values:
            raise mismatch
        values[key] = translator.expression(each if named is None else named["arg"])
    if any(default is None and key not in values for key, default in parameters.items()):
        raise mismatch
    return tuple(values.get(key, ast.Constant(default, Type.UNKNOWN, location)) for key, default in parameters.items())


def _argument(translator: "Translator", node: Node) -> ast.Expression:
    if (named := node.get("NamedArgExpr")) is None:
        return translator.expression(node)
    parts = ast.Constant(named["name"], Type.TEXT), translator.expression(named["arg"])
    return call(ast.NAMED_ARGUMENT, parts, translator.location(node))


def sort_keys(translator: "Translator", nodes: list[Node] | None) -> tuple[ast.OrderByItem, ...]:
    """Translate an ORDER BY list, which may be absent. By default NULL sorts as the greatest value."""
    keys = list[ast.OrderByItem]()
    for each in nodes or ():
        fields = each["SortBy"]
        descending, nulls = fields["sortby_dir"] == "SORTBY_DESC", fields["sortby_nulls"]
        if "useOp" in fields:
            operator = unqualified(fields["useOp"], translator.location(fields))
            if operator not in ("<", ">", "~<~", "~>~"):
                raise unsupported(f"ORDER BY with USING {operator}", translator.location(fields))
            descending = ">" in operator
        if columns := _row_columns(fields["node"]):  # The row itself is never NULL.
            keys += (
                ast.OrderByItem(each, descending, descending, POSTGRES) for each in translator.expressions(columns)
            )
            continue
        nulls_first = descending if nulls == "SORTBY_NULLS_DEFAULT" else nulls == "SORTBY_NULLS_FIRST"
        keys.append(ast.OrderByItem(translator.expression(fields["node"]), descending, nulls_first, POSTGRES))
    return tuple(keys)


def _row_columns(node: Node) -> list[Node]:
    """Return the values of a row such as `(a, b)` if all are columns, and otherwise nothing."""
    values: list[Node] = node.get("RowExpr", {}).get("args", [])
    return values if all("ColumnRef" in each for each in values) else []


def window(translator: "Translator", fields: Node) -> ast.Window:
    """Translate the fields of a WindowDef."""
    known = ("name", "refname", "partitionClause", "orderClause", "frameOptions", "startOffset", "endOffset")
    translator.check_fields(fields, "a window", *known)
    options, frame = fields["frameOptions"], None
    if options & _EXPLICIT_FRAME:
        start = ast.FrameBound(_flag(options, _START_DIRECTIONS, 0), translator.optional(fields.get("startOffset")))
        end = ast.FrameBound(_flag(options >> 1, _START_DIRECTIONS, 0), translator.optional(fields.get("endOffset")))
        frame = ast.Frame(_flag(options, _FRAME_UNITS, ""), start, end, _flag(options, _EXCLUSIONS, ""))
    partition = translator.expressions(fields.get("partitionClause"))
    order = sort_keys(translator, fields.get("orderClause"))
    return ast.Window(fields.get("refname", ""), partition, order, frame, translator.location(fields))


def _flag[T](options: int, meanings: dict[int, T], default: T) -> T:
    return next((meaning for bit, meaning in meanings.items() if options & bit), default)


def keyword_name(fields: Node) -> str:
    """Return the keyword of an SQLValueFunction or a MinMaxExpr, such as `current_date` or `greatest`."""
    return str(fields["op"]).partition("_")[2].removesuffix("_N").lower()


def _keyword_function(translator: "Translator", fields: Node) -> ast.Call:
    location, places = translator.location(fields), fields.get("typmod", 0)
    arguments = () if places < 0 else (ast.Constant(places, Type.INTEGER, location, INT4),)
    return call(keyword_name(fields), arguments, location)


def _grouping(translator: "Translator", fields: Node) -> ast.Call:
    return call(ast.GROUPING, translator.expressions(fields["args"]), translator.location(fields))


def _coalesce(translator: "Translator", fields: Node) -> ast.Call:
    return call("coalesce", translator.expressions(fields["args"]), translator.location(fields))


def _greatest_or_least(translator: "Translator", fields: Node) -> ast.Call:
    return call(keyword_name(fields), translator.expressions(fields["args"]), translator.location(fields))


RULES: dict[str, Rule[ast.Expression]] = {
    "FuncCall": rule(_function_call, "funcname", "args", "func_variadic", "funcformat", "over", *_AGGREGATE_SYNTAX),
    "SQLValueFunction": rule(_keyword_function, "op", "typmod"),
    "GroupingFunc": rule(_grouping, "args"),
    "CoalesceExpr": rule(_coalesce, "args"),
    "MinMaxExpr": rule(_greatest_or_least, "op", "args"),
}
