"""An open-loop load generator: requests become due at a fixed rate, whether or not earlier ones were answered.

It speaks the wire protocol, because the client library cannot offer ten times what a cluster sustains from one process.
It has no send window and never repeats a request, so the nodes face the whole rate. Latency counts from the time at
which a request was due, which includes any time that it spent waiting to be sent.
"""

import os
import selectors
import time
from collections.abc import Sequence
from dataclasses import dataclass, field

from argosy.bench.harness.wire.load_generator import key_numbers
from argosy.bench.harness.wire.wire_client import (
    OVERLOADED_BODY,
    LoadRoute,
    RequestTemplate,
    WireConnection,
    is_retryable_reply,
)
from argosy.bench.results.errors import BenchFailed
from argosy.bench.workloads.keys import VALUE_BYTES, expected_value, numeric_key
from argosy.node.base.codec import decode, encode

BATCH_SECONDS = 0.01  # The requests that became due in this time leave together.
BATCH_MAX = 20_000  # A generator that has fallen behind catches up in parts, and reads replies in between.
UNSENT_BYTES_MAX = 1 << 20  # A connection with more unsent bytes skips its requests, and they count as not offered.


@dataclass(slots=True)
class OpenLoopResult:
    """The counts of one run. `latencies` are the seconds of the requests that succeeded within the deadline."""

    offered: int = 0
    latencies: list[float] = field(default_factory=list)


class OpenLoopGenerator:
    """One run of puts or gets. A request's id determines its due time, its connection and its key."""

    def __init__(self, routes: Sequence[LoadRoute], keys: int, operation: str, created_ts: int, rate: float) -> None:
        """Open one connection for each of the `routes`. `created_ts` is a recent timestamp; `rate` is per second."""
        self._is_put, self._rate = operation == "put", rate
        self._template = RequestTemplate.put(VALUE_BYTES) if self._is_put else RequestTemplate.get(VALUE_BYTES)
        self._created_ts = encode(created_ts)
        self._id_prefix = os.urandom(8)
        self._keys = [[numeric_key(number) for number in key_numbers(route, keys)] for route in routes]
        self._suffixes = [[self._request_suffix(key) for key in each] for each in self._keys]
        self._connections = [WireConnection(route) for route in routes]
        self._result = OpenLoopResult()
        self._started = 0.0

    def _request_suffix(self, key: bytes) -> bytes:
        """Return the part of a request that depends only on its key."""
        if not self._is_put:
            return self._template.render(b"", b"", key, b"")
        _, _, before_key, before_value, end = self._template.fragments
        return b"".join((before_key, key, before_value, expected_value(key), end))

    def run(self, seconds: float, deadline: float) -> OpenLoopResult:
        """Offer the load for `seconds`, then wait for the last replies. Raises BenchFailed for a wrong reply."""
        selector = selectors.DefaultSelector()
        try:
            for index, each in enumerate(self._connections):
                each.socket.setblocking(False)
                selector.register(each.socket, selectors.EVENT_READ, index)
            self._started, sent, send_at = time.perf_counter(), 0, 0.0
            while (elapsed := time.perf_counter() - self._started) < seconds + deadline:
                if send_at <= elapsed < seconds:
                    due = min(int(elapsed * self._rate), sent + BATCH_MAX)
                    self._send(sent, due)
                    sent, send_at = due, elapsed + BATCH_SECONDS
                for ready, _ in selector.select(BATCH_SECONDS / 2):
                    self._receive(ready.data, deadline)
        finally:
            selector.close()
            for each in self._connections:
                each.socket.close()
        return self._result

    def _send(self, first: int, last: int) -> None:
        count = len(self._connections)
        head, middle = self._template.fragments[0] + self._id_prefix, self._template.fragments[1] + self._created_ts
        for index, connection in enumerate(self._connections):
            request_ids = range(first + (index - first) % count, last, count)
            if not request_ids or len(connection.unsent) > UNSENT_BYTES_MAX:
                connection.flush()
                continue
            group_id, version = connection.route.group_id, connection.route.range_version
            suffixes = self._suffixes[index]
            keys = len(suffixes)
            if self._is_put:
                join = b"".join
                rows = [
                    (n, group_id, version, join((head, n.to_bytes(8), middle, suffixes[n % keys]))) for n in request_ids
                ]
            else:
                rows = [(n, group_id, version, suffixes[n % keys]) for n in request_ids]
            connection.send(rows)
            self._result.offered += len(rows)

    def _receive(self, index: int, deadline: float) -> None:
        replies = self._connections[index].read_replies(include_returned=False)
        result, keys = self._result, self._keys[index]
        elapsed = time.perf_counter() - self._started
        admitted = [row for row in replies if row[1] != OVERLOADED_BODY]
        for request_id, body in admitted:
            if self._template.is_expected_reply(
                body, b"" if self._is_put else expected_value(keys[request_id % len(keys)])
            ):
                latency = elapsed - request_id / self._rate
                if latency <= deadline:
                    result.latencies.append(latency)
                if self._is_put:
                    self._created_ts = self._template.commit_ts_bytes(body)
            elif not is_retryable_reply(body):
                raise BenchFailed(
                    f"unexpected reply to the request for key {keys[request_id % len(keys)]!r}: {decode(body)}"
                )
