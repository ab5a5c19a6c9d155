"""The notation for the keys that a report shows. The SQL engine is loaded only if one of them needs it."""

from collections.abc import Collection

from argosy.node.base.coroutine import Coro
from argosy.ranges.base.keys import SQL_SPACE
from argosy.ranges.routing.router import Router
from argosy.txn.protocol.key_notation import KeyNotation
lazy from argosy.sql.storage.key_notation import SqlNotation
lazy from argosy.sql.storage.key_owners import find_owners


def read_notation(router: Router, keys: Collection[bytes]) -> Coro[KeyNotation]:
    """Return a notation that names the tables of these keys, as far as the catalog can be read."""
    if not any(each.startswith(SQL_SPACE) for each in keys):
        return KeyNotation()
    return SqlNotation((yield from find_owners(router, keys)))
