"""Translation of the statements on enum types and extensions."""

from dataclasses import replace

from argosy.sql.base.errors import SqlError
from argosy.sql.base.system.extensions import EXTENSIONS
from argosy.sql.parser import ast
from argosy.sql.parser.pg_query.nodes import Node, strings, unsupported
from argosy.sql.parser.pg_query.schema import source
from argosy.sql.parser.pg_query.schema.names import dotted_relation
from argosy.sql.parser.pg_query.schema.tokens import after, enclosed, tokens_of, until
from argosy.sql.parser.pg_query.translator import Translator
from argosy.sql.parser.query.lowering import check_collation
from argosy.sql.parser.schema import changes, enums_and_extensions
from argosy.sql.parser.statement import Statement, Tagged


def type_name(translator: Translator, node: Node) -> str:
    """Return the written name of a user's type, which the parser gives as a TypeName or as a list of names."""
    if isinstance(node, dict):
        node = node["TypeName"]["names"] if "TypeName" in node else node["List"]["items"]
    return dotted_relation(translator, strings(node)).written


def create_enum(translator: Translator, node: Node) -> Tagged:
    """Translate CREATE TYPE ... AS ENUM."""
    labels = tuple(each["String"].get("sval", "") for each in node.get("vals", []))
    return enums_and_extensions.CreateEnum(type_name(translator, node["typeName"]), labels), "CREATE TYPE"


def create_composite(translator: Translator, node: Node) -> Tagged:
    """Translate CREATE TYPE ... AS (...)."""
    names = [node["typevar"][each] for each in ("catalogname", "schemaname", "relname") if each in node["typevar"]]
    name = type_name(translator, {"List": {"items": [{"String": {"sval": each}} for each in names]}})
    fields = tuple(
        _field(translator, each["ColumnDef"]["colname"], each["ColumnDef"]) for each in node.get("coldeflist", ())
    )
    return enums_and_extensions.CreateType(name, fields), "CREATE TYPE"


def create_domain(translator: Translator, node: Node) -> Tagged:
    """Translate CREATE DOMAIN."""
    value, checks = _field(translator, "value", node), []
    constraints = [each["Constraint"] for each in node.get("constraints", ())]
    starts = [translator.location(each) for each in (*constraints, node.get("collClause", {}))]
    for each in constraints:
        tokens = until(tokens_of(translator.text, translator.location(each)), starts)
        if each["contype"] == "CONSTR_CHECK":
            check = source.stored_expression(translator, each["raw_expr"], enclosed(tokens), "a check constraint", True)
            checks.append((each.get("conname", ""), check.text))
        elif each["contype"] == "CONSTR_DEFAULT":
            default = source.stored_expression(translator, each["raw_expr"], after(tokens, "default"), "a default")
            value = replace(value, default=default.node, default_text=default.text)
        elif each["contype"] in ("CONSTR_NULL", "CONSTR_NOTNULL"):
            value = replace(value, not_null=each["contype"] == "CONSTR_NOTNULL")
        else:
            raise SqlError("42601", "a domain can only have NOT NULL, DEFAULT and CHECK", translator.location(each))
    name = type_name(translator, node["domainname"])
    return enums_and_extensions.CreateType(name, (value,), True, tuple(checks)), "CREATE DOMAIN"


def _field(translator: Translator, name: str, node: Node) -> ast.ColumnDef:
    location = translator.location(node["typeName"])
    if "collClause" in node:
        check_collation(strings(node["collClause"]["collname"])[-1], location)
    kind, _, declared = translator.column_type(node["typeName"])
    return ast.ColumnDef(name, kind, False, None, location=location, declared=declared)


def alter_enum(translator: Translator, node: Node) -> Tagged:
    """Translate ADD VALUE or RENAME VALUE."""
    action: enums_and_extensions.AddLabel | enums_and_extensions.RenameLabel
    if "oldVal" in node:
        action = enums_and_extensions.RenameLabel(node["oldVal"], node.get("newVal", ""))
    else:
        flags = "newValIsAfter" in node, "skipIfNewValExists" in node
        action = enums_and_extensions.AddLabel(node.get("newVal", ""), node.get("newValNeighbor"), *flags)
    return enums_and_extensions.AlterEnum(type_name(translator, node["typeName"]), action), "ALTER TYPE"


def drop(translator: Translator, node: Node) -> Statement:
    """Translate DROP TYPE or DROP EXTENSION."""
    if_exists = node.get("missing_ok", False)
    if node["removeType"] == "OBJECT_EXTENSION":
        return enums_and_extensions.DropExtension(tuple(strings(node["objects"])), if_exists)
    names = tuple(type_name(translator, each) for each in node["objects"])
    return enums_and_extensions.DropEnum(
        names, if_exists, node["behavior"] == "DROP_CASCADE", node["removeType"] == "OBJECT_DOMAIN"
    )


def comment(translator: Translator, node: Node) -> Statement:
    """Translate COMMENT ON TYPE, or the COMMENT ON EXTENSION that pg_dump writes."""
    if node["objtype"] != "OBJECT_EXTENSION":
        return enums_and_extensions.AlterEnum(type_name(translator, node["object"]), comment=node.get("comment", ""))
    _require_available(node["object"]["String"]["sval"])
    return changes.NoChange("the comment of an extension is fixed, skipping")


def create_extension(_: Translator, node: Node) -> Tagged:
    """Translate CREATE EXTENSION. Its functions are built in, so the schema and the version have no effect."""
    _require_available(node["extname"])
    return enums_and_extensions.CreateExtension(node["extname"], node.get("if_not_exists", False)), "CREATE EXTENSION"


def _require_available(name: str) -> None:
    if name not in EXTENSIONS:
        raise unsupported(f'extension "{name}"', hint=f"the available extensions are {', '.join(EXTENSIONS)}")
