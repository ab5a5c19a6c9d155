"""The notation for the keys that a report shows."""

from collections.abc import Collection

from argosy.node.base.coroutine import Coro
from argosy.ranges.base.keys import SQL_SPACE
from argosy.ranges.routing.router import Router
from argosy.sql.storage.key_notation import SqlNotation, format_with_ids
from argosy.sql.storage.key_owners import find_owners
from argosy.txn.protocol.key_notation import KeyNotation


def read_notation(router: Router, keys: Collection[bytes]) -> Coro[KeyNotation]:
    """Return a notation that names the tables of these keys, as far as the catalog can be read."""
    if not any(each.startswith(SQL_SPACE) for each in keys):
        return KeyNotation()
    return SqlNotation((yield from find_owners(router, keys)))


def format_traced_key(range_key: bytes) -> str:
    """Name a key for a trace. A table has its ids, because a trace sends no requests of its own."""
    if range_key.startswith(SQL_SPACE):
        return format_with_ids(range_key)
    return KeyNotation().format(range_key)
