"""Messages of a later release on the wire and in a log, and the gate for requests of a later cluster version."""

from typing import ClassVar

import pytest

from argosy.node.base import codec
from argosy.node.base.codec import LATER_FIELDS_MAX, Message, decode, decode_trusted, encode
from argosy.node.base.errors import Malformed, UnknownMessage
from argosy.node.protocol.access import ActAs
from argosy.node.protocol.events import Frame, FrameKind
from argosy.node.protocol.messages import Busy, GetDurableState, TransferLeader
from argosy.node.protocol.tags import Tag
from argosy.node.protocol.versions import CLUSTER_VERSIONS, Unsupported, VersionGate, VersionRange, incompatibility
from argosy.node.raftstore.proxy import ProxyRequest
from argosy.ranges.placement.protocol.messages import ClusterSettings, SetSettings
from tests.compat.message_formats import message_classes
from tests.node.raftstore.store_support import CONN_ID, GROUP, Node, sent_replies

FLOOR, NEXT = CLUSTER_VERSIONS.lowest, CLUSTER_VERSIONS.lowest + 1
UNKNOWN_TAG = encode((59_999, b"key"))


class Later(Message, frozen=True, tag=9_442):
    since: ClassVar[int] = NEXT


def nested(*later):
    return encode((Tag.SET_SETTINGS, (Tag.CLUSTER_SETTINGS, *ClusterSettings(5).as_dict().values(), *later)))


@pytest.mark.parametrize("read", [decode, decode_trusted])
def test_empty_later_fields_are_ignored(read):
    assert read(encode((Tag.TRANSFER_LEADER, 3, None, False, 0, "", b"", ()))) == TransferLeader(3)
    assert read(nested(0)) == SetSettings(ClusterSettings(5))


@pytest.mark.parametrize(
    "body", [encode((Tag.TRANSFER_LEADER, 3, 0, 1)), nested("x"), nested(*[0] * (LATER_FIELDS_MAX + 1))]
)
def test_later_field_that_is_set_is_ignored_only_in_a_reply(body):
    assert decode(body, True) in (TransferLeader(3), SetSettings(ClusterSettings(5)))
    with pytest.raises(UnknownMessage):
        decode(body)
    with pytest.raises(UnknownMessage, match=r"with an unknown field.*start this node with the release"):
        decode_trusted(body)


def test_unknown_tag_in_a_log_says_what_to_do():
    with pytest.raises(UnknownMessage, match=r"later release of Argosy \(unknown tag 59999\)"):
        decode_trusted(UNKNOWN_TAG)


@pytest.mark.parametrize(
    "body", [b"", encode((Tag.TRANSFER_LEADER, "x", 0)), b"\x93\x19\x03" + b"\x91" * 100_000, UNKNOWN_TAG[:-1]], ids=len
)
def test_garbage_is_not_taken_for_a_later_release(body):
    with pytest.raises(Malformed) as caught:
        decode(body)
    assert type(caught.value) is Malformed


def test_every_message_can_gain_fields():
    for cls in message_classes():
        assert codec._lenient_decoder(cls, False) and codec._lenient_decoder(cls, True)


@pytest.mark.parametrize(
    "body",
    [
        UNKNOWN_TAG,
        encode((Tag.TRANSFER_LEADER, 1, True)),
        encode(ProxyRequest(1, GROUP, 0, UNKNOWN_TAG)),
        encode(ActAs("user", UNKNOWN_TAG)),
    ],
)
def test_unknown_request_is_refused_and_its_neighbor_is_served(body):
    rows = (1, GROUP, 0, body), (2, GROUP, 0, encode(GetDurableState()))
    effects = Node().step(Frame(CONN_ID, FrameKind.REQUESTS, rows))
    assert sorted(type(each).__name__ for each in sent_replies(effects)) == ["DurableStateResponse", "Unsupported"]
    assert not effects.disconnects


def test_gate_opens_only_after_the_version_is_durable():
    disk_works = False
    gate = VersionGate(save=lambda version, promised: disk_works)
    assert type(gate.refusal(Later())) is Busy
    assert not gate.learn(FLOOR, NEXT) and gate.promised == FLOOR
    assert type(gate.refusal(Later())) is Unsupported
    disk_works = True
    assert gate.learn(FLOOR, NEXT) and type(gate.refusal(Later())) is Busy
    assert gate.learn(NEXT, NEXT) and not gate.learn(FLOOR, FLOOR)
    assert gate.refusal(Later()) is None


def test_release_must_support_the_version_and_the_promise():
    assert not incompatibility(VersionRange(1, 2), 1, 2)
    assert "newer release" in incompatibility(VersionRange(1, 1), 1, 2)
    assert "one release at a time" in incompatibility(VersionRange(2, 3), 1, 1)
