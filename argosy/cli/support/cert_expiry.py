"""The certificates that `argosy status` can see, and which of them end: the asker's own, and those that nodes show.

Owns the look at them. A node's is seen in the handshake of a link to it, so it is the one that serves, whatever lies in
its folder; its `ca.crt` is not seen. Does not own when an end is near (argosy/cli/cert.py). Read next: node/transport/tls.py.
"""

from collections.abc import Iterable
from dataclasses import dataclass, replace
from typing import TYPE_CHECKING, Any

from argosy.cli.support.output import format_ids
from argosy.node.transport.certificates import CertificateInfo, parse_peer_certificate, read_certificates
from argosy.runtime import remote

if TYPE_CHECKING:
    from argosy.node.transport.certificates import CertificateInfo


PROBE_TIMEOUT_SECONDS = 2.0  # for all nodes together


@dataclass(frozen=True, slots=True)
class CertificateReport:
    """The asker's certificates, and each node's: None where no link came about, as with one that has ended."""

    client: list[CertificateInfo]
    nodes: dict[int, CertificateInfo | None]

    def warnings(self) -> list[str]:
        """For people: nothing while all of them last."""
        by_days: dict[int, tuple[CertificateInfo, list[int]]] = {}
        for node, each in self.nodes.items():
            if each is not None:
                by_days.setdefault(each.days_left, (each, []))[1].append(node)
        node_certificates = [
            replace(each, file=f"{each.file} of {format_ids('node', nodes)}") for each, nodes in by_days.values()
        ]
        lines = expiry_warnings([*self.client, *node_certificates])
        if unseen := [node for node, each in self.nodes.items() if each is None]:
            lines.append(f"no certificate seen of {format_ids('node', unseen)}: `argosy status --at ADDRESS` tells why")
        return lines

    def to_json(self) -> list[dict[str, Any]]:
        """For programs: all of them; the asker's own have no node."""
        return [
            {"node": node, "file": each.file, "ends": each.expires, "days_left": each.days_left}
            if each is not None
            else {"node": node, "file": "node.crt", "ends": None, "days_left": None}
            for node, each in (*((None, each) for each in self.client), *self.nodes.items())
        ]


def fetch_certificates(tls_dir: str, addresses: dict[int, str]) -> CertificateReport:
    """Read a client's folder, and dial these nodes with it."""
    client = [each for name in ("ca.crt", "client.crt") for each in read_certificates(tls_dir, name)]
    peers = remote.probe_nodes(addresses, tls_dir, "client", PROBE_TIMEOUT_SECONDS)
    presented = {
        hello.node: parse_peer_certificate(certificate) for hello, certificate in peers if certificate is not None
    }
    return CertificateReport(client, {node: presented.get(node) for node in addresses})


EXPIRY_WARNING_DAYS = 30  # before the end of a certificate `show` says so, with exit code 1
RENEW_CERTIFICATE_HINT = "make a new one with `argosy cert`, into the same folder"
RENEW_CA_HINT = (
    "make a new authority in another folder, add its ca.crt to every ca.crt of nodes and clients, then renew their "
    "certificates with it"
)
REMOVE_OLD_CA_HINT = "take it out of every ca.crt when all certificates are renewed with the newer one"


def expiry_warnings(certificates: "Iterable[CertificateInfo]") -> list[str]:
    """A line for each certificate that has ended, or soon will."""
    certificates = list(certificates)
    has_valid_ca = any(each.purpose == "signing" and each.days_left >= EXPIRY_WARNING_DAYS for each in certificates)
    ca_hint = REMOVE_OLD_CA_HINT if has_valid_ca else RENEW_CA_HINT
    return [
        f"{each.file} {'has ended' if each.days_left < 0 else f'ends in {each.days_left} days'}: "
        f"{ca_hint if each.purpose == 'signing' else RENEW_CERTIFICATE_HINT}"
        for each in certificates
        if each.days_left < EXPIRY_WARNING_DAYS
    ]
