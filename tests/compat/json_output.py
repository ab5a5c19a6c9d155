"""Runs the commands that print JSON, and describes their keys and value types as a contract."""

import json
import signal
import subprocess
import sys
from collections.abc import Iterator
from pathlib import Path
from typing import Any
from unittest.mock import patch

import argosy
from argosy.bench.harness.cluster import wait_for
from argosy.cli.support.admin_client import AdminSession
from argosy.ranges.placement.protocol.admin import ClusterStatusResponse
from argosy.ranges.placement.protocol.decommission import NodePlanResponse
from tests.compat.cluster import NODES, Cluster, cli
from tests.compat.contract import Contract

JSON_TYPES = {bool: "boolean", int: "number", float: "number", str: "string", list: "array", dict: "object"}
# These keys depend on the machine, or on what happened to occur during a short run.
UNSTABLE = (".versions.commit", ".versions.etcd", ".failed[]", ".errors[]")

SHORT = "--seconds 0.3 --runs 1"
BENCH_QUICK = {
    "embedded": "embedded --seconds 0.01 --runs 1",
    "kv": f"kv --nodes 1 --connections 1 {SHORT}",
    "ycsb": f"kv --ycsb C --records 100 --nodes 1 --connections 1 {SHORT}",
}
# Each of these takes many seconds at its smallest size. `python -m tests.compat check-bench` runs them.
BENCH_SLOW = {
    "bank": f"bank --nodes 2 --clients 1 --accounts 10 {SHORT}",
    "failover": "failover --trials 1",
}


def keys_of(path: str, value: Any) -> Iterator[tuple[str, list[str]]]:
    """Yield the path and type of `value` and of everything inside it."""
    if any(part in path for part in UNSTABLE):
        return
    yield path, [] if value is None else [JSON_TYPES[type(value)]]
    if isinstance(value, dict):
        for key, inner in value.items():
            yield from keys_of(f"{path}.{key}", inner)
    elif isinstance(value, list):
        for inner in value:
            yield from keys_of(f"{path}[]", inner)


def describe_cli(folder: Path) -> Contract:
    """Start a cluster with TLS in `folder`, and run each `argosy` command that has JSON output."""
    authority, server, client = folder / "authority", folder / "server", folder / "client"
    cli("cert", "ca", authority)
    cli("cert", "node", server, "--authority", authority)
    cli("cert", "client", client, "--authority", authority)
    outputs = {"cert show": json.loads(cli("cert", "show", server, "--json"))}
    with Cluster(folder / "nodes", "--tls-dir", client) as cluster:
        for node in NODES:
            cluster.start(node, "--tls-dir", server)
        cluster.wait_until_replicated()
        with argosy.connect(cluster.address, tls_dir=client) as db:
            db["key"] = "value"
        outputs["start --log-json"] = cluster.serving_line(1)
        outputs |= _admin_outputs(cluster)
        for listing in ("SHOW NODES", "SHOW RANGES"):
            output = cli("sql", "--connect", cluster.address, "--tls-dir", client, "--mode", "json", "-c", listing)
            outputs[f"sql {listing}"] = dict.fromkeys(json.loads(output.splitlines()[0]))
        cluster.stop(*NODES, how=signal.SIGKILL)
    outputs |= _recovery_files(folder, cluster.folder / "1")
    return {path: types for command, output in outputs.items() for path, types in keys_of(f"{command} $", output)}


def _admin_outputs(cluster: Cluster) -> dict[str, Any]:
    cluster.retry("rules", "--merge-bytes", 0)
    outputs = {command: cluster.retry(command) for command in ("nodes", "ranges", "rules")}
    with patch.object(AdminSession, "request", _with_transient_lists(AdminSession.request)):
        outputs["status"] = cluster.ask("status", status=None)
        for command in ("drain", "decommission"):
            outputs[f"{command} --plan"] = cluster.ask(command, 3, "--plan", status=None)
    outputs["move"] = cluster.retry("move", outputs["ranges"][0]["range"], 2)
    outputs["split"] = cluster.retry("split", "m")
    # A merge that timed out may still complete, so each attempt makes sure that the boundary exists.
    outputs["merge"] = wait_for(
        "a merge", lambda: cluster.retry("split", "m") and cluster.ask("merge", "m", status=None)
    )
    cluster.wait_until_replicated()
    outputs["drain"] = cluster.retry("drain", 3, "--yes", "--no-wait")
    outputs["undrain"] = cluster.retry("undrain", 3)
    outputs["recommission"] = cluster.retry("recommission", 3)
    return outputs


def _with_transient_lists(ask: Any) -> Any:
    """Wrap `ask` to fill the lists that a real cluster fills only for a moment, so that their items are printed."""

    def ask_and_fill(session: AdminSession, request: Any) -> Any:
        reply = ask(session, request)
        if isinstance(reply, ClusterStatusResponse):
            return reply.replace(
                decommissioning=((3, 1),),
                splitting=((1, True),),
                merging=((1, 2),),
                draining=(2,),
                write_stall_reasons=("x",),
            )
        if isinstance(reply, NodePlanResponse):
            return reply.replace(targets=((1, 1, 1),), blocked=((1, "x"),))
        return reply

    return ask_and_fill


def _recovery_files(folder: Path, data: Path) -> dict[str, Any]:
    collected, plan = folder / "collected.json", folder / "plan.json"
    cli("recover", "collect", "--data", data, "--output", collected)
    cli("recover", "plan", "--collected", collected, "--lost", "2,3", "--output", plan)
    cli("recover", "apply", "--data", data, plan, "--yes-lose-writes")
    (backup,) = data.glob("recovered-*.json")
    files = {"recover collect": collected, "recover plan": plan, "recover apply": backup}
    outputs = {command: json.loads(file.read_bytes()) for command, file in files.items()}
    # The groups are keyed by their ids. Only the keys inside each group are part of the contract.
    groups = outputs["recover apply"]["groups"].values()
    outputs["recover apply"]["groups"] = {"<id>": {key: None for group in groups for key in group}}
    return outputs


def describe_bench(name: str, folder: Path) -> Contract:
    """Run one benchmark at its smallest size. The results of "embedded" also go through `bench compare`."""
    output = _bench(*(BENCH_QUICK | BENCH_SLOW)[name].split())
    contract: Contract = {}
    for line in output.splitlines():
        for path, types in _row_keys(name, json.loads(line)):
            contract[path] = types or contract.get(path, [])  # A figure may be null in some rows.
    if name == "embedded":
        results = folder / "results.json"
        results.write_text(output)
        for line in _bench("compare", results, results).splitlines():
            contract.update(keys_of("embedded compare $", json.loads(line)))
    return contract


def _row_keys(name: str, row: dict[str, Any]) -> Iterator[tuple[str, list[str]]]:
    kind = next((key for key in ("about", "ratio", "timeline") if key in row), "result")
    return keys_of(f"{name} {kind} $", row)


def _bench(*arguments: object) -> str:
    command = [sys.executable, "-m", "argosy.bench", *map(str, arguments), "--json"]
    done = subprocess.run(command, capture_output=True, text=True, check=False)
    assert done.returncode == 0, done.stderr
    return done.stdout


def entries_of(contract: Contract, name: str) -> Contract:
    """Return the part of the recorded bench contract that belongs to one benchmark."""
    return {path: types for path, types in contract.items() if path.startswith(f"{name} ")}
