"""A type that the engine lacks, in one module with one registration. Running the module uses the type through SQL."""

import sys
from dataclasses import dataclass
from pathlib import Path

from argosy.sql.base.datatypes.definition import CatalogEntry, Conversion, DataType, Mode
from argosy.sql.base.datatypes.keys import encode_blob
from argosy.sql.base.datatypes.registry import register
from argosy.sql.base.text_formats.numbers import invalid_input
from argosy.sql.base.types import Type


@dataclass(frozen=True, order=True)
class Address:
    octets: bytes

    def __str__(self):
        return self.octets.hex(":")


class MacAddr(DataType):
    storage = Type("MACADDR")
    catalog = CatalogEntry(829, "macaddr", 1040, 6, "Uip")
    names = "MACADDR"
    value_class, filler = Address, Address(bytes(6))
    accepts = "literal"
    encode = send = staticmethod(lambda value: value.octets)
    decode = receive = staticmethod(Address)
    key = staticmethod(lambda value: encode_blob(value.octets))

    def parse(self, text):
        if len(octets := bytes.fromhex(text.replace(":", ""))) != 6:
            raise ValueError
        return Address(octets)

    def read(self, text):
        try:
            return self.parse(text)
        except ValueError:
            raise invalid_input("macaddr", text) from None

    def conversions(self):
        return {("macaddr", "bytea"): Conversion(Mode.EXPLICIT, self.encode)}


def use_through_sql(path):
    from argosy.sql.base.datatypes.pg_types import binary_decoder, binary_encoder
    from argosy.sql.postgres.engine import PostgresEngine
    from argosy.sql.statements.sql_text import format_literal
    from tests.sql.support.postgres_client import PostgresClient
    from tests.sql.support.sync_session import expect_error, open_session

    low, high = Address(bytes.fromhex("0a0000000001")), Address(bytes.fromhex("ff0000000002"))
    with open_session(path) as run:
        run("CREATE TABLE hosts (mac MACADDR PRIMARY KEY, peer MACADDR UNIQUE, seen MACADDR[])")
        run("INSERT INTO hosts VALUES ('FF:00:00:00:00:02', NULL, '{0a0000000001,NULL}')")
        run(f"INSERT INTO hosts VALUES (?, {format_literal(high)}, NULL)", (low,))
        assert run("SELECT mac, CAST(peer AS TEXT) FROM hosts ORDER BY mac") == [(low, str(high)), (high, None)]
        assert run("SELECT mac FROM hosts WHERE peer = 'ff0000000002'") == [(low,)]
        assert run("SELECT max(mac), count(*) FROM hosts WHERE mac <> peer") == [(low, 1)]
        assert run.verify_indexes("hosts") == {"hosts_peer_key": 2}
        assert expect_error(run, "INSERT INTO hosts (mac) VALUES ('0a:00')").state == "22P02"

        pg = PostgresClient(PostgresEngine(run.engine.database.router), run.wait)
        answer = pg.answer("SELECT mac, seen, mac::bytea FROM hosts WHERE mac > $1", str(low))
        assert answer.types == ["macaddr", "macaddr[]", "bytea"]
        assert answer.texts == [(str(high), f"{{{low},NULL}}", "\\xff0000000002")]
        assert pg.value("SELECT atttypid FROM pg_attribute WHERE attname = 'peer' LIMIT 1") == 829
        assert pg.error("SELECT 'x'::macaddr").message == 'invalid input syntax for type macaddr: "x"'
        (info,) = pg.prepare("", "SELECT $1::macaddr").parameter_types
        assert binary_encoder(info)(low) == low.octets and binary_decoder(info)(low.octets) == low


if __name__ == "__main__":
    register(MacAddr())
    use_through_sql(Path(sys.argv[1]))
