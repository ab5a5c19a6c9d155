"""The runs of schedules. Each has a process of its own, which is forked where it departs from a shorter schedule."""

import gc
import os
import pickle
import signal
from collections.abc import Sequence
from functools import cache
from tempfile import TemporaryFile
from typing import IO, NamedTuple, NoReturn

from argosy.node.base import codec
from argosy.node.base.scratch import ScratchFile
from argosy.testing.checkers.history import Violation
from argosy.txn.contention.modes import SHARE
from argosy.txn.coordinator.ending import HOLD_SECONDS
from tests.explore import adding, locked, narrow, plain, shapes
from tests.explore.departures import DELAY_SECONDS, Departure, Schedule, Sent, next_departures
from tests.explore.play import Play
from tests.explore.stage import A1, A2, A3, KEYS, V1, V2, V3, Stage

WRITTEN_SCENARIOS = plain.SCENARIOS | locked.SCENARIOS | narrow.SCENARIOS | adding.SCENARIOS
SCENARIOS = WRITTEN_SCENARIOS | shapes.SCENARIOS
CPU_SECONDS_MAX = 20  # A schedule takes a few hundredths of a second, unless the code loops.


class Failure(Violation):
    """A schedule has failed. `kind` is the class of the original exception."""

    def __init__(self, message: str, kind: type[Exception] = Violation) -> None:
        super().__init__(message)
        self.kind = kind


class _Run(NamedTuple):
    name: str
    schedule: Schedule
    branches: Sequence[Departure]
    results: IO[bytes]


@cache
def warm_stage() -> Stage:
    """Return the stage, with all keys written, and with the connections, routes and imports that scenarios need."""
    play = Play(Stage())
    play.explore()
    play.do(play.begin().write(b"", *KEYS).commit())
    for keys in (V1, V2, V3), (V2, V3), (V3,), (V1, V3):
        play.sleep(HOLD_SECONDS + DELAY_SECONDS)
        play.lose_locks()
        play.do(play.begin().read(*KEYS).pin().lock(SHARE, A1, A2).update(*keys).commit())
    play.lose_locks()
    play.sleep(1.0)
    play.check()
    _decode_all_classes()
    assert [play.stage.leader(key) for key in (A1, A2, A3)] == [1, 2, 3], "each node must lead its range"
    return play.stage


def _decode_all_classes() -> None:
    """Give the decoder every loaded class. Each schedule would otherwise rebuild it for each class that is new."""
    decoder = codec._decoder
    decoder._classes = frozenset(codec._classes_by_tag(len(codec._message_classes)).values())
    decoder.decode = codec._build_decoder(decoder._classes)


def run(name: str, schedule: Schedule = (), branches: Sequence[Departure] = ()) -> list[Sent]:
    """Run a schedule, and its extension by each of `branches`. Returns its frames, or raises the first `Failure`."""
    stage = warm_stage()
    with TemporaryFile(buffering=0) as results:
        request = _Run(name, schedule, branches, results)
        child = os.fork()
        if not child:
            _play(stage, request)
        os.waitpid(child, 0)
        results.seek(0)
        result = pickle.loads(results.read())
    if isinstance(result, Failure):
        raise result
    return result


def explore_once(name: str, every: int = 1) -> int:
    """Run a scenario's calm schedule and one in `every` with one departure. Returns their number, or raises `Failure`.

    For a group of shapes, it runs only the calm schedule of one in `every` shapes.
    """
    if name in shapes.GROUPS:
        sample = list(shapes.GROUPS[name])[::every]
        for each in sample:
            run(each)
        return len(sample)
    departures = list(next_departures(run(name), (), is_last=True))[::every]
    run(name, (), departures)
    return 1 + len(departures)


def _play(stage: Stage, request: _Run) -> NoReturn:
    """Play in a forked process. Of it and its children, only the first to fail or else the last to end has a result."""
    status = 1
    play = Play(stage, request.schedule)
    try:
        gc.disable()  # A collection would copy every page of the parent.
        # A branch may share the file of spilled writes, because its parent waits and it only appends.
        ScratchFile._check_process = lambda _: None
        _limit_cpu()
        play.before_frame = lambda number: _branch(play, request, number)
        SCENARIOS[request.name](play)
        play.check()
        assert all(each.frame < len(play.frames) for each in play.schedule), "the run must reach each departure"
        if play.schedule == request.schedule:
            request.results.write(pickle.dumps(play.frames))
        status = 0
    except Exception as error:
        request.results.write(pickle.dumps(_failure(request.name, play, error)))
    finally:
        os._exit(status)


def _branch(play: Play, request: _Run, number: int) -> None:
    if play.schedule != request.schedule:
        return
    for departure in request.branches:
        if departure.frame == number:
            child = os.fork()
            if not child:
                play.schedule += (departure,)
                _limit_cpu()
                return
            _, status = os.waitpid(child, 0)
            if status:
                os._exit(1)


def _limit_cpu() -> None:
    def on_timeout(*_: object) -> None:
        raise Violation(f"the schedule did not end within {CPU_SECONDS_MAX} s of CPU time")

    signal.signal(signal.SIGPROF, on_timeout)
    signal.setitimer(signal.ITIMER_PROF, CPU_SECONDS_MAX)


def _failure(name: str, play: Play, error: Exception) -> Failure:
    lines = [f"{type(error).__name__}: {error}"]
    lines += [f"  {each}: {play.frames[each.frame]}" for each in play.schedule if each.frame < len(play.frames)]
    lines.append(" ".join(["Replay: python -m tests.explore --only", name, "--replay", *map(str, play.schedule)]))
    return Failure("\n".join(lines), type(error))
