"""The startup of a connection: TLS, the startup packet, and the proof of the password."""

import hashlib
import hmac
import os
import re
from base64 import b64decode, b64encode
from collections.abc import Collection
from dataclasses import dataclass
from typing import Final

from argosy.gateway.access.logins import Logins, LoginThrottled
from argosy.gateway.base.certificate import ServerCertificate
from argosy.gateway.base.channel import Channel, Disconnected
from argosy.gateway.postgres import backend_messages as out
from argosy.gateway.postgres import frontend_messages as frontend
from argosy.gateway.postgres.framing import HEADER, TERMINATE
from argosy.node.base.permissions import NAMELESS, is_user_name
from argosy.node.transport.tls import TlsPipe
from argosy.ranges.placement.protocol.access import AccessRules, User
from argosy.sql.base.errors import SqlError
from argosy.txn.access.passwords import Verifier
from argosy.txn.protocol.errors import Unavailable

ALPN_PROTOCOL: Final = "postgresql"
PACKET_BYTES_MAX: Final = 10_000  # for each message before the login is complete
NAME_CHARS_MAX: Final = 63
NONCE_BYTES: Final = 18
_TLS_HANDSHAKE: Final = 0x16  # the first byte of a client that starts TLS without asking
_PASSWORD_MESSAGE: Final = ord("p")

MECHANISM: Final = b"SCRAM-SHA-256"
BOUND_MECHANISM: Final = b"SCRAM-SHA-256-PLUS"
_BINDING: Final = b"p=tls-server-end-point"
_CLIENT_FIRST: Final = re.compile(rb"((n|y|p=[^,]+),,)(n=[^,]*,r=([!-+\--~]+)(?:,.*)?)", re.DOTALL)
_CLIENT_FINAL: Final = re.compile(rb"(c=([^,]*),r=([^,]*)(?:,.*)?),p=([A-Za-z0-9+/]{43}=)", re.DOTALL)


@dataclass(frozen=True, slots=True)
class CancelRequest:
    """A request to cancel the statement of the connection that was given this key."""

    key: bytes


@dataclass(frozen=True, slots=True)
class Client:
    """A client that has logged in. `user` is None if no user has its name. `unread` is its further input."""

    name: str
    user: User | None
    has_password: bool
    database: str
    options: dict[str, str]
    unread: bytes

    def is_admitted_by(self, rules: AccessRules) -> bool:
        """Return whether the login still holds. A user that was removed and added again has another number."""
        if rules.enabled and not self.has_password:
            return False
        if self.user is None:
            return True
        user = rules.find(self.name)
        return user is not None and user.number == self.user.number and user.can_login


class Login:
    """The startup of one connection. A listener that `is_public` requires TLS and a password."""

    def __init__(
        self,
        channel: Channel,
        logins: Logins,
        certificate: ServerCertificate | None,
        is_public: bool,
        allowed_accounts: Collection[int],
    ) -> None:
        self._channel, self._logins, self._certificate, self._is_public = channel, logins, certificate, is_public
        self._allowed_accounts = allowed_accounts
        self._unread = self._end_point = b""

    async def run(self) -> Client | CancelRequest:
        """Return the client or its cancel request. Raises Disconnected, or the SqlError with which to refuse it."""
        version, body = await self._negotiate_encryption()
        if version == frontend.CANCEL_REQUEST:
            return CancelRequest(body)
        options = self._startup_options(version, body)
        name = options.pop("user", "")[:NAME_CHARS_MAX]
        database = options.pop("database", "")[:NAME_CHARS_MAX] or name
        if not name:
            raise SqlError("28000", "no PostgreSQL user name specified in startup packet")
        if options.pop("replication", "off").lower() not in ("off", "false", "no", "0"):
            raise SqlError("0A000", "replication connections are not supported", hint="use `argosy backup` for a copy")
        if self._is_public and self._channel.tls is None:
            hint = "connect with sslmode=verify-full and the cluster's ca.crt as sslrootcert, or with sslmode=require"
            raise SqlError("28000", "this server requires TLS, because other machines can reach it", hint=hint)
        rules = await self._rules(name)
        user, needs_password = rules.find(name), self._needs_password(name, rules)
        if needs_password:
            await self._authenticate(name, rules)
        elif refusal := self._channel.account_refusal(self._allowed_accounts):
            raise SqlError("28000", refusal)
        if user is not None and not user.can_login:
            self._logins.audit.refused(name, f"a login from {self._channel.host} is for a role with NOLOGIN")
            raise SqlError("28000", f'role "{name}" is not permitted to log in')
        return Client(name, user, needs_password, database, options, self._unread)

    def _startup_options(self, version: int, body: bytes) -> dict[str, str]:
        """Return the options of a startup packet, and decline a newer minor version and all protocol extensions."""
        if version >> 16 != 3:
            message = f"unsupported frontend protocol {version >> 16}.{version & 0xFFFF}: server supports 3.0"
            raise SqlError("0A000", message)
        options = frontend.read_startup(body)
        extensions = [name for name in options if name.startswith("_pq_.")]
        if extensions or version != frontend.PROTOCOL_3_0:
            self._channel.write(out.negotiate_protocol_version(extensions))
        return {name: value for name, value in options.items() if not name.startswith("_pq_.")}

    async def _negotiate_encryption(self) -> tuple[int, bytes]:
        """Return the code and the body of the first packet that does not ask for encryption."""
        channel, requests = self._channel, {frontend.SSL_REQUEST, frontend.GSSENC_REQUEST}
        self._unread = await channel.receive()
        is_direct = self._unread[0] == _TLS_HANDSHAKE
        if is_direct:
            if not self._start_tls():
                raise Disconnected
            self._unread = channel.decrypt(self._unread)
        while True:
            length = int.from_bytes(await self._read(4))
            if not 8 <= length <= PACKET_BYTES_MAX:
                raise SqlError(
                    "08P01", "invalid length of startup packet", hint="this port speaks PostgreSQL's protocol"
                )
            packet = await self._read(length - 4)
            code = int.from_bytes(packet[:4])
            # Without this check, a client of another protocol could be led here by the same certificate.
            if is_direct and channel.tls is not None and channel.tls.application_protocol() != ALPN_PROTOCOL:
                raise SqlError("08P01", f'direct TLS requires the ALPN protocol "{ALPN_PROTOCOL}"')
            if code not in requests or channel.tls is not None:
                return code, packet[4:]
            requests.remove(code)
            if self._unread:  # Anyone on the path could have added this, and it would count as encrypted.
                raise SqlError("08P01", "received unencrypted data after an encryption request")
            accepts = code == frontend.SSL_REQUEST and self._certificate is not None
            channel.write(b"S" if accepts else b"N")
            if accepts:
                self._start_tls()

    def _start_tls(self) -> bool:
        if self._certificate is not None:
            self._channel.tls = TlsPipe(self._certificate.context(), server_side=True)
            self._end_point = self._certificate.end_point
        return self._certificate is not None

    def _needs_password(self, name: str, rules: AccessRules) -> bool:
        user = rules.find(name)
        return rules.enabled or self._is_public or (user is not None and bool(user.verifier))

    async def _rules(self, name: str) -> AccessRules:
        """Return the rules for a login. One that follows its CREATE USER at once must not pass as anonymous."""
        try:
            rules = await self._logins.rules()
            return rules if self._needs_password(name, rules) else await self._logins.newest_rules()
        except Unavailable as error:
            raise SqlError("57P03", str(error)) from None

    async def _authenticate(self, claimed: str, rules: AccessRules) -> None:
        """Make the client prove its user's password. An unknown user gets the same exchange, and fails."""
        logins, channel = self._logins, self._channel
        name = claimed if is_user_name(claimed) else NAMELESS
        exchange = ScramExchange(logins.verifier(rules, name), os.urandom(NONCE_BYTES), self._end_point)
        channel.write(out.authentication(out.SASL, b"\0".join(exchange.mechanisms) + b"\0\0"))
        challenge = exchange.challenge(*frontend.read_sasl_initial(await self._read_password_message()))
        channel.write(out.authentication(out.SASL_CONTINUE, challenge))
        proof = await self._read_password_message()
        try:  # Nothing waits between this check and the count of a failure, so parallel guesses cannot outrun it.
            logins.require_unthrottled(name, channel.host)
        except LoginThrottled as error:
            raise SqlError("28000", str(error)) from None
        signature = exchange.verify(proof)
        if signature is None or rules.find(name) is None:
            logins.record_failure(name, channel.host)
            hint = "`argosy auth user add NAME --role write --sql --password` adds a user"
            raise SqlError("28P01", f'password authentication failed for user "{claimed}"', hint=hint)
        channel.write(out.authentication(out.SASL_FINAL, signature))

    async def _read_password_message(self) -> bytes:
        kind, length = HEADER.unpack(await self._read(HEADER.size))
        if kind == TERMINATE:
            raise Disconnected
        if kind != _PASSWORD_MESSAGE or not 4 <= length <= PACKET_BYTES_MAX:
            raise SqlError("08P01", f"expected a SASL response of at most {PACKET_BYTES_MAX:,} bytes")
        return await self._read(length - 4)

    async def _read(self, count: int) -> bytes:
        while len(self._unread) < count:
            self._unread += await self._channel.receive()
        data, self._unread = self._unread[:count], self._unread[count:]
        return data


def _malformed_scram(problem: str) -> SqlError:
    return SqlError("08P01", f"malformed SCRAM message: {problem}")


class ScramExchange:
    """The server's side of SCRAM-SHA-256 (RFC 5802 and RFC 7677), with `tls-server-end-point` channel binding.

    As in PostgreSQL, the user is the one of the startup packet, and the name inside the exchange is ignored.
    `nonce` must be random. `end_point` identifies the TLS certificate, and is empty without one.
    """

    def __init__(self, verifier: Verifier, nonce: bytes, end_point: bytes) -> None:
        self.mechanisms = (BOUND_MECHANISM, MECHANISM) if end_point else (MECHANISM,)
        self._verifier, self._nonce, self._end_point = verifier, b64encode(nonce), end_point
        self._binding = self._transcript = b""

    def challenge(self, mechanism: bytes, client_first: bytes) -> bytes:
        """Return the server's first message. Raises 08P01."""
        match = _CLIENT_FIRST.fullmatch(client_first)
        if mechanism not in self.mechanisms or match is None:
            raise _malformed_scram("the mechanism or the first message is invalid")
        header, flag, bare, client_nonce = match.groups()
        # With `y`, the client could bind but saw no offer. If there was one, it was removed in transit.
        allowed = (_BINDING,) if mechanism == BOUND_MECHANISM else (b"n",) if self._end_point else (b"n", b"y")
        if flag not in allowed:
            raise _malformed_scram("the channel binding does not match the server's offer")
        self._binding = b64encode(header + (self._end_point if flag == _BINDING else b""))
        self._nonce = client_nonce + self._nonce
        server_first = b"r=%b,s=%b,i=%d" % (self._nonce, b64encode(self._verifier.salt), self._verifier.iterations)
        self._transcript = bare + b"," + server_first
        return server_first

    def verify(self, client_final: bytes) -> bytes | None:
        """Return the server's last message, or None if the password is wrong. Raises 08P01."""
        match = _CLIENT_FINAL.fullmatch(client_final)
        if match is None:
            raise _malformed_scram("the last message is invalid")
        without_proof, binding, nonce, proof = match.groups()
        if binding != self._binding or nonce != self._nonce:
            raise _malformed_scram("the channel binding or the nonce does not match")
        verifier, transcript = self._verifier, self._transcript + b"," + without_proof
        signature = hmac.digest(verifier.stored_key, transcript, "sha256")
        client_key = bytes(one ^ other for one, other in zip(b64decode(proof), signature, strict=True))
        if not hmac.compare_digest(hashlib.sha256(client_key).digest(), verifier.stored_key):
            return None
        return b"v=" + b64encode(hmac.digest(verifier.server_key, transcript, "sha256"))
