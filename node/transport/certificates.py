"""Creation and inspection of the certificates for `--tls-dir`: the cluster's CA, and its nodes and clients.

The certificates have the key usages that node/transport/tls.py requires. Anyone with `ca.key` can issue node
certificates, so that file should not be kept on the nodes. The commands are in argosy/cli/cert.py.
"""

import os
import re
from collections.abc import Sequence
from dataclasses import dataclass
from hashlib import sha256
from ipaddress import ip_address
from pathlib import Path

from cryptography import x509
from cryptography.exceptions import InvalidSignature, UnsupportedAlgorithm
from cryptography.hazmat.primitives import hashes, serialization
from cryptography.hazmat.primitives.asymmetric import ec, rsa
from cryptography.hazmat.primitives.serialization import Encoding
from cryptography.x509.oid import ExtendedKeyUsageOID, NameOID

from argosy.node.base.clock import days_from_now, days_until
from argosy.node.base.errors import NodeError
from argosy.node.base.files import exists, write_atomic
from argosy.node.transport.address import is_ip_literal

_Key = ec.EllipticCurvePrivateKey | rsa.RSAPrivateKey  # Other tools, such as kubeadm, create RSA keys.
_HOST_NAME = re.compile(r"(?=.{1,253}$)(\*\.)?([\w-]{1,63}\.)*[\w-]{1,63}", re.ASCII)


@dataclass(frozen=True, slots=True)
class CertificateInfo:
    """A summary of a certificate. `expires` is a UTC date, and `fingerprint` is a prefix of its SHA-256 hash.

    `user` is the common name of a client certificate, and empty for any other. `expires_at` is the expiry as a Unix
    time, and `hosts` has the host names and IP addresses for which the certificate is valid.
    """

    file: str
    purpose: str
    expires: str
    days_left: int
    fingerprint: str
    user: str = ""
    expires_at: float = 0.0
    hosts: tuple[str, ...] = ()

    key_id: str = ""  # A renewal by the same authority keeps the key, and therefore the id.


def read_certificates(directory: str | Path, pattern: str = "*.crt") -> list[CertificateInfo]:
    """Describe the certificates in a directory, by file name. Raises `NodeError` if none exist or one is unreadable."""
    files = sorted(Path(directory).glob(pattern))
    if not files:
        raise NodeError(f"{directory} contains no certificates ({pattern}), or cannot be read")
    return [_describe(file.name, certificate) for file in files for certificate in _load_certificates(file)]


def parse_peer_certificate(der: bytes) -> CertificateInfo:
    """Describe the DER certificate that a node presented on a connection."""
    return _describe("node.crt", x509.load_der_x509_certificate(der))


def server_end_point(file: Path) -> bytes:
    """Return the `tls-server-end-point` channel binding (RFC 5929) of a file's first certificate. Raises `NodeError`.

    It is empty if the certificate's signature has no separate hash function, as with Ed25519.
    """
    certificate = _load_certificates(file)[0]
    algorithm = certificate.signature_hash_algorithm
    if algorithm is None:
        return b""
    return certificate.fingerprint(hashes.SHA256() if algorithm.name in ("md5", "sha1") else algorithm)


def _describe(file: str, certificate: x509.Certificate) -> CertificateInfo:
    expires, fingerprint = certificate.not_valid_after_utc, certificate.fingerprint(hashes.SHA256()).hex()[:16]
    purpose, names = _purpose(certificate), certificate.subject.get_attributes_for_oid(NameOID.COMMON_NAME)
    user = str(names[0].value) if purpose == "a client" and names else ""
    date, hosts = f"{expires:%Y-%m-%d}", _hosts(certificate)
    key = certificate.public_key().public_bytes(
        serialization.Encoding.DER, serialization.PublicFormat.SubjectPublicKeyInfo
    )
    key_id = sha256(key).hexdigest()[:32]
    return CertificateInfo(
        file, purpose, date, days_until(expires), fingerprint, user, expires.timestamp(), hosts, key_id
    )


def _hosts(certificate: x509.Certificate) -> tuple[str, ...]:
    try:
        names = certificate.extensions.get_extension_for_class(x509.SubjectAlternativeName).value
    except x509.ExtensionNotFound:
        return ()
    return tuple(str(each.value) for each in names if isinstance(each, (x509.DNSName, x509.IPAddress)))


def _alternative_name(host: str) -> x509.GeneralName:
    if is_ip_literal(host):
        return x509.IPAddress(ip_address(host))
    if not _HOST_NAME.fullmatch(host):
        raise NodeError(f"{host!r} is not an ASCII host name or an IP address; give it without a port or scheme")
    return x509.DNSName(host)


def _load_certificates(file: Path) -> list[x509.Certificate]:
    try:
        return x509.load_pem_x509_certificates(file.read_bytes())
    except (OSError, ValueError) as error:
        raise NodeError(f"{file} is not a certificate: {error}") from error


def _purpose(certificate: x509.Certificate) -> str:
    extensions = certificate.extensions
    try:
        if extensions.get_extension_for_class(x509.BasicConstraints).value.ca:
            return "signing"
    except x509.ExtensionNotFound:
        pass
    try:
        usages = extensions.get_extension_for_class(x509.ExtendedKeyUsage).value
    except x509.ExtensionNotFound:
        return "nothing here"
    if ExtendedKeyUsageOID.SERVER_AUTH in usages:
        return "a node"
    return "a client" if ExtendedKeyUsageOID.CLIENT_AUTH in usages else "nothing here"


def create_ca(directory: str | Path, days: int = 3650) -> None:
    """Write `ca.crt` and `ca.key` into a directory, creating it if needed. Raises `NodeError` if the files exist.

    Each CA gets a unique name, because a peer that trusts two CAs finds a certificate's issuer by name.
    """
    directory = _ensure_directory(directory)
    key = ec.generate_private_key(ec.SECP256R1())
    name = x509.Name([x509.NameAttribute(NameOID.COMMON_NAME, f"argosy authority {os.urandom(8).hex()}")])
    builder = (
        _certificate_builder(name, name, key, days)
        .add_extension(x509.BasicConstraints(ca=True, path_length=0), critical=True)
        .add_extension(_key_usage(is_ca=True), critical=True)
        .add_extension(x509.AuthorityKeyIdentifier.from_issuer_public_key(key.public_key()), critical=False)
    )
    _write_new_file(directory / "ca.key", _encode_key(key))
    _write_new_file(directory / "ca.crt", builder.sign(key, hashes.SHA256()).public_bytes(Encoding.PEM))


def create_certificate(
    ca_directory: str | Path,
    directory: str | Path,
    name: str = "node",
    is_node: bool = True,
    days: int = 3650,
    user: str = "",
    hosts: Sequence[str] = (),
) -> bool:
    """Write `<name>.crt`, `<name>.key` and a copy of `ca.crt` into `directory`, signed by the CA in `ca_directory`.

    Only with `is_node` may the holder accept connections and act as a node. The common name is `user`, or else `name`.
    HTTPS clients accept the certificate for `hosts`. Returns whether a new key was created. Raises `NodeError`.

    An existing key is kept, unless another authority has certified it. Replacing the authority is the remedy for a
    stolen key, and a node shows its new certificate to anyone, including the thief.
    """
    names = [_alternative_name(host) for host in dict.fromkeys(hosts)]
    issuer, issuer_key = _load_authority(Path(ca_directory))
    directory = _ensure_directory(directory)
    trusted = directory / "ca.crt"
    if exists(trusted) and issuer not in _load_certificates(trusted):
        raise NodeError(
            f"{trusted} belongs to another certificate authority; choose another directory, or append this "
            "authority's ca.crt to that file"
        )
    key_file = directory / f"{name}.key"
    is_new_key = not exists(key_file) or _has_other_issuer(directory / f"{name}.crt", issuer)
    key = ec.generate_private_key(ec.SECP256R1()) if is_new_key else _load_key(key_file)
    usages = [ExtendedKeyUsageOID.CLIENT_AUTH] + [ExtendedKeyUsageOID.SERVER_AUTH] * is_node
    subject = x509.Name([x509.NameAttribute(NameOID.COMMON_NAME, user or name)])
    builder = (
        _certificate_builder(subject, issuer.subject, key, days)
        .add_extension(x509.BasicConstraints(ca=False, path_length=None), critical=True)
        .add_extension(_key_usage(is_ca=False), critical=True)
        .add_extension(x509.ExtendedKeyUsage(usages), critical=False)
        .add_extension(_authority_key_identifier(issuer, issuer_key), critical=False)
    )
    if names:
        builder = builder.add_extension(x509.SubjectAlternativeName(names), critical=False)
    if is_new_key:  # The key comes first, so that an interrupted command can be repeated.
        _replace_key(key_file, key)
    _replace_certificate(directory / f"{name}.crt", builder.sign(issuer_key, hashes.SHA256()))
    if not exists(trusted):
        _write_new_file(trusted, issuer.public_bytes(Encoding.PEM))
    return is_new_key


def _has_other_issuer(file: Path, issuer: x509.Certificate) -> bool:
    """Return whether a certificate file exists and lacks the signature of `issuer`. Authorities can share a name."""
    try:
        _load_certificates(file)[0].verify_directly_issued_by(issuer)
    except NodeError, ValueError, TypeError, InvalidSignature, UnsupportedAlgorithm:
        return exists(file)
    return False


def _replace_key(path: Path, key: _Key) -> None:
    """Write a key with the owner and the permissions of the previous one, since the node may run as another user."""
    try:
        write_atomic(path.parent, path.name, _encode_key(key), like=path.stat() if exists(path) else None)
    except OSError as error:
        raise NodeError(f"cannot write {path}: {error.strerror}") from error


def _replace_certificate(path: Path, certificate: x509.Certificate) -> None:
    try:
        write_atomic(path.parent, path.name, certificate.public_bytes(Encoding.PEM), 0o644)
    except OSError as error:
        raise NodeError(f"cannot write {path}: {error.strerror}") from error


def _load_authority(directory: Path) -> tuple[x509.Certificate, _Key]:
    try:
        return x509.load_pem_x509_certificate((directory / "ca.crt").read_bytes()), _load_key(directory / "ca.key")
    except (OSError, ValueError, NodeError) as error:
        raise NodeError(f"cannot load a certificate authority from {directory}: {error}") from error


def _key_usage(is_ca: bool) -> x509.KeyUsage:
    """Return the key usage of an authority, which RFC 5280 requires, or that of a TLS 1.3 peer."""
    return x509.KeyUsage(
        digital_signature=not is_ca,
        content_commitment=False,
        key_encipherment=False,
        data_encipherment=False,
        key_agreement=False,
        key_cert_sign=is_ca,
        crl_sign=is_ca,
        encipher_only=False,
        decipher_only=False,
    )


def _authority_key_identifier(issuer: x509.Certificate, key: _Key) -> x509.AuthorityKeyIdentifier:
    """Return the issuer's own key identifier, which verifiers compare, or derive one if the issuer has none."""
    try:
        identifier = issuer.extensions.get_extension_for_class(x509.SubjectKeyIdentifier).value
    except x509.ExtensionNotFound:
        return x509.AuthorityKeyIdentifier.from_issuer_public_key(key.public_key())
    return x509.AuthorityKeyIdentifier.from_issuer_subject_key_identifier(identifier)


def _load_key(file: Path) -> _Key:
    try:
        key = serialization.load_pem_private_key(file.read_bytes(), None)
    except (OSError, TypeError, ValueError) as error:
        raise NodeError(f"cannot load the private key {file}: {error}") from error
    if not isinstance(key, _Key):
        raise NodeError(f"{file} is not an elliptic curve or RSA key; choose another directory")
    return key


def _certificate_builder(subject: x509.Name, issuer: x509.Name, key: _Key, days: int) -> x509.CertificateBuilder:
    return (
        x509.CertificateBuilder()
        .subject_name(subject)
        .issuer_name(issuer)
        .public_key(key.public_key())
        .serial_number(x509.random_serial_number())
        .not_valid_before(days_from_now(-1))
        .not_valid_after(days_from_now(days))
        .add_extension(x509.SubjectKeyIdentifier.from_public_key(key.public_key()), critical=False)
    )


def _encode_key(key: _Key) -> bytes:
    return key.private_bytes(Encoding.PEM, serialization.PrivateFormat.PKCS8, serialization.NoEncryption())


def _ensure_directory(directory: str | Path) -> Path:
    try:
        Path(directory).mkdir(mode=0o700, parents=True, exist_ok=True)
        exists(Path(directory, "ca.crt"))  # This fails if the directory cannot be entered.
    except OSError as error:
        raise NodeError(f"cannot create {directory}: {error.strerror}") from error
    return Path(directory)


def _write_new_file(path: Path, data: bytes) -> None:
    try:
        descriptor = os.open(path, os.O_WRONLY | os.O_CREAT | os.O_EXCL, 0o600)
        with os.fdopen(descriptor, "wb") as file:
            file.write(data)
    except FileExistsError:
        raise NodeError(f"{path} already exists and will not be overwritten") from None
    except OSError as error:
        raise NodeError(f"cannot write {path}: {error.strerror}") from error
