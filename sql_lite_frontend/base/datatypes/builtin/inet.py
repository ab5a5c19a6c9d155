"""INET, a host address with the length of its network's prefix. It is stored as its canonical text."""

from functools import partial
from ipaddress import ip_address, ip_interface

from argosy.sql.base.datatypes.builtin.text import Text
from argosy.sql.base.datatypes.definition import (
    CatalogEntry,
    Conversion,
    Conversions,
    Converter,
    Mode,
    Reader,
    Receiver,
    Sender,
    SortKey,
)
from argosy.sql.base.errors import SqlError
from argosy.sql.base.rows import Value
from argosy.sql.base.text_formats.encodings import Encoding
from argosy.sql.base.types import Type

INET_ORDER = "inet_order"  # the operation that gives the sort key of an address
_INET_FAMILIES = {4: 2, 6: 3}  # by IP version


class Inet(Text):
    """INET."""

    catalog = CatalogEntry(869, "inet", 1041, -1, "Iim")
    postgres_only = True

    def fit(self, column: str | None) -> Converter:
        return _fit_address

    def sort_key(self) -> SortKey:
        return SortKey(INET_ORDER, Type.TEXT, _address_key, "inet_value", lambda key: key.rpartition(" ")[2])

    def conversions(self) -> Conversions:
        return {("inet", each): Conversion(Mode.ASSIGNMENT, _address_to_text) for each in ("text", "varchar", "bpchar")}

    def sender(self, encoding: Encoding) -> Sender:
        return _encode_inet

    def receiver(self, encoding: Encoding) -> Receiver:
        return partial(_decode_inet, self.reader())


def _fit_address(text: str) -> str:
    try:
        address = ip_interface(text if "%" not in text else "")
    except ValueError:
        raise SqlError("22P02", f'invalid input syntax for type inet: "{text[:80]}"') from None
    mapped = getattr(address.ip, "ipv4_mapped", None)
    host, bits = f"::ffff:{mapped}" if mapped else str(address.ip), address.network.prefixlen
    return host if bits == address.max_prefixlen else f"{host}/{bits}"


def _address_key(text: str) -> str:
    """Return text that sorts by the family, the bits of the network and then the host. It ends with the address."""
    address = ip_interface(text)
    bits = f"{int(address.ip):0{address.max_prefixlen}b}"
    return f"{address.version}{bits[: address.network.prefixlen]} {int(address.ip):032x} {text}"


def _address_to_text(text: str) -> str:
    return text if "/" in text else text + ("/128" if ":" in text else "/32")


def _encode_inet(text: str) -> bytes:
    try:
        inet = ip_interface(text)
    except ValueError:
        raise SqlError("22P02", f'invalid input syntax for type inet: "{text[:50]}"') from None
    return bytes([_INET_FAMILIES[inet.version], inet.network.prefixlen, 0, len(inet.packed)]) + inet.packed


def _decode_inet(read: Reader, data: bytes) -> Value:
    family, bits, _, size = data[:4]
    address = ip_address(data[4:])
    if family != _INET_FAMILIES[address.version] or size != len(address.packed) or bits > address.max_prefixlen:
        raise ValueError
    return read(str(address) if bits == address.max_prefixlen else f"{address}/{bits}")
