"""Histories through the gateways pass the checkers while nodes are killed and ranges split.

ETCD_KILLS sets the length of the run, and ETCD_SEED the choice of requests and faults.
"""

import os
import time
from concurrent.futures import ThreadPoolExecutor
from contextlib import suppress
from itertools import count
from random import Random

import pytest

from argosy.bench.harness.cluster import START_SECONDS_MAX, is_healthy, wait_for
from argosy.ranges.base.keys import ETCD_SPACE
from argosy.ranges.base.timestamp import LOGICAL_BITS
from argosy.ranges.state.version_rows import (
    VERSION_VALUE,
)
from argosy.testing.checkers.history import Outcome
from argosy.txn.etcd.model import Event, KeyValue, WatchResponse
from argosy.txn.etcd.rows import pack
from tests.live.etcd.grpc_client import GrpcClient, GrpcError
from tests.simulator.checkers.etcd import EventHistory, EventLog, RevisionOp, check_real_time_order
from tests.simulator.checkers.linearizability import LinearizabilityChecker, RegisterOp

KEYS = [b"k%d" % number for number in range(8)]
ALL_KEYS = {"key": b"k", "range_end": b"l"}
WATCHED_SPANS = [(b"k", b"l"), (b"k0", b"k5"), (b"k3", b"l")]
CLIENTS = 4
PAUSE_SECONDS = 0.03  # between the requests of a client, which bounds the history
OPERATIONS_PER_PHASE = 60
LAST_VALUE = b"last"
UNAVAILABLE = 14


def key_value(kv):
    return KeyValue(kv.key, kv.create_revision, kv.mod_revision, kv.version, kv.value, kv.lease)


def shown(keys, kvs):
    return dict.fromkeys(keys) | {kv.key: key_value(kv) for kv in kvs}


def watch_response(message):
    assert not message.canceled, message
    events = [
        Event(each.type, key_value(each.kv), key_value(each.prev_kv) if each.HasField("prev_kv") else None)
        for each in message.events
    ]
    return WatchResponse(message.header.revision, events)


class Run:
    """The threads that use the gateways, and what they have seen."""

    def __init__(self, ports):
        self.ports, self.is_over, self.is_aborted = ports, False, False
        self.registers, self.operations, self.histories, self.lost_watches = [], [], [], []

    def connections(self, first):
        """Yield a connection to each gateway that is up, in turn."""
        for turn in count(first):
            if self.is_aborted:
                return
            time.sleep(PAUSE_SECONDS)
            with suppress(ConnectionError):
                yield GrpcClient(self.ports[turn % len(self.ports)])

    def follow(self, number, history, rng):
        """Watch until the last write. After a failure, and now and then without one, resume on the next gateway."""
        span = {"key": history.start, "range_end": history.end}
        for connection in self.connections(number):
            try:
                with connection:
                    stream = connection.open("Watch")
                    stream.send(create_request=span | {"start_revision": history.position + 1, "prev_kv": True})
                    assert stream.receive().created
                    while not self.is_aborted:
                        history.responses.append(response := watch_response(stream.receive()))
                        if any(event.kv.value == LAST_VALUE for event in response.events):
                            return
                        if rng.random() < 0.03:
                            stream.send(progress_request={})
                        if self.lost_watches and rng.random() < 0.005:
                            break
            except (ConnectionError, GrpcError) as error:
                assert isinstance(error, ConnectionError) or error.args[0] == UNAVAILABLE, error
                self.lost_watches.append(number)


class Client:
    """A sender of one request at a time, which moves to the next gateway after a failure."""

    def __init__(self, run, number, rng):
        self.run, self.number, self.rng, self.known = run, number, rng, {}
        self.values = (b"%d.%d" % (number, each) for each in count())
        self.connection = None

    def work(self):
        actions = [self.put, self.put, self.swap, self.swap, self.put_several, self.delete, self.read, self.read]
        for connection in self.run.connections(self.number):
            with connection:
                self.connection = connection
                while self.connection and not self.run.is_over:
                    self.rng.choice(actions)(self.rng.choice(KEYS))
                    time.sleep(PAUSE_SECONDS)
            if self.run.is_over:
                return

    def call(self, method, **request):
        """Return the fields of an Operation, and the response or None."""
        begin = time.monotonic()
        try:
            response = self.connection.call(method, **request)
        except (ConnectionError, GrpcError) as error:
            assert isinstance(error, ConnectionError) or error.args[0] == UNAVAILABLE, error
            response = self.connection = None
        return (begin, time.monotonic(), Outcome.UNKNOWN if response is None else Outcome.OK, self.number), response

    def record(self, fields, response, keys, is_before_writes):
        revision = response.header.revision
        self.run.operations.append(RevisionOp(*fields, revision, revision - is_before_writes, keys))

    def put(self, key):
        value, prev_kv = next(self.values), self.rng.random() < 0.3
        fields, response = self.call("Put", key=key, value=value, prev_kv=prev_kv)
        self.run.registers.append(RegisterOp(*fields, key, written=value))
        if response is not None:
            previous = [response.prev_kv] if response.HasField("prev_kv") else []
            self.record(fields, response, shown([key], previous) if prev_kv else {}, True)

    def swap(self, key):
        self.read(key, span=False)
        if self.connection is None:
            return
        old, value = self.known[key], next(self.values)
        fields, response = self.call(
            "Txn",
            compare=[{"key": key, "target": "MOD", "mod_revision": old.mod_revision if old else 0}],
            success=[{"request_put": {"key": key, "value": value}}],
            failure=[{"request_range": {"key": key}}],
        )
        if response is None or response.succeeded:
            self.run.registers.append(RegisterOp(*fields, key, old.value if old else None, value))
        if response is not None:
            found = {key: old} if response.succeeded else shown([key], response.responses[0].response_range.kvs)
            self.record(fields, response, found, True)

    def put_several(self, _):
        puts = [{"key": key, "value": next(self.values)} for key in self.rng.sample(KEYS, 3)]
        operations = [*({"request_put": each} for each in puts), {"request_range": ALL_KEYS}]
        fields, response = self.call("Txn", success=operations)
        self.run.registers.extend(RegisterOp(*fields, each["key"], written=each["value"]) for each in puts)
        if response is not None:
            self.record(fields, response, shown(KEYS, response.responses[-1].response_range.kvs), False)

    def delete(self, key):
        keys = KEYS[KEYS.index(key) :][: self.rng.randint(1, 2)]
        end = keys[-1] + b"\0" if len(keys) > 1 else b""
        fields, response = self.call("DeleteRange", key=key, range_end=end, prev_kv=True)
        self.run.registers.extend(RegisterOp(*fields, each, written=None) for each in keys)
        if response is not None:
            self.record(fields, response, shown(keys, response.prev_kvs), True)

    def read(self, key, span=True):
        fields, response = self.call("Range", **(ALL_KEYS if span else {"key": key}))
        if response is not None:
            self.known = shown(KEYS if span else [key], response.kvs)
            self.run.registers.extend(
                RegisterOp(*fields, each, observed=kv.value if kv else None) for each, kv in self.known.items()
            )
            self.record(fields, response, self.known, False)


def stored_versions(connection, revisions):
    """Rebuild the stored rows from reads at these revisions, so that the watches are not checked against a watch.

    A write at any other revision still shows: as a key's revision, as a gap in its versions, or as a late deletion.
    """
    versions, before = {ETCD_SPACE + key: {} for key in KEYS}, set()
    for first in range(0, len(revisions), 16):
        calls = {each: connection.start("Range", revision=each, **ALL_KEYS) for each in revisions[first : first + 16]}
        for revision, call in calls.items():
            kvs = call.receive().kvs
            for kv in kvs:
                row = bytes(VERSION_VALUE.start) + pack(key_value(kv), 0)
                versions[ETCD_SPACE + kv.key][kv.mod_revision << LOGICAL_BITS] = row
            now = {kv.key for kv in kvs}
            for key in before - now:
                versions[ETCD_SPACE + key][revision << LOGICAL_BITS] = b"\1".ljust(VERSION_VALUE.start, b"\0")
            before = now
    return versions


def check(run, connection):
    registers = LinearizabilityChecker()
    for operation in run.registers:
        registers.record(operation)
    registers.check()
    check_real_time_order(run.operations)
    events = [event for history in run.histories for response in history.responses for event in response.events]
    revisions = {event.kv.mod_revision for event in events}
    revisions.update(each.revision for each in run.operations if each.keys_revision < each.revision)
    log = EventLog(stored_versions(connection, sorted(revisions)))
    for operation in run.operations:
        log.check_keys(operation)
    for history in run.histories:
        log.check_watch(history)
    print(f"{len(run.operations)} operations, {len(events)} events, {len(run.lost_watches)} lost watches")


def inject_faults(cluster, rng, kills, wait_for_operations):
    """Kill the leader of some range, and split one before that and one while the node is down."""
    for number in range(kills):
        splits = [key + b"/%d" % number for key in rng.sample(KEYS[:-1], 2)]
        cluster.split_at(splits[:1], key_space=ETCD_SPACE)
        wait_for_operations()
        victim = cluster.slot_of(rng.choice(wait_for("a leader", lambda: list(filter(None, cluster.leaders())))))
        cluster.kill(victim)
        wait_for_operations()
        cluster.split_at(splits[1:], key_space=ETCD_SPACE)
        cluster.restart(victim)
        wait_for("the gateway", lambda victim=victim: is_healthy(cluster.endpoints[victim - 1]))
    wait_for_operations()


@pytest.mark.long
def test_histories_under_kills_and_splits(etcd_cluster):
    seed, kills = int(os.environ.get("ETCD_SEED", "0")), int(os.environ.get("ETCD_KILLS", "2"))
    print(f"seed {seed}")
    rng, run = Random(seed), Run(list(etcd_cluster.ports.values()))
    with GrpcClient(run.ports[0]) as connection:
        first = connection.call("Range", **ALL_KEYS).header.revision + 1
    run.histories += [EventHistory(*span, first) for span in WATCHED_SPANS]

    def wait_for_operations():
        goal = len(run.operations) + OPERATIONS_PER_PHASE
        wait_for("operations", lambda: [each.result() for each in threads if each.done()] or len(run.operations) > goal)

    with ThreadPoolExecutor(CLIENTS + len(WATCHED_SPANS)) as pool:
        threads = [pool.submit(Client(run, each, Random(rng.random())).work) for each in range(CLIENTS)]
        threads += [pool.submit(run.follow, *each, Random(rng.random())) for each in enumerate(run.histories)]
        try:
            inject_faults(etcd_cluster, rng, kills, wait_for_operations)
            run.is_over = True
            for thread in threads[:CLIENTS]:
                thread.result()
            with GrpcClient(run.ports[0]) as connection:
                connection.call("Txn", success=[{"request_put": {"key": key, "value": LAST_VALUE}} for key in KEYS])
            for thread in threads:
                thread.result(START_SECONDS_MAX)
        finally:
            run.is_over = run.is_aborted = True
    assert run.lost_watches
    with GrpcClient(run.ports[0]) as connection:
        check(run, connection)
