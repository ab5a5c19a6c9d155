"""Tests of what a leader tells about the client behind a write."""

from types import SimpleNamespace

from argosy.node.protocol.state_machine import Request
from argosy.ranges.base.keys import version_suffix
from argosy.ranges.base.messages import Intent
from argosy.ranges.state.mvcc import MvccStorage, _encode_intent
from argosy.txn.contention.messages import GetRival
from argosy.txn.contention.rivals import WATCH_SECONDS, Rivals
from argosy.txn.requests.write import OnePhaseCommit

KEY, TXN_ID = b"\x10key", bytes(range(16))


def test_only_its_own_user_sees_the_address_of_a_recent_writer():
    def find(user, start_ts):
        return rivals.find(SimpleNamespace(caller=SimpleNamespace(user=user)), GetRival(KEY, start_ts), mvcc).client

    access = SimpleNamespace(user_by_connection={7: SimpleNamespace(user="ann")}, peer_by_connection={7: "process 12"})
    store = SimpleNamespace(now=0.0, access=access)
    mvcc = MvccStorage(SimpleNamespace(rows=lambda *_, cut: [(version_suffix(20), b"\x00" + TXN_ID)]))
    rivals = Rivals(store)
    assert find("ann", 10) == ""
    access.on_client_requests([Request(7, 1, 1, 1, b"", OnePhaseCommit(TXN_ID, 1, 1, 1, (), (), ((KEY, b""),)), 0.0)])
    assert find("ann", 10) == "process 12 of user ann"
    assert find("bob", 10) == "a client of user ann"
    assert find("ann", 20) == ""
    mvcc.view.get = lambda *_, cut: _encode_intent(Intent(KEY, TXN_ID, 30, 30, 30, KEY, (), False), b"")
    mvcc.note_commit_bound(TXN_ID, (30, True))
    assert find("ann", 20) == "process 12 of user ann"
    store.now += 2 * WATCH_SECONDS
    access.on_client_requests([])
    assert access.on_client_requests is None
