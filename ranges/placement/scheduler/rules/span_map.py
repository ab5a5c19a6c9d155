"""The placement rules that cover each key, and the policy that results from them (rule PL1)."""

from bisect import bisect_left, bisect_right
from collections.abc import Iterable
from functools import cache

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
        self._bounds = [b""]
        self._subjects: list[frozenset[bytes]] = [frozenset()]  # from each bound on

    def replace(self, subject: bytes, rule: PlacementRule | None) -> list[tuple[bytes, bytes]]:
        """Set or remove a rule, and return the spans in which a policy or a bound may have changed."""
        old = self.rules.pop(subject, None)
        before = old.spans if old else ()
        after = rule.spans if rule else ()
        kept = set(before).intersection(after)
        removed = [span for span in before if span not in kept]
        added = [span for span in after if span not in kept]
        self._toggle(
            subject, removed[::-1] + added
        )  # In this order, the lists shift none of the rule's changed bounds.
        if rule is not None:
            self.rules[subject] = rule
        has_same_settings = (
            old is not None and rule is not None and old.replace(name=rule.name, spans=rule.spans) == rule
        )
        return sorted([*removed, *(added if has_same_settings else after)])

    def with_rule(self, subject: bytes, rule: PlacementRule | None) -> "RuleMap":
        """Return a copy in which a rule is set or removed."""
        result = RuleMap()
        result.rules = self.rules.copy()
        result._bounds = self._bounds.copy()
        result._subjects = self._subjects.copy()
        result.replace(subject, rule)
        return result

    def _toggle(self, subject: bytes, spans: list[tuple[bytes, bytes]]) -> None:
        subjects = self._subjects
        toggled = cache(frozenset([subject]).symmetric_difference)  # Equal sets share their memory.
        for start, end in spans:
            first = self._add_bound(start)
            last = self._add_bound(end)
            subjects[first:last] = map(toggled, subjects[first:last])
            for position in (last, first):
                if subjects[position] == subjects[position - 1]:
                    del subjects[position], self._bounds[position]

    def _add_bound(self, key: bytes) -> int:
        position = bisect_right(self._bounds, key)
        if self._bounds[position - 1] == key:
            return position - 1
        self._bounds.insert(position, key)
        self._subjects.insert(position, self._subjects[position - 1])
        return position

    def _ordered(self, subjects: frozenset[bytes]) -> list[PlacementRule]:
        rules = [self.rules[subject] for subject in subjects]
        return sorted(rules, key=lambda rule: (rule.priority, rule.subject), reverse=True)

    def covering(self, key: bytes) -> list[PlacementRule]:
        """Return the rules that cover a key, the most specific first."""
        return self._ordered(self._subjects[bisect_right(self._bounds, key) - 1])

    def depth(self) -> int:
        """Return the largest number of rules that cover one key."""
        return max(map(len, self._subjects))

    def is_bound(self, key: bytes) -> bool:
        """Return whether a range must start at this key."""
        return self._bounds[bisect_right(self._bounds, key) - 1] == key

    def split_key(self, start: bytes, end: bytes) -> bytes | None:
        """Return the middle one of the bounds within a span, if any. Both sides can then split in parallel."""
        first = bisect_right(self._bounds, start)
        last = bisect_left(self._bounds, end)
        return self._bounds[(first + last) // 2] if first < last else None

    def policies(self, spans: Iterable[tuple[bytes, bytes]]) -> set[Policy]:
        """Return the policies of the keys in some spans."""
        found: set[frozenset[bytes]] = set()
        for start, end in spans:
            found.update(self._subjects[bisect_right(self._bounds, start) - 1 : bisect_left(self._bounds, end)])
        return {inherited_policy(self._ordered(subjects)) for subjects in found}

    def range_policy(self, start: bytes, end: bytes, voters: int) -> Policy:
        """Return the policy of a range. Until it has split, it needs the labels of all its parts (rule PL3)."""
        policies = self.policies([(start, end)])
        if len(policies) == 1:
            return policies.pop()
        counts = {each.replicas for each in policies}
        required = {label for each in policies for label in each.required}
        # An even number is rounded up, because the range may just have lost a damaged replica.
        return Policy(counts.pop() if len(counts) == 1 else voters | 1, tuple(sorted(required)))
