"""The fuzz targets for PostgreSQL's protocol. Damaged input may raise only SqlError."""

from contextlib import suppress
from pathlib import Path
from random import Random

from argosy.gateway.postgres import frontend_messages as frontend
from argosy.gateway.postgres.backend_messages import error_response
from argosy.gateway.postgres.framing import MessageQueue
from argosy.gateway.postgres.login import MECHANISM, ScramExchange
from argosy.sql.base.arrays import Array
from argosy.sql.base.datatypes.pg_types import binary_decoder, binary_encoder, named_type, text_decoder, text_encoder
from argosy.sql.base.errors import SqlError
from argosy.sql.base.text_formats.encodings import UTF8
from argosy.sql.copying.binary import BINARY_HEADER, BINARY_TRAILER, BinaryCopyDecoder, binary_row_encoder
from argosy.txn.access.passwords import Verifier
from tests.argosy.gateway.postgres import wire
from tests.fuzz.inputs import blob, mutate, several, text

READERS = [getattr(frontend, name) for name in dir(frontend) if name.startswith("read_")]
TEXT_READERS = frontend.read_string, frontend.read_bind, frontend.read_target, frontend.read_execute
SAMPLES = {
    "bool": "t",
    "int2": "-7",
    "int4": "70000",
    "int8": "-9000000000",
    "oid": "4000000000",
    "float4": "1.5",
    "float8": "NaN",
    "numeric": "-12345.000060",
    "text": 'é "a"',
    "char": "x",
    "name": "n",
    "bytea": "\\x00ff",
    "date": "1999-12-31",
    "time": "23:59:59.5",
    "timestamp": "2001-02-03 04:05:06.000007",
    "timestamptz": "2001-02-03 04:05:06+00",
    "interval": "1 year 2 mons -3 days +04:05:06",
    "uuid": "a0eebc99-9c0b-4ef8-bb6d-6bb9bd380a11",
    "json": '{"a":  [1.50]}',
    "jsonb": '{"a": [1.50]}',
    "inet": "10.0.0.1/8",
}


def _pieces(rng: Random, data: bytes) -> list[bytes]:
    cuts = sorted(rng.randint(0, len(data)) for _ in range(rng.randrange(6)))
    return [data[start:end] for start, end in zip([0, *cuts], [*cuts, len(data)], strict=True)]


def _framed(rng: Random, stream: bytes) -> list[tuple[str, bytes | SqlError]]:
    queue = MessageQueue()
    for piece in _pieces(rng, stream):
        queue.feed(piece)
    messages = [queue.messages.popleft() for _ in iter(lambda: bool(queue.messages), False)]
    assert 0 <= queue.size <= len(stream)
    return [(chr(kind), body) for kind, body in messages]


def postgres_messages(rng: Random, _: Path) -> None:
    name, codes = text(rng).replace("\0", ""), several(rng, lambda: rng.randrange(3))
    values = list(several(rng, lambda: rng.choice((blob(rng), None))))
    bind = wire.bind(name, values, "p", codes, codes[1:])
    assert frontend.read_bind(bind[5:], UTF8) == frontend.Bind("p", name, codes, values, codes[1:])
    others = wire.query(name), wire.parse(name, name, codes), wire.describe("S", name), wire.execute(name, 7), wire.SYNC
    sent = rng.choices((bind, *others), k=rng.randint(1, 4))
    assert _framed(rng, b"".join(sent)) == wire.split(b"".join(sent))
    bodies = [body for _, body in _framed(rng, mutate(rng, b"".join(sent))) if isinstance(body, bytes)]
    for body in (*bodies, mutate(rng, sent[0][5:]), mutate(rng, wire.startup(user=name)[8:])):
        for read in READERS:
            with suppress(SqlError):
                read(body, UTF8) if read in TEXT_READERS else read(body)
    assert error_response(SqlError("XX000", f"x{text(rng)}"))[5:].count(b"\0") == 5
    exchange = ScramExchange(Verifier(1, b"salt", bytes(32), bytes(32)), b"abc", b"")
    first, final = b"n,,n=,r=x", b"c=biws,r=xYWJj,p=" + b"A" * 43 + b"="
    with suppress(SqlError):
        exchange.challenge(MECHANISM, rng.choice((first, mutate(rng, first))))
        assert exchange.verify(mutate(rng, final)) is None


def postgres_values(rng: Random, _: Path) -> None:
    name = rng.choice(list(SAMPLES))
    scalar, array = named_type(name).info, named_type(f"{name}[]").info
    value = text_decoder(scalar)(SAMPLES[name])
    row = value, Array([value, None, value, value], rng.choice((None, ((0, 2), (-5, 2)))))
    for info, each in zip((scalar, array), row, strict=True):
        data, write = binary_encoder(info)(each), text_encoder(info)
        assert write(binary_decoder(info)(data)) == write(each)
        with suppress(SqlError):
            damaged = binary_decoder(info)(mutate(rng, data))
            write(damaged), binary_encoder(info)(damaged)
        with suppress(SqlError):
            text_decoder(info)(mutate(rng, write(each).encode()).decode(errors="replace"))
    stream = BINARY_HEADER + binary_row_encoder((scalar, array))(row) * 2 + BINARY_TRAILER

    def decoded(data: bytes) -> list[tuple[object, ...]]:
        decoder = BinaryCopyDecoder((scalar, array))
        return [each for piece in _pieces(rng, data) for each in decoder.feed(piece)] + decoder.finish()

    assert repr(decoded(stream)) == repr([row, row])
    with suppress(SqlError):
        decoded(mutate(rng, stream))
