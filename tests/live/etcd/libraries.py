"""Client libraries against the gateways whose ports are the arguments.

This is a program, because grpcio and Patroni start threads that cannot be stopped.
"""

import asyncio
import sys

import aetcd
import etcd3gw
from aetcd.rpc import kv_pb2, rpc_pb2
from patroni.dcs.etcd3 import Etcd3
from patroni.postgresql.mpp import get_mpp

from argosy.bench.harness.cluster import wait_for
from argosy.gateway.etcd.schema import pb


def check_schema():
    """The table agrees with the classes that aetcd has generated from etcd's definitions."""
    theirs = {**kv_pb2.DESCRIPTOR.message_types_by_name, **rpc_pb2.DESCRIPTOR.message_types_by_name}
    shared = theirs.keys() & vars(pb).keys()
    assert len(shared) > 25
    for name in shared:
        for field in getattr(pb, name).DESCRIPTOR.fields:
            assert describe(field) == describe(theirs[name].fields_by_number[field.number]), (name, field.name)


def describe(field):
    values = field.enum_type and [(each.name, each.number) for each in field.enum_type.values]
    return field.name, field.type, field.is_repeated, field.containing_oneof is None, values


async def check_aetcd(ports):
    async with aetcd.Client("127.0.0.1", ports[0]) as one, aetcd.Client("127.0.0.1", ports[1]) as other:
        watch = await other.watch_prefix(b"aetcd/")
        lease = await one.lease(600)
        await one.put(b"aetcd/a", b"1", lease=lease)
        assert await other.replace(b"aetcd/a", b"1", b"2") and not await other.replace(b"aetcd/a", b"1", b"3")
        await one.put(b"aetcd/b", b"x" * 500_000, lease=lease)
        assert [len(each.value) for each in await other.get_prefix(b"aetcd/")] == [1, 500_000]
        assert (await lease.refresh()).TTL == 600
        await lease.revoke()
        seen = []
        async for event in watch:
            seen.append((event.kind, event.kv.key[-1:]))
            if len(seen) == 4:
                break
        assert seen == [("PUT", b"a"), ("PUT", b"a"), ("PUT", b"b"), ("DELETE", b"b")]
        await watch.cancel()
        async with one.lock(b"aetcd"):
            assert not await other.lock(b"aetcd").acquire(timeout=0)
        assert (await one.status()).leader.name.startswith("node")


def check_etcd3gw(ports):
    client = etcd3gw.client("127.0.0.1", ports[0])
    assert client.status()["version"] == "3.5.13" and len(client.members()) == 3
    lease = client.lease(600)
    assert client.create("gw/a", "1", lease) and not client.create("gw/a", "2")
    assert client.replace("gw/a", "1", "3") and client.get("gw/a") == [b"3"]
    client.put("gw/b", "4", lease)
    rows = client.get_prefix("gw/", sort_order="descend", sort_target="key")
    assert [value for value, _ in rows] == [b"4", b"3"]
    assert lease.refresh() == 600 and lease.keys() == [b"gw/b"]
    events, cancel = client.watch_prefix("gw/", start_revision=rows[0][1]["mod_revision"])
    lease.revoke()
    assert [next(events).get("type", "PUT") for _ in range(2)] == ["PUT", "DELETE"]
    cancel()
    assert lease.refresh() == -1
    with client.lock("gw", ttl=600) as lock:
        assert lock.is_acquired() and not client.lock("gw").acquire()


def check_patroni(ports):
    def member(name, port):
        config = {"scope": "db", "name": name, "ttl": 600, "loop_wait": 10, "retry_timeout": 60}
        dcs = Etcd3({**config, "host": f"127.0.0.1:{port}"}, get_mpp({}))
        dcs.get_cluster()
        assert dcs.touch_member({"conn_url": f"postgres://{name}"})
        return dcs

    def leader(dcs):
        return getattr(dcs.get_cluster().leader, "name", None)

    first, second = member("first", ports[0]), member("second", ports[1])
    assert sorted(first._client.machines) == sorted(f"http://127.0.0.1:{port}" for port in ports)
    assert first.initialize(sysid="1") and not second.initialize(sysid="2")
    assert first.attempt_to_acquire_leader() and not second.attempt_to_acquire_leader()
    for position in range(1, 4):
        first._last_lease_refresh = 0
        assert first.update_leader(first.get_cluster(), position)
        wait_for("the leader's position", lambda at=position: second.get_cluster().status.last_lsn == at)
        assert leader(first) == leader(second) == "first"
    assert first.delete_leader(first.get_cluster().leader)
    wait_for("the release", lambda: leader(second) is None)
    assert second.attempt_to_acquire_leader()
    wait_for("the new leader", lambda: leader(first) == "second")


if __name__ == "__main__":
    ports = list(map(int, sys.argv[1:]))
    check_schema()
    asyncio.run(check_aetcd(ports))
    check_etcd3gw(ports)
    check_patroni(ports)
