"""The protocols that a gateway can serve. The node imports this table, but none of the servers."""

from dataclasses import dataclass
from importlib.util import find_spec

from argosy.node.base.errors import NodeError


@dataclass(frozen=True, slots=True)
class GatewayProtocol:
    """A protocol with its option of `argosy start`, the module that has its `serve`, and its extra.

    Protocols with the same `process` share one. SQL has its own, because a statement can hold the interpreter for
    longer than the keep-alive of an etcd lease or a health check can wait.

    With `requires_tls`, --insecure does not permit an address that other machines can reach.
    """

    option: str
    module: str
    extra: str
    libraries: tuple[str, ...]
    requires_tls: bool = False
    process: str = "main"

    @property
    def is_installed(self) -> bool:
        """Whether the libraries of its extra are present."""
        try:
            return all(map(find_spec, self.libraries))
        except ModuleNotFoundError:  # The parent package of a library is missing.
            return False

    def require_installed(self) -> None:
        """Raise NodeError unless the libraries of its extra are present."""
        if not self.is_installed:
            raise NodeError(
                f"{self.option} needs the `{self.extra}` extra: run pip install '.[{self.extra}]' in a clone of Argosy"
            )


PROTOCOLS = {
    "http": GatewayProtocol("--http", "argosy.gateway.http.server", "http", ("hypercorn", "prometheus_client")),
    "etcd": GatewayProtocol("--etcd-listen", "argosy.gateway.etcd.server", "etcd", ("google.protobuf", "h11", "h2")),
    "pg": GatewayProtocol(
        "--pg-listen",
        "argosy.gateway.postgres.server",
        "postgres",
        ("greenlet", "pgparse", "regex", "sqlglot"),
        requires_tls=True,
        process="sql",
    ),
}
