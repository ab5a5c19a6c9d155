"""Serializers for the `--json` output of the admin commands.

The keys are a public interface. They are spelled out here so that renaming a message field cannot change them.
"""

from typing import Any

from ranges.keys import range_key_text
from ranges.placement.leaving import PlanIs
from ranges.placement.messages import NodeStatus, RangeStatus, Rules, StatusIs


def status_json(status: StatusIs) -> dict[str, Any]:
    """Return the output of `argosy status`, apart from the certificates."""
    return {
        "healthy": status.healthy,
        "failures": status.failures,
        "nodes": status.nodes,
        "ranges": status.ranges,
        "silent": status.silent,
        "draining": status.draining,
        "leaving": [{"node": node, "replicas": remaining} for node, remaining in status.leaving],
        "full": status.full,
        "short": status.short,
        "stopped": status.stopped,
        "leaderless": status.leaderless,
        "moving": status.moving,
        "splitting": [{"range": group_id, "by_load": by_load} for group_id, by_load in status.splitting],
        "merging": [{"range": right, "into": left} for left, right in status.merging],
        "kept_seconds": status.kept_seconds,
        "rules": settings_json(status.rules),
        "quarantined": [{"range": group_id, "node": node} for group_id, node in status.quarantined],
        "replaced": [{"range": group_id, "node": node} for group_id, node in status.replaced],
        "inconsistent": status.inconsistent,
        "broken_links": [{"nodes": list(pair)} for pair in status.broken_links],
    }


def settings_json(settings: Rules) -> dict[str, Any]:
    """Return the output of `argosy rules`."""
    return {
        "replicas": settings.replicas,
        "split_bytes": settings.split_bytes,
        "split_load": settings.split_load,
        "dead_milliseconds": settings.dead_milliseconds,
        "merge_bytes": settings.merge_bytes,
    }


def node_json(status: NodeStatus) -> dict[str, Any]:
    """Return one element of the output of `argosy nodes`."""
    return {
        "node": status.node,
        "address": status.address,
        "labels": dict(status.labels),
        "life": status.life,
        "state": status.state,
        "silent_milliseconds": status.silent_milliseconds,
        "dead": status.dead,
        "replicas": status.replicas,
        "leaders": status.leaders,
        "short": status.short,
    }


def range_json(status: RangeStatus) -> dict[str, Any]:
    """Return one element of the output of `argosy ranges`."""
    descriptor = status.descriptor
    return {
        "range": descriptor.group,
        "start": range_key_text(descriptor.start),
        "end": range_key_text(descriptor.end),
        "start_hex": descriptor.start.hex(),
        "end_hex": descriptor.end.hex(),
        "span_version": descriptor.span_version,
        "configuration_version": descriptor.configuration_version,
        "replicas": [{"node": each.node, "replica": each.replica, "voter": each.voter} for each in descriptor.replicas],
        "leader": status.leader,
        "size": status.size,
        "load": status.load,
    }


def plan_json(plan: PlanIs) -> dict[str, Any]:
    """Return the plan that `argosy drain` and `argosy decommission` print."""
    unit = "leaders" if plan.order == "drain" else "replicas"
    return {
        "node": plan.node,
        "order": plan.order,
        "state": plan.state,
        "dead": plan.dead,
        "silent_milliseconds": plan.silent_milliseconds,
        "replicas": plan.replicas,
        "leaders": plan.leaders,
        "bytes": plan.bytes,
        "unheard": plan.unheard,
        "targets": [{"node": node, unit: count, "bytes": size} for node, count, size in plan.targets],
        "failures": plan.failures,
        "failures_after": plan.failures_after,
        "stuck_ranges": plan.stuck_ranges,
        "stuck": [{"group": group_id, "why": reason} for group_id, reason in plan.stuck],
        "why": plan.why,
        "possible": not plan.why,
    }
