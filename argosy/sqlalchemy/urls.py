"""The translation of a SQLAlchemy URL into the arguments of `dbapi.connect`."""

from collections.abc import Callable, Sequence
from pathlib import Path
from typing import Any

from sqlalchemy import URL, exc, util

from argosy.runtime.entry import MEMORY_PATH

DEFAULT_PORT = 4480
_OPTIONS: dict[str, Callable[[str], object]] = {
    "autocommit": util.asbool,
    "reads": str,
    "shared": util.asbool,
    "timeout": float,
    "tls_dir": lambda text: Path(text).absolute(),
}


def connect_arguments(url: URL) -> tuple[str | Path | list[str], dict[str, Any]]:
    """Return the `dsn` and the keyword arguments that a URL stands for. Raises `ArgumentError`.

    Paths are made absolute, because a pool may connect after the program has changed its working directory.
    """
    if url.username or url.password:
        raise exc.ArgumentError("an argosy URL takes no user name or password; pass a certificate with ?tls_dir=DIR")
    query = dict(url.normalized_query)
    addresses = [address for hosts in query.pop("host", ()) for address in hosts.split(",")]
    if url.host:
        host = f"[{url.host}]" if ":" in url.host else url.host
        addresses.insert(0, f"{host}:{url.port or DEFAULT_PORT}")
    elif url.port:
        raise exc.ArgumentError(f"the URL has a port but no host; write argosy://HOST:{url.port}")
    options = {name: _option(name, values) for name, values in query.items()}
    if not addresses:
        return MEMORY_PATH if url.database in (None, "", MEMORY_PATH) else Path(url.database).absolute(), options
    if url.database:
        raise exc.ArgumentError(
            f"the URL has both a host and the path {url.database!r}; write argosy://HOST:PORT for a cluster's "
            "default database, or argosy:///PATH with three slashes for a directory"
        )
    return addresses, options


def _option(name: str, values: Sequence[str]) -> object:
    if name not in _OPTIONS:
        raise exc.ArgumentError(f"unknown URL option {name!r}; the options are host, {', '.join(_OPTIONS)}")
    if len(values) > 1:
        raise exc.ArgumentError(f"the URL option {name} is given {len(values)} times; give it once")
    try:
        return _OPTIONS[name](values[0])
    except ValueError:
        expected = "a number of seconds" if name == "timeout" else "true or false"
        raise exc.ArgumentError(f"the URL option {name} must be {expected}, not {values[0]!r}") from None
