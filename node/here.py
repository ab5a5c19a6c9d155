"""What a node answers its own flows at once, inside of the flow: without a copy, a frame, or a cycle of the group.

Owns the one door to such answers. They are those of `Group.take` for a leader with a lease; whatever would have to
wait, and every command, goes the ordinary way (`Host`). Does not own what a query means. Read next: node/flow.py.
"""

from typing import TYPE_CHECKING, Any, cast

from node.config import LOOKS_PER_STEP
from node.flow import HERE, Send
from node.machine import Answer, Machine, Request
from node.requests import QueryRequest

if TYPE_CHECKING:
    from node.host import Host

FLOWS_LINK = -2  # the link of requests that this node's own flows send to itself


class Here:
    """Answers from memory.

    1. The look at the lease, the tick that the query wants (asked for now, so after the query: O3, C2a) and the
       answer are one step (L3, L4): where any of them would have to wait there is no answer.
    2. Flows never run inside of a group's cycle, so a machine is never read in the middle of an apply.
    """

    def __init__(self, host: "Host") -> None:
        self._host = host

    def led(self, number: int) -> Machine | None:
        """The machine of a group that this node leads under a lease, for what is done with it in this very step."""
        host = self._host
        group = host.replicas.groups.get(number)
        if group is None or group.raft.term != group.leading or not group.raft.lease_until > host.now:
            return None
        return group.machine

    def answer(self, wish: Send) -> Any:
        """The reply to a query for a group that this node leads under a lease; None if it must be asked otherwise."""
        host, message = self._host, wish.message
        if wish.node not in (HERE, host.identity.node) or message.sort != "query":
            return None
        if host.looks >= LOOKS_PER_STEP and cast(QueryRequest, message).is_long:
            return None
        machine = self.led(wish.group)
        tick = host.assembly.tick() if machine is not None and message.wants_tick else 0
        if machine is None or tick is None:
            return None
        now = host.now
        request = Request(FLOWS_LINK, 0, wish.group, wish.span, b"", message, now, tick)
        outcome = machine.read(request, now)
        host.looks += request.looks
        for flow in machine.duties(now):  # a group that is only asked does not cycle
            host.start(flow)
        return outcome.reply if type(outcome) is Answer else None
