"""The manifests of examples/deploy, on a real API server with Kubernetes' scheduler and controllers, and no kubelet."""

import socket

from argosy.bench.harness.cluster import wait_for
from tests.apps.deploy.files import NAMESPACE, TOPOLOGY, container_of, manifests, pods
from tests.apps.kubernetes.control_plane import (
    ApiError,
    Store,
    api_server,
    call,
    controller_manager,
    create_certificates,
    scheduler,
)

CONTROLLERS = "statefulset,disruption,endpointslice,persistentvolume-binder,serviceaccount"
# The first zone has the most machines, and the largest ones, which the scheduler would prefer.
ZONES = ("a", "a", "a", "b", "c")
PODS = f"/api/v1/namespaces/{NAMESPACE}/pods"


def path_of(api_version, plural):
    return f"/{'api' if api_version == 'v1' else 'apis'}/{api_version}/namespaces/{NAMESPACE}/{plural}"


def add_machines():
    for number, zone in enumerate(ZONES):
        name, size = f"machine{number}", 64 if zone == "a" else 8
        labels = {"kubernetes.io/hostname": name, f"{TOPOLOGY}/region": "north", f"{TOPOLOGY}/zone": zone}
        status = {"capacity": {"cpu": str(size), "memory": f"{size}Gi", "pods": "10"}}
        node = call("POST", "/api/v1/nodes", {"metadata": {"name": name, "labels": labels}, "status": status})
        call("PUT", f"/api/v1/nodes/{name}", node | {"spec": {}})  # This removes the taint of a machine that is new.
        spec = {"capacity": {"storage": "1Ti"}, "accessModes": ["ReadWriteOnce"], "hostPath": {"path": "/nonexistent"}}
        call("POST", "/api/v1/persistentvolumes", {"metadata": {"name": f"disk{number}"}, "spec": spec})


def apply_manifests():
    """The API server knows every field, and the namespace admits only pods of the strictest security standard."""
    labels = {"pod-security.kubernetes.io/enforce": "restricted"}
    call("POST", "/api/v1/namespaces", {"metadata": {"name": NAMESPACE, "labels": labels}})
    for each in manifests():
        call("POST", f"{path_of(each['apiVersion'], each['kind'].lower() + 's')}?fieldValidation=Strict", each)


def check_placement():
    """All pods start at once, in different zones, and get the command that tests/apps/containers.py runs."""

    def placed():
        items = [each for each in call("GET", PODS)["items"] if each["spec"].get("nodeName")]
        return len(items) == len(pods()) and items

    zones = set()
    for pod, model in zip(wait_for("the pods", placed, pause=0.5), pods(), strict=True):
        actual, expected, machine = container_of(pod), container_of(model), pod["spec"]["nodeName"]
        zones.add(zone := ZONES[int(machine.removeprefix("machine"))])
        own = {"MACHINE": machine, "ZONE": zone, "ARGOSY_LABEL": f"region=north,zone={zone},host={machine}"}
        assert actual.variables == expected.variables | own, actual.variables
        assert (actual.dns_name, actual.command, actual.probes) == (
            expected.dns_name,
            expected.command,
            expected.probes,
        )
        assert actual.variables["ARGOSY_ADVERTISE"] == f"{actual.dns_name}:4480"
    assert zones == set(ZONES)


def report_status(is_ready):
    """Do the kubelet's part."""
    for number, pod in enumerate(call("GET", PODS)["items"]):
        address, ready = f"192.0.2.{10 + number}", {"type": "Ready", "status": str(is_ready)}
        status = pod["status"] | {"phase": "Running", "podIP": address, "podIPs": [{"ip": address}]}
        call("PUT", f"{PODS}/{pod['metadata']['name']}/status", pod | {"status": status | {"conditions": [ready]}})


def endpoints(service):
    slices = call("GET", path_of("discovery.k8s.io/v1", "endpointslices"))["items"]
    own = [each for each in slices if each["metadata"]["labels"]["kubernetes.io/service-name"] == service]
    return {each["targetRef"]["name"]: each["conditions"]["ready"] for part in own for each in part["endpoints"] or ()}


def check_services():
    """Nodes find each other before they are ready, and clients find them only afterwards."""
    names = [each["metadata"]["name"] for each in pods()]
    for is_ready in (False, True):
        report_status(is_ready)
        expected = [dict.fromkeys(names, True), dict.fromkeys(names, is_ready)]
        wait_for("the endpoints", lambda goal=expected: [endpoints("argosy"), endpoints("argosy-client")] == goal)


def evict(name):
    try:
        eviction = {"apiVersion": "policy/v1", "kind": "Eviction", "metadata": {"name": name}}
        return call("POST", f"{PODS}/{name}/eviction", eviction)["code"]
    except ApiError as error:
        return error.args[0]


def check_disruptions():
    """One pod can be evicted, but not a second one."""
    budget = f"{path_of('policy/v1', 'poddisruptionbudgets')}/argosy"
    wait_for("the budget", lambda: call("GET", budget)["status"]["currentHealthy"] == len(pods()), pause=0.5)
    assert [evict("argosy-0"), evict("argosy-1")] == [201, 429]


def main():
    assert [name for _, name in socket.if_nameindex()] == ["lo"], "run `python -m tests.apps --only manifests`"
    create_certificates()
    with Store() as store:
        store.start(1)
        with api_server(store, "--feature-gates=PodTopologyLabelsAdmission=true"):
            add_machines()
            apply_manifests()
            with controller_manager(CONTROLLERS), scheduler():
                check_placement()
                check_services()
                check_disruptions()
    print(f"{len(manifests())} objects are valid, their pods are in three zones, and only one can be evicted")


if __name__ == "__main__":
    main()
