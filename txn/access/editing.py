"""Reading and changing the access rules. An edit is a function from rules to rules, which may raise BadInput."""

from collections.abc import Callable
from typing import Final

from argosy.node.base.coroutine import Coro, Sleep
from argosy.node.protocol.messages import Refused
from argosy.ranges.placement.protocol.access import (
    USER_NUMBER_MAX,
    AccessRules,
    AccessRulesChanged,
    GetAccessRules,
    Grant,
    SetAccessRules,
    User,
)
from argosy.ranges.routing.router import Router, SendResult
from argosy.txn.protocol.errors import QUORUM_HINT, BadInput, OutcomeUnknown, RequestRejected, Unavailable

RETRY_SECONDS: Final = 0.02
UNCONFIRMED_MESSAGE: Final = "the change was not confirmed; check with `argosy auth status` whether it was made"
Edit = Callable[[AccessRules], AccessRules]


def read_rules(router: Router, timeout: float) -> Coro[AccessRules]:
    """Return the current rules. Raises PermissionDenied or Unavailable."""
    reply = yield from router.call_pd(GetAccessRules(), timeout)
    if not isinstance(reply, AccessRules):
        raise Unavailable(f"the placement driver did not return the users in time; {QUORUM_HINT}")
    return reply


def change_rules(router: Router, edit: Edit, timeout: float) -> Coro[AccessRules]:
    """Apply an edit to the current rules and return the result. After a concurrent change, it is applied afresh.

    Raises BadInput, PermissionDenied, Unavailable or OutcomeUnknown.
    """
    deadline = router.now() + timeout
    while True:
        current = yield from read_rules(router, deadline - router.now())
        rules = edit(current).marked().replace(version=current.version)
        if rules == current:
            return current
        rules = rules.replace(version=current.version + 1)
        try:
            rules.check()
        except ValueError as error:
            raise BadInput(str(error)) from None
        if (yield from _store(router, rules, deadline - router.now())):
            return rules
        yield Sleep(RETRY_SECONDS * (0.5 + router.rng()))


def _store(router: Router, rules: AccessRules, timeout: float) -> Coro[bool]:
    """Store the next version of the rules. Returns False if another change certainly took that version.

    A refusal speaks only for the last attempt. An earlier one without a reply may have succeeded, and applying the edit
    again would then undo the changes that followed it.
    """
    attempts = SendResult()
    try:
        reply = yield from router.call_pd(SetAccessRules(rules), timeout, attempts)
    except RequestRejected as error:
        if attempts.ambiguous:
            raise OutcomeUnknown(UNCONFIRMED_MESSAGE) from error
        raise
    if isinstance(reply, AccessRulesChanged):
        return True
    if attempts.ambiguous or not isinstance(reply, Refused):
        raise OutcomeUnknown(UNCONFIRMED_MESSAGE)
    return False


def add_user(name: str, grants: tuple[Grant, ...], verifier: str, rules: AccessRules) -> AccessRules:
    """Add a user. It gets an unused number, so it does not inherit the leases of a removed one."""
    if rules.find(name) is not None:
        raise BadInput(f"user {name} already exists; change it with `argosy auth grant` or `argosy auth user password`")
    taken, number = {user.number for user in rules.users}, rules.last_number % USER_NUMBER_MAX + 1
    while number in taken:
        number = number % USER_NUMBER_MAX + 1
    return with_user(rules, User(name, number, grants, verifier)).replace(last_number=number)


def remove_user(name: str, rules: AccessRules) -> AccessRules:
    """Remove a user."""
    removed = _existing(rules, name)
    return rules.replace(users=tuple([user for user in rules.users if user is not removed]))


def set_verifier(name: str, verifier: str, rules: AccessRules) -> AccessRules:
    """Replace a user's password verifier. An empty one removes the password."""
    return with_user(rules, _existing(rules, name).replace(verifier=verifier))


def grant_roles(name: str, grants: tuple[Grant, ...], rules: AccessRules) -> AccessRules:
    """Give roles to a user, unless it has them."""
    user = _existing(rules, name)
    return with_user(rules, user.replace(grants=tuple(dict.fromkeys((*user.grants, *grants)))))


def revoke_roles(name: str, grants: tuple[Grant, ...], rules: AccessRules) -> AccessRules:
    """Take roles from a user. Each must be given exactly as it was granted, so that a typo cannot go unnoticed."""
    user = _existing(rules, name)
    for grant in grants:
        if grant not in user.grants:
            roles = ", ".join([str(each) for each in user.grants]) or "none"
            raise BadInput(f"user {name} does not have the role {grant}; its roles are: {roles}")
    return with_user(rules, user.replace(grants=tuple([each for each in user.grants if each not in grants])))


def set_enabled(enabled: bool, rules: AccessRules) -> AccessRules:
    """Turn enforcement on or off. The users are kept."""
    if enabled and not any(user.is_admin for user in rules.users):
        raise BadInput("access control needs an admin; add one first with `argosy auth user add NAME --role admin`")
    return rules.replace(enabled=enabled)


def set_gateway_only(is_gateway_only: bool, rules: AccessRules) -> AccessRules:
    """Let nodes serve without TLS while access control is on, or take that back."""
    if is_gateway_only:
        return rules.replace(checked_at="gateways")
    return rules.replace(checked_at="nodes") if rules.checked_at else rules


def set_max_age(seconds: int, rules: AccessRules) -> AccessRules:
    """Set for how long a node may decide by rules that it cannot confirm."""
    return rules.replace(max_age=seconds)


def set_revoked(key_id: str, is_revoked: bool, rules: AccessRules) -> AccessRules:
    """Refuse the client certificates that have a key, or accept them again."""
    if not is_revoked and key_id not in rules.revoked_keys:
        raise BadInput(f"the key {key_id} is not revoked; `argosy auth status` lists those that are")
    others = set(rules.revoked_keys) - {key_id}
    return rules.replace(revoked_keys=tuple(sorted(others | {key_id} if is_revoked else others)))


def _existing(rules: AccessRules, name: str) -> User:
    user = rules.find(name)
    if user is None:
        raise BadInput(f"there is no user {name}; `argosy auth status` lists the users")
    return user


def with_user(rules: AccessRules, user: User) -> AccessRules:
    """Add a user, or replace the one of the same name."""
    users = {each.name: each for each in (*rules.users, user)}
    return rules.replace(users=tuple([users[name] for name in sorted(users)]))
