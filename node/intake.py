"""What becomes of a request when it reaches a node: a service's flow, an order to a group, a tick, or its group.

Owns the way from a whole, decoded request to its group. Does not own frames (node/inbox.py) nor what a group does
with it (node/group.py). Read next: node/group.py.
"""

from collections.abc import Callable, Mapping
from itertools import filterfalse
from math import inf
from typing import TYPE_CHECKING, Any, cast

from node.config import FLUSH_AGAIN_SECONDS, INBOX_REQUESTS_MAX, POSTPONED_MAX, REQUEST_SECONDS
from node.disk_admission import DiskAdmission, DispatchQueues
from node.disk_messages import DiskReport
from node.flow import Flow
from node.following import Following
from node.machine import Request
from node.messages import OVERLOADED, Busy, NoGroup, NotLeader, Refused
from node.orders import carry_out
from node.passing import PassOn, pass_on
from node.requests import QueryRequest, ServiceRequest

if TYPE_CHECKING:
    from node.host import Host

CLOSED_LINKS_MAX = 4_096


class Intake(DispatchQueues):
    """The requests of one node that have not reached their group yet.

    1. `ticking` is emptied once in each round of a step: one question for all that came before it (O3, C2a).
    2. While the journal is busy, or there is company to wait for (node/joining.py), commands gather in `held`, by
       group: the next record, entry, Append and tick then serve all of them. Who comes while others are held joins
       them. Nothing of them has been looked at before, so nothing can be out of date (L4).
    3. Long queries begin only while a step has looked at less than LOOKS_PER_STEP keys; the others are `postponed`. All
       that came at once would be one step, and promises between nodes lapse before its end.
    """

    def __init__(
        self,
        host: "Host",
        services: Mapping[type, Callable[[Request], Flow[Any]]],
        ticks: Callable[[int], Flow[int | None]],
    ) -> None:
        super().__init__()
        self._host = host
        self.disk = DiskAdmission(host, self, host.outbox, host.liveness.table)
        self._services = {PassOn: self._pass_on, DiskReport: self.disk.on_report, **services}
        self._ticks = ticks
        self.postponed: list[Request] = []
        self._held_count = 0
        self._answered = -1  # the step in which the journal answered last
        self.following = Following(host)
        self.interruptible: dict[tuple[int, int], Request] = {}  # services in progress, by link and copy
        self.client_certificates: set[int] = set()  # the links that may not send what is reserved for nodes
        self._flush_at = -inf
        self._closed: dict[int, float] = {}  # client links that have closed, and when, in that order

    @property
    def wake_at(self) -> float:
        """When `release` is due even if nothing happens."""
        if not self.held or self._host.records.busy:
            return inf
        groups = self._host.replicas.groups
        companies = [groups[number].company if number in groups else None for number in self.held]
        return min([self._host.now if each is None else each.until for each in companies])

    def abandon(self, link: int) -> None:
        """Drop the waiting requests of a client that has gone, each when its turn comes.

        Nothing waits for longer than REQUEST_SECONDS, so older links are forgotten.
        """
        self.client_certificates.discard(link)
        closed, now = self._closed, self._host.now
        while closed and (len(closed) >= CLOSED_LINKS_MAX or now - next(iter(closed.values())) > REQUEST_SECONDS):
            del closed[next(iter(closed))]
        closed[link] = now

    def flush_early(self) -> None:
        """Flush the overlay before it fills and writes have to be rejected, at most every FLUSH_AGAIN_SECONDS."""
        if self._host.now >= self._flush_at:
            self._flush_at = self._host.now + FLUSH_AGAIN_SECONDS
            self._host.state.flush()

    def _pass_on(self, request: Request) -> Flow[Any]:
        host = self._host
        return pass_on(request, lambda node: node != host.identity.node and host.outbox.reaches(node, host.now))

    def postpones(self, request: Request) -> bool:
        """Where a step has done enough: a long query begins again with the next one, if not too many wait for that."""
        if not cast(QueryRequest, request.message).is_long:
            return False
        if len(self.postponed) < POSTPONED_MAX:
            self.postponed.append(request)
        else:
            self._host.reply(request, OVERLOADED)
        return True

    def go_on(self) -> None:
        """Begin what the last step has left, before what has come since."""
        requests, self.postponed = self.postponed, []
        for request in requests:
            self.take(request)

    def answered(self) -> None:
        """The journal has answered: the next record is for what is held, even if another one is under way."""
        self._answered = self._host.steps

    def release(self) -> bool:
        """Begin what has waited for long enough; whether there was any."""
        if self._host.records.busy and self._answered != self._host.steps:
            return False
        ready = list(filterfalse(self._gathers, self.held))
        oldest = self._host.now - REQUEST_SECONDS
        for number in ready:
            for request in self._let_go(number):
                if request.since >= oldest:  # a journal may wait for room for long
                    self.hand_over(request)
        return bool(ready)

    def refuse_held(self, why: str) -> None:
        """The journal does not answer: who waits for it is told why."""
        for number in list(self.held):
            for request in self._let_go(number):
                self._host.reply(request, Busy(why))

    def _gathers(self, number: int, coming: int = 0) -> bool:
        host = self._host
        group = host.replicas.groups.get(number)
        company = None if group is None else group.company
        if group is None or company is None:
            return False
        held, under_way = len(self.held.get(number, ())), bool(group.desk().waiting)
        return company.is_awaited(held, under_way, host.now, host.steps, coming)

    def _let_go(self, number: int) -> list[Request]:
        held = self.held.pop(number)
        self._held_count -= len(held)
        return held

    def take(self, request: Request) -> None:
        """Send a request on its way."""
        sort = request.message.sort
        if sort == "service":
            self._serve(request)
        elif self.disk.active and sort == "command" and self.disk.intercept(request):
            return
        elif sort == "command" and (
            self._host.records.busy or request.group in self.held or self._gathers(request.group, 1)
        ):
            if self._held_count < INBOX_REQUESTS_MAX:
                self.held.setdefault(request.group, []).append(request)
                self._held_count += 1
            else:
                self._host.reply(request, OVERLOADED)
        else:
            self.hand_over(request)

    def hand_over(self, request: Request) -> None:
        """Have its group take it, with a tick if it wants one."""
        host, message = self._host, request.message
        if request.link in self._closed:
            host.admission.answered.append(request)
            return
        sort = message.sort
        group = host.replicas.groups.get(request.group)
        if group is None:
            host.reply(request, self._elsewhere(request))
            return
        if sort is not None and message.wants_tick and not request.tick and (sort == "nearby" or not group.follows):
            self.ticking.append((group, request))
            return
        host.touch(group)
        if sort is None:
            reply = carry_out(group, request)
            if reply is not None:
                host.reply(request, reply)
        elif sort == "nearby":
            self.following.take(group, request)
        else:
            group.take(request)

    def _elsewhere(self, request: Request) -> NoGroup | NotLeader:
        """Any node may be asked for group 0 and knows its members; of other groups it knows nothing."""
        control = self._host.assembly.routes.control_nodes() if request.group == 0 else ()
        if not control:
            return NoGroup(request.group)
        return self._host.redirect(0, control[request.copy % len(control)][0])

    def _serve(self, request: Request) -> None:
        host, service = self._host, self._services.get(type(request.message))
        if service is None:
            name = type(request.message).__name__
            host.reply(request, Refused(f"node {host.identity.node} does not offer {name}"))
            return
        key, interruptible = (
            (request.link, request.copy),
            cast(ServiceRequest, request.message).reply_if_cut_off is not None,
        )
        if interruptible:
            if self.is_cut_off():
                host.reply(request, NotLeader(request.group, 0))
                return
            self.interruptible[key] = request

        def served(reply: Any, error: BaseException | None) -> None:
            if error is not None:
                raise error
            answered = interruptible and self.interruptible.pop(key, None) is None
            if reply is not None and not answered:
                host.reply(request, reply)

        host.start(service(request), served)

    def interrupt_if_cut_off(self) -> None:
        """Answer the services in progress with their `reply_if_cut_off` if this node is on a partition's minority side.

        A client that still reaches this node would otherwise wait for the partition to end. The work itself goes on.
        """
        if self.is_cut_off():
            requests, self.interruptible = self.interruptible, {}
            for request in requests.values():
                reply = cast(ServiceRequest, request.message).reply_if_cut_off
                assert reply is not None, "only a service with such a reply is interruptible"
                self._host.reply(request, reply)

    def is_cut_off(self) -> bool:
        """Return whether this node cannot reach a majority of the placement driver's members."""
        outbox, routes = self._host.outbox, self._host.assembly.routes
        return outbox.is_degraded and outbox.misses_half_of([node for node, _ in routes.control_nodes()])

    def ask_ticks(self) -> None:
        """Fetch one tick for each that wants one; on silence their senders send again."""
        if not self.ticking:
            return
        host = self._host
        rows, self.ticking = self.ticking, []

        def got(first: int | None, error: BaseException | None) -> None:
            if error is not None:
                raise error
            if first is None:
                return
            last = None
            for place, (group, request) in enumerate(rows):
                request.tick = first + (place << 16)
                if group is not last:
                    if not host.replicas.holds(group):
                        continue
                    host.touch(group)
                    last = group
                if request.message.sort == "nearby":
                    self.following.take(group, request)
                else:
                    group.take(request)

        host.start(self._ticks(len(rows)), got)
