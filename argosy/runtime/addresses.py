"""The addresses that a node stores, with which it finds the other nodes after a restart."""

from collections.abc import Callable
from dataclasses import dataclass

from argosy.node.protocol.messages import Incarnations
from argosy.ranges.routing.range_cache import RangeCache

NodeAddresses = tuple[tuple[int, str], ...]  # (node, address) pairs


@dataclass(slots=True)
class SavedAddresses:
    """The placement driver's members, and all nodes but this one. `save(pd_members, peers)` makes both durable."""

    pd_members: NodeAddresses
    peers: NodeAddresses = ()
    save: Callable[[NodeAddresses, NodeAddresses], None] = lambda pd_members, peers: None

    def update(
        self,
        own_node: int,
        range_cache: RangeCache,
        nodes: NodeAddresses,
        pd_members: NodeAddresses,
        incarnations: Incarnations = (),
    ) -> None:
        """Cache and store the lists of a heartbeat's reply. An empty list means that nothing has changed."""
        range_cache.replace_addresses(nodes, incarnations)
        range_cache.update_pd_nodes(pd_members)
        pd_members = pd_members or self.pd_members
        peers = tuple([each for each in nodes if each[0] != own_node]) if nodes else self.peers
        if (pd_members, peers) != (self.pd_members, self.peers):
            self.pd_members = pd_members
            self.peers = peers
            self.save(pd_members, peers)
