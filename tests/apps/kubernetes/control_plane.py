"""The processes of the check. They follow docs/guide/etcd.md#kubernetes."""

import json
import ssl
import subprocess
import sys
from collections.abc import Iterator
from contextlib import closing, contextmanager
from http.client import HTTPException, HTTPSConnection
from pathlib import Path

from argosy.bench.harness.cluster import START_SECONDS_MAX, GatewayCluster, wait_for

PORT = 6443  # The network namespace has no other users.
PKI = Path("pki").absolute()
KUBEADM_CONFIGURATION = f"""
apiVersion: kubeadm.k8s.io/v1beta4
kind: InitConfiguration
localAPIEndpoint: {{advertiseAddress: 192.0.2.1}}  # kubeadm refuses loopback. Only certificates get this address.
nodeRegistration: {{name: test, criSocket: "unix:///nonexistent"}}
---
apiVersion: kubeadm.k8s.io/v1beta4
kind: ClusterConfiguration
kubernetesVersion: v1.34.0
certificatesDir: {PKI}
apiServer: {{certSANs: [127.0.0.1]}}
"""
USER_CERTIFICATE = PKI / "apiserver-kubelet-client.crt", PKI / "apiserver-kubelet-client.key"


def create_certificates() -> None:
    """Have kubeadm create its authorities, and sign the certificates of Argosy with that of etcd."""
    Path("kubeadm.yaml").write_text(KUBEADM_CONFIGURATION)
    subprocess.run(["kubeadm", "init", "phase", "certs", "all", "--config=kubeadm.yaml"], check=True)
    for arguments in (["node", "tls", "--host=127.0.0.1"], ["client", "tls"]):
        subprocess.run([sys.executable, "-m", "argosy.cli", "cert", *arguments, f"--authority={PKI}/etcd"], check=True)


class Store(GatewayCluster):
    """Nodes that serve etcd's API with TLS."""

    listen_option = "--etcd-listen"
    tls_dir = "tls"

    def _spawn(self, slot, extra_args):
        return super()._spawn(slot, [*extra_args, "--tls-dir=tls"])


class ApiError(Exception):
    """A status of 400 or above. The arguments are the status and the body."""


def _connect() -> HTTPSConnection:
    context = ssl.create_default_context(cafile=PKI / "ca.crt")
    context.load_cert_chain(*USER_CERTIFICATE)
    return HTTPSConnection("127.0.0.1", PORT, timeout=START_SECONDS_MAX, context=context)


@contextmanager
def _response(method: str, path: str, body: dict | None = None):
    with closing(_connect()) as connection:
        connection.request(method, path, body and json.dumps(body), {"Content-Type": "application/json"})
        response = connection.getresponse()
        if response.status >= 400:
            raise ApiError(response.status, response.read().decode()[-500:])
        yield response


def call(method: str, path: str, body: dict | None = None) -> dict:
    """Return the API server's answer. Raises ApiError."""
    with _response(method, path, body) as response:
        return json.load(response)


def status_of(path: str) -> int:
    """Return the status of a GET, or 0 if the API server does not answer."""
    try:
        with _response("GET", path) as response:
            return response.status
    except ApiError as error:
        return error.args[0]
    except OSError, HTTPException:
        return 0


def watch(path: str, options: str = "") -> Iterator[tuple[str, dict]]:
    """Yield the type and the object of each event."""
    with _response("GET", f"{path}?watch=1{options}") as response:
        for event in map(json.loads, response):
            assert event["type"] != "ERROR", event
            yield event["type"], event["object"]


@contextmanager
def _running(program: str, *arguments: str) -> Iterator[subprocess.Popen]:
    path = Path(f"{program}.log")
    with path.open("w") as log, subprocess.Popen([program, *arguments], stdout=log, stderr=log) as process:
        try:
            yield process
            assert process.poll() is None, f"{program} has exited"
        except Exception:
            print(f"--- {path}", *path.read_text().splitlines()[-15:], sep="\n")
            raise
        finally:
            process.kill()


@contextmanager
def api_server(store: Store, *flags: str) -> Iterator[None]:
    """Run an API server that is ready."""
    with _running(
        "kube-apiserver", f"--etcd-servers={','.join(f'https://{each}' for each in store.endpoints)}",
        f"--etcd-cafile={PKI}/etcd/ca.crt", f"--etcd-certfile={PKI}/apiserver-etcd-client.crt",
        f"--etcd-keyfile={PKI}/apiserver-etcd-client.key", f"--client-ca-file={PKI}/ca.crt",
        f"--tls-cert-file={PKI}/apiserver.crt", f"--tls-private-key-file={PKI}/apiserver.key",
        f"--service-account-key-file={PKI}/sa.pub", f"--service-account-signing-key-file={PKI}/sa.key",
        "--service-account-issuer=https://127.0.0.1", "--service-cluster-ip-range=10.96.0.0/24", "--cert-dir=.",
        "--bind-address=127.0.0.1", "--advertise-address=127.0.0.1", "--endpoint-reconciler-type=none",
        f"--secure-port={PORT}", "--authorization-mode=AlwaysAllow", *flags,
    ) as process:  # fmt: skip
        wait_for("the API server", lambda: process.poll() is not None or status_of("/readyz") == 200, pause=0.5)
        yield


def _kubeconfig_flag() -> str:
    cluster = {"server": f"https://127.0.0.1:{PORT}", "certificate-authority": f"{PKI}/ca.crt"}
    user = dict(zip(("client-certificate", "client-key"), map(str, USER_CERTIFICATE), strict=True))
    parts = {"cluster": cluster, "user": user, "context": {"cluster": "test", "user": "test"}}
    lists = {f"{kind}s": [{"name": "test", kind: value}] for kind, value in parts.items()}
    if not Path("kubeconfig").exists():
        Path("kubeconfig").write_text(json.dumps(lists | {"current-context": "test"}))
    return "--kubeconfig=kubeconfig"


def controller_manager(controllers: str):
    """Return a context in which the named controllers run."""
    return _running("kube-controller-manager", _kubeconfig_flag(), "--secure-port=0", f"--controllers={controllers}")


def scheduler():
    """Return a context in which the scheduler runs."""
    return _running("kube-scheduler", _kubeconfig_flag(), "--secure-port=0")
