"""The helpers that test_local_reads.py shares with other tests."""

from types import SimpleNamespace
from typing import Any

from argosy.node.base.config import NodeSettings
from argosy.node.base.coroutine import Coro
from argosy.node.protocol.events import Effects, LogSynced
from argosy.node.protocol.messages import Done
from argosy.node.protocol.ports import NodeIdentity, StoreHooks
from argosy.node.protocol.replica_state import encode_replica_state
from argosy.node.protocol.state_machine import Answer, ApplyResult, Proposal, Wait
from argosy.node.raft.messages import Configuration, Member
from argosy.node.raftstore.store import Store
from argosy.node.replica.lifecycle import INITIAL_ENTRY_ID
from argosy.ranges.placement.protocol.messages import PutNode
from argosy.testing.sim.disk import MemoryLogStore, SimDisk
from argosy.testing.sim.state_store import MemoryStateStore
from argosy.txn.requests.read import ReadRequest

GROUP, NODE_ID = 5, 2
UNTIMED_READ = ReadRequest((b"\x10a",), 0)  # Needs a timestamp from the oracle.
TIMED_READ = ReadRequest((b"\x10a",), 7 << 16)
COMMAND = PutNode(9, 1, "n9:1")


class RecordingMachine:
    """A state machine that records its reads. Each read scans `scan_size` keys, and waits if `waits` is set."""

    configuration = Configuration(1, 2, (Member(1, NODE_ID),))

    def __init__(self, machine_state: bytes = b"") -> None:
        self._state = machine_state
        self.waits = False
        self.scan_size = 0
        self.reads: list[tuple[Any, int, int]] = []
        self.may_have_tasks = True
        self.tasks: list[Coro[Any]] = []

    def encode_state(self) -> bytes:
        return self._state

    def span(self) -> tuple[bytes, bytes]:
        return b"", b""

    def admit(self, request: Any, now: float) -> Proposal:
        return Proposal(b"")

    def apply(self, body: bytes, request: Any) -> ApplyResult:
        return ApplyResult(Done())

    def read(self, request: Any, now: float) -> Answer | Wait:
        self.reads.append((request.message, request.range_version, request.ts))
        request.keys_scanned = self.scan_size
        return Wait(("later",)) if self.waits else Answer(Done())

    def on_become_leader(self, term: int) -> None: ...

    def on_step_down(self) -> None: ...

    def background_tasks(self, now: float) -> list[Coro[Any]]:
        tasks, self.tasks = self.tasks, []
        return tasks


class SingleNode:
    """A store with one single-voter group, whose disk the test controls."""

    def __init__(self) -> None:
        disk, schedule_io = SimDisk(), lambda seconds, operation: None
        self.machine = RecordingMachine(b"m")
        disk.replica_states[GROUP] = (
            1,
            encode_replica_state(1, RecordingMachine.configuration, b"m", INITIAL_ENTRY_ID),
        )
        routes = SimpleNamespace(address=lambda node: None, pd_addresses=lambda: (), update_pd_nodes=lambda *_: None)
        hooks = StoreHooks(
            lambda group_id, machine_state, view: self.machine, {}, _get_timestamps, lambda count: 12 << 16, routes
        )  # type: ignore[arg-type]
        self.now = 100.0
        self.store = Store(
            NodeIdentity(b"c" * 16, NODE_ID, 1, "n2:1"),
            MemoryLogStore(disk, schedule_io, lambda: 0.0),
            MemoryStateStore(disk, schedule_io, lambda: 0.0),
            hooks,
            lambda: 0.5,
            NodeSettings(),
            self.now,
        )
        self.results: list[Any] = []

    def step(self, *events: Any) -> Effects:
        return self.store.step(self.now, events)

    def elect(self) -> None:
        for _ in range(6):
            self.now = max(self.now, min(self.store.wake_at, self.now + 10.0))
            effects = self.step()
            while effects.record is not None:
                effects = self.step(LogSynced(effects.record.sequence))
        assert self.store.replicas.by_group[GROUP].leader_term

    def spawn(self, *instructions: Any) -> bool:
        return self.store.spawn(
            self.now, _run_instructions(*instructions), lambda value, error: self.results.append(value)
        )


def _get_timestamps(count: int) -> Coro[int | None]:
    return 12 << 16
    yield


def _run_instructions(*instructions: Any) -> Coro[list[Any]]:
    results = []
    for instruction in instructions:
        results.append((yield instruction))
    return results
