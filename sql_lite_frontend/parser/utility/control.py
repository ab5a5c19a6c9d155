"""Parsing of transaction control, savepoints, settings and ANALYZE."""

from collections.abc import Callable

from argosy.sql.base.settings import SETTINGS
from argosy.sql.parser import ast
from argosy.sql.parser.statement import Statement
from argosy.sql.parser.utility.postgres_ast import MaintainedTable, Maintenance
from argosy.sql.parser.utility.session_ast import TABLE_LOCK_MODES
lazy from argosy.sql.parser.tokens import TokenReader

ISOLATION_LEVELS = ("SERIALIZABLE", "REPEATABLE READ", "READ COMMITTED", "READ UNCOMMITTED")
SETTING_PHRASES = {
    "TIME ZONE": "timezone",
    "NAMES": "client_encoding",
    "SCHEMA": "search_path",
    "TRANSACTION ISOLATION LEVEL": "transaction_isolation",
    "SESSION AUTHORIZATION": "session_authorization",
}


def parse_control(reader: TokenReader) -> Statement | None:
    """Parse a statement of this module, or return None if it is another."""
    read = _READERS.get(reader.peek())
    statement = None if read is None else read(reader)
    if statement is not None:
        reader.expect_end()
    return statement


def _begin(reader: TokenReader) -> ast.TransactionStmt:
    if reader.accept("BEGIN"):
        reader.accept_any("DEFERRED", "IMMEDIATE", "EXCLUSIVE")
        reader.accept_any("TRANSACTION", "WORK")
    else:
        reader.expect("START", "TRANSACTION")
    return ast.TransactionStmt("begin", _transaction_modes(reader))


def _transaction_modes(reader: TokenReader) -> bool | None:
    """Read the modes up to the end, and return whether they say READ ONLY, or None if they have no access mode.

    Every transaction is serializable, which satisfies each of the isolation levels.
    """
    read_only = None
    while not reader.at_end:
        mode = reader.expect_any("ISOLATION LEVEL", "READ ONLY", "READ WRITE", "DEFERRABLE", "NOT DEFERRABLE")
        if mode == "ISOLATION LEVEL":
            reader.expect_any(*ISOLATION_LEVELS)
        elif mode.startswith("READ"):
            read_only = mode == "READ ONLY"
        reader.accept(",")
    return read_only


def _end(reader: TokenReader) -> ast.TransactionStmt | ast.RollbackTo:
    word = reader.expect_any("COMMIT", "END", "ROLLBACK", "ABORT")
    if reader.at("PREPARED"):
        raise reader.unsupported(f"{word} PREPARED")
    reader.accept_any("TRANSACTION", "WORK")
    if word == "ROLLBACK" and reader.accept("TO"):
        return ast.RollbackTo(_savepoint_name(reader))
    chain = reader.accept_any("AND CHAIN", "AND NO CHAIN") == "AND CHAIN"
    return ast.TransactionStmt("commit" if word in ("COMMIT", "END") else "rollback", chain=chain)


def _savepoint_name(reader: TokenReader) -> str:
    if reader.index + 1 < len(reader.tokens):
        reader.accept("SAVEPOINT")
    return reader.name()


def _savepoint(reader: TokenReader) -> ast.Savepoint:
    reader.expect("SAVEPOINT")
    return ast.Savepoint(reader.name())


def _release(reader: TokenReader) -> ast.Release:
    reader.expect("RELEASE")
    return ast.Release(_savepoint_name(reader))


def _lock(reader: TokenReader) -> ast.LockTables:
    reader.expect("LOCK")
    reader.accept("TABLE")
    tables, mode = reader.separated(reader.table_name), "access exclusive"
    if reader.accept("IN"):
        mode = reader.expect_any(*(f"{each.upper()} MODE" for each in TABLE_LOCK_MODES)).lower().removesuffix(" mode")
    return ast.LockTables(tables, mode, reader.accept("NOWAIT"))


def _analyze(reader: TokenReader) -> Maintenance | None:
    def table() -> MaintainedTable:
        name = reader.table_name()
        return MaintainedTable(name, reader.bracketed(reader.column) if reader.at("(") else ())

    if not reader.accept_any("ANALYZE", "VACUUM ANALYZE"):
        return None
    return Maintenance(() if reader.at_end else reader.separated(table), analyzes=True)


def _set(reader: TokenReader) -> ast.Set | ast.SetTransaction | ast.SetConstraints:
    reader.expect("SET")
    location = reader.location
    if reader.accept("CONSTRAINTS"):
        names = () if reader.accept("ALL") else reader.separated(lambda: reader.table_name().name)
        return ast.SetConstraints(names, reader.expect_any("DEFERRED", "IMMEDIATE") == "DEFERRED")
    if reader.accept("SESSION", "CHARACTERISTICS", "AS", "TRANSACTION"):
        read_only = _transaction_modes(reader)
        if read_only is None:
            return ast.Set("default_transaction_isolation", None)
        return ast.Set("default_transaction_read_only", "on" if read_only else "off")
    local = not reader.at("SESSION", "AUTHORIZATION") and reader.accept_any("SESSION", "LOCAL") == "LOCAL"
    if reader.accept("TRANSACTION"):
        if reader.at_end:
            raise reader.error("expected a mode")
        if reader.accept("SNAPSHOT"):
            return ast.SetTransaction(read_only=None, snapshot=_value(reader))
        return ast.SetTransaction(_transaction_modes(reader))
    name = _setting_name(reader)
    reader.accept_any("=", "TO")
    value = None if reader.accept("DEFAULT") else ", ".join(reader.separated(lambda: _value(reader)))
    return ast.Set(name, value, local, location)


def _setting_name(reader: TokenReader) -> str:
    name = SETTING_PHRASES.get(reader.accept_any(*SETTING_PHRASES)) or reader.name().lower()
    return f"{name}.{reader.name().lower()}" if reader.accept(".") else name


def _value(reader: TokenReader) -> str:
    """Read a string, a number or a word."""
    text = reader.string()
    if text is not None:
        return text
    sign = reader.accept_any("-", "+")
    if reader.peek()[:1].isdigit():
        reader.index += 1
        return sign + reader.text_since(reader.index - 1)
    if sign:
        raise reader.error("expected a number")
    return reader.name()


def _reset(reader: TokenReader) -> ast.Reset:
    reader.expect("RESET")
    location = reader.location
    return ast.Reset("" if reader.accept("ALL") else _setting_name(reader), location)


def _show(reader: TokenReader) -> ast.ShowSetting | None:
    reader.expect("SHOW")
    name = SETTING_PHRASES.get(reader.accept_any(*SETTING_PHRASES))
    if name is None and reader.peek().lower() in SETTINGS:
        name = reader.name()
    return None if name is None else ast.ShowSetting(name)


def _pragma(reader: TokenReader) -> ast.Pragma | ast.ForeignKeyCheck:
    reader.expect("PRAGMA")
    reader.accept("MAIN", ".")
    location, name, value = reader.location, reader.name().lower(), None
    if reader.accept("="):
        value = _value(reader)
    elif reader.accept("("):
        value = _value(reader)
        reader.expect(")")
    if name == "foreign_key_check":
        return ast.ForeignKeyCheck(None if value is None else ast.TableName(value, value, location))
    return ast.Pragma(name, value, location)


_READERS: dict[str, Callable[[TokenReader], Statement | None]] = {
    **dict.fromkeys(("BEGIN", "START"), _begin),
    **dict.fromkeys(("COMMIT", "END", "ROLLBACK", "ABORT"), _end),
    **dict.fromkeys(("ANALYZE", "VACUUM"), _analyze),
    "SAVEPOINT": _savepoint,
    "LOCK": _lock,
    "RELEASE": _release,
    "SET": _set,
    "RESET": _reset,
    "SHOW": _show,
    "PRAGMA": _pragma,
}
CONTROL_KEYWORDS = frozenset(_READERS)
