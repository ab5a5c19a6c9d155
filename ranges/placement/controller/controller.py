"""The driver: carries the policy's moves out, where group 0 leads, for as long as it does.

Owns the steps of each move: learners first, voters when these have caught up, leadership before its replica goes;
ids before a split; both sides on the same nodes before a merge. One order for a range at a time (traps 15). After
every wait it asks whether it still leads. A merge that an older leader left behind is settled before all else.
Left out: another move cut short so is not resumed; the next policy finds the learner and decides anew.
Does not own what is decided (policy.py). Read next: ranges/placement/controller/merge.py, ranges/placement/controller/heartbeat_sender.py.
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
from argosy.ranges.placement.catalog.state_machine import ClusterCatalog
from argosy.ranges.placement.controller import merge as merger
from argosy.ranges.placement.controller.admin import to_operator
from argosy.ranges.placement.controller.consistency_check import check_group
from argosy.ranges.placement.controller.decommission import Decommissioner
from argosy.ranges.placement.controller.leader_context import LeaderContext
from argosy.ranges.placement.metadata.format import PendingMerge
from argosy.ranges.placement.metadata.range_index import min_next_replica_id
from argosy.ranges.placement.protocol.admin import AdminSplit, MoveLeader, MoveReplica
from argosy.ranges.placement.protocol.config import (
    CATCH_UP_ENTRIES,
    COMMAND_ATTEMPTS,
    COOLDOWN_SECONDS,
    FAILURE_COOLDOWN_SECONDS,
    LOAD_SPLIT_KEY_ATTEMPTS,
    POLL_SECONDS,
    SCHEDULE_INTERVAL_SECONDS,
    SPLIT_KEY_ATTEMPTS,
    SPLIT_KEY_PAUSE_SECONDS,
)
from argosy.ranges.placement.protocol.decommission import AdminNodeOperation, GetNodePlan
from argosy.ranges.placement.protocol.merge import AdminMerge
from argosy.ranges.placement.protocol.messages import AllocateGroup, AllocateGroupResponse, PutDescriptors
from argosy.ranges.placement.scheduler.health import alive_nodes
from argosy.ranges.placement.scheduler.operators import (
    ChangeReplicas,
    MergeRanges,
    Operator,
    RemoveDamaged,
    SplitByLoad,
    SplitBySize,
    operator_groups,
)
from argosy.ranges.placement.scheduler.placement_index import Placement
from argosy.ranges.placement.scheduler.policy import schedule
from argosy.ranges.routing.router import Router
from argosy.ranges.state.split import FindLoadSplitKey, FindSizeSplitKey, Split, SplitKeyResponse, SplitResponse


class OperatorController:
    """One for each node; `run` is what a `Catalog` is given, `services` what the node offers to people.

    1. A group has at most one order under way: `Picture.goals`.
    2. Nothing is sent for a leadership that has ended.
    """

    def __init__(self, router: Router) -> None:
        self._router = router
        self._decommissioner = Decommissioner()
        self._context: LeaderContext | None = None

    @property
    def context(self) -> LeaderContext | None:
        """The leadership of group 0 on this node, if there is one now."""
        return self._context if self._context is not None and self._context.is_current else None

    def run(self, catalog: ClusterCatalog, term: int) -> Coro[None]:
        """Decide again and again while this leadership lasts."""
        self._context = context = LeaderContext(catalog, term, self._router)
        while context.is_current:
            for merge in list(catalog.merges.pending.values()):
                if not {merge.left, merge.right} & catalog.cluster_view.target_placements.keys():
                    yield Spawn(self._resolve_merge(context, merge))
            for operator in schedule(catalog.refresh_view()):
                yield Spawn(self.execute(context, operator))
            yield from self._decommissioner.remove_empty_nodes(context)
            yield Sleep(SCHEDULE_INTERVAL_SECONDS)

    @property
    def services(self) -> dict[type, Callable[[Request], Coro[Any]]]:
        """Orders of people, carried out where group 0 leads; other nodes say where that may be."""
        return dict.fromkeys(
            (AdminSplit, AdminMerge, MoveReplica, MoveLeader, GetNodePlan, AdminNodeOperation),
            self._handle_admin_request,
        )

    def _handle_admin_request(self, request: Request) -> Coro[Any]:
        context = self.context
        if context is None:
            return NotLeader(PD_GROUP_ID, self._router.range_cache.leaders.get(PD_GROUP_ID, 0))
        if isinstance(request.message, GetNodePlan | AdminNodeOperation):
            return (yield from self._decommissioner.handle(context, request.message))
        operator = to_operator(
            context.catalog, cast(AdminSplit | AdminMerge | MoveReplica | MoveLeader, request.message)
        )
        if operator is None:
            return Done()
        if isinstance(operator, Refused):
            return operator
        for group_id in operator_groups(operator):
            if group_id in context.catalog.cluster_view.target_placements:
                return Refused(
                    f"group {group_id} is being changed, or was a moment ago: try again in some seconds", True
                )
        if (yield from self.execute(context, operator)):
            return Done()
        return Refused(f"group {operator.group_id}: not known to be done; list the ranges to see what is")

    def execute(self, context: LeaderContext, operator: Operator) -> Coro[bool]:
        """Carry one move out; whether it is known to be done."""
        return (
            yield from self._run_exclusively(
                context, operator, _target_placements(context, operator), self._dispatch(context, operator)
            )
        )

    def _resolve_merge(self, context: LeaderContext, merge: PendingMerge) -> Coro[bool]:
        """End a merge that an older leadership began: nothing else is done with either side meanwhile."""
        operator = MergeRanges(merge.right, merge.left)
        sides: dict[int, Placement | None] = dict.fromkeys(operator_groups(operator))
        return (yield from self._run_exclusively(context, operator, sides, merger.resolve_merge(context, merge)))

    def _run_exclusively(
        self, context: LeaderContext, operator: Operator, targets: dict[int, Placement | None], action: Coro[bool]
    ) -> Coro[bool]:
        """Act on these groups while nobody else does. They are left alone for a while after it.

        After a split at a given key they are not: thousands of splits may be ordered, each of what the last one left.
        `passing`: what fails has changed nothing, and so does not keep a range waiting that has lost a replica since.
        """
        cluster_view = context.catalog.cluster_view
        needs_cooldown = not (isinstance(operator, SplitBySize) and operator.split_key is not None)
        is_transfer = isinstance(operator, MoveLeader)
        for group_id, target in targets.items():
            cluster_view.begin_operator(group_id, target, operator)
        done = yield from action
        for group_id in targets if context.is_current else ():
            cluster_view.end_operator(group_id, done)
            if done and not needs_cooldown:
                # the catalog holds both sides by now: nothing depends on what is reported next
                cluster_view.record_split(group_id)
            else:
                brief = done or (is_transfer and _has_dead_voter(context, group_id))
                yield Spawn(_release_after(context, group_id, COOLDOWN_SECONDS if brief else FAILURE_COOLDOWN_SECONDS))
        return done

    def _dispatch(self, context: LeaderContext, operator: Operator) -> Coro[bool]:
        match operator:
            case ChangeReplicas(group_id, voters):
                return (yield from self._change_replicas(context, group_id, voters))
            case RemoveDamaged(group_id, voters):
                return (yield from self._remove_damaged(context, group_id, voters))
            case MoveLeader(group_id, node):
                return (yield from self._transfer_leader(context, group_id, node))
            case SplitBySize(group_id, split_key):
                return (yield from self._split(context, group_id, split_key))
            case SplitByLoad(group_id):
                return (yield from self._split_by_load(context, group_id))
            case MergeRanges(group_id, left):
                return (yield from self._merge(context, group_id, left))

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

    def _remove_damaged(self, context: LeaderContext, group_id: int, voters: tuple[int, ...]) -> Coro[bool]:
        """Remove damaged replicas once a majority has verified and equal rows, because their nodes then delete them."""
        placement, alive = context.placement(group_id), alive_nodes(context.catalog.refresh_view())
        if placement is None:
            return False
        asked = [node for node in voters if node in alive]
        found = yield from check_group(group_id, asked, lambda message: context.call_leader(group_id, message))
        if found.damaged or found.unchecked or not found.compared:
            return False
        return (yield from self._change_members(context, group_id, placement.voters, voters, ()))

    def _add_learners(
        self, context: LeaderContext, group_id: int, placement: Placement, added: tuple[int, ...]
    ) -> Coro[bool]:
        """New members learn first, so that they never count before they can follow (thesis 4.2.1).

        Where reports say meanwhile that others vote, the order was made for what had been: nobody is taken back.
        """
        if added != placement.learners and not (
            yield from self._change_members(context, group_id, placement.voters, placement.voters, added)
        ):
            return False
        started_at, timeout = context.catalog.now, context.catalog.cluster_view.catch_up_timeout(group_id, added)
        while True:
            progress = yield from context.call_leader(group_id, GetProgress())
            if not context.is_current or not _has_voters(context, group_id, placement.voters):
                return False
            if type(progress) is ProgressResponse and _has_caught_up(progress, added):
                context.catalog.cluster_view.record_catch_up(added, context.catalog.now - started_at)
                return True
            if not context.catalog.refresh_view().should_wait_for_learners(
                group_id, added, context.catalog.now - started_at, timeout
            ):
                break
            yield Sleep(POLL_SECONDS)
        if _has_voters(context, group_id, placement.voters):
            yield from self._change_members(context, group_id, placement.voters, placement.voters, ())
        return False

    def _move_leader_off(
        self, context: LeaderContext, group_id: int, placement: Placement, voters: tuple[int, ...]
    ) -> Coro[tuple[int, ...]]:
        """A leader whose replica goes hands leadership on first, to one that stays.

        Returns who votes then; nobody where it does not come about.
        """
        progress = yield from context.call_leader(group_id, GetProgress())
        if type(progress) is not ProgressResponse or not context.is_current:
            return ()
        leader = _leader_node(progress, (*placement.voters, *voters))
        if leader == 0 or leader in voters:
            return placement.voters
        nodes = context.catalog.refresh_view().nodes
        old_voters, staying = placement.voters, [node for node in voters if node in placement.voters and node in nodes]
        if not staying:
            # Nobody stays who votes today: all of them vote for a moment.
            old_voters = tuple(sorted({*placement.voters, *voters}))
            if not (yield from self._change_members(context, group_id, placement.voters, old_voters, ())):
                return ()
            staying = list(voters)
        new_leader = min(staying, key=lambda node: (nodes[node].state != "up", nodes[node].silent_seconds, node))
        return old_voters if (yield from self._transfer_leader(context, group_id, new_leader)) else ()

    def _change_members(
        self,
        context: LeaderContext,
        group_id: int,
        old_voters: tuple[int, ...],
        voters: tuple[int, ...],
        learners: tuple[int, ...],
    ) -> Coro[bool]:
        """Order these members until the order is taken, or reports say that they are there (an answer was lost).

        A core refuses while another change, or an election, is under way.
        """
        for _ in range(COMMAND_ATTEMPTS):
            reply = yield from context.call_leader(group_id, ChangeMembers(voters, learners, old_voters))
            if type(reply) is Done or (context.is_current and _is_placed(context, group_id, voters, learners)):
                return True
            yield Sleep(POLL_SECONDS)
        return False

    # -- leaders ---------------------------------------------------------------------------------------------------

    def _transfer_leader(self, context: LeaderContext, group_id: int, node: int) -> Coro[bool]:
        """Ask for the transfer, and look until it has come about."""
        placement = context.placement(group_id)
        if placement is None or type((yield from context.call_leader(group_id, TransferLeader(node)))) is not Done:
            return False
        for _ in range(COMMAND_ATTEMPTS):
            yield Sleep(POLL_SECONDS)
            progress = yield from context.call_leader(group_id, GetProgress())
            if type(progress) is ProgressResponse and _leader_node(progress, (*placement.voters, node)) == node:
                return True
        return False

    # -- splits and merges -----------------------------------------------------------------------------------------

    def _merge(self, context: LeaderContext, group_id: int, left: int) -> Coro[bool]:
        """The right moves to the left's nodes first."""
        placement, target = (context.placement(each) for each in (group_id, left))
        if placement is None or target is None or target.learners:
            return False
        if (placement.voters, placement.learners) != (target.voters, ()):
            if not (yield from self._change_replicas(context, group_id, target.voters)):
                return False
            if not (yield from self._wait_until_placed(context, group_id, target.voters)):
                return False
        return (yield from merger.run_merge(context, group_id, left))

    def _wait_until_placed(self, context: LeaderContext, group_id: int, voters: tuple[int, ...]) -> Coro[bool]:
        """Wait until the catalog has heard where the group lies."""
        for _ in range(COMMAND_ATTEMPTS * 2):
            if context.is_current and _is_placed(context, group_id, voters, ()):
                return True
            yield Sleep(POLL_SECONDS)
        return False

    def _split(self, context: LeaderContext, group_id: int, split_key: bytes | None) -> Coro[bool]:
        """Ids first, then the order, then both sides into the catalog at once."""
        key = split_key if split_key is not None else (yield from self._find_size_split_key(context, group_id))
        if key is None or not context.is_current:
            return False
        allocated = yield from context.call_pd(AllocateGroup())
        if type(allocated) is not AllocateGroupResponse:
            return False
        reply = yield from context.call_leader(group_id, Split(key, allocated.group_id))
        if type(reply) is not SplitResponse:
            return False  # if it was done all the same, the left side's leader reports both
        sides = (reply.left, reply.right)
        put = PutDescriptors(sides, tuple(min_next_replica_id(side) for side in sides))
        return type((yield from context.call_pd(put))) is Done

    def _split_by_load(self, context: LeaderContext, group_id: int) -> Coro[bool]:
        """Let the range be watched until it is known where half of its requests lie, then split it there."""
        found = yield from self._poll_split_key(
            context, group_id, FindLoadSplitKey(), LOAD_SPLIT_KEY_ATTEMPTS, POLL_SECONDS
        )
        return type(found) is SplitKeyResponse and (yield from self._split(context, group_id, found.key))

    def _find_size_split_key(self, context: LeaderContext, group_id: int) -> Coro[bytes | None]:
        """Where half of the range's bytes lie; one that no key divides is left whole."""
        found = yield from self._poll_split_key(
            context, group_id, FindSizeSplitKey(), SPLIT_KEY_ATTEMPTS, SPLIT_KEY_PAUSE_SECONDS
        )
        if type(found) is Refused:
            context.catalog.cluster_view.mark_unsplittable(group_id)
        return found.key if type(found) is SplitKeyResponse else None

    def _poll_split_key(
        self, context: LeaderContext, group_id: int, query: Any, attempts: int, pause: float
    ) -> Coro[Any]:
        """Ask where to split until there is an answer."""
        for _ in range(attempts):
            reply = yield from context.call_leader(group_id, query)
            if type(reply) is not SplitKeyResponse or reply.key is not None:
                return reply
            yield Sleep(pause)
        return None


def _has_dead_voter(context: LeaderContext, group_id: int) -> bool:
    """Whether a node with a voter of this group seems to have died."""
    cluster_view = context.catalog.refresh_view()
    placement = cluster_view.placement(group_id)
    return placement is not None and not alive_nodes(cluster_view).issuperset(placement.voters)


def _target_placements(context: LeaderContext, operator: Operator) -> dict[int, Placement | None]:
    """How the groups of a move will be placed when it is done; None: as they are."""
    placement = context.placement(operator.group_id)
    match operator:
        case ChangeReplicas(group_id, voters) | RemoveDamaged(group_id, voters) if placement is not None:
            return {group_id: placement.with_voters(voters)}
        case MoveLeader(group_id, node) if placement is not None:
            return {group_id: placement._replace(set_leader=node)}
        case MergeRanges(group_id, left):
            return {group_id: context.placement(left), left: None}
    return {operator.group_id: None}


def _release_after(context: LeaderContext, group_id: int, seconds: float) -> Coro[None]:
    yield Sleep(seconds)
    if context.is_current:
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
    """The member that answered: progress is of all others. 0 if it cannot be told."""
    others = {node for node, _ in progress.match}
    return next((node for node in members if node not in others), 0)
