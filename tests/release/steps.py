"""The steps of a release. Each is a shell command, which runs in the root of the clone."""

import shlex
import sys
import tomllib
from pathlib import Path
from typing import Any, NamedTuple

from argosy.bench.harness.postgres import SERVER_PROGRAMS

LAST_RELEASE = "85954f10"
PROJECT = tomllib.loads((Path(__file__).parents[2] / "pyproject.toml").read_text())["project"]
OLDEST_PYTHON = PROJECT["requires-python"].removeprefix(">=") + ".0"
DIFFERENTIAL = "python -m tests.postgres_differential"
COMPILED_BENCH = "python -m argosy.bench"
PLAIN_BENCH = f"ARGOSY_BENCH_PLAIN=1 {COMPILED_BENCH}"
WORKERS = "--numprocesses 3 --dist worksteal"
# The Makefile explains these options.
PYTEST = (
    f"-m pytest --disable-plugin-autoload -p xdist -p pytest_trio.plugin -p hypothesispytest -p argosy.plugin {WORKERS}"
)
CI_TIERS = "--tier quick --tier extended"
# Tests are skipped without these.
TEST_PROGRAMS = (*SERVER_PROGRAMS, "chromium", "etcd", "etcdctl", "pgbench", "promtool", "psql")
# Downloaded applications are kept in the environment, because `make wheel` removes build/.
APPS = shlex.quote(f"{sys.prefix}/apps")
CORES = 2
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

    The step is incomplete if its log matches the pattern `omission`. It runs alone, unless it
    needs fewer than all `cores`. Its `programs` must be installed before the first step starts.
    """

    name: str
    command: str
    minutes_max: float = 240
    omission: str = ""
    cores: int = CORES
    programs: tuple[str, ...] = ()


def _build(options: str = "") -> str:
    """Return the command that compiles Argosy into build/compiled, where the benchmarks find it."""
    return f"make wheel {options} && python -m pip install --quiet --no-deps --target build/compiled dist/*.whl"


def _test_compiled(is_full: bool) -> Step:
    """Return the step that runs the real-process tests and SQL's scripts on the compiled build.

    Many other tests inject their own components, which compiled classes refuse. The upgrade tests patch a copy of the
    source tree, which the build does not have.
    """
    commands = (
        _build("" if is_full else "OPTIMIZE=0"),
        "cp -r pyproject.toml Makefile *.md docs tests examples build/compiled",
        f'(cd build/compiled && PYTHONPATH="$PWD" python -m pytest {WORKERS} {"" if is_full else CI_TIERS} '
        "tests/live tests/bench tests/sql/logictest tests/argosy/gateway/postgres tests/argosy/gateway/rpc "
        "--ignore tests/live/test_upgrade.py -k 'not test_internal_error_ends_only_the_statement')",
        "rm -r build/compiled",  # Later benchmarks must not find this build.
    )
    return Step("test-compiled" + "-full" * is_full, " && ".join(commands), programs=TEST_PROGRAMS)


def checks(is_full: bool = False) -> list[Step]:
    """Return the checks. The full ones have the largest sizes and all mutants. A name means one command in both."""

    def sized(name: str, command: str, option: str, programs: tuple[str, ...] = ()) -> Step:
        step = Step(f"{name}-full", command) if is_full else Step(name, f"{command} {option}")
        return step._replace(programs=programs)

    apps = f"python -m tests.apps --directory {APPS}"
    oldest = (
        f'micromamba create --yes --quiet --prefix "$OUTPUT/python" --channel conda-forge python=={OLDEST_PYTHON} && '
        'make test PYTHON="$OUTPUT/python/bin/python" VENV="$OUTPUT/venv" && rm -r "$OUTPUT/python" "$OUTPUT/venv"'
    )
    chaos = "python -m tests.chaos && python -m tests.chaos --faults zones --count 2"
    # These use one core, or mostly wait. The longest come first, so that the last two end at about the same time.
    paired = [
        Step("test-apps", apps, omission="^SKIPPED .*", programs=("ip", "micromamba", "npm", "sysbench")),
        # At four times the small size, a quadratic cost exceeds the threefold allowance over a linear one.
        sized("stress", "python -m tests.stress", "--rows 400000", SERVER_PROGRAMS),
        sized("postgres-statements", DIFFERENTIAL, "--count 4", SERVER_PROGRAMS),
        sized("postgres-histories", f"{DIFFERENTIAL}.histories", "--count 50", SERVER_PROGRAMS),
        *(
            Step(f"postgres-{each}", f"{DIFFERENTIAL}.{each}", programs=SERVER_PROGRAMS)
            for each in ("locks", "effects", "money", "catalog")
        ),
        sized("test-upgrade", "python -m tests.upgrade", "--order before", ("psql",)),
        Step("chaos", chaos, omission="skipping .*", programs=("ip", "nft")),
        Step("test-hosts", f"python -m tests.hosts --directory {APPS}"),
        Step("bench-keys", "python -m tests.compat check-bench"),
        Step("check", "make check"),
        Step("install-git", "python -m tests.release.install git"),
        Step("install-wheel", "python -m tests.release.install wheel"),
        Step("chaos-etcd", "ETCD_SEED=$$ ETCD_KILLS=20 python -m pytest -s tests/live/etcd/test_histories.py"),
        Step("fuzz", "python -m tests.fuzz && python -m tests.fuzz.requests"),
        Step("docs", "make docs"),
        # SQLAlchemy's pytest plugin takes over collection, so its suite has a run and a configuration of its own.
        Step("test-sqlalchemy", 'python -m pytest tests/sqlalchemy_suite --dburi "argosy:///$OUTPUT/data"'),
        Step("test-sharded", "make ci-sharded"),
    ]
    return [
        Step("test", "make test", programs=TEST_PROGRAMS),
        Step("test-extended", f"python {PYTEST} --tier extended --durations 10", programs=TEST_PROGRAMS),
        Step("test-oldest", oldest, programs=(*TEST_PROGRAMS, "micromamba")),
        sized("test-long", f"python {PYTEST} --tier long --durations 20", "-m 'not longest'", TEST_PROGRAMS),
        _test_compiled(is_full),
        *(step._replace(cores=1) for step in paired),
        sized("test-system", "python -m tests.system", "--seconds 0"),  # Every case runs once.
        Step("cpu-time", "python -m tests.release.compare"),
        Step("soak", "python -m tests.simulator.soak"),
        Step("explore", "python -m tests.explore --minutes 10"),
        sized("mutants", "python -m tests.mutants", f"--since {LAST_RELEASE}"),
        *(_longest_checks() if is_full else []),
    ]


def _longest_checks() -> list[Step]:
    # A test that counts lines can fail under a tracer, so this step only requires the report.
    coverage = (
        f'export COVERAGE_FILE="$OUTPUT/data"; coverage run {PYTEST} {CI_TIERS}; '
        'coverage combine --quiet && coverage report --format total && coverage html --directory "$OUTPUT/html"'
    )
    return [
        *(Step(f"stress-{each}", f"python -m tests.stress.{each}") for each in ("history", "loaders", "large")),
        *(
            Step(f"stress-{each}", f"python -m tests.stress.{each}", programs=SERVER_PROGRAMS)
            for each in ("memory", "plans")
        ),
        Step("stress-undo", "python -m pytest -o faulthandler_timeout=0 tests/live/test_undo.py --undo-rows 1000000"),
        Step("system-unscheduled", "python -m tests.system --no-schedule --seconds 0"),
        Step("test-restarts", f"{DIFFERENTIAL}.restarts"),
        Step("test-compiled-short", "make ci-compiled"),
        Step("coverage", coverage, programs=TEST_PROGRAMS),
        # With the default retention period of a node, garbage would grow for more than half of the run.
        Step("endurance", 'python -m tests.perf endurance --minutes 120 --retention-seconds 300 --output "$OUTPUT"'),
    ]


def measurements() -> list[Step]:
    """Return the measurements of the manual. They must fit into 50 minutes on two slow cores."""

    def measure(name: str, *benchmarks: str, bench: str = PLAIN_BENCH, **fields: Any) -> Step:
        commands = [f'{bench} {each} --json >> "$OUTPUT/results.json"' for each in benchmarks]
        return Step(name, " && ".join(commands), **fields)

    # A run on a cluster spans two flushes of the memtable. `embedded` has five times as many runs, so each spans one.
    on_clusters = [each for each in HEADLINE_BENCHMARKS if not each.startswith(("embedded", "tpcc"))]
    headline = ["embedded --seconds 3", *(f"{each} --seconds 6" for each in on_clusters)]
    one_range = [f"kv {each} --peer etcd --seconds 2" for each in ("--write", "--read", "--write --connections 1")]
    # Transfers are left out, because their speed-up needs 18 minutes to come within a tenth.
    curve = "scaling --realistic --workload put --nodes 3,6,9 --peer etcd --members 3,7 --seconds 4"
    peers = (*SERVER_PROGRAMS, "etcd", "pgbench")
    return [
        measure("scaling", f"{curve} --keep-going --runs 8 --extra-seconds 240", programs=("etcd",)),
        measure("headline", *headline, programs=peers),
        measure("one-range", *one_range, programs=("etcd",)),
        measure("failover", "failover"),
        measure("planes", 'planes --nodes 3,9 --plot "$OUTPUT/planes.png"'),
        measure("features", "features", omission="^skipped the .*", programs=(*SERVER_PROGRAMS, "etcd", "sqlite3")),
        Step("build", _build()),
        measure("compiled", *headline, bench=COMPILED_BENCH, omission="^measuring interpreted .*", programs=peers),
    ]
