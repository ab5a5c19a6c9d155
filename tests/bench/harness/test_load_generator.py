"""The number of requests that the wire protocol generator keeps in flight."""

from random import Random

import pytest

from argosy.bench.harness.closed_loop import ClosedLoop
from argosy.bench.harness.wire.load_generator import LoadGenerator


class Connection:
    route = None

    def __init__(self):
        self.pending = []
        self.is_used = False

    def read_replies(self):
        replies, self.pending = self.pending, []
        return [(request_id, b"") for request_id in replies]


class Generator(LoadGenerator):
    """A generator on six connections that answer at once."""

    def __init__(self):
        ClosedLoop.__init__(self)
        self._connections = {number: Connection() for number in range(6)}
        self._keys = 10
        self._sent = 0
        self.totals = []
        self.batches = []

    def _send(self, connection, request_ids):
        connection.pending += request_ids
        self.batches.append(len(request_ids))
        connection.is_used = True

    def _succeeded(self, route, request_id, body):
        return True

    def _readable(self, timeout):
        self.totals.append(sum(len(each.pending) for each in self._connections.values()))
        self.stopped = len(self.totals) >= 10
        return self._connections.values()


@pytest.mark.parametrize("inflight", [2, 6, 8, 12])
def test_the_reported_number_is_in_flight_and_reaches_every_range(inflight):
    generator = Generator()
    generator.run_closed(inflight, Random(1))
    assert set(generator.totals) == {inflight}
    assert all(each.is_used for each in generator._connections.values())


def test_requests_that_take_turns_do_not_merge_into_one_batch():
    generator = Generator()
    generator.run_closed(8, Random(1))
    assert max(generator.batches) == 2
