"""The adds to one key that an attempt has yet to commit (rules K6 and K8)."""

from typing import NamedTuple

from argosy.txn.protocol.counters import Addition


class PendingAdd(NamedTuple):
    """The combination of an attempt's adds to one key, with and without their bounds.

    They apply to the stored value. Adds to the attempt's own write are computed at once, and are pending only if
    that `own_value` has refused them. Once a put or a delete has replaced their sum, only the bounds still matter.
    """

    addition: Addition
    unbounded: Addition
    follows_own_write: bool = False
    own_value: bytes | None = None
    is_replaced: bool = False

    @property
    def can_be_sent(self) -> bool:
        """Whether the key's range can evaluate it."""
        return not (self.is_replaced or self.follows_own_write) and self.addition.is_valid()

    def then(self, later: Addition) -> "PendingAdd":
        """Return the combination with one more add."""
        return self._replace(addition=self.addition.then(later), unbounded=self.unbounded.then(Addition(later.amount)))

    def sum(self, range_key: bytes, stored: bytes | None) -> bytes:
        """Return the key's value after the adds. Raises NotACounter or OutOfBounds."""
        value = self.own_value if self.follows_own_write else stored
        return self.addition.require_sum(range_key[1:], value, self.unbounded)
