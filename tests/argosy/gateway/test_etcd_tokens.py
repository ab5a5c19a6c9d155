"""Tokens of the etcd gateway."""

from types import SimpleNamespace

import pytest

from argosy.gateway.etcd import accounts
from argosy.gateway.etcd.accounts import TOKEN_IDLE_SECONDS, Accounts, make_token, read_token
from argosy.gateway.rpc.exchange import Peer
from argosy.gateway.rpc.status import RpcError
from argosy.ranges.placement.protocol.access import AccessRules, User
from argosy.txn.access.passwords import derive_keys, derive_verifier
from argosy.txn.client.connection.client import Client
from argosy.txn.client.database import KvDatabase

VERIFIER = derive_verifier(b"secret", b"salt", 1)
ADA = User("ada", 1, (), VERIFIER.to_text())
RULES = AccessRules(1, True, (ADA,), 1)
TOKEN = make_token(ADA, derive_keys(b"secret", b"salt", 1)[0], b"cluster", 1000).encode()


def test_a_token_is_bound_to_its_cluster_user_password_and_expiry():
    assert read_token(TOKEN, RULES, b"cluster") == (ADA, 1000)
    assert read_token(TOKEN, RULES, b"another") is None
    for user in (User("ada", 2, (), ADA.verifier), User("ada", 1, (), derive_verifier(b"new", b"salt", 1).to_text())):
        assert read_token(TOKEN, AccessRules(2, True, (user,), 2), b"cluster") is None
    from_verifier = make_token(ADA, VERIFIER.stored_key, b"cluster", 1000).encode()
    for token in (TOKEN.replace(b":1000:", b":9000:"), TOKEN[:-2], from_verifier, b"\xff", b"ada::"):
        assert read_token(token, RULES, b"cluster") is None


def test_an_expired_token_lasts_only_where_it_stays_in_use(monkeypatch):
    def gateway_accounts():
        database = KvDatabase(Client([], lambda: 0.5, b"cluster").router)
        return Accounts(SimpleNamespace(database=database, spawn=None, log=SimpleNamespace(info=None)))

    def identify(gateway, now):
        monkeypatch.setattr(accounts, "wall_time", lambda: now)
        call = SimpleNamespace(peer=Peer("host"), exchange=SimpleNamespace(headers={b"token": TOKEN}))
        return gateway.identify(call, RULES).user

    first = gateway_accounts()
    assert [identify(first, now) for now in (900, 1100, 1300)] == ["ada"] * 3
    for gateway, now in ((gateway_accounts(), 1300), (first, 1301 + TOKEN_IDLE_SECONDS)):
        with pytest.raises(RpcError, match="invalid auth token"):
            identify(gateway, now)
