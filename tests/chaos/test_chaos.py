"""The parts of a chaos run that need no processes: outages, history conversion and the schedule."""

from itertools import islice

import pytest
from click.testing import CliRunner

from argosy.testing.checkers.history import Violation
from tests.chaos import history
from tests.chaos.__main__ import judge, main, schedule
from tests.chaos.client import final_reads
from tests.chaos.faults import FAULTS
from tests.chaos.history import HistoryReader, Record
from tests.chaos.outage import Outage, Probe, longest_outage, stalled

REGISTER, LEFT, RIGHT = "r1/register/shared", "r1/list/1/shared", "r2/list/1/shared"


def register(caller, begin, outcome="ok", **fields):
    return Record(caller, begin, begin, begin + 0.5, outcome, register={"key": REGISTER, **fields})


def transaction(caller, begin, *steps, outcome="ok"):
    return Record(caller, begin, begin, begin + 0.5, outcome, steps=list(steps))


def test_the_outage_is_the_longest_gap_of_any_one_probe():
    busy, stuck = Probe("busy", 0, successes=list(range(20))), Probe("stuck", 0, successes=[1, 2, 3, 9, 10, 11])
    assert longest_outage([busy, stuck], 0, 12) == Outage(6, 3, "stuck")


@pytest.mark.parametrize(
    ("probe", "seconds"),
    [
        (Probe("a gap that began before the fault", 0, successes=[1, 14, 17, 20]), 4),
        (Probe("a gap that has not ended", 0, successes=[11, 12]), 8),
        (Probe("no success at all", 0), 10),
        (Probe("killed", 0, stopped=13, successes=[11]), 2),
        (Probe("started late", 17, successes=[18]), 2),
        (Probe("killed earlier", 0, stopped=5), 0),
    ],
)
def test_only_the_time_of_the_fault_in_which_the_client_ran_counts(probe, seconds):
    assert longest_outage([probe], 10, 20).seconds == seconds


def test_a_probe_is_stalled_until_it_succeeds_or_its_client_is_killed():
    probes = [Probe("new", 0), Probe("old", 0, successes=[4]), Probe("ok", 0, successes=[6]), Probe("gone", 0, 3)]
    assert stalled(probes, 5) == ["new", "old"]


def test_a_half_written_line_is_read_once_it_is_complete(tmp_path):
    first, second, path = register(1, 1, written="a"), transaction(2, 2, ["append", LEFT, 1]), tmp_path / "history"
    reader = HistoryReader(path)
    path.write_bytes(first.line() + second.line()[:20])
    assert reader.read() == [first]
    path.write_bytes(first.line() + second.line())
    assert reader.read() == [second]
    assert reader.read() == []


@pytest.mark.parametrize("applied", [True, False])
def test_the_writes_of_a_killed_client_may_or_may_not_happen(applied):
    announced = [register(1, 1, "unknown", written="a"), transaction(2, 1, ["append", LEFT, 7], outcome="unknown")]
    history.check([*announced, *final_reads({REGISTER: b"a", LEFT: b"7"} if applied else {}, 2, 5, 6)])


@pytest.mark.parametrize(
    ("records", "anomaly"),
    [
        ([register(1, 1, written="a"), register(1, 2, written=None), register(2, 3, observed="a")], "not linearizable"),
        (
            [register(1, 1, "unknown", written="a"), register(1, 1, written="a"), *final_reads({}, 2, 5, 6)],
            "linearizable",
        ),
        (
            [
                register(1, 1, "unknown", written="a"),
                register(1, 1, "failed", written="a"),
                register(2, 2, observed="a"),
            ],
            "not linearizable",
        ),
        (
            [transaction(1, 1, ["append", LEFT, 7], ["append", RIGHT, 8]), *final_reads({LEFT: b"7"}, 2, 5, 6)],
            "lost append: 8",
        ),
        (
            [
                transaction(1, 1, ["read", LEFT, []], ["append", RIGHT, 7]),
                transaction(2, 1, ["scan", RIGHT, RIGHT + "~", []], ["append", LEFT, 8]),
            ],
            "G2",
        ),
    ],
    ids=["stale read", "lost put", "failed put is visible", "half a transaction", "write skew"],
)
def test_a_planted_anomaly_fails_the_run(records, anomaly, capsys):
    with pytest.raises(Violation, match=anomaly):
        history.check(records)
    assert not judge(records)
    assert "VIOLATION" in capsys.readouterr().out


def test_a_seed_fixes_the_schedule_and_each_round_has_every_fault():
    def rounds(seed):
        return [(kind, random.random()) for kind, random in islice(schedule(list(FAULTS), seed), 2 * len(FAULTS))]

    assert rounds(1) == rounds(1) != rounds(2)
    assert {kind for kind, _ in rounds(1)[len(FAULTS) :]} == set(FAULTS)


def test_an_unknown_fault_is_refused_with_the_choices():
    result = CliRunner().invoke(main, ["--faults", "kill,flood"])
    assert result.exit_code == 2
    assert "unknown fault 'flood'; choose from all, network, kill" in result.output
