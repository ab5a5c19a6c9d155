"""The JSON that the console's scripts read. It is no public interface. Keys are shortened, and made printable."""

from collections.abc import Iterable, Iterator
from typing import Any, Final

from argosy.node.base.terminal import escape_control_chars
from argosy.ranges.placement.protocol.admin import ClusterStatusResponse, NodeStatus, RangeStatus
from argosy.ranges.placement.scheduler.health import format_node_state, planes_of
from argosy.runtime.monitoring.summaries import RangeFigures
from argosy.txn.contention.messages import ContendedKey
from argosy.txn.protocol.key_notation import KeyNotation

KEY_CHARACTERS_MAX: Final = 100
CONTENDED_KEYS_MAX: Final = 8


def shorten(text: str) -> str:
    """Cut a text that may be as long as a key."""
    return text if len(text) <= KEY_CHARACTERS_MAX else text[: KEY_CHARACTERS_MAX - 1] + "…"


def status_json(status: ClusterStatusResponse, notation: KeyNotation) -> dict[str, Any]:
    """Return the health of the cluster, with a sentence for each problem."""
    return {
        "healthy": status.healthy,
        "failures": status.fault_tolerance,
        "ranges": status.ranges,
        "replicas": status.settings.replicas,
        "unavailable": status.unavailable,
        "under_replicated": status.under_replicated,
        "changing": status.active_operators,
        "placement_driver": {
            "leader": status.pd_leader,
            "members": status.pd_members,
            "failures": status.pd_fault_tolerance,
        },
        "problems": list(_problems(status)),
        "hot_spots": [
            {"range": each.group_id, "pattern": each.pattern, "key": shorten(notation.format(each.key))}
            for each in status.hot_spots
        ],
    }


def _problems(status: ClusterStatusResponse) -> Iterator[str]:
    for node in status.suspect_nodes:
        yield f"Node {node} is silent."
    for text, count in (
        ("Raft groups without a live majority", status.unavailable),
        ("Under-replicated Raft groups", status.under_replicated),
        ("Ranges without a known leader", status.leaderless),
        ("Corrupt replicas in quarantine", len(status.quarantined)),
        ("Ranges whose replicas differ", len(status.inconsistent)),
    ):
        if count:
            yield f"{text}: {count}."
    for one, other in status.broken_links:
        yield f"Nodes {one} and {other} cannot reach each other."
    yield from map(escape_control_chars, status.write_stall_reasons)
    yield from (problem for _, problem in status.sick_nodes)
    yield from (f"Warning: {text}" for text in status.warnings)
    for _, problem in status.gateway_problems:
        yield escape_control_chars(problem)


def node_json(
    node: int, address: str, status: NodeStatus | None, is_current: bool, answered: bool, per_second: float | None
) -> dict[str, Any]:
    """Return a node. Without a current `status` from the placement driver, it counts as down unless it has answered."""
    if status is not None and is_current:
        state = format_node_state(status)
        is_down = state.endswith(("silent", "dead"))
    else:
        state, is_down = "up" if answered else "no answer", not answered
    return {
        "node": node,
        "address": escape_control_chars(address),
        "labels": [shorten(escape_control_chars(f"{name}={value}")) for name, value in status.labels] if status else [],
        "state": state,
        "down": is_down,
        "busy_percent": status.busy_percent if status and is_current and not is_down else None,
        "per_second": per_second,
        "condition": status.condition if status and is_current and not is_down else "",
        "used_bytes": status and status.used,
        "room_bytes": status and status.room,
        "sync_seconds": status and status.sync_seconds,
    }


def planes_json(node: NodeStatus | None) -> dict[str, Any]:
    """Return a node's role in the control plane and its counts in the data plane, or nothing if they are unknown."""
    return {} if node is None else planes_of(node)._asdict()


def range_json(status: RangeStatus, figures: RangeFigures, notation: KeyNotation) -> list[Any]:
    """Return a range as [id, start, leader, voters, learners, bytes, load, figures, rule, met]."""
    descriptor = status.descriptor
    voters = [each.node for each in descriptor.replicas if each.is_voter]
    learners = [each.node for each in descriptor.replicas if not each.is_voter]
    return [
        descriptor.group_id,
        shorten(notation.format(descriptor.start)),
        status.leader,
        voters,
        learners,
        status.size,
        status.load,
        figures,
        shorten(escape_control_chars(status.rule)),
        status.is_rule_met,
    ]


def contended_json(keys: Iterable[ContendedKey], notation: KeyNotation) -> list[dict[str, Any]]:
    """Return the most contended keys of all nodes. A key whose leader has changed is reported by several."""
    totals: dict[bytes, tuple[float, float]] = {}
    for each in keys:
        waiting, turns = totals.get(each.key, (0.0, 0.0))
        totals[each.key] = waiting + each.mean_waiting, turns + each.turns_per_second
    ranked = sorted(totals.items(), key=lambda item: item[1], reverse=True)[:CONTENDED_KEYS_MAX]
    return [
        {"key": shorten(notation.format(key)), "waiting": waiting, "per_second": turns}
        for key, (waiting, turns) in ranked
    ]
