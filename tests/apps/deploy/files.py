"""The containers that the files of examples/deploy describe, as a container engine would derive them."""

import json
import re
from dataclasses import dataclass
from pathlib import Path

import yaml

from tests.conftest import ROOT

FOLDER = Path(ROOT, "examples", "deploy")
NAMESPACE = "shop"
TOPOLOGY = "topology.kubernetes.io"


@dataclass(frozen=True)
class Container:
    """`mounts` has the name of the volume for each path, and `probes` a command or an `httpGet` for each probe."""

    name: str
    dns_name: str
    command: list[str]
    variables: dict[str, str]
    mounts: dict[str, str]
    memory_limit: int = 0
    probes: tuple[list[str] | dict, ...] = ()
    stop_seconds: float = 0.0


def _image(instruction: str) -> list[str]:
    last_stage = (FOLDER / "Containerfile").read_text().rpartition("\nFROM ")[2]
    return re.findall(rf"^{instruction} (.*)", last_stage, re.MULTILINE)


def _command(entrypoint: list[str] | None, arguments: list[str] | None) -> list[str]:
    default_arguments = [] if entrypoint else json.loads(_image("CMD")[0])
    return [*(entrypoint or json.loads(_image("ENTRYPOINT")[0])), *(arguments or default_arguments)]


def _image_variables() -> dict[str, str]:
    return dict(each.split("=", 1) for each in _image("ENV") if not each.startswith("PATH="))


def compose_services() -> list[Container]:
    return [
        Container(
            name,
            name,
            _command(service.get("entrypoint"), service.get("command")),
            _image_variables() | service.get("environment", {}),
            {each.split(":")[1]: each.split(":")[0] for each in service["volumes"]},
            int(service.get("mem_limit", "0").removesuffix("g")) << 30,
            (service["healthcheck"]["test"][1:],) if "healthcheck" in service else (),
            float(service.get("stop_grace_period", "10s").removesuffix("s")),
        )
        for name, service in yaml.safe_load((FOLDER / "compose.yaml").read_text())["services"].items()
    ]


def manifests() -> list[dict]:
    return list(yaml.safe_load_all((FOLDER / "kubernetes.yaml").read_text()))


def pods() -> list[dict]:
    """Return the pods of the StatefulSet, as if pod n had been placed in zone n."""
    (stateful_set,) = [each for each in manifests() if each["kind"] == "StatefulSet"]
    spec, pods = stateful_set["spec"], []
    for number in range(spec["replicas"]):
        name = f"{stateful_set['metadata']['name']}-{number}"
        labels = {f"{TOPOLOGY}/region": "north", f"{TOPOLOGY}/zone": f"zone{number}"}
        placed = spec["template"]["spec"] | {"nodeName": f"machine{number}", "subdomain": spec["serviceName"]}
        pods.append({"metadata": {"name": name, "namespace": NAMESPACE, "labels": labels}, "spec": placed})
    return pods


def _field(pod: dict, path: str) -> str:
    if label := re.fullmatch(r"metadata\.labels\['(.*)'\]", path):
        return pod["metadata"]["labels"].get(label[1], "")
    section, name = path.split(".")
    return pod[section][name]


def container_of(pod: dict) -> Container:
    """Return the container of a pod. As for the kubelet, a variable can refer only to those before it."""
    metadata, spec = pod["metadata"], pod["spec"]
    (container,), variables = spec["containers"], {}
    for each in container["env"]:
        if "value" in each:
            variables[each["name"]] = re.sub(r"\$\((\w+)\)", lambda match: variables[match[1]], each["value"])
        else:
            variables[each["name"]] = _field(pod, each["valueFrom"]["fieldRef"]["fieldPath"])
    secrets = {each["name"]: each["secret"]["secretName"] for each in spec["volumes"] if "secret" in each}
    mounts = {
        each["mountPath"]: secrets.get(each["name"], f"{each['name']}-{metadata['name']}")
        for each in container["volumeMounts"]
    }
    ports = {each["name"]: each["containerPort"] for each in container["ports"]}
    requests = [container[f"{kind}Probe"]["httpGet"] for kind in ("startup", "liveness", "readiness")]
    return Container(
        metadata["name"],
        f"{metadata['name']}.{spec['subdomain']}.{metadata['namespace']}.svc",
        _command(container.get("command"), container.get("args")),
        _image_variables() | variables,
        mounts,
        int(container["resources"]["limits"]["memory"].removesuffix("Gi")) << 30,
        tuple(each | {"port": ports[each["port"]]} for each in requests),
        spec["terminationGracePeriodSeconds"],
    )


def documented_commands(prefix: str) -> list[str]:
    """Return the rest of each command in the manual that starts with `prefix`."""
    text = Path(ROOT, "docs/guide/cluster.md").read_text().replace("\\\n", "")
    return re.findall(rf"^{re.escape(prefix)}(.*?)(?: +#.*)?$", text, re.MULTILINE)
