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

from bench.cluster import BenchFailed
from bench.generator import VALUE_BYTES, key_numbers, value_of
from bench.keys import key_of
from bench.wire import OVERLOADED_BODY, Connection, Cut, Route, is_refusal
from node.codec import decode, encode

BATCH_SECONDS = 0.01  # The requests that became due in this time leave together.
BATCH_MAX = 20_000  # A generator that has fallen behind catches up in parts, and reads replies in between.
UNSENT_BYTES_MAX = 1 << 20  # A connection with more unsent bytes skips its requests, and they count as not offered.


@dataclass(slots=True)
class Outcome:
    """The counts of one run. `latencies` are the seconds of the requests that succeeded within the deadline."""

    offered: int = 0
    latencies: list[float] = field(default_factory=list)


class OpenLoop:
    """One run of puts or gets. A request's copy number determines when it is due, its connection and its key."""

    def __init__(self, routes: Sequence[Route], keys: int, operation: str, born: int, rate: float) -> None:
        """Open one connection for each of the `routes`. `born` is a recent timestamp, and `rate` is per second."""
        self._put, self._rate = operation == "put", rate
        self._cut = Cut.put(VALUE_BYTES) if self._put else Cut.get(VALUE_BYTES)
        self._born = encode(born)
        self._id_prefix = os.urandom(8)
        self._keys = [[key_of(number) for number in key_numbers(route, keys)] for route in routes]
        self._tails = [[self._tail(key) for key in each] for each in self._keys]
        self._connections = [Connection(route) for route in routes]
        self._outcome = Outcome()
        self._began = 0.0

    def _tail(self, key: bytes) -> bytes:
        """Return the part of a request that depends only on its key."""
        if not self._put:
            return self._cut.join(b"", b"", key, b"")
        return b"".join((self._cut.pieces[2], key, self._cut.pieces[3], value_of(key), self._cut.pieces[4]))

    def run(self, seconds: float, deadline: float) -> Outcome:
        """Offer the load for `seconds`, then wait for the last replies. Raises BenchFailed for a wrong reply."""
        selector = selectors.DefaultSelector()
        try:
            for place, each in enumerate(self._connections):
                each.socket.setblocking(False)
                selector.register(each.socket, selectors.EVENT_READ, place)
            self._began, sent, send_at = time.perf_counter(), 0, 0.0
            while (passed := time.perf_counter() - self._began) < seconds + deadline:
                if send_at <= passed < seconds:
                    due = min(int(passed * self._rate), sent + BATCH_MAX)
                    self._send(sent, due)
                    sent, send_at = due, passed + BATCH_SECONDS
                for ready, _ in selector.select(BATCH_SECONDS / 2):
                    self._receive(ready.data, deadline)
        finally:
            selector.close()
            for each in self._connections:
                each.socket.close()
        return self._outcome

    def _send(self, first: int, last: int) -> None:
        count = len(self._connections)
        head, middle = self._cut.pieces[0] + self._id_prefix, self._cut.pieces[1] + self._born
        for place, connection in enumerate(self._connections):
            copies = range(first + (place - first) % count, last, count)
            if not copies or len(connection.waiting) > UNSENT_BYTES_MAX:
                connection.flush()
                continue
            group, span, tails = connection.route.group, connection.route.span, self._tails[place]
            keys = len(tails)
            if self._put:
                join = b"".join
                rows = [(n, group, span, join((head, n.to_bytes(8), middle, tails[n % keys]))) for n in copies]
            else:
                rows = [(n, group, span, tails[n % keys]) for n in copies]
            connection.send(rows)
            self._outcome.offered += len(rows)

    def _receive(self, place: int, deadline: float) -> None:
        replies, outcome, keys = self._connections[place].replies(returned=False), self._outcome, self._keys[place]
        passed = time.perf_counter() - self._began
        answered = [row for row in replies if row[1] != OVERLOADED_BODY]
        for copy, body in answered:
            if self._cut.accepts(body, b"" if self._put else value_of(keys[copy % len(keys)])):
                latency = passed - copy / self._rate
                if latency <= deadline:
                    outcome.latencies.append(latency)
                if self._put:
                    self._born = self._cut.told(body)
            elif not is_refusal(body):
                raise BenchFailed(f"a wrong reply to the request for key {keys[copy % len(keys)]!r}: {decode(body)}")
