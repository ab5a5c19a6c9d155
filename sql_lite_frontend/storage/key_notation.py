"""The notation of the keys of tables, such as `sql:shop.orders@by_day#3('2027-01-02', 7)`.

docs/reference/commands.md describes it.
"""

import re
from collections.abc import Iterable
from contextlib import suppress

from argosy.ranges.base.keys import BUCKET_BYTES, BUCKET_TAG, SQL_SPACE
from argosy.ranges.base.sql_layout import encode_ids
from argosy.sql.storage.key_owners import KeyOwner
from argosy.sql.storage.key_values import KeyColumn, decode_values, key_columns, parse_values
from argosy.txn.protocol.errors import BadInput
from argosy.txn.protocol.key_notation import TAIL, KeyNotation, format_tail, leading_ids, space_of

_KEY = re.compile(rf'sql:(?P<label>(?:"[^"]*"|[\w.@])+)(?:#(?P<bucket>\d{{1,3}}))?(?:\((?P<values>.+)\))?{TAIL}')
_IDS = re.compile(r"\d{1,20}@\d{0,20}")


class SqlNotation(KeyNotation):
    """The notation of all keys. A table that is not among the `owners` is written with its ids."""

    def __init__(self, owners: Iterable[KeyOwner] = ()) -> None:
        self._by_prefix = {each.prefix: each for each in owners}
        self._prefixes = {each.label: prefix for prefix, each in self._by_prefix.items()}
        for label, prefix in list(self._prefixes.items()):
            if (owner := self._by_prefix[prefix]).source.is_primary:
                self._prefixes[f"{label}@"] = owner.table_prefix  # Placement rules split there.
        self._labels = {prefix: label for label, prefix in self._prefixes.items() if label.isprintable()}

    def owner_of(self, key: bytes) -> KeyOwner | None:
        """Return the index that holds a range key, if it is known."""
        return self._by_prefix.get(SQL_SPACE + encode_ids(*leading_ids(key)))

    def format(self, key: bytes) -> str:
        """Return a printable text for a range key."""
        ids = leading_ids(key)
        if not ids:
            return super().format(key)
        prefix = SQL_SPACE + encode_ids(*ids)
        rest = key.removeprefix(prefix)
        bucket = rest[1] if rest.startswith(BUCKET_TAG) and len(rest) >= BUCKET_BYTES else None
        label = self._labels.get(prefix) or f"{ids[0]}@{ids[1] if ids[1:] else ''}"
        with suppress(BadInput):
            columns = self._columns(label, bucket)
            values, rest = decode_values(rest if bucket is None else rest[BUCKET_BYTES:], columns)
            label += "" if bucket is None else f"#{bucket}"
            label += f"({', '.join(each.text for each in values)})" if values else ""
        return f"sql:{label}{format_tail(rest)}"

    def parse(self, text: str) -> bytes:
        """Return the range key for a text. Raises BadInput."""
        if space_of(text) != "sql" or text.startswith("sql:0x") or text == "sql:":
            return super().parse(text)
        parts = _KEY.fullmatch(text)
        if parts is None or not (_IDS.fullmatch(parts["label"]) or parts["label"] in self._prefixes):
            raise BadInput(f"{text} names no table or index; write it like sql:argosy.orders(7), or use --table")
        label = parts["label"]
        key = self._prefixes.get(label) or SQL_SPACE + encode_ids(*map(int, label.rstrip("@").split("@")))
        bucket = int(parts["bucket"]) if parts["bucket"] else None
        if parts["bucket"] or parts["values"]:
            columns = self._columns(label, bucket)
            key += b"" if bucket is None else BUCKET_TAG + bytes((bucket,))
            key += parse_values(parts["values"] or "", columns)
        return key + bytes.fromhex(parts["tail"] or "")

    def _columns(self, label: str, bucket: int | None) -> list[KeyColumn] | None:
        """Return the columns of a named index. Raises BadInput unless it has rows in such a bucket."""
        owner = self._by_prefix.get(self._prefixes.get(label, b""))
        if bucket is not None and bucket >= (256 if owner is None else owner.source.bucket_count):
            raise BadInput(f"{label} has no bucket {bucket}")
        if owner is None:
            return [] if label in self._prefixes else None
        if bucket is None and owner.source.bucket_count:
            raise BadInput(f"{label} is hash-sharded; leave out the values, or name a bucket as in sql:{label}#0(7)")
        return key_columns(owner.table, owner.source)


def format_with_ids(key: bytes) -> str:
    """Format a range key without the catalog."""
    return SqlNotation().format(key)
