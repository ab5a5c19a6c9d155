"""The state that the recipes of one client share, and the generation of unique ids."""

from typing import Any, Final

from argosy.node.base.coroutine import Coro
from argosy.node.base.errors import PermissionDenied
from argosy.ranges.base.keys import COORDINATION_SPACE
from argosy.ranges.base.timestamp import LOGICAL_BITS
from argosy.txn.client.database import KvDatabase
from argosy.txn.client.timestamps import fresh_timestamp
from argosy.txn.protocol.errors import Aborted, OutcomeUnknown, Unavailable

# The failures after which the same operation may succeed a moment later.
TRANSIENT_ERRORS: Final = (Aborted, OutcomeUnknown, Unavailable)
RETRY_SECONDS: Final = 0.2  # the pause after such a failure


class RecipeClient:
    """A client's random id, the keys that its entries occupy, and its copies of queues. Only coroutines may use it."""

    def __init__(self, database: KvDatabase) -> None:
        rng = database.router.rng
        self.backlogs: dict[bytes, Any] = {}  # the `Backlog` of each queue in use, by prefix
        self._id = b"%010x%010x" % (int(rng() * (1 << 40)), int(rng() * (1 << 40)))
        self._reserved: set[bytes] = set()
        self._serial = 0

    def reserve_key(self, prefix: bytes) -> bytes:
        """Return the first key under `prefix` that no entry of this client uses.

        Keys are reused because every deleted key slows the scans of its prefix until it is garbage collected.
        """
        slot = 0
        while (key := b"%b%b-%d" % (prefix, self._id, slot)) in self._reserved:
            slot += 1
        self._reserved.add(key)
        return key

    def free_key(self, key: bytes) -> None:
        """Allow the reuse of a key. No earlier request may still be able to change it."""
        self._reserved.discard(key)

    def next_serial(self, at_least: int = 0) -> int:
        """Return a number above all that this method has returned."""
        self._serial = max(self._serial + 1, at_least)
        return self._serial


def recipe_client(database: KvDatabase) -> RecipeClient:
    """Return the state of the client that `database` belongs to."""
    client = database.context.recipes
    if not isinstance(client, RecipeClient):
        client = database.context.recipes = RecipeClient(database)
    return client


def in_coordination_space(database: KvDatabase) -> KvDatabase:
    """Return a copy of `database` that operates on the keys of the recipes."""
    return database.with_keyspace(COORDINATION_SPACE)


def next_id(database: KvDatabase) -> Coro[int]:
    """Return a number above all that any client got before this call began (rule D6). Raises Unavailable."""
    if database.context.read_only_ts:  # The reservation of timestamps is not stored, so the next open repeats them.
        raise PermissionDenied("the database is open read-only; open it without that option to get unique ids")
    timestamp = yield from fresh_timestamp(database.router, database.timeout)
    return timestamp >> LOGICAL_BITS
