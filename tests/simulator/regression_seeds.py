"""Runs that once found a bug, kept and run by every `make test`.

Owns the list. A line stays as it is printed by a failure, with what it found. What a seed draws changes with the
simulated world, so a bug that was found here has a test of its own beside it. Read next: tests/simulator/runs.py.
"""

from tests.simulator.runs import RunConfig

REGRESSION_RUNS: tuple[tuple[RunConfig, str], ...] = (
    (
        RunConfig(37, "lists"),
        "a vote was forgotten after a power cut, where a split was replayed: two leaders in a term",
    ),
    (
        RunConfig(49, "bank"),
        "a batch from before a replica was dropped was taken for its tombstone: rows without a log",
    ),
    (
        RunConfig(52, "lists"),
        "a follower asked a leader that had left, which nobody answered for: a group that waits for ever",
    ),
    (
        RunConfig(5004, "lists"),
        "everybody who waited for one token had an alarm that woke all the others, who set more",
    ),
    (RunConfig(9300, "bank"), "a restarted replica replayed a split under a later configuration than the others"),
    (RunConfig(811135559, "bank"), "a node died of a full disk and was removed, and group 0's leader said so for ever"),
    (
        RunConfig(1, "sql"),
        "a COMMIT filled an index that a statement which failed had meant to build, and failed of it",
    ),
    (
        RunConfig(664628332, "lists"),
        "a tombstone that was written on the way to a start was lost: a replica that went for ever",
    ),
    (RunConfig(664628262, "sets"), "a snapshot whose offer came twice was restored without some of its rows"),
    (
        RunConfig(664628193, "counters"),
        "a right side without entries waited for its split, which a snapshot had replaced",
    ),
    (
        RunConfig(626081363, "counters", 300.0),
        "six voters were reduced to three of whom two were dead: who ordered it had just begun to lead group 0",
    ),
    (RunConfig(251573535, "followers"), "rows of a snapshot that nobody offered were held for up to twice the time"),
    (
        RunConfig(1992879524, "registers"),
        "a node died of a full disk and was not removed, and group 0's leader held on to its last word",
    ),
    (
        RunConfig(2109021308, "followers", 153.0, files=True),
        "a change of a range's mark was not stored, as it came as many changes after a snapshot as others before; "
        "later: a snapshot was made of a right side whose durable mark was still an empty replica's",
    ),
    (RunConfig(16, "counters"), "a learner lost its mark and was removed: its term stays, and must be all that does"),
    (
        RunConfig(168043419, "lists", wild_clocks=True),
        "a safe point that was applied together with a split behind it was lost in a power cut",
    ),
    (
        RunConfig(810022, "followers"),
        "a right side that began again took its base's term, and answered in it unwritten",
    ),
    (
        RunConfig(164133498, "bank"),
        "the pauses of an outage left a call of one second no time to ask where its range was",
    ),
    (RunConfig(9, "counters"), "a late report undid a newer one: a former replica stayed, in the way of its successor"),
    (
        RunConfig(14, "followers"),
        "a new replica applied a change of members from before its time, and took itself for removed",
    ),
    (
        RunConfig(1955559323, "crowd"),
        "the world stood still: an alarm was due by its clock, and not by a faster node's",
    ),
)
