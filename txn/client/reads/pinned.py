"""A key that rarely changes, and whose value most snapshots therefore know without a request (rule R5)."""

from typing import Final

from argosy.node.base.coroutine import Coro
from argosy.ranges.base.config import PIN_TIMESTAMPS
from argosy.ranges.base.timestamp import TIMESTAMP_STEP
from argosy.txn.client.attempt.state import TxnState
from argosy.txn.client.database import KvDatabase
from argosy.txn.protocol.replies import BelowSafePoint
from argosy.txn.requests.pin import Pin, PinKey
lazy from argosy.txn.client.errors import read_error

RENEWAL_MARGIN: Final = PIN_TIMESTAMPS // 4 * TIMESTAMP_STEP  # for the timestamps that other clients have taken


class PinnedKey:
    """The newest pin that a client has on a range key."""

    def __init__(self, database: KvDatabase, key: bytes) -> None:
        self.key = key
        self._database = database
        self._pin = Pin(0, None, 0, 0)

    @property
    def current(self) -> Pin | None:
        """The pin, if it will probably cover the next snapshot. The caller must compare that with its `until_ts`."""
        pin = self._pin
        return pin if self._database.router.latest_ts + RENEWAL_MARGIN < pin.until_ts else None

    def read(self, state: TxnState) -> Coro[bytes | None]:
        """Return the committed value at a transaction's snapshot, and add the key to its read set.

        Raises Aborted or Unavailable.
        """
        if state.before_snapshot is not None or self.current is not None:
            yield from state.ensure_start_ts()
        if self._pin.since_ts <= state.start_ts <= self._pin.until_ts and state.start_ts:
            value = self._pin.value
        else:
            value = yield from self._renew(state)
        state.reads.add_key(self.key)
        return value

    def _renew(self, state: TxnState) -> Coro[bytes | None]:
        while True:
            read_ts = state.start_ts
            result = yield from self._database.router.call(self.key, PinKey(self.key, read_ts), state.timeout)
            pin = result.reply
            if type(pin) is Pin:
                if pin.until_ts > self._pin.until_ts:
                    self._pin = pin
                if state.accept_read_ts(pin.read_ts):
                    return pin.value
            elif type(pin) is not BelowSafePoint:
                raise read_error(result)
            elif read_ts:
                raise state.too_old()
