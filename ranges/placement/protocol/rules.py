"""Placement rules, which say where the data of some spans lives, and the requests that plan, change and list them."""

from itertools import pairwise
from typing import ClassVar

from argosy.node.base.codec import Message, UInt
from argosy.node.base.permissions import Permission
from argosy.node.protocol.tags import Tag
from argosy.ranges.base.keys import MAX_KEY, MIN_KEY, is_valid_key
from argosy.ranges.base.locality import Locality
from argosy.ranges.placement.protocol.config import RULE_NAME_MAX, RULE_SPAN_BYTES_MAX, RULE_SPANS_MAX
from argosy.ranges.placement.protocol.messages import ClusterSettings, SetLeaderPreferences
from argosy.ranges.placement.protocol.requests import PdService, RuleCommand, require, require_labels

Labels = tuple[tuple[str, str], ...]
Spans = tuple[tuple[bytes, bytes], ...]


def format_labels(labels: Labels) -> str:
    """Format labels like `region=east,disk=large`."""
    return ",".join(f"{name}={value}" for name, value in labels)


class PlacementRule(Message, frozen=True, tag=Tag.PLACEMENT_RULE):
    """The placement of the keys in `spans`. `subject` is the rule's opaque identity, and `name` is for display.

    Of the rules that cover a key, the one with the highest `priority` wins. A setting that is 0 or empty comes from the
    next of them, and at last from the cluster's settings. A node must have all `required` labels to get a replica.
    """

    subject: bytes
    name: str
    spans: Spans = ()
    priority: UInt = 0
    replicas: UInt = 0
    required: Labels = ()
    leader_preferences: tuple[Locality, ...] = ()

    def check(self) -> None:
        """Raise ValueError if a field is invalid or exceeds its limit."""
        for text in (self.subject, self.name):
            require(0 < len(text) <= RULE_NAME_MAX, f"a rule's name must have 1 to {RULE_NAME_MAX} characters")
        bounds = [bound for span in self.spans for bound in span]
        require(
            len(self.spans) <= RULE_SPANS_MAX and sum(map(len, bounds)) <= RULE_SPAN_BYTES_MAX,
            f"a rule can have at most {RULE_SPANS_MAX} spans, with bounds of {RULE_SPAN_BYTES_MAX} bytes in all",
        )
        require(
            all(is_valid_key(each) and MIN_KEY <= each <= MAX_KEY for each in bounds),
            "a rule's bounds must be valid keys",
        )
        require(
            all(start < end for start, end in self.spans) and all(one <= other for one, other in pairwise(bounds)),
            "a rule's spans must be in order, and must neither be empty nor overlap",
        )
        if self.replicas:
            ClusterSettings(self.replicas).check()
        require_labels(self.required)
        require(all(map(all, self.required)), "a required label needs a name and a value, like region=east")
        require(len(dict(self.required)) == len(self.required), "a rule can require only one value for each label")
        SetLeaderPreferences(self.leader_preferences).check()


class SetPlacementRule(RuleCommand, Message, frozen=True, tag=Tag.SET_PLACEMENT_RULE):
    """A command that adds or replaces a rule. Unless it `is_forced`, it is refused if the nodes cannot meet it."""

    rule: PlacementRule
    is_forced: bool = False
    permission: ClassVar[Permission] = "admin"

    def __str__(self) -> str:
        rule = self.rule
        return (
            f"set the placement rule of {rule.name}: replicas {rule.replicas or 'inherited'}, "
            f"labels {format_labels(rule.required) or 'inherited'}, "
            f"leaders {' then '.join(map(str, rule.leader_preferences)) or 'inherited'}"
        )

    def check(self) -> None:
        """Raise ValueError if the rule is invalid."""
        self.rule.check()


class SetRuleSpans(RuleCommand, Message, frozen=True, tag=Tag.SET_RULE_SPANS):
    """A node's command that gives a rule, if it still exists, the present name and spans of its subject."""

    subject: bytes
    name: str
    spans: Spans

    def check(self) -> None:
        """Raise ValueError if a field is invalid."""
        PlacementRule(self.subject, self.name, self.spans).check()


class RemovePlacementRule(RuleCommand, Message, frozen=True, tag=Tag.REMOVE_PLACEMENT_RULE):
    """A command that removes a rule if it exists. `name` is for the audit log."""

    subject: bytes
    name: str
    permission: ClassVar[Permission] = "admin"

    def __str__(self) -> str:
        return f"remove the placement rule of {self.name} ({self.subject!r})"

    def check(self) -> None:
        """Raise ValueError if a field is invalid."""
        PlacementRule(self.subject, self.name).check()


class GetPlacementPlan(PdService, Message, frozen=True, tag=Tag.GET_PLACEMENT_PLAN):
    """A request for the `RuleReport` that would follow from setting the rule, or from removing that of its subject."""

    rule: PlacementRule
    is_removal: bool = False
    permission: ClassVar[Permission] = "inspect"

    def check(self) -> None:
        """Raise ValueError if the rule is invalid."""
        self.rule.check()


class ListPlacementRules(PdService, Message, frozen=True, tag=Tag.LIST_PLACEMENT_RULES):
    """A request for the reports on all rules, or only on that of `subject`."""

    subject: bytes = b""
    permission: ClassVar[Permission] = "inspect"


class RuleReport(Message, frozen=True, tag=Tag.RULE_REPORT):
    """A rule without its spans, and the state of the ranges that it covers.

    `unmet_ranges` have yet to split or move, or to change their leader. `moving_bytes` counts each new replica, and the
    whole of a range that has yet to split. `survives` and `survival_limit` are as in the cluster's status, for the time
    after the moves. `problem` says what the nodes lack to meet the rule, and `warning` that they may lack room.
    """

    rule: PlacementRule
    ranges: int = 0
    size: int = 0
    unmet_ranges: int = 0
    moving_bytes: int = 0
    survives: str = ""
    survival_limit: str = ""
    problem: str = ""
    warning: str = ""

    @property
    def is_met(self) -> bool:
        """Whether all of the rule's data is where it belongs."""
        return not self.unmet_ranges and not self.problem


class PlacementRulesResponse(Message, frozen=True, tag=Tag.PLACEMENT_RULES_RESPONSE):
    """The reports in the order of their subjects, and the cluster's settings as the rule named "default"."""

    reports: tuple[RuleReport, ...]
    default: PlacementRule
