"""The requests that a connection with a client certificate may send."""

from pathlib import Path
from typing import Any

import pytest

import argosy
from argosy.node.base import codec
from argosy.node.base.codec import encode
from argosy.node.base.coroutine import LOCAL_NODE, Coro, Send
from argosy.node.protocol.messages import DropReplica, Refused, TransferLeader
from argosy.node.protocol.versions import CLUSTER_VERSIONS
from argosy.node.raftstore.proxy import ProxyRequest
from argosy.node.transport.certificates import create_ca, create_certificate
from argosy.ranges.placement.protocol.admin import GetClusterStatus
from argosy.ranges.placement.protocol.messages import (
    ClusterSettings,
    JoinCluster,
    JoinResponse,
    NodeHeartbeat,
    PutNode,
    SetNodeState,
    SetSettings,
)
from argosy.runtime import remote
from argosy.runtime.preload import load_node

CLIENT_REQUESTS = {
    *(
        "GetStaleTimestamp",
        "GetPastTimestamp",
        "GetTimestamps",
        "GetRoutes",
        "ReadRequest",
        "GetRequest",
        "ScanRequest",
        "CountRequest",
        "ChooseBlocks",
        "ReadBlocks",
        "CountSkipped",
        "ScanSpans",
        "FollowerScanSpans",
        "PushWriters",
        "ScanHeads",
        "ProbeScan",
        "FollowerQuery",
        "FollowerCount",
        "Put",
        "OnePhaseCommit",
        "CommitRequest",
        "CommitChunk",
    ),
    *(
        "RollbackKey",
        "PutTxnRecord",
        "CheckTxnStatus",
        "GetConflictKey",
        "AwaitTurn",
        "EndTurn",
        "GetRival",
        "GetContendedKeys",
        "GetNodeMetrics",
        "GetRangeSummaries",
        "CheckNodeHealth",
        "QueryIntent",
        "GetDrainProgress",
        "ListNodes",
        "ListRanges",
        "GetClusterStatus",
    ),
    *("GetNodePlan", "AdminNodeOperation", "AdminMerge", "SetSettings", "AdminSplit", "MoveReplica", "MoveLeader"),
    *("SetLeaderPreferences", "SetPdVoters", "SetSnapshotRate", "SetRetention", "GetHistory"),
    *("SetPlacementRule", "RemovePlacementRule", "GetPlacementPlan", "ListPlacementRules", "ReportDemand"),
    *("GetNodeRoutes", "GetKnownTimestamp", "GetKnownRules", "GetNodeReport"),
    *("ComputeRequest", "FollowerCompute"),
    *("VerifyRows", "CompareReplicas"),
    *("VersionedRead", "FollowerVersionedRead", "Refresh", "ConditionalPut", "Add"),
    *("GrantLease", "KeepLeasesAlive", "ExpireLeases"),
    *("KeepingPut", "KeepingAdd", "ReadLeases", "InspectWindows", "DeleteAttached", "ReadConversion"),
    *("TryDeleteAttached", "PeekAttachments"),
    *("LargeNamingPrewrite", "ExportWithLeases", "CopyingCommitRequest", "LockedCommitRequest"),
    *("EtcdWrite", "ExactCommit", "ExactCommitRequest", "PauseWrites"),
    *("PollWatches", "FindLeader"),
    *("LockKeys", "UnlockKeys", "RenewLocks", "CheckKeys", "ReportWait", "ListLocks"),
    *("DrawValues", "ReadCounter", "LeasedEtcdWrite"),
    *("LockAndRead", "ClaimPrefix", "ProbeLocks", "LockedCommit", "PinKey", "ListLockWaits"),
    *("ListMembers", "ListSessions", "SignalSession", "SignalOwnSession"),
    *("GetStoragePlacement", "ExportRules", "KeepSplit", "GetKeptSplits", "SplitUnpublished"),
    *("GetLossPlan", "AdminGiveUp"),
    *("GetHoldTerms", "RenewHold", "ReleaseHold", "ListHolds"),
    *("ListStatements", "ResetStatements", "GetGatewayMetrics"),
    *("BeginLargeTxn", "LargePrewrite", "HeartbeatTxn", "LargeRefresh", "CommitLargeTxn"),
    *("GetAccessRules", "SetAccessRules"),
    *("GetClusterVersion", "HoldUpgrade", "FinalizeUpgrade"),
    *("GetTimeline", "SetRestoreMarker"),
}
NODE_REQUESTS = {
    "GetIssuedTimestamp",
    "SetRuleSpans",
    *("CheckpointLeases", "ResumeLeases", "StoreDeadlines", "TakeOverLocks"),
    *(
        "NamingPrewrite",
        "CheckedPrewrite",
        "CheckForCommit",
        "EndTxn",
        "NameAttached",
        "NameIntents",
        "FindUnnamed",
        "AdvanceConversion",
        "AddEnding",
        "ForgetEndings",
    ),
    *("PollQuestion", "AnswerQuestion"),
    *("FindReplicas", "ReplaceRange", "CreateRange", "CheckHistory"),
    *("PushTxn", "AwaitLargeTxn", "FindIntents", "EndLargeTxn"),
    *(
        "JoinCluster",
        "NodeHeartbeat",
        "RelayTimestamps",
        "PutNode",
        "SetNodeState",
        "ExtendWindow",
        "AllocateGroup",
        "PutDescriptors",
        "UnsafeRecoverCluster",
    ),
    *(
        "Split",
        "FindSizeSplitKey",
        "FindLoadSplitKey",
        "ClearSpan",
        "BeginMerge",
        "EndMerge",
        "PrepareMerge",
        "CommitMerge",
        "AbortMerge",
        "RollbackMerge",
        "UnsafeRecoverRange",
    ),
    *(
        "Prewrite",
        "ResolveIntents",
        "ScanIntents",
        "FollowerReadIndex",
        "RaiseMinStartTs",
        "RaiseSafePoint",
        "CollectGarbage",
    ),
    *(
        "StoreIdlePeriod",
        "RaiseGcBounds",
        "RaiseWriteFloor",
        "BeginSurvey",
        "RemoveGarbage",
        "EndSurvey",
    ),
    *("DiskReport", "FindGarbage", "GetDigest", "ReportComparison", "PutNodeVersions"),
}
JOIN = JoinCluster(bytes(16), "127.0.0.1:1", (), CLUSTER_VERSIONS)


def test_every_request_is_assigned_to_clients_or_to_nodes() -> None:
    """A new request belongs in `NODE_REQUESTS`, or else in `CLIENT_REQUESTS`, with a declared `permission`."""
    load_node()
    message_classes = [each for each in codec._message_classes if not each.__module__.startswith("tests")]
    requests = {each.__name__ for each in message_classes if each.kind is not None}
    assert {each.__name__ for each in message_classes if each.permission != "node"} & requests == CLIENT_REQUESTS
    assert requests == CLIENT_REQUESTS | NODE_REQUESTS | {"ProxyRequest", "ActAs", "ActInSql"}


def send(message: Any) -> Coro[Any]:
    return (yield Send(LOCAL_NODE, 0, 0, message, 60.0))


@pytest.mark.parametrize("name", ["client", "node"])
def test_only_node_certificate_may_send_node_requests(tmp_path: Path, name: str) -> None:
    create_ca(tmp_path / "authority")
    create_certificate(tmp_path / "authority", tmp_path / "tls")
    create_certificate(tmp_path / "authority", tmp_path / "tls", "client", is_node=False)
    with argosy.open(tmp_path / "data", listen="127.0.0.1:0", tls_dir=tmp_path / "tls") as db:
        address = db._runner.loop.transport._listener.address
        with remote.open_connection(address, tmp_path / "tls", name) as (connection, calls):
            calls.run(connection.admin_request(SetSettings(ClusterSettings(split_load=7)), 60.0))
            if name == "node":
                assert type(calls.run(connection.admin_request(JOIN, 60.0))) is JoinResponse
                return
            reserved = (JOIN, NodeHeartbeat(1, 9, "a:1", 0, 0), PutNode(1, 9, "a:1"), SetNodeState(1, "leaving"))
            for message in (*reserved, DropReplica(1, 1), TransferLeader(1)):
                for sent in (message, ProxyRequest(1, 0, 0, encode(message))):
                    reply = calls.run(send(sent))
                    assert type(reply) is Refused
                    assert reply.reason.startswith(
                        f"only a node may send {type(message).__name__}, and this connection"
                    )
            status = calls.run(connection.admin_request(GetClusterStatus(), 60.0))
            assert (status.nodes, status.settings.split_load) == (1, 7)
