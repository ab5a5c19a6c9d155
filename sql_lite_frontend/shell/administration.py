"""The statements on databases, owners and privileges, which only PostgreSQL's dialect has.

The shell runs them in that dialect even if it has Argosy's, because the rest of a script depends on them. A dump names
the roles of another server, so it may go on after a failure that gives no role more rights. It may also go on
without a domain, until it uses that.
"""

import re
from importlib.util import find_spec

from argosy.sql.base.errors import SqlError
from argosy.sql.session.session import SqlEngine
from argosy.sql.shell.console.splitter import content_start
from argosy.sql.storage.login_settings import RELEASED_BEHAVIOR
lazy from argosy.sql.postgres.direct import DirectSession
lazy from argosy.sql.postgres.engine import PostgresEngine

SKIPPED_NOTICE = "Owners and privileges that cannot be applied here, such as those of unknown roles, are skipped."
DOMAIN_NOTICE = "The domain in line {} is skipped, so nothing can use it: {}"
_NAME = r'(?:"(?:[^"]|"")+"|[\w$]+)'
_OWNED = r"TABLE(?:\s+ONLY)?|VIEW|SEQUENCE|SCHEMA|DATABASE|TYPE|DOMAIN|FUNCTION|AGGREGATE|(?:PROCEDURAL\s+)?LANGUAGE"
_REVOKE = r"(?:ALTER\s+DEFAULT\s+PRIVILEGES\b.*\s)?REVOKE\b"
_KINDS = {
    # Every user may use these objects, and a function has only the rights of its caller.
    "unenforced": rf"{_REVOKE}\s+\w+\s+ON\s+(?:FUNCTION|PROCEDURE|TYPE|LANGUAGE)S?\s",
    "revoke": _REVOKE,
    "grant": r"(?:GRANT|ALTER\s+DEFAULT\s+PRIVILEGES|(?:RE)?SET\s+SESSION\s+AUTHORIZATION)\b",
    "owner": rf"ALTER\s+(?:{_OWNED})\s+(?:{_NAME}\.)?{_NAME}(?:\(.*\))?\s+OWNER\s+TO\s+{_NAME}\s*\Z",
    "database": r"(?:CREATE|ALTER|DROP)\s+DATABASE\b",
    "domain": r"CREATE\s+DOMAIN\b",  # only in a dump
}
_STATEMENT = re.compile("|".join(f"(?P<{kind}>{each})" for kind, each in _KINDS.items()), re.IGNORECASE | re.DOTALL)
_NO_SUCH_OBJECT, _NOT_SUPPORTED, _NOT_PERMITTED = "42704", "0A000", "42501"
_NO_SUCH_FUNCTION, _INVALID_DEFINITION = "42883", "42P17"


def administration_kind(text: str, in_pg_dump: bool) -> str:
    """Return the kind of a statement on databases, owners or privileges, and an empty string for any other."""
    match = _STATEMENT.match(text, content_start(text))
    return str(match.lastgroup) if match and (in_pg_dump or match.lastgroup != "domain") else ""


def is_harmless_failure(kind: str, error: SqlError) -> bool:
    """Return whether a dump can do without a statement of this kind that has failed."""
    if kind == "revoke":
        return error.state == _NO_SUCH_OBJECT
    if kind == "domain":  # A statement that uses it fails in turn.
        return error.state in (_NO_SUCH_OBJECT, _NOT_SUPPORTED, _INVALID_DEFINITION, _NO_SUCH_FUNCTION)
    return kind != "database" and error.state in (_NO_SUCH_OBJECT, _NOT_SUPPORTED, _NOT_PERMITTED)


def open_postgres_session(engine: SqlEngine, name: str, subject: str = "this statement") -> "DirectSession":
    """Return a session of PostgreSQL's dialect in the engine's database. Raises 0A000 if that is not installed."""
    if find_spec("pgparse") is None:
        hint = "run pip install '.[postgres]' in a clone of Argosy"
        raise SqlError(_NOT_SUPPORTED, f"{subject} needs the `postgres` extra", hint=hint)
    other = PostgresEngine(engine.database.router, engine.database_id)
    other.database.context, other.workspace = engine.database.context, engine.workspace
    return DirectSession(other, name, RELEASED_BEHAVIOR)
