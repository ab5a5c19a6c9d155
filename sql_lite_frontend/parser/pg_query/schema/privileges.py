"""Translation of the statements on roles and grants."""

from argosy.sql.base.errors import SqlError
from argosy.sql.parser.pg_query.nodes import Node, Rule, rule, strings, unsupported, unwrap
from argosy.sql.parser.pg_query.schema.names import object_kind, relation, role_name
from argosy.sql.parser.pg_query.translator import Translator
from argosy.sql.parser.schema import privileges
from argosy.sql.parser.schema.changes import NoChange
from argosy.sql.parser.statement import Tagged

_FLAGS = {
    "canlogin": "can_login",
    "inherit": "inherits",
    "createdb": "creates_databases",
    "createrole": "creates_roles",
}
# The options that are accepted only with the value that every role has.
_FIXED = {
    "isreplication": "REPLICATION",
    "bypassrls": "BYPASSRLS",
    "adminmembers": "ADMIN",
    "validUntil": "VALID UNTIL",
}
_OPEN_KINDS = ("function", "procedure", "routine", "type", "domain", "language")  # Every user may use these.


def _roles(nodes: list[Node]) -> tuple[str, ...]:
    return tuple(role_name(each["RoleSpec"]) for each in nodes)


def _options(node: Node) -> Node:
    """Return the plain values of a statement's options by name. A zero, false or empty one is None."""
    options: Node = {}
    for each in (each["DefElem"] for each in node.get("options", ())):
        if each["defname"] in options:
            raise SqlError("42601", "conflicting or redundant options")
        options[each["defname"]] = next(iter(unwrap(each["arg"])[1].values()), None) if "arg" in each else None
    return options


def _role_options(options: Node) -> privileges.RoleOptions:
    for name, words in _FIXED.items():
        if options.get(name) and options[name] != "infinity":
            raise unsupported(f"a role with {words}")
    attributes: dict[str, int] = {field: bool(options[name]) for name, field in _FLAGS.items() if name in options}
    if "connectionlimit" in options:
        limit = attributes["connection_limit"] = options["connectionlimit"] or 0
        if limit < -1:
            raise SqlError("22023", f"invalid connection limit: {limit}")
    return privileges.RoleOptions(
        attributes=tuple(attributes.items()),
        is_superuser=bool(options["superuser"]) if "superuser" in options else None,
        password=options["password"] or "" if "password" in options else None,
    )


def _create_role(_: Translator, node: Node) -> Tagged:
    options = {"canlogin": node["stmt_type"] == "ROLESTMT_USER"} | _options(node)
    member_of = _roles(options.get("addroleto", []))
    members = _roles(options.get("rolemembers", []))
    return privileges.CreateRole(node["role"], _role_options(options), member_of, members), "CREATE ROLE"


def _alter_role(_: Translator, node: Node) -> Tagged:
    options = _options(node)
    name = role_name(node["role"])
    if "rolemembers" in options:  # ALTER GROUP
        return privileges.GrantRole(node["action"] > 0, (name,), _roles(options["rolemembers"])), "ALTER ROLE"
    return privileges.AlterRole(name, _role_options(options)), "ALTER ROLE"


def _drop_role(_: Translator, node: Node) -> Tagged:
    return privileges.DropRole(_roles(node["roles"]), "missing_ok" in node), "DROP ROLE"


def _tag(node: Node) -> str:
    return "GRANT" if "is_grant" in node else "REVOKE"


def _privilege_names(nodes: list[Node]) -> tuple[str, ...]:
    if any("cols" in each["AccessPriv"] for each in nodes):
        raise unsupported("a privilege on columns", hint="grant it on a view of those columns")
    return tuple(each["AccessPriv"]["priv_name"] for each in nodes)


def _grant_role(_: Translator, node: Node) -> Tagged:
    options = _options({"options": node.get("opt", ())})
    if options and (options != {"inherit": True} or "is_grant" not in node):  # pg_dumpall writes this one.
        raise unsupported("a membership with options")
    roles = _privilege_names(node["granted_roles"])
    return privileges.GrantRole("is_grant" in node, roles, _roles(node["grantee_roles"])), f"{_tag(node)} ROLE"


def _grant(translator: Translator, node: Node) -> Tagged:
    kind = object_kind(node["objtype"])
    if kind in _OPEN_KINDS and "is_grant" in node:
        return NoChange(f"every user may use every {kind}, skipping"), "GRANT"
    if kind not in ("database", "schema", "table", "sequence"):
        raise unsupported(f"{_tag(node)} ON {kind.upper()}")
    names = [
        relation(translator, each["RangeVar"]).written if "RangeVar" in each else each["String"]["sval"]
        for each in node.get("objects", ())
    ]
    statement = privileges.Grant(
        is_grant="is_grant" in node,
        kind=kind,
        names=tuple(names),
        for_all=node["targtype"] == "ACL_TARGET_ALL_IN_SCHEMA",
        privileges=_privilege_names(node.get("privileges", [])),
        grantees=_roles(node["grantees"]),
        grant_option="grant_option" in node,
        cascade=node["behavior"] == "DROP_CASCADE",
    )
    return statement, _tag(node)


def _alter_defaults(translator: Translator, node: Node) -> Tagged:
    statement, _ = _grant(translator, node["action"])
    if isinstance(statement, privileges.Grant):
        options = _options(node)
        if statement.kind == "schema" and "schemas" in options:
            raise SqlError("0LP01", "cannot use IN SCHEMA clause when using GRANT/REVOKE ON SCHEMAS")
        creators = _roles(options.get("roles", [])) or ("",)
        statement = privileges.AlterDefaultPrivileges(creators, strings(options.get("schemas")), statement)
    return statement, "ALTER DEFAULT PRIVILEGES"


def _reassign_owned(_: Translator, node: Node) -> Tagged:
    return privileges.ReleaseOwned(_roles(node["roles"]), role_name(node["newrole"])), "REASSIGN OWNED"


def _drop_owned(_: Translator, node: Node) -> Tagged:
    return privileges.ReleaseOwned(_roles(node["roles"]), None), "DROP OWNED"


RULES: dict[str, Rule[Tagged]] = {
    "CreateRoleStmt": rule(_create_role, "stmt_type", "role", "options"),
    "AlterRoleStmt": rule(_alter_role, "role", "options", "action"),
    "DropRoleStmt": rule(_drop_role, "roles", "missing_ok"),
    "GrantRoleStmt": rule(_grant_role, "granted_roles", "grantee_roles", "is_grant", "opt", "grantor", "behavior"),
    "GrantStmt": rule(
        _grant, "is_grant", "targtype", "objtype", "objects", "privileges", "grantees", "grant_option", "grantor",
        "behavior",
    ),
    "AlterDefaultPrivilegesStmt": rule(_alter_defaults, "options", "action"),
    "ReassignOwnedStmt": rule(_reassign_owned, "roles", "newrole"),
    "DropOwnedStmt": rule(_drop_owned, "roles", "behavior"),
}  # fmt: skip
