"""SET, RESET, PRAGMA and SHOW of a setting. They need no transaction and send no request."""

from typing import Any

from argosy.sql.base.errors import SqlError
from argosy.sql.base.settings import MAINTENANCE_PRAGMAS, SETTINGS, checked_value, find_setting
from argosy.sql.executor.transaction_state import SessionState, TransactionState
from argosy.sql.parser import ast

# These last until the end of the transaction, even without SET LOCAL.
TRANSACTION_SETTINGS = ("transaction_read_only", "defer_foreign_keys")


def concerns_connection(statement: Any) -> bool:
    """Return whether the statement sets or shows a setting that outlasts the transaction."""
    if not isinstance(statement, ast.SettingStmt) or statement.name in TRANSACTION_SETTINGS:
        return False
    return not (isinstance(statement, ast.Set) and statement.local)


def execute_setting(statement: Any, session: SessionState, state: TransactionState | None) -> tuple[str, Any] | None:
    """Execute the statement, and return the name and the value that it shows, if any. Raises 0A000 or 22023."""
    match statement:
        case ast.Set(name, value, local, location):
            assign(name, checked_value(name, value, location), local, session, state)
        case ast.Reset(""):
            session.settings = {name: value for name, value in session.settings.items() if name not in SETTINGS}
        case ast.Reset(name, location):
            assign(name, checked_value(name, None, location), False, session, state)
        case ast.ShowSetting(name):
            find_setting(name)
            return name, (state or session).setting(name)
        case ast.Pragma() if statement.name not in MAINTENANCE_PRAGMAS:
            return _pragma(statement, session, state)
    return None


def assign(name: str, value: str, local: bool, session: SessionState, state: TransactionState | None) -> None:
    """Give a setting a checked value for the session or, if `local`, for the rest of the transaction."""
    local = local or name in TRANSACTION_SETTINGS
    if not local:
        session.settings[name] = value
    if state is not None and (local or name in state.modes.settings):
        state.set_local(name, value)
    elif name in TRANSACTION_SETTINGS and value == "on":
        raise SqlError("25P01", f"{name} applies to one transaction, and none is open", hint="run BEGIN first")


def _pragma(statement: ast.Pragma, session: SessionState, state: TransactionState | None) -> tuple[str, Any] | None:
    """Set or show a pragma. As in SQLite, a switch shows as 0 or 1, and `journal_mode` shows the mode in effect."""
    name = statement.name
    setting = find_setting(name, statement.location, pragma=True)
    if name == "journal_mode":
        return name, setting.default
    if statement.value is not None:
        assign(name, checked_value(name, statement.value, statement.location, pragma=True), False, session, state)
        return None
    value = (state or session).setting(name)
    if setting.boolean:
        return name, int(value == "on")
    digits = value.removeprefix("-")
    return name, int(value) if digits.isascii() and digits.isdigit() and len(digits) < 19 else value
