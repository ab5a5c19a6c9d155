"""The translation of transaction control, settings, cursors, PREPARE, EXPLAIN, COPY and maintenance statements.

Each translation returns the statement and its command tag.
"""

from collections.abc import Callable

from argosy.sql.base.errors import SqlError
from argosy.sql.base.lexical import quote_unless_plain
from argosy.sql.base.system.qualified import bare_name
from argosy.sql.parser import ast
from argosy.sql.parser.pg_query import dml
from argosy.sql.parser.pg_query.nodes import POSTGRES, Node, Rule, rule, strings, unsupported, unwrap
from argosy.sql.parser.pg_query.schema import databases, privileges
from argosy.sql.parser.pg_query.schema.names import role_name
from argosy.sql.parser.pg_query.translator import Translator
from argosy.sql.parser.schema.namespaces import DropTemporary
from argosy.sql.parser.schema.privileges import SetRoleDefault
from argosy.sql.parser.statement import Statement, Tagged
from argosy.sql.parser.utility import postgres_ast
from argosy.sql.parser.utility.postgres_ast import ALL_COLUMNS, COLUMN_OPTIONS, TEXT_OPTIONS
from argosy.sql.parser.utility.session_ast import TABLE_LOCK_MODES

_ENDINGS = {"COMMIT": "commit", "ROLLBACK": "rollback"}
_SAVEPOINTS: dict[str, Callable[[str], Statement]] = {
    "SAVEPOINT": ast.Savepoint,
    "RELEASE": ast.Release,
    "ROLLBACK_TO": ast.RollbackTo,
}
_NAME_LISTS = ("search_path", "temp_tablespaces")  # settings whose items are names, quoted where necessary
# The bits of a DeclareCursorStmt's `options`.
_BINARY, _SCROLL, _NO_SCROLL, _HOLD = 0x1, 0x2, 0x4, 0x20
# The options of EXPLAIN that only choose among details of PostgreSQL's own plans.
_EXPLAIN_DETAILS = ("verbose", "costs", "settings", "buffers", "wal", "timing", "summary", "memory")
_BOOLEANS = {"true": True, "on": True, "1": True, "false": False, "off": False, "0": False}


def _text(node: Node | None) -> str:
    """Return the value of an option or a setting as text. An option without a value is on."""
    if node is None:
        return "true"
    kind, fields = unwrap(node)
    if kind == "A_Const":
        kind = next(each for each in fields if each != "location")
        fields = fields[kind]
    match kind:
        case "Integer" | "ival":
            return str(fields.get("ival", 0))
        case "Boolean" | "boolval":
            return "true" if fields else "false"
        case "String" | "sval" | "Float" | "fval":
            return str(fields.get("sval") or fields.get("fval", ""))
        case "TypeCast":  # as in SET TIME ZONE INTERVAL '+02:00' HOUR TO MINUTE
            return f"interval '{_text(fields['arg'])}'"
    raise SqlError("42601", "the value of this option must be a word, a number or a string")


def _options(nodes: list[Node] | None) -> dict[str, Node]:
    """Return the fields of a list of DefElem nodes by name. A later option replaces an earlier one."""
    return {each["DefElem"]["defname"]: each["DefElem"] for each in nodes or ()}


def _is_on(option: Node | None) -> bool | None:
    """Return the value of a Boolean option, or None if it is absent. Raises 42601."""
    if option is None:
        return None
    value = _BOOLEANS.get(_text(option.get("arg")).lower())
    if value is None:
        raise SqlError("42601", f"{option['defname']} requires a Boolean value")
    return value


# -- transactions and settings ----------------------------------------------------------------------------------------


def _transaction(_: Translator, fields: Node) -> Tagged:
    """Translate transaction control."""
    kind = fields["kind"].removeprefix("TRANS_STMT_")
    if kind in ("BEGIN", "START"):
        read_only, isolation, deferrable = _transaction_modes(fields.get("options"))
        return ast.TransactionStmt(
            "begin", read_only, False, isolation, deferrable
        ), "BEGIN" if kind == "BEGIN" else "START TRANSACTION"
    if kind in _ENDINGS:
        return ast.TransactionStmt(_ENDINGS[kind], chain="chain" in fields), kind
    if kind in _SAVEPOINTS:
        return _SAVEPOINTS[kind](fields["savepoint_name"]), kind.removesuffix("_TO")
    raise unsupported("PREPARE TRANSACTION" if kind == "PREPARE" else kind.replace("_", " "))


def _set(_: Translator, fields: Node) -> Tagged:
    kind, name, is_local = fields["kind"], fields.get("name", "").lower(), "is_local" in fields
    if kind in ("VAR_RESET", "VAR_RESET_ALL"):
        return ast.Reset(name), "RESET"
    if kind == "VAR_SET_DEFAULT":
        return ast.Set(name, None, is_local), "SET"
    if kind == "VAR_SET_VALUE":
        items = [_text(each) for each in fields["args"]]
        value = ", ".join(map(quote_unless_plain, items) if name in _NAME_LISTS else items)
        return ast.Set(name, value, is_local), "SET"
    if kind != "VAR_SET_MULTI":
        raise unsupported("SET FROM CURRENT")
    if name == "transaction snapshot":
        return ast.SetTransaction(read_only=None, snapshot=_text(fields["args"][0])), "SET"
    return ast.SetTransaction(*_transaction_modes(fields["args"]), name != "transaction"), "SET"


def _alter_database(translator: Translator, fields: Node) -> Tagged:
    change, _ = _set(translator, fields["setstmt"])
    if not isinstance(change, (ast.Set, ast.Reset)):
        raise unsupported("ALTER DATABASE with transaction modes", hint="SET default_transaction_isolation instead")
    value = change.value if isinstance(change, ast.Set) else None
    return postgres_ast.AlterDatabase(fields["dbname"], change.name, value), "ALTER DATABASE"


def _set_role_default(translator: Translator, fields: Node) -> Tagged:
    change, _ = _set(translator, fields["setstmt"])
    if "database" in fields or "role" not in fields or not isinstance(change, (ast.Set, ast.Reset)):
        raise unsupported("this form of ALTER ROLE", hint="use ALTER ROLE name SET or ALTER DATABASE name SET")
    value = change.value if isinstance(change, ast.Set) else None
    return SetRoleDefault(role_name(fields["role"]), change.name, value), "ALTER ROLE"


def _transaction_modes(nodes: list[Node] | None) -> tuple[bool | None, str, bool | None]:
    options = _options(nodes)
    level = options.get("transaction_isolation")
    isolation = "" if level is None else _text(level["arg"])
    return _is_on(options.get("transaction_read_only")), isolation, _is_on(options.get("transaction_deferrable"))


def _set_constraints(translator: Translator, fields: Node) -> Tagged:
    names = tuple(bare_name(translator.table_name(each).name) for each in fields.get("constraints", ()))
    return ast.SetConstraints(names, "deferred" in fields), "SET CONSTRAINTS"


def _show(_: Translator, fields: Node) -> Tagged:
    return ast.ShowSetting(fields["name"].lower()), "SHOW"


def _discard(_: Translator, fields: Node) -> Tagged:
    target = fields["target"].removeprefix("DISCARD_")
    return DropTemporary() if target == "TEMP" else postgres_ast.Discard(target.lower()), f"DISCARD {target}"


def _notify(_: Translator, fields: Node) -> Tagged:
    return postgres_ast.Notify(fields["conditionname"], fields.get("payload", "")), "NOTIFY"


def _listen(_: Translator, fields: Node) -> Tagged:
    return postgres_ast.Listen(fields["conditionname"], True), "LISTEN"


def _unlisten(_: Translator, fields: Node) -> Tagged:
    return postgres_ast.Listen(fields.get("conditionname", ""), False), "UNLISTEN"


# -- cursors and prepared statements ----------------------------------------------------------------------------------


def _declare(translator: Translator, fields: Node) -> Tagged:
    options, query = fields.get("options", 0), translator.query(fields["query"])
    if options & _SCROLL and options & _NO_SCROLL:
        raise SqlError("42601", "cannot specify both SCROLL and NO SCROLL")
    scroll = bool(options & _SCROLL) if options & (_SCROLL | _NO_SCROLL) else None
    hold, binary = bool(options & _HOLD), bool(options & _BINARY)
    return postgres_ast.DeclareCursor(fields["portalname"], query, hold, binary, scroll), "DECLARE CURSOR"


def _fetch(_: Translator, fields: Node) -> Tagged:
    direction, is_move = fields["direction"].removeprefix("FETCH_").lower(), "ismove" in fields
    statement = postgres_ast.Fetch(fields["portalname"], direction, fields.get("howMany", 0), is_move)
    return statement, "MOVE" if is_move else "FETCH"


def _close(_: Translator, fields: Node) -> Tagged:
    name = fields.get("portalname", "")
    return postgres_ast.CloseCursor(name), "CLOSE CURSOR" if name else "CLOSE CURSOR ALL"


def _prepare(translator: Translator, fields: Node) -> Tagged:
    types = tuple(translator.column_type(each) for each in fields.get("argtypes", ()))
    statement, tag = dml.main_statement(translator, fields["query"])
    count, translator.parameter_count = max(translator.parameter_count, len(types)), 0
    return postgres_ast.Prepare(fields["name"], types, statement, count, tag), "PREPARE"


def _execute(translator: Translator, fields: Node) -> Tagged:
    return postgres_ast.Execute(fields["name"], translator.expressions(fields.get("params"))), "EXECUTE"


def _deallocate(_: Translator, fields: Node) -> Tagged:
    name = fields.get("name", "")
    return postgres_ast.Deallocate(name), "DEALLOCATE" if name else "DEALLOCATE ALL"


# -- EXPLAIN, COPY and maintenance ------------------------------------------------------------------------------------


def _explain(translator: Translator, fields: Node) -> Tagged:
    options = _options(fields.get("options"))
    chosen = "TEXT"
    for name, option in options.items():
        if name == "format":
            if (chosen := _text(option.get("arg")).upper()) not in ("TEXT", "JSON"):
                raise unsupported(f"EXPLAIN with FORMAT {chosen[:40]}", translator.location(option))
        elif name == "serialize" or (_is_on(option) and name not in ("analyze", *_EXPLAIN_DETAILS)):
            raise unsupported(f"EXPLAIN with {name.upper()}", translator.location(option))
    statement, _ = translator.apply(dml.RULES, fields["query"])
    return ast.Explain(statement, bool(_is_on(options.get("analyze"))), chosen == "JSON"), "EXPLAIN"


def _copy(translator: Translator, fields: Node) -> Tagged:
    if "filename" in fields:
        raise unsupported("COPY with a file on the server", hint="use STDIN or STDOUT, or \\copy in psql")
    table = translator.table_name(fields["relation"]) if "relation" in fields else None
    query = translator.apply(dml.RULES, fields["query"])[0] if "query" in fields else None
    if isinstance(query, ast.Write) and (isinstance(query, ast.Merge) or not query.returning):
        raise SqlError("0A000", "COPY query must have a RETURNING clause")
    columns = tuple(ast.Column("", each, -1, POSTGRES) for each in strings(fields.get("attlist")))
    options = _options(fields.get("options"))
    if len(options) < len(fields.get("options", ())):
        raise SqlError("42601", "conflicting or redundant options")
    options.pop("freeze", None)  # In PostgreSQL, this option only saves a later VACUUM.
    values = {name: _copy_option(name, each.get("arg"), translator.location(each)) for name, each in options.items()}
    return postgres_ast.Copy(table, columns, query, "is_from" in fields, values), "COPY"


def _copy_option(name: str, value: Node | None, location: int) -> str | tuple[str, ...]:
    if name in ("default", "on_error", "log_verbosity"):
        raise unsupported(f"the COPY option {name.upper()}", location)
    if name not in (*TEXT_OPTIONS, *COLUMN_OPTIONS):
        raise SqlError("42601", f'option "{name}" not recognized', location)
    if value is None and name != "header":
        raise SqlError("42601", f"{name} requires a parameter", location)
    if value is None or name in TEXT_OPTIONS:
        return _text(value)
    if "List" in value:
        return strings(value["List"]["items"])
    if "A_Star" in value:
        return ALL_COLUMNS
    raise SqlError("22023", f'argument to option "{name}" must be a list of column names', location)


def _maintained_table(translator: Translator, fields: Node) -> postgres_ast.MaintainedTable:
    columns = tuple(ast.Column("", each, dialect=POSTGRES) for each in strings(fields.get("va_cols")))
    return postgres_ast.MaintainedTable(translator.table_name(fields["relation"]), columns)


def _vacuum(translator: Translator, fields: Node) -> Tagged:
    """Translate VACUUM or ANALYZE."""
    tables = tuple(_maintained_table(translator, each["VacuumRelation"]) for each in fields.get("rels", ()))
    if "is_vacuumcmd" in fields:
        analyzes = bool(_is_on(_options(fields.get("options")).get("analyze")))
        return postgres_ast.Maintenance(tables, refuses_blocks=True, analyzes=analyzes), "VACUUM"
    return postgres_ast.Maintenance(tables, analyzes=True), "ANALYZE"


def _lock(translator: Translator, fields: Node) -> Tagged:
    tables = tuple(translator.table_name(each) for each in fields["relations"])
    return ast.LockTables(tables, TABLE_LOCK_MODES[fields["mode"] - 1], "nowait" in fields), "LOCK TABLE"


RULES: dict[str, Rule[Tagged]] = {
    "TransactionStmt": rule(_transaction, "kind", "options", "savepoint_name", "gid", "chain"),
    "VariableSetStmt": rule(_set, "kind", "name", "args", "is_local"),
    "VariableShowStmt": rule(_show, "name"),
    "ConstraintsSetStmt": rule(_set_constraints, "constraints", "deferred"),
    "DiscardStmt": rule(_discard, "target"),
    "DeclareCursorStmt": rule(_declare, "portalname", "options", "query"),
    "FetchStmt": rule(_fetch, "direction", "howMany", "portalname", "ismove"),
    "ClosePortalStmt": rule(_close, "portalname"),
    "PrepareStmt": rule(_prepare, "name", "argtypes", "query"),
    "ExecuteStmt": rule(_execute, "name", "params"),
    "DeallocateStmt": rule(_deallocate, "name", "isall"),
    "ExplainStmt": rule(_explain, "query", "options"),
    "CopyStmt": rule(_copy, "relation", "query", "attlist", "is_from", "filename", "options"),
    "VacuumStmt": rule(_vacuum, "options", "rels", "is_vacuumcmd"),
    "AlterDatabaseSetStmt": rule(_alter_database, "dbname", "setstmt"),
    "LockStmt": rule(_lock, "relations", "mode", "nowait"),
    "NotifyStmt": rule(_notify, "conditionname", "payload"),
    "ListenStmt": rule(_listen, "conditionname"),
    "UnlistenStmt": rule(_unlisten, "conditionname"),
    "CheckPointStmt": rule(lambda *_: (postgres_ast.Maintenance(), "CHECKPOINT")),
    "AlterRoleSetStmt": rule(_set_role_default, "role", "database", "setstmt"),
    **databases.RULES,
    **privileges.RULES,
}
