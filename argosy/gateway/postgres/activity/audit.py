"""The lines of one PostgreSQL session in the audit log."""

from argosy.gateway.postgres.activity.texts import without_literals
from argosy.node.raftstore.audit import SCHEMA_CHANGE, TEXT_CHARACTERS_MAX, AuditLog


class ConnectionAudit:
    """The `SessionAudit` of a connection whose user has proved its password."""

    def __init__(self, log: AuditLog, user: str, database: str, host: str) -> None:
        self._log = log
        self._user = user
        self._facts = {"database": database, "host": host}

    def without_secrets(self, text: str) -> str:
        """Return a statement without its literals and comments."""
        return without_literals(text)[:TEXT_CHARACTERS_MAX]

    def changed(self, statement: str, result: str) -> None:
        """Log a change of the schema or of rights, whose transaction has ended."""
        self._log.record(SCHEMA_CHANGE, self._user, action=statement, result=result, **self._facts)

    def refused(self, reason: str, statement: str) -> None:
        """Log a refusal. `statement` may be empty."""
        self._log.refused(self._user, reason, action=statement, **self._facts)
