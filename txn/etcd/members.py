"""The URLs at which the nodes' gateways serve etcd's clients. Each is a system key, with its node's incarnation."""

from typing import Final

from argosy.node.base.codec import decode_plain, encode_plain
from argosy.node.base.coroutine import Coro
from argosy.ranges.base.keys import SYSTEM_SPACE
from argosy.txn.client.database import KvDatabase

URLS_START: Final = b"etcd/url/"
URLS_END: Final = b"etcd/url0"


def publish_url(database: KvDatabase, node: int, incarnation: int, url: str) -> Coro[None]:
    """Store a node's URL. Raises like a put."""
    yield from database.with_keyspace(SYSTEM_SPACE).put(URLS_START + b"%d" % node, encode_plain((incarnation, url)))


def read_urls(database: KvDatabase) -> Coro[dict[int, tuple[int, str]]]:
    """Return the incarnation and the URL that each node stored last."""
    rows = yield from database.with_keyspace(SYSTEM_SPACE).scan(URLS_START, URLS_END)
    return {int(key[len(URLS_START) :]): decode_plain(value) for key, value in rows}
