"""The helpers that test_coordinator.py shares with other tests."""

from argosy.node.base.codec import encode
from argosy.node.protocol.messages import Done
from argosy.node.protocol.state_machine import Request
from argosy.txn.coordinator.coordinator import TxnCoordinator
from argosy.txn.coordinator.intent_resolver import IntentResolver
from argosy.txn.protocol.commit_request import CommitRequest
from argosy.txn.protocol.replies import TxnRecordResponse, TxnStatusResponse
from tests.ranges.support.router_harness import RouterHarness, make_range

START_TS, COMMIT_TS = 20 << 16, (20 << 16) + 7
A, B, Z = b"\x10a", b"\x10b", b"\x10z"
TXN_ID = b"n" * 16
RANGES = (make_range(1, end=b"\x10m"), make_range(2, b"\x10m"))


class CoordinatorHarness:
    """A coordinator with two fake ranges that reply by message class name.

    A Prewrite whose first key is A or Z is looked up as PrewriteA or PrewriteZ, and a PutTxnRecord as CommitRecord or
    AbortRecord. A reply may be None (no reply), a function of the Send, or a list of replies to use in order.
    """

    leaders_known = True

    def __init__(self, **replies) -> None:
        self.replies = {
            "ResolveIntents": Done(),
            "Refresh": Done(),
            "CheckTxnStatus": TxnStatusResponse(None, None),
            "CommitRecord": TxnRecordResponse(COMMIT_TS),
            "AbortRecord": TxnRecordResponse(0),
            **replies,
        }
        self.network = RouterHarness(self.respond, *RANGES)
        for each in RANGES if self.leaders_known else ():
            self.network.range_cache.set_leader(each.group_id, 1)
        self.coordinator = TxnCoordinator(self.network.router, IntentResolver(self.network.router))

    def respond(self, send):
        message, name = send.message, type(send.message).__name__
        key = message.writes[0][0] if name == "Prewrite" else b""
        name += {A: "A", Z: "Z"}.get(key, "")
        if name == "PutTxnRecord":
            name = "CommitRecord" if message.commit_ts else "AbortRecord"
        reply = self.replies.get(name)
        if isinstance(reply, list):
            reply = reply.pop(0)
        return reply(send) if callable(reply) else reply

    def serve(self, message):
        service = self.coordinator.services()[type(message)]
        body = encode(message)
        return self.network.run(service(Request(1, 1, 0, 0, body, message, 0.0)))

    def commit(
        self, reads=(), spans=(), keys=(A, Z), start_ts: int = START_TS, seconds: float = 8.0, txn_id: bytes = TXN_ID
    ):
        return self.serve(
            CommitRequest(txn_id, start_ts, start_ts, seconds, 0, reads, spans, tuple((key, b"v") for key in keys))
        )

    def sent(self, kind):
        return self.network.messages(kind)
