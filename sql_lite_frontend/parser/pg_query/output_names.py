"""The names that PostgreSQL gives to result columns without an alias."""

from argosy.sql.parser.pg_query.expression.function_calls import keyword_name
from argosy.sql.parser.pg_query.nodes import Node, unwrap

UNNAMED = "?column?"
_FIXED_NAMES = {
    "A_ArrayExpr": "array",
    "RowExpr": "row",
    "CoalesceExpr": "coalesce",
    "GroupingFunc": "grouping",
    "JsonObjectConstructor": "json_object",
    "JsonArrayConstructor": "json_array",
}
_SUBQUERY_NAMES = {"EXISTS_SUBLINK": "exists", "ARRAY_SUBLINK": "array"}


def output_name(target: Node) -> str:
    """Return the name of the column for the fields of a ResTarget."""
    return target.get("name") or _own_name(target["val"]) or _fallback_name(target["val"])


def _own_name(node: Node) -> str:
    """Return the name of a column, a function or a subquery. It is kept through casts and through the ELSE of CASE."""
    kind, fields = unwrap(node)
    match kind:
        case "ColumnRef":
            return _last_name(fields["fields"])
        case "FuncCall":
            return _last_name(fields["funcname"])
        case "A_Indirection":
            return _last_name(fields["indirection"]) or _own_name(fields["arg"])
        case "TypeCast" | "CollateClause":
            return _own_name(fields["arg"])
        case "CaseExpr" if "defresult" in fields:
            return _own_name(fields["defresult"])
        case "A_Expr" if fields["kind"] == "AEXPR_NULLIF":
            return "nullif"
        case "MinMaxExpr" | "SQLValueFunction":
            return keyword_name(fields)
        case "SubLink" if fields["subLinkType"] == "EXPR_SUBLINK":
            return _first_column_name(fields["subselect"]["SelectStmt"])
        case "SubLink":
            return _SUBQUERY_NAMES.get(fields["subLinkType"], "")
    return _FIXED_NAMES.get(kind, "")


def _fallback_name(node: Node) -> str:
    kind, fields = unwrap(node)
    if kind in ("CollateClause", "A_Indirection"):
        return _fallback_name(fields["arg"])
    if kind == "TypeCast":
        return _last_name(fields["typeName"]["names"])
    return "case" if kind == "CaseExpr" else UNNAMED


def _last_name(parts: list[Node]) -> str:
    for each in reversed(parts):
        if "String" in each:
            return str(each["String"]["sval"])
    return ""


def _first_column_name(select: Node) -> str:
    while "larg" in select:
        select = select["larg"]
    if "targetList" in select:
        return output_name(select["targetList"][0]["ResTarget"])
    return "column1"
