"""The command line of the measurements."""

from argosy.bench.cli import BenchGroup
from tests.perf.check import check_command
from tests.perf.cost.run import cost_command
from tests.perf.endurance.run import endurance_command
from tests.perf.large.run import large_command

main = BenchGroup(
    commands=[check_command, cost_command, endurance_command, large_command],
    context_settings={"help_option_names": ["-h", "--help"], "show_default": True},
    help="Measure what only Argosy's developers need. Data directories are created in $ARGOSY_BENCH_DIR, or in /tmp.",
)

if __name__ == "__main__":
    main()
