"""Simulated clusters that lose a pinned region, give up its ranges, and see its nodes return (rules LR1 to LR8)."""

from contextlib import suppress
from io import BytesIO
from random import Random
from unittest.mock import patch

from argosy.node.base.config import PD_GROUP_ID
from argosy.node.protocol.messages import Refused
from argosy.ranges.base.keys import USER_SPACE
from argosy.ranges.placement.controller.heartbeat_sender import LocalReplicas
from argosy.ranges.placement.controller.lost_ranges import request_creation
from argosy.ranges.placement.protocol.admin import AdminSplit, ListRanges
from argosy.ranges.placement.protocol.lost_ranges import AdminGiveUp, GetLossPlan, LossPlan, ReplaceRange
from argosy.ranges.placement.protocol.merge import AdminMerge, BeginMerge
from argosy.ranges.placement.protocol.messages import AllocateGroup, PutDescriptors
from argosy.ranges.placement.protocol.rules import RemovePlacementRule, SetPlacementRule
from argosy.ranges.state.merge import PrepareMerge
from argosy.ranges.state.split import Split
from argosy.testing.sim.zones import ZoneLayout, parse_sites
from argosy.txn.client.context import MemoryLimits
from argosy.txn.protocol.errors import OPERATION_ERRORS
from argosy.txn.protocol.replies import BelowSafePoint, PrewriteResponse
from argosy.txn.requests.large import BeginLargeTxn, LargePrewrite
from argosy.txn.requests.read import ReadRequest
from argosy.txn.requests.resolve import ResolveIntents
from argosy.txn.requests.write import Prewrite
from tests.simulator.invariants.convergence import run_full_gc
from tests.simulator.invariants.rules import check_rules_met
from tests.simulator.rule_scenarios import RULE, START, ask, require
from tests.simulator.zone_scenarios import ZonedCluster


class PinnedRegion(ZonedCluster):
    """Three nodes in other regions, and `replicas` in the east, which alone holds the keys with the prefix `p`."""

    def __init__(self, seed: int, replicas: int = 1) -> None:
        sites = parse_sites("west/a south/a north/a" + " east/a" * replicas)
        super().__init__(seed, ZoneLayout(sites, region_seconds=0.005), ranges=1)
        self.cluster.request_new_node = lambda: None
        self.router = self.admin_client.client.router
        self.database = self.admin_client.open_core()
        self.survivors = self.cluster.nodes[:3]
        self.east = self.cluster.nodes[3:]
        self.lost = tuple(each.node for each in self.east)
        self.order(SetPlacementRule(RULE.replace(replicas=replicas, required=(("region", "east"),))))
        check_rules_met(self.cluster)
        self.world.run(4.0)
        for key in (b"a", b"p", b"z"):
            self.execute(self.database.put(key, b"old"))

    def descriptor(self, key: bytes):
        return ask(self, ListRanges(USER_SPACE + key, 1)).ranges[0].descriptor

    def call(self, key: bytes, message):
        return self.execute(self.router.call(USER_SPACE + key, message, 20.0)).reply

    def lose_region(self) -> None:
        for node in self.east:
            node.crash(silent=True)
        self.world.run(6.0)
        self.order(RemovePlacementRule(RULE.subject, RULE.name))

    def plan(self) -> LossPlan:
        plan = ask(self, GetLossPlan(self.lost))
        require(isinstance(plan, LossPlan) and plan.lost and not plan.recoverable, plan)
        return plan

    def give_up(self) -> None:
        self.order(AdminGiveUp(self.lost, self.plan().lost))

    def rows(self) -> dict[bytes, bytes]:
        return dict(self.execute(self.database.scan(b"a", b"zz")))

    def let_region_return(self) -> None:
        """Restart the lost nodes with late heartbeats, and require that they admit no write before they stop."""
        for node in self.east:
            node.restart()

        def have_stopped() -> bool:
            for node in self.east:
                for group_id, replica in node.store.replicas.by_group.items() if node.up else ():
                    state = group_id and replica.machine and replica.machine.leader_state
                    require(not (state and state.writes_enabled), f"{node} admits writes in group {group_id}")
            return all(node.dead for node in self.east)

        with patch.object(LocalReplicas, "stop_removed"):
            self.world.run(4.0, have_stopped)
        require(self.world.run(30.0, have_stopped), "a removed node keeps running")


def _write_until(region: PinnedRegion, prefixes: bytes, is_large: bool, outcomes: dict, end: float):
    database = region.admin_client.open_core(timeout=2.0)
    if is_large:
        database.limits = MemoryLimits(1, batch_keys=1, open_file=BytesIO)
    while region.world.now < end:
        keys = tuple(b"%c%d" % (each, len(outcomes)) for each in prefixes)
        outcomes[keys] = False
        transaction = database.begin()
        with suppress(*OPERATION_ERRORS):
            for key in keys:
                transaction.put(key, b"value")
            yield from transaction.commit()
            outcomes[keys] = True


def lost_region(seed: int) -> None:
    """Lose the region under load, and crash survivors while its ranges are given up."""
    rng = Random(f"loss of {seed}")
    region = PinnedRegion(seed, replicas=rng.choice((1, 3)))
    region.order(AdminSplit(START + b"3"))
    old_ts = region.execute(region.router.get_timestamps())
    outcomes: dict[tuple[bytes, ...], bool] = {}
    for prefixes in (b"az", b"apz", b"pyz"):
        for is_large in (False, False, True):
            region.admin_client.spawn(_write_until(region, prefixes, is_large, outcomes, region.world.now + 1.0))
    region.world.run(rng.uniform(0.5, 1.0))
    region.lose_region()
    request = AdminGiveUp(region.lost, region.plan().lost)
    region.admin_client.spawn(region.router.call_pd(request, 1.0))
    for seconds in (0.08, 2.0, 1.0):
        region.world.run(rng.uniform(0.0, seconds))
        victim = rng.choice(region.survivors)
        victim.crash()
        victim.restart()
    region.order(request)
    region.execute(region.database.put(b"p", b"new"))
    require(isinstance(region.call(b"p", ReadRequest((START,), old_ts)), BelowSafePoint), "the past is readable")
    region.let_region_return()
    rows = region.rows()
    require({key: rows[key] for key in rows if key[:1] == b"p"} == {b"p": b"new"}, rows)
    for keys, is_acknowledged in outcomes.items():
        if keys[0][:1] == b"a":  # The primary has survived.
            require((keys[0] in rows) == (keys[-1] in rows), f"{keys} are left in part")
            require(keys[0] in rows or not is_acknowledged or len(keys) == 3, f"{keys} are lost")
    region.execute(run_full_gc(region.router))
    region.world.run(20.0)
    require(region.status().healthy, region.status())
    require(region.rows() == rows, "the rows have changed")


def stranded_intents(seed: int) -> None:
    """Check the outcome of each kind of transaction that had a key in the lost range (rule LR6)."""
    region = PinnedRegion(seed)
    start_ts = region.execute(region.router.get_timestamps())
    # The second lacks an intent in the lost range, so it has not committed. The third has.
    for names in (b"p1 z1", b"a2 p2 z2", b"a3 p3 z3", b"p4 z4", b"p5 z5"):
        keys = tuple(USER_SPACE + each for each in names.split())
        txn_id = names.ljust(16)
        is_large = names >= b"p4"
        if is_large:
            region.call(b"p", BeginLargeTxn(keys[0], txn_id, start_ts, ((keys[0], keys[-1] + b"0"),)))
        for key in [each for each in keys if each != START + b"2"]:
            fields = txn_id, start_ts, start_ts, start_ts + 1, ((key, b"new", False),), keys[0]
            write_keys = keys if key == keys[0] else ()
            reply = region.call(
                key[1:], LargePrewrite(*fields, (), False) if is_large else Prewrite(*fields, write_keys, True)
            )
            require(isinstance(reply, PrewriteResponse), reply)
    region.call(b"z", ResolveIntents((USER_SPACE + b"z3",), b"a3 p3 z3".ljust(16), (start_ts + 1,), start_ts))
    region.lose_region()
    region.give_up()
    region.execute(region.database.put(b"z5", b"later"))
    require(region.rows() == {b"a": b"old", b"a3": b"new", b"z": b"old", b"z3": b"new", b"z5": b"later"}, region.rows())


def unreported_split(seed: int) -> None:
    """Lose a range just after a split, which is reported too late or only for its left side. Then merge it."""
    region = PinnedRegion(seed)
    sides = region.call(b"p", Split(START + b"5", ask(region, AllocateGroup()).group_id))
    region.lose_region()
    if seed % 2:
        region.order(PutDescriptors((sides.left,), (9,)))
    (lost, *_) = region.plan().lost
    region.give_up()
    new = region.descriptor(b"p")
    for key in (b"p", b"p7"):
        region.execute(region.database.put(key, b"new"))
    region.order(PutDescriptors((sides.left, sides.right), (9, 9)))
    ask(region, ReplaceRange(region.lost, lost, 1, new.range_version + 1))
    region.execute(request_creation(new))
    region.world.run(15.0)
    require(isinstance(ask(region, AdminMerge(START)), Refused), "the neighbor has lost its history")
    region.execute(run_full_gc(region.router))
    region.order(AdminMerge(START))
    region.execute(request_creation(new))
    require(region.rows() == {b"a": b"old", b"p": b"new", b"p7": b"new", b"z": b"old"}, region.rows())


def frozen_neighbor(seed: int) -> None:
    """Lose the left side of a pending merge, whose right side is frozen."""
    region = PinnedRegion(seed)
    left, right = region.descriptor(b"p"), region.descriptor(b"z")
    region.lose_region()
    merge = ask(region, BeginMerge(left.group_id, right.group_id))
    region.call(b"z", PrepareMerge(merge.merge_id, left.group_id))
    region.give_up()
    region.world.run(25.0)
    require(not region.status().merging, region.status())
    require(region.rows() == {b"a": b"old", b"z": b"old"}, region.rows())


def return_behind_proxy(seed: int) -> None:
    """Restart a lost node that reaches the placement driver's leader only through other nodes (rule LR8)."""
    region = PinnedRegion(seed)
    region.lose_region()
    region.give_up()
    (returning,) = region.east
    (leader,) = [each for each in region.survivors if not each.store.replicas.by_group[PD_GROUP_ID].is_follower]
    region.world.network.block([(returning.name, leader.name), (leader.name, returning.name)])
    region.let_region_return()


def surviving_replica(seed: int) -> None:
    """Check that a range is kept while another node holds it or may hold it."""
    region = PinnedRegion(seed, replicas=3)
    *lost, survivor = region.east
    nodes = tuple(each.node for each in lost)
    require("is running" in str(ask(region, GetLossPlan(nodes))), "a running node counts as lost")
    region.lose_region()
    require("may hold a replica" in str(ask(region, GetLossPlan(nodes))), "a silent node is ignored")
    survivor.restart()
    region.world.run(3.0)
    plan = ask(region, GetLossPlan(nodes))
    require(plan == LossPlan((), (region.descriptor(b"p"),)), plan)
    reply = ask(region, AdminGiveUp(nodes, plan.recoverable))
    require(isinstance(reply, Refused) and not reply.retryable, reply)


SCENARIOS = {
    each.__name__: each
    for each in (
        lost_region,
        stranded_intents,
        unreported_split,
        frozen_neighbor,
        return_behind_proxy,
        surviving_replica,
    )
}
