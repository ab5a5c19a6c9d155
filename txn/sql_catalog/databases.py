"""The ids and names of the SQL databases. sql_lite_frontend/storage/databases.py writes their rows."""

from contextlib import suppress
from typing import Final

from argosy.node.base.codec import decode_plain
from argosy.node.base.coroutine import Coro
from argosy.node.base.errors import Malformed
from argosy.ranges.base.sql_layout import DEFAULT_DATABASE_ID, CatalogPart, part_key
from argosy.txn.client.transaction import KvTransaction
from argosy.txn.protocol.drop_markers import PREFIX_END

_DATABASE_NAMES: Final = part_key(CatalogPart.DATABASE_NAMES)


def database_names(snapshot: KvTransaction) -> Coro[dict[int, str]]:
    """Return all databases by id. Any user with a cluster-wide role can write these rows, so they are checked."""
    names = {DEFAULT_DATABASE_ID: "argosy"}
    for _, stored in (yield from snapshot.scan(_DATABASE_NAMES, _DATABASE_NAMES + PREFIX_END)):
        with suppress(Malformed):
            match decode_plain(stored):
                case [name, int(database_id), *_] if 0 < database_id < 1 << 63:
                    names[database_id] = str(name)[:63]
    return names
