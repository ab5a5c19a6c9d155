"""The clients behind the writes on a node that has contention, for the messages of conflicts.

A version holds the id of its transaction, and all ids of a client start alike.
"""

from typing import Final, NamedTuple

from argosy.node.base.permissions import DIRECTORY_OWNER
from argosy.node.protocol.state_machine import Request
from argosy.node.raftstore.store import Store
from argosy.ranges.base.keys import encode_key
from argosy.ranges.base.timestamp import TIMESTAMP_MAX
from argosy.ranges.state.mvcc import MvccStorage
from argosy.ranges.state.version_rows import VERSION_TXN_ID
from argosy.txn.contention.messages import GetRival, RivalResponse
from argosy.txn.protocol.commit_request import CommitRequest
from argosy.txn.requests.conditional import ConditionalCommand
from argosy.txn.requests.locked_commit import LockedCommit
from argosy.txn.requests.put import Put
from argosy.txn.requests.write import OnePhaseCommit

CLIENT_ID_BYTES: Final = 10  # of `TxnIdGenerator`
CLIENTS_MAX: Final = 1_024
WATCH_SECONDS: Final = 10.0
_OWN_WRITES: Final = Put, ConditionalCommand, OnePhaseCommit, CommitRequest


class _Client(NamedTuple):
    peer: str
    user: str


class Rivals:
    """The clients that have written through this node while it was watching."""

    def __init__(self, store: Store) -> None:
        self._store = store
        self._clients: dict[bytes, _Client] = {}
        self._watch_until = 0.0

    def watch(self) -> None:
        """Note the senders of writes for a while, because a transaction has had a conflict."""
        self._watch_until = self._store.now + WATCH_SECONDS
        self._store.access.on_client_requests = self._note

    def _note(self, requests: list[Request]) -> None:
        access = self._store.access
        if self._store.now > self._watch_until:
            access.on_client_requests = None
        for request in requests:
            message = request.message.commit if isinstance(request.message, LockedCommit) else request.message
            if isinstance(message, _OWN_WRITES) and message.txn_id[:CLIENT_ID_BYTES] not in self._clients:
                sender = access.user_by_connection.get(request.conn_id)
                user = "" if sender is None or sender.user == DIRECTORY_OWNER else sender.user
                peer = access.peer_by_connection.get(request.conn_id, "")
                self._clients[message.txn_id[:CLIENT_ID_BYTES]] = _Client(peer, user)
                if len(self._clients) > CLIENTS_MAX:
                    del self._clients[next(iter(self._clients))]

    def find(self, request: Request, query: GetRival, mvcc: MvccStorage) -> RivalResponse:
        """Name the client of a key's newest version. Under access control, only its own user sees where."""
        self.watch()
        txn_id = b""
        newest = next(mvcc.history(encode_key(query.key), TIMESTAMP_MAX, query.start_ts, cut=True), None)
        if newest is not None:
            txn_id = newest[1][VERSION_TXN_ID]
        peer, user = self._clients.get(txn_id[:CLIENT_ID_BYTES], _Client("", ""))
        if request.caller is not None and request.caller.user != user:
            peer = "a client" if user else ""
        return RivalResponse(f"{peer} of user {user}" if user else peer)
