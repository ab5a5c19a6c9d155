"""The steps of a release. Each is a shell command, which runs in the root of the clone."""

from typing import NamedTuple

from argosy.bench.suite.sections import SECTION_NAMES

PYTHONS = ("python3.11", "python3.15")  # The oldest and the newest that Argosy supports.
DEBIAN_PYTHON = "/usr/bin/python3"
# conda-forge's build is portable, and so lacks some system calls.
CREATE_CONDA = 'micromamba create --yes --prefix "$OUTPUT/conda" --channel conda-forge python=3.14'
CONDA_PYTHON = '"$OUTPUT/conda/bin/python"'
LAST_RELEASE = "a899dc0d"
CHECK_MINUTES_MAX = 165
BUILDS = {"plain": "ARGOSY_BENCH_PLAIN=1 python -m argosy.bench", "compiled": "python -m argosy.bench"}
# Tests and faults are skipped without these.
PROGRAMS = ("chromium", "etcd", "etcdctl", "h2load", "ip", "nft", "npm", "pgbench", "promtool", "psql", "sysbench")
ROUNDS = (1, 2, 3)
UNPUBLISHED_SECTIONS = ("ycsb", "events", "idle", "scale", "skew")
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
        Step("stress-plans", "python -m tests.stress.plans", planned_minutes=2),
        # Both sizes spill, and memory that grew with the rows would triple.
        sized("stress-large", "python -m tests.stress.large", "--rows 1500000", 4),
        *([make("test-restarts", 6)] if is_full else []),
        make("soak", 10),
        sized("mutants", "python -m tests.mutants", f"--since {LAST_RELEASE}", 24),
    ]


def measurements() -> list[Step]:
    """Return the measurements. A machine's speed drifts, so the rounds of the headline figures lie between them."""
    bench = BUILDS["plain"]
    sections = [
        Step(name, f'{bench} suite --full --only {name} --output "$OUTPUT"', minutes_max=70, omission='"note": .*')
        for name in SECTION_NAMES
        if name not in UNPUBLISHED_SECTIONS
    ]
    long_runs = [
        Step("large", f'{bench} large --mib 8192 --value-bytes 16000 --json > "$OUTPUT/results.json"'),
        Step("plans", 'python -m tests.stress.plans --results "$OUTPUT/results.json"'),
        Step("endurance", f'{bench} endurance --minutes 20 --output "$OUTPUT" --json > "$OUTPUT/results.json"'),
    ]
    steps = [Step("build", "make compiled")]
    for number, others in zip(ROUNDS, (sections, long_runs, ()), strict=True):
        steps += [_headline_round(build, number) for build in BUILDS]
        steps += others
    return steps


def round_name(build: str, number: int) -> str:
    return f"headlines-{build}-{number}"


def _headline_round(build: str, number: int) -> Step:
    commands = [f'{BUILDS[build]} {each} --runs 2 --json >> "$OUTPUT/results.json"' for each in HEADLINE_BENCHMARKS]
    return Step(round_name(build, number), " && ".join(commands), omission="^measuring interpreted .*")
