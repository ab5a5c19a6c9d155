"""The golden scripts of the command line: orders to a cluster, certificates, and the way out of a lost majority.

Owns their verbs. `argosy …` is the real command in every one of them; an exit code other than 0 is printed last.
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
from argosy.node.transport.tls import TlsContexts, TlsPipe
from argosy.ranges.base.keys import USER_SPACE
from argosy.ranges.placement.protocol.messages import ClusterSettings
from argosy.ranges.placement.recovery.collect import RecoveryReplicaInfo
from argosy.txn.protocol.config import RETENTION_SECONDS
from tests.argosy.cli.test_recover import strand
from tests.golden import Command, Verb, run_script, scripts
from tests.ranges.placement.controller.test_controller import Cluster, served
from tests.ranges.placement.recovery.test_plan import catalog, held, node, three

HERE = Path(__file__).parent / "scripts"


class Terminal:
    """Somebody who types commands. `unsteady` are patterns of what differs from run to run, and what stands for it."""

    unsteady: tuple[tuple[str, str], ...] = ()

    def __init__(self, monkeypatch: pytest.MonkeyPatch) -> None:
        self.monkeypatch = monkeypatch

    @property
    def verbs(self) -> dict[str, Verb]:
        return {name[3:]: getattr(self, name) for name in dir(type(self)) if name.startswith("on_")}

    def on_argosy(self, command: Command) -> Iterator[str]:
        """`argosy drain 3 --plan`; `typed=2` is the answer to its question."""
        typed = command.options.get("typed")
        result = CliRunner().invoke(main, command.words, input=typed and f"{typed}\n", catch_exceptions=False)
        told = result.output
        for pattern, instead in self.unsteady:
            told = re.sub(pattern, instead, told)
        yield from filter(None, map(str.rstrip, told.splitlines()))
        if result.exit_code:
            yield f"exit {result.exit_code}"


class Orders(Terminal):
    """The real catalog, policy and driver, over groups that obey."""

    def on_cluster(self, command: Command) -> None:
        """`cluster 4 on=1,2,3 size=2048`: so many nodes; group 0 and range 1 lie on those, and the first leads."""
        self.cluster = Cluster(command.number(0), *command.numbers("on"), rules=ClusterSettings())
        self.cluster.catalog.retention_seconds = RETENTION_SECONDS
        self.cluster.sizes[1] = int(command.options.get("size", 0))
        self.cluster.report_all()
        self.monkeypatch.setattr(AdminSession, "request", lambda _, message: self._ask(message))

    def _ask(self, message: Any) -> Any:
        cluster = self.cluster
        reply = served(cluster, message, 0) if type(message) in cluster.driver.services else cluster.call(message)
        if isinstance(reply, Refused):
            raise click.ClickException(reply.reason)
        return reply

    def on_live(self, command: Command) -> Iterator[str]:
        """So many seconds pass; what each group was told meanwhile."""
        self.cluster.live(command.number(0))
        for number, group in sorted(self.cluster.groups.items()):
            if told := self.cluster.told(number):
                yield f"g{number} ← {', '.join(told)}"
            group.received.clear()

    def on_down(self, command: Command) -> None:
        """Just these nodes report nothing from now on: `down n2 n3`."""
        self.cluster.down = set(map(command.number, range(len(command.words))))

    def on_slow(self, command: Command) -> None:
        """Just on these nodes a new replica of range 1 does not catch up: `slow n4`."""
        self.cluster.groups[1].slow = set(map(command.number, range(len(command.words))))

    def on_busy(self, command: Command) -> None:
        """Range 1 has so many requests a second: `busy 1500 middle=k`; without a middle no key divides them."""
        group, middle = self.cluster.groups[1], command.options.get("middle")
        group.load, group.load_polls = command.number(0), 0
        group.load_split_key = None if middle is None else USER_SPACE + middle.encode()

    def on_report(self, command: Command) -> Iterator[str]:
        """A node reports: what it is told."""
        reply = self.cluster.heartbeat(command.number(0))
        yield f"{command.words[0]} ← {type(reply).__name__}"


class Certificates(Terminal):
    """Real folders under a calendar that stands still."""

    unsteady = ((r"\b[0-9a-f]{16}\b", "·" * 16),)

    def on_today(self, command: Command) -> None:
        """`today 2020-01-01`."""

        class Still(datetime):
            @classmethod
            def now(cls, zone: Any = None) -> datetime:
                return datetime.fromisoformat(command.words[0]).replace(tzinfo=zone)

        self.monkeypatch.setattr(clock, "datetime", Still)

    def on_dial(self, command: Command) -> Iterator[str]:
        """`dial mine/client one/node`: the handshake of these certificates. OpenSSL goes by the true date."""
        dialling, serving = (TlsContexts(*word.split("/")) for word in command.words)
        pipes = TlsPipe(dialling.client_context, server_side=False), TlsPipe(serving.server_context, server_side=True)
        for side in (0, 1, 0, 1):
            try:
                pipes[side].receive(pipes[1 - side].outgoing())
            except Malformed:
                yield f"{command.words[side]} refuses the other side"
                return
        yield f"{command.words[1]} takes it for {'a node' if pipes[1].peer_is_node() else 'a client'}"


class Survivors(Terminal):
    """What is left after a majority was lost: as `collect` writes it down, or in a real directory."""

    unsteady = (
        (re.escape(DATA_LOSS_WARNING), "(what this gives up)"),
        (r"cluster [0-9a-f]{8}\b", "cluster ········"),
        (r"ends at \d+ of term 50\b", "ends at … of term 50"),  # in a real directory
    )

    def __init__(self, monkeypatch: pytest.MonkeyPatch) -> None:
        super().__init__(monkeypatch)
        self.replicas: dict[int, list[RecoveryReplicaInfo]] = {}

    def on_holds(self, command: Command) -> None:
        """`holds n1 2 on=1,2,3 last=30,4 start=m end=t`: n1.json has a replica of group 2, up to entry 30 of term 4."""
        number, group, (index, term) = command.number(0), command.number(1), command.numbers("last")
        span = {
            name: USER_SPACE + command.options[name].encode() for name in ("start", "end") if name in command.options
        }
        replicas = self.replicas.setdefault(number, [])
        replicas.append(held(group, (index, term), three(*command.numbers("on")), number, **span))
        known = catalog(nodes=(1, 2, 3, 4, 5)) if any(each.group_id == 0 for each in replicas) else None
        Path(f"n{number}.json").unlink(missing_ok=True)
        _write_file(f"n{number}.json", "recover collect", encode(node(number, *replicas, known=known)), [], {})

    def on_strand(self, command: Command) -> None:
        """`strand data`: the directory of node 1, with 100 rows, whose groups are to have nodes 2 and 3, too."""
        strand(Path(command.words[0]))

    def on_count(self, command: Command) -> Iterator[str]:
        """`count data`: the node runs alone, and its rows are counted."""
        with argosy.open(command.words[0]) as db:
            yield f"{len(list(db.scan()))} rows"


STAGES = {"admin": Orders, "certificates": Certificates, "recovery": Survivors}
SCRIPTS = [path for folder in STAGES for path in scripts(HERE / folder)]


@pytest.mark.parametrize("path", SCRIPTS, ids=lambda path: f"{path.parent.name}/{path.stem}")
def test_script(path: Path, rewrite: bool, tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.chdir(tmp_path)
    run_script(path, STAGES[path.parent.name](monkeypatch).verbs, rewrite)
