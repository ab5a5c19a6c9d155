"""etcd's clients against three nodes."""

import gzip
import json
import os
import signal
import subprocess
import sys
import time
from base64 import b64encode
from contextlib import closing
from http.client import HTTPConnection

import pytest

from argosy.bench.harness.cluster import START_SECONDS_MAX, wait_for
from argosy.gateway.etcd.schema import pb
from argosy.gateway.etcd.watches import STALL_SECONDS
from tests.conftest import ROOT
from tests.live.etcd.clients_support import failure
from tests.live.etcd.cluster import Etcdctl, require_program
from tests.live.etcd.grpc_client import GrpcClient, frame


def lines(process, count):
    return [process.stdout.readline().strip() for _ in range(count)]


def test_etcdctl_commands_work_against_three_nodes(etcd_cluster):
    require_program("etcdctl")
    ctl = Etcdctl(etcd_cluster.endpoints)
    assert [each["clientURLs"] for each in ctl.json("member", "list")["members"]] == [
        [f"http://127.0.0.1:{etcd_cluster.ports[etcd_cluster.slot_of(node)]}"] for node in (1, 2, 3)
    ]
    assert [each["health"] for each in ctl.json("endpoint", "health", "--cluster")] == [True] * 3
    assert {each["Status"]["leader"] for each in ctl.json("endpoint", "status")} <= {1, 2, 3}

    first = ctl.json("put", "ctl/a", "1")["header"]["revision"]
    with ctl.start("watch", "ctl/", "--prefix", f"--rev={first}") as watch:
        assert ctl("txn", stdin='value("ctl/a") = "1"\n\nput ctl/b 2\nget ctl/a\n\n\n').split() == [
            *("SUCCESS", "OK", "ctl/a", "1")
        ]
        assert ctl("get", "ctl/", "--prefix").split() == ["ctl/a", "1", "ctl/b", "2"]
        assert ctl("del", "ctl/a") == "1\n"
        assert lines(watch, 8) == ["PUT", "ctl/a", "1", "PUT", "ctl/b", "2", "DELETE", "ctl/a"]
    assert ctl("get", "ctl/a", f"--rev={first}", "--print-value-only") == "1\n"
    assert "compacted revision" in ctl("compaction", first + 1)
    assert "required revision has been compacted" in ctl("get", "ctl/a", f"--rev={first}", fails=True)

    lease = ctl("lease", "grant", 600).split()[1]
    ctl("put", "ctl/c", "3", f"--lease={lease}")
    assert "TTL(600)" in ctl("lease", "keep-alive", "--once", lease) and lease in ctl("lease", "list")
    assert "attached keys([ctl/c])" in ctl("lease", "timetolive", "--keys", lease)
    assert "revoked" in ctl("lease", "revoke", lease) and ctl("get", "ctl/c") == ""

    for command, count in ((("lock", "mutex"), 1), (("elect", "boss", "me"), 2)):
        with ctl.start(*command) as holder:
            held = lines(holder, count)[0]
            with ctl.start(*command) as waiter:
                wait_for("the waiter", lambda name=command[1]: ctl.json("get", name, "--prefix")["count"] == 2)
                holder.send_signal(signal.SIGINT)
                assert lines(waiter, 1)[0] not in ("", held) and ctl("get", held) == ""
    assert "`argosy auth`" in ctl("user", "list", fails=True)
    assert "`argosy compact`" in ctl("defrag", fails=True)
    assert "`argosy decommission`" in ctl("member", "remove", 3, fails=True)


@pytest.mark.long
def test_libraries_and_protocol(etcd_cluster):
    ports = list(etcd_cluster.ports.values())
    command = [sys.executable, "-m", "tests.live.etcd.libraries", *map(str, ports)]
    environment = {name: value for name, value in os.environ.items() if not name.lower().endswith("_proxy")}
    subprocess.run(command, cwd=ROOT, env=environment, check=True, timeout=3 * START_SECONDS_MAX)
    check_json(etcd_cluster)
    with GrpcClient(ports[0]) as client, GrpcClient(ports[1]) as other:
        for check in (
            check_bad_requests,
            check_watches,
            check_future_watch,
            check_long_range,
            check_slow_watcher,
            check_locks,
        ):
            check(client, other)
    assert not [slot for slot in etcd_cluster.ports if "unexpected" in etcd_cluster.log(slot)]
    check_failures(etcd_cluster)


def check_json(cluster):
    key = b64encode(b"json").decode()
    text = "etcdserver: requested lease not found"
    assert cluster.post(1, "/v3/kv/put", {"key": key, "lease": "7777"}) == (
        *(404, {"error": text, "code": 5, "message": text}),
    )
    for body in (b"{", b"[]", b'{"key": "a!"}', b'{"key": "YQ==", "lease": 1e30}', b"[" * 100_000, b"\xff"):
        assert cluster.post(1, "/v3/kv/put", body)[0] == 400
    assert cluster.post(1, "/v3/kv/put", b" " * 5_000_000)[0] == 429
    assert cluster.post(1, "/v3/kv/put", {"key": key}, Origin="http://example.org")[0] == 403
    assert cluster.post(1, "/v3/auth/user/list", {})[0] == 501
    assert cluster.post(1, "/v3/auth/authenticate", {})[1]["error"] == "etcdserver: authentication is not enabled"
    assert cluster.post(1, "/health", b"") == (200, {"health": "true", "reason": ""})
    assert cluster.get(1, "/livez") == cluster.get(1, "/readyz/linearizable_read") == (200, "ok\n")
    assert cluster.get(1, "/readyz?verbose") == (200, "[+]serializable_read ok\n[+]linearizable_read ok\nok\n")
    assert cluster.post(1, "/v3/auth/status", {})[1].keys() == {"header", "authRevision"}
    assert "`argosy backup`" in cluster.post(1, "/v3/maintenance/snapshot", {})[1]["error"]
    assert cluster.post(1, "/v3beta/kv/range", {"key": key, "unknown": 1})[1].keys() == {"header"}
    with closing(HTTPConnection("127.0.0.1", cluster.ports[1], timeout=START_SECONDS_MAX)) as connection:
        connection.request("POST", "/v3/watch", json.dumps({"create_request": {"key": key}}))
        response = connection.getresponse()
        assert json.loads(response.readline())["result"]["created"]
        revision = cluster.post(2, "/v3/kv/put", {"key": key})[1]["header"]["revision"]
        kv = {"key": key, "create_revision": revision, "mod_revision": revision, "version": "1"}
        assert json.loads(response.readline())["result"]["events"] == [{"kv": kv}]


def check_bad_requests(client, _):
    def send(data, **metadata):
        stream = client.open("Put", **metadata)
        stream.send_bytes(data, end=True)
        return stream.receive()

    valid = pb.PutRequest(key=b"gzip").SerializeToString()
    assert send(frame(gzip.compress(valid), True), grpc_encoding="gzip").header.revision
    assert failure(send, frame(gzip.compress(bytes(9 << 20)), True), grpc_encoding="gzip")[0] == 8
    assert failure(send, frame(valid, True), grpc_encoding="snappy")[0] == 12
    assert failure(send, frame(b"\xff\xff"))[0] == failure(send, frame(valid)[:-1])[0] == 13
    assert failure(send, frame(valid), grpc_timeout="soon")[0] == 13
    assert failure(send, b"\0\xff\xff\xff\xff")[0] == 8
    assert failure(client.call, "Put", key=b"k", value=bytes(1_600_000)) == (3, "etcdserver: request is too large")
    assert failure(client.call, "Txn", success=[{}]) == (3, "etcdserver: key not found")
    assert failure(client.call, "Txn", success=[{}] * 20_000)[1] == "etcdserver: too many operations in txn request"
    assert failure(client.call, "Resign") == (2, '"leader" field must be provided')
    assert failure(client.open("/etcdserverpb.Maintenance/Snapshot").receive)[0] == 12
    assert client.call("Check").status == client.call("Status").header.raft_term == 1
    ranges = [client.start("Range", key=b"gzip", range_end=b"gziq") for _ in range(40)]
    assert [each.receive().count for each in ranges] == [1] * 40


def check_watches(client, other):
    stream = client.open("Watch")

    def create(**fields):
        stream.send(create_request=fields)
        response = stream.receive()
        assert response.created
        return response.cancel_reason or response.watch_id

    assert [create(key=b"w/a"), create(key=b"w/b", watch_id=1), create(key=b"w/", range_end=b"w0")] == [0, 1, 2]
    assert create(key=b"w/a", watch_id=1) == "mvcc: duplicate watch ID provided on the WatchStream"
    assert create(key=b"z", range_end=b"a") == "mvcc: watcher range is empty"
    revision = other.call("Put", key=b"w/a").header.revision
    stream.send(progress_request={})
    *changes, progress = [stream.receive() for _ in range(3)]
    assert sorted((each.watch_id, each.events[0].kv.mod_revision) for each in changes) == [(0, revision), (2, revision)]
    assert progress.watch_id == -1 and progress.header.revision >= revision and not progress.events
    for watch_id in (99, 0, 2):
        stream.send(cancel_request={"watch_id": watch_id})
    assert [(each.watch_id, each.canceled) for each in (stream.receive(), stream.receive())] == [(0, True), (2, True)]

    assert create(key=b"w/big", range_end=b"w/bih", fragment=True, watch_id=7) == 7
    for key in (b"w/big1", b"w/big2"):
        other.call("Put", key=key, value=bytes(900_000))
        assert not stream.receive().fragment
    assert create(key=b"w/big", range_end=b"w/bih", fragment=True, prev_kv=True) == 3
    stream.send(cancel_request={"watch_id": 7})
    assert stream.receive().canceled
    other.call("DeleteRange", key=b"w/big", range_end=b"w/bih")
    assert [(each.fragment, len(each.events)) for each in (stream.receive(), stream.receive())] == [(1, 1), (0, 1)]

    other.call("Compact", revision=revision + 1)
    assert create(key=b"w/a", start_revision=revision) == 4
    ended = stream.receive()
    assert (ended.watch_id, ended.canceled, ended.compact_revision) == (4, True, revision + 1)
    stream.reset()


def check_future_watch(client, other):
    """A stream reports no progress below the start of one of its watches."""
    stream, start = client.open("Watch"), other.call("Status").header.revision + 10**6
    for request in ({"create_request": {"key": b"w/a", "start_revision": start}}, {"progress_request": {}}):
        stream.send(**request)
    stream.send(cancel_request={"watch_id": 0})
    assert [(each.created, each.canceled) for each in (stream.receive(), stream.receive())] == [(1, 0), (0, 1)]
    stream.reset()


def check_long_range(client, other):
    """A response of several pages has the keys of one revision, however slowly its client reads."""
    values = [bytes([number]) * 700_000 for number in range(4)]
    for number, value in enumerate(values):
        other.call("Put", key=b"long/%d" % number, value=value)
    stream = client.start("Range", key=b"long/", range_end=b"long0", limit=3)
    while not stream.input:
        client.read()
    assert other.call("DeleteRange", key=b"long/", range_end=b"long0").deleted == 4
    response = stream.receive()
    assert ([kv.value for kv in response.kvs], response.count, response.more) == (values[:3], 4, True)


def check_slow_watcher(client, other):
    """A watch that is not read blocks nothing else on its connection, and loses nothing when it frees its buffers."""
    stream = client.open("Watch")
    stream.send(create_request={"key": b"slow"})
    assert stream.receive().created
    revisions = [client.call("Put", key=b"slow", value=bytes(100_000)).header.revision for _ in range(5)]
    time.sleep(STALL_SECONDS + 0.5)
    revisions.append(other.call("Put", key=b"slow").header.revision)
    seen = []
    while len(seen) < len(revisions):
        seen += [each.kv.mod_revision for each in stream.receive().events]
    assert seen == revisions


def check_locks(client, other):
    def contenders():
        return other.call("Range", key=b"lock/", range_end=b"lock0").count

    leases = [client.call("LeaseGrant", TTL=600).ID for _ in range(3)]
    renewals = client.open("LeaseKeepAlive")
    renewals.send_bytes(b"".join(frame(pb.LeaseId(ID=each).SerializeToString()) for each in (*leases, 7777)), end=True)
    assert [(each.ID, each.TTL) for each in iter(renewals.receive, None)] == [*((id, 600) for id in leases), (7777, 0)]

    held = client.call("Lock", name=b"lock", lease=leases[0])
    leaving = other.start("Lock", name=b"lock", lease=leases[1])
    wait_for("the waiter", lambda: contenders() == 2)
    leaving.reset()
    late = other.open("Lock", grpc_timeout="300m")
    late.send(end=True, name=b"lock", lease=leases[2])
    assert failure(late.receive)[0] == 4
    wait_for("the waiters to leave", lambda: contenders() == 1)
    waiting = other.start("Lock", name=b"lock", lease=leases[1])
    client.call("Unlock", key=held.key)
    assert waiting.receive().key == b"lock/%x" % leases[1]

    assert failure(client.call, "Leader", name=b"vote") == (2, "election: no leader")
    observer = other.start("Observe", name=b"vote")
    leader = client.call("Campaign", name=b"vote", lease=leases[0], value=b"1").leader
    assert observer.receive().kv.value == b"1"
    client.call("Proclaim", leader=leader, value=b"2")
    assert observer.receive().kv.value == other.call("Leader", name=b"vote").kv.value == b"2"
    client.call("Resign", leader=leader)
    assert failure(client.call, "Proclaim", leader=leader) == (2, "election: not leader")


def check_failures(cluster):
    """A killed gateway comes back on its port, and one without a quorum ends the streams that require a leader."""
    os.kill(cluster.gateway_pids(1)[-1], signal.SIGKILL)
    wait_for("the new gateway", lambda: len(cluster.gateway_pids(1)) == 2)
    with GrpcClient(cluster.ports[1], hasleader="true") as client:
        assert client.call("Range", key=b"slow").count == 1 and cluster.processes[0].poll() is None
        stream = client.open("Watch")
        stream.send(create_request={"key": b"slow"})
        assert stream.receive().created
        urls = cluster.client_urls(1)
        cluster.kill(2)
        cluster.kill(3)
        assert failure(stream.receive) == failure(client.call, "Range", key=b"a") == (14, "etcdserver: no leader")
    assert cluster.get(1, "/readyz") == (503, "[+]serializable_read ok\n[-]linearizable_read failed: RAFT NO LEADER\n")
    for path in ("/livez", "/readyz?exclude=linearizable_read", "/health?serializable=true"):
        assert cluster.get(1, path)[0] == 200
    assert cluster.client_urls(1) == urls
    cluster.restart(2)
    cluster.restart(3, "--etcd-advertise=db3.example:2379")
    wait_for("the new URL", lambda: cluster.client_urls(1)[-1] == "http://db3.example:2379")
    cluster.kill(3)
    cluster.restart(3)
    cluster.wait_serving()
    cluster.wait_healthy(3)
