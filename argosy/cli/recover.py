"""The command `argosy recover`, which restarts ranges that have permanently lost their quorum.

This module prints the warnings, asks for confirmation, and reads and writes the files that the operator copies between
machines. `ranges/placement/recovery/plan.py` makes the plan, and `node/storage/recovery.py` applies it to a data
directory.
"""

import json
import os
import shlex
from functools import partial
from pathlib import Path
from typing import Any

import click

from argosy.cli.support.give_up import give_up_command
from argosy.node.base.codec import decode, encode
from argosy.node.base.errors import Malformed, NodeError
from argosy.node.base.files import exists, write_atomic
from argosy.node.base.nesting import shallow_json
from argosy.node.base.pinned_path import DataPath, PinnedPath, pinned
from argosy.node.storage.disk.data_dir import CLUSTER_ID_BYTES, open_stopped_data_dir, store_directories
from argosy.node.storage.recovery import DataDirChange, apply_data_dir_change, open_stopped_node
from argosy.ranges.placement.recovery.collect import RecoveryNodeInfo, collect_node_info
from argosy.ranges.placement.recovery.plan import RecoveryPlan, make_plan
from argosy.ranges.placement.recovery.quarantine import affected_groups
from argosy.sql.storage.key_notation import format_with_ids

PRINTED_RANGES_MAX = 50  # Roughly how many ranges are printed. The plan file lists all of them.

DATA_LOSS_WARNING = """\
Recovery can lose acknowledged writes. For every range that is restarted:
 - Writes after the log entry shown above are lost if only the lost nodes had them. Their number cannot be known.
 - Transactions over several ranges may be partly applied, and earlier reads may have seen data that is now lost.
   The history before the recovery is therefore not strictly serializable. From the next start on, it is again.
 - Transactions that were in progress are aborted, unless all of their writes have survived.
The lost nodes are removed permanently. Never start them again, from any copy of their data directories: together
they would still form the old cluster. The recovered cluster has a new id and refuses them."""
AFTER_RECOVERY = """\
Once all survivors run, add nodes, and run these commands with the options that reach the cluster. Replace BACKUPS with
the directory or URL of the backups. Their chain cannot be extended, so a schedule takes none until you have done so.
If they are encrypted, add --passphrase-file FILE to the backup.
  argosy check --sql
  argosy backup BACKUPS --full"""


@click.group("recover")
def recover_command() -> None:
    """Recover ranges that have permanently lost a majority of their replicas.

    Recovery can lose acknowledged writes. Use it only if the lost nodes cannot be brought back, and never start them
    again afterwards. If a range has no replica left, run `argosy recover give-up` first, while the cluster is running.

    \b
    1. Stop all surviving nodes.
    2. Collect the state of each survivor that is on another machine:
         argosy recover collect --data DIR --output node3.json
    3. Make a plan from all survivors:
         argosy recover plan --data DIR --collected node3.json --lost 1,2 --output plan.json
    4. Apply the plan to every survivor:
         argosy recover apply --data DIR plan.json
    5. Start the survivors as usual, and run the commands that step 4 has printed.
    """


recover_command.add_command(give_up_command)


@recover_command.command("collect")
@click.option(
    "--data",
    required=True,
    type=click.Path(exists=True, file_okay=False),
    help="Read this data directory of a stopped node.",
)
@click.option(
    "--output", required=True, type=click.Path(dir_okay=False), help="Write the node's state to this new file."
)
def collect_command(data: str, output: str) -> None:
    """Write a stopped node's state to a file.

    `argosy recover plan` can read the file on another machine. This command does not change the node's data.
    """
    write_collected(data, output)


@recover_command.command("plan")
@click.option(
    "--data",
    multiple=True,
    type=click.Path(exists=True, file_okay=False),
    help="Include the stopped node with this data directory. Can be repeated.",
)
@click.option(
    "--collected",
    multiple=True,
    type=click.Path(exists=True, dir_okay=False),
    help="Include the node in this file from `argosy recover collect`. Can be repeated.",
)
@click.option("--lost", required=True, help="Treat these nodes as permanently lost: ids, separated by commas.")
@click.option("--output", required=True, type=click.Path(dir_okay=False), help="Write the plan to this new file.")
def plan_command(data: tuple[str, ...], collected: tuple[str, ...], lost: str, output: str) -> None:
    """Choose the replica from which each range restarts.

    The command lists the ranges that can lose writes. It does not change the nodes' data.
    """
    write_plan(data, collected, lost, output)


@recover_command.command("apply")
@click.option(
    "--data",
    required=True,
    type=click.Path(exists=True, file_okay=False),
    help="Apply the plan to this data directory of a stopped node.",
)
@click.option("--yes-lose-writes", "confirmed", is_flag=True, help="Skip the confirmation.")
@click.argument("plan_file", metavar="PLAN", type=click.Path(exists=True, dir_okay=False))
def apply_command(data: str, confirmed: bool, plan_file: str) -> None:
    """Apply PLAN to one surviving node.

    If the command is interrupted, run it again.
    """
    apply_plan(data, plan_file, confirmed)


def write_collected(data: str, output: str) -> None:
    """Write the recovery information of all stores in a stopped node's directory to the file `output`."""
    info, *further = _collect_stores(data)
    lines = [
        f"node {each.node}: {len(each.replicas)} replicas, {'with' if each.catalog else 'without'} a replica of the "
        "placement driver"
        for each in (info, *further)
    ]
    fields: dict[str, object] = {"node": info.node, "cluster": info.cluster.hex()}
    if further:
        fields["stores"] = [encode(each).hex() for each in further]
    _write_file(output, "recover collect", encode(info), lines, fields)
    click.echo(f"{'; '.join(lines)}; written to {output}")


def write_plan(data: tuple[str, ...], collected: tuple[str, ...], lost: str, output: str) -> None:
    """Make a plan from data directories and collected files, write it to `output`, and print it."""
    nodes = [info for each in data for info in _collect_stores(each)]
    nodes += [info for each in collected for info in _read_file(each, "recover collect", RecoveryNodeInfo)]
    plan = make_plan(nodes, _parse_node_ids(lost), os.urandom(CLUSTER_ID_BYTES), format_with_ids)
    lines = _format_plan(plan)
    node_ids = [each.node for each in plan.changes]
    _write_file(output, "recover plan", encode(plan), lines, {"lost": plan.lost, "nodes": node_ids})
    for line in _truncate(lines):
        click.echo(line)
    click.echo(f"\n{DATA_LOSS_WARNING}\n")
    click.echo(
        f"Nothing has been changed yet. With all nodes stopped, run this for each of nodes {_join_ids(node_ids)}:"
    )
    click.echo(f"  argosy recover apply --data DIR {shlex.quote(output)}")


def apply_plan(data: str, file: str, confirmed: bool) -> None:
    """Apply the plan in `file` to all stores of a data directory, after asking unless `confirmed` is set."""
    plan = _read_file(file, "recover plan", RecoveryPlan)[0]
    with pinned(data) as root:
        _apply_to_stores(root, plan, confirmed)


def _apply_to_stores(data: PinnedPath, plan: RecoveryPlan, confirmed: bool) -> None:
    changes = {store: _change_of(store, plan) for store in store_directories(data).values()}
    for line in _truncate(_format_plan(plan)):
        click.echo(line)
    click.echo(f"\n{DATA_LOSS_WARNING}\n")
    if not confirmed:
        expected = str(plan.lost[0])
        answer = click.prompt(
            f"To accept losing the writes on nodes {_join_ids(plan.lost)}, type the first of these ids"
        )
        if answer.strip() != expected:
            raise NodeError("not confirmed, so nothing was changed")
    applied = [
        change.node
        for store, change in changes.items()
        if apply_data_dir_change(store, change, partial(_build_audit_record, change))
    ]
    for node in applied:
        click.echo(f"node {node} now belongs to cluster {plan.new_cluster_id.hex()[:8]}; start it as usual")
    if not applied:
        click.echo(f"the plan has already been applied to {data}")
    elif other_nodes := [each.node for each in plan.changes if each not in changes.values()]:
        click.echo(f"apply the same plan to nodes {_join_ids(other_nodes)} before you start them")
    if applied:
        click.echo(AFTER_RECOVERY)


def _change_of(store: DataPath, plan: RecoveryPlan) -> DataDirChange:
    directory = open_stopped_data_dir(store)
    identity = directory.identity
    directory.close()
    change = next((each for each in plan.changes if identity is not None and each.node == identity.node), None)
    if change is None:
        raise NodeError(f"the node in {store} is not part of this plan; make a plan from all surviving nodes")
    return change


def _collect_stores(data: str) -> list[RecoveryNodeInfo]:
    infos = []
    with pinned(data) as root:
        for store in store_directories(root).values():
            with open_stopped_node(store, affected_groups) as stopped:
                infos.append(collect_node_info(stopped))
    return infos


def _parse_node_ids(lost: str) -> list[int]:
    try:
        return [int(each) for each in lost.split(",") if each.strip()]
    except ValueError as error:
        raise click.BadParameter(
            f"{lost!r} is not a list of node ids separated by commas", param_hint="--lost"
        ) from error


def _format_plan(plan: RecoveryPlan) -> list[str]:
    kept = sum(each.outcome == "kept" for each in plan.decisions)
    lines = [
        f"permanently lost nodes: {_join_ids(plan.lost)}",
        f"ranges that still have a majority and stay unchanged: {kept}",
    ]
    for each in plan.decisions:
        if each.outcome == "kept":
            continue
        subject = "the placement driver"
        if each.group_id:
            subject = f"range {each.group_id} [{format_with_ids(each.start)}, {format_with_ids(each.end)})"
        if each.outcome == "dropped":
            lines.append(f"{subject}: dropped, because newer ranges cover its keys")
            continue
        other_replicas = "".join(f"; node {node} is at index {index}, term {term}" for node, index, term in each.others)
        lines.append(
            f"{subject}: restarts from node {each.node}, whose log ends at index {each.index}, term "
            f"{each.term}{other_replicas}"
        )
        lines.append(
            "    no writes are lost" if each.has_quorum else "    ACKNOWLEDGED WRITES AFTER THAT ENTRY MAY BE LOST"
        )
        if each.outdated:
            lines.append(
                "    OUTDATED: the placement driver knows newer ranges for these keys, but none of their "
                "replicas survived"
            )
    return lines


def _truncate(lines: list[str]) -> list[str]:
    limit = 3 * PRINTED_RANGES_MAX
    return lines if len(lines) <= limit else [*lines[:limit], f"… and {len(lines) - limit} more lines in the plan file"]


def _build_audit_record(node_change: Any, logs: Any) -> bytes:
    """Return a JSON record of the rewritten Raft logs: their previous state and the entries that are removed."""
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
        if exists(path):
            raise NodeError(f"{output} already exists; choose another file name")
        write_atomic(path.parent, path.name, json.dumps(content, indent=1, ensure_ascii=False).encode())
    except OSError as error:
        raise NodeError(f"cannot write {output}: {error}") from error


def _read_file(file: str, kind: str, expected_type: type) -> list[Any]:
    """Return the file's message, followed by those of further stores."""
    try:
        content = json.loads(shallow_json(Path(file).read_text("utf-8-sig")))
        if content["argosy"] != kind:
            raise NodeError(
                f"{file} was written by `argosy {content['argosy']}`, but a file from `argosy {kind}` is needed"
            )
        messages = [decode(bytes.fromhex(each)) for each in (content["sealed"], *content.get("stores", ()))]
    except (OSError, ValueError, KeyError, TypeError, Malformed) as error:
        raise NodeError(f"cannot read {file}: {error}") from error
    if any(type(each) is not expected_type for each in messages):
        raise NodeError(f"{file} does not contain the output of `argosy {kind}`")
    return messages


def _join_ids(nodes: Any) -> str:
    return ", ".join(map(str, nodes))
