"""Helpers for the conversion of sqlglot's nodes: positions, unsupported arguments, and names."""

from importlib.machinery import ExtensionFileLoader
from importlib.util import find_spec

from argosy.sql.base import unicode
from argosy.sql.base.errors import FEATURE_NAMES, UNSUPPORTED_HINTS, SqlError
from argosy.sql.base.limits import NAME_BYTES_MAX
from argosy.sql.base.system.qualified import SYSTEM_SCHEMAS, TEMPORARY, stored_name
from argosy.sql.parser import ast

try:
    from sqlglot import exp as exp  # also imported from here by the other parser modules
    from sqlglot.tokenizer_core import Token as Token
except ImportError as error:
    raise ImportError("SQL needs the `sql` extra: run pip install '.[sql]' in a clone of Argosy") from error

IGNORED_ARGS = ("typed", "safe", "big_int")  # sqlglot's internal annotations
SCHEMA_NAMES = ("public", "main")  # the names of the default schema in PostgreSQL and in SQLite


def require_interpreted_sqlglot() -> None:
    """Raise ImportError if sqlglot's parser is compiled. Argosy's grammar cannot extend the compiled class."""
    if isinstance(getattr(find_spec("sqlglot.parser"), "loader", None), ExtensionFileLoader):
        raise ImportError(
            "SQL does not work with sqlglot's compiled build: run pip uninstall sqlglotc, "
            "or install Argosy in an environment of its own"
        )


def location_of(parsed: exp.Expr) -> int:
    """Return the offset of the first token in a sqlglot node, or -1 if unknown."""
    starts = [each.meta["start"] for each in parsed.walk() if "start" in each.meta]
    return min(starts, default=-1)


def unsupported(parsed: exp.Expr, feature: str) -> SqlError:
    """Return the 0A000 error for an unsupported feature, with a hint if there is an alternative."""
    return SqlError(
        "0A000",
        f"{FEATURE_NAMES.get(feature, feature)} is not supported",
        location_of(parsed),
        UNSUPPORTED_HINTS.get(feature, ""),
    )


def node_name(parsed: exp.Expr) -> str:
    """Return the upper-case class name of a sqlglot node."""
    return type(parsed).__name__.upper()


def check_args(parsed: exp.Expr, context: str, *allowed: str) -> None:
    """Raise 0A000 if the node has an argument that is not in `allowed`, so that no syntax is silently ignored."""
    for name, value in parsed.args.items():
        if value and name not in allowed and name not in IGNORED_ARGS:
            culprit = value if isinstance(value, exp.Expression) and location_of(value) >= 0 else parsed
            word = value if isinstance(value, str) else name.strip("_").replace("_", " ")
            raise unsupported(culprit, f"{word.upper()} in {context}")


def parse_identifier(parsed: exp.Expr | None) -> str:
    """Return an identifier, folded to lower case unless it is quoted."""
    if parsed is None:
        raise SqlError("42601", "expected a name")
    if not isinstance(parsed, exp.Identifier):
        raise unsupported(parsed, f"{type(parsed).__name__} instead of a name")
    name = str(parsed.this) if parsed.args.get("quoted") else unicode.lower(str(parsed.this))
    if not name or len(name.encode("utf-8")) > NAME_BYTES_MAX:
        raise SqlError("54000", f"a name must be 1 to {NAME_BYTES_MAX} bytes long", location_of(parsed))
    return name


def parse_schema(parsed: exp.Expr | None) -> str:
    """Return the schema in the qualifier of a name, or the empty string for `public`. Raises 0A000."""
    name = "" if parsed is None else parse_identifier(parsed)
    if parsed is not None and name in (*SYSTEM_SCHEMAS, TEMPORARY):
        hint = "only PostgreSQL connections have it"
        raise SqlError("0A000", f"schema {name} is not supported", location_of(parsed), hint)
    return "" if name in SCHEMA_NAMES else name


def schemas_by_alias(parsed: exp.Expr) -> dict[str, set[str]]:
    """Return the schemas of the FROM items with each name, in the whole statement that `parsed` is part of."""
    root = parsed.root()
    if "schemas" not in root.meta:
        found = root.meta["schemas"] = {}
        for each in root.walk():
            alias, schema = each.args.get("alias"), each.args.get("db")
            name = alias.this if isinstance(alias, exp.TableAlias) else isinstance(each, exp.Table) and each.this
            if isinstance(name, exp.Identifier):
                found.setdefault(parse_identifier(name), set()).add(parse_identifier(schema) if schema else "")
    schemas: dict[str, set[str]] = root.meta["schemas"]
    return schemas


def parse_table_name(parsed: exp.Expr) -> ast.TableName:
    """Convert a table reference with an optional alias."""
    if not isinstance(parsed, exp.Table):
        raise unsupported(parsed, f"{node_name(parsed)} instead of a table's name")
    check_args(parsed, "a table", "this", "alias", "db")
    schema = parse_schema(parsed.args.get("db"))
    if not isinstance(parsed.this, exp.Identifier):
        raise unsupported(parsed, f"{node_name(parsed.this)} instead of a table's name")
    name = parse_identifier(parsed.this)
    alias = parsed.args.get("alias")
    if alias is not None:
        check_args(alias, "an alias", "this")
    alias_name = name if alias is None else parse_identifier(alias.this)
    return ast.TableName(stored_name(schema, name), alias_name, location_of(parsed), schema)
