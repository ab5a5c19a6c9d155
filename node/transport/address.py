"""Parsing and classification of addresses such as `host:port` and `[::1]:port`."""

from ipaddress import ip_address

from argosy.node.base.errors import AddressError


def parse_address(address: str) -> tuple[str, int]:
    """Return the host and port of an address. Raises `AddressError` if it is invalid."""
    host, colon, digits = address.rpartition(":") if isinstance(address, str) else ("", "", "")
    bracketed = host.startswith("[") and host.endswith("]")
    if bracketed:
        host = host[1:-1]
    if not colon or not host or not (digits.isascii() and digits.isdigit()) or (":" in host) != bracketed:
        raise AddressError(f"{address!r} is not a valid address; use host:port, or [host]:port for IPv6")
    port = int(digits[:6])
    if port > 65_535:
        raise AddressError(f"{address!r} is not a valid address; the port must be at most 65535")
    return host, port


def parse_address_list(addresses: str) -> list[str]:
    """Split and validate a comma-separated list of at least one address. Raises `AddressError`."""
    parts = [each.strip() for each in addresses.split(",") if each.strip()] if isinstance(addresses, str) else []
    for each in parts or [addresses]:
        parse_address(each)
    return parts


def format_address(host: str, port: int) -> str:
    """Format a host and port as an address."""
    return f"[{host}]:{port}" if ":" in host else f"{host}:{port}"


def is_ip_literal(host: str) -> bool:
    """Return whether a host is an IP address, which needs no DNS lookup."""
    try:
        ip_address(host)
    except ValueError:
        return False
    return True


def is_wildcard(host: str) -> bool:
    """Return whether a host is a wildcard such as 0.0.0.0, on which a node can listen but cannot be reached."""
    return is_ip_literal(host) and ip_address(host).is_unspecified


def is_loopback(host: str) -> bool:
    """Return whether an IP address is reachable only from this machine."""
    return ip_address(host.partition("%")[0]).is_loopback
