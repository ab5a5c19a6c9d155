"""The check that precedes the rise of a data directory to the floor (rule UP8).

That rise is safe in any case, but it cannot be undone, and it ends the rolling upgrade that the operator has in mind.
"""

from dataclasses import replace
from typing import Final

from argosy.node.base.errors import DirectoryError
from argosy.node.protocol.versions import CLUSTER_VERSIONS, FIRST_VERSION, FLOOR_RELEASE, WIRE_VERSIONS
from argosy.node.storage.disk.data_dir import StoredIdentity
from argosy.runtime import remote

PROBE_SECONDS: Final = 2.0
_ANY_RELEASE: Final = replace(
    remote.PROBE_HELLO, wire_versions=WIRE_VERSIONS._replace(lowest=FIRST_VERSION), lowest_version=0
)


def require_full_stop(stored: StoredIdentity, tls_dir: remote.StrPath | None) -> None:
    """Raise `DirectoryError` if the directory is below the floor, and a node of its cluster runs an earlier release."""
    addresses = {node: address for node, address in stored.routes + stored.peers if node != stored.node}
    if stored.promised_version >= CLUSTER_VERSIONS.lowest or not addresses:
        return
    for hello, _ in remote.probe_nodes(addresses, tls_dir, "node", PROBE_SECONDS, _ANY_RELEASE):
        if hello.cluster == stored.cluster and hello.highest_version < CLUSTER_VERSIONS.highest:
            raise DirectoryError(
                f"node {hello.node} runs an earlier release of Argosy, and this node has cluster version "
                f"{stored.cluster_version}, which is too old for a rolling upgrade; stop all nodes and start them "
                f"with this release, or first upgrade to {FLOOR_RELEASE} and run `argosy upgrade finalize`"
            )
