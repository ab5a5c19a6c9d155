"""The settings that a node passes to a gateway."""

import json
from dataclasses import asdict, dataclass


@dataclass(frozen=True, slots=True)
class GatewayConfig:
    """The gateway's node, and how to serve.

    `node_address` reaches the node from this machine. `listeners` maps protocol names to inherited file descriptors,
    and `hosts` has their hosts as the operator wrote them. `etcd_url` is where clients reach the etcd listener, and
    `cluster_id` is the start of the cluster's id, as a number.
    """

    node: int
    node_address: str
    node_pid: int
    data_dir: str
    tls_dir: str | None
    insecure: bool
    log_json: bool
    listeners: dict[str, int]
    hosts: list[str]
    incarnation: int = 0
    cluster_id: int = 0
    etcd_url: str = ""
    postgres_defaults: bool = False

    @property
    def protocols(self) -> str:
        """The names of the protocols, as the log shows them."""
        return ",".join(self.listeners)

    def to_json(self) -> str:
        """Encode the settings for the child's command line. They contain no secrets."""
        return json.dumps(asdict(self))

    @classmethod
    def from_json(cls, text: str) -> "GatewayConfig":
        """Decode the result of `to_json`."""
        return cls(**json.loads(text))
