"""Framing, SCRAM and binary values, against the examples of RFC 7677 and bytes that PostgreSQL 17 has sent."""

from base64 import b64decode

import pytest

from argosy.gateway.postgres import framing
from argosy.gateway.postgres.login import BOUND_MECHANISM, MECHANISM, ScramExchange
from argosy.sql.base.datatypes.pg_types import binary_decoder, binary_encoder, named_type, text_decoder, text_encoder
from argosy.sql.base.errors import SqlError
from argosy.txn.access.passwords import derive_verifier
from tests.argosy.gateway.postgres import wire

SENT_BY_POSTGRES = [
    ("numeric", "0", "0000000000000000"),
    ("numeric", "0.00", "0000000000000002"),
    ("numeric", "10000", "00010001000000000001"),
    ("numeric", "-0.00001230", "0001fffe4000000804ce"),
    ("numeric", "12345678.9", "000300010000000104d2162e2328"),
    ("numeric", "100000000.0000", "00010002000000040001"),
    ("float4", "0.1", "3dcccccd"),
    ("oid", "4000000000", "ee6b2800"),
    ("char", "r", "72"),
    ("date", "0001-01-01", "fff4dbf9"),
    ("timestamptz", "1999-12-31 23:59:59.5+00", "fffffffffff85ee0"),
    ("interval", "1 year -3 days +04:05:06", "000000036c8bc080fffffffd0000000c"),
    ("jsonb", '{"a": 1}', "017b2261223a20317d"),
    ("inet", "10.0.0.1/8", "020800040a000001"),
    ("int4[]", "{}", "000000000000000000000017"),
    ("int2[]", "[0:0][1:2]={{1,NULL}}", "00000002000000010000001500000001000000000000000200000001000000020001ffffffff"),
    ("int2vector", "1 2", "0000000100000000000000150000000200000000000000020001000000020002"),
]


@pytest.mark.parametrize(("name", "text", "data"), SENT_BY_POSTGRES)
def test_binary_format_is_postgres(name, text, data):
    info = named_type(name).info
    assert binary_encoder(info)(text_decoder(info)(text)).hex() == data
    assert text_encoder(info)(binary_decoder(info)(bytes.fromhex(data))) == text


@pytest.mark.parametrize(
    ("name", "data", "state"),
    [
        ("int4", "000001", "22P03"),
        ("text", "c328", "22021"),
        ("text", "6100", "22021"),
        ("jsonb", "0231", "22P03"),
        ("numeric", "00010000000000002710", "22P03"),
        ("date", "7ffffffe", "22008"),
        ("int4[]", "000000010000000000000014" + "0000000100000001", "42804"),
        ("int4[]", "000000010000000000000017" + "7fffffff00000001", "54000"),
    ],
)
def test_invalid_binary_value_is_refused(name, data, state):
    with pytest.raises(SqlError, match=state):
        binary_decoder(named_type(name).info)(bytes.fromhex(data))


@pytest.mark.parametrize(("size", "memory_until", "state"), [(41 << 20, 1 << 30, "54000"), (1 << 20, 1 << 19, "53200")])
def test_refused_message_is_skipped_without_being_held(size, memory_until, state):
    queue, stream = framing.MessageQueue(), wire.message("B", bytes(size)) + wire.SYNC
    for start in range(0, len(stream), 1 << 16):
        queue.feed(stream[start : start + (1 << 16)], has_memory=start < memory_until)
        assert queue.size < 1 << 20
    (kind, error), following = queue.messages.popleft(), queue.messages.popleft()
    assert (kind, error.state, following, queue.size) == (framing.BIND, state, (framing.SYNC, b""), 0)


def exchange(password=b"pencil", end_point=b""):
    return ScramExchange(derive_verifier(password, b64decode("W22ZaJ0SNY7soEsUEjb6gQ==")), b"", end_point)


@pytest.mark.parametrize(
    ("password", "answer"), [(b"pencil", b"v=6rriTRBi23WpRR/wtup+mMhUZUn/dB5nLTJRsjl95G4="), (b"pen", None)]
)
def test_scram_follows_the_example_of_its_rfc(password, answer):
    server, nonce = exchange(password), b"rOprNGfwEbeRWgbNEkqO%hvYDpWUa2RaTCAfuxFIlj)hNlF$k0"
    server._nonce = nonce[20:]
    challenge = server.challenge(MECHANISM, b"n,,n=user,r=" + nonce[:20])
    assert challenge == b"r=%b,s=W22ZaJ0SNY7soEsUEjb6gQ==,i=4096" % nonce
    assert server.verify(b"c=biws,r=%b,p=dHzbZapWIk4jUhN+Ute9ytag9zjfMHgsqmmiz7AndVQ=" % nonce) == answer


def test_scram_refuses_a_removed_or_foreign_channel_binding():
    for mechanism, flag in ((MECHANISM, b"y"), (BOUND_MECHANISM, b"n"), (BOUND_MECHANISM, b"p=tls-unique")):
        with pytest.raises(SqlError, match="channel binding"):
            exchange(end_point=b"ours").challenge(mechanism, flag + b",,n=,r=x")
    server = exchange(end_point=b"ours")
    server.challenge(BOUND_MECHANISM, b"p=tls-server-end-point,,n=,r=x")
    with pytest.raises(SqlError, match="channel binding"):
        server.verify(b"c=cD10bHMtc2VydmVyLWVuZC1wb2ludCwsdGhlaXJz,r=x,p=" + b"A" * 43 + b"=")
