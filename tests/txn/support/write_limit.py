"""A low limit on the writes of a transaction."""

import pytest

from argosy.txn.client.database import KvDatabase
from argosy.txn.client.spill import writes
from argosy.txn.client.transaction import KvTransaction


def limit_writes(monkeypatch: pytest.MonkeyPatch, database: KvDatabase, keys: int, *begun: KvTransaction) -> None:
    """Make the transactions of `database` refuse more than `keys` writes. Each write spills, which checks the limit.

    Of the transactions that have already begun, only those in `begun` are limited.
    """
    monkeypatch.setattr(database, "limits", database.limits._replace(size=0))
    for transaction in begun:
        monkeypatch.setattr(transaction.state.writes, "_limits", database.limits)
    monkeypatch.setattr(writes, "LARGE_TRANSACTION_KEYS_MAX", keys)
