"""The services of a node, which answer a request in a coroutine instead of a replica."""

from collections.abc import Callable, Mapping
from typing import TYPE_CHECKING, Any, cast

from argosy.node.base.coroutine import Coro
from argosy.node.protocol.messages import NotLeader, Refused
from argosy.node.protocol.requests import ServiceRequest
from argosy.node.protocol.state_machine import Request
from argosy.node.raftstore.proxy import ProxyRequest, serve_proxy_request

if TYPE_CHECKING:
    from argosy.node.raftstore.store import Store


class Services:
    """The handlers of one node by message class, and those of their requests that a partition interrupts."""

    def __init__(self, store: "Store", handlers: Mapping[type, Callable[[Request], Coro[Any]]]) -> None:
        self._store = store
        self.handlers = {ProxyRequest: self._proxy, **handlers}
        # The running services that have a `reply_if_cut_off`, by connection and request id.
        self.interruptible: dict[tuple[int, int], Request] = {}

    def _proxy(self, request: Request) -> Coro[Any]:
        store = self._store
        return serve_proxy_request(
            request, lambda node: node != store.identity.node and store.outbox.is_reachable(node, store.now)
        )

    def run(self, request: Request) -> None:
        """Start the handler of a request, and send its result as the reply."""
        store = self._store
        service = self.handlers.get(type(request.message))
        if service is None:
            name = type(request.message).__name__
            store.reply(request, Refused(f"node {store.identity.node} has no handler for {name} requests"))
            return
        key = request.conn_id, request.request_id
        message: ServiceRequest = request.message  # type: ignore[assignment]
        interruptible = message.reply_if_cut_off is not None
        if interruptible:
            if store.is_partitioned():
                store.reply(request, NotLeader(request.group_id, 0))
                return
            self.interruptible[key] = request

        def on_done(reply: Any, error: BaseException | None) -> None:
            if error is not None:
                if message.on_error == "stop":
                    raise error
                failure = store.failure_reply(request, error)
                reply = failure if message.on_error == "refuse" else message.reply_if_cut_off
            answered = interruptible and self.interruptible.pop(key, None) is None
            if reply is not None and not answered:
                store.reply(request, reply)

        try:
            task = service(request)
            store.start_task(task if request.recorder is None else request.recorder.follow(task), on_done)
        except Exception as error:
            on_done(None, error)

    def interrupt_if_partitioned(self) -> None:
        """Answer the running services with their `reply_if_cut_off` if this node is on a partition's minority side.

        A client that still reaches this node would otherwise wait for the partition to end. The services keep running.
        """
        if self._store.is_partitioned():
            requests, self.interruptible = self.interruptible, {}
            for request in requests.values():
                reply = cast(ServiceRequest, request.message).reply_if_cut_off
                assert reply is not None, "an interruptible service must have a reply_if_cut_off"
                self._store.reply(request, reply)
