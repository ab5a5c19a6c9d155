"""The steps of the check. The first failure ends it."""

import socket
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack, suppress
from itertools import count, islice
from threading import Event

from argosy.bench.harness.cluster import wait_for
from argosy.ranges.base.keys import ETCD_SPACE
from tests.apps.kubernetes.control_plane import (
    ApiError,
    Store,
    api_server,
    call,
    controller_manager,
    create_certificates,
    status_of,
    watch,
)
from tests.sharding.background import keep_sharded

WRITERS = 4
LARGE_SECRETS = 140  # of 1 MiB each, which is more than a gateway holds for its responses


def named(name, **fields):
    return {"metadata": {"name": name}, **fields}


def new_namespace(name):
    call("POST", "/api/v1/namespaces", named(name))
    return f"/api/v1/namespaces/{name}"


def versions_of(items):
    return {each["metadata"]["name"]: int(each["metadata"]["resourceVersion"]) for each in items}


def check_progress():
    """The watch cache of an idle resource catches up, which it can only learn from progress notifications."""
    path = f"{new_namespace('idle')}/podtemplates"
    version = call("GET", path)["metadata"]["resourceVersion"]
    call("GET", f"{path}?resourceVersion={version}&resourceVersionMatch=NotOlderThan")
    assert next(watch("/api/v1/namespaces"))[0] == "ADDED"


def churn(path, writer, stop, acknowledged):
    """Create, replace and delete config maps. A request that fails during a fault may or may not take effect."""
    for number in count():
        if stop.is_set():
            return
        name = f"w{writer}-{number}"
        with suppress(ApiError):
            created = call("POST", path, named(name))
            acknowledged.append(created)
            acknowledged.append(call("PUT", f"{path}/{name}", created | {"data": {"state": "replaced"}}))
            if number % 2:
                call("DELETE", f"{path}/{name}")


def follow(path, version):
    """Return the events after a version, up to that of the object named `last`."""
    events = []
    for kind, item in watch(path, f"&resourceVersion={version}"):
        events.append((kind, *versions_of([item]).popitem()))
        if events[-1][1] == "last":
            return events
    raise AssertionError("the API server has ended the watch")


def check_faults(store):
    """A watch misses no write while its resource splits and each node in turn is killed."""
    path, stop, acknowledged = f"{new_namespace('faults')}/configmaps", Event(), []

    def wait_for_writes():
        goal = len(acknowledged) + 100
        wait_for("more writes", lambda: len(acknowledged) >= goal)

    with ThreadPoolExecutor(WRITERS + 1) as pool:
        follower = pool.submit(follow, path, call("GET", path)["metadata"]["resourceVersion"])
        writers = [pool.submit(churn, path, writer, stop, acknowledged) for writer in range(WRITERS)]
        try:
            for slot in store.ports:
                store.split_at([b"/registry/configmaps/faults/w%d" % slot], key_space=ETCD_SPACE)
                wait_for_writes()
                store.kill(slot)
                wait_for_writes()
                store.restart(slot)
                store.wait_healthy(len(store.ports))
        finally:
            stop.set()
        for writer in writers:
            writer.result()
        call("POST", path, named("last"))
        events = follower.result()
    versions = [version for _, _, version in events]
    assert versions == sorted(set(versions)), "events are repeated or out of order"
    assert {versions_of([each]).popitem() for each in acknowledged} <= {event[1:] for event in events}
    latest = {name: (kind, version) for kind, name, version in events}
    existing = {name: version for name, (kind, version) in latest.items() if kind != "DELETED"}
    assert existing == versions_of(call("GET", path)["items"])
    return existing


def check_sizes():
    """A custom resource can have the longest names, and nearly the largest size of a request to etcd."""
    group, plural = ".".join(["g" * 60] * 3), "p" * 63
    schema = {"openAPIV3Schema": {"type": "object", "x-kubernetes-preserve-unknown-fields": True}}
    version = {"name": "v1", "served": True, "storage": True, "schema": schema}
    spec = {"group": group, "scope": "Namespaced", "names": {"plural": plural, "kind": "Big"}, "versions": [version]}
    call("POST", "/apis/apiextensions.k8s.io/v1/customresourcedefinitions", named(f"{plural}.{group}", spec=spec))
    path = f"/apis/{group}/v1{new_namespace('s' * 63).removeprefix('/api/v1')}/{plural}"
    wait_for("the custom resource", lambda: status_of(path) == 200)
    call("POST", path, named("n" * 253, apiVersion=f"{group}/v1", kind="Big", text="t" * 1_500_000))
    assert [len(each["text"]) for each in call("GET", path)["items"]] == [1_500_000]


def check_long_lists():
    """Lists of an uncached resource reach the store, with and without a limit."""
    path = f"{new_namespace('secrets')}/secrets"
    expected = {}
    for number in range(LARGE_SECRETS):
        expected |= versions_of([call("POST", path, named(f"s{number:03}", stringData={"text": "t" * (1 << 20)}))])
    assert versions_of(call("GET", path)["items"]) == expected
    first = call("GET", f"{path}?limit=3")["metadata"]
    call("DELETE", f"{path}/{expected.popitem()[0]}")
    second = call("GET", f"{path}?limit=3&continue={first['continue']}")["metadata"]
    assert [each["remainingItemCount"] for each in (first, second)] == [LARGE_SECRETS - 3, LARGE_SECRETS - 6]
    return expected


def check_controllers():
    """Controllers that hold a lease create the pods of a deployment, and their events expire."""
    path, labels = new_namespace("app"), {"app": "web"}
    template = {"metadata": {"labels": labels}, "spec": {"containers": [{"name": "web", "image": "none"}]}}
    spec = {"replicas": 3, "selector": {"matchLabels": labels}, "template": template}
    with controller_manager("deployment,replicaset,serviceaccount"):
        call("POST", "/apis/apps/v1/namespaces/app/deployments", named("web", spec=spec))
        wait_for("the pods", lambda: len(call("GET", f"{path}/pods")["items"]) == 3, pause=0.5)
        wait_for("the events", lambda: call("GET", f"{path}/events")["items"], pause=0.5)
    wait_for("the events to expire", lambda: not call("GET", f"{path}/events")["items"], pause=0.5)


def check_caches(expected):
    """The watch caches of a new API server have every object."""
    for path, versions in expected.items():
        wait_for("the watch cache", lambda path=path: status_of(f"{path}?watch=1&resourceVersion=0") == 200, pause=0.5)
        assert versions_of(item for _, item in islice(watch(path), len(versions))) == versions


def main():
    assert [name for _, name in socket.if_nameindex()] == ["lo"], "run `python -m tests.apps --only kubernetes`"
    create_certificates()
    with Store() as store, ExitStack() as cleanup:
        store.start(3)
        cleanup.enter_context(keep_sharded(store))
        with api_server(store, "--watch-cache-sizes=secrets#0", "--event-ttl=10s", "--etcd-compaction-interval=30s"):
            check_progress()
            maps = check_faults(store)
            check_sizes()
            check_controllers()
            secrets = check_long_lists()
        with api_server(store):
            check_caches({"/api/v1/namespaces/faults/configmaps": maps, "/api/v1/namespaces/secrets/secrets": secrets})
        assert not [log for log in store.directory.glob("*.log") if "unexpected" in log.read_text()]
    print(f"{len(maps)} config maps and {len(secrets)} secrets of 1 MiB are intact after the faults and a restart")


if __name__ == "__main__":
    main()
