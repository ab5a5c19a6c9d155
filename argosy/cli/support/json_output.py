"""Serializers for the `--json` output of the admin commands.

The keys are a public interface. They are spelled out here so that renaming a message field cannot change them.
"""

from collections.abc import Mapping
from typing import Any

from argosy.ranges.base.keys import format_range_key
from argosy.ranges.base.locality import Locality
from argosy.ranges.placement.protocol.admin import ClusterStatusResponse, NodeStatus, RangeStatus
from argosy.ranges.placement.protocol.decommission import NodePlanResponse
from argosy.ranges.placement.protocol.messages import ClusterSettings
from argosy.ranges.placement.scheduler.health import planes_of
from argosy.txn.protocol.key_notation import KeyNotation


def status_json(status: ClusterStatusResponse, hot_spots: Mapping[int, object]) -> dict[str, Any]:
    """Return the output of `argosy status`, apart from the certificates."""
    return {
        "healthy": status.healthy,
        "failures": status.fault_tolerance,
        "survives": status.survives,
        "survival_limit": status.survival_limit,
        "unpreferred_leaders": status.unpreferred_leaders,
        "nodes": status.nodes,
        "ranges": status.ranges,
        "silent": status.suspect_nodes,
        "draining": status.draining,
        "leaving": [{"node": node, "replicas": remaining} for node, remaining in status.decommissioning],
        "full": status.write_stall_reasons,
        "short": status.under_replicated,
        "stopped": status.unavailable,
        "unavailable_ranges": status.unavailable_ranges,
        "leaderless": status.leaderless,
        "moving": status.active_operators,
        "splitting": [{"range": group_id, "by_load": by_load} for group_id, by_load in status.splitting],
        "merging": [{"range": right, "into": left} for left, right in status.merging],
        "kept_seconds": status.retention_seconds,
        "rules": settings_json(
            status.settings, status.leader_preferences, status.fixed_pd_voters, status.snapshot_rate
        ),
        "sick": [{"node": node, "problem": problem} for node, problem in status.sick_nodes],
        "warnings": status.warnings,
        "quarantined": [{"range": group_id, "node": node} for group_id, node in status.quarantined],
        "replaced": [{"range": group_id, "node": node} for group_id, node in status.replaced],
        "inconsistent": status.inconsistent,
        "broken_links": [{"nodes": list(pair)} for pair in status.broken_links],
        "hot_spots": list(hot_spots.values()),
        "failing_gateways": [{"node": node, "problem": problem} for node, problem in status.gateway_problems],
        "restoring": bool(status.restore_marker),
        "placement_driver": {
            "available": True,
            "members": status.pd_members,
            "leader": status.pd_leader,
            "failures": status.pd_fault_tolerance,
        },
    }


def settings_json(
    settings: ClusterSettings, leader_preferences: tuple[Locality, ...], pd_voters: int, snapshot_rate: int
) -> dict[str, Any]:
    """Return the output of `argosy rules`."""
    return {
        "replicas": settings.replicas,
        "split_bytes": settings.split_bytes,
        "split_load": settings.split_load,
        "dead_milliseconds": settings.dead_milliseconds,
        "merge_bytes": settings.merge_bytes,
        "balance_load": settings.balance_load,
        "prefer_leaders": [str(each) for each in leader_preferences],
        "placement_voters": pd_voters,
        "snapshot_rate": snapshot_rate,
    }


def node_json(status: NodeStatus, cluster: ClusterStatusResponse) -> dict[str, Any]:
    """Return one element of the output of `argosy nodes`."""
    planes = planes_of(status)
    return {
        "node": status.node,
        "address": status.address,
        "labels": dict(status.labels),
        "life": status.incarnation,
        "state": status.state,
        "silent_milliseconds": status.silent_milliseconds,
        "dead": status.dead,
        "replicas": status.replicas,
        "leaders": status.leaders,
        "short": status.write_stall_reason,
        "placement_driver": status.node in cluster.pd_members,
        "placement_driver_role": planes.pd_role,
        "range_replicas": planes.range_replicas,
        "range_leaders": planes.range_leaders,
        "busy_percent": status.busy_percent,
        "condition": status.condition,
        "condition_reason": status.condition_reason,
        "capacity_bytes": status.capacity,
        "used_bytes": status.used,
        "reclaimable_bytes": status.reusable,
        "room_bytes": status.room,
        "sync_seconds": status.sync_seconds,
        "work": status.work,
    }


def range_json(status: RangeStatus, hot_spots: Mapping[int, object], notation: KeyNotation) -> dict[str, Any]:
    """Return one element of the output of `argosy ranges`."""
    descriptor = status.descriptor
    return {
        "range": descriptor.group_id,
        "start": format_range_key(descriptor.start),
        "end": format_range_key(descriptor.end),
        "start_name": notation.format(descriptor.start),
        "end_name": notation.format(descriptor.end),
        "start_hex": descriptor.start.hex(),
        "end_hex": descriptor.end.hex(),
        "span_version": descriptor.range_version,
        "configuration_version": descriptor.configuration_version,
        "replicas": [
            {"node": each.node, "replica": each.replica_id, "voter": each.is_voter} for each in descriptor.replicas
        ],
        "leader": status.leader,
        "size": status.size,
        "load": status.load,
        "work": status.work,
        "rule": status.rule or "default",
        "rule_met": status.is_rule_met,
        "hot_spot": hot_spots.get(descriptor.group_id),
    }


def plan_json(plan: NodePlanResponse) -> dict[str, Any]:
    """Return the plan that `argosy drain` and `argosy decommission` print."""
    unit = "leaders" if plan.operation == "drain" else "replicas"
    return {
        "node": plan.node,
        "order": plan.operation,
        "state": plan.state,
        "dead": plan.dead,
        "silent_milliseconds": plan.silent_milliseconds,
        "replicas": plan.replica_count,
        "leaders": plan.leader_count,
        "bytes": plan.bytes,
        "unheard": plan.unreported_ranges,
        "targets": [{"node": node, unit: count, "bytes": size} for node, count, size in plan.targets],
        "failures": plan.fault_tolerance,
        "failures_after": plan.fault_tolerance_after,
        "survives": plan.survives,
        "survives_after": plan.survives_after,
        "stuck_ranges": plan.blocked_count,
        "stuck": [{"group": group_id, "why": reason} for group_id, reason in plan.blocked],
        "why": plan.reason,
        "possible": not plan.reason,
    }
