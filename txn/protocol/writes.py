"""The fields of the commands that write for a transaction, for the code that evaluates them."""

from argosy.txn.protocol.counters import KeyAdds


class TxnWrite:
    """The base class of one-phase commits and prewrites."""

    __slots__ = ()
    txn_id: bytes
    start_ts: int
    priority: int
    min_commit_ts: int


class IntentWrite(TxnWrite):
    """The base class of prewrites. `Prewrite` describes the fields."""

    __slots__ = ()
    writes: tuple[tuple[bytes, bytes | None, bool], ...]
    primary: bytes
    write_keys: tuple[bytes, ...]
    reads_in_write_set: bool
    adds: KeyAdds
    keeps_leases: bool
    cbor_adds: tuple[int, ...]
