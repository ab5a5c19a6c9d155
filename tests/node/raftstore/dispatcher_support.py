"""The helpers that test_dispatcher.py shares with other tests."""

from dataclasses import dataclass
from types import SimpleNamespace
from typing import Any

from argosy.node.base.config import NodeSettings
from argosy.node.base.coroutine import Coro
from argosy.node.protocol.ports import NodeIdentity
from argosy.node.protocol.requests import ServiceRequest
from argosy.node.protocol.state_machine import Request
from argosy.node.protocol.versions import VersionGate
from argosy.node.raftstore.batcher import CommandBatcher
from argosy.node.raftstore.dispatcher import Dispatcher
from argosy.node.raftstore.services import Services
from argosy.node.raftstore.timestamps import TimestampQueue
from argosy.node.replica.proposal_batch import BatchWindow
from tests.node.support.replica_harness import FakeMessage, FakeStore, Signal, wait_for_signal

TS_STEP = 1 << 16


@dataclass(frozen=True, slots=True)
class FakeServiceRequest(ServiceRequest):
    """A request to a fake service."""


class FakeReplica:
    """The part of a replica that the dispatcher uses. It records the requests that it receives, in order."""

    batch_window: BatchWindow | None = None
    is_follower = False
    leader_term = 0
    is_removed = False
    proposed_at = 0.0

    def __init__(self, group_id: int, delivered: list[tuple[Any, ...]]) -> None:
        self.group_id = group_id
        self.delivered = delivered
        self.proposed = False
        self.queues = self
        self.raft = SimpleNamespace(leader_state=object())

    def handle_request(self, request: Request) -> None:
        self.delivered.append(("handle_request", self.group_id, request.request_id, request.ts))


class DispatcherStore(FakeStore):
    """The store of node 2, with groups 0, 5 and 6.

    `delivered` lists the requests that reached a replica, and `timestamp_requests` the calls to the timestamp oracle.
    """

    def __init__(self) -> None:
        super().__init__(NodeSettings())
        self.identity = NodeIdentity(b"c" * 16, 2, 1, "n2")
        self.log_batcher, self.is_busy = self, False
        self.stall_seconds = 0.0
        self.last_sync_step = -1
        self.busy_seconds = float
        self.send_reply = None
        self.delivered: list[tuple[Any, ...]] = []
        self.by_group: dict[int, Any] = {group_id: FakeReplica(group_id, self.delivered) for group_id in (0, 5, 6)}
        self.replicas = self.hooks = self.routes = self.outbox = self.liveness = self.table = self
        self.members: tuple[tuple[int, str], ...] = ((1, "n1"), (3, "n3"), (4, "n4"))
        self.service_signal, self.versions = Signal(), VersionGate()
        self.local_ts: int | None = None
        self.timestamp_requests: list[tuple[int, Signal]] = []
        self.services = Services(self, {FakeServiceRequest: lambda _: self._wait(self.service_signal)})
        self.batcher = CommandBatcher(self)
        self.timestamps = TimestampQueue(self)
        self.dispatcher = Dispatcher(self)

    def try_timestamps(self, count: int) -> int | None:
        first = self.local_ts
        if first is not None:
            self.local_ts = first + count * TS_STEP
        return first

    def contains(self, replica: Any) -> bool:
        return self.by_group.get(replica.group_id) is replica

    def pd_addresses(self) -> tuple[tuple[int, str], ...]:
        return self.members

    def schedule(self, replica: Any) -> None:
        self.ready_queue[replica] = None

    def _wait(self, signal: Signal) -> Coro[Any]:
        value = yield from wait_for_signal(signal)
        if isinstance(value, Exception):
            raise value
        return None if value == "timeout" else value

    def fetch_timestamps(self, count: int) -> Coro[int | None]:
        self.timestamp_requests.append((count, Signal()))
        return self._wait(self.timestamp_requests[-1][1])

    def answer_timestamps(self, value: Any) -> None:
        """Answer the latest timestamp request."""
        self.set_signal(self.timestamp_requests[-1][1], value)

    def submit(self, *requests: Request) -> None:
        for request in requests:
            self.dispatcher.dispatch(request)

    @property
    def replies(self) -> dict[int, Any]:
        return {each[1]: each[2] for each in self.calls if each[0] == "reply"}


def request(request_id: int, group: int = 5, message: Any = None, ts: int = 0) -> Request:
    return Request(1, request_id, group, 1, b"", message or FakeMessage("query"), 0.0, ts)
