"""The steps of a release. Each is a shell command, which runs in the root of the clone."""

from typing import NamedTuple

from argosy.bench.suite.sections import SECTION_NAMES

PYTHONS = ("python3.11", "python3.15")  # The oldest and the newest that Argosy supports.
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


def checks() -> list[Step]:
    """Return the checks, with the quick ones first."""
    return [
        *(Step(target, f"make {target}") for target in ("check", "docs", "demo")),
        *(
            Step(f"{source}-{python}", f"python -m tests.release.install {python} {source}")
            for python in PYTHONS
            for source in ("wheel", "git")
        ),
        *(Step(target, f"make {target}") for target in ("test-sqlalchemy", "fuzz", "test-postgres", "chaos")),
        Step("chaos-etcd", "make chaos FAULTS=etcd"),
        Step("bench-keys", "python -m tests.compat check-bench"),
        *(Step(target, f"make {target}") for target in ("test", "test-long", "test-compiled")),
        Step("test-apps", "make test-apps", omission="^SKIPPED .*"),
        Step("stress", "python -m tests.stress"),  # The parts of `make stress` are long, so each is repeated alone.
        *(Step(f"stress-{part}", f"python -m tests.stress.{part}") for part in ("memory", "plans", "large")),
        Step("test-system", "make test-system DURATION=1200"),
        Step("soak", "make soak"),
        Step("mutants", "make mutants", minutes_max=120),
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
