"""Translation of ALTER TABLE, ALTER VIEW and ALTER INDEX, including RENAME."""

import re
from dataclasses import replace

from argosy.sql.base.settings import BOOLEANS
from argosy.sql.base.sharding import parse_bucket_count
from argosy.sql.parser import ast
from argosy.sql.parser.pg_query.nodes import Node, unsupported
from argosy.sql.parser.pg_query.schema import source
from argosy.sql.parser.pg_query.schema.enums_and_extensions import type_name
from argosy.sql.parser.pg_query.schema.names import object_kind, relation, role_name
from argosy.sql.parser.pg_query.schema.parameters import bucket_count_values
from argosy.sql.parser.pg_query.schema.routines import FUNCTION_KINDS, signature
from argosy.sql.parser.pg_query.schema.schemas import rename_schema
from argosy.sql.parser.pg_query.schema.sequences import sequence_options
from argosy.sql.parser.pg_query.schema.tables import IDENTITY_KINDS, TableElements, require_immediate, typed_column
from argosy.sql.parser.pg_query.schema.tokens import Tokens, after, items, tokens_of
from argosy.sql.parser.pg_query.translator import Translator
from argosy.sql.parser.schema import changes
from argosy.sql.parser.schema.enums_and_extensions import AlterEnum, AttributeChange
from argosy.sql.parser.schema.privileges import AlterRole, RenameDatabase, RoleOptions, WithOwner
from argosy.sql.parser.schema.routines import AlterFunction, ChangeTrigger
from argosy.sql.parser.statement import Tagged

# These concern PostgreSQL's physical layout and statistics, or turn off what Argosy does not have.
NO_EFFECT = frozenset(
    f"AT_{each}"
    for each in (
        *("ClusterOn", "DropCluster", "SetLogged", "SetUnLogged", "DropOids", "SetTableSpace"),
        *("SetRelOptions", "ResetRelOptions", "SetStatistics", "SetOptions", "ResetOptions", "SetStorage"),
        *("SetCompression", "ReplicaIdentity", "NoForceRowSecurity"),
    )
)
_FIRING = {"Enable": "O", "Disable": "D", "EnableAlways": "A", "EnableReplica": "R"}


def alter_table(translator: Translator, node: Node) -> Tagged:
    """Translate an ALTER statement with a list of actions."""
    kind, target = object_kind(node["objtype"]), relation(translator, node["relation"])
    tag, if_exists = f"ALTER {kind.upper()}", node.get("missing_ok", False)
    if kind == "type":
        attributes = tuple(_attribute_change(translator, each["AlterTableCmd"]) for each in node["cmds"])
        return AlterEnum(target.written, attributes=attributes), tag
    if kind not in ("table", "view", "index", "sequence"):
        raise unsupported(tag, target.location)
    actions: list[changes.Action] = []
    owner = None
    lists = items(tokens_of(translator.text, target.location))
    for command, tokens in zip((each["AlterTableCmd"] for each in node["cmds"]), lists, strict=True):
        if kind in ("table", "index") and (sharding := _set_bucket_count(command, tokens)):
            actions.append(sharding)
        elif command["subtype"] == "AT_ChangeOwner":
            owner = role_name(command["newowner"])
        elif command["subtype"] == "AT_SetRelOptions":
            _refuse_safeguards(command["def"]["List"]["items"], tokens[0].start)
        elif command["subtype"] not in NO_EFFECT:
            if kind != "table":
                raise _unsupported_action(tag, command, tokens)
            actions.append(_action(translator, target, command, tokens))
    statement: changes.Alter | ast.AlterSequence = changes.Alter(kind, target, tuple(actions), if_exists)
    if kind == "sequence":
        statement = ast.AlterSequence(target, (), if_exists)
    return statement if owner is None else WithOwner(statement, owner), tag


def _refuse_safeguards(options: list[Node], location: int) -> None:
    """Raise 0A000 if an option turns on a protection that views do not have."""
    for option in (each["DefElem"] for each in options):
        value = option.get("arg", {})
        word = value["TypeName"]["names"][-1] if "TypeName" in value else value  # A bare word is parsed as a type.
        is_off = value == {"Integer": {}} or BOOLEANS.get(word.get("String", {}).get("sval", "").lower()) == "off"
        if option["defname"] in ("security_barrier", "security_invoker", "check_option") and not is_off:
            hint = "remove the option, and grant the view only to users who may read all rows of its tables"
            raise unsupported(f"the view option {option['defname']}", location, hint)


def _attribute_change(translator: Translator, command: Node) -> AttributeChange:
    old = command.get("name", "")
    if "def" not in command:
        return AttributeChange(old, if_exists="missing_ok" in command)
    column = command["def"]["ColumnDef"]
    return AttributeChange(old, typed_column(translator, old or column["colname"], column))


def _set_bucket_count(command: Node, tokens: Tokens) -> changes.SetBucketCount | None:
    if command["subtype"] not in ("AT_SetRelOptions", "AT_ResetRelOptions"):
        return None
    values = bucket_count_values(command["def"]["List"]["items"])
    count = parse_bucket_count(values, tokens[0].start) if command["subtype"] == "AT_SetRelOptions" else 0
    return changes.SetBucketCount(count) if values else None


def _unsupported_action(tag: str, command: Node, tokens: Tokens) -> Exception:
    words = " ".join(re.findall("[A-Z][a-z]+", command["subtype"])).replace("Trig", "Trigger").upper()
    return unsupported(f"{tag} … {words}", tokens[0].start)


def _action(translator: Translator, table: ast.TableName, command: Node, tokens: Tokens) -> changes.Action:
    subtype, definition, if_exists = command["subtype"], command.get("def", {}), command.get("missing_ok", False)
    member = ast.Column("", command.get("name", ""), tokens[0].start)
    match subtype:
        case "AT_AddConstraint" if "indexname" in (key := definition["Constraint"]):
            require_immediate(key, member.location)
            index = replace(member, name=key["indexname"])
            return changes.AdoptIndex(index, key.get("conname", index.name), key["contype"] == "CONSTR_PRIMARY")
        case "AT_AlterConstraint":
            key = definition["Constraint"]
            return changes.SetDeferrable(
                replace(member, name=key["conname"]), "deferrable" in key, "initdeferred" in key
            )
        case _ if "Trig" in subtype:
            firing = _FIRING[subtype.removeprefix("AT_").partition("Trig")[0]]
            return changes.SetTriggers(firing, member.name, subtype.endswith("All"))
        case "AT_AddColumn" | "AT_AddConstraint":
            elements = TableElements(translator)
            elements.add(definition, tokens)
            not_valid = definition.get("Constraint", {}).get("skip_validation", False)
            return changes.Add(elements.definition(table), if_exists, not_valid)
        case "AT_DropColumn" | "AT_DropConstraint":
            kind = subtype.removeprefix("AT_Drop").lower()
            return changes.DropMember(kind, member, if_exists, command["behavior"] == "DROP_CASCADE")
        case "AT_EnableRowSecurity" | "AT_DisableRowSecurity":
            return changes.SetRowSecurity(subtype == "AT_EnableRowSecurity")
        case "AT_ValidateConstraint":
            return changes.Validate(member)
        case "AT_ColumnDefault" if definition:
            own = after(tokens, "set", "default")
            return changes.SetDefault(member, source.stored_expression(translator, definition, own, "a default"))
        case "AT_ColumnDefault":
            return changes.SetDefault(member, None)
        case "AT_SetNotNull" | "AT_DropNotNull":
            return changes.SetNotNull(member, subtype == "AT_SetNotNull")
        case "AT_AlterColumnType":
            return _set_type(translator, member, definition["ColumnDef"], tokens)
        case "AT_AddIdentity":
            identity = definition["Constraint"]
            options = sequence_options(translator, identity.get("options", []))
            return changes.SetIdentity(member, "add", IDENTITY_KINDS[identity["generated_when"]], options)
        case "AT_SetIdentity":
            return _set_identity(translator, member, definition["List"]["items"])
        case "AT_DropIdentity":
            return changes.SetIdentity(member, "drop", if_exists=if_exists)
    raise _unsupported_action("ALTER TABLE", command, tokens)


def _set_type(translator: Translator, column: ast.Column, node: Node, tokens: Tokens) -> changes.SetType:
    using = None
    if "raw_default" in node:
        using = source.stored_expression(translator, node["raw_default"], after(tokens, "using"), "USING").node
    return changes.SetType(column, typed_column(translator, column.name, node), using)


def _set_identity(translator: Translator, column: ast.Column, nodes: list[Node]) -> changes.SetIdentity:
    kinds = [each for each in nodes if each["DefElem"]["defname"] == "generated"]
    kind = IDENTITY_KINDS[chr(kinds[-1]["DefElem"]["arg"]["Integer"]["ival"])] if kinds else ""
    options = sequence_options(translator, [each for each in nodes if each not in kinds])
    return changes.SetIdentity(column, "set", kind, options)


def rename(translator: Translator, node: Node) -> Tagged:
    """Translate ALTER ... RENAME."""
    renamed = object_kind(node["renameType"])
    kind = {"column": object_kind(node["relationType"]), "constraint": "table"}.get(renamed, renamed)
    tag, if_exists = f"ALTER {kind.upper()}", node.get("missing_ok", False)
    if renamed == "role":
        return AlterRole(node["subname"], RoleOptions(), node["newname"]), tag
    if renamed == "database":
        return RenameDatabase(node["subname"], node["newname"]), tag
    if renamed == "schema":
        return rename_schema(node), tag
    if renamed in FUNCTION_KINDS:
        return AlterFunction(signature(node["object"]), (("name", node["newname"]),)), tag
    if renamed == "trigger":
        return ChangeTrigger(node["subname"], relation(translator, node["relation"]), new_name=node["newname"]), tag
    if renamed == "attribute":
        change = AttributeChange(node["subname"], new_name=node["newname"])
        return AlterEnum(relation(translator, node["relation"]).written, attributes=(change,)), "ALTER TYPE"
    if renamed in ("type", "domain"):
        name = type_name(translator, node["object"])
        return AlterEnum(name, new_name=node["newname"], is_domain=renamed == "domain"), tag
    if kind not in ("table", "view", "index", "sequence"):
        raise unsupported(f"{tag} … RENAME")
    target = relation(translator, node["relation"])
    if kind == "sequence":
        return ast.AlterSequence(target, (("name", node["newname"]),), if_exists), tag
    member = ast.Column("", node["subname"], target.location) if "subname" in node else None
    action = changes.Rename(renamed, member, ast.Column("", node["newname"], target.location))
    return changes.Alter(kind, target, (action,), if_exists), tag
