"""TLS for links: contexts from a folder, and a pipe that turns plain bytes into TLS bytes without a socket.

Owns what counts as proof: both sides show a certificate of the cluster's own authority (`ca.crt`); a node's is good
for serving and for dialling, a client's for dialling only, so a client can never stand for a node. Names in
certificates are not compared with addresses: membership is what is proved. Does not own sockets (node/link.py).
"""

import logging
import ssl
from collections.abc import Iterable
from contextlib import suppress
from os import PathLike
from pathlib import Path

from node.errors import Malformed, NodeError

PLAIN_BYTES_MAX = 256 << 10  # one read of decrypted bytes
_ANOTHER = "the other side has another authority than our certificate: `argosy cert show` tells them apart"
_ALERTS = {  # what OpenSSL calls the other side's refusals that a person can act on
    "SSLV3_ALERT_CERTIFICATE_EXPIRED": "our certificate has ended: make a new one with `argosy cert`",
    "TLSV1_ALERT_DECRYPT_ERROR": _ANOTHER,
    "TLSV1_ALERT_UNKNOWN_CA": _ANOTHER,
}


class NotANodeCertificate(NodeError):
    """A node was given a certificate that does not allow serving, such as that of a client."""


class Tls:
    """The two contexts of one process, from `ca.crt`, `<name>.crt` and `<name>.key` of a folder. Raises `NodeError`.

    Each link that is made asks for one, and so takes files that were renewed.

    1. Files that cannot be used change nothing; they are tried again when they have changed.
    2. If the process `serves` as a node, a certificate that is not a node's cannot be used.
    """

    def __init__(self, folder: str | PathLike[str], name: str = "node", serves: bool = False) -> None:
        folder = Path(folder).absolute()  # its program may change the working directory
        self._paths = [folder / "ca.crt", folder / f"{name}.crt", folder / f"{name}.key"]
        self._serves = serves
        self._seen = stamp(self._paths)
        self._load()

    def _load(self) -> None:
        contexts = _contexts(self._paths)
        if self._serves:
            _require_node_certificate(self._paths[1])
        self._serving, self._dialling = contexts

    @property
    def serving(self) -> ssl.SSLContext:
        """For a link that somebody else has dialled."""
        self._look()
        return self._serving

    @property
    def dialling(self) -> ssl.SSLContext:
        """For a link that we have dialled."""
        self._look()
        return self._dialling

    def _look(self) -> None:
        found = stamp(self._paths)
        if found != self._seen:
            self._seen = found
            try:
                self._load()
            except NotANodeCertificate as error:
                logging.getLogger("argosy").warning("this node keeps its previous certificate: %s", error)
            except NodeError:
                pass  # maybe only some of them are written yet: the others change the stamp


class UntrustingTls(Tls):
    """A context without a certificate that trusts no authority. Its handshakes fail, but show that a peer uses TLS."""

    def __init__(self) -> None:
        self._paths = []
        self._seen = ()
        self._serves = False
        self._serving = self._dialling = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
        self._dialling.check_hostname = False


def stamp(paths: Iterable[Path]) -> tuple[tuple[int, int], ...]:
    """Another one if a file is, or who may read it: the numbers and times of those that are there."""
    found = []
    for path in paths:
        with suppress(OSError):
            status = path.stat()
            found.append((status.st_ino, status.st_ctime_ns))
    return tuple(found)


def _require_node_certificate(path: Path) -> None:
    from cryptography import x509
    from cryptography.hazmat.primitives.serialization import Encoding

    try:
        shown = x509.load_pem_x509_certificate(path.read_bytes()).public_bytes(Encoding.DER)
    except (OSError, ValueError) as error:
        raise NodeError(f"{path} is not a certificate: {error}") from error
    if not _allows_serving(shown):
        raise NotANodeCertificate(
            f"{path} is not a node certificate: it lacks the serverAuth usage, as client certificates do. "
            "Create one with `argosy cert node FOLDER --authority CA_FOLDER`"
        )


def _allows_serving(certificate: bytes) -> bool:
    """Return whether a certificate in DER is that of a node."""
    from cryptography import x509  # takes a tenth of a second to import, and most processes never need it

    try:
        usage = x509.load_der_x509_certificate(certificate).extensions.get_extension_for_class(x509.ExtendedKeyUsage)
    except (x509.ExtensionNotFound, ValueError):
        return False
    return x509.oid.ExtendedKeyUsageOID.SERVER_AUTH in usage.value


def _contexts(paths: list[Path]) -> tuple[ssl.SSLContext, ssl.SSLContext]:
    try:
        for path in paths:
            if not path.is_file():
                raise NodeError(f"TLS needs {path}, which is not there")
        return _context(ssl.PROTOCOL_TLS_SERVER, *paths), _context(ssl.PROTOCOL_TLS_CLIENT, *paths)
    except (ssl.SSLError, OSError) as error:
        raise NodeError(f"TLS files in {paths[0].parent} cannot be used: {error}") from error


def _context(protocol: int, authority: Path, certificate: Path, key: Path) -> ssl.SSLContext:
    context = ssl.SSLContext(protocol)
    context.minimum_version = ssl.TLSVersion.TLSv1_3
    context.check_hostname = False
    context.verify_mode = ssl.CERT_REQUIRED
    context.load_verify_locations(authority)
    context.load_cert_chain(certificate, key)
    if protocol == ssl.PROTOCOL_TLS_SERVER:
        context.num_tickets = 0  # a link is never resumed
    return context


class TlsPipe:
    """One side of a TLS connection over memory.

    1. Nothing plain passes before the handshake is done.
    2. `outgoing` is to be sent after every `receive` and `send`.
    """

    __slots__ = ("_incoming", "_object", "_outgoing", "established")

    def __init__(self, context: ssl.SSLContext, serving: bool) -> None:
        self._incoming = ssl.MemoryBIO()
        self._outgoing = ssl.MemoryBIO()
        self._object = context.wrap_bio(self._incoming, self._outgoing, server_side=serving)
        self.established = False

    def receive(self, received: bytes | memoryview) -> bytes:
        """The plain bytes that these TLS bytes complete. Raises `Malformed`: no TLS, or no proof."""
        self._incoming.write(received)
        try:
            if not self.established:
                self._object.do_handshake()
                self.established = True
            return self._read()
        except ssl.SSLWantReadError:
            return b""
        except ssl.SSLCertVerificationError as error:
            raise Malformed(
                f"TLS: the other side's certificate does not hold here, `argosy cert show` tells more of both: "
                f"{error.verify_message}"
            ) from error
        except ssl.SSLError as error:
            reason: str | None = getattr(error, "reason", None)  # OpenSSL does not name each end of a handshake
            raise Malformed(f"TLS: {_ALERTS.get(reason or '', reason or error)}") from error

    def _read(self) -> bytes:
        parts = []
        try:
            while part := self._object.read(PLAIN_BYTES_MAX):
                parts.append(part)
        except (ssl.SSLWantReadError, ssl.SSLZeroReturnError):
            pass
        return parts[0] if len(parts) == 1 else b"".join(parts)

    def send(self, plain: bytes) -> None:
        """Encrypt; the bytes are in `outgoing` then."""
        self._object.write(plain)

    def outgoing(self) -> bytes:
        """What is to be sent now."""
        return self._outgoing.read() if self._outgoing.pending else b""

    def shown(self) -> bytes | None:
        """The other side's certificate, in DER."""
        return self._object.getpeercert(binary_form=True)

    def proves_node(self) -> bool:
        """Whether the other side's certificate may serve: that of a node."""
        shown = self.shown()
        return shown is not None and _allows_serving(shown)
