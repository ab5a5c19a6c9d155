"""The settings that a node passes to a gateway."""

import json
from collections.abc import Sequence
from dataclasses import asdict, dataclass
from typing import NamedTuple

from argosy.gateway.base.workers import WorkerSlot


class BackupSchedule(NamedTuple):
    """The options `--backup-*` of `argosy start`. The times are in seconds."""

    destination: str
    interval: float
    full_interval: float
    retain: float
    passphrase_file: str | None


@dataclass(frozen=True, slots=True)
class GatewayConfig:
    """The gateway's node, and how to serve.

    `node_address` reaches the node from this machine. `listeners` maps protocol names to inherited file descriptors,
    and `hosts` has their hosts as the operator wrote them. `etcd_url` is where clients reach the etcd listener, and
    `cluster_id` is the start of the cluster's id, as a number. With `argosy start --cores`, `store` is the number of
    the node's store, and `workers` is the place of its SQL worker among the others. `data_dir` and `data_descriptors`
    come from `node/base/pinned_path.py:for_child`.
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
    store: int = 0
    workers: WorkerSlot | None = None
    memory_scale: float = 1.0  # See argosy/runtime/memory/budget.py.
    backups: BackupSchedule | None = None
    data_descriptors: Sequence[int] = ()
    allowed_accounts: Sequence[int] = ()  # the user ids of `--allow-user`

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
        fields = json.loads(text)
        fields["backups"] = fields["backups"] and BackupSchedule(*fields["backups"])
        return cls(**fields | {"workers": fields["workers"] and WorkerSlot(*fields["workers"])})
