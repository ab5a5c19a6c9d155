"""The operator controller, which runs the scheduler and executes its operators on the placement driver's leader.

New replicas start as learners and become voters after they have caught up. Leadership is transferred before the
leader's replica is removed. A split first allocates a group id, and a merge first moves both ranges to the same nodes.

A merge left pending by an earlier leader is resolved before any other operator runs on its ranges. Other interrupted
operators are not resumed: the scheduler finds the leftover learner and decides again.
"""

from collections.abc import Callable
from typing import Any, cast

from argosy.node.base.config import PD_GROUP_ID
from argosy.node.base.coroutine import Coro, Sleep, Spawn
from argosy.node.protocol.messages import (
    ChangeMembers,
    Done,
    GetProgress,
    NotLeader,
    ProgressResponse,
    Refused,
    TransferLeader,
)
from argosy.node.protocol.state_machine import Request
from argosy.ranges.base.messages import HotSpot
from argosy.ranges.placement.catalog.state_machine import ClusterCatalog
from argosy.ranges.placement.controller.decommission import Decommissioner
from argosy.ranges.placement.controller.history import History, HistoryEntry
from argosy.ranges.placement.controller.leader_context import LeaderContext
from argosy.ranges.placement.controller.lost_ranges import handle_loss, request_creation
from argosy.ranges.placement.controller.repeats import RepeatedRequests
from argosy.ranges.placement.metadata.format import PendingMerge
from argosy.ranges.placement.metadata.range_index import min_next_replica_id
from argosy.ranges.placement.protocol.admin import AdminSplit, MoveLeader, MoveReplica
from argosy.ranges.placement.protocol.conditions import GetHistory, HistoryResponse
from argosy.ranges.placement.protocol.config import (
    CATCH_UP_ENTRIES,
    COMMAND_ATTEMPTS,
    COOLDOWN_SECONDS,
    COPY_BYTES_PER_SECOND_MIN,
    FAILURE_COOLDOWN_SECONDS,
    LOAD_SPLIT_KEY_ATTEMPTS,
    POLL_SECONDS,
    SPLIT_KEY_ATTEMPTS,
    SPLIT_KEY_PAUSE_SECONDS,
)
from argosy.ranges.placement.protocol.decommission import AdminNodeOperation, GetNodePlan
from argosy.ranges.placement.protocol.lost_ranges import AdminGiveUp, GetLossPlan
from argosy.ranges.placement.protocol.merge import AdminMerge
from argosy.ranges.placement.protocol.messages import AllocateGroup, AllocateGroupResponse, PutDescriptors
from argosy.ranges.placement.protocol.rules import GetPlacementPlan, ListPlacementRules
from argosy.ranges.placement.scheduler.goals import Reason
from argosy.ranges.placement.scheduler.placement_index import Placement
from argosy.ranges.routing.router import Router
lazy from argosy.node.base.containment import contain
lazy from argosy.ranges.placement.controller.admin import to_operator
lazy from argosy.ranges.placement.controller.consistency_check import check_group
lazy from argosy.ranges.placement.controller.merge import merge_obstacle, resolve_merge, run_merge
lazy from argosy.ranges.placement.controller.pacing import poll_pauses, wait_for_next_round
lazy from argosy.ranges.placement.controller.rules import report_rules
lazy from argosy.ranges.placement.scheduler.health import alive_nodes
lazy from argosy.ranges.placement.scheduler.nodes.distance import Distances
lazy from argosy.ranges.placement.scheduler.obstacles import obstacles
lazy from argosy.ranges.placement.scheduler.operators import (
    ChangeReplicas,
    MergeRanges,
    MoveByLoad,
    Operator,
    RemoveDamaged,
    SplitByLoad,
    SplitBySize,
    operator_groups,
)
lazy from argosy.ranges.placement.scheduler.policy import new_leader, schedule
lazy from argosy.ranges.placement.scheduler.projection import ProjectedView
lazy from argosy.ranges.state.split import FindLoadSplitKey, FindSizeSplitKey, Split, SplitKeyResponse, SplitResponse


class OperatorController:
    """The executor of operators and admin requests. Every node has one, which is active while the node leads group 0.

    `run` is passed to the `ClusterCatalog`, and `services` is registered with the node.

    Invariants:

    - A group has at most one operator in progress, tracked in `ClusterView.target_placements`.
    - No request is sent on behalf of a leadership term that has ended.
    """

    def __init__(self, router: Router) -> None:
        self._router = router
        self._decommissioner = Decommissioner()
        self._repeats = RepeatedRequests()
        self.history = History()
        self._context: LeaderContext | None = None

    @property
    def context(self) -> LeaderContext | None:
        """The context of the current term, or None if this node does not lead the placement driver."""
        return self._context if self._context is not None and self._context.is_current else None

    def run(self, catalog: ClusterCatalog, term: int, delay: float = 0.0) -> Coro[None]:
        """Schedule and start operators periodically until the term ends. Admin requests do not wait for `delay`."""
        self._context = context = LeaderContext(catalog, term, self._router)
        if delay > 0.0:
            catalog.refresh_view()
            yield Sleep(delay)
        distances = Distances(catalog.now)
        while context.is_current:
            try:
                yield from self._run_round(context, distances)
            except Exception as error:
                contain("the scheduler", error)
            else:
                continue
            yield Sleep(COOLDOWN_SECONDS)

    def _run_round(self, context: LeaderContext, distances: Distances) -> Coro[None]:
        catalog = context.catalog
        for descriptor in list(catalog.uncreated.values()):
            yield Spawn(request_creation(descriptor))
        for merge in list(catalog.merges.pending.values()):
            if not {merge.left, merge.right} & catalog.cluster_view.target_placements.keys():
                yield Spawn(_contained(self._resolve_merge(context, merge)))
        cluster_view = catalog.refresh_view()
        catalog.examine_nodes()
        catalog.examine_distances(distances)
        catalog.update_relays()
        if catalog.leader_state is not None and catalog.leader_state.awaits_reports(
            catalog.nodes.values(), catalog.now
        ):
            yield Sleep(POLL_SECONDS)
            return
        cluster_view.observe_load()
        operators = schedule(cluster_view)
        for operator, (reason, text) in operators.items():
            yield Spawn(_contained(self.execute(context, operator, reason, text)))
        yield from self._decommissioner.remove_empty_nodes(context)
        yield from wait_for_next_round(cluster_view, list(operators))

    @property
    def services(self) -> dict[type, Callable[[Request], Coro[Any]]]:
        """The handlers of admin requests. A node that does not lead the placement driver answers `NotLeader`."""
        requests = (AdminSplit, AdminMerge, MoveReplica, MoveLeader, GetNodePlan, AdminNodeOperation, AdminGiveUp)
        reports = (GetPlacementPlan, ListPlacementRules, GetLossPlan)
        return {GetHistory: self._get_history, **dict.fromkeys(requests + reports, self._handle_admin_request)}

    def _get_history(self, _: Request) -> Coro[HistoryResponse]:
        yield from ()
        context = self.context
        problems = () if context is None else tuple(obstacles(context.catalog.refresh_view()))
        return HistoryResponse(self.history.changes(self._router.now()), problems)

    def _handle_admin_request(self, request: Request) -> Coro[Any]:
        context = self.context
        if context is None:
            return NotLeader(PD_GROUP_ID, self._router.range_cache.leaders.get(PD_GROUP_ID, 0))
        message = request.message
        if isinstance(message, (GetPlacementPlan, ListPlacementRules)):
            return (yield from report_rules(context, message, self._repeats))
        if isinstance(message, (GetLossPlan, AdminGiveUp)):
            return (yield from handle_loss(context, message))
        if isinstance(message, GetNodePlan):
            return (yield from self._decommissioner.handle(context, message))
        if self._repeats.is_repeat(context, message):
            return (yield from self._repeats.wait_for_reply(context, message))
        if isinstance(message, AdminNodeOperation):
            return (yield from self._repeats.execute(context, message, self._decommissioner.handle(context, message)))
        operator = to_operator(context.catalog, cast(AdminSplit | AdminMerge | MoveReplica | MoveLeader, message))
        if operator is None:
            return Done()
        if isinstance(operator, Refused):
            return operator
        for group_id in operator_groups(operator):
            if group_id in context.catalog.cluster_view.target_placements:
                return Refused(
                    f"range {group_id} is being changed or has just been changed; try again in a few seconds", True
                )
        # The catalog shows a split or a merge at once, but a move only in the course of its cooldown.
        keep_seconds = COOLDOWN_SECONDS if isinstance(message, (MoveReplica, MoveLeader)) else 0.0
        action = self._execute_and_reply(context, operator)
        return (yield from self._repeats.execute(context, message, action, keep_seconds))

    def _execute_and_reply(self, context: LeaderContext, operator: Operator) -> Coro[Done | Refused | NotLeader]:
        entry = yield from self._attempt(context, operator, Reason.REQUEST.text, Reason.REQUEST)
        if entry.obstacle:
            return Refused(entry.obstacle)
        if entry.is_done:
            return Done()
        if isinstance(operator, MoveLeader) and operator.group_id == PD_GROUP_ID and not context.is_current:
            return NotLeader(PD_GROUP_ID, operator.node)  # Only the new leader can confirm its own election.
        return Refused(
            f"the change to range {operator.group_id} was not confirmed; run `argosy ranges` to check its state"
        )

    def execute(
        self, context: LeaderContext, operator: Operator, reason: Reason = Reason.REQUEST, text: str = ""
    ) -> Coro[bool]:
        """Execute one operator, and return whether it is known to have succeeded."""
        return (yield from self._attempt(context, operator, text or reason.text, reason)).is_done

    def _attempt(self, context: LeaderContext, operator: Operator, text: str, reason: Reason) -> Coro[HistoryEntry]:
        """Execute one operator, and return its finished entry in the history."""
        before = context.placement(operator.group_id) or Placement(())
        entry = self.history.begin(operator, before, text, context.catalog.now)
        targets = _target_placements(context, operator)
        if set((targets[operator.group_id] or before).voters).difference(before.voters):
            context.catalog.cluster_view.copies[operator.group_id] = reason
        entry.is_done = yield from self._run_exclusively(
            context, operator, targets, self._dispatch(context, operator, entry)
        )
        # The placement driver's own transfer ends the term in which it could be confirmed.
        has_handed_over = (
            isinstance(operator, MoveLeader) and operator.group_id == PD_GROUP_ID and not context.is_current
        )
        failure = f"refused: {entry.obstacle}" if entry.obstacle else "unconfirmed"
        entry.outcome = "done" if entry.is_done or has_handed_over else failure
        return entry

    def _resolve_merge(self, context: LeaderContext, merge: PendingMerge) -> Coro[bool]:
        """Resolve a merge that was left pending, blocking other operators on both ranges meanwhile."""
        operator = MergeRanges(merge.right, merge.left)
        sides: dict[int, Placement | None] = dict.fromkeys(operator_groups(operator))
        return (yield from self._run_exclusively(context, operator, sides, resolve_merge(context, merge)))

    def _run_exclusively(
        self, context: LeaderContext, operator: Operator, targets: dict[int, Placement | None], action: Coro[bool]
    ) -> Coro[bool]:
        """Run `action` while the groups in `targets` are reserved, and release them after a cooldown.

        A successful split at an explicit key has no cooldown, because a client may request thousands of splits, each on
        the result of the previous one. A failed transfer, or a failed change for the sake of load, gets only the short
        cooldown if a voter is silent or sick.
        """
        cluster_view = context.catalog.cluster_view
        needs_cooldown = not (isinstance(operator, SplitBySize) and operator.split_key is not None)
        yields_to_repair = isinstance(operator, (MoveLeader, MoveByLoad, SplitByLoad))
        for group_id, target in targets.items():
            cluster_view.begin_operator(group_id, target, operator)
        done = yield from _contained(action)
        for group_id in targets if context.is_current else ():
            was_cancelled = group_id in cluster_view.cancelled
            cluster_view.end_operator(group_id, done)
            if done and not needs_cooldown:
                # The catalog already holds both sides, so there is no heartbeat to wait for.
                cluster_view.record_split(group_id)
            else:
                short_cooldown = done or was_cancelled or (yields_to_repair and _has_failing_voter(context, group_id))
                yield Spawn(
                    _release_after(context, group_id, COOLDOWN_SECONDS if short_cooldown else FAILURE_COOLDOWN_SECONDS)
                )
        return done

    def _dispatch(self, context: LeaderContext, operator: Operator, entry: HistoryEntry) -> Coro[bool]:
        match operator:
            case ChangeReplicas(group_id, voters):
                return (yield from self._change_replicas(context, group_id, voters))
            case RemoveDamaged(group_id, voters):
                return (yield from self._remove_damaged(context, group_id, voters))
            case MoveLeader(group_id, node):
                return (yield from self._transfer_leader(context, group_id, node))
            case SplitBySize(group_id, split_key):
                return (yield from self._split(context, group_id, split_key))
            case MoveByLoad():
                return (yield from self._move_by_load(context, operator))
            case SplitByLoad(group_id, parts):
                return (yield from self._split_by_load(context, group_id, parts))
            case MergeRanges(group_id, left):
                entry.obstacle = yield from merge_obstacle(context, group_id, left)
                return not entry.obstacle and (yield from self._merge(context, group_id, left))

    # -- replicas --------------------------------------------------------------------------------------------------

    def _change_replicas(self, context: LeaderContext, group_id: int, voters: tuple[int, ...]) -> Coro[bool]:
        placement = context.placement(group_id)
        if placement is None:
            return False
        added = tuple(node for node in voters if node not in placement.voters)
        if added and not (yield from self._add_learners(context, group_id, placement, added)):
            return False
        old_voters = yield from self._move_leader_off(context, group_id, placement, voters)
        return bool(old_voters) and (yield from self._change_members(context, group_id, old_voters, voters, ()))

    def _move_by_load(self, context: LeaderContext, operator: MoveByLoad) -> Coro[bool]:
        """Move a replica if the voters differ, and then the leadership if it is to change."""
        group_id, placement = operator.group_id, context.placement(operator.group_id)
        if placement is None:
            return False
        if placement.voters != operator.voters and not (
            yield from self._change_replicas(context, group_id, operator.voters)
        ):
            return False
        if placement.leader == operator.leader:
            return True
        if not (yield from self._wait_until_placed(context, group_id, operator.voters)):
            return False
        return (yield from self._transfer_leader(context, group_id, operator.leader))

    def _remove_damaged(self, context: LeaderContext, group_id: int, voters: tuple[int, ...]) -> Coro[bool]:
        """Remove damaged replicas once a majority has verified and equal rows, because their nodes then delete them."""
        placement, alive = context.placement(group_id), alive_nodes(context.catalog.refresh_view())
        if placement is None:
            return False
        live_voters = [node for node in voters if node in alive]
        check = yield from check_group(group_id, live_voters, lambda message: context.call_leader(group_id, message))
        if check.damaged or check.unchecked or not check.compared:
            return False
        return (yield from self._change_members(context, group_id, placement.voters, voters, ()))

    def _add_learners(
        self, context: LeaderContext, group_id: int, placement: Placement, added: tuple[int, ...]
    ) -> Coro[bool]:
        """Add learners on the `added` nodes, and return whether they caught up.

        New members start as learners so that they do not count towards a quorum before they have the log (Raft thesis,
        section 4.2.1). Learners that take too long are removed again. If heartbeats show meanwhile that the voters have
        changed, the operator is stale and stops without changing the membership back.
        """
        if added != placement.learners and not (
            yield from self._change_members(context, group_id, placement.voters, placement.voters, added)
        ):
            return False
        started_at, timeout = context.catalog.now, context.catalog.cluster_view.catch_up_timeout(group_id, added)
        copied_at = started_at  # The timeout runs from the end of the copy, which a narrow link can prolong.
        copy_deadline = started_at + context.catalog.cluster_view.size(group_id) / COPY_BYTES_PER_SECOND_MIN
        for pause in poll_pauses():
            progress = yield from context.call_leader(group_id, GetProgress())
            if not context.is_current or not _has_voters(context, group_id, placement.voters):
                return False
            if not context.catalog.permits(group_id, added) or group_id in context.catalog.cluster_view.cancelled:
                break
            if type(progress) is ProgressResponse and _has_caught_up(progress, added):
                context.catalog.cluster_view.record_catch_up(added, context.catalog.now - started_at)
                context.catalog.cluster_view.copies.pop(group_id, None)
                return True
            if type(progress) is ProgressResponse and not set(added).isdisjoint(progress.copying_to):
                copied_at = min(context.catalog.now, copy_deadline)
            if not context.catalog.refresh_view().should_wait_for_learners(
                group_id, added, context.catalog.now - copied_at, timeout
            ):
                break
            if type(progress) is ProgressResponse and group_id != PD_GROUP_ID:
                leader = _leader_node(progress, placement.voters)
                yield from self._evict_leader(context, group_id, placement._replace(leader=leader))
            yield Sleep(pause)
        if _has_voters(context, group_id, placement.voters):
            yield from self._change_members(context, group_id, placement.voters, placement.voters, ())
        return False

    def _evict_leader(self, context: LeaderContext, group_id: int, placement: Placement) -> Coro[None]:
        """Move the leader off a sick or draining node during a copy, which the new leader starts again."""
        view = context.catalog.cluster_view
        leader = view.nodes.get(placement.leader)
        may_yield = leader is not None and (leader.state == "draining" or leader.node in view.sick_list.restricted)
        if may_yield and (node := new_leader(ProjectedView(view), placement)):
            yield from self._transfer_leader(context, group_id, node)

    def _move_leader_off(
        self, context: LeaderContext, group_id: int, placement: Placement, voters: tuple[int, ...]
    ) -> Coro[tuple[int, ...]]:
        """Transfer leadership to a remaining voter if the leader's replica is about to be removed.

        Returns the group's voters afterwards, or an empty tuple on failure.
        """
        progress = yield from context.call_leader(group_id, GetProgress())
        if type(progress) is not ProgressResponse or not context.is_current:
            return ()
        leader = _leader_node(progress, (*placement.voters, *voters))
        if leader == 0 or leader in voters:
            return placement.voters
        nodes = context.catalog.refresh_view().nodes
        rank = context.catalog.cluster_view.topology.under(placement.policy).leader_rank
        alive = alive_nodes(context.catalog.cluster_view)
        old_voters, staying = placement.voters, [node for node in voters if node in placement.voters and node in alive]
        if not staying:
            # None of the live voters remains, so both the old and the new members vote temporarily.
            old_voters = tuple(sorted({*placement.voters, *voters}))
            if not (yield from self._change_members(context, group_id, placement.voters, old_voters, ())):
                return ()
            staying = list(voters)
        staying.sort(key=lambda node: (nodes[node].silent_seconds, node))
        conditions = context.catalog.cluster_view.conditions()
        successor = min(staying, key=lambda node: (node not in alive, not conditions[node].is_steady, rank(node)))
        return old_voters if (yield from self._transfer_leader(context, group_id, successor)) else ()

    def _change_members(
        self,
        context: LeaderContext,
        group_id: int,
        old_voters: tuple[int, ...],
        voters: tuple[int, ...],
        learners: tuple[int, ...],
    ) -> Coro[bool]:
        """Request a membership change until it is accepted, or heartbeats show it applied (the reply was lost).

        Raft refuses the request during another membership change or an election. The request names `old_voters` so that
        the range's leader can refuse a change that was planned against a stale view.
        """
        for _ in range(COMMAND_ATTEMPTS):
            if not context.catalog.permits(group_id, {*voters, *learners}.difference(old_voters)):
                return False  # A rule has changed since the operator was planned (rule PL3).
            reply = yield from context.call_leader(group_id, ChangeMembers(voters, learners, old_voters))
            if type(reply) is Done or (context.is_current and _is_placed(context, group_id, voters, learners)):
                return True
            yield Sleep(POLL_SECONDS)
        return False

    # -- leaders ---------------------------------------------------------------------------------------------------

    def _transfer_leader(self, context: LeaderContext, group_id: int, node: int) -> Coro[bool]:
        """Request a leadership transfer to `node`, and poll until it has happened."""
        placement = context.placement(group_id)
        if placement is None or type((yield from context.call_leader(group_id, TransferLeader(node)))) is not Done:
            return False
        for pause in poll_pauses(COMMAND_ATTEMPTS * POLL_SECONDS):
            yield Sleep(pause)
            progress = yield from context.call_leader(group_id, GetProgress())
            if type(progress) is ProgressResponse and _leader_node(progress, (*placement.voters, node)) == node:
                return True
        return False

    # -- splits and merges -----------------------------------------------------------------------------------------

    def _merge(self, context: LeaderContext, group_id: int, left: int) -> Coro[bool]:
        """Move the range to the nodes of its left neighbor if necessary, and then merge the two."""
        placement, target = (context.placement(each) for each in (group_id, left))
        if placement is None or target is None or target.learners:
            return False
        if (placement.voters, placement.learners) != (target.voters, ()):
            if not (yield from self._change_replicas(context, group_id, target.voters)):
                return False
            if not (yield from self._wait_until_placed(context, group_id, target.voters)):
                return False
        return (yield from run_merge(context, group_id, left))

    def _wait_until_placed(self, context: LeaderContext, group_id: int, voters: tuple[int, ...]) -> Coro[bool]:
        """Wait until the catalog shows the group on exactly these voters."""
        for _ in range(COMMAND_ATTEMPTS * 2):
            if context.is_current and _is_placed(context, group_id, voters, ()):
                return True
            yield Sleep(POLL_SECONDS)
        return False

    def _split(self, context: LeaderContext, group_id: int, split_key: bytes | None) -> Coro[bool]:
        """Allocate a group id, split the range, and store both descriptors in the catalog with one command."""
        key = split_key if split_key is not None else (yield from self._find_size_split_key(context, group_id))
        if key is None or not context.is_current:
            return False
        allocated = yield from context.call_pd(AllocateGroup())
        if type(allocated) is not AllocateGroupResponse:
            return False
        reply = yield from context.call_leader(group_id, Split(key, allocated.group_id))
        if type(reply) is not SplitResponse:
            return False  # if the split was applied anyway, the left side's leader reports both sides
        sides = (reply.left, reply.right)
        put = PutDescriptors(sides, tuple(min_next_replica_id(side) for side in sides))
        return type((yield from context.call_pd(put))) is Done

    def _split_by_load(self, context: LeaderContext, group_id: int, parts: int) -> Coro[bool]:
        """Have the range sample its requests, and split it at the keys that divide them evenly.

        The highest key comes first, so that each split applies to the group that this operator has reserved.
        """
        reply = yield from self._poll_split_key(
            context, group_id, FindLoadSplitKey(parts), LOAD_SPLIT_KEY_ATTEMPTS, POLL_SECONDS
        )
        load = context.catalog.cluster_view.load
        if context.is_current and isinstance(reply, (HotSpot, Refused)):
            load.record_no_split_key(group_id, reply if isinstance(reply, HotSpot) else None)
        if type(reply) is not SplitKeyResponse:
            return False
        load.record_split(group_id)
        for key in (reply.key, *reply.lower_keys):
            if not (yield from self._split(context, group_id, key)):
                return False
        return True

    def _find_size_split_key(self, context: LeaderContext, group_id: int) -> Coro[bytes | None]:
        """Return the key that halves the range's bytes, or None. A range without such a key is marked unsplittable."""
        reply = yield from self._poll_split_key(
            context, group_id, FindSizeSplitKey(), SPLIT_KEY_ATTEMPTS, SPLIT_KEY_PAUSE_SECONDS
        )
        if type(reply) is Refused:
            context.catalog.cluster_view.mark_unsplittable(group_id)
        return reply.key if type(reply) is SplitKeyResponse else None

    def _poll_split_key(
        self, context: LeaderContext, group_id: int, query: Any, attempts: int, pause: float
    ) -> Coro[Any]:
        """Repeat a split key query until the search finishes or the attempts are used up."""
        for _ in range(attempts):
            reply = yield from context.call_leader(group_id, query)
            if type(reply) is not SplitKeyResponse or reply.key is not None:
                return reply
            yield Sleep(pause)
        return None


def _has_failing_voter(context: LeaderContext, group_id: int) -> bool:
    """Return whether one of the group's voters is on a sick, suspect or dead node."""
    cluster_view = context.catalog.refresh_view()
    placement = cluster_view.placement(group_id)
    well = alive_nodes(cluster_view) - cluster_view.sick_list.restricted.keys()
    return placement is not None and not well.issuperset(placement.voters)


def _target_placements(context: LeaderContext, operator: Operator) -> dict[int, Placement | None]:
    """Return the placement of each affected group after the operator. None means unchanged."""
    placement = context.placement(operator.group_id)
    match operator:
        case ChangeReplicas(group_id, voters) | RemoveDamaged(group_id, voters) if placement is not None:
            return {group_id: placement.with_voters(voters)}
        case MoveLeader(group_id, node) if placement is not None:
            return {group_id: placement._replace(leader=node)}
        case MoveByLoad(group_id, voters, leader) if placement is not None:
            return {group_id: Placement(voters, (), leader, placement.policy)}
        case MergeRanges(group_id, left):
            return {group_id: context.placement(left), left: None}
    return {operator.group_id: None}


def _contained(action: Coro[bool]) -> Coro[bool]:
    """Treat an exception like any other failure of an operator. Later rounds finish or undo what it has begun."""
    try:
        return (yield from action)
    except Exception as error:
        contain("an operator of the scheduler", error)
        return False


def _release_after(context: LeaderContext, group_id: int, seconds: float) -> Coro[None]:
    cooldowns = context.catalog.cluster_view.cooldowns
    cooldowns[group_id] = token = object()
    yield Sleep(seconds)
    if context.is_current and cooldowns.get(group_id) is token:
        context.catalog.cluster_view.release(group_id)


def _has_voters(context: LeaderContext, group_id: int, voters: tuple[int, ...]) -> bool:
    placement = context.placement(group_id)
    return placement is not None and placement.voters == voters


def _is_placed(context: LeaderContext, group_id: int, voters: tuple[int, ...], learners: tuple[int, ...]) -> bool:
    placement = context.placement(group_id)
    return placement is not None and (placement.voters, placement.learners) == (voters, learners)


def _has_caught_up(progress: ProgressResponse, added: tuple[int, ...]) -> bool:
    match = dict(progress.match)
    return all(match.get(node, 0) > 0 and match[node] + CATCH_UP_ENTRIES >= progress.last_index for node in added)


def _leader_node(progress: ProgressResponse, members: tuple[int, ...]) -> int:
    """Return the node that sent `progress`, or 0 if unknown. It is the one member that the response does not list."""
    others = {node for node, _ in progress.match}
    return next((node for node in members if node not in others), 0)
