"""The cluster or data directory that a command works on, and the ways to reach it."""

from collections.abc import Iterator
from contextlib import contextmanager
from dataclasses import dataclass

import argosy
from argosy.api.sync import Database
from argosy.node.base.errors import AddressError
from argosy.node.drivers.blocking import BlockingDriver
from argosy.runtime import remote


@dataclass(frozen=True, slots=True)
class Target:
    """The values of --connect, --tls-dir and --data. If `data` is set, the other two are not used."""

    address: str
    tls_dir: str | None
    data: str | None

    @property
    def name(self) -> str:
        """The directory or the addresses, as the user gave them."""
        return self.address if self.data is None else self.data

    @contextmanager
    def open_database(self, create: bool = False) -> Iterator[Database]:
        """Yield the database. A data directory that holds none is an error, unless `create` is set."""
        if self.data is None:
            with _advice_if_refused(), argosy.connect(self.address, tls_dir=self.tls_dir) as database:
                yield database
            return
        with argosy.open(self.data) as database:
            yield database

    @contextmanager
    def open_connection(self) -> Iterator[tuple[remote.ClusterConnection, BlockingDriver]]:
        """Yield a connection for admin requests, and its driver. A data directory must have a running node."""
        with _advice_if_refused(), remote.open_connection(self.address, self.tls_dir) as opened:
            yield opened


@contextmanager
def _advice_if_refused() -> Iterator[None]:
    """Add the next step to the error that nothing listens at the address."""
    try:
        yield
    except AddressError as error:
        if not str(error).endswith("Connection refused"):
            raise
        raise AddressError(
            f"{error}; name a running node with --connect or --data, or start a local cluster with `argosy dev`"
        ) from error
