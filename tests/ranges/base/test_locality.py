"""Tests of localities and their text form."""

import pytest

from argosy.ranges.base.locality import Locality, locality_of, parse_locality


def test_text_form_orders_the_labels_and_round_trips() -> None:
    locality = parse_locality("zone=a, region=east")
    assert (locality, str(locality)) == (Locality("east", "a"), "region=east,zone=a")
    assert locality_of([("zone", "a"), ("disk", "ssd"), ("region", "east")]) == locality


@pytest.mark.parametrize(
    "text", ["", "a", "zone=", "zone=a,zone=b", "disk=ssd", "zone=a,", "zone=\0", "zone=" + "a" * 257]
)
def test_bad_text_is_refused_with_an_example(text: str) -> None:
    with pytest.raises(ValueError, match="write it like region=east,zone=a"):
        parse_locality(text)


def test_closeness_skips_missing_labels_and_ends_at_a_difference() -> None:
    node = Locality("east", "a", "1", "h")
    origins = Locality("east", "a"), Locality(zone="a"), Locality("east", "b", "1"), Locality("west", "a")
    assert [each.closeness(node) for each in origins] == [2, 1, 1, 0]
    assert [each.contains(node) for each in origins] == [True, True, False, False]
