"""The state of an upgrade, as a line of text and as JSON."""

from typing import Any

from argosy.cli.support import output
from argosy.ranges.placement.protocol.admin import ClusterStatusResponse
from argosy.ranges.placement.protocol.upgrade import UpgradeStatus


def describe_upgrade(upgrade: UpgradeStatus) -> str:
    """Return a line about an upgrade or a hold with the next step, or an empty string if there is neither."""
    current, outdated = f"cluster version {upgrade.version}", upgrade.outdated_nodes()
    if upgrade.target > upgrade.version:
        nodes = output.format_ids("node", upgrade.awaited_nodes())
        return f"{current} is rising to {upgrade.target}, and waits for {nodes} to run the new release"
    if outdated:
        then = "it is held" if upgrade.held else "it rises after that, unless you run `argosy upgrade hold`"
        nodes = output.format_ids("node", outdated)
        return f"mixed releases at {current}: version {upgrade.available} needs an upgrade of {nodes}; {then}"
    if upgrade.available > upgrade.version:
        return (
            f"{current} is held, and all nodes support version {upgrade.available}; run `argosy upgrade finalize`, or "
            "roll the nodes back"
        )
    return f"{current} is held until `argosy upgrade finalize`" if upgrade.held else ""


def upgrade_json(cluster: ClusterStatusResponse) -> dict[str, Any]:
    """Return the output of `argosy upgrade`, which is also the key `upgrade` of `argosy status`."""
    upgrade = cluster.upgrade
    return {
        "version": upgrade.version,
        "target": upgrade.target,
        "available": upgrade.available,
        "held": upgrade.held,
        "outdated": upgrade.outdated_nodes(),
        "awaited": upgrade.awaited_nodes(),
        "nodes": [
            {"node": node, "lowest": each.lowest, "highest": each.highest, "silent": node in cluster.suspect_nodes}
            for node, each in upgrade.nodes
        ],
    }
