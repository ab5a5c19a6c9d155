"""An earlier state of a transaction's read set."""

from argosy.node.base.codec import FastStruct
from argosy.node.base.spans import Span
from argosy.txn.client.spill.reads import KeySpans


class ReadPosition(FastStruct):
    """The containers of a read set and their lengths. A container only grows, or else is replaced by a new one."""

    keys: dict[bytes, None]
    key_count: int
    spans: list[Span]
    span_count: int
    key_spans: tuple[KeySpans, ...]
    scanned_rows: int
