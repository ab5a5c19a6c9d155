"""The users of calls: client certificates, passwords, and the tokens that Authenticate gives for a password.

A token is a SCRAM proof (RFC 5802) for its user, its expiry and the cluster. Any gateway can check it with the user's
verifier, so gateways share no state, and a new password ends it. The verifier alone, as in a backup, cannot make one.
"""

import hashlib
import hmac
from dataclasses import dataclass
from typing import Final

import trio

from argosy.gateway.access.logins import Logins, LoginThrottled
from argosy.gateway.access.session import UserSession
from argosy.gateway.base.context import Gateway
from argosy.gateway.rpc.calls import Call
from argosy.gateway.rpc.status import Code, RpcError
from argosy.node.base.clock import wall_time
from argosy.node.base.coroutine import Coro
from argosy.node.base.permissions import NODE_CERTIFICATE
from argosy.ranges.placement.protocol.access import AccessRules, User
from argosy.txn.access.acting import act_as
from argosy.txn.access.passwords import derive_keys, parse_verifier
from argosy.txn.etcd.errors import NotPermitted
from argosy.txn.etcd.store import EtcdStore
from argosy.txn.protocol.errors import PermissionDenied

TOKEN_SECONDS: Final = 24 * 3600
# A gateway accepts an expired token until it has been unused for this long. Some clients never ask for a second one.
TOKEN_IDLE_SECONDS: Final = 300
KNOWN_TOKENS_MAX: Final = 10_000
NO_CERTIFICATE_TEXT: Final = (
    "argosy: this cluster uses TLS without access control, so a client needs a certificate; "
    "create one with `argosy cert client`"
)


@dataclass(frozen=True, slots=True)
class Account:
    """The store of one user. `user` is empty for a client that needs no role."""

    user: str
    store: EtcdStore

    def limit[T](self, coroutine: Coro[T]) -> Coro[T]:
        """Return the coroutine with the user's rights. Every coroutine of `store` must pass through this."""
        return act_as(self.user, coroutine) if self.user else coroutine


def _mask(user: User, cluster: bytes, expires: str, key: bytes) -> bytes:
    """Turn a client key into the proof for this expiry, or the proof back into the key."""
    message = b"etcd token %b %d %b" % (cluster, user.number, expires.encode())
    signature = hmac.digest(parse_verifier(user.verifier).stored_key, message, "sha256")
    return bytes(one ^ other for one, other in zip(key, signature, strict=True))


def make_token(user: User, client_key: bytes, cluster: bytes, expires: int) -> str:
    """Return a token that expires at a Unix time."""
    return f"{user.name}:{expires}:{_mask(user, cluster, str(expires), client_key).hex()}"


def read_token(token: bytes, rules: AccessRules, cluster: bytes) -> tuple[User, int] | None:
    """Return the user and the expiry of a genuine token, and otherwise None."""
    try:
        name, expires, proof = token.decode("ascii").split(":")
        user = rules.find(name)
        if user is None or not user.verifier:
            return None
        stored_key = hashlib.sha256(_mask(user, cluster, expires, bytes.fromhex(proof))).digest()
        is_genuine = hmac.compare_digest(stored_key, parse_verifier(user.verifier).stored_key)
        return (user, int(expires)) if is_genuine else None
    except ValueError:
        return None


@dataclass(slots=True)
class _KnownToken:
    rules: AccessRules  # the access rules of the last check
    user: User
    valid_until: float


class Accounts:
    """The accounts of one gateway."""

    def __init__(self, gateway: Gateway) -> None:
        self.logins = Logins(gateway)
        self.unlimited = Account("", EtcdStore(gateway.database))
        self._gateway = gateway
        self._by_user: dict[tuple[str, int], Account] = {}
        self._tokens: dict[bytes, _KnownToken] = {}

    def identify(self, call: Call, rules: AccessRules, ignore_expiry: bool = False) -> Account:
        """Return the account of a call. A token takes precedence over a certificate. Raises RpcError, NotPermitted."""
        certificate = call.peer.certificate
        if call.peer.key_id in rules.revoked_keys and certificate != NODE_CERTIFICATE:
            raise RpcError(Code.UNAUTHENTICATED, "argosy: the client certificate was revoked")
        if not rules.enabled:
            if certificate is None and self._gateway.config.tls_dir is not None:
                raise RpcError(Code.UNAUTHENTICATED, NO_CERTIFICATE_TEXT)
            if call.peer.account_refusal:
                raise RpcError(Code.UNAUTHENTICATED, f"argosy: {call.peer.account_refusal}")
            return self.unlimited
        headers = call.exchange.headers
        token = headers.get(b"token") or headers.get(b"authorization") or headers.get(b"grpc-metadata-token")
        if token:
            return self._account(self._token_user(token.removeprefix(b"Bearer "), rules, ignore_expiry), rules)
        if certificate is None:
            raise RpcError(Code.INVALID_ARGUMENT, "etcdserver: user name is empty")
        if certificate == NODE_CERTIFICATE:
            return self.unlimited
        if (user := rules.find(certificate)) is None or not user.can_login:
            self.logins.audit.refused(certificate, f"user {certificate} does not exist")
            raise NotPermitted
        return self._account(user, rules)

    def _token_user(self, token: bytes, rules: AccessRules, ignore_expiry: bool) -> User:
        known, now = self._tokens.pop(token, None), wall_time()
        if known is None or known.rules is not rules:
            found = read_token(token, rules, self._gateway.database.router.cluster)
            known = found and _KnownToken(rules, found[0], found[1] if known is None else known.valid_until)
        if known is None or (now > known.valid_until and not ignore_expiry):
            raise RpcError(Code.UNAUTHENTICATED, "etcdserver: invalid auth token")
        known.valid_until = max(known.valid_until, now + TOKEN_IDLE_SECONDS)
        self._tokens[token] = known
        if len(self._tokens) > KNOWN_TOKENS_MAX:
            del self._tokens[next(iter(self._tokens))]
        return known.user

    def _account(self, user: User, rules: AccessRules) -> Account:
        key = user.name, user.number
        if key not in self._by_user:
            current = {(each.name, each.number) for each in rules.users}
            self._by_user = {other: account for other, account in self._by_user.items() if other in current}
            self._by_user[key] = Account(user.name, EtcdStore(UserSession(self._gateway, user.name).database))
        return self._by_user[key]

    async def authenticate(self, name: str, password: bytes, host: str) -> str:
        """Return a token for a password. Raises RpcError or Unavailable."""
        if not (await self.logins.rules()).enabled:
            raise RpcError(Code.FAILED_PRECONDITION, "etcdserver: authentication is not enabled")
        try:
            user = await self.logins.log_in(name, password, host)
        except LoginThrottled as error:
            raise RpcError(Code.RESOURCE_EXHAUSTED, f"argosy: {error}") from error
        except PermissionDenied as error:
            text = "etcdserver: authentication failed, invalid user ID or password"
            raise RpcError(Code.INVALID_ARGUMENT, text) from error
        verifier = parse_verifier(user.verifier)
        key, _ = await trio.to_thread.run_sync(derive_keys, password, verifier.salt, verifier.iterations)
        return make_token(user, key, self._gateway.database.router.cluster, int(wall_time()) + TOKEN_SECONDS)
