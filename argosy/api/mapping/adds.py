"""The additions to the items of mappings, whose errors name the item as a program knows it."""

from argosy.node.base.coroutine import Coro
from argosy.ranges.base.keys import USER_SPACE
from argosy.txn.client.context import CommitGuard
from argosy.txn.client.transaction import KvTransaction
from argosy.txn.protocol.counters import Addition, CborAddition
from argosy.txn.protocol.key_notation import KeyNotation


class JsonItemAddition(Addition):
    """An addition to an integer in JSON, which is in decimal like a plain counter."""

    def describe(self, key: bytes) -> str:
        """Name the item."""
        return KeyNotation().format(USER_SPACE + key)


class CborItemAddition(CborAddition):
    """An addition to an integer in CBOR."""

    def describe(self, key: bytes) -> str:
        """Name the item."""
        return KeyNotation().format(USER_SPACE + key)


class RefusedAdd(CommitGuard):
    """The refusal of an add that has locked its item. The commit raises it, as it does for any other add."""

    def __init__(self, addition: Addition, key: bytes, value: bytes) -> None:
        self._addition, self._key, self._value = addition, key, value

    def verify(self, transaction: KvTransaction) -> Coro[None]:
        """Raise NotACounter or OutOfBounds."""
        raise self._addition.refusal(self._key, self._value)

    def explain_abort(self, fresh: KvTransaction) -> Coro[None]:
        """Do nothing, because this condition never causes an abort."""
        yield from ()
