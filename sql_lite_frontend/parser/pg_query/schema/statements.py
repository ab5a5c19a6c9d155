"""The table of PostgreSQL's schema changes, and the translation of the short ones."""

from collections.abc import Callable

from argosy.sql.base.errors import SqlError
from argosy.sql.base.types import Type
from argosy.sql.parser import ast
from argosy.sql.parser.pg_query.nodes import Node, strings, unsupported
from argosy.sql.parser.pg_query.schema import enums_and_extensions, routines, schemas, source
from argosy.sql.parser.pg_query.schema.alterations import alter_table, rename
from argosy.sql.parser.pg_query.schema.indexes import create_index
from argosy.sql.parser.pg_query.schema.names import columns, dotted_relation, object_kind, relation, role_name
from argosy.sql.parser.pg_query.schema.sequences import alter_sequence, create_sequence
from argosy.sql.parser.pg_query.schema.tables import create_table, create_table_as
from argosy.sql.parser.pg_query.schema.tokens import after, tokens_of
from argosy.sql.parser.pg_query.translator import Translator
from argosy.sql.parser.schema import changes
from argosy.sql.parser.schema.enums_and_extensions import AlterEnum
from argosy.sql.parser.schema.namespaces import AlterSchema
from argosy.sql.parser.schema.privileges import SetDatabaseOwner, WithOwner
from argosy.sql.parser.schema.routines import AlterFunction, ChangeTrigger, DropFunction
from argosy.sql.parser.statement import Tagged

# No such object can be created, so DROP ... IF EXISTS has nothing to do.
ABSENT_KINDS = ("materialized view", "foreign table", "rule", "policy", "procedure")


def _create_view(translator: Translator, node: Node) -> Tagged:
    view = relation(translator, node["view"])
    if node["withCheckOption"] != "NO_CHECK_OPTION":
        raise unsupported("WITH CHECK OPTION", view.location)
    if "options" in node:
        raise unsupported(f"the view option {node['options'][0]['DefElem']['defname']}", view.location)
    source.require_no_parameters(node["query"], "a view", view.location)
    tokens = tokens_of(translator.text, view.location)
    if translator.text[: view.location].lower().split()[-2:] == ["recursive", "view"]:
        raise unsupported("CREATE RECURSIVE VIEW", view.location, "write CREATE VIEW … AS WITH RECURSIVE …")
    names, text = columns(node.get("aliases", []), view.location), after(tokens, "as")
    query = translator.query(node["query"])
    return changes.CreateView(
        view, names, query, source.stored_text(translator, text), "replace" in node
    ), "CREATE VIEW"


def _drop(translator: Translator, node: Node) -> Tagged:
    kind, if_exists = object_kind(node["removeType"]), node.get("missing_ok", False)
    tag, cascade = f"DROP {kind.upper()}", node["behavior"] == "DROP_CASCADE"
    if kind in ABSENT_KINDS and if_exists:
        return changes.NoChange(f"{kind} does not exist, skipping"), tag
    if kind in ("type", "domain", "extension"):
        return enums_and_extensions.drop(translator, node), tag
    if kind in routines.FUNCTION_KINDS:
        return DropFunction(tuple(map(routines.signature, node["objects"])), if_exists, cascade), tag
    if kind == "trigger":
        return ChangeTrigger(*routines.named_trigger(translator, node["objects"][0]), if_exists), tag
    if kind == "schema":
        return schemas.drop_schema(node), tag
    if kind not in ("table", "view", "index", "sequence"):
        raise unsupported(tag)
    names = tuple(dotted_relation(translator, strings(each["List"]["items"])) for each in node["objects"])
    if kind == "sequence":
        return ast.DropSequence(names, if_exists, cascade), tag
    return changes.Drop(kind, names, if_exists, cascade), tag


def _truncate(translator: Translator, node: Node) -> Tagged:
    tables = tuple(relation(translator, each["RangeVar"]) for each in node["relations"])
    return changes.Truncate(tables, "restart_seqs" in node, node["behavior"] == "DROP_CASCADE"), "TRUNCATE TABLE"


def _reindex(translator: Translator, node: Node) -> Tagged:
    for option in (each["DefElem"] for each in node.get("params", ())):
        if option["defname"] not in ("concurrently", "tablespace", "verbose"):
            raise SqlError("42601", f'unrecognized REINDEX option "{option["defname"]}"', translator.location(option))
    kind = node["kind"].removeprefix("REINDEX_OBJECT_").lower()
    target = relation(translator, node["relation"]) if "relation" in node else None
    return changes.Reindex(kind, target, node.get("name", "")), "REINDEX"


def _comment(translator: Translator, node: Node) -> Tagged:
    kind = object_kind(node["objtype"])
    if kind in ("type", "domain", "extension"):
        return enums_and_extensions.comment(translator, node), "COMMENT"
    if kind in routines.FUNCTION_KINDS:
        return AlterFunction(routines.signature(node["object"]), (("comment", node.get("comment", "")),)), "COMMENT"
    if kind == "trigger":
        trigger = routines.named_trigger(translator, node["object"])
        return ChangeTrigger(*trigger, comment=node.get("comment", "")), "COMMENT"
    if kind == "schema":
        return schemas.comment_on_schema(node), "COMMENT"
    if kind not in ("table", "view", "index", "sequence", "column", "constraint"):
        raise unsupported(f"COMMENT ON {kind.upper()}")
    parts = list(strings(node["object"]["List"]["items"]))
    member = ast.Column("", parts.pop()) if kind in ("column", "constraint") else None
    if not parts:
        raise SqlError("42601", "column name must be qualified")
    text = ast.Constant(node.get("comment", ""), Type.TEXT)
    return changes.Comment(kind, dotted_relation(translator, parts), member, text), "COMMENT"


def _alter_owner(translator: Translator, node: Node) -> Tagged:
    kind = object_kind(node["objectType"])
    tag = f"ALTER {kind.upper()}"
    owner = role_name(node["newowner"])
    if kind == "database":
        return SetDatabaseOwner(node["object"]["String"]["sval"], owner), tag
    if kind == "schema":
        return WithOwner(AlterSchema(strings([node["object"]])), owner), tag
    if kind in routines.FUNCTION_KINDS:
        return WithOwner(AlterFunction(routines.signature(node["object"])), owner), "ALTER FUNCTION"
    if kind in ("type", "domain"):
        return WithOwner(AlterEnum(enums_and_extensions.type_name(translator, node["object"])), owner), tag
    raise unsupported(f"{tag} … OWNER TO")


# Maps the parser's name for a statement to the function that returns its AST and its command tag.
SCHEMA_STATEMENTS: dict[str, Callable[[Translator, Node], Tagged]] = {
    "AlterEnumStmt": enums_and_extensions.alter_enum,
    "AlterFunctionStmt": routines.alter_function,
    "AlterObjectSchemaStmt": schemas.set_schema,
    "AlterOwnerStmt": _alter_owner,
    "AlterSeqStmt": alter_sequence,
    "AlterTableStmt": alter_table,
    "CommentStmt": _comment,
    "CompositeTypeStmt": enums_and_extensions.create_composite,
    "CreateDomainStmt": enums_and_extensions.create_domain,
    "CreateEnumStmt": enums_and_extensions.create_enum,
    "CreateExtensionStmt": enums_and_extensions.create_extension,
    "CreateFunctionStmt": routines.create_function,
    "CreateSchemaStmt": schemas.create_schema,
    "CreateSeqStmt": create_sequence,
    "CreateStmt": create_table,
    "CreateTableAsStmt": create_table_as,
    "CreateTrigStmt": routines.create_trigger,
    "DropStmt": _drop,
    "IndexStmt": create_index,
    "ReindexStmt": _reindex,
    "RenameStmt": rename,
    "TruncateStmt": _truncate,
    "ViewStmt": _create_view,
}
