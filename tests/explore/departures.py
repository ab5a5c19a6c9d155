"""The ways to depart from a calm run, and the choice of those worth trying."""

from collections.abc import Iterator, Sequence
from enum import StrEnum
from typing import NamedTuple

from tests.explore.stage import LATENCY_SECONDS

DELAY_SECONDS = 0.03  # longer than a transaction, and shorter than any timeout
STALL_SECONDS = 1.0  # longer than the timeout of a request, and than a lease


class Action(StrEnum):
    """A fault at the moment when a frame is sent."""

    DELAY = "delay"  # The frame arrives after `DELAY_SECONDS`.
    STALL = "stall"  # A request or a reply arrives after `STALL_SECONDS`.
    SLOW = "slow"  # A leader's own sync of the entries that it sends takes `DELAY_SECONDS` longer.
    CUT = "cut"  # A leader that sends entries reaches no other node for `STALL_SECONDS`.
    KILL = "kill"  # A node that does more than acknowledge entries dies after this step, for `DELAY_SECONDS`.


class Departure(NamedTuple):
    """An action at the frame with this number."""

    frame: int
    action: Action

    def __str__(self) -> str:
        return f"{self.action}@{self.frame}"


Schedule = tuple[Departure, ...]


def parse_departure(text: str) -> Departure:
    """Parse a text such as `kill@7`. Raises ValueError."""
    action, frame = text.split("@")
    return Departure(int(frame), Action(action))


class Sent(NamedTuple):
    """A frame of a run. `groups` is empty unless it has Raft messages."""

    time: float
    source: str
    target: str
    names: tuple[str, ...]
    groups: frozenset[int]
    is_from_node: bool

    def __str__(self) -> str:
        return f"{self.source} → {self.target} {', '.join(self.names)}"


def next_departures(frames: Sequence[Sent], schedule: Schedule, is_last: bool) -> Iterator[Departure]:
    """Yield the departures that can extend a schedule, given the frames of its run.

    Only the last departure skips independent frames, because a further one could make their order matter.
    """
    tried: set[tuple[str, float, Action]] = set()  # A fault of a node is the same for all frames of one step.
    for number, frame in enumerate(frames):
        actions = [] if frame.groups else [Action.STALL]
        if not is_last or can_be_overtaken(frame, frames[number + 1 :]):
            actions.append(Action.DELAY)
        node_actions = [Action.KILL] if frame.is_from_node and set(frame.names) != {"AppendReply"} else []
        if "Append" in frame.names:
            node_actions += [Action.SLOW, Action.CUT]
        actions += [each for each in node_actions if (frame.source, frame.time, each) not in tried]
        tried.update((frame.source, frame.time, each) for each in node_actions)
        departures = [Departure(number, each) for each in actions]
        yield from (each for each in departures if not schedule or _can_follow(each, schedule[-1]))


def can_be_overtaken(frame: Sent, later: Sequence[Sent]) -> bool:
    """Return whether a delay would put a frame behind one that is not independent of it.

    Frames are independent if their receivers differ, or if they have Raft messages of different groups. A frame cannot
    overtake one that precedes it causally.
    """
    informed_at = {frame.target: frame.time + LATENCY_SECONDS}
    for other in later:
        if other.time > frame.time + DELAY_SECONDS:
            break
        if other.source in informed_at and informed_at[other.source] <= other.time:
            informed_at.setdefault(other.target, other.time + LATENCY_SECONDS)
        elif other.target == frame.target and (not frame.groups or not other.groups or frame.groups & other.groups):
            return True
    return False


def _can_follow(second: Departure, first: Departure) -> bool:
    """Return whether two departures are in order, and do not both decide when one frame arrives."""
    is_compatible = second.frame != first.frame or bool({first.action, second.action} & {Action.KILL, Action.SLOW})
    return second > first and is_compatible
