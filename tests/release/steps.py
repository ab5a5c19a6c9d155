"""The steps of a release. Each is a shell command, which runs in the root of the clone."""

from typing import NamedTuple

LAST_RELEASE = "09d2149e"
DIFFERENTIAL = "python -m tests.postgres_differential"
COMPILED_BENCH = "python -m argosy.bench"
PLAIN_BENCH = f"ARGOSY_BENCH_PLAIN=1 {COMPILED_BENCH}"
# Tests and faults are skipped without these.
PROGRAMS = ("chromium", "etcd", "etcdctl", "h2load", "ip", "nft", "npm", "pgbench", "promtool", "psql", "sysbench")
CI_TIERS = "TESTS='--tier quick --tier extended'"
CORES = 2
RANGE_COUNTS = (100, 2_000)
PUBLISHED_RUN_SECONDS = 10  # A shorter run can miss periodic work, such as the flushes of the memtable.
# The seconds of a run in the comparison of rates with the last release, which takes many more runs.
HEADLINE_BENCHMARKS = {
    "kv --write --ranges 100 --peer etcd": 2,
    "kv --read --ranges 100 --peer etcd": 2,
    "bank --ranges 100 --accounts 1000 --peer etcd": 5,
    "etcd --ranges 100 --peer etcd": 2,
    "pgbench --nodes 3 --read-committed": 3,
    "tpcc --isolation read-committed --peer postgresql": 5,
    "embedded": 0.5,
}


class Step(NamedTuple):
    """A command that counts as hung after `minutes_max`. It finds its own empty directory in `$OUTPUT`.

    The step is incomplete if its log or its results match the pattern `omission`. It runs alone, unless it
    needs fewer than all `cores`.
    """

    name: str
    command: str
    minutes_max: float = 240
    omission: str = ""
    cores: int = CORES


def _make(target: str) -> Step:
    return Step(target, f"make {target}")


def checks(is_full: bool = False) -> list[Step]:
    """Return the checks. The full ones have the largest sizes and all mutants."""

    def sized(name, command, option):
        return Step(f"{name}-full", command) if is_full else Step(name, f"{command} {option}")

    # These use one core, or mostly wait. The longest come first, so that the last two end at about the same time.
    paired = [
        Step("test-apps", "make test-apps", omission="^SKIPPED .*"),
        # At four times the small size, a quadratic cost exceeds the threefold allowance over a linear one.
        sized("stress", "python -m tests.stress", "--rows 400000"),
        sized("postgres-statements", DIFFERENTIAL, "--count 4"),
        sized("postgres-histories", f"{DIFFERENTIAL}.histories", "--count 50"),
        *(Step(f"postgres-{each}", f"{DIFFERENTIAL}.{each}") for each in ("locks", "effects", "money", "catalog")),
        sized("test-upgrade", "make test-upgrade", "ORDER=before"),
        Step("chaos", "make chaos", omission="skipping .*"),
        _make("test-hosts"),
        Step("bench-keys", "python -m tests.compat check-bench"),
        _make("check"),
        Step("install-git", "python -m tests.release.install git"),
        Step("install-wheel", "python -m tests.release.install wheel"),
        Step("chaos-etcd", "make chaos FAULTS=etcd"),
        *map(_make, ("fuzz", "docs", "test-sqlalchemy", "test-sharded")),
    ]
    return [
        _make("test"),
        _make("test-extended"),
        sized("test-long", "make test-long", "TESTS=\"-m 'not longest'\""),
        # Later benchmarks must not find the unoptimized build.
        sized("test-compiled", "make test-compiled", f"OPTIMIZE=0 {CI_TIERS} && rm -r build/compiled"),
        *(step._replace(cores=1) for step in paired),
        sized("test-system", "make test-system", "DURATION=0"),  # Every case runs once.
        Step("cpu-time", "python -m tests.release.compare"),
        _make("soak"),
        sized("mutants", "python -m tests.mutants", f"--since {LAST_RELEASE}"),
        *(_longest_checks() if is_full else []),
    ]


def _longest_checks() -> list[Step]:
    stress = ("memory", "history", "plans", "loaders", "large")
    return [
        *(Step(f"stress-{each}", f"python -m tests.stress.{each}") for each in stress),
        Step("stress-undo", "python -m pytest -o faulthandler_timeout=0 tests/live/test_undo.py --undo-rows 1000000"),
        Step("system-unscheduled", "python -m tests.system --no-schedule --seconds 0"),
        _make("test-restarts"),
    ]


def measurements() -> list[Step]:
    """Return the measurements. Some are smaller than their sections of the full suite, to save time."""

    def section(name):
        command = f'{PLAIN_BENCH} suite --full --only {name} --output "$OUTPUT"'
        return Step(name, command, omission='"note": .*')

    def single(name, *benchmarks, bench=PLAIN_BENCH):
        commands = [f'{bench} {each} --json >> "$OUTPUT/results.json"' for each in benchmarks]
        return Step(name, " && ".join(commands))

    headline = [f"{each} --seconds {PUBLISHED_RUN_SECONDS}" for each in HEADLINE_BENCHMARKS]
    curve = "scaling --realistic --keep-going --seconds 4"
    puts = f"{curve} --workload put --nodes 3,6,9 --peer etcd --members 3,7 --runs 8 --extra-seconds 300"
    # Their rate varies more, so they need many rounds, and leave out the size that the speed-up does not use.
    transfers = f"{curve} --workload transfer --nodes 3,9 --runs 16 --extra-seconds 900"
    adds = f"bank --add --ranges 100 --accounts 1000 --seconds {PUBLISHED_RUN_SECONDS}"
    one_range = ("--write", "--read", "--write --connections 1")
    return [
        single("scaling", puts, transfers),
        single("headline", *headline),
        single("one-range", *(f"kv {each} --peer etcd --seconds 2" for each in one_range)),
        single("adds", *(f"{adds} {each}" for each in ("--peer reads", "--hot --peer reads", "--peer etcd"))),
        single("serializable", f"tpcc --isolation serializable --peer postgresql --seconds {PUBLISHED_RUN_SECONDS}"),
        section("coordination"),
        section("sql"),
        section("failover"),
        section("takeover"),
        section("contention"),
        section("elasticity"),
        single("sql-bulk", "sql-bulk --rows 100000"),
        single("analytics", "tpch --scale 0.01"),
        single("sql-scaling", "scaling --keep-going --workload tpcc --nodes 3,9 --runs 6 --extra-seconds 120"),
        single("planes", 'planes --nodes 3,9 --plot "$OUTPUT/planes.png"'),
        single("many-ranges", *(f"many-ranges --ranges {each}" for each in RANGE_COUNTS)),
        single("simulated", "simulated-scale --nodes 16,64,256"),
        single("overload", "overload --write --seconds 2", "overload --read --seconds 2"),
        single("bulk", "load --rows 300000", "repair --rows 300000", "scan --rows 300000"),
        single("large", "large --mib 2048 --value-bytes 16000 --seconds 5"),
        # With the default retention period of a node, garbage would grow for more than half of the run.
        single("endurance", 'endurance --minutes 120 --retention-seconds 300 --output "$OUTPUT"'),
        Step("shortcuts", "python -m tests.shortcuts"),
        # These three take no times, so they can run side by side.
        Step("build", "make compiled", cores=1),
        single("cost", "cost --nodes 3 --nodes 9 --nodes 27")._replace(cores=1),
        Step("plans", 'python -m tests.stress.plans --results "$OUTPUT/results.json"', cores=1),
        single("compiled", *headline, bench=COMPILED_BENCH)._replace(omission="^measuring interpreted .*"),
    ]
