"""The part of the cluster catalog that stores the placement rules, and gives each range its policy."""

from itertools import chain

from argosy.node.base.codec import decode_trusted, encode
from argosy.node.protocol.messages import Done
from argosy.ranges.base.descriptor import RangeDescriptor
from argosy.ranges.placement.metadata.format import CatalogStorage
from argosy.ranges.placement.metadata.range_index import RangeIndex
from argosy.ranges.placement.protocol.config import (
    ALL_SPAN_BYTES_MAX,
    ALL_SPANS_MAX,
    RULE_DEPTH_MAX,
    RULE_NAMES_MAX,
    RULE_SITES_MAX,
    RULES_MAX,
)
from argosy.ranges.placement.protocol.requests import RuleCommand
from argosy.ranges.placement.protocol.rules import PlacementRule, RemovePlacementRule, SetPlacementRule, SetRuleSpans
from argosy.ranges.placement.scheduler.cluster_view import ClusterView
from argosy.ranges.placement.scheduler.projection import ProjectedView
from argosy.ranges.placement.scheduler.rules.reports import rule_shortage
from argosy.ranges.placement.scheduler.rules.span_map import RuleMap


class RuleCatalog:
    """The placement rules. `map` mirrors their stored rows."""

    def __init__(self, storage: CatalogStorage, range_index: RangeIndex, cluster_view: ClusterView) -> None:
        self._storage = storage
        self._range_index = range_index
        self._cluster_view = cluster_view
        self.map = RuleMap()
        self.revision = 0  # This rises with every change.
        for rule in map(decode_trusted, storage.placement_rules()):
            self.map.replace(rule.subject, rule)

    def refusal(self, command: RuleCommand) -> str:
        """Return why the leader must not propose a command, or an empty string. Its view must be fresh."""
        if not isinstance(command, SetPlacementRule):
            return ""
        rule = command.rule
        after = self.map.with_rule(rule.subject, rule)
        rules = after.rules.values()
        if len(rules) > RULES_MAX or sum(len(each.subject) + len(each.name) for each in rules) > RULE_NAMES_MAX:
            return (
                f"there can be at most {RULES_MAX} placement rules, with {RULE_NAMES_MAX} bytes of names; remove some"
            )
        if len({(each.required, each.leader_preferences) for each in rules}) > RULE_SITES_MAX:
            return f"placement rules can have at most {RULE_SITES_MAX} combinations of labels and leaders; reuse one"
        if after.depth() > RULE_DEPTH_MAX:
            return f"at most {RULE_DEPTH_MAX} placement rules can cover the same key; remove one of them"
        old = self.map.rules.get(rule.subject)
        spans = list(chain.from_iterable(each.spans for each in rules))
        is_too_large = len(spans) > ALL_SPANS_MAX or sum(map(len, chain.from_iterable(spans))) > ALL_SPAN_BYTES_MAX
        if is_too_large and (old is None or old.spans != rule.spans):
            return (
                f"placement rules can have at most {ALL_SPANS_MAX} spans in all, with {ALL_SPAN_BYTES_MAX} bytes of "
                "bounds; remove some rules"
            )
        problem = "" if command.is_forced else rule_shortage(ProjectedView(self._cluster_view), after, rule)
        return problem and f"the placement rule of {rule.name} cannot be met: {problem}"

    def apply(self, command: RuleCommand) -> Done:
        """Apply a command. Repeating it changes nothing."""
        match command:
            case SetPlacementRule(rule):
                self._replace(rule.subject, rule)
            case SetRuleSpans(subject, name, spans) if subject in self.map.rules:
                self._replace(subject, self.map.rules[subject].replace(name=name, spans=spans))
            case RemovePlacementRule(subject) if subject in self.map.rules:
                self._replace(subject, None)
        return Done()

    def _replace(self, subject: bytes, rule: PlacementRule | None) -> None:
        self._storage.put_placement_rule(subject, None if rule is None else encode(rule))
        self.revision += 1
        touched: dict[int, RangeDescriptor] = {}
        reached = b""
        for start, end in self.map.replace(subject, rule):
            if end < reached:
                continue
            for entry in self._range_index.iter_from(start):
                if entry.descriptor.start > end:
                    break
                touched[entry.descriptor.group_id] = entry.descriptor
                reached = entry.descriptor.end
        for descriptor in touched.values():
            self.classify(descriptor)

    def classify(self, descriptor: RangeDescriptor) -> None:
        """Tell the cluster view what the rules ask of a range."""
        voters = sum(each.is_voter for each in descriptor.replicas)
        self._cluster_view.set_policy(
            descriptor.group_id,
            self.map.range_policy(descriptor.start, descriptor.end, voters),
            split_key=self.map.split_key(descriptor.start, descriptor.end),
            starts_at_bound=self.map.is_bound(descriptor.start),
        )
