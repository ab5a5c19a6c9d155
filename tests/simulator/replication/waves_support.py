"""A saturated cluster for the tests of waves and of steady groups."""

from collections import Counter
from math import inf

from argosy.ranges.base.keys import USER_SPACE
from tests.perf.cost.load import SpreadMeter
from tests.simulator.invariants.waves import check_waves


class Load(SpreadMeter):
    """Three nodes with writers that count up the keys of the ranges that node 3 leads. Node 1 has the oracle."""

    def __init__(self, has_waves=True, writers=16, leading=(3,)):
        super().__init__(nodes=3)
        self.world = self._cluster.world
        self.nodes = {each.node: each for each in self._cluster.nodes}
        self.latencies = []
        self.only_key = None  # If this is set, the writers of the other keys end.
        self.acknowledged = Counter()
        self._cluster.step_observers.append(check_waves)
        for node in self.nodes.values() if not has_waves else ():
            object.__setattr__(node.store.settings, "saturated_entries", inf)
        for node in leading:
            for key in self.keys(node)[:writers]:
                self._client.spawn(self._write(key))
        self.world.run(self.warm_up_seconds)

    def _write(self, key):
        while self.only_key in (None, key):
            started = self.world.now
            yield from self._database.put(key, b"%d" % (self.acknowledged[key] + 1))
            self.acknowledged[key] += 1
            self.latencies.append(self.world.now - started)

    def watch(self, seconds):
        self.latencies = []
        self.world.run(seconds)
        return self.latencies

    def keys(self, node):
        replicas = self.nodes[node].store.replicas.by_group.values()
        starts = [each.machine.span()[0] for each in replicas if each.group_id and each.leader_term]
        return [each[1:] if each.startswith(USER_SPACE) else b"!" for each in starts]

    def leaders(self):
        replicas = self.nodes[3].store.replicas.by_group
        return {group_id: each.raft for group_id, each in replicas.items() if each.raft.leader_state is not None}

    def await_backlog(self):
        """Run until a deferred follower lacks entries in all groups of node 3, and return its node."""
        rafts = list(self.leaders().values())

        def is_behind(raft):
            return raft.leader_state.deferred is not None and raft.leader_state.deferred.next < raft.commit

        assert self.world.run(1.0, lambda: all(map(is_behind, rafts))), "no follower is deferred"
        return rafts[0].leader_state.deferred.member.node

    def check_values(self):
        def read():
            for key, count in list(self.acknowledged.items()):
                assert count <= int((yield from self._database.get(key))) <= self.acknowledged[key] + 1

        self._run(read())
