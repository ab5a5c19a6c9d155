"""All schedules with one departure, the calm run of every shape, the states of Raft, and the explorer itself.

The explorer forks, which is unsafe beside the threads of a test process, so it runs as a command.
"""

import json
import subprocess
import sys

import pytest

from tests.explore.departures import DELAY_SECONDS, Sent, can_be_overtaken
from tests.explore.raft_bounds import SEARCHES
from tests.explore.raft_states import search
from tests.explore.shapes import GROUPS
from tests.mutants.mutant import ROOT

LARGE_SEARCHES = ("raft-replacement", "raft-shrinking", "raft-steady", "raft-transfer")
FORGET_LOW_WATER_MARK = """
import sys
from argosy.ranges.state.timestamp_cache import RangeLeaderState
from tests.explore.__main__ import main
RangeLeaderState.raise_low_water_mark = lambda *_: None
sys.exit(main(sys.argv[1:]))
"""


def explore(*arguments, program=("-m", "tests.explore"), status=0):
    process = subprocess.run([sys.executable, *program, *arguments], cwd=ROOT, capture_output=True, text=True)
    assert process.returncode == status, process.stdout + process.stderr
    return process


@pytest.mark.parametrize("every", ["11", pytest.param("1", marks=pytest.mark.long)])
@pytest.mark.parametrize("group", ["plain", "locked", "narrow", "adding"])
def test_nothing_fails_within_the_bounds(group, every):
    explore("--only", group, "--departures", "1", "--every", every)


def test_some_shapes_of_each_group_pass():
    explore("--only", "shapes", "--departures", "1", "--every", "37")


@pytest.mark.parametrize(
    "name", [each if each not in LARGE_SEARCHES else pytest.param(each, marks=pytest.mark.long) for each in SEARCHES]
)
def test_no_state_of_raft_is_unsafe(name):
    assert search(name) > 1


@pytest.mark.long
@pytest.mark.parametrize("group", GROUPS)
def test_every_shape_passes(group):
    explore("--only", group, "--departures", "1")


@pytest.mark.long
def test_failure_has_a_schedule_that_replays():
    program = "-c", FORGET_LOW_WATER_MARK
    lines = explore("--only", "one-range", "--departures", "1", program=program, status=1).stdout.splitlines()
    arguments = lines[-1].removeprefix("Replay: python -m tests.explore").split()
    assert "@" in arguments[-1]
    assert lines[0] in explore(*arguments, program=program, status=1).stderr


@pytest.mark.long
@pytest.mark.parametrize("name", ["nowait", "shapes-optimistic"])
def test_campaign_resumes_with_another_first_choice(tmp_path, name):
    path = tmp_path / "progress.json"
    for count in 1, 2:
        explore("--only", name, "--minutes", "0", "--jobs", "1", "--progress", str(path))
        (progress,) = json.loads(path.read_text()).values()
        assert len(progress[name]["totals"]) == count


def test_only_a_concurrent_frame_for_the_same_receiver_and_group_can_overtake():
    frame = Sent(0.0, "n1", "n2", ("Append",), frozenset([1]), is_from_node=True)
    rival = frame._replace(time=0.002, source="n3")
    cause = frame._replace(time=0.001, source="n2", target="n3")
    assert can_be_overtaken(frame, [rival])
    assert can_be_overtaken(frame, [rival._replace(groups=frozenset())])
    assert not can_be_overtaken(frame, [rival._replace(groups=frozenset([2]))])
    assert not can_be_overtaken(frame, [rival._replace(target="n1")])
    assert not can_be_overtaken(frame, [rival._replace(time=2 * DELAY_SECONDS)])
    assert not can_be_overtaken(frame, [cause, rival])
