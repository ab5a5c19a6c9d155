"""The encryption of a backup with AES-256-GCM, under a key that comes from a passphrase."""

import os
from functools import cache
from typing import Final

from cryptography.exceptions import InvalidTag
from cryptography.hazmat.primitives.ciphers.aead import AESGCM
from cryptography.hazmat.primitives.hashes import SHA256
from cryptography.hazmat.primitives.kdf.hkdf import HKDFExpand
from cryptography.hazmat.primitives.kdf.scrypt import Scrypt

from argosy.node.base.errors import Malformed
from argosy.txn.protocol.errors import BadInput, BadType

PASSPHRASE_BYTES_MIN: Final = 12
PASSPHRASE_BYTES_MAX: Final = 4_096
SALT_BYTES: Final = 16
_KEY_BYTES: Final = 32
_NONCE_BYTES: Final = 12
OVERHEAD_BYTES: Final = _NONCE_BYTES + 16


def read_passphrase(path: str) -> bytes:
    """Return the content of a file without the line break at its end. Raises `OSError`."""
    with open(path, "rb") as stream:
        return stream.read(PASSPHRASE_BYTES_MAX + 3).rstrip(b"\r\n")


class Cipher:
    """The key of one backup. A `context` is authenticated with the data, and is not stored."""

    def __init__(self, key: bytes) -> None:
        self._aes = AESGCM(key)

    def seal(self, data: bytes, context: bytes) -> bytes:
        """Encrypt data under a random nonce."""
        nonce = os.urandom(_NONCE_BYTES)
        return nonce + self._aes.encrypt(nonce, data, context)

    def unseal(self, sealed: bytes, context: bytes) -> bytes:
        """Decrypt the result of `seal`. Raises Malformed if the key, the data or the context differs."""
        try:
            return self._aes.decrypt(sealed[:_NONCE_BYTES], sealed[_NONCE_BYTES:], context)
        except InvalidTag, ValueError:
            raise Malformed("it fails authentication") from None


class Passphrase:
    """The secret of encrypted backups. Those of one chain share a salt, so the costly derivation runs once."""

    def __init__(self, text: object) -> None:
        if not isinstance(text, (str, bytes)):
            raise BadType(f"a passphrase must be str or bytes, not {type(text).__name__}")
        secret = text.encode(errors="surrogatepass") if isinstance(text, str) else text
        if not PASSPHRASE_BYTES_MIN <= len(secret) <= PASSPHRASE_BYTES_MAX:
            raise BadInput(f"a passphrase must have {PASSPHRASE_BYTES_MIN} to {PASSPHRASE_BYTES_MAX:,} bytes")
        self._stretch = cache(lambda salt: Scrypt(salt, _KEY_BYTES, n=1 << 15, r=8, p=3).derive(secret))

    def cipher(self, salt: bytes, backup_id: str) -> Cipher:
        """Return the key of one backup."""
        return Cipher(HKDFExpand(SHA256(), _KEY_BYTES, backup_id.encode()).derive(self._stretch(salt)))
