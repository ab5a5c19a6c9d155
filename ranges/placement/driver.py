"""The driver: carries the policy's moves out, where group 0 leads, for as long as it does.

Owns the steps of each move: learners first, voters when these have caught up, leadership before its replica goes;
ids before a split; both sides on the same nodes before a merge. One order for a range at a time (traps 15). After
every wait it asks whether it still leads. A merge that an older leader left behind is settled before all else.
Left out: another move cut short so is not resumed; the next policy finds the learner and decides anew.
Does not own what is decided (policy.py). Read next: ranges/placement/merger.py, ranges/placement/reporter.py.
"""

from collections.abc import Callable
from typing import Any, cast

from node.config import CONTROL_GROUP
from node.flow import Behind, Flow, Sleep
from node.machine import Request
from node.messages import AskProgress, ChangeMembers, Done, NotLeader, ProgressIs, Refused, TransferLeader
from ranges.admin import FindLoadKey, FindSplitKey, Split, SplitDone, SplitKeyIs
from ranges.placement import merger
from ranges.placement.catalog import Catalog
from ranges.placement.cells import Cell
from ranges.placement.checking import check_group
from ranges.placement.config import (
    ASK_SECONDS,
    CATCH_UP_ENTRIES,
    DECIDE_SECONDS,
    ORDER_TRIES,
    REST_AFTER_FAILURE_SECONDS,
    REST_SECONDS,
    SPLIT_KEY_PAUSE_SECONDS,
    SPLIT_KEY_TRIES,
    WATCH_TRIES,
)
from ranges.placement.departures import Departures
from ranges.placement.leadership import Leadership
from ranges.placement.leaving import OrderNode, PlanNode
from ranges.placement.merges import MergeRange
from ranges.placement.messages import (
    Allocated,
    AllocateGroup,
    MoveLeader,
    MoveReplica,
    PutDescriptors,
    SplitRange,
)
from ranges.placement.moves import ChangeReplicas, MergeRanges, Move, RemoveDamaged, SplitBusy, SplitLarge, groups_of
from ranges.placement.orders import checked
from ranges.placement.policy import decide
from ranges.placement.routes import least_next_replica
from ranges.placement.rows import Merge
from ranges.placement.status import alive_nodes
from ranges.router import Router


class Driver:
    """One for each node; `run` is what a `Catalog` is given, `services` what the node offers to people.

    1. A group has at most one order under way: `Picture.goals`.
    2. Nothing is sent for a leadership that has ended.
    """

    def __init__(self, router: Router) -> None:
        self._router = router
        self._departures = Departures()
        self._leadership: Leadership | None = None

    @property
    def leadership(self) -> Leadership | None:
        """The leadership of group 0 on this node, if there is one now."""
        return self._leadership if self._leadership is not None and self._leadership.lasts else None

    def run(self, catalog: Catalog, term: int) -> Flow[None]:
        """Decide again and again while this leadership lasts."""
        self._leadership = leadership = Leadership(catalog, term, self._router)
        while leadership.lasts:
            for merge in list(catalog.merges.under_way.values()):
                if not {merge.left, merge.right} & catalog.picture.goals.keys():
                    yield Behind(self._settle(leadership, merge))
            for move in decide(catalog.look()):
                yield Behind(self.carry_out(leadership, move))
            yield from self._departures.finish(leadership)
            yield Sleep(DECIDE_SECONDS)

    @property
    def services(self) -> dict[type, Callable[[Request], Flow[Any]]]:
        """Orders of people, carried out where group 0 leads; other nodes say where that may be."""
        return dict.fromkeys((SplitRange, MergeRange, MoveReplica, MoveLeader, PlanNode, OrderNode), self._serve)

    def _serve(self, request: Request) -> Flow[Any]:
        leadership = self.leadership
        if leadership is None:
            return NotLeader(CONTROL_GROUP, self._router.directory.leaders.get(CONTROL_GROUP, 0))
        if isinstance(request.message, PlanNode | OrderNode):
            return (yield from self._departures.serve(leadership, request.message))
        move = checked(leadership.catalog, cast(SplitRange | MergeRange | MoveReplica | MoveLeader, request.message))
        if move is None:
            return Done()
        if isinstance(move, Refused):
            return move
        for group in groups_of(move):
            if group in leadership.catalog.picture.goals:
                return Refused(f"group {group} is being changed, or was a moment ago: try again in some seconds", True)
        if (yield from self.carry_out(leadership, move)):
            return Done()
        return Refused(f"group {move.group}: not known to be done; list the ranges to see what is")

    def carry_out(self, leadership: Leadership, move: Move) -> Flow[bool]:
        """Carry one move out; whether it is known to be done."""
        return (yield from self._hold(leadership, move, _goals(leadership, move), self._act(leadership, move)))

    def _settle(self, leadership: Leadership, merge: Merge) -> Flow[bool]:
        """End a merge that an older leadership began: nothing else is done with either side meanwhile."""
        move = MergeRanges(merge.right, merge.left)
        sides: dict[int, Cell | None] = dict.fromkeys(groups_of(move))
        return (yield from self._hold(leadership, move, sides, merger.settle(leadership, merge)))

    def _hold(self, leadership: Leadership, move: Move, goals: dict[int, Cell | None], act: Flow[bool]) -> Flow[bool]:
        """Act on these groups while nobody else does. They are left alone for a while after it.

        After a split at a given key they are not: thousands of splits may be ordered, each of what the last one left.
        `passing`: what fails has changed nothing, and so does not keep a range waiting that has lost a replica since.
        """
        picture = leadership.catalog.picture
        rests = not (isinstance(move, SplitLarge) and move.at is not None)
        passing = isinstance(move, MoveLeader)
        for group, goal in goals.items():
            picture.begin(group, goal, move)
        done = yield from act
        for group in goals if leadership.lasts else ():
            picture.rest(group, done)
            if done and not rests:
                picture.halve(group)  # the catalog holds both sides by now: nothing depends on what is reported next
            else:
                brief = done or (passing and _has_lost_one(leadership, group))
                yield Behind(_release(leadership, group, REST_SECONDS if brief else REST_AFTER_FAILURE_SECONDS))
        return done

    def _act(self, leadership: Leadership, move: Move) -> Flow[bool]:
        match move:
            case ChangeReplicas(group, voters):
                return (yield from self._change(leadership, group, voters))
            case RemoveDamaged(group, voters):
                return (yield from self._remove_damaged(leadership, group, voters))
            case MoveLeader(group, node):
                return (yield from self._transfer(leadership, group, node))
            case SplitLarge(group, at):
                return (yield from self._split(leadership, group, at))
            case SplitBusy(group):
                return (yield from self._divide(leadership, group))
            case MergeRanges(group, left):
                return (yield from self._merge(leadership, group, left))

    # -- replicas --------------------------------------------------------------------------------------------------

    def _change(self, leadership: Leadership, group: int, voters: tuple[int, ...]) -> Flow[bool]:
        cell = leadership.cell(group)
        if cell is None:
            return False
        added = tuple(node for node in voters if node not in cell.voters)
        if added and not (yield from self._learn(leadership, group, cell, added)):
            return False
        before = yield from self._make_way(leadership, group, cell, voters)
        return bool(before) and (yield from self._members(leadership, group, before, voters, ()))

    def _remove_damaged(self, leadership: Leadership, group: int, voters: tuple[int, ...]) -> Flow[bool]:
        """Remove damaged replicas once a majority has verified and equal rows, because their nodes then delete them."""
        cell, heard = leadership.cell(group), alive_nodes(leadership.catalog.look())
        if cell is None:
            return False
        asked = [node for node in voters if node in heard]
        found = yield from check_group(group, asked, lambda message: leadership.tell(group, message))
        if found.damaged or found.unchecked or not found.compared:
            return False
        return (yield from self._members(leadership, group, cell.voters, voters, ()))

    def _learn(self, leadership: Leadership, group: int, cell: Cell, added: tuple[int, ...]) -> Flow[bool]:
        """New members learn first, so that they never count before they can follow (thesis 4.2.1).

        Where reports say meanwhile that others vote, the order was made for what had been: nobody is taken back.
        """
        if added != cell.learners and not (
            yield from self._members(leadership, group, cell.voters, cell.voters, added)
        ):
            return False
        begun, patience = leadership.catalog.now, leadership.catalog.picture.patience(group, added)
        while True:
            progress = yield from leadership.tell(group, AskProgress())
            if not leadership.lasts or not _votes(leadership, group, cell.voters):
                return False
            if type(progress) is ProgressIs and _has_caught_up(progress, added):
                leadership.catalog.picture.learned(added, leadership.catalog.now - begun)
                return True
            if not leadership.catalog.look().may_learn(group, added, leadership.catalog.now - begun, patience):
                break
            yield Sleep(ASK_SECONDS)
        if _votes(leadership, group, cell.voters):
            yield from self._members(leadership, group, cell.voters, cell.voters, ())
        return False

    def _make_way(
        self, leadership: Leadership, group: int, cell: Cell, voters: tuple[int, ...]
    ) -> Flow[tuple[int, ...]]:
        """A leader whose replica goes hands leadership on first, to one that stays.

        Returns who votes then; nobody where it does not come about.
        """
        progress = yield from leadership.tell(group, AskProgress())
        if type(progress) is not ProgressIs or not leadership.lasts:
            return ()
        leader = _leader(progress, (*cell.voters, *voters))
        if leader == 0 or leader in voters:
            return cell.voters
        nodes = leadership.catalog.look().nodes
        before, staying = cell.voters, [node for node in voters if node in cell.voters and node in nodes]
        if not staying:
            # Nobody stays who votes today: all of them vote for a moment.
            before = tuple(sorted({*cell.voters, *voters}))
            if not (yield from self._members(leadership, group, cell.voters, before, ())):
                return ()
            staying = list(voters)
        heir = min(staying, key=lambda node: (nodes[node].state != "up", nodes[node].silent, node))
        return before if (yield from self._transfer(leadership, group, heir)) else ()

    def _members(
        self,
        leadership: Leadership,
        group: int,
        before: tuple[int, ...],
        voters: tuple[int, ...],
        learners: tuple[int, ...],
    ) -> Flow[bool]:
        """Order these members until the order is taken, or reports say that they are there (an answer was lost).

        A core refuses while another change, or an election, is under way.
        """
        for _ in range(ORDER_TRIES):
            reply = yield from leadership.tell(group, ChangeMembers(voters, learners, before))
            if type(reply) is Done or (leadership.lasts and _is_placed(leadership, group, voters, learners)):
                return True
            yield Sleep(ASK_SECONDS)
        return False

    # -- leaders ---------------------------------------------------------------------------------------------------

    def _transfer(self, leadership: Leadership, group: int, node: int) -> Flow[bool]:
        """Ask for the transfer, and look until it has come about."""
        cell = leadership.cell(group)
        if cell is None or type((yield from leadership.tell(group, TransferLeader(node)))) is not Done:
            return False
        for _ in range(ORDER_TRIES):
            yield Sleep(ASK_SECONDS)
            progress = yield from leadership.tell(group, AskProgress())
            if type(progress) is ProgressIs and _leader(progress, (*cell.voters, node)) == node:
                return True
        return False

    # -- splits and merges -----------------------------------------------------------------------------------------

    def _merge(self, leadership: Leadership, group: int, left: int) -> Flow[bool]:
        """The right moves to the left's nodes first."""
        cell, goal = (leadership.cell(each) for each in (group, left))
        if cell is None or goal is None or goal.learners:
            return False
        if (cell.voters, cell.learners) != (goal.voters, ()):
            if not (yield from self._change(leadership, group, goal.voters)):
                return False
            if not (yield from self._told(leadership, group, goal.voters)):
                return False
        return (yield from merger.merge(leadership, group, left))

    def _told(self, leadership: Leadership, group: int, voters: tuple[int, ...]) -> Flow[bool]:
        """Wait until the catalog has heard where the group lies."""
        for _ in range(ORDER_TRIES * 2):
            if leadership.lasts and _is_placed(leadership, group, voters, ()):
                return True
            yield Sleep(ASK_SECONDS)
        return False

    def _split(self, leadership: Leadership, group: int, at: bytes | None) -> Flow[bool]:
        """Ids first, then the order, then both sides into the catalog at once."""
        key = at if at is not None else (yield from self._middle(leadership, group))
        if key is None or not leadership.lasts:
            return False
        allocated = yield from leadership.control(AllocateGroup())
        if type(allocated) is not Allocated:
            return False
        reply = yield from leadership.tell(group, Split(key, allocated.group))
        if type(reply) is not SplitDone:
            return False  # if it was done all the same, the left side's leader reports both
        sides = (reply.left, reply.right)
        put = PutDescriptors(sides, tuple(least_next_replica(side) for side in sides))
        return type((yield from leadership.control(put))) is Done

    def _divide(self, leadership: Leadership, group: int) -> Flow[bool]:
        """Let the range be watched until it is known where half of its requests lie, then split it there."""
        found = yield from self._find(leadership, group, FindLoadKey(), WATCH_TRIES, ASK_SECONDS)
        return type(found) is SplitKeyIs and (yield from self._split(leadership, group, found.key))

    def _middle(self, leadership: Leadership, group: int) -> Flow[bytes | None]:
        """Where half of the range's bytes lie; one that no key divides is left whole."""
        found = yield from self._find(leadership, group, FindSplitKey(), SPLIT_KEY_TRIES, SPLIT_KEY_PAUSE_SECONDS)
        if type(found) is Refused:
            leadership.catalog.picture.leave_whole(group)
        return found.key if type(found) is SplitKeyIs else None

    def _find(self, leadership: Leadership, group: int, query: Any, tries: int, pause: float) -> Flow[Any]:
        """Ask where to split until there is an answer."""
        for _ in range(tries):
            reply = yield from leadership.tell(group, query)
            if type(reply) is not SplitKeyIs or reply.key is not None:
                return reply
            yield Sleep(pause)
        return None


def _has_lost_one(leadership: Leadership, group: int) -> bool:
    """Whether a node with a voter of this group seems to have died."""
    picture = leadership.catalog.look()
    cell = picture.cell(group)
    return cell is not None and not alive_nodes(picture).issuperset(cell.voters)


def _goals(leadership: Leadership, move: Move) -> dict[int, Cell | None]:
    """How the groups of a move will be placed when it is done; None: as they are."""
    cell = leadership.cell(move.group)
    match move:
        case ChangeReplicas(group, voters) | RemoveDamaged(group, voters) if cell is not None:
            return {group: cell.moved(voters)}
        case MoveLeader(group, node) if cell is not None:
            return {group: cell._replace(leader=node)}
        case MergeRanges(group, left):
            return {group: leadership.cell(left), left: None}
    return {move.group: None}


def _release(leadership: Leadership, group: int, seconds: float) -> Flow[None]:
    yield Sleep(seconds)
    if leadership.lasts:
        leadership.catalog.picture.release(group)


def _votes(leadership: Leadership, group: int, voters: tuple[int, ...]) -> bool:
    cell = leadership.cell(group)
    return cell is not None and cell.voters == voters


def _is_placed(leadership: Leadership, group: int, voters: tuple[int, ...], learners: tuple[int, ...]) -> bool:
    cell = leadership.cell(group)
    return cell is not None and (cell.voters, cell.learners) == (voters, learners)


def _has_caught_up(progress: ProgressIs, added: tuple[int, ...]) -> bool:
    match = dict(progress.match)
    return all(match.get(node, 0) > 0 and match[node] + CATCH_UP_ENTRIES >= progress.last for node in added)


def _leader(progress: ProgressIs, members: tuple[int, ...]) -> int:
    """The member that answered: progress is of all others. 0 if it cannot be told."""
    others = {node for node, _ in progress.match}
    return next((node for node in members if node not in others), 0)
