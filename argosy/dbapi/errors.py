"""The PEP 249 exception classes, and the mapping from SQLSTATE codes to them."""

from argosy.node.base.errors import ArgosyError, NodeError
from argosy.node.base.interrupts import is_from_handler
from argosy.sql.base.errors import SqlError
from argosy.txn.protocol.errors import Unavailable as KvUnavailable


class Warning(Exception):
    """The warning class that PEP 249 requires. It is never raised."""


class Error(ArgosyError):
    """The base class of all errors of this driver.

    `sqlstate` is the SQLSTATE code. `position` is the 1-based line and column in the statement, or None if the error
    has no location. `hint` suggests a fix, and may be empty.
    """

    def __init__(self, message: str, sqlstate: str, position: tuple[int, int] | None = None, hint: str = "") -> None:
        super().__init__(message)
        self.sqlstate = sqlstate
        self.position = position
        self.hint = hint

    def __reduce__(self) -> tuple[type["Error"], tuple[object, ...]]:
        """Support pickling, so that process pools can return the error."""
        return type(self), (str(self), self.sqlstate, self.position, self.hint)


class InterfaceError(Error):
    """Misuse of the driver, such as a call after `close`. No request was sent."""


class DatabaseError(Error):
    """An error reported by the database."""


class DataError(DatabaseError):
    """An invalid value, such as division by zero, a number out of range or a failed cast (SQLSTATE class 22)."""


class OperationalError(DatabaseError):
    """A failure that is not a mistake in the statement, such as an exceeded limit or a stopped node."""


class Aborted(OperationalError):
    """An aborted transaction (SQLSTATE 40001). Nothing was written. Roll back and retry the transaction."""


class OutcomeUnknown(OperationalError):
    """A transaction that may or may not have committed (SQLSTATE 40003). Check before retrying it."""


class Unavailable(OperationalError):
    """A cluster that did not respond in time (SQLSTATE class 08). Nothing was written. Roll back and retry later."""


class IntegrityError(DatabaseError):
    """A constraint violation, such as a duplicate key or a NULL in a NOT NULL column (SQLSTATE class 23)."""


class InternalError(DatabaseError):
    """An operation on a transaction or cursor that has failed or ended (SQLSTATE classes 24 and 25)."""


class ProgrammingError(DatabaseError):
    """A mistake in a statement's syntax, names, types or parameters (SQLSTATE class 42)."""


class NotSupportedError(DatabaseError):
    """An unsupported SQL feature (SQLSTATE class 0A)."""


def _use_public_name(error_class: type[Exception]) -> None:
    """Make tracebacks show a class and its subclasses under the name by which programs catch them."""
    error_class.__module__ = "argosy.dbapi"
    for subclass in error_class.__subclasses__():
        _use_public_name(subclass)


_use_public_name(Warning)
_use_public_name(Error)

ERRORS_BY_SQLSTATE: dict[str, type[Error]] = {
    "22023": ProgrammingError,
    "40001": Aborted,
    "40003": OutcomeUnknown,
    "40P01": Aborted,
}
ERRORS_BY_SQLSTATE_CLASS: dict[str, type[Error]] = {
    "08": Unavailable,
    "0A": NotSupportedError,
    "0L": ProgrammingError,
    "0Z": OperationalError,
    "21": ProgrammingError,
    "22": DataError,
    "23": IntegrityError,
    "25": InternalError,
    "26": ProgrammingError,
    "27": OperationalError,
    "28": OperationalError,
    "2B": InternalError,
    "2F": OperationalError,
    "34": ProgrammingError,
    "39": OperationalError,
    "3B": InternalError,
    "3D": ProgrammingError,
    "3F": ProgrammingError,
    "42": ProgrammingError,
    "53": OperationalError,
    "54": OperationalError,
    "55": OperationalError,
    "57": OperationalError,
    "72": OperationalError,
    "P0": ProgrammingError,
    "XX": InternalError,
}


def translate_error(error: SqlError | NodeError) -> Error:
    """Convert the error of a statement to the matching DB-API exception."""
    if isinstance(error, SqlError):
        error_class = ERRORS_BY_SQLSTATE.get(error.state) or ERRORS_BY_SQLSTATE_CLASS.get(
            error.state[:2], DatabaseError
        )
        return error_class(str(error), error.state, error.position, error.hint)
    return OperationalError(
        str(error), "58000", hint="reconnect, and check whether the last transaction committed before retrying it"
    )


def translate_connect_error(error: ArgosyError | OSError) -> OperationalError:
    """Convert a failure to connect to the matching DB-API exception."""
    if is_from_handler(error):  # TimeoutError is an OSError.
        raise error
    if isinstance(error, KvUnavailable):
        return Unavailable(str(error), "08001")
    return OperationalError(str(error), error.state if isinstance(error, SqlError) else "08001")
