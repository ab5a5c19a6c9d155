"""Addresses as people write them: `host:port`, `[::1]:port`.

Owns the parsing, and which hosts are this machine only. Does not own name look-up (node/transport/sockets.py).
"""

from ipaddress import ip_address

from argosy.node.base.errors import AddressError


def parse_address(address: str) -> tuple[str, int]:
    """Host and port. Raises `AddressError` for anything else."""
    host, colon, digits = address.rpartition(":") if isinstance(address, str) else ("", "", "")
    bracketed = host.startswith("[") and host.endswith("]")
    if bracketed:
        host = host[1:-1]
    if not colon or not host or not (digits.isascii() and digits.isdigit()) or (":" in host) != bracketed:
        raise AddressError(f"{address!r} is not an address: write host:port, or [host]:port for IPv6")
    port = int(digits[:6])
    if port > 65_535:
        raise AddressError(f"{address!r}: a port is at most 65535")
    return host, port


def parse_address_list(addresses: str) -> list[str]:
    """Addresses with commas between them, one at least. Raises `AddressError`."""
    parts = [each.strip() for each in addresses.split(",") if each.strip()] if isinstance(addresses, str) else []
    for each in parts or [addresses]:
        parse_address(each)
    return parts


def format_address(host: str, port: int) -> str:
    """The address as text."""
    return f"[{host}]:{port}" if ":" in host else f"{host}:{port}"


def is_ip_literal(host: str) -> bool:
    """Whether a host is a number and needs no look-up."""
    try:
        ip_address(host)
    except ValueError:
        return False
    return True


def is_wildcard(host: str) -> bool:
    """Whether a host stands for all addresses of a machine: one may listen there, and nobody can be reached there."""
    return is_ip_literal(host) and ip_address(host).is_unspecified


def is_loopback(host: str) -> bool:
    """Whether a numeric host is reached from this machine only."""
    return ip_address(host.partition("%")[0]).is_loopback
