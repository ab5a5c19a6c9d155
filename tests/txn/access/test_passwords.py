"""SCRAM-SHA-256 verifiers, against the examples in their standards."""

import hmac
from base64 import b64decode, b64encode

import pytest

from argosy.ranges.placement.protocol.access import User
from argosy.txn.access.passwords import derive_verifier, parse_verifier

SALT = "W22ZaJ0SNY7soEsUEjb6gQ=="
NONCE = "rOprNGfwEbeRWgbNEkqO%hvYDpWUa2RaTCAfuxFIlj)hNlF$k0"


def test_stored_verifier_serves_the_exchange_in_rfc_7677():
    text = derive_verifier(b"pencil", b64decode(SALT)).to_text()
    assert text.startswith(f"SCRAM-SHA-256$4096:{SALT}$")
    User("user", 1, (), text).check()
    verifier = parse_verifier(text)
    exchange = f"n=user,r=rOprNGfwEbeRWgbNEkqO,r={NONCE},s={SALT},i=4096,c=biws,r={NONCE}".encode()
    signature = hmac.digest(verifier.server_key, exchange, "sha256")
    assert b64encode(signature) == b"6rriTRBi23WpRR/wtup+mMhUZUn/dB5nLTJRsjl95G4="
    assert verifier.accepts(b"pencil") and not verifier.accepts(b"Pencil")


@pytest.mark.parametrize(
    ("stored", "typed", "accepted"),
    [("IX", "I\u00adX", True), ("IX", "\u2168", True), ("a b", "a\u00a0b", True), ("IX\x07", "\u2168\x07", False)],
)
def test_passwords_are_normalized_unless_saslprep_rejects_them(stored, typed, accepted):
    assert derive_verifier(stored.encode(), b"salt", 1).accepts(typed.encode()) == accepted


def test_password_cannot_be_stored_as_a_verifier():
    with pytest.raises(ValueError, match="invalid verifier"):
        User("user", 1, (), "pencil").check()
