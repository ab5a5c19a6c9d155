"""SET, RESET, PRAGMA and SHOW of a setting. They need no transaction and send no request."""

from argosy.sql.base.rows import Value
from argosy.sql.base.settings import MAINTENANCE_PRAGMAS, SETTINGS, TRANSACTION_SETTINGS, checked_value, find_setting
from argosy.sql.executor.session_state import SessionState
from argosy.sql.executor.transaction_state import TransactionState
from argosy.sql.parser import ast
from argosy.sql.parser.statement import Statement


def concerns_connection(statement: Statement) -> bool:
    """Return whether the statement sets or shows a setting that outlasts the transaction."""
    if not isinstance(statement, ast.SettingStmt) or statement.name in TRANSACTION_SETTINGS:
        return False
    return not (isinstance(statement, ast.Set) and statement.local)


def execute_setting(
    statement: ast.SettingStmt, session: SessionState, state: TransactionState | None
) -> tuple[str, Value] | None:
    """Execute the statement, and return the name and the value that it shows, if any. Raises 0A000 or 22023."""
    match statement:
        case ast.Set(name, value, local, location):
            session.assign(name, checked_value(name, value, location), local, state)
        case ast.Reset(""):
            values = session.settings.session
            session.change_settings({name: value for name, value in values.items() if name not in SETTINGS})
        case ast.Reset(name, location):
            session.assign(name, checked_value(name, None, location), False, state)
        case ast.ShowSetting(name):
            find_setting(name)
            return name, session.settings.value(name)
        case ast.Pragma() if statement.name not in MAINTENANCE_PRAGMAS:
            return _pragma(statement, session, state)
    return None


def _pragma(statement: ast.Pragma, session: SessionState, state: TransactionState | None) -> tuple[str, Value] | None:
    """Set or show a pragma. As in SQLite, a switch shows as 0 or 1, and `journal_mode` shows the mode in effect."""
    name = statement.name
    setting = find_setting(name, statement.location, pragma=True)
    if name == "journal_mode":
        return name, setting.default
    if statement.value is not None:
        session.assign(name, checked_value(name, statement.value, statement.location, pragma=True), False, state)
        return None
    value = session.settings.value(name)
    if setting.boolean:
        return name, int(value == "on")
    digits = value.removeprefix("-")
    return name, int(value) if digits.isascii() and digits.isdigit() and len(digits) < 19 else value
