"""The helpers that test_world.py shares with other tests."""

from typing import Any

from argosy.node.protocol.events import Connected, Disconnected, Effects, Frame, FrameKind, Hello, PeerRole
from argosy.testing.sim.world import SimProcess, SimWorld


class RecordingPort:
    """A port that records its events, and returns the effects that the test has put into `effects`."""

    def __init__(self) -> None:
        self.wake_at = float("inf")
        self.effects = Effects()
        self.events: list[Any] = []
        self.steps: list[float] = []

    def step(self, now: float, events: Any) -> Effects:
        self.steps.append(now)
        self.events += events
        if now >= self.wake_at:
            self.wake_at = float("inf")
        effects, self.effects = self.effects, Effects()
        return effects


class ScriptedProcess(SimProcess):
    def __init__(self, world: SimWorld, number: int) -> None:
        super().__init__(world, f"n{number}", number)
        world.network.bind(self.name, self)
        self.recorder = RecordingPort()
        self.start(self.recorder)

    def hello(self) -> Hello:
        return Hello(PeerRole.NODE, b"c", self.node, self.start_count, self.name, ())

    def emit(self, **effects: Any) -> None:
        self.recorder.effects = Effects(**effects)
        self.request_step()

    def conn_id(self) -> int:
        return next(event.conn_id for event in reversed(self.recorder.events) if isinstance(event, Connected))

    def frames(self) -> list[Any]:
        return [event.payload for event in self.recorder.events if isinstance(event, Frame)]

    def disconnect_count(self) -> int:
        return sum(isinstance(event, Disconnected) for event in self.recorder.events)


def connected_pair(seed: int = 1) -> tuple[SimWorld, ScriptedProcess, ScriptedProcess]:
    world = SimWorld(seed)
    first, second = ScriptedProcess(world, 1), ScriptedProcess(world, 2)
    first.emit(dials=[(2, "n2")])
    world.run(0.5)
    return world, first, second


def send(process: ScriptedProcess, *payloads: Any, kind: FrameKind = FrameKind.REQUESTS) -> None:
    process.emit(sends=[(process.conn_id(), kind, payload) for payload in payloads])
