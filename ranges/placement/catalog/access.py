"""The part of the cluster catalog that stores the access rules."""

from argosy.node.protocol.messages import Done, Refused
from argosy.node.protocol.state_machine import Answer, ApplyResult, Wait
from argosy.ranges.placement.metadata.format import CatalogStorage
from argosy.ranges.placement.protocol.access import (
    RULES_WAIT_SECONDS,
    AccessRules,
    AccessRulesChanged,
    GetAccessRules,
    SetAccessRules,
    User,
)

CHANGED_TOKEN = ("access rules",)


class AccessCatalog:
    """The access rules, which mirror their stored row."""

    def __init__(self, storage: CatalogStorage) -> None:
        self._storage = storage
        self.rules = storage.access_rules()

    def read(self, query: GetAccessRules, arrived_at: float, now: float) -> Answer | Wait:
        """Return the rules, or wait for a change if the sender has them already."""
        if query.known_version != self.rules.version:
            return Answer(self.rules)
        remaining = arrived_at + RULES_WAIT_SECONDS - now
        return Wait(CHANGED_TOKEN, None, remaining) if remaining > 0 else Answer(Done())

    def apply(self, command: SetAccessRules) -> ApplyResult:
        """Store the next version of the rules. A repeated command succeeds without a change."""
        old, new = self.rules, command.rules
        if old.is_extended and not new.is_extended:
            new = _with_extensions(new, old)
        new = new.replace(max_age=new.max_age or old.max_age, checked_at=new.checked_at or old.checked_at)
        if new == old:
            return ApplyResult(AccessRulesChanged(()))
        if new.version != old.version + 1:
            return ApplyResult(Refused("the users were changed at the same time; try again", retryable=True))
        self.rules = new
        self._storage.put_access_rules(new)
        return ApplyResult(AccessRulesChanged(describe_changes(old, new)), wake_tokens=(CHANGED_TOKEN,))


def _with_extensions(new: AccessRules, old: AccessRules) -> AccessRules:
    """Restore the fields that an old log entry leaves out."""
    roles = {(user.name, user.number): user.sql for user in old.users}
    users = [user.replace(sql=roles.get((user.name, user.number))) for user in new.users]
    if not any(user.is_admin and user.can_login for user in users):  # Its client could not see NOLOGIN.
        users = [
            each.replace(sql=each.sql.replace(can_login=True)) if each.is_admin and each.sql else each for each in users
        ]
    return new.replace(users=tuple(users), revoked_keys=old.revoked_keys, is_extended=True)


def describe_changes(old: AccessRules, new: AccessRules) -> tuple[str, ...]:
    """Return a phrase for each difference between two versions of the rules."""
    changes = []
    if new.enabled != old.enabled:
        changes.append(f"{'enabled' if new.enabled else 'disabled'} access control")
    if new.checked_at != old.checked_at:
        changes.append(f"turned --gateway-only {'on' if new.checked_at == 'gateways' else 'off'}")
    if new.valid_seconds != old.valid_seconds:
        changes.append(f"set the maximum age of the rules to {new.valid_seconds:g} s")
    for key_id in sorted(set(old.revoked_keys) ^ set(new.revoked_keys)):
        changes.append(f"{'revoked' if key_id in new.revoked_keys else 'reinstated'} the key {key_id}")
    previous = {user.name: user for user in old.users}
    for user in new.users:
        before = previous.pop(user.name, None)
        if before is None:
            changes.append(f"added user {user.name}")
        if before != user:
            changes += _user_changes(before or User(user.name, user.number), user)
    return (*changes, *[f"removed user {name}" for name in previous])


def _user_changes(old: User, new: User) -> list[str]:
    changes = [f"granted {grant} to {new.name}" for grant in new.grants if grant not in old.grants]
    changes += [f"revoked {grant} from {new.name}" for grant in old.grants if grant not in new.grants]
    if new.sql != old.sql:
        changes.append(f"changed the SQL role of {new.name}")
    if new.verifier != old.verifier:
        changes.append(f"{'set' if new.verifier else 'removed'} the password of {new.name}")
    return changes
