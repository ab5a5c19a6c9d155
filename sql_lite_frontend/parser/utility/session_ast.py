"""The AST of the statements that control a transaction or a session. Other modules use it through `ast`."""

from argosy.node.base.records import Record

# In the order in which PostgreSQL numbers them.
TABLE_LOCK_MODES = (
    "access share", "row share", "row exclusive", "share update exclusive", "share", "share row exclusive", "exclusive",
    "access exclusive",
)  # fmt: skip


class TransactionStmt(Record):
    """A transaction control statement. `action` is `begin`, `commit` or `rollback`.

    `read_only`, `isolation` and `deferrable` are the modes of BEGIN, if it has them. `chain` is true for AND CHAIN.
    """

    action: str
    read_only: bool | None = None
    chain: bool = False
    isolation: str = ""
    deferrable: bool | None = None


class Savepoint(Record):
    """A SAVEPOINT statement."""

    name: str


class Release(Record):
    """A RELEASE SAVEPOINT statement."""

    name: str


class RollbackTo(Record):
    """A ROLLBACK TO SAVEPOINT statement."""

    name: str


class SetTransaction(Record):
    """A SET TRANSACTION statement, with the modes that it has. SET SESSION CHARACTERISTICS is `for_session`.

    `snapshot` is the text of SET TRANSACTION SNAPSHOT, which has no other modes.
    """

    read_only: bool | None
    isolation: str = ""
    deferrable: bool | None = None
    for_session: bool = False
    snapshot: str | None = None


class SetConstraints(Record):
    """A SET CONSTRAINTS statement. Empty `names` means ALL."""

    names: tuple[str, ...]
    deferred: bool


class Set(Record):
    """A SET statement. `value` is None for DEFAULT, and `local` is true for SET LOCAL."""

    name: str
    value: str | None
    local: bool = False
    location: int = -1


class Reset(Record):
    """A RESET statement. An empty name means ALL."""

    name: str
    location: int = -1


class ShowSetting(Record):
    """A SHOW statement for a setting."""

    name: str


class Pragma(Record):
    """A PRAGMA statement, which shows the setting if `value` is None."""

    name: str
    value: str | None
    location: int = -1


SubtransactionStmt = Savepoint | Release | RollbackTo | SetTransaction
SettingStmt = Set | Reset | ShowSetting | Pragma
