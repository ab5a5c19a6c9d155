"""The part of the cluster catalog that keeps the cluster version (docs/internals/formats.md#wire-and-cluster-versions).

The version rises in two steps. When all members have reported a newer release, the catalog sets a target. Each member
then promises durably never to run a release without it. The last promise raises the version. Reports alone would not be
enough, because a node can restart with its older release before the catalog hears of it.
"""

from collections.abc import Mapping

from argosy.node.protocol.messages import Done, Refused
from argosy.node.protocol.state_machine import Answer, ApplyResult, Wait
from argosy.node.protocol.versions import CLUSTER_VERSIONS, VersionRange, incompatibility
from argosy.ranges.placement.catalog.heartbeats import propose_update
from argosy.ranges.placement.metadata.format import CatalogStorage, NodeRecord
from argosy.ranges.placement.protocol.upgrade import (
    FIRST_NODE_VERSIONS,
    NodeIncompatible,
    NodeVersions,
    PutNodeVersions,
    UpgradeStatus,
)


class VersionCatalog:
    """The cluster version and the versions of the members, which mirror their stored rows.

    A member is any node in `nodes` that has not been removed, whether or not it is running.
    """

    def __init__(self, storage: CatalogStorage, nodes: Mapping[int, NodeRecord]) -> None:
        self._storage = storage
        self._nodes = nodes
        self.version, self.target, self.held = storage.cluster_version()
        self._reported = dict(storage.node_versions())

    def status(self) -> UpgradeStatus:
        """Return the state of the cluster and of each member."""
        members = [node for node, record in sorted(self._nodes.items()) if record.state != "removed"]
        nodes = tuple([(node, self._reported.get(node, FIRST_NODE_VERSIONS)) for node in members])
        return UpgradeStatus(self.version, self.target, self.held, nodes)

    def delays_join(self, supported: VersionRange) -> bool:
        """Return whether a new node must wait until the catalog has adopted the floor from a heartbeat (rule UP8)."""
        return self.version < CLUSTER_VERSIONS.lowest <= supported.lowest

    def served_status(self) -> UpgradeStatus:
        """Return the status for clients, who must never see a version below the floor. `apply` must not use it."""
        floor = CLUSTER_VERSIONS.lowest
        return self.status().replace(version=max(self.version, floor), target=max(self.target, floor))

    def check_heartbeat(self, node: int, versions: NodeVersions) -> Answer | Wait | None:
        """Return None if a heartbeat's versions are acceptable and stored. Otherwise refuse or store them."""
        if reason := incompatibility(versions.supported, max(self.version, versions.version), self.version):
            return Answer(NodeIncompatible(reason))
        stored = self._reported.get(node, FIRST_NODE_VERSIONS)
        if stored.supported == versions.supported and stored.promised >= versions.promised:
            return None
        return Wait(("versions", node), propose_update(PutNodeVersions(node, versions)))

    def refuse_join(self, supported: VersionRange) -> Refused | None:
        """Return the refusal of a new node whose release does not support the version and the target, or None."""
        reason = incompatibility(supported, self.version, self.target)
        return Refused(reason) if reason else None

    def on_join(self, node: int, supported: VersionRange) -> None:
        """Record a node that is about to become a member. It stores the version together with its node id."""
        self._put_node(node, NodeVersions(supported.lowest, supported.highest, self.version, self.version))

    def apply_report(self, command: PutNodeVersions) -> ApplyResult:
        """Store a node's versions.

        The node may know more than the catalog, which loss-of-quorum recovery can have restarted from an old replica.
        """
        versions = command.versions
        self._put_node(command.node, versions)
        self._put(max(self.version, versions.version), max(self.target, versions.promised), self.held)
        self.advance()
        return ApplyResult(Done())

    def apply_hold(self) -> ApplyResult:
        """Keep the version as it is, unless it has begun to rise."""
        if self.target > self.version:
            reason = f"it is too late for a hold: the cluster version is already rising to {self.target}"
            return ApplyResult(Refused(f"{reason}; see `argosy upgrade status`"))
        self._put(self.version, self.target, True)
        return ApplyResult(Done())

    def apply_finalize(self) -> ApplyResult:
        """End the hold, unless the members run different releases."""
        status = self.status()
        if outdated := status.outdated_nodes():
            return ApplyResult(
                Refused(
                    f"these nodes do not support cluster version {status.available}: {', '.join(map(str, outdated))}; "
                    "restart them with the new release, or remove them with `argosy decommission`"
                )
            )
        self._put(self.version, self.target, False)
        self.advance()
        return ApplyResult(Done())

    def advance(self) -> None:
        """Raise the target and the version as far as the members allow. Call this after every change to a member."""
        members = [versions for _, versions in self.status().nodes]
        supported = min([each.highest for each in members], default=self.version)
        promised = min([each.promised for each in members], default=self.version)
        target = self.target if self.held else max(self.target, supported)
        self._put(max(self.version, promised), target, self.held)

    # Rows are written only when they change. A replica that replays the log of the previous release thus stores the
    # same rows as one that applied it before its upgrade.

    def _put(self, version: int, target: int, held: bool) -> None:
        if (version, target, held) != (self.version, self.target, self.held):
            self.version, self.target, self.held = version, target, held
            self._storage.put_cluster_version(version, target, held)

    def _put_node(self, node: int, versions: NodeVersions) -> None:
        if versions != self._reported.get(node, FIRST_NODE_VERSIONS):
            self._reported[node] = versions
            self._storage.put_node_versions(node, versions)
