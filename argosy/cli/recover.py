"""`argosy recover`: the loud way out when the majority of a range is lost for ever.

Owns what people are told and asked, and the files that travel between machines. Does not own what is decided
(ranges/placement/recovery/plan.py) nor how a directory is changed (node/storage/recovery.py). Read next:
ranges/placement/recovery/plan.py.
"""

import json
import os
from pathlib import Path
from typing import Any

import click

import argosy.runtime.wiring  # noqa: F401  (registers what logs hold)
from argosy.node.base.codec import decode, encode
from argosy.node.base.errors import Malformed, NodeError
from argosy.node.base.files import write_atomic
from argosy.node.storage.disk.data_dir import CLUSTER_ID_BYTES, open_stopped_data_dir
from argosy.node.storage.recovery import apply_data_dir_change, open_stopped_node
from argosy.ranges.base.keys import format_range_key
from argosy.ranges.placement.recovery.collect import RecoveryNodeInfo, collect_node_info
from argosy.ranges.placement.recovery.plan import RecoveryPlan, make_plan
from argosy.ranges.placement.recovery.quarantine import affected_groups

PRINTED_RANGES_MAX = 50  # ranges told one by one; a plan's file has all of them

DATA_LOSS_WARNING = """\
This gives up writes that were acknowledged. For every range that begins again:
 - what was written after the entry named here, and is on lost nodes only, is gone; nobody can tell how much;
 - transactions over several ranges may be there in part, and reads that saw what is gone cannot be explained:
   up to this moment the history is not strictly serializable any more. From the next start on it is;
 - the attempts that were under way end by what is left of them: aborted, unless all of their writes are there.
The lost nodes are removed for ever. Never start one of them again, on whatever copy of its directory: among
themselves they would still be the old cluster. This one has a new id, and refuses them."""


@click.group("recover")
def recover_command() -> None:
    """Begin again after a majority of some range's nodes is lost for ever. This loses acknowledged writes.

    \b
    Stop all nodes that are left. Then:
      argosy recover collect --data DIR --output node3.json     on each machine but one
      argosy recover plan --data DIR --collected node3.json --lost 1,2 --output plan.json
      argosy recover apply --data DIR plan.json                 for each node that is left
    and start them as always. The lost nodes must never be started again.
    """


@recover_command.command("collect")
@click.option(
    "--data", required=True, type=click.Path(exists=True, file_okay=False), help="A stopped node's directory."
)
@click.option("--output", required=True, type=click.Path(dir_okay=False), help="The file to write.")
def collect_command(data: str, output: str) -> None:
    """Write what a stopped node holds into a file, for `plan` on another machine. Changes nothing."""
    write_collected(data, output)


@recover_command.command("plan")
@click.option(
    "--data", multiple=True, type=click.Path(exists=True, file_okay=False), help="A stopped node's directory."
)
@click.option("--collected", multiple=True, type=click.Path(exists=True, dir_okay=False), help="What `collect` wrote.")
@click.option("--lost", required=True, help="NODE[,NODE…]: the nodes that never come back.")
@click.option("--output", required=True, type=click.Path(dir_okay=False), help="The plan's file.")
def plan_command(data: tuple[str, ...], collected: tuple[str, ...], lost: str, output: str) -> None:
    """Decide from which replica each range begins again, and show what that costs. Changes nothing."""
    write_plan(data, collected, lost, output)


@recover_command.command("apply")
@click.option(
    "--data", required=True, type=click.Path(exists=True, file_okay=False), help="A stopped node's directory."
)
@click.option("--yes-lose-writes", "sure", is_flag=True, help="Do not ask.")
@click.argument("plan_", metavar="PLAN", type=click.Path(exists=True, dir_okay=False))
def apply_command(data: str, sure: bool, plan_: str) -> None:
    """Carry the plan out in one directory; again, if it was cut short."""
    apply_plan(data, plan_, sure)


def write_collected(data: str, output: str) -> None:
    """Write what a stopped node holds into a file."""
    info = _collect_node_info(data)
    lines = [f"node {info.node}: {len(info.replicas)} replicas, {'with' if info.catalog else 'without'} group 0"]
    _write_file(output, "recover collect", encode(info), lines, {"node": info.node, "cluster": info.cluster.hex()})
    click.echo(f"{lines[0]}; written to {output}")


def write_plan(data: tuple[str, ...], collected: tuple[str, ...], lost: str, output: str) -> None:
    """Make a plan of directories and collected files, show it, and write it."""
    nodes = [_collect_node_info(each) for each in data]
    nodes += [_read_file(each, "recover collect", RecoveryNodeInfo) for each in collected]
    plan = make_plan(nodes, _parse_node_ids(lost), os.urandom(CLUSTER_ID_BYTES))
    lines = _format_plan(plan)
    names = [each.node for each in plan.changes]
    _write_file(output, "recover plan", encode(plan), lines, {"lost": plan.lost, "nodes": names})
    for line in _truncate(lines):
        click.echo(line)
    click.echo(
        f"\n{DATA_LOSS_WARNING}\n\nNothing is changed yet. On each of the nodes {_join_ids(names)}, with all of them stopped:"
    )
    click.echo(f"  argosy recover apply --data DIR {output}")


def apply_plan(data: str, file: str, confirmed: bool) -> None:
    """Carry a plan out in one directory."""
    plan = _read_file(file, "recover plan", RecoveryPlan)
    directory = open_stopped_data_dir(data)
    identity = directory.identity
    directory.close()
    node_change = next((each for each in plan.changes if identity is not None and each.node == identity.node), None)
    if node_change is None or identity is None:
        raise NodeError(f"{data} is of a node that this plan says nothing of: make a plan of all surviving nodes")
    for line in _truncate(_format_plan(plan)):
        click.echo(line)
    click.echo(f"\n{DATA_LOSS_WARNING}\n")
    if not confirmed:
        first = str(plan.lost[0])
        typed = click.prompt(f"To give up what nodes {_join_ids(plan.lost)} held, type the number of the first of them")
        if typed.strip() != first:
            raise NodeError("nothing was changed")
    if apply_data_dir_change(data, node_change, lambda logs: _build_audit_record(node_change, logs)):
        rest = [each.node for each in plan.changes if each.node != node_change.node]
        click.echo(f"node {node_change.node} is of cluster {plan.new_cluster_id.hex()[:8]} now: start it as always")
        if rest:
            click.echo(f"the same plan must be applied on nodes {_join_ids(rest)}, before they start")
    else:
        click.echo(f"this was done before in {data}")


def _collect_node_info(data: str) -> Any:
    with open_stopped_node(data, affected_groups) as stopped:
        return collect_node_info(stopped)


def _parse_node_ids(lost: str) -> list[int]:
    try:
        return [int(each) for each in lost.split(",") if each.strip()]
    except ValueError as error:
        raise click.BadParameter(f"{lost!r} is not a list of node numbers", param_hint="--lost") from error


def _format_plan(plan: Any) -> list[str]:
    kept = sum(each.outcome == "kept" for each in plan.decisions)
    lines = [
        f"lost for ever: nodes {_join_ids(plan.lost)}",
        f"ranges that have their majority and stay as they are: {kept}",
    ]
    for each in plan.decisions:
        if each.outcome == "kept":
            continue
        what = f"range {each.group_id} [{format_range_key(each.start)}, {format_range_key(each.end)})"
        if each.group_id == 0:
            what = "group 0 (nodes and ranges)"
        if each.outcome == "dropped":
            lines.append(f"{what}: dropped, newer ranges own its keys")
            continue
        beside = "".join(f"; node {node} is at {index} of term {term}" for node, index, term in each.others)
        lines.append(
            f"{what}: begins again from node {each.node}, which ends at {each.index} of term {each.term}{beside}"
        )
        lines.append(
            "    nothing of it is lost" if each.has_quorum else "    ACKNOWLEDGED WRITES AFTER THAT MAY BE LOST"
        )
        if each.outdated:
            lines.append("    IT IS OLD: group 0 knows newer ranges over these keys, and nothing of them survives")
    return lines


def _truncate(lines: list[str]) -> list[str]:
    most = 3 * PRINTED_RANGES_MAX
    return lines if len(lines) <= most else [*lines[:most], f"… and {len(lines) - most} lines more, in the plan's file"]


def _build_audit_record(node_change: Any, logs: Any) -> bytes:
    """What stood in the logs that are changed, with the entries that go."""
    groups = {}
    for each in node_change.rewrites:
        log = logs.get(each.group_id)
        if log is None:
            continue
        removed = log.entries[max(0, each.first_index - 1 - log.base[0]) :]
        groups[each.group_id] = {
            "hard": log.hard_state,
            "base": log.base,
            "last": each.last,
            "removed": [[entry.term, entry.kind, entry.body.hex()] for entry in removed],
        }
    record = {
        "node": node_change.node,
        "life": node_change.incarnation,
        "cluster": node_change.cluster.hex(),
        "groups": groups,
    }
    return json.dumps(record, indent=1).encode()


def _write_file(output: str, kind: str, payload: bytes, lines: list[str], fields: dict[str, Any]) -> None:
    content = {"argosy": kind, **fields, "says": lines, "sealed": payload.hex()}
    path = Path(output)
    try:
        if path.exists():
            raise NodeError(f"{output} exists already: name another file")
        write_atomic(path.parent, path.name, json.dumps(content, indent=1, ensure_ascii=False).encode())
    except OSError as error:
        raise NodeError(f"{output} cannot be written: {error}") from error


def _read_file(file: str, kind: str, expected_type: type) -> Any:
    try:
        content = json.loads(Path(file).read_bytes())
        if content["argosy"] != kind:
            raise NodeError(f"{file} is what `argosy {content['argosy']}` wrote, not `argosy {kind}`")
        message = decode(bytes.fromhex(content["sealed"]))
    except (OSError, ValueError, KeyError, TypeError, Malformed) as error:
        raise NodeError(f"{file} cannot be read: {error}") from error
    if type(message) is not expected_type:
        raise NodeError(f"{file} holds something else")
    return message


def _join_ids(nodes: Any) -> str:
    return ", ".join(map(str, nodes))
