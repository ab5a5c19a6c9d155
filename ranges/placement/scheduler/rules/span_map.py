"""The placement rules that cover each key, and the policy that results from them (rule PL1)."""

from collections.abc import Iterable, Iterator

from sortedcontainers import SortedDict

from argosy.ranges.placement.protocol.rules import PlacementRule
from argosy.ranges.placement.scheduler.topology import DEFAULT_POLICY, Policy


def inherited_policy(rules: Iterable[PlacementRule]) -> Policy:
    """Return the policy that takes each setting from the first rule that has it."""
    policy = DEFAULT_POLICY
    for rule in rules:
        policy = Policy(
            replicas=policy.replicas or rule.replicas,
            required=policy.required or tuple(sorted(rule.required)),
            preferences=policy.preferences or rule.leader_preferences,
        )
    return policy


class RuleMap:
    """The rules by subject, and the *bounds* at which the set of covering rules changes."""

    def __init__(self) -> None:
        self.rules: dict[bytes, PlacementRule] = {}
        self._subjects: SortedDict[bytes, frozenset[bytes]] = SortedDict({b"": frozenset()})  # from each bound on

    def replace(self, subject: bytes, rule: PlacementRule | None) -> list[tuple[bytes, bytes]]:
        """Set or remove a rule, and return the spans in which a policy or a bound may have changed."""
        old = self.rules.pop(subject, None)
        before = set(old.spans if old else ())
        after = set(rule.spans if rule else ())
        for start, end in before ^ after:
            self._toggle(subject, start, end)
        if rule is not None:
            self.rules[subject] = rule
        has_same_settings = (
            old is not None and rule is not None and old.replace(name=rule.name, spans=rule.spans) == rule
        )
        return sorted(before ^ after if has_same_settings else before | after)

    def with_rule(self, subject: bytes, rule: PlacementRule | None) -> "RuleMap":
        """Return a copy in which a rule is set or removed."""
        result = RuleMap()
        result.rules = self.rules.copy()
        result._subjects = self._subjects.copy()
        result.replace(subject, rule)
        return result

    def _toggle(self, subject: bytes, start: bytes, end: bytes) -> None:
        subjects = self._subjects
        for bound in (start, end):
            subjects[bound] = self._subjects_at(bound)
        for bound in list(subjects.irange(start, end, inclusive=(True, False))):
            subjects[bound] ^= {subject}
        for bound in (start, end):
            covering = subjects.pop(bound)
            if covering != self._subjects_at(bound):
                subjects[bound] = covering

    def _subjects_at(self, key: bytes) -> frozenset[bytes]:
        subjects: frozenset[bytes] = self._subjects[next(self._subjects.irange(maximum=key, reverse=True))]
        return subjects

    def covering(self, key: bytes) -> list[PlacementRule]:
        """Return the rules that cover a key, the most specific first."""
        rules = [self.rules[subject] for subject in self._subjects_at(key)]
        return sorted(rules, key=lambda rule: (rule.priority, rule.subject), reverse=True)

    def is_bound(self, key: bytes) -> bool:
        """Return whether a range must start at this key."""
        return key in self._subjects

    def bounds_within(self, start: bytes, end: bytes) -> Iterator[bytes]:
        """Yield the keys at which a range with this span must split."""
        yield from self._subjects.irange(start, end, inclusive=(False, False))

    def policies(self, start: bytes, end: bytes) -> set[Policy]:
        """Return the policies of the keys in a span."""
        keys = {self._subjects[bound]: bound for bound in self.bounds_within(start, end)}
        return {inherited_policy(self.covering(key)) for key in (start, *keys.values())}

    def range_policy(self, start: bytes, end: bytes, voters: int) -> Policy:
        """Return the policy of a range. Until it has split, it needs the labels of all its parts (rule PL3)."""
        policies = self.policies(start, end)
        if len(policies) == 1:
            return policies.pop()
        counts = {each.replicas for each in policies}
        required = {label for each in policies for label in each.required}
        return Policy(counts.pop() if len(counts) == 1 else voters - 1 + voters % 2, tuple(sorted(required)))
