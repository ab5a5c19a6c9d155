"""TLS, client certificates, passwords and tokens of the etcd gateway."""

import shutil
import ssl

import pytest

from argosy.bench.harness.cluster import wait_for
from argosy.bench.harness.processes import free_ports
from tests.live.etcd.clients_support import failure
from tests.live.etcd.cluster import EtcdCluster, Etcdctl, require_program
from tests.live.etcd.grpc_client import GrpcClient, GrpcError
from tests.live.gateway_support import cli

DENIED = (7, "etcdserver: permission denied")
INVALID_TOKEN = (16, "etcdserver: invalid auth token")


def status(client, method, **fields):
    try:
        client.call(method, **fields)
    except GrpcError as error:
        return error.args[0]
    return 0


def test_certificates_passwords_and_tokens(tmp_path):
    authority, node, shop = (tmp_path / name for name in ("authority", "node", "shop"))
    cli("cert", "ca", authority)
    cli("cert", "node", node, "--authority", authority, "--host", "127.0.0.1")
    cli("cert", "client", shop, "--authority", authority, "--user", "shop")
    anonymous, certified = (ssl.create_default_context(cafile=authority / "ca.crt") for _ in range(2))
    certified.load_cert_chain(shop / "client.crt", shop / "client.key")

    with EtcdCluster() as cluster:
        cluster.addresses.append(f"127.0.0.1:{free_ports(1)[0]}")
        cluster.processes.append(cluster._spawn(1, [f"--tls-dir={node}"]))
        wait_for("the gateway", lambda: cluster.gateway_pids(1))
        port, data = cluster.ports[1], f"--data={cluster.directory / 'n1'}"
        with GrpcClient(port, anonymous) as guest, GrpcClient(port, certified) as client:
            wait_for("the first write", lambda: status(client, "Put", key=b"secret") == 0)
            assert "needs a certificate" in failure(guest.call, "Range", key=b"secret")[1]
            assert guest.call("MemberList").members[0].clientURLs == [f"https://127.0.0.1:{port}"]
            watch = client.open("Watch")
            watch.send(create_request={"key": b"secret"})
            assert not watch.receive().canceled

            cli("auth", "user", "add", "root", "--role=admin", data)
            cli("auth", "user", "add", "shop", "--role=write", "--prefix=shop/", "--password-stdin", data, stdin="one")
            cli("auth", "enable", data)
            assert failure(watch.receive)[0] == 14
            wait_for("the rules", lambda: status(client, "Range", key=b"secret") == DENIED[0])
            client.call("Put", key=b"shop/a", value=b"1", lease=client.call("LeaseGrant", TTL=600).ID)
            assert failure(guest.call, "Range", key=b"shop/a") == (3, "etcdserver: user name is empty")
            check_etcdctl(cluster, authority, shop)
            check_tokens(guest, data)
            check_removed_authority(client, guest, node)
        assert "unexpected" not in cluster.log(1)
    require_program("etcdctl")  # Without it, a part was left out.


def check_removed_authority(client, guest, node):
    """The client with a certificate loses its connection, and the one without a certificate keeps it."""
    successor = node.with_name("successor")
    cli("cert", "ca", successor)
    watch = client.open("Watch")
    watch.send(create_request={"key": b"shop/quiet"})
    assert not watch.receive().canceled
    shutil.copy(successor / "ca.crt", node)
    cli("cert", "node", node, "--authority", successor)
    with pytest.raises(ConnectionError):
        watch.receive()
    guest.metadata.clear()
    assert guest.call("MemberList").members


def check_etcdctl(cluster, authority, shop):
    if shutil.which("etcdctl") is None:
        return
    ctl = Etcdctl([f"https://{each}" for each in cluster.endpoints], f"--cacert={authority / 'ca.crt'}")
    assert ctl("get", "shop/a", f"--cert={shop / 'client.crt'}", f"--key={shop / 'client.key'}") == "shop/a\n1\n"
    assert ctl("lock", "shop/lock", "echo", "held", "--user=shop:one") == "held\n"
    assert DENIED[1] in ctl("put", "secret", "x", "--user=shop:one", fails=True)


def check_tokens(guest, data):
    wrong = (3, "etcdserver: authentication failed, invalid user ID or password")
    assert failure(guest.call, "Authenticate", name="shop", password="two") == wrong
    assert failure(guest.call, "Authenticate", name="root") == wrong
    guest.metadata["token"] = token = guest.call("Authenticate", name="shop", password="one").token
    assert guest.call("Range", key=b"shop/a").count == 1 and guest.call("AuthStatus").enabled
    assert guest.call("Range", key=b"shop/", range_end=b"shop0", keys_only=True).count == 1
    assert failure(guest.call, "Range", key=b"s", range_end=b"t", keys_only=True) == DENIED
    assert failure(guest.call, "Put", key=b"secret") == failure(guest.call, "Lock", name=b"secret") == DENIED
    watch = guest.open("Watch")
    watch.send(create_request={"key": b"secret"})
    refusal = next(each for each in iter(watch.receive, None) if each.canceled or each.events)
    assert refusal.cancel_reason == f"rpc error: code = PermissionDenied desc = {DENIED[1]}"

    guest.metadata["token"] = token.replace("shop", "root")
    assert failure(guest.call, "Range", key=b"secret") == INVALID_TOKEN
    guest.metadata["token"] = token
    cli("auth", "user", "password", "shop", "--password-stdin", data, stdin="two")
    assert failure(watch.receive) == failure(guest.call, "Range", key=b"shop/a") == INVALID_TOKEN
    wait_for("the throttle", lambda: status(guest, "Authenticate", name="shop", password="one") == 8)
