"""The steps of a release. Each is a shell command, which runs in the root of the clone."""

from typing import NamedTuple

PYTHONS = ("python3.11", "python3.15")  # The oldest and the newest that Argosy supports.
DEBIAN_PYTHON = "/usr/bin/python3"
# conda-forge's build is portable, and so lacks some system calls.
CREATE_CONDA = 'micromamba create --yes --prefix "$OUTPUT/conda" --channel conda-forge python=3.14'
CONDA_PYTHON = '"$OUTPUT/conda/bin/python"'
LAST_RELEASE = "0ec271d7"
CHECK_MINUTES_MAX = 165
FIGURES_MINUTES_MAX = 60
COMPILED_BENCH = "python -m argosy.bench"
PLAIN_BENCH = f"ARGOSY_BENCH_PLAIN=1 {COMPILED_BENCH}"
# Tests and faults are skipped without these.
PROGRAMS = ("chromium", "etcd", "etcdctl", "h2load", "ip", "nft", "npm", "pgbench", "promtool", "psql", "sysbench")
RANGE_COUNTS = (100, 2_000)
HEADLINE_BENCHMARKS = (
    "kv --write --peer etcd --seconds 2",
    "kv --write --ranges 100 --peer etcd --seconds 2",
    "kv --read --ranges 100 --peer etcd --seconds 2",
    "etcd --peer etcd --seconds 2",
    "pgbench --read-committed --seconds 2",
    "tpcc --isolation read-committed --peer postgresql",
    "embedded --seconds 0.5",
)


class Step(NamedTuple):
    """A command that fails if it takes longer than `minutes_max`. It finds its own empty directory in `$OUTPUT`.

    The step is incomplete if its log or its results match the pattern `omission`.
    """

    name: str
    command: str
    minutes_max: float = 60
    omission: str = ""
    planned_minutes: float = 0  # an estimate for two cores on which `make test-all` takes 12 minutes


def checks(is_full: bool = False) -> list[Step]:
    """Return the checks, with the quick ones first. The full ones have the largest sizes and all mutants."""

    def make(target, minutes):
        return Step(target, f"make {target}", planned_minutes=minutes)

    def sized(name, command, option, minutes):
        if is_full:
            return Step(f"{name}-full", command, minutes_max=120)
        return Step(name, f"{command} {option}", planned_minutes=minutes)

    return [
        make("check", 2),
        make("docs", 1),
        make("demo", 2),
        *(
            Step(f"{source}-{python}", f"python -m tests.release.install {python} {source}", planned_minutes=1.5)
            for python in PYTHONS
            for source in ("wheel", "git")
        ),
        Step("test-debian", f'make test PYTHON={DEBIAN_PYTHON} VENV="$OUTPUT/venv"', planned_minutes=4),
        Step("test-conda", f'{CREATE_CONDA} && make test PYTHON={CONDA_PYTHON} VENV="$OUTPUT/venv"', planned_minutes=4),
        make("test-sqlalchemy", 1),
        make("fuzz", 3),
        make("test-postgres", 8),
        make("chaos", 7),
        Step("chaos-etcd", "make chaos FAULTS=etcd", planned_minutes=2),
        Step("bench-keys", "python -m tests.compat check-bench", planned_minutes=4),
        make("test-all", 12),
        make("test-long", 15),
        make("test-compiled", 10),
        Step("test-apps", "make test-apps", omission="^SKIPPED .*", planned_minutes=10),
        make("test-system", 7),
        Step("system-unscheduled", "python -m tests.system --no-schedule --seconds 0", planned_minutes=6),
        make("test-upgrade", 6),
        # At four times the small size, a quadratic cost exceeds the threefold allowance over a linear one.
        sized("stress", "python -m tests.stress", "--rows 400000", 8),
        # The load is a large transaction, and its distinct values outgrow the memory of an operator at that budget.
        sized("stress-memory", "python -m tests.stress.memory", "--rows 300000", 5),
        sized("stress-history", "python -m tests.stress.history", "--versions 60", 2),
        Step("stress-plans", "python -m tests.stress.plans", planned_minutes=2),
        # Both sizes spill, and memory that grew with the rows would triple.
        sized("stress-large", "python -m tests.stress.large", "--rows 1500000", 4),
        *([make("test-restarts", 6)] if is_full else []),
        make("soak", 10),
        sized("mutants", "python -m tests.mutants", f"--since {LAST_RELEASE}", 24),
    ]


def measurements() -> list[Step]:
    """Return the measurements. Some are smaller than their sections of the full suite, so that all fit into an hour."""

    def section(name, minutes):
        command = f'{PLAIN_BENCH} suite --full --only {name} --output "$OUTPUT"'
        return Step(name, command, omission='"note": .*', planned_minutes=minutes)

    def single(name, minutes, *benchmarks, bench=PLAIN_BENCH):
        commands = [f'{bench} {each} --json >> "$OUTPUT/results.json"' for each in benchmarks]
        return Step(name, " && ".join(commands), planned_minutes=minutes)

    curve = "scaling --realistic --nodes 3,6,9 --peer etcd --members 3,7 --seconds 3 --runs 6"
    return [
        single("scaling", 11, f'{curve} --workload put --workload transfer --plot "$OUTPUT/scaling.png"'),
        section("kv", 3),
        section("bank", 0.5),
        section("coordination", 1.5),
        section("etcd", 1),
        section("pgbench", 2),
        section("tpcc", 2),
        section("embedded", 0.5),
        section("sql", 0.5),
        section("failover", 1),
        section("takeover", 0.5),
        section("contention", 0.5),
        section("elasticity", 1.5),
        single("sql-bulk", 1.5, "sql-bulk --rows 100000"),
        single("analytics", 1, "tpch --scale 0.01"),
        single("sql-scaling", 2.5, "scaling --workload tpcc --nodes 3,9 --runs 3"),
        single("planes", 2, 'planes --nodes 3,9 --plot "$OUTPUT/planes.png"'),
        single("many-ranges", 2, *(f"many-ranges --ranges {each}" for each in RANGE_COUNTS)),
        single("simulated", 2, "simulated-scale --nodes 16,64,256"),
        single("overload", 1.5, "overload --write --seconds 2", "overload --read --seconds 2"),
        single("bulk", 1.5, "load --rows 300000", "repair --rows 300000", "scan --rows 300000"),
        single("large", 4, "large --mib 2048 --value-bytes 16000 --seconds 5"),
        single("endurance", 3.5, 'endurance --minutes 3 --retention-seconds 15 --output "$OUTPUT"'),
        Step("plans", 'python -m tests.stress.plans --results "$OUTPUT/results.json"', planned_minutes=2),
        Step("build", "make compiled", planned_minutes=7),
        single("compiled", 4, *HEADLINE_BENCHMARKS, bench=COMPILED_BENCH)._replace(
            omission="^measuring interpreted .*"
        ),
    ]
