"""Runs each call as its user, within the limits, and ends it at its deadline or when its credentials are revoked.

A unary call on keys or leases goes from the connection's callback straight to a coroutine, and from that coroutine's
end straight to the connection's output. A task for each would cost more than the rest of a get.
"""

import logging
from collections import deque
from functools import partial
from typing import Any, Final

import trio

from argosy.gateway.base.log import first_error
from argosy.gateway.etcd.accounts import Account
from argosy.gateway.etcd.context import (
    LARGE_READS_MAX,
    TOO_MANY_REQUESTS,
    CallContext,
    Services,
    as_rpc_error,
    take_request,
)
from argosy.gateway.etcd.long_ranges import is_long_range
from argosy.gateway.etcd.meter import UNKNOWN_METHOD, CallMeter
from argosy.gateway.etcd.methods import GRPC_METHODS, JSON_METHODS, LONG_RANGE, Method, unimplemented_text
from argosy.gateway.etcd.streams import NO_LEADER
from argosy.gateway.etcd.unary import reads_many_keys
from argosy.gateway.rpc.calls import BUFFERED_BYTES_MAX, BufferBudget, Call
from argosy.gateway.rpc.exchange import Exchange, Peer
from argosy.gateway.rpc.grpc import GrpcCall, parse_timeout
from argosy.gateway.rpc.json_calls import JsonCall
from argosy.gateway.rpc.status import Code, RpcError
from argosy.node.base.coroutine import Coro
from argosy.ranges.placement.protocol.access import AccessRules
from argosy.txn.activity.messages import GatewayMetrics
from argosy.txn.protocol.errors import ArgosyError

CALLS_MAX: Final = 20_000  # applies to the open calls, and separately to those whose work has not ended
RUNNING_BYTES_MAX: Final = 128 << 20  # the requests whose work has not ended
SWEEP_SECONDS: Final = 0.25

_log = logging.getLogger("argosy.gateway")


class Dispatcher:
    """The calls of one gateway. `sweep` must run in the nursery that also gets the calls' tasks."""

    def __init__(self, services: Services, nursery: trio.Nursery) -> None:
        self._services, self._nursery = services, nursery
        self.meter = CallMeter()
        self._budget = BufferBudget(int(BUFFERED_BYTES_MAX * services.memory_scale))
        self._running_bytes_max = int(RUNNING_BYTES_MAX * services.memory_scale)
        self._starts: dict[Call, tuple[str, float | None]] = {}  # the arguments for the meter
        self._calls: dict[Call, CallContext | None] = {}
        self._running = self._running_bytes = self._large_reads = 0
        self._waiting_reads: deque[tuple[Call, Coro[Any]]] = deque()

    def open_grpc(self, peer: Peer, exchange: Exchange) -> None:
        """Start a gRPC call."""
        self._open(GrpcCall(exchange, peer, self._budget), GRPC_METHODS.get(exchange.headers[b":path"]))

    def open_json(self, peer: Peer, exchange: Exchange, path: bytes) -> None:
        """Start a JSON call. `path` has no query."""
        self._open(JsonCall(exchange, peer, self._budget), JSON_METHODS.get(path))

    def metrics(self) -> GatewayMetrics:
        """Return the values for /metrics."""
        buffered = self._budget.total + self._running_bytes + self._services.held_bytes
        gauges = {"etcd_open_calls": len(self._calls), "etcd_watches": self._services.watches}
        return self.meter.metrics(gauges | {"etcd_memory_bytes": buffered})

    def _open(self, call: Call, method: Method | None) -> None:
        is_timed = method is not None and not method.many_responses
        self._starts[call] = UNKNOWN_METHOD if method is None else method.path, self.meter.now() if is_timed else None
        headers = call.exchange.headers
        try:
            if method is None:
                raise RpcError(Code.UNIMPLEMENTED, unimplemented_text(headers[b":path"].decode(errors="replace")))
            call.many_requests, call.many_responses = method.many_requests, method.many_responses
            if len(self._calls) >= CALLS_MAX:
                raise RpcError(Code.RESOURCE_EXHAUSTED, TOO_MANY_REQUESTS)
            if not self._services.cluster.has_leader and _requires_leader(call):
                raise RpcError(Code.UNAVAILABLE, NO_LEADER)
            if timeout := headers.get(b"grpc-timeout"):
                call.deadline = trio.current_time() + parse_timeout(timeout)
            self._calls[call] = None
            if method.many_requests:
                self._start(method, call, None)
            else:
                call.on_change = partial(self._on_input, method)
        except Exception as error:
            call.finish(_status_of(error))
            self._on_change(call)

    def _on_input(self, method: Method, call: Call) -> None:
        """Start a call once its only request has arrived."""
        if call.is_finished:
            self._on_change(call)
            return
        try:
            if (request := take_request(call, method.request)) is not None:
                self._start(LONG_RANGE if is_long_range(call, request) else method, call, request)
            elif call.requests_ended:
                raise RpcError(Code.INTERNAL, "grpc: the call has no request")
        except Exception as error:
            call.finish(_status_of(error))

    def _on_change(self, call: Call) -> None:
        context = self._calls.pop(call, None) if call.is_finished else self._calls.get(call)
        if call.is_finished and (start := self._starts.pop(call, None)) is not None:
            self.meter.record(start[0], call.code, start[1])
        if context is not None:
            context.on_change()

    def _start(self, method: Method, call: Call, request: Any) -> None:
        call.on_change = self._on_change
        size = call.request_bytes
        if self._running >= CALLS_MAX or self._running_bytes + size > self._running_bytes_max:
            raise RpcError(Code.RESOURCE_EXHAUSTED, TOO_MANY_REQUESTS)
        accounts = self._services.accounts
        if method.coroutine is not None and (rules := accounts.logins.current_rules()) is not None:
            self._start_coroutine(method, call, accounts.identify(call, rules), request)
            return
        self._running += 1
        self._running_bytes += size
        context = self._calls[call] = CallContext(self._services, call, method.request)
        self._nursery.start_soon(self._run_task, method, context, request, size)

    async def _run_task(self, method: Method, context: CallContext, request: Any, size: int) -> None:
        try:
            with context.scope:
                if method.task is None:  # The gateway has not received the access rules yet.
                    self._start_coroutine(method, context.call, await context.log_in(), request)
                    return
                await method.task(context, request)
                context.call.finish()
        except Exception as error:
            context.call.finish(_status_of(error))
        finally:
            self._running -= 1
            self._running_bytes -= size

    def _start_coroutine(self, method: Method, call: Call, account: Account, request: Any) -> None:
        assert method.coroutine is not None
        coroutine = account.limit(method.coroutine(account.store, self._services.responses, request))
        is_large = reads_many_keys(request)
        self._running += 1
        self._running_bytes += call.request_bytes
        if is_large:
            self._waiting_reads.append((call, coroutine))
            self._start_large_reads()
        else:
            self._services.gateway.runner.start(coroutine, partial(self._on_done, call))

    def _start_large_reads(self) -> None:
        while self._waiting_reads and self._large_reads < LARGE_READS_MAX:
            call, coroutine = self._waiting_reads.popleft()
            if call.is_finished:
                self._on_done(call, None, None)
            else:
                self._large_reads += 1
                self._services.gateway.runner.start(coroutine, partial(self._on_large_read_done, call))

    def _on_large_read_done(self, call: Call, response: Any, error: BaseException | None) -> None:
        self._large_reads -= 1
        self._on_done(call, response, error)
        self._start_large_reads()

    def _on_done(self, call: Call, response: Any, error: BaseException | None) -> None:
        """Send the result of a coroutine. This runs within a step of the connection, which an exception would stop."""
        self._running -= 1
        self._running_bytes -= call.request_bytes
        try:
            if error is None:
                call.send(response)
        except Exception as failure:
            call.finish(_status_of(failure))
        else:
            call.finish(None if error is None else _status_of(error))

    async def sweep(self) -> None:
        """End the calls that may not continue, until cancelled."""
        logins, checked = self._services.accounts.logins, None
        while True:
            await trio.sleep(SWEEP_SECONDS)
            now, has_leader, rules = trio.current_time(), self._services.cluster.has_leader, logins.current_rules()
            for call, context in list(self._calls.items()):
                if now > call.deadline:
                    call.finish(RpcError(Code.DEADLINE_EXCEEDED, "context deadline exceeded"))
                elif not has_leader and _requires_leader(call):
                    call.finish(RpcError(Code.UNAVAILABLE, NO_LEADER))
                elif context is not None and rules is not None and rules is not checked:
                    self._check_account(context, rules)
            checked = rules

    def _check_account(self, context: CallContext, rules: AccessRules) -> None:
        if context.account is None:
            return
        try:
            if self._services.accounts.identify(context.call, rules, ignore_expiry=True) is not context.account:
                raise RpcError(Code.UNAVAILABLE, "argosy: access control has changed; send the request again")
        except Exception as error:
            context.call.finish(_status_of(error))


def _requires_leader(call: Call) -> bool:
    headers = call.exchange.headers
    return b"true" in (headers.get(b"hasleader"), headers.get(b"grpc-metadata-hasleader"))


def _status_of(error: BaseException) -> RpcError:
    error = first_error(error)
    if isinstance(error, (RpcError, ArgosyError)):
        return as_rpc_error(error)
    _log.error("an etcd request failed unexpectedly", exc_info=error)
    return RpcError(Code.INTERNAL, "argosy: internal error; see the node's log")
