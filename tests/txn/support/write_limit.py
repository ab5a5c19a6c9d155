"""A low limit on the writes of a transaction."""

import pytest

from argosy.txn.client.database import KvDatabase
from argosy.txn.client.spill import writes


def limit_writes(monkeypatch: pytest.MonkeyPatch, database: KvDatabase, keys: int) -> None:
    """Make the transactions of `database` refuse more than `keys` writes. Each write spills, which checks the limit."""
    monkeypatch.setattr(database, "limits", database.limits._replace(size=0))
    monkeypatch.setattr(writes, "LARGE_TRANSACTION_KEYS_MAX", keys)
