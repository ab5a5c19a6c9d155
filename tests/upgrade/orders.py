"""The steps of docs/guide/upgrades.md, with the clients upgraded before, during or after them."""

import time

from tests.production.cluster import THIS_TREE, ProductionCluster
from tests.production.release import Release
from tests.sharding.sharder import Sharder
from tests.upgrade.commands import run_every_command, run_on_mixed_nodes
from tests.upgrade.load import Load
from tests.upgrade.releases import highest_version
from tests.upgrade.stacks import save_stacks, with_stacks

NODES = 3
STARTED = time.monotonic()


def say(text: str) -> None:
    print(f"[{time.monotonic() - STARTED:4.0f} s] {text}", flush=True)


class Upgrade:
    """The steps of an operator. Except to shard, the new release reaches the nodes only when a step says so."""

    def __init__(self, cluster: ProductionCluster, old: Release, new: Release) -> None:
        self.cluster = cluster
        self.old = old
        self.new = new
        self._load = Load(cluster)
        self._versions = {release.name: highest_version(release) for release in (old, new)}

    def start(self) -> None:
        self.cluster.operator = self.old
        self.cluster.start(self.old, is_sharded=False)  # Constant moves would make the commands fail with refusals.
        self._load.create_data()
        self._load.start_gateway_clients(self.new)
        self._load.start_application("old-application", self.old)
        self.cluster.run(lambda database: Sharder(database.router).shard())
        self.cluster.command("backup", "before-upgrade")

    def upgrade_clients(self) -> None:
        """Add an application of the new release, and use its commands from now on. The old application goes on."""
        say(f"starting the clients of {self.new.name}")
        self.cluster.operator = self.new
        self._load.start_application("new-application", self.new)

    def roll(self, release: Release, *slots: int) -> None:
        for slot in slots:
            say(f"restarting node{slot} with {release.name}")
            self.cluster.command("drain", self.cluster.node_id(slot), "--yes")
            with self._load.restart_of(slot):
                self.cluster.stop_node(slot)
                self.cluster.start_node(slot, release)
                self.cluster.wait_until_healthy()
            self._load.wait_for_progress()
            self._load.add_documents()

    def hold(self) -> None:
        self.cluster.command("upgrade", "hold")

    def finalize(self, release: Release) -> None:
        """End the hold, when all nodes run `release`."""
        assert self._state() == (self._versions[self.old.name], True), "the hold has not lasted"
        self.cluster.command("upgrade", "finalize")
        assert self._state() == (self._versions[release.name], False)
        say(f"finalized at cluster version {self._versions[release.name]}")

    def require_refused_finalize(self) -> None:
        """Check that an old node holds back the version, if the new release has a higher one."""
        if self._versions[self.new.name] > self._versions[self.old.name]:
            refusal = self.cluster.command("upgrade", "finalize", statuses=(1,)).stderr
            assert "do not support cluster version" in refusal, refusal

    def wait_for_rise(self) -> None:
        self.cluster.wait("the version to rise", lambda: self._state() == (self._versions[self.new.name], False))

    def _state(self) -> tuple[int, bool]:
        status = self.cluster.query("upgrade", "status")
        return status["version"], status["held"]

    def finish(self) -> None:
        backups = self.cluster.count_scheduled_backups()
        self._load.add_documents()
        self.cluster.command("check")
        self._load.add_documents()
        self.cluster.command("check", "--sql")
        say(self._load.finish())
        self.cluster.wait("a scheduled backup", lambda: self.cluster.count_scheduled_backups() > backups)
        for number, source in enumerate(("before-upgrade", self.cluster.checklist.backups)):
            self.cluster.execute("restore", source, f"--data=restored{number}")
            self.cluster.execute("check", "--sql", f"--data=restored{number}")
            self.cluster.execute("get", "token", f"--data=restored{number}")
        self.cluster.wait_until_healthy()


def clients_before(upgrade: Upgrade) -> None:
    """Upgrade the clients and then all nodes, roll all nodes back, and upgrade them again."""
    upgrade.upgrade_clients()
    run_every_command(upgrade.cluster, upgrade.new, nodes=upgrade.old, say=say)
    upgrade.hold()
    upgrade.roll(upgrade.new, 1, 2, 3)
    upgrade.roll(upgrade.old, 3, 2, 1)
    upgrade.finalize(upgrade.old)
    upgrade.hold()
    upgrade.roll(upgrade.new, 2, 3, 1)
    upgrade.finalize(upgrade.new)


def clients_during(upgrade: Upgrade) -> None:
    """Upgrade the clients while the nodes are mixed, and roll one node back."""
    upgrade.hold()
    upgrade.roll(upgrade.new, 1)
    upgrade.upgrade_clients()
    upgrade.roll(upgrade.new, 2)
    run_on_mixed_nodes(upgrade.cluster, upgrade.new, other=upgrade.old, say=say)
    upgrade.require_refused_finalize()
    upgrade.roll(upgrade.old, 1)
    upgrade.roll(upgrade.new, 3, 1)
    upgrade.finalize(upgrade.new)


def clients_after(upgrade: Upgrade) -> None:
    """Upgrade the nodes with the old commands and without a hold, and then the clients."""
    upgrade.roll(upgrade.new, 3)
    upgrade.roll(upgrade.old, 3)
    upgrade.roll(upgrade.new, 1, 2, 3)
    upgrade.wait_for_rise()
    upgrade.upgrade_clients()
    run_every_command(upgrade.cluster, upgrade.old, nodes=upgrade.new, say=say)


ORDERS = {"before": clients_before, "during": clients_during, "after": clients_after}


def run_order(name: str, old: Release) -> None:
    say(f"ORDER={name}: starting {NODES} nodes and the clients of {old.name}")
    with ProductionCluster(NODES) as cluster:
        stacks = cluster.logs / "stacks"
        upgrade = Upgrade(cluster, with_stacks(old, stacks), with_stacks(THIS_TREE, stacks))
        try:
            upgrade.start()
            ORDERS[name](upgrade)
            upgrade.finish()
        except Exception:
            save_stacks([process.pid for process in cluster.launched if process.poll() is None], stacks)
            raise
