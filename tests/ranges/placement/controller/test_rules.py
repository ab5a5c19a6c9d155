"""Placement rules in the catalog, and their effect on running merges."""

import pytest

from argosy.node.base.codec import encode
from argosy.node.protocol.messages import Done
from argosy.ranges.placement.catalog.state_machine import ClusterCatalog
from argosy.ranges.placement.metadata.unsafe_recovery import UnsafeRecoverCluster
from argosy.ranges.placement.protocol.admin import ListRanges
from argosy.ranges.placement.protocol.config import RULE_DEPTH_MAX, RULE_SITES_MAX
from argosy.ranges.placement.protocol.merge import BeginMerge
from argosy.ranges.placement.protocol.messages import ReportDemand
from argosy.ranges.placement.protocol.rules import PlacementRule, RemovePlacementRule, SetPlacementRule, SetRuleSpans
from argosy.ranges.state.merge import CommitMerge, PrepareMerge
from tests.ranges.placement.controller.merge_support import BOUNDARY, Pair

RULE = PlacementRule(b"s", "right", ((BOUNDARY, b"\xff"),), required=(("disk", "large"),))
SET_RULE = SetPlacementRule(RULE, is_forced=True)


@pytest.mark.parametrize(("step", "ranges", "splits"), [(PrepareMerge, 2, {}), (CommitMerge, 1, {1: BOUNDARY})])
def test_merge_is_aborted_or_undone_when_a_rule_arrives(step, ranges, splits):
    class Interrupted(Pair):
        def call_group(self, descriptor, message, timeout):
            if isinstance(message, step):
                self.catalog.apply(encode(SET_RULE), None)
            return super().call_group(descriptor, message, timeout)

    pair = Interrupted()
    pair.merge()
    assert (len(pair.spans()), pair.catalog.cluster_view.straddling) == (ranges, splits)
    assert not pair.catalog.merges.pending


def test_left_side_of_a_pending_merge_needs_the_labels_of_both():
    pair = Pair()
    pair.call(SET_RULE)
    assert pair.catalog.permits(1, [3])
    pair.call(BeginMerge(1, 2))
    assert not pair.catalog.permits(1, [3])


def test_rules_outlast_a_recovery_and_a_reload():
    pair = Pair()
    pair.call(SET_RULE)
    pair.catalog.apply(encode(UnsafeRecoverCluster(b"n" * 16, (3,), (), 1 << 40, (9, 9, 9), (), ())), None)
    reloaded = ClusterCatalog(pair.view)
    assert reloaded.placement_rules == {b"s": RULE}
    assert reloaded.cluster_view.placement(2).policy.required == RULE.required
    assert [reloaded.is_outside(key) for key in (b"\x10a", BOUNDARY)] == [False, True]


def test_new_spans_keep_the_settings_and_revive_no_rule():
    pair = Pair()
    update = SetRuleSpans(b"s", "left", ((b"\x01", BOUNDARY),))
    pair.call(SET_RULE)
    pair.call(update)
    assert pair.catalog.placement_rules == {b"s": RULE.replace(name="left", spans=update.spans)}
    assert list(pair.catalog.cluster_view.policies) == [1]
    pair.call(RemovePlacementRule(b"s", "left"))
    pair.call(update)
    assert not ClusterCatalog(pair.view).placement_rules
    assert not pair.catalog.cluster_view.policies
    assert not pair.catalog.cluster_view.at_bound


def test_combinations_of_labels_are_limited():
    pair = Pair()
    for number in range(RULE_SITES_MAX):
        rule = PlacementRule(b"%d" % number, "rule", required=(("rack", str(number)),))
        assert pair.call(SetPlacementRule(rule, is_forced=True)) == Done()
    assert "at most 100 combinations" in pair.call(SET_RULE).reason


def test_nesting_is_limited():
    pair = Pair()
    for number in range(RULE_DEPTH_MAX):
        assert pair.call(SetPlacementRule(RULE.replace(subject=b"%d" % number), is_forced=True)) == Done()
    assert "can cover the same key" in pair.call(SET_RULE).reason


@pytest.mark.parametrize(("limit", "value"), [("ALL_SPANS_MAX", 1), ("ALL_SPAN_BYTES_MAX", 3)])
def test_limit_on_all_spans_refuses_new_rules_but_leaves_no_table_uncovered(monkeypatch, limit, value):
    monkeypatch.setattr(f"argosy.ranges.placement.catalog.rules.{limit}", value)
    pair = Pair()
    assert pair.call(SET_RULE) == Done()
    assert "spans in all" in pair.call(SetPlacementRule(RULE.replace(subject=b"t"), is_forced=True)).reason
    spans = ((b"\x01", b"\x02"), *RULE.spans)
    assert pair.call(SetRuleSpans(b"s", "right", spans)) == Done()
    assert pair.call(SetPlacementRule(RULE.replace(spans=spans, replicas=5), is_forced=True)) == Done()


def test_no_range_is_unmet_without_rules():
    pair = Pair(left=(1,))
    assert [each.is_rule_met for each in pair.call(ListRanges(b"\x01", 2)).ranges] == [True, True]
    pair.call(SET_RULE)
    assert [each.is_rule_met for each in pair.call(ListRanges(b"\x01", 2)).ranges] == [False, False]


def test_demand_from_an_unknown_region_takes_no_memory():
    pair = Pair()
    assert pair.call(ReportDemand("nowhere", 1)) == Done()
    assert not pair.catalog.leader_state.client_demand
