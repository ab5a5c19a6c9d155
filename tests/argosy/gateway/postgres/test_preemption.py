"""Paused statements continue one at a time, and instructions and errors pass through unchanged."""

from argosy.gateway.postgres.preemption import Preemption
from argosy.node.base.coroutine import CoroutineRunner, Gather, Sleep


def test_each_step_continues_one_paused_statement_in_turn():
    preemption, runner, turns = Preemption(), CoroutineRunner(lambda *_: None), []

    def statement(name):
        for _ in range(3):
            yield Sleep(0.0)
            turns.append(name)

    workers = {name: preemption.wrap(statement(name), lambda each: each) for name in "abcd"}
    for each in workers.values():
        runner.start(each)
    workers["a"].close()  # It was about to continue.
    workers["c"].close()
    while runner.wake_at == 0.0:
        before = len(turns)
        runner.step(0.0)
        assert len(turns) <= before + 1
    assert "".join(turns) == "bdbdbd"


def test_errors_reach_the_statement_and_its_caller():
    runner, outcomes = CoroutineRunner(lambda *_: None), []

    def failing():
        yield Sleep(1.0)
        raise KeyError("part")

    def statement():
        try:
            yield from Gather((failing(),))
        except KeyError as error:
            raise ValueError(error.args[0]) from None

    runner.start(Preemption().wrap(statement(), lambda each: each), lambda value, error: outcomes.append(repr(error)))
    runner.step(1.0)
    assert outcomes == ["ValueError('part')"]
