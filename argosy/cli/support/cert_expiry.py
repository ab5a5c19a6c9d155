"""Certificate expiry warnings, and the collection of certificates for `argosy status`.

`argosy status` reads the client's certificates from its directory, and takes each node's certificate from a TLS
handshake. It therefore sees the certificate that the node really uses, whatever is in the node's directory. It cannot
see a node's `ca.crt`.
"""

from collections.abc import Iterable
from dataclasses import dataclass, replace
from typing import Any

from argosy.cli.support.output import format_ids
from argosy.node.transport.certificates import CertificateInfo, parse_peer_certificate, read_certificates
from argosy.runtime import remote

PROBE_TIMEOUT_SECONDS = 2.0  # The timeout for all nodes together.
EXPIRY_WARNING_DAYS = 30
RENEW_CERTIFICATE_HINT = "renew it by running `argosy cert node` or `argosy cert client` on the same directory"
RENEW_CA_HINT = (
    "create a new CA in another directory, append its ca.crt to the ca.crt of every node and client, then renew their "
    "certificates with the new CA"
)
REMOVE_OLD_CA_HINT = "remove it from every ca.crt once all certificates have been renewed with the new CA"


@dataclass(frozen=True, slots=True)
class CertificateReport:
    """The certificates of the client and of each node.

    A node's entry is None if the connection failed, for example because its certificate has expired.
    """

    client: list[CertificateInfo]
    nodes: dict[int, CertificateInfo | None]

    def warnings(self) -> list[str]:
        """Return warnings about certificates that expire soon or could not be fetched."""
        by_days: dict[int, tuple[CertificateInfo, list[int]]] = {}
        for node, each in self.nodes.items():
            if each is not None:
                by_days.setdefault(each.days_left, (each, []))[1].append(node)
        node_certificates = [
            replace(each, file=f"{each.file} of {format_ids('node', nodes)}") for each, nodes in by_days.values()
        ]
        lines = expiry_warnings([*self.client, *node_certificates])
        if unseen := [node for node, each in self.nodes.items() if each is None]:
            lines.append(
                f"could not fetch the certificate of {format_ids('node', unseen)}; run `argosy status "
                "--connect ADDRESS` with a node's address to see why"
            )
        return lines

    def to_json(self) -> list[dict[str, Any]]:
        """Return all certificates for `--json`. The client's own have None as their node."""
        return [
            {"node": node, "file": each.file, "ends": each.expires, "days_left": each.days_left}
            if each is not None
            else {"node": node, "file": "node.crt", "ends": None, "days_left": None}
            for node, each in (*((None, each) for each in self.client), *self.nodes.items())
        ]


def fetch_certificates(tls_dir: str, addresses: dict[int, str]) -> CertificateReport:
    """Read the client's certificates from `tls_dir`, and connect to the nodes to fetch theirs."""
    client = [each for name in ("ca.crt", "client.crt") for each in read_certificates(tls_dir, name)]
    peers = remote.probe_nodes(addresses, tls_dir, "client", PROBE_TIMEOUT_SECONDS)
    presented = {
        hello.node: parse_peer_certificate(certificate) for hello, certificate in peers if certificate is not None
    }
    return CertificateReport(client, {node: presented.get(node) for node in addresses})


def expiry_warnings(certificates: Iterable[CertificateInfo]) -> list[str]:
    """Return a warning for each certificate that has expired or expires within `EXPIRY_WARNING_DAYS`."""
    certificates = list(certificates)
    has_valid_ca = any(each.purpose == "signing" and each.days_left >= EXPIRY_WARNING_DAYS for each in certificates)
    ca_hint = REMOVE_OLD_CA_HINT if has_valid_ca else RENEW_CA_HINT
    return [
        f"{each.file} {'has expired' if each.days_left < 0 else f'expires in {each.days_left} days'}: "
        f"{ca_hint if each.purpose == 'signing' else RENEW_CERTIFICATE_HINT}"
        for each in certificates
        if each.days_left < EXPIRY_WARNING_DAYS
    ]
