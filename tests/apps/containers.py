"""The commands of the Compose file and of the StatefulSet, run as processes whose names change their addresses.

The commands of the operator are those in docs/guide/cluster.md#containers.
"""

import json
import shlex
import shutil
import subprocess
import sys
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager, suppress
from itertools import count
from threading import Event

import psycopg

from argosy.bench.harness.cluster import wait_for
from tests.apps.deploy.files import Container, compose_services, container_of, documented_commands, pods
from tests.apps.deploy.runtime import Instance, Network, volume

PASSWORD = "a password for the check"
DATA = "/var/lib/argosy"


class Deployment:
    """The running containers. `prefix` starts the manual's commands for the first of them."""

    def __init__(self, containers: list[Container], network: Network, prefix: str) -> None:
        self.containers, self._network = containers, network
        self._commands = [shlex.split(each) for each in documented_commands(prefix)]
        self.instances = [Instance(each, network) for each in containers]

    def documented(self, word: str) -> list[str]:
        return next(each for each in self._commands if word in each)

    def start(self, number: int) -> None:
        self.instances[number] = Instance(self.containers[number], self._network)

    def ask(self, word: str) -> dict:
        command = [word if each == "status" else each for each in self.documented("status")]
        return json.loads(self.instances[0].execute([*command, "--json"]).stdout or "{}")

    def wait_healthy(self) -> None:
        wait_for("the probes", lambda: all(each.passes_probes() for each in self.instances), pause=0.5)
        wait_for("health", lambda: (status := self.ask("status")).get("healthy") and status["failures"], pause=0.5)

    def connect(self, number: int) -> psycopg.Connection:
        container = self.containers[number]
        authority = volume(container.mounts[container.variables["ARGOSY_TLS_DIR"]]) / "ca.crt"
        return psycopg.connect(
            host="localhost" if container.name == container.dns_name else "argosy-client",
            hostaddr=self.instances[number].address, user="shop", password=PASSWORD, dbname="argosy", autocommit=True,
            sslmode="verify-full", sslrootcert=authority, connect_timeout=60,
        )  # fmt: skip

    def rows(self) -> set[int]:
        with self.connect(0) as connection:
            return {number for (number,) in connection.execute("SELECT n FROM t")}


def create_cluster(deployment: Deployment) -> None:
    """No node is ready before `argosy init`. Each then has its name, its labels, and a budget from its limit."""
    first = deployment.instances[0]
    wait_for("the advice", lambda: any("run `argosy init`" in each.log.read_text() for each in deployment.instances))
    if isinstance(first.container.probes[0], dict):
        assert not first.passes_probes()
    assert (result := first.execute(deployment.documented("init"))).returncode == 0, result.stderr
    deployment.wait_healthy()
    assert "already belongs" in deployment.instances[1].execute(deployment.documented("init")).stderr
    labels = {each["address"]: each["labels"] for each in deployment.ask("nodes")}
    for number, instance in enumerate(deployment.instances):
        expected = {"region": "north", "zone": f"zone{number}", "host": f"machine{number}"}
        has_labels = "ARGOSY_LABEL" in instance.container.variables
        assert labels[f"{instance.container.dns_name}:4480"] == (expected if has_labels else {})
        assert f'"mib": {instance.container.memory_limit * 3 // 4 >> 20},' in instance.log.read_text()
    add_user = [each.replace("--password", "--password-stdin") for each in deployment.documented("user")]
    assert (result := first.execute(add_user, PASSWORD)).returncode == 0, result.stderr
    with deployment.connect(0) as connection:
        connection.execute("CREATE TABLE t (n int PRIMARY KEY)")


@contextmanager
def writing(connection: psycopg.Connection, numbers: count, written: list[int]):
    """Insert rows during the block. No insert may fail."""
    done = Event()

    def write():
        while not done.wait(0.02):
            connection.execute("INSERT INTO t VALUES (%s)", (number := next(numbers),))
            written.append(number)

    with connection, ThreadPoolExecutor(1) as pool:
        writer = pool.submit(write)
        try:
            yield
        finally:
            done.set()
            writer.result()  # A failed insert is also the reason if the block has waited in vain for more rows.


def update_in_turn(deployment: Deployment) -> set[int]:
    """Each node hands over its leaderships and returns at a new address, while a client of another one writes."""
    numbers, written, transfers = count(), [], 0
    for number in reversed(range(len(deployment.instances))):
        with writing(deployment.connect(number - 1), numbers, written):
            deployment.instances[number].stop()
            transfers += "transferred leaderships" in deployment.instances[number].log.read_text()
            goal = len(written) + 10
            wait_for("more writes", lambda goal=goal: len(written) >= goal)
            deployment.start(number)
            deployment.wait_healthy()
    assert transfers, "no node has transferred a leadership"
    return set(written)


def lose_disk_and_all_addresses(deployment: Deployment) -> None:
    """The first node loses its disk while the others are down, and waits for them even if `argosy init` is repeated."""
    for each in deployment.instances:
        each.remove()
    shutil.rmtree(volume(deployment.containers[0].mounts[DATA]))
    deployment.start(0)
    first = deployment.instances[0]
    wait_for("the node to wait", lambda: "waiting to join" in first.log.read_text())
    refusal = first.execute([*deployment.documented("init"), "--timeout=25"])
    assert refusal.returncode == 1 and f"no node answers at {deployment.containers[1].dns_name}" in refusal.stderr, (
        refusal
    )
    for number in range(1, len(deployment.instances)):
        deployment.start(number)
    wait_for("the advice", lambda: "argosy decommission 1" in first.log.read_text())
    wait_for("the removal", lambda: first.execute(deployment.documented("decommission")).returncode == 0, pause=1)
    deployment.wait_healthy()


def check(containers: list[Container], network: Network, prefix: str) -> int:
    deployment = Deployment(containers, network, prefix)
    try:
        create_cluster(deployment)
        written = update_in_turn(deployment)
        lose_disk_and_all_addresses(deployment)
        assert deployment.rows() == written
    except Exception:
        for each in deployment.instances:
            with suppress(OSError):
                print(f"--- {each.log}", *each.log.read_text().splitlines()[-10:], sep="\n", flush=True)
        raise
    finally:
        for each in deployment.instances:
            each.remove()
    return len(written)


def main():
    network, (certificates, *nodes) = Network(), compose_services()
    for _ in range(2):  # Compose runs this service at every start.
        instance = Instance(certificates, network)
        assert instance.process.wait() == 0, instance.log.read_text()
        instance.remove()
    rows = check(nodes, network, "docker compose exec argosy1 ")
    for command in documented_commands("argosy cert "):
        subprocess.run([sys.executable, "-m", "argosy", "cert", *shlex.split(command)], check=True)
    shutil.copytree("tls", volume("argosy-tls"), dirs_exist_ok=True)
    rows += check([container_of(each) for each in pods()], network, "kubectl exec -it argosy-0 -- ")
    print(f"{rows} rows are intact after new addresses and a lost disk, with Compose's and Kubernetes' commands")


if __name__ == "__main__":
    main()
