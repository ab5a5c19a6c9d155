"""Run the schedules that depart once or twice from a calm run, and search the states of three Raft cores."""

import argparse
import os
import sys
from pathlib import Path

from tests.explore import adding, locked, narrow, plain, shapes
from tests.explore.campaign import Campaign
from tests.explore.departures import Schedule, parse_departure
from tests.explore.forking import SCENARIOS, WRITTEN_SCENARIOS, Failure, explore_once, warm_stage
from tests.explore.play import Play
from tests.explore.raft_bounds import SEARCHES
from tests.explore.raft_states import search
from tests.mutants.mutant import ROOT
from tests.simulator.runner.trace import enable_trace


def main(arguments: list[str]) -> int:
    """Run the command. Returns 1 at the first schedule that fails, and otherwise 0."""
    options = _parse(arguments)
    if options.replay is not None:
        _replay(options.only[0], tuple(options.replay))
        return 0
    for name in filter(SEARCHES.__contains__, options.only):
        print(f"{name}: {search(name):,} states (all)", flush=True)
    names = [name for name in options.only if name not in SEARCHES]
    try:
        if options.departures == 1:
            for name in names:
                print(f"{name}: {explore_once(name, options.every):,} schedules", flush=True)
        elif names:
            campaign = Campaign(names, options.progress)
            campaign.run(60 * options.minutes, options.jobs)
            for name in names:
                print(f"{name}: {campaign.progress[name]}")
    except Failure as failure:
        print(failure)
        return 1
    return 0


def _replay(name: str, schedule: Schedule) -> None:
    play = Play(warm_stage(), schedule)
    enable_trace(play.stage, print)
    SCENARIOS[name](play)
    play.check()
    print("The schedule passes.")


def _parse(arguments: list[str]) -> argparse.Namespace:
    parser = argparse.ArgumentParser(prog="python -m tests.explore", description=__doc__)
    parser.add_argument(
        "--only",
        type=_select,
        default=[*SEARCHES, *WRITTEN_SCENARIOS, *shapes.GROUPS],
        metavar="NAME,...",
        help="Run only these scenarios, or the groups plain, locked, narrow, adding, shapes and raft.",
    )
    parser.add_argument(
        "--departures",
        type=int,
        choices=(1, 2),
        default=2,
        help="Depart this often in a schedule, and once less in a group of shapes.",
    )
    parser.add_argument("--every", type=int, default=1, help="With one departure, run one in so many schedules.")
    parser.add_argument("--minutes", type=float, default=10.0, help="Limit the time for two departures.")
    parser.add_argument("--jobs", type=int, default=os.cpu_count(), help="Use this many processes for two departures.")
    parser.add_argument("--progress", type=Path, default=ROOT / "build/explore.json", help="Resume from this file.")
    parser.add_argument(
        "--replay", type=parse_departure, nargs="*", metavar="ACTION@FRAME", help="Trace one schedule of one scenario."
    )
    options = parser.parse_args(arguments)
    if options.replay is not None and (len(options.only) != 1 or options.only[0] not in SCENARIOS):
        parser.error("--replay needs --only with one scenario of the cluster")
    if options.jobs < 1:
        parser.error("--jobs must be at least 1")
    return options


def _select(text: str) -> list[str]:
    choices = {"plain": [*plain.SCENARIOS], "locked": [*locked.SCENARIOS], "narrow": [*narrow.SCENARIOS]}
    choices |= {"adding": [*adding.SCENARIOS], "shapes": [*shapes.GROUPS], "raft": [*SEARCHES]}
    choices |= {name: [name] for name in (*WRITTEN_SCENARIOS, *shapes.GROUPS, *SEARCHES)}
    try:
        return [name for each in text.split(",") for name in ([each] if each in shapes.SCENARIOS else choices[each])]
    except KeyError as error:
        raise argparse.ArgumentTypeError(f"there is no scenario {error}; choose from {', '.join(choices)}") from None


if __name__ == "__main__":
    sys.exit(main(sys.argv[1:]))
