"""The requests about placement that loads and backups send."""

from typing import ClassVar

from argosy.node.base.codec import Message, UInt
from argosy.node.base.permissions import KeyAccess, Permission
from argosy.node.protocol.tags import Tag
from argosy.ranges.base.keys import SQL_SPACE
from argosy.ranges.placement.protocol.requests import PdService
from argosy.ranges.placement.protocol.rules import PlacementRule


class GetStoragePlacement(PdService, Message, frozen=True, tag=Tag.GET_STORAGE_PLACEMENT):
    """A question about the storage with `prefix`, which is to belong to a table. The reply is `StoragePlacement`."""

    database_id: UInt
    table_id: UInt
    prefix: bytes
    permission: ClassVar[Permission] = "user"


class StoragePlacement(Message, frozen=True, tag=Tag.STORAGE_PLACEMENT):
    """The position of the storage.

    Storage that both `is_outside` and `is_stranded` moves once a full or long-silent node has recovered.
    """

    is_outside: bool  # whether its range lacks the labels that the table's rule requires, and is going to move
    is_pinned: bool = False  # whether the rule requires labels
    is_stranded: bool = False  # whether its range lacks them, and cannot move now


class ExportRules(PdService, Message, frozen=True, tag=Tag.EXPORT_RULES):
    """A request for all rules, or only for that of `subject`. The reply is `ExportedRules`.

    If it `is_fresh`, the rules first follow all schema changes that have committed. The request is
    refused while they cannot.
    """

    subject: bytes = b""
    is_fresh: bool = False
    permission: ClassVar[Permission] = "inspect"


class ExportedRules(Message, frozen=True, tag=Tag.EXPORTED_RULES):
    """Placement rules with their spans. A damaged table descriptor keeps the `unreadable` subjects from updates."""

    rules: tuple[PlacementRule, ...]
    unreadable: tuple[bytes, ...] = ()


class KeepSplit(PdService, Message, frozen=True, tag=Tag.KEEP_SPLIT):
    """A request to prepare the range that starts at `key` for a load. The reply is `Done` or `Refused`."""

    key: bytes
    permission: ClassVar[Permission] = "admin"


class GetKeptSplits(PdService, Message, frozen=True, tag=Tag.GET_KEPT_SPLITS):
    """A request for the kept splits in the storage with `prefix`. The reply is `KeptSplits` or `Refused`.

    Routes show the same bounds to every user.
    """

    prefix: bytes
    permission: ClassVar[Permission] = "user"


class KeptSplits(Message, frozen=True, tag=Tag.KEPT_SPLITS):
    """Keys of the SQL key space, in ascending order."""

    keys: tuple[bytes, ...]


class SplitUnpublished(PdService, Message, frozen=True, tag=Tag.SPLIT_UNPUBLISHED):
    """A request for a kept split at a key of the SQL key space. The reply is `Done` or `Refused`.

    The key must lie in storage that has a lease, so a user who is no admin cannot split published data.
    """

    key: bytes
    permission: ClassVar[Permission] = "keys"

    def key_access(self) -> KeyAccess:
        """Return a write of the key, because only those who may load the storage may split it."""
        return KeyAccess(writes=((SQL_SPACE + self.key, None),))
