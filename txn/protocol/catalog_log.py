"""The change log of a SQL catalog (rule SC1), as both the nodes and the SQL engine read it."""

from collections.abc import Sequence
from typing import Final, NamedTuple

from argosy.node.base.codec import decode_plain_as
from argosy.node.base.errors import Malformed

LOG_SUFFIX: Final = b"\x01"  # The key of the log is that of the catalog version, followed by an encoded NULL.


class Change(NamedTuple):
    """A record of the log: the mirrored keys of `version` and `parent` are equal, except for `keys`."""

    version: bytes
    parent: bytes | None
    keys: tuple[bytes, ...]


def decode_log(stored: bytes | None) -> list[Change]:
    """Return the records, newest first. The log may lack any record, so one that cannot be decoded is empty."""
    try:
        return [] if stored is None else decode_plain_as(stored, list[Change])
    except Malformed:
        return []


def keys_between(log: Sequence[Change], one: bytes | None, other: bytes | None) -> list[bytes] | None:
    """Return the keys in which two versions can differ, or None if the log does not connect them."""
    for version, ancestor in ((one, other), (other, one)):
        keys: list[bytes] = []
        for change in log:
            if change.version == version:
                keys += change.keys
                version = change.parent
                if version == ancestor:
                    return keys
    return None
