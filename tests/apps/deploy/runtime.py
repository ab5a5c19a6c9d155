"""Containers as processes, each with its own network and mount namespace. It keeps its files in the current folder.

The caller's network namespace must be private, because it gets the bridge. A container sees its own /etc, in which a
hosts file is the only source of names, and a file that states its memory limit as a control group would.
"""

import os
import shlex
import shutil
import socket
import ssl
import subprocess
import sys
from contextlib import closing, suppress
from http.client import HTTPException, HTTPSConnection
from itertools import count
from pathlib import Path

from tests.apps.deploy.files import Container

SUBNET = "192.0.2"  # It is reserved for documentation, and the namespace has no route to anywhere else.
COMMAND_SECONDS_MAX = 120.0


def _run(script: str, *prefix: str) -> None:
    subprocess.run([*prefix, "sh", "-ec", script], check=True)


class Network:
    """The bridge and the names. Every start of a container gets an address that was never used before."""

    def __init__(self) -> None:
        assert [name for _, name in socket.if_nameindex()] == ["lo"], "run this with `python -m tests.apps`"
        # A bridge without a MAC address of its own takes that of a port. When that container stops, the replies of the
        # others go to the old address until their ARP entries expire.
        _run("ip link add bridge0 address 02:00:00:00:00:01 type bridge")
        _run(f"ip address add {SUBNET}.1/24 dev bridge0; ip link set bridge0 up")
        self.etc, self._numbers, self._addresses = Path("etc").absolute(), count(2), {"localhost": "127.0.0.1"}
        self.etc.mkdir()
        (self.etc / "nsswitch.conf").write_text("hosts: files\n")
        for name in ("ld.so.cache", "passwd"):
            with suppress(FileNotFoundError):
                shutil.copy(f"/etc/{name}", self.etc)

    def connect(self, pid: int, name: str) -> str:
        """Connect the network namespace of a process, let the name lead there, and return its address."""
        number = next(self._numbers)
        address = self._addresses[name] = f"{SUBNET}.{number}"
        _run(f"ip link add v{number} master bridge0 up type veth peer name eth0 netns {pid}")
        inside = f"ip address add {address}/24 dev eth0; ip link set eth0 up; ip link set lo up"
        _run(inside, "nsenter", f"--target={pid}", "--net")
        (self.etc / "hosts.new").write_text("".join(f"{value} {key}\n" for key, value in self._addresses.items()))
        (self.etc / "hosts.new").replace(self.etc / "hosts")
        return address


def volume(name: str) -> Path:
    path = Path("volumes", name).absolute()
    path.mkdir(parents=True, exist_ok=True)
    return path


class Instance:
    """One run of a container. As in a pod, a process that only waits holds the namespaces."""

    def __init__(self, container: Container, network: Network) -> None:
        self.container, self.log = container, Path(f"{container.name}.log")
        script = [f"mount --no-mtab --bind {shlex.quote(str(network.etc))} /etc"]
        script += [f"mount --no-mtab --types tmpfs tmpfs {each}" for each in ("/var/lib", "/sys/fs/cgroup")]
        script.append(f"echo {container.memory_limit or 'max'} > /sys/fs/cgroup/memory.max")
        for path, name in container.mounts.items():
            if path != "/tmp":  # The volumes, and possibly the sources, are below it.
                script += [f"mkdir -p {path}", f"mount --no-mtab --bind {shlex.quote(str(volume(name)))} {path}"]
        self._holder = subprocess.Popen(
            ["unshare", "--net", "--mount", "--propagation=private", "sh", "-ec", "; ".join([*script, "echo; read _"])],
            stdin=subprocess.PIPE, stdout=subprocess.PIPE,
        )  # fmt: skip
        assert self._holder.stdout.readline(), "cannot create the namespaces"
        self.address = network.connect(self._holder.pid, container.dns_name)
        self._enter = [shutil.which("nsenter"), f"--target={self._holder.pid}", "--net", "--mount"]
        self._variables = container.variables | {"PATH": f"{Path(sys.executable).parent}{os.pathsep}{os.defpath}"}
        with self.log.open("w") as log:
            self.process = subprocess.Popen(
                [*self._enter, *container.command], env=self._variables, stdout=log, stderr=log
            )

    def execute(self, command: list[str], stdin: str = "") -> subprocess.CompletedProcess:
        """Run a further command in the container."""
        options = {"env": self._variables, "input": stdin, "timeout": COMMAND_SECONDS_MAX}
        return subprocess.run([*self._enter, *command], capture_output=True, text=True, check=False, **options)

    def passes_probes(self) -> bool:
        assert self.process.poll() is None, f"{self.container.name} has exited"
        return all(
            self._get(each) if isinstance(each, dict) else self.execute(each).returncode == 0
            for each in self.container.probes
        )

    def _get(self, request: dict) -> bool:
        assert request["scheme"] == "HTTPS"
        context = ssl.create_default_context()
        context.check_hostname, context.verify_mode = False, ssl.CERT_NONE  # The kubelet verifies nothing either.
        with closing(HTTPSConnection(self.address, request["port"], timeout=3, context=context)) as connection:
            try:
                connection.request("GET", request["path"])
                return connection.getresponse().status == 200
            except OSError, HTTPException:
                return False

    def stop(self) -> None:
        """Stop the container as an engine does, and require that it ends well and in time."""
        self.process.terminate()
        assert self.process.wait(self.container.stop_seconds) == 0
        self.remove()

    def remove(self) -> None:
        """Take the container off the network, and kill it. Its peers are not told that their connections have ended."""
        if self._holder.poll() is None:
            _run("ip link delete eth0", "nsenter", f"--target={self._holder.pid}", "--net")
            self.process.kill()
            self.process.wait()
            self._holder.communicate()
