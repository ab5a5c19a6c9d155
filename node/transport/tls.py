"""Mutual TLS: contexts loaded from a directory, and encryption over memory buffers.

Both sides present a certificate signed by the cluster's CA (`ca.crt`). A node certificate allows both server and client
authentication. A client certificate allows only the latter, so a client cannot pose as a node. Names in certificates
are not compared with addresses. The common name of a client certificate is its user.
"""

import logging
import ssl
from collections.abc import Iterable
from contextlib import suppress
from os import PathLike
from pathlib import Path
from stat import S_ISREG
from typing import Any

lazy from cryptography import x509
lazy from cryptography.hazmat.primitives.serialization import Encoding

from argosy.node.base.errors import Malformed, NodeError
from argosy.node.base.permissions import NAMELESS, NODE_CERTIFICATE, is_user_name
lazy from argosy.node.transport.certificates import parse_peer_certificate

READ_BYTES_MAX = 256 << 10  # The limit of one read of decrypted bytes.
_DIFFERENT_CA_MESSAGE = (
    "the peer does not trust the authority that signed this side's certificate; compare both with `argosy cert show`"
)
_ALERT_MESSAGES = {  # Explanations of the peer's TLS alerts that a user can act on, by their OpenSSL names.
    "SSLV3_ALERT_CERTIFICATE_EXPIRED": "this side's certificate has expired; create a new one with `argosy cert`",
    "TLSV1_ALERT_DECRYPT_ERROR": _DIFFERENT_CA_MESSAGE,
    "TLSV1_ALERT_UNKNOWN_CA": _DIFFERENT_CA_MESSAGE,
}


class NotANodeCertificate(NodeError):
    """A node was given a certificate that does not allow serving, such as that of a client."""


class TlsContexts:
    """The server and client contexts, from `ca.crt`, `<name>.crt` and `<name>.key`. Raises `NodeError`.

    Each new connection checks the files, so renewed certificates take effect without a restart.

    1. Unusable files leave the previous contexts in place, and are tried again when they change.
    2. With `is_node`, a certificate that is not a node certificate is unusable.
    """

    def __init__(self, directory: str | PathLike[str], name: str = "node", is_node: bool = False) -> None:
        directory = Path(directory).absolute()  # The program may change its working directory.
        self._paths = [directory / "ca.crt", directory / f"{name}.crt", directory / f"{name}.key"]
        self._is_node = is_node
        self._signature = file_signature(self._paths)
        self._load()

    def _load(self) -> None:
        contexts = _load_contexts(self._paths)
        if self._is_node:
            _require_node_certificate(self._paths[1])
        self._server_context, self._client_context = contexts

    @property
    def server_context(self) -> ssl.SSLContext:
        """The context for an inbound connection."""
        self._reload_if_changed()
        return self._server_context

    @property
    def client_context(self) -> ssl.SSLContext:
        """The context for an outbound connection."""
        self._reload_if_changed()
        return self._client_context

    def new_pipe(self, server_side: bool) -> "TlsPipe":
        """Return the TLS session of a new connection."""
        return TlsPipe(self.server_context if server_side else self.client_context, server_side)

    def _reload_if_changed(self) -> None:
        signature = file_signature(self._paths)
        if signature != self._signature:
            self._signature = signature
            try:
                self._load()
            except NotANodeCertificate as error:
                logging.getLogger("argosy").warning("this node keeps its previous certificate: %s", error)
            except NodeError:
                pass  # The files may be partly updated. Writing the rest changes the signature again.


class ProbeTlsContexts(TlsContexts):
    """A context without a certificate that trusts no authority. Its handshakes fail, but show that a peer uses TLS."""

    def __init__(self) -> None:
        self._paths = []
        self._signature = ()
        self._is_node = False
        self._server_context = self._client_context = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
        self._client_context.check_hostname = False


def file_signature(paths: Iterable[Path]) -> tuple[tuple[int, int], ...]:
    """Return the inode and ctime of each existing file, which change with its content or its permissions."""
    signature = []
    for path in paths:
        with suppress(OSError):
            status = path.stat()
            signature.append((status.st_ino, status.st_ctime_ns))
    return tuple(signature)


def _require_node_certificate(path: Path) -> None:
    try:
        der = x509.load_pem_x509_certificate(path.read_bytes()).public_bytes(Encoding.DER)
    except (OSError, ValueError) as error:
        raise NodeError(f"{path} is not a certificate: {error}") from error
    if not _allows_serving(der):
        raise NotANodeCertificate(
            f"{path} is not a node certificate: it lacks the serverAuth usage, as client certificates do. "
            "Create one with `argosy cert node DIRECTORY --authority CA_DIRECTORY`"
        )


def _allows_serving(certificate: bytes) -> bool:
    """Return whether a certificate in DER is that of a node."""
    try:
        usage = x509.load_der_x509_certificate(certificate).extensions.get_extension_for_class(x509.ExtendedKeyUsage)
    except x509.ExtensionNotFound, ValueError:
        return False
    return x509.oid.ExtendedKeyUsageOID.SERVER_AUTH in usage.value


def certificate_identity(certificate: bytes) -> tuple[str, str]:
    """Return the user and the key id of a verified certificate in DER. The user may be NODE_CERTIFICATE or NAMELESS."""
    key_id = parse_peer_certificate(certificate).key_id
    if _allows_serving(certificate):
        return NODE_CERTIFICATE, key_id
    subject = x509.load_der_x509_certificate(certificate).subject
    names = [str(each.value) for each in subject.get_attributes_for_oid(x509.NameOID.COMMON_NAME)]
    return _only_user(names), key_id


def _only_user(common_names: list[str]) -> str:
    return common_names[0] if len(common_names) == 1 and is_user_name(common_names[0]) else NAMELESS


def _load_contexts(paths: list[Path]) -> tuple[ssl.SSLContext, ssl.SSLContext]:
    try:
        for path in paths:
            if not S_ISREG(path.stat().st_mode):  # `is_file` would hide a lack of permission.
                raise NodeError(f"TLS file {path} is not a regular file")
        return _create_context(ssl.PROTOCOL_TLS_SERVER, *paths), _create_context(ssl.PROTOCOL_TLS_CLIENT, *paths)
    except (FileNotFoundError, NotADirectoryError) as error:
        raise NodeError(f"TLS file {error.filename} does not exist") from None
    except (ssl.SSLError, OSError) as error:
        raise NodeError(f"cannot load the TLS files in {paths[0].parent}: {error}") from error


def _create_context(protocol: int, ca_file: Path, certificate: Path, key: Path) -> ssl.SSLContext:
    context = ssl.SSLContext(protocol)
    context.minimum_version = ssl.TLSVersion.TLSv1_3
    context.check_hostname = False
    context.verify_mode = ssl.CERT_REQUIRED
    context.load_verify_locations(ca_file)
    context.load_cert_chain(certificate, key)
    if protocol == ssl.PROTOCOL_TLS_SERVER:
        context.num_tickets = 0  # Sessions are never resumed.
    return context


class TlsPipe:
    """One side of a TLS connection over memory buffers.

    1. No application data passes before the handshake is complete.
    2. The caller must transmit `outgoing()` after every `receive` and `send`.
    """

    __slots__ = ("_incoming", "_outgoing", "_ssl_object", "_trusted_by", "established")

    def __init__(self, context: ssl.SSLContext, server_side: bool) -> None:
        self._incoming = ssl.MemoryBIO()
        self._outgoing = ssl.MemoryBIO()
        self._ssl_object = context.wrap_bio(self._incoming, self._outgoing, server_side=server_side)
        self._trusted_by = context
        self.established = False

    def is_trusted_by(self, context: ssl.SSLContext) -> bool:
        """Return whether `context`, the current one, still has the authorities that vouched for the peer.

        An unfinished handshake could yet rest on any of the authorities with which it began.
        """
        if context is self._trusted_by:
            return True
        authorities = set(context.get_ca_certs(binary_form=True))
        removed = set(self._trusted_by.get_ca_certs(binary_form=True)) - authorities
        if not self.established:
            return not removed
        if self.peer_certificate() is not None:
            chain = self._ssl_object.get_verified_chain()  # It is empty in a resumed session.
            if authorities.isdisjoint(chain) or not removed.isdisjoint(chain):
                return False
        self._trusted_by = context
        return True

    def receive(self, received: bytes | memoryview) -> bytes:
        """Return the plaintext that these bytes complete. Raises `Malformed` for invalid TLS or a bad certificate."""
        self._incoming.write(received)
        try:
            if not self.established:
                self._ssl_object.do_handshake()
                self.established = True
            return self._read()
        except ssl.SSLWantReadError:
            return b""
        except ssl.SSLCertVerificationError as error:
            raise Malformed(
                f"TLS: cannot verify the peer's certificate: {error.verify_message}; compare both sides with "
                "`argosy cert show`"
            ) from error
        except ssl.SSLError as error:
            reason: str | None = getattr(error, "reason", None)  # OpenSSL does not give a reason for every failure.
            raise Malformed(f"TLS: {_ALERT_MESSAGES.get(reason or '', reason or error)}") from error

    def _read(self) -> bytes:
        parts = []
        try:
            while part := self._ssl_object.read(READ_BYTES_MAX):
                parts.append(part)
        except ssl.SSLWantReadError, ssl.SSLZeroReturnError:
            pass
        return parts[0] if len(parts) == 1 else b"".join(parts)

    def send(self, plaintext: bytes) -> None:
        """Encrypt bytes, which `outgoing` then returns."""
        self._ssl_object.write(plaintext)

    def close(self) -> None:
        """Add the alert that tells the peer that the end is deliberate. This does not wait for the peer's own."""
        with suppress(ssl.SSLError):
            self._ssl_object.unwrap()

    def outgoing(self) -> bytes:
        """Take the bytes that are ready to be transmitted."""
        return self._outgoing.read() if self._outgoing.pending else b""

    def application_protocol(self) -> str | None:
        """Return the protocol that the handshake has selected with ALPN, if any."""
        return self._ssl_object.selected_alpn_protocol()

    def peer_certificate(self) -> bytes | None:
        """Return the peer's certificate in DER format."""
        return self._ssl_object.getpeercert(binary_form=True)

    def peer_user(self) -> str:
        """Return the user that the peer's certificate names as its only common name, or NAMELESS."""
        certificate: Any = self._ssl_object.getpeercert() or {}
        names = [value for part in certificate.get("subject", ()) for kind, value in part if kind == "commonName"]
        return _only_user(names)

    def peer_key_id(self) -> str:
        """Return the id of the key in the peer's certificate, or an empty string if it has presented none."""
        der = self.peer_certificate()
        return "" if der is None else parse_peer_certificate(der).key_id

    def peer_is_node(self) -> bool:
        """Return whether the peer presented a node certificate."""
        der = self.peer_certificate()
        return der is not None and _allows_serving(der)
