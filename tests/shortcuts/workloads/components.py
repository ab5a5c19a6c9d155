"""Workloads that call one component, where no benchmark of a few seconds would reach it."""

from itertools import combinations
from types import SimpleNamespace

import h2.connection
import trio

from argosy.gateway.access.logins import Logins
from argosy.gateway.rpc.h2_state import PREFACE, ServerState
from argosy.node.base.footprint import Footprint
from argosy.node.raft import membership
from argosy.node.storage.disk.lmdb_btree import KEYS_END
from argosy.node.storage.state.reader import StateReader
from argosy.ranges.base import descriptor
from argosy.ranges.base.keys import USER_SPACE, encode_key
from argosy.ranges.base.locality import Locality
from argosy.ranges.placement.protocol.access import AccessRules, Grant, User
from argosy.ranges.placement.scheduler.topology import Topology
from argosy.runtime.wiring import FIRST_RANGE
from argosy.txn.access.authority import NodeAuthority, Sender
from argosy.txn.access.grants import DatabaseGrants
from argosy.txn.access.passwords import derive_verifier
from argosy.txn.access.privileges import DATABASE, Record


def _replica(lab):
    return lab.db.runner.loop._store.replicas.by_group[FIRST_RANGE]


def first_reads(lab):
    """Read scattered keys as after a start, when no segment has been verified."""
    keys = lab.stored[::500]

    def forget():
        lab.state._end_read()
        lab.state._verified = type(lab.state._verified)()
        lab.state._all_verified = False

    def step():
        lab.in_node(forget)
        return list(map(lab.db.get, keys))

    return step


def probes(lab):
    """Check that the pages of scattered keys are in memory, as a cold store does before each get."""
    footprints = [Footprint([encode_key(USER_SPACE + key)]) for key in lab.stored[::500]]

    def probe():
        lab.state._ensure_verified(b"", KEYS_END)
        return list(map(lab.state.is_cached, footprints))

    return lambda: lab.in_node(probe)


def scrub(lab):
    first, last = (encode_key(USER_SPACE + lab.stored[each]) for each in (0, 2_000))
    return lambda: lab.in_node(lambda: lab.state._verify_segments(first, last, 100)[1])


def cleared_scans(lab):
    """Scan a span whose rows were removed, before the writer has committed that."""
    reader = StateReader()
    reader._path = lab.state._path
    reader._trees = lab.state._trees
    reader._all_verified = True
    first, last = (encode_key(USER_SPACE + lab.stored[each]) for each in (0, 1_000))
    for prefix, suffix, _ in list(reader.scan(first, last)):
        reader.write(prefix, suffix, None)
    reader.note_empty(first, last)

    def step():
        rows = list(reader.first_rows(first, last))
        reader._end_read()
        return rows

    return step


def sealed_refreshes(lab):
    """Repeat the refresh of a large transaction, during which it holds up readers."""
    first, *_, last = (USER_SPACE + each for each in lab.store(b"sealed/", 1_000))
    start_ts = lab.db.put(b"before", b"")
    read_ts = lab.db.put(b"after", b"")
    mvcc = _replica(lab).machine.mvcc
    return lambda: lab.in_node(lambda: mvcc.refresh_span_again(first, last, start_ts, read_ts, bytes(16), 2_000).intent)


def range_reports(lab):
    """Load and describe the configurations of many ranges."""
    stored = membership.encode_configuration(_replica(lab).raft.configuration)
    return lambda: [descriptor.replica_descriptors(membership.decode_configuration(stored)) for _ in range(200)]


def placement(lab):
    nodes = list(range(1, 13))
    topology = Topology({node: (Locality("east", f"zone{node % 3}"), node) for node in nodes})
    return lambda: (topology.ideal_voters(nodes, 3), min(combinations(nodes, 3), key=topology.penalty))


def rights(lab):
    records = {each: Record(each, "table", f"table{each}", storage=b"%d" % each) for each in range(10, 110)}
    grants = DatabaseGrants(records | {DATABASE: Record(DATABASE, "database", "argosy")})
    return lambda: [grants.for_gateway(AccessRules(), role) for role in range(100, 110)]


def access_checks(lab):
    rules = AccessRules(users=(User("app", 1, (Grant("write", "prefix", b"app/"),)),))
    authority = NodeAuthority(SimpleNamespace(rules=rules), SimpleNamespace(databases={}), issued=None, audit=None)
    return lambda: [authority.rights(Sender("app")).writable.has_key(USER_SPACE + b"app/1") for _ in range(50)]


def grpc_headers(lab):
    """Answer the HTTP/2 frames of fifty calls."""
    client = h2.connection.H2Connection()
    client.initiate_connection()
    headers = {":method": "POST", ":scheme": "http", ":path": "/etcdserverpb.KV/Range", ":authority": "localhost"}
    requests = {}
    for stream in range(1, 100, 2):
        client.send_headers(stream, [*headers.items(), ("content-type", "application/grpc")], end_stream=True)
        requests[stream] = client.data_to_send().removeprefix(PREFACE)

    def step():
        server = ServerState()
        for stream, data in requests.items():
            server.receive_data(data)
            server.send_headers(stream, [(b":status", b"200"), (b"grpc-status", b"0")], end_stream=True)
        return server.data_to_send()

    return step


def logins(lab):
    checker = Logins(SimpleNamespace(spawn=None, log=lab.log))
    verifier = derive_verifier(b"password", b"salt")
    return lambda: trio.run(checker._accepts, "user", verifier, b"password")
