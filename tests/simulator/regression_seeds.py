"""Runs that once found a bug, each with a description of that bug. `make test` repeats them.

Keep each run's parameters as its failure printed them. The history of a seed changes whenever the simulator does, so
each of these bugs also has a direct test.
"""

from tests.simulator.runs import RunConfig

REGRESSION_RUNS: tuple[tuple[RunConfig, str], ...] = (
    (
        RunConfig(37, "lists"),
        "replaying a split after a power cut lost a vote, which gave two leaders in one term",
    ),
    (
        RunConfig(49, "bank"),
        "a batch from before a replica's removal was mistaken for its tombstone, which left rows without a log",
    ),
    (
        RunConfig(52, "lists"),
        "a follower probed a removed leader and got no reply, so its group waited forever",
    ),
    (
        RunConfig(5004, "lists"),
        "each request parked on a token set a timer that woke all the others, which then set more timers",
    ),
    (RunConfig(9300, "bank"), "a restarted replica replayed a split under a later configuration than the others"),
    (
        RunConfig(811135559, "bank"),
        "a node died of a full disk and was removed, but the placement driver kept reporting it as full",
    ),
    (
        RunConfig(1, "sql"),
        "a COMMIT backfilled the index of a failed statement, and failed as a result",
    ),
    (
        RunConfig(664628332, "lists"),
        "a tombstone written during startup was lost, so a replica's removal never finished",
    ),
    (RunConfig(664628262, "sets"), "a snapshot whose offer was duplicated was restored without some of its rows"),
    (
        RunConfig(664628193, "counters"),
        "a right-hand replica without entries waited for a split that a snapshot had replaced",
    ),
    (
        RunConfig(626081363, "counters", 300.0),
        "a new placement driver leader reduced six voters to three, of which two were dead",
    ),
    (
        RunConfig(251573535, "followers"),
        "the rows of a snapshot that was never offered were kept for up to twice the timeout",
    ),
    (
        RunConfig(1992879524, "registers"),
        "a node died of a full disk and was not removed, and the placement driver kept its last heartbeat",
    ),
    (
        RunConfig(2109021308, "followers", 153.0, files=True),
        "a replica state change was not saved, because the state version after a snapshot equaled the saved one; "
        "later, a snapshot was exported from a right-hand replica whose durable state was still uninitialized",
    ),
    (
        RunConfig(16, "counters"),
        "a learner lost its replica state and was removed; its term must remain, and nothing else",
    ),
    (
        RunConfig(168043419, "lists", wild_clocks=True),
        "a safe point that was applied in one batch with a later split was lost in a power cut",
    ),
    (
        RunConfig(810022, "followers"),
        "a restarted right-hand replica adopted the term of its log base, and replied before that term was durable",
    ),
    (
        RunConfig(164133498, "bank"),
        "the backoff after an outage left a one-second call no time to look up its range",
    ),
    (
        RunConfig(9, "counters"),
        "a late node heartbeat overrode a newer one, so a removed replica stayed and blocked its successor",
    ),
    (
        RunConfig(14, "followers"),
        "a new replica applied a membership change from before it was added, and concluded that it had been removed",
    ),
    (
        RunConfig(1955559323, "crowd"),
        "simulated time got stuck, because a timer was due by the global clock but not by a faster node's clock",
    ),
    (
        RunConfig(989686967, "ttl", wild_clocks=True),
        "the time that remains of a lease was checked although the clocks exceeded the bound on which it rests",
    ),
)
