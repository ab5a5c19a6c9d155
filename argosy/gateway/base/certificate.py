"""The TLS server side of the gateway's protocols."""

import ssl
from contextlib import suppress
from pathlib import Path

from argosy.node.base.errors import NodeError
from argosy.node.transport.certificates import server_end_point
from argosy.node.transport.tls import file_signature


class ServerCertificate:
    """The node's certificate as a TLS server presents it. Renewed files take effect for the next connection.

    `end_point` is the channel binding data of the context that `context` returned last. With `clients`, a client may
    present a certificate, which the cluster's authority must have signed.
    """

    def __init__(self, directory: str, protocols: list[str], clients: bool = False) -> None:
        self._paths = [Path(directory, "node.crt"), Path(directory, "node.key")]
        self._paths += [Path(directory, "ca.crt")] if clients else []
        self._protocols, self._clients = protocols, clients
        self._signature = file_signature(self._paths)
        self._context = self._load()

    def _load(self) -> ssl.SSLContext:
        context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)  # It verifies by the same rules as the node's own port.
        context.load_cert_chain(self._paths[0], self._paths[1])
        context.set_alpn_protocols(self._protocols)
        if self._clients:
            context.verify_mode = ssl.CERT_OPTIONAL
            context.load_verify_locations(self._paths[2])
            context.num_tickets = 0  # A resumed session would not check the certificate again.
            context.options |= ssl.OP_NO_TICKET
        self.end_point = server_end_point(self._paths[0])
        return context

    def context(self) -> ssl.SSLContext:
        """Return the context for a new connection. Unusable files, which the node logs, leave the previous one."""
        if (signature := file_signature(self._paths)) != self._signature:
            self._signature = signature
            with suppress(OSError, NodeError):
                self._context = self._load()
        return self._context

    def has_authorities_of(self, earlier: ssl.SSLContext) -> bool:
        """Return whether `ca.crt` still has all the authorities of an earlier context."""
        return set(earlier.get_ca_certs(binary_form=True)) <= set(self.context().get_ca_certs(binary_form=True))
