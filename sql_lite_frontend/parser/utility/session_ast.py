"""The AST of the statements that control a transaction or a session. Other modules use it through `ast`."""

from dataclasses import dataclass

# In the order in which PostgreSQL numbers them.
TABLE_LOCK_MODES = (
    "access share", "row share", "row exclusive", "share update exclusive", "share", "share row exclusive", "exclusive",
    "access exclusive",
)  # fmt: skip


@dataclass(frozen=True, slots=True)
class TransactionStmt:
    """A transaction control statement. `action` is `begin`, `commit` or `rollback`.

    `read_only`, `isolation` and `deferrable` are the modes of BEGIN, if it has them. `chain` is true for AND CHAIN.
    """

    action: str
    read_only: bool | None = None
    chain: bool = False
    isolation: str = ""
    deferrable: bool | None = None


@dataclass(frozen=True, slots=True)
class Savepoint:
    """A SAVEPOINT statement."""

    name: str


@dataclass(frozen=True, slots=True)
class Release:
    """A RELEASE SAVEPOINT statement."""

    name: str


@dataclass(frozen=True, slots=True)
class RollbackTo:
    """A ROLLBACK TO SAVEPOINT statement."""

    name: str


@dataclass(frozen=True, slots=True)
class SetTransaction:
    """A SET TRANSACTION statement, with the modes that it has. SET SESSION CHARACTERISTICS is `for_session`.

    `snapshot` is the text of SET TRANSACTION SNAPSHOT, which has no other modes.
    """

    read_only: bool | None
    isolation: str = ""
    deferrable: bool | None = None
    for_session: bool = False
    snapshot: str | None = None


@dataclass(frozen=True, slots=True)
class SetConstraints:
    """A SET CONSTRAINTS statement. Empty `names` means ALL."""

    names: tuple[str, ...]
    deferred: bool


@dataclass(frozen=True, slots=True)
class Set:
    """A SET statement. `value` is None for DEFAULT, and `local` is true for SET LOCAL."""

    name: str
    value: str | None
    local: bool = False
    location: int = -1


@dataclass(frozen=True, slots=True)
class Reset:
    """A RESET statement. An empty name means ALL."""

    name: str
    location: int = -1


@dataclass(frozen=True, slots=True)
class ShowSetting:
    """A SHOW statement for a setting."""

    name: str


@dataclass(frozen=True, slots=True)
class Pragma:
    """A PRAGMA statement, which shows the setting if `value` is None."""

    name: str
    value: str | None
    location: int = -1


SubtransactionStmt = Savepoint | Release | RollbackTo | SetTransaction
SettingStmt = Set | Reset | ShowSetting | Pragma
