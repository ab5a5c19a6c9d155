"""The leader of an election, which is the holder of a lock whose entries carry a value (rule D3)."""

from dataclasses import dataclass

from argosy.txn.client.database import KvDatabase
from argosy.txn.recipes.lock import ENTRY_HEADER
from argosy.txn.recipes.names import ELECTION, name_prefix
from argosy.txn.recipes.view import Observer, SpanView


@dataclass(frozen=True, slots=True)
class Leader:
    """The value with which a leader campaigned, and the fencing token of its term."""

    value: bytes
    token: int


def observe_leader(database: KvDatabase, name: str) -> Observer[Leader | None]:
    """Return the series of the leaders of an election, with None for a time without candidates."""
    return Observer(database, name_prefix(ELECTION, name), _oldest_candidate)


def _oldest_candidate(view: SpanView) -> Leader | None:
    if not view.rows:
        return None
    version, value = min([(version, value) for value, version in view.rows.values()])
    return Leader(value[ENTRY_HEADER.size :], version)
