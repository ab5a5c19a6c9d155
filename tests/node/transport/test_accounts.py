"""The lookup of the account behind a loopback connection."""

import os
import socket
import sys
from contextlib import contextmanager, nullcontext

import pytest

from argosy.node.base.errors import NodeError
from argosy.node.transport import accounts
from argosy.node.transport.accounts import account_ids, account_refusal

pytestmark = pytest.mark.skipif(sys.platform != "linux", reason="only Linux reports the owner of a socket")
STRANGER = 61_002


@contextmanager
def connection(listen="127.0.0.1", dial="127.0.0.1"):
    family = socket.AF_INET6 if ":" in listen else socket.AF_INET
    try:
        listener = socket.create_server((listen, 0), family=family, dualstack_ipv6=listen.startswith("::ffff"))
    except OSError, ValueError:
        pytest.skip("this machine has no IPv6")
    with (
        listener,
        socket.create_connection((dial, listener.getsockname()[1])) as client,
        listener.accept()[0] as server,
    ):
        yield client, server


@pytest.mark.parametrize(
    "hosts",
    [("127.0.0.1", "127.0.0.1"), ("::1", "::1"), ("::ffff:127.0.0.1", "127.0.0.1"), ("127.0.0.1", "::ffff:127.0.0.1")],
)
def test_only_the_own_and_the_allowed_accounts_are_admitted(hosts):
    with connection(*hosts) as (client, server):
        assert account_refusal(server, ()) == account_refusal(client, ()) == ""
        client.shutdown(socket.SHUT_WR)
        assert account_refusal(server, ()) == ""
        if os.geteuid() == 0:
            os.fchown(client.fileno(), STRANGER, -1)
            assert f"--allow-user {STRANGER}" in account_refusal(server, account_ids(["root"]))
            assert (
                account_refusal(server, account_ids([str(STRANGER)])) == account_refusal(server, account_ids("*")) == ""
            )


def test_peer_that_has_closed_its_socket_is_refused():
    with connection() as (client, server):
        client.close()
        assert "cannot tell which account" in account_refusal(server, ())


def test_peer_is_refused_if_the_kernel_does_not_answer(monkeypatch):
    monkeypatch.setattr(accounts, "_NETLINK_SOCK_DIAG", 255)
    with connection() as (_, server):
        assert "--allow-user '*'" in account_refusal(server, ())


@pytest.mark.parametrize(("uid_map", "is_refused"), [("  0 0 4294967295\n", False), ("65534 1000 1\n", True)])
def test_overflow_id_is_no_account_in_a_user_namespace(monkeypatch, tmp_path, uid_map, is_refused):
    for name, text in (("_OVERFLOW_UID", str(os.geteuid())), ("_UID_MAP", uid_map)):
        (tmp_path / name).write_text(text)
        monkeypatch.setattr(accounts, name, tmp_path / name)
    with connection() as (_, server):
        assert ("user namespace" in account_refusal(server, [os.geteuid()])) == is_refused
    accounts.require_own_account(account_ids("*"))
    with pytest.raises(NodeError, match="another id") if is_refused else nullcontext():
        accounts.require_own_account(())


def test_unknown_account_name_is_refused():
    with pytest.raises(NodeError, match="no account 'no such name'"):
        account_ids(["no such name"])
