"""Keyspace prefixes, and the size limits of keys and values."""

from collections.abc import Collection, Iterable

from argosy.ranges.base.config import KEY_BYTES_MAX, VALUE_BYTES_MAX
from argosy.txn.protocol.errors import BadInput, BadType


class Keyspace:
    """A keyspace, which maps a caller's key to a range key by adding a one-byte prefix."""

    __slots__ = ("end", "prefix")

    def __init__(self, prefix: bytes) -> None:
        self.prefix = prefix
        self.end = bytes((prefix[0] + 1,))

    def range_key(self, key: bytes) -> bytes:
        """Validate a key and return its range key. Raises BadInput."""
        if type(key) is not bytes:
            raise BadType(f"a key must be bytes, not {type(key).__name__}")
        if len(key) > KEY_BYTES_MAX:
            raise BadInput(f"key too long: {len(key)} bytes (the limit is {KEY_BYTES_MAX})")
        return self.prefix + key

    def range_keys(self, keys: Collection[bytes]) -> list[bytes]:
        """Return the result of `range_key` for each key."""
        if set(map(type, keys)) == {bytes} and max(map(len, keys)) <= KEY_BYTES_MAX:
            return list(map(self.prefix.__add__, keys))
        return [self.range_key(key) for key in keys]

    def range_bound(self, key: bytes | None) -> bytes:
        """Return the range key for a span's start or end. None stands for the end of the keyspace."""
        if key is None:
            return self.end
        return self.range_key(key[:-1]) + b"\x00" if key[-1:] == b"\x00" else self.range_key(key)


class RedirectingKeyspace(Keyspace):
    """A keyspace that stores the keys with the prefix `moved` behind `target`, unless they have an `exempt` prefix.

    Scans and errors give keys as they are stored. `target` is exempt, so those keys can be passed in again. A span must
    not have both moved and other keys.
    """

    __slots__ = ("_exempt", "_moved", "_target")

    def __init__(self, prefix: bytes, moved: bytes, exempt: tuple[bytes, ...], target: bytes) -> None:
        assert target.startswith(exempt), "a stored key must not be moved again"
        super().__init__(prefix)
        self._moved, self._exempt, self._target = moved, exempt, target

    def range_key(self, key: bytes) -> bytes:
        """Validate a key and return its range key. Raises BadInput."""
        is_moved = key.startswith(self._moved) and not key.startswith(self._exempt)
        return super().range_key(self._target + key if is_moved else key)

    def range_keys(self, keys: Collection[bytes]) -> list[bytes]:
        """Return the result of `range_key` for each key."""
        return [self.range_key(key) for key in keys]


def check_value(value: bytes) -> None:
    """Raise BadInput unless `value` is bytes within the size limit."""
    if type(value) is not bytes:
        raise BadType(f"a value must be bytes, not {type(value).__name__}")
    if len(value) > VALUE_BYTES_MAX:
        raise BadInput(f"value too large: {len(value)} bytes (the limit is {VALUE_BYTES_MAX})")


def checked_size(values: Iterable[bytes | None]) -> int:
    """Return the total size of some writes' values, where None is a delete. Raises like `check_value`."""
    size = 0
    for value in values:
        if value is not None:
            if type(value) is not bytes or len(value) > VALUE_BYTES_MAX:
                check_value(value)
            size += len(value)
    return size
