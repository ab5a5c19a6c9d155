"""The Watch stream, which carries many watches. Each has a task that fetches events only while the client reads."""

from collections.abc import Iterator
from dataclasses import replace
from typing import Any, Final

import trio

from argosy.gateway.etcd import convert
from argosy.gateway.etcd.context import REQUEST_BYTES_MAX, TOO_MANY_REQUESTS, CallContext, as_rpc_error
from argosy.gateway.etcd.schema import pb
from argosy.gateway.rpc.status import Code, RpcError
from argosy.node.base.coroutine import Coro, Gather
from argosy.txn.etcd.errors import InvalidRequest, NotPermitted
from argosy.txn.etcd.model import Event, WatchCreateRequest, WatchResponse
from argosy.txn.etcd.store import EtcdStore
from argosy.txn.etcd.watch import EtcdWatch
from argosy.txn.protocol.errors import BadInput, PermissionDenied

WATCHES_MAX: Final = 20_000  # on all streams of a gateway
WATCH_KEY_BYTES_MAX: Final = 8 << 10  # Longer bounds select no other keys, and a watch would keep them in memory.
NO_WATCH: Final = -1  # the id in a response that concerns no single watch
# A watch whose client has not read for this long frees its buffers, and later catches up from the stored history.
STALL_SECONDS: Final = 2.0
PROGRESS_SECONDS: Final = 5.0  # As in etcd, a request for progress gets no answer while a watch is far behind.
EVENT_OVERHEAD_BYTES: Final = 128
_REFUSALS: Final = (RpcError, InvalidRequest, BadInput, NotPermitted, PermissionDenied)
_CODE_NAMES: Final[dict[int, str]] = {code: code.name.title().replace("_", "") for code in Code}


def split_events(events: list[Event], limit: int) -> Iterator[list[Event]]:
    """Yield the events in parts of at most `limit` bytes, or of one event."""
    part: list[Event] = []
    total = 0
    for event in events:
        size = EVENT_OVERHEAD_BYTES + sum(len(kv.key) + len(kv.value) for kv in (event.kv, event.prev_kv) if kv)
        if part and total + size > limit:
            yield part
            part, total = [], 0
        part.append(event)
        total += size
    yield part


def _cancel_reason(error: Any) -> str:
    """Return etcd's text for a refused watch. Go's client logs in again if it is that of an authentication error."""
    if isinstance(error, InvalidRequest):
        return error.message
    status = as_rpc_error(error)
    return f"rpc error: code = {_CODE_NAMES[status.code]} desc = {status.text}"


class _Watcher:
    """One watch. For a progress request it gets a `goal`, and pauses at a revision at or above it, `reached`."""

    def __init__(self, store: EtcdStore, request: WatchCreateRequest, fragment: bool) -> None:
        self.store, self.request, self.fragment = store, request, fragment
        self.watch = EtcdWatch(store, request)
        self.id = NO_WATCH
        self.scope = trio.CancelScope()
        self.goal = self.reached = 0
        self.paused = trio.lowlevel.ParkingLot()

    def resume(self, goal: int) -> None:
        """Continue up to another goal, or with 0 without one."""
        self.goal, self.reached = goal, 0
        self.paused.unpark_all()


class _WatchStream:
    """The watches of one call."""

    def __init__(self, context: CallContext, nursery: trio.Nursery) -> None:
        self._context, self._nursery = context, nursery
        self._watchers: dict[int, _Watcher] = {}
        self._next_id = 0
        self._arrivals = trio.lowlevel.ParkingLot()  # The task of a progress request waits here.

    def _send(self, revision: int, watch_id: int, **fields: Any) -> None:
        self._context.call.send(self._context.responses.new(pb.WatchResponse, revision, watch_id=watch_id, **fields))

    @property
    def _known_revision(self) -> int:
        return self._context.services.accounts.unlimited.store.known_revision

    async def create(self, message: Any) -> None:
        """Start a watch, or tell the client why not. Other failures end the stream, so that the client retries."""
        try:
            store = (await self._context.log_in()).store
            watcher = _Watcher(store, convert.watch_request(message), message.fragment)
            if message.watch_id in self._watchers and message.watch_id:
                raise InvalidRequest("mvcc: duplicate watch ID provided on the WatchStream")
            if message.watch_id == NO_WATCH or max(len(message.key), len(message.range_end)) > WATCH_KEY_BYTES_MAX:
                raise InvalidRequest("argosy: the watch has the reserved id -1, or its key is too long")
            if self._context.services.watches >= WATCHES_MAX:
                raise InvalidRequest(TOO_MANY_REQUESTS)
            revision = await self._open(watcher)
        except _REFUSALS as error:
            self._send(self._known_revision, NO_WATCH, created=True, canceled=True, cancel_reason=_cancel_reason(error))
            return
        watcher.id = message.watch_id or self._free_id()
        self._watchers[watcher.id] = watcher
        self._context.services.watches += 1
        self._nursery.start_soon(self._run, watcher)
        self._send(revision, watcher.id, created=True)

    async def _open(self, watcher: _Watcher) -> int:
        try:
            return await self._context.run(watcher.watch.open())
        except BaseException:
            watcher.watch.close()
            raise

    def _free_id(self) -> int:
        while self._next_id in self._watchers:
            self._next_id += 1
        self._next_id += 1
        return self._next_id - 1

    def cancel(self, watch_id: int, **fields: Any) -> None:
        """End a watch, and confirm that. An unknown id gets no answer."""
        if (watcher := self._watchers.pop(watch_id, None)) is not None:
            watcher.scope.cancel()
            self._arrivals.unpark_all()
            self._send(self._known_revision, watch_id, canceled=True, **fields)

    async def serve(self, request: Any) -> None:
        """Answer a request."""
        match request.WhichOneof("union"):
            case "create_request":
                await self.create(request.create_request)
            case "cancel_request":
                self.cancel(request.cancel_request.watch_id)
            case "progress_request":
                await self._context.log_in()
                if await self._report_progress():
                    return
                # Kubernetes asks ten times a second. The requests that have queued up must not each wait in turn.
                while (request := self._context.take_request()) is not None:
                    if not request.HasField("progress_request"):
                        await self._context.drained()
                        await self.serve(request)

    async def _report_progress(self) -> bool:
        """Report a revision up to which every watch has sent its events, and beyond which none has (rule G9).

        Nothing is reported while a watch starts in the future. Returns False after a timeout.
        """
        context, watchers = self._context, self._watchers.values()
        with trio.move_on_after(PROGRESS_SECONDS) as timeout:
            goal = await context.services.cluster.revision()
            if any(each.request.start_revision > goal for each in watchers):
                return True
            while behind := [each for each in watchers if each.reached < goal]:
                for watcher in behind:
                    watcher.resume(goal)
                await context.run(iter(Gather(tuple(each.watch.request_progress(goal) for each in behind))))
                while any(each.goal for each in watchers):
                    await self._arrivals.park()
                goal = max([goal, *(each.reached for each in watchers)])
            self._send(goal, NO_WATCH)
        for watcher in watchers:
            watcher.resume(0)
        return not timeout.cancelled_caught

    async def _run(self, watcher: _Watcher) -> None:
        try:
            with watcher.scope:
                while response := await self._context.run(self._send_while_drained(watcher)):
                    if not watcher.scope.cancel_called:
                        await self._deliver(watcher, response)
        except _REFUSALS as error:
            if not watcher.scope.cancel_called:
                self.cancel(watcher.id, cancel_reason=_cancel_reason(error))
        finally:
            watcher.watch.close()
            self._context.services.watches -= 1

    def _send_while_drained(self, watcher: _Watcher) -> Coro[WatchResponse | None]:
        """Send events without waking the watcher's task, and return the first response that needs the task."""
        while True:
            response = yield from watcher.watch.next_response()
            if not (response and response.events and self._context.call.is_drained) or watcher.scope.cancel_called:
                return response
            self._send_events(watcher, response)

    async def _deliver(self, watcher: _Watcher, response: WatchResponse) -> None:
        if response.compact_revision:
            self.cancel(watcher.id, compact_revision=response.compact_revision)
        elif not response.events and 0 < watcher.goal <= response.revision:
            watcher.goal, watcher.reached = 0, response.revision
            self._arrivals.unpark_all()
            await watcher.paused.park()
        elif response.events or watcher.request.progress_notify:
            self._send_events(watcher, response)
            if not self._context.call.is_drained:
                await self._wait_for_client(watcher, response.revision)

    def _send_events(self, watcher: _Watcher, response: WatchResponse) -> None:
        parts = list(split_events(response.events, REQUEST_BYTES_MAX)) if watcher.fragment else [response.events]
        for part in parts:
            message = self._context.responses.new(pb.WatchResponse, response.revision, watch_id=watcher.id)
            message.fragment = part is not parts[-1]
            self._context.call.send(convert.fill_events(message, part))
        response.events.clear()  # The caller keeps the response while it waits for the client.

    async def _wait_for_client(self, watcher: _Watcher, revision: int) -> None:
        with trio.move_on_after(STALL_SECONDS):
            await self._context.drained()
            return
        watcher.watch.close()
        await self._context.drained()
        start = max(revision + 1, watcher.request.start_revision)
        watcher.watch = EtcdWatch(watcher.store, replace(watcher.request, start_revision=start))
        await self._open(watcher)
        if watcher.goal:
            await self._context.run(watcher.watch.request_progress(watcher.goal))


async def serve_watches(context: CallContext, _: None) -> None:
    """Answer Watch.Watch. The watches continue after the client's last request."""
    context.call.open()
    async with trio.open_nursery() as nursery:
        stream = _WatchStream(context, nursery)
        while (request := await context.receive()) is not None:
            await stream.serve(request)
