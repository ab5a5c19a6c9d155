"""Whether a replica had grounds for what it did, by what it held and had heard at that moment.

Owns `Grounds`. These rules guard against coincidences so rare that hours of histories show nothing where one of them is
broken; so they are looked at themselves:

    a query without a lease     is not answered in the step that it came in: no round is that quick     (P4, traps 5)
    a copy that was passed on   is not said to have done nothing because its link is gone                         (F2)
    a fate, a refused Write     go by the versions and bars that are there                                    (X1, C2)
    Pushed                      is said only where a key's sub-steps are used up, so never of an entry        (C2, C3)
    a merge                     keeps writes above what was read on the right; one that is forgone is over        (M3)
    a promise                   is not made to who cannot have heard us, and no request for a vote ends it    (P7, P3)
    who sleeps                  holds nothing that is not committed                                               (Z1)
    a snapshot                  holds the rows of its own span, which no other replica here has         (traps 13, 15)
    the log of a right side     is not on a disk that does not know of its split                             (traps 4)

Does not own what is said ahead of the disk (promises.py). Read next: argosy/testing/timeline.py.
"""

from collections.abc import Callable, Sequence
from functools import partial
from typing import Any, cast

from argosy.testing.cluster import Cluster, NodeStation
from argosy.testing.linear import Violation
from node.inbox import read_raft, read_support
from node.machine import Request
from node.messages import Done, NotLeader
from node.passing import PassOn
from node.ports import RAFT, SUPPORT, Frame
from node.raft.leases import bound
from node.raft.messages import VoteRequest
from node.replicas import machines
from node.support import HEARD_PROMISES, Grant
from ranges.keys import BAR_TAIL, above, head
from ranges.merging import Absorb, Absorbed, Forgo
from txn.commands import Prewrite, Write
from txn.puts import Put
from txn.queries import Fate, Read, Scan
from txn.replies import Conflict, FateIs, Pushed, Rows, Values


class Grounds:
    """Listens to a cluster whose clocks keep their bound."""

    def __init__(self, cluster: Cluster) -> None:
        self._cluster = cluster
        self._read: dict[int, int] = {}  # group -> the latest time at which it was read
        self._checks: dict[type, Callable[[Any, Request, Any], str]] = {
            Read: self._check_read,
            Scan: self._check_read,
            Absorb: self._check_absorbed,
            Forgo: _check_forgone,
            Fate: _check_fate,
            Write: _check_write,
            Prewrite: _check_pushed,
            Put: _check_pushed,
        }
        cluster.watchers.append(self.stepped)
        cluster.world.network.watch_held = check_held

    def watch(self, station: NodeStation, host: Any) -> None:
        """Listen to a `WatchedHost` from its start on."""
        reply, checks = host.reply, self._checks | {PassOn: partial(_check_passed, host)}

        def answered(request: Request, answer: Any) -> None:
            check = checks.get(type(request.message))
            if check is not None and (wrong := check(host.replicas.groups.get(request.group), request, answer)):
                raise Violation(f"{station}, group {request.group}, {wrong}")
            reply(request, answer)

        host.reply = answered

    def _check_read(self, group: Any, request: Request, answer: Any) -> str:
        if type(answer) is not Values and type(answer) is not Rows:
            return ""
        self._read[group.number] = max(answer.at, self._read.get(group.number, 0))
        alone = len(group.configuration.voters) == 1 or len(group.raft.configuration.voters) == 1
        if request.since == group.host.now >= group.raft.lease_until and not alone:
            return "answers a read without a lease, and has asked nobody"
        return ""

    def _check_absorbed(self, group: Any, request: Request, answer: Any) -> str:
        read = self._read.get(cast(Absorb, request.message).right.group, 0)
        if type(answer) is Absorbed and group.machine.memory.low < read:
            return f"lets in writes below {read}, at which its right side was read"
        return ""

    def stepped(self, station: NodeStation, groups: Sequence[Any]) -> None:
        """Look at these groups, which may have changed in the node's last step."""
        for group in groups:
            raft = group.raft
            if raft.asleep and raft.commit < raft.log.last_index:
                raise Violation(f"{station} sleeps in group {group.number} with entries that are not committed")
            if raft.follow is not None and raft.follow.term < raft.term:
                _check_term(station, group)
            if group.restoring:
                self._check_snapshot(station, group)
        host: Any = station.port
        # Without `_behind`, all that the journal calls committed is applied again, unless its replica was quarantined.
        if host.replicas._unmarked and not host._behind and not station.was_damaged:
            for number, log in host.replicas._unmarked.items():
                if log.base != (0, 0) or log.entries:
                    raise Violation(f"{station} holds a log of group {number}, and does not know of its split")

    def _check_snapshot(self, station: NodeStation, group: Any) -> None:
        first, last = group.machine.span()
        if (group.number, group.raft.restoring.base.index, first, last) not in self._cluster.safety.dumps:
            raise Violation(f"{station} restores group {group.number} from the rows of another span")
        for other, machine in machines(station.host.replicas.groups):
            start, end = machine.span()
            if other is not group and first < end and start < last:
                raise Violation(f"{station} restores group {group.number} over its replica of group {other.number}")


def _check_passed(host: Any, _: Any, request: Request, answer: Any) -> str:
    """What finds no link is refused in the step that it came in; a later refusal has come by the link."""
    node = cast(PassOn, request.message).node
    if type(answer) is NotLeader and request.since < host.now and node not in host.outbox.link_of:
        return f"refuses a copy that it has passed on to node {node}"
    return ""


def _check_forgone(group: Any, request: Request, answer: Any) -> str:
    asked = cast(Forgo, request.message)
    if type(answer) is Done and group.machine.ended < asked.merge:
        return f"forgoes merge {asked.merge}, and would still carry it out"
    return ""


def _check_fate(group: Any, request: Request, answer: Any) -> str:
    asked, undecided = cast(Fate, request.message), type(answer) is FateIs and answer.commit is None
    if undecided and group.machine.rows.version_by(asked.primary, asked.id, asked.S):
        return f"knows no fate of the attempt {asked.id.hex()}, whose primary has its version"
    return ""


def _check_write(group: Any, request: Request, answer: Any) -> str:
    asked = cast(Write, request.message)
    if type(answer) is Conflict and group.machine.rows.view.get(head(asked.writes[0][0]), BAR_TAIL + asked.id):
        return f"goes on with the attempt {asked.id.hex()}, which is barred"
    return _check_pushed(group, request, answer)


def _check_pushed(group: Any, request: Request, answer: Any) -> str:
    """A leader chooses C_k above all that stands or is pending, and its entries are applied in that order; a version
    that comes of an intent meanwhile is settled behind them. So the same check at application is never to refuse."""
    if type(answer) is not Pushed:
        return ""
    asked: Any = request.message
    memory = group.machine.memory
    for key in [asked.key] if type(asked) is Put else [key for key, *_ in asked.writes]:
        newest = group.machine.rows.standing(head(key))[1]
        if memory is not None and not above(max(memory.floor(key), newest, *memory.pending.get(key, ()))):
            return ""
    return f"pushes the attempt {asked.id.hex()} back, though there is room above all of its keys"


def _check_term(station: NodeStation, group: Any) -> None:
    """If its term rose in this step, then not only by requests that its promise forbids it to hear."""
    raft, frames = group.raft, [each for each in station.turns.taken if type(each) is Frame]
    if station.journal.written(group.number).term == raft.term or any(each.kind == SUPPORT for each in frames):
        return  # the promise may have begun after the request
    forbidden = [
        type(message) is VoteRequest and not message.forced and bound(raft, source)
        for frame in frames
        if frame.kind == RAFT
        for number, source, _, message in read_raft(frame.payload)
        if number == group.number and message.term == raft.term
    ]
    if forbidden and all(forbidden):
        raise Violation(f"{station} is bound in group {group.number}, and takes term {raft.term} from a candidate")


def check_held(source: Any, frame: Frame, seconds: float) -> None:
    """A frame is sent on a way by which nothing has got through for so many seconds."""
    if frame.kind != SUPPORT:
        return
    lately = HEARD_PROMISES * source.host.settings.support_seconds / (1 - source.world.rate_error)
    if seconds > lately and Grant in map(type, read_support(frame.payload)):
        raise Violation(f"{source} supports a node that has not heard it for {seconds:.2f} s")
