"""The requests that a connection with a client certificate may send."""

from pathlib import Path
from typing import Any

import pytest

import argosy
import argosy.assembly  # defines every message
from argosy import remote
from node import codec
from node.access import CLIENT_TAGS
from node.certificates import make_authority, make_certificate
from node.codec import encode
from node.flow import HERE, Flow, Send
from node.messages import DropReplica, Refused, TransferLeader
from node.passing import PassOn
from ranges.placement.messages import ClusterStatus, Join, Joined, PutNode, Report, Rules, SetNodeState, SetRules

CLIENT_REQUESTS = {
    *("MomentAgo", "Ticks", "Lookup", "Read", "Scan", "Nearby", "Put", "Write", "Commit", "Part"),
    *("Bar", "Verdict", "Fate", "Attempt", "AskLeft", "ListNodes", "ListRanges", "ClusterStatus"),
    *("PlanNode", "OrderNode", "MergeRange", "SetRules", "SplitRange", "MoveReplica", "MoveLeader"),
    *("VerifyRows", "CompareReplicas"),
}
NODE_REQUESTS = {
    *("Join", "Report", "PutNode", "SetNodeState", "ExtendWindow", "AllocateGroup", "PutDescriptors", "Recovered"),
    *("Split", "FindSplitKey", "FindLoadKey", "BeginMerge", "EndMerge", "Freeze", "Absorb", "Forgo", "Thaw", "Renew"),
    *("Prewrite", "Check", "Settle", "Intents", "Permission", "Close", "RaiseSafe", "Collect"),
    *("DiskReport", "FindGarbage", "GetDigest", "ComparisonResult"),
}
JOIN = Join(bytes(16), "127.0.0.1:1")


def test_every_request_is_assigned_to_clients_or_to_nodes() -> None:
    """A new request belongs in `NODE_REQUESTS`, or else in `CLIENT_REQUESTS` and in node/access.py."""
    assert {codec.tags()[tag] for tag in CLIENT_TAGS} == CLIENT_REQUESTS
    own = [each for each in codec._classes if not each.__module__.startswith("tests")]
    assert {each.__name__ for each in own if hasattr(each, "sort")} == CLIENT_REQUESTS | NODE_REQUESTS | {"PassOn"}


def send(message: Any) -> Flow[Any]:
    return (yield Send(HERE, 0, 0, message, 60.0))


@pytest.mark.parametrize("name", ["client", "node"])
def test_only_a_node_certificate_may_send_the_requests_of_nodes(tmp_path: Path, name: str) -> None:
    make_authority(tmp_path / "authority")
    make_certificate(tmp_path / "authority", tmp_path / "tls")
    make_certificate(tmp_path / "authority", tmp_path / "tls", "client", node=False)
    with argosy.open(tmp_path / "data", listen="127.0.0.1:0", tls_dir=tmp_path / "tls") as db:
        address = db._runner.engine.links._listener.address
        with remote.runner(address, tmp_path / "tls", name) as (connection, calls):
            calls.run(connection.control(SetRules(Rules(split_load=7)), 60.0))
            if name == "node":
                assert type(calls.run(connection.control(JOIN, 60.0))) is Joined
                return
            reserved = (JOIN, Report(1, 9, "a:1", 0, 0), PutNode(1, 9, "a:1"), SetNodeState(1, "leaving"))
            for message in (*reserved, DropReplica(1, 1), TransferLeader(1)):
                for sent in (message, PassOn(1, 0, 0, encode(message))):
                    reply = calls.run(send(sent))
                    assert type(reply) is Refused
                    assert reply.why.startswith(f"only a node may send {type(message).__name__}, and this connection")
            status = calls.run(connection.control(ClusterStatus(), 60.0))
            assert (status.nodes, status.rules.split_load) == (1, 7)
