"""The translation of CREATE DATABASE and DROP DATABASE, and the refusal of ALTER DATABASE's options."""

from argosy.sql.parser.pg_query.nodes import Node, Rule, rule, unsupported, unwrap
from argosy.sql.parser.pg_query.translator import Translator
from argosy.sql.parser.statement import Tagged
from argosy.sql.parser.utility.postgres_ast import CreateDatabase, DropDatabase

_CODE_POINT_ORDER = ("c", "posix", "cutf8")
# The options that could change behavior, with the values that describe Argosy's, as `_plain` spells them.
_FIXED_OPTIONS = {
    "encoding": ("utf8", "unicode", "6"),
    "locale": _CODE_POINT_ORDER,
    "lc_collate": _CODE_POINT_ORDER,
    "builtin_locale": _CODE_POINT_ORDER,
    "locale_provider": ("libc", "builtin"),
    "connection_limit": ("-1",),
    "allow_connections": ("true", "on", "1"),
}
_IGNORED_OPTIONS = ("tablespace", "strategy", "is_template")


def _plain(value: str) -> str:
    return value[:1].lower() + "".join(filter(str.isalnum, value[1:].lower()))


def _create(translator: Translator, fields: Node) -> tuple[CreateDatabase, str]:
    template, has_c_ctype = "template1", dict[str, bool]()
    owner = ""
    for each in fields.get("options", ()):
        option = each["DefElem"]
        name, location = option["defname"], translator.location(option)
        if "arg" not in option or name in _IGNORED_OPTIONS:  # An option without a value is DEFAULT.
            continue
        value = str(next(iter(unwrap(option["arg"])[1].values()), ""))
        has_c_ctype[name] = _plain(value) in ("c", "posix")
        if name == "template":
            template = value[:63]
        elif name == "owner":
            owner = value[:63]
        elif name == "lc_ctype":
            continue
        elif name not in _FIXED_OPTIONS:
            raise unsupported(f"CREATE DATABASE with {name.upper()}", location)
        elif _plain(value) not in _FIXED_OPTIONS[name]:
            hint = "leave the option out; every database uses UTF8 and sorts text by code point"
            raise unsupported(f"CREATE DATABASE with {name.upper()} {value[:40]}", location, hint)
    return CreateDatabase(
        fields["dbname"], template, has_c_ctype.get("lc_ctype", has_c_ctype.get("locale")), owner
    ), "CREATE DATABASE"


def _drop(_: Translator, fields: Node) -> tuple[DropDatabase, str]:
    """Translate DROP DATABASE. Its only option is FORCE, which always applies."""
    return DropDatabase(fields["dbname"], "missing_ok" in fields), "DROP DATABASE"


def _refuse_alter(_translator: Translator, _fields: Node) -> Tagged:
    hint = "the supported forms are SET and RESET of a setting, RENAME and OWNER TO; ALTER ROLE can limit connections"
    raise unsupported("this form of ALTER DATABASE", hint=hint)


RULES: dict[str, Rule[Tagged]] = {
    "CreatedbStmt": rule(_create, "dbname", "options"),
    "AlterDatabaseStmt": rule(_refuse_alter, "dbname", "options"),
    "AlterDatabaseRefreshCollStmt": rule(_refuse_alter, "dbname"),
    "DropdbStmt": rule(_drop, "dbname", "missing_ok", "options"),
}
