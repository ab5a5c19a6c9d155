"""The translation of operators, conditions, CASE, row comparisons and subqueries."""

from collections.abc import Callable

from argosy.sql.base.errors import SqlError
from argosy.sql.base.limits import NESTED_OPERATORS_MAX, ROW_VALUES_MAX
from argosy.sql.base.types import Type
from argosy.sql.parser import ast
from argosy.sql.parser.pg_query.expression.casts import unqualified
from argosy.sql.parser.pg_query.nodes import POSTGRES, Node, Rule, call, negated, path_as_text, rule
from argosy.sql.parser.query.lowering import NEGATED, quantified, scalar_query, subquery_columns
from argosy.sql.parser.query.row_values import compare_rows, row_in_list
lazy from argosy.sql.parser.pg_query.translator import Translator

PATTERN_OPERATORS = {"~~": "like", "~~*": "ilike", "!~~": "like", "!~~*": "ilike"}
PREFIX_OPERATORS = {"+": "+", "-": "neg", "~": "~", "@": "abs", "|/": "sqrt", "||/": "cbrt", "!!": "!!"}
_CHAINED = frozenset(("+", "-", "*", "/", "%", "||", "&", "|", "#", "<<", ">>"))
_CONNECTIVES = {"AND_EXPR": "and", "OR_EXPR": "or", "NOT_EXPR": "not"}
_SUBQUERY_KINDS = {"EXISTS_SUBLINK": "exists", "EXPR_SUBLINK": "scalar", "ARRAY_SUBLINK": "array"}


def _chain_links(fields: Node) -> list[tuple[str, Node]]:
    """Return the names and fields of the operators of a chain such as `a + b - c`, from the left."""
    links = []
    while fields.get("kind") == "AEXPR_OP" and "lexpr" in fields:
        if (name := fields["name"][0]["String"]["sval"]) not in _CHAINED:
            break
        links.append((name, fields))
        fields = fields["lexpr"].get("A_Expr", {})
    return links[::-1]


def _operator_expression(translator: "Translator", fields: Node) -> ast.Expression:
    if len(links := _chain_links(fields)) > NESTED_OPERATORS_MAX:
        steps = [(call(name, (), translator.location(link)), link["rexpr"]) for name, link in links]
        return translator.long_chain(links[0][1]["lexpr"], steps, translator.expression)
    location, names = translator.location(fields), fields["name"]
    name = names[0]["String"]["sval"] if len(names) == 1 else unqualified(names, location)
    return _FORMS[fields["kind"]](translator, name, fields.get("lexpr"), fields["rexpr"], location)


def _operator(translator: "Translator", name: str, left: Node | None, right: Node, location: int) -> ast.Expression:
    if left is None:
        return _prefix_operator(name, translator.expression(right), location)
    if name in NEGATED:
        return _compare(translator, name, left, right, location)
    operands = (
        translator.expression(left),
        translator.expression(path_as_text(right) if name in ("@?", "@@") else right),
    )
    if name == "@@" and path_as_text(right) is not right and left.keys() & {"A_Const", "ParamRef"}:
        # Without the cast to jsonpath, two untyped operands would mean a text search.
        operands = ast.Cast(operands[0], Type.JSONB, location, dialect=POSTGRES), operands[1]
    if name not in PATTERN_OPERATORS:
        return call(name, operands, location)
    match = call(PATTERN_OPERATORS[name], operands, location)
    return negated(match) if name[0] == "!" else match


def _prefix_operator(name: str, operand: ast.Expression, location: int) -> ast.Expression:
    if name not in PREFIX_OPERATORS:
        raise SqlError("42883", f"prefix operator {name} does not exist", location)
    return call(PREFIX_OPERATORS[name], (operand,), location)


def _compare(translator: "Translator", name: str, left: Node, right: Node, location: int) -> ast.Expression:
    if (width := _width(left) or _width(right)) and _is_row(left) and _is_row(right):
        return compare_rows(
            name, _row(translator, left, width, 2), _row(translator, right, width, 2), location, POSTGRES
        )
    operands = translator.expression(left), translator.expression(right)
    # An upsert compares the old row with the new one. Their columns have the same names, so their JSON can be used.
    # Between whole rows, `=` and `<>` too take one NULL to equal another.
    stars = [each for each in operands if isinstance(each, ast.Star)]
    if len(stars) == 2 and any(each.table == "excluded" for each in stars) and name in ("=", "<>", "distinct_from"):
        return call(
            name, tuple(call("to_jsonb", (ast.WholeRow(each, location),), location) for each in stars), location
        )
    return call(name, operands, location)


def _width(node: Node) -> int:
    """Return the number of values in `(a, b)` or `ROW(a, b)`, or 0 for any other expression or if it has a `*`."""
    values = node["RowExpr"].get("args", ()) if "RowExpr" in node else ()
    return 0 if any(map(_is_star, values)) else len(values)


def _is_star(node: Node) -> bool:
    steps = node.get("ColumnRef", {}).get("fields") or node.get("A_Indirection", {}).get("indirection")
    return bool(steps) and "A_Star" in steps[-1]


def _is_row(node: Node) -> bool:
    """Return whether an operand is compared field by field, and not as a composite value."""
    return bool(_width(node)) or is_scalar_subquery(node)


def _row(translator: "Translator", node: Node, width: int, copies: int) -> tuple[ast.Expression, ...]:
    """Translate a row value or a subquery of `width` columns, each of which the caller uses `copies` times."""
    if width > ROW_VALUES_MAX:
        raise SqlError("54000", f"a row value has more than {ROW_VALUES_MAX} values", translator.location(node))
    if is_scalar_subquery(node):
        return subquery_columns(
            scalar_query(translator.repeated(node, copies * width)), width, translator.location(node), POSTGRES
        )
    return tuple(translator.repeated(each, copies) for each in (node["RowExpr"]["args"] if _width(node) else (node,)))


def is_scalar_subquery(node: Node) -> bool:
    """Return whether the node is a query in parentheses."""
    return "SubLink" in node and node["SubLink"]["subLinkType"] == "EXPR_SUBLINK"


def _array_comparison(quantifier: str, opposite: str) -> Callable[..., ast.Expression]:
    def translate(translator: "Translator", name: str, left: Node, right: Node, location: int) -> ast.Expression:
        operands = translator.expression(left), translator.expression(right)
        if name in PATTERN_OPERATORS and name[0] == "!":
            return negated(call(f"{PATTERN_OPERATORS[name]} {opposite}", operands, location))
        return call(f"{PATTERN_OPERATORS.get(name, name)} {quantifier}", operands, location)

    return translate


def _distinct(translator: "Translator", _: str, left: Node, right: Node, location: int) -> ast.Expression:
    return _compare(translator, "distinct_from", left, right, location)


def _nullif(translator: "Translator", _: str, left: Node, right: Node, location: int) -> ast.Expression:
    return call("nullif", translator.expressions((left, right)), location)


def _in_list(translator: "Translator", name: str, left: Node, right: Node, location: int) -> ast.Expression:
    items = right["List"]["items"]
    if (width := _width(left)) and all(map(_is_row, items)):
        row = _row(translator, left, width, len(items) + 1)
        test = row_in_list(row, [_row(translator, each, width, 2) for each in items], location, POSTGRES)
    else:
        test = call("in", translator.expressions((left, *items)), location)
    return test if name == "=" else negated(test)


def _between(translator: "Translator", name: str, left: Node, right: Node, location: int) -> ast.Expression:
    orders, width = 2 if name.endswith("SYMMETRIC") else 1, _width(left)
    bounds = right["List"]["items"]
    width *= all(map(_is_row, bounds))
    if width:
        value = _row(translator, left, width, 4 * orders)
        low, high = (_row(translator, each, width, 2 * orders) for each in bounds)
    else:
        value = (translator.repeated(left, 2 * orders),)
        low, high = ((translator.repeated(each, orders),) for each in bounds)

    def compare(operator: str, bound: tuple[ast.Expression, ...]) -> ast.Expression:
        if width:
            return compare_rows(operator, value, bound, location, POSTGRES)
        return call(operator, value + bound, location)

    test = call("and", (compare(">=", low), compare("<=", high)), location)
    if orders == 2:
        test = call("or", (test, call("and", (compare(">=", high), compare("<=", low)), location)), location)
    return negated(test) if name.startswith("NOT") else test


_FORMS: dict[str, Callable[..., ast.Expression]] = {
    **dict.fromkeys(("AEXPR_OP", "AEXPR_LIKE", "AEXPR_ILIKE", "AEXPR_SIMILAR"), _operator),
    **dict.fromkeys(("AEXPR_BETWEEN", "AEXPR_NOT_BETWEEN", "AEXPR_BETWEEN_SYM", "AEXPR_NOT_BETWEEN_SYM"), _between),
    "AEXPR_OP_ANY": _array_comparison("any", "all"),
    "AEXPR_OP_ALL": _array_comparison("all", "any"),
    "AEXPR_DISTINCT": _distinct,
    "AEXPR_NOT_DISTINCT": lambda *arguments: negated(_distinct(*arguments)),
    "AEXPR_NULLIF": _nullif,
    "AEXPR_IN": _in_list,
}


def _connective(translator: "Translator", fields: Node) -> ast.Call:
    return call(_CONNECTIVES[fields["boolop"]], translator.expressions(fields["args"]), translator.location(fields))


def _null_test(translator: "Translator", fields: Node) -> ast.Expression:
    """Translate IS [NOT] NULL. A row passes either test only if all its values do."""
    node, location = fields["arg"], translator.location(fields)
    operands = translator.expressions(node["RowExpr"]["args"] if _width(node) else (node,))
    tests = tuple(call("is_null", (each,), location) for each in operands)
    if fields["nulltesttype"] == "IS_NOT_NULL":
        tests = tuple(negated(ast.AnyNull("is_null", (each,), location, dialect=POSTGRES)) for each in operands)
    return tests[0] if len(tests) == 1 else call("and", tests, location)


def _boolean_test(translator: "Translator", fields: Node) -> ast.Call:
    operand, kind, location = translator.expression(fields["arg"]), fields["booltesttype"], translator.location(fields)
    if kind.endswith("UNKNOWN"):  # NOT keeps NULL, and requires a boolean.
        test = call("is_null", (negated(operand),), location)
    else:
        test = call("is_true" if kind.endswith("TRUE") else "is_false", (operand,), location)
    return negated(test) if "_NOT_" in kind else test


def _case(translator: "Translator", fields: Node) -> ast.Call:
    operand = translator.repeated(fields["arg"], len(fields["args"])) if "arg" in fields else None
    parts: list[ast.Expression] = []
    for each in fields["args"]:
        condition = translator.expression(each["CaseWhen"]["expr"])
        parts.append(condition if operand is None else call("=", (operand, condition), translator.location(each)))
        parts.append(translator.expression(each["CaseWhen"]["result"]))
    default = translator.optional(fields.get("defresult")) or ast.Constant(None, Type.NULL)
    return call("case", (*parts, default), translator.location(fields))


def _subquery(translator: "Translator", fields: Node) -> ast.Expression:
    kind, location = fields["subLinkType"], translator.location(fields)
    if kind in _SUBQUERY_KINDS:
        query = translator.queries.subquery(fields["subselect"])
        return ast.Subquery(_SUBQUERY_KINDS[kind], query, None, location, dialect=POSTGRES)
    operator = unqualified(fields["operName"], location) if "operName" in fields else "="
    node = fields["testexpr"]
    if operator not in NEGATED:
        array = {"SubLink": {"subLinkType": "ARRAY_SUBLINK", "subselect": fields["subselect"]}}
        return _FORMS["AEXPR_OP_ALL" if kind == "ALL_SUBLINK" else "AEXPR_OP_ANY"](
            translator, operator, node, array, location
        )
    values = _row(translator, node, _width(node), 1) if _width(node) else (translator.expression(node),)
    test, query = values if len(values) > 1 else values[0], translator.queries.subquery(fields["subselect"])
    return quantified(operator, kind == "ALL_SUBLINK", test, query, location, POSTGRES)


RULES: dict[str, Rule[ast.Expression]] = {
    "A_Expr": rule(_operator_expression, "kind", "name", "lexpr", "rexpr"),
    "BoolExpr": rule(_connective, "boolop", "args"),
    "NullTest": rule(_null_test, "arg", "nulltesttype"),
    "BooleanTest": rule(_boolean_test, "arg", "booltesttype"),
    "CaseExpr": rule(_case, "arg", "args", "defresult"),
    "SubLink": rule(_subquery, "subLinkType", "testexpr", "operName", "subselect"),
}
