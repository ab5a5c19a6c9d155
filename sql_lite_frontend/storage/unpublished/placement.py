"""The wait for unpublished storage to reach the nodes that a placement rule requires (rule RF4)."""

import logging
from collections.abc import Callable, Mapping
from typing import Final, NamedTuple

from argosy.node.base.coroutine import Coro, Sleep
from argosy.sql.storage.descriptors import Table
from argosy.sql.storage.privileges import database_id_of
from argosy.txn.client.transaction import KvTransaction
from argosy.txn.protocol.errors import Unavailable
lazy from argosy.txn.placement.messages import GetStoragePlacement, StoragePlacement

POLL_SECONDS: Final = 0.05
WAIT_SECONDS_MAX: Final = 30.0  # A rule that cannot be met must not prevent schema changes.


class Placement(NamedTuple):
    """The placement driver's report on some storage of a table."""

    is_pinned: bool = False  # whether the table's rule requires labels
    is_outside: bool = False
    will_move: bool = False
    is_stranded: bool = False  # whether a node must first recover or be added


def find_placement(transaction: KvTransaction, table: Table, prefix: bytes) -> Coro[Placement]:
    """Return the placement of the storage with `prefix`, which is to belong to `table`. Raises Unavailable."""
    database = transaction.database
    request = GetStoragePlacement(database_id_of(transaction), table.id, prefix)
    reply = yield from database.router.call_pd(request, database.timeout)
    if not isinstance(reply, StoragePlacement):
        raise Unavailable("the placement driver did not say where a table must lie; retry the transaction")
    return Placement(
        is_pinned=reply.is_pinned or reply.is_outside,
        is_outside=reply.is_outside or reply.is_stranded,
        will_move=reply.is_outside,
        is_stranded=reply.is_stranded,
    )


def is_pinned(transaction: KvTransaction, table: Table) -> Coro[bool]:
    """Return whether a table's rule requires labels. Its keys must then not commit with the catalog (rule RF6)."""
    return (yield from find_placement(transaction, table, table.prefix)).is_pinned


def wait_until_placed(
    transaction: KvTransaction, tables: Mapping[bytes, Table], warn: Callable[[str], None], has_rows: bool
) -> Coro[None]:
    """Give the cluster time to move the empty ranges of leased prefixes, and warn of those that stay outside."""
    now = transaction.database.router.now
    deadline = now() + WAIT_SECONDS_MAX
    for prefix, table in tables.items():
        while (placement := (yield from find_placement(transaction, table, prefix))).will_move and now() < deadline:
            if placement.is_stranded and not has_rows:
                break
            transaction.state.activity.note()
            yield Sleep(POLL_SECONDS)
        if placement.is_outside:
            message = (
                f"rows of table {table.name!r} are written outside its placement rule, because its new range has not "
                "reached the required nodes; `argosy placement list` shows the reason"
            )
            logging.getLogger("argosy").warning("%s", message)
            warn(message)
