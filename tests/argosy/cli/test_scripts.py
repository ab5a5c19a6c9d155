"""Golden scripts for the admin, certificate and recovery commands, and the verbs that they use.

The verb `argosy` runs the real command. A non-zero exit code is printed after its output.
"""

import re
from collections.abc import Iterator
from datetime import datetime
from pathlib import Path
from typing import Any

import click
import pytest
from click.testing import CliRunner

import argosy
from argosy.cli import main
from argosy.cli.recover import DATA_LOSS_WARNING, _write_file
from argosy.cli.support.admin_client import AdminSession
from argosy.node.base import clock
from argosy.node.base.codec import encode
from argosy.node.base.errors import Malformed
from argosy.node.protocol.messages import Refused
from argosy.node.protocol.versions import VersionRange
from argosy.node.transport.tls import TlsContexts, TlsPipe
from argosy.ranges.base.keys import USER_SPACE
from argosy.ranges.placement.protocol.messages import ClusterSettings
from argosy.ranges.placement.recovery.collect import RecoveryReplicaInfo
from argosy.txn.protocol.config import RETENTION_SECONDS
from tests.argosy.cli.recover_support import create_survivor
from tests.golden import Command, Verb, run_script, scripts
from tests.ranges.placement.controller.controller_support import Cluster, call_service
from tests.ranges.placement.recovery.plan_support import catalog, node, replica_info, voters_on

SCRIPTS_DIR = Path(__file__).parent / "scripts"


class CliScript:
    """Base class for a set of verbs. `masks` holds patterns for output that varies between runs, with replacements."""

    masks: tuple[tuple[str, str], ...] = ()

    def __init__(self, monkeypatch: pytest.MonkeyPatch) -> None:
        self.monkeypatch = monkeypatch

    @property
    def verbs(self) -> dict[str, Verb]:
        return {name[3:]: getattr(self, name) for name in dir(type(self)) if name.startswith("on_")}

    def on_argosy(self, command: Command) -> Iterator[str]:
        """`argosy drain 3 --plan`: run the command. The option `typed=2` answers its prompt."""
        typed = command.options.get("typed")
        result = CliRunner().invoke(main, command.words, input=typed and f"{typed}\n", catch_exceptions=False)
        output = result.output
        for pattern, replacement in self.masks:
            output = re.sub(pattern, replacement, output)
        yield from filter(None, map(str.rstrip, output.splitlines()))
        if result.exit_code:
            yield f"exit {result.exit_code}"


class AdminScript(CliScript):
    """Verbs for the real catalog, scheduler and operator controller, over fake Raft groups."""

    def on_cluster(self, command: Command) -> None:
        """`cluster 4 on=1,2,3 size=2048`: create 4 nodes, with groups 0 and 1 on those listed. The first one leads."""
        # The fake nodes report the first version.
        self.monkeypatch.setattr("argosy.ranges.placement.catalog.versions.CLUSTER_VERSIONS", VersionRange(1, 1))
        self.cluster = Cluster(command.number(0), *command.numbers("on"), rules=ClusterSettings())
        self.cluster.catalog.follow_retention = lambda stored: RETENTION_SECONDS
        self.cluster.sizes[1] = int(command.options.get("size", 0))
        self.cluster.report_all()
        self.monkeypatch.setattr(AdminSession, "request", lambda _, message: self._request(message))

    def _request(self, message: Any) -> Any:
        cluster = self.cluster
        reply = (
            call_service(cluster, message, 0) if type(message) in cluster.controller.services else cluster.call(message)
        )
        if isinstance(reply, Refused):
            raise click.ClickException(reply.reason)
        return reply

    def on_advance(self, command: Command) -> Iterator[str]:
        """`advance 3`: let 3 seconds pass, and print the requests that each group received."""
        self.cluster.run_for(command.number(0))
        for group_id, group in sorted(self.cluster.groups.items()):
            if requests := self.cluster.sent_requests(group_id):
                yield f"g{group_id} ← {', '.join(requests)}"
            group.received.clear()

    def on_down(self, command: Command) -> None:
        """`down n2 n3`: stop the heartbeats of exactly these nodes."""
        self.cluster.down = set(map(command.number, range(len(command.words))))

    def on_slow(self, command: Command) -> None:
        """`slow n4`: keep new replicas of range 1 from catching up on exactly these nodes."""
        self.cluster.groups[1].slow = set(map(command.number, range(len(command.words))))

    def on_load(self, command: Command) -> None:
        """`load 1500 split_key=k`: set the requests per second of range 1, and the key that divides them, if any."""
        group, split_key = self.cluster.groups[1], command.options.get("split_key")
        group.load, group.load_polls = command.number(0), 0
        group.load_split_key = None if split_key is None else USER_SPACE + split_key.encode()

    def on_heartbeat(self, command: Command) -> Iterator[str]:
        """`heartbeat n3`: send the node's heartbeat, and print the type of the reply."""
        reply = self.cluster.heartbeat(command.number(0))
        yield f"{command.words[0]} ← {type(reply).__name__}"


class CertificateScript(CliScript):
    """Verbs for real certificate directories with a frozen date."""

    masks = ((r"\b[0-9a-f]{16}\b", "·" * 16),)

    def on_today(self, command: Command) -> None:
        """`today 2020-01-01`: set the date."""

        class FrozenDatetime(datetime):
            @classmethod
            def now(cls, zone: Any = None) -> datetime:
                return datetime.fromisoformat(command.words[0]).replace(tzinfo=zone)

        self.monkeypatch.setattr(clock, "datetime", FrozenDatetime)

    def on_dial(self, command: Command) -> Iterator[str]:
        """`dial mine/client one/node`: run a TLS handshake with these certificates. OpenSSL uses the real date."""
        client, server = (TlsContexts(*word.split("/")) for word in command.words)
        pipes = TlsPipe(client.client_context, server_side=False), TlsPipe(server.server_context, server_side=True)
        for side in (0, 1, 0, 1):
            try:
                pipes[side].receive(pipes[1 - side].outgoing())
            except Malformed:
                yield f"{command.words[side]} rejects the peer"
                return
        yield f"{command.words[1]} accepts the peer as {'a node' if pipes[1].peer_is_node() else 'a client'}"


class RecoveryScript(CliScript):
    """Verbs for the survivors of a lost majority, as files from `argosy recover collect` or as a real directory."""

    masks = (
        (re.escape(DATA_LOSS_WARNING), "(data loss warning)"),
        (r"cluster [0-9a-f]{8}\b", "cluster ········"),
        (r"ends at index \d+, term 50\b", "ends at index …, term 50"),  # The index varies in a real directory.
    )

    def __init__(self, monkeypatch: pytest.MonkeyPatch) -> None:
        super().__init__(monkeypatch)
        self.replicas: dict[int, list[RecoveryReplicaInfo]] = {}

    def on_replica(self, command: Command) -> None:
        """`replica n1 2 on=1,2,3 last=30,4 start=m end=t`: add a replica of group 2 to n1.json.

        Its log ends at index 30, term 4.
        """
        number, group, (index, term) = command.number(0), command.number(1), command.numbers("last")
        span = {
            name: USER_SPACE + command.options[name].encode() for name in ("start", "end") if name in command.options
        }
        replicas = self.replicas.setdefault(number, [])
        replicas.append(replica_info(group, (index, term), voters_on(*command.numbers("on")), number, **span))
        known = catalog(nodes=(1, 2, 3, 4, 5)) if any(each.group_id == 0 for each in replicas) else None
        Path(f"n{number}.json").unlink(missing_ok=True)
        _write_file(f"n{number}.json", "recover collect", encode(node(number, *replicas, known=known)), [], {})

    def on_survivor(self, command: Command) -> None:
        """`survivor data`: create the directory of node 1 with 100 rows. Its groups also list nodes 2 and 3."""
        create_survivor(Path(command.words[0]))

    def on_count(self, command: Command) -> Iterator[str]:
        """`count data`: start the node alone, and print its row count."""
        with argosy.open(command.words[0]) as db:
            yield f"{len(list(db.scan()))} rows"


SCRIPT_CLASSES = {"admin": AdminScript, "certificates": CertificateScript, "recovery": RecoveryScript}
SCRIPTS = [path for directory in SCRIPT_CLASSES for path in scripts(SCRIPTS_DIR / directory)]


@pytest.mark.parametrize("path", SCRIPTS, ids=lambda path: f"{path.parent.name}/{path.stem}")
def test_cli_output_matches_the_golden_script(
    path: Path, rewrite: bool, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.chdir(tmp_path)
    run_script(path, SCRIPT_CLASSES[path.parent.name](monkeypatch).verbs, rewrite)
