"""The scenarios for adds in transactions (rules K6 to K8). Each counter starts at 0."""

from argosy.testing.checkers.history import Outcome
from argosy.txn.protocol.replies import AddRefused, Committed, PrewriteResponse
from argosy.txn.requests.write import OnePhaseCommit, Prewrite
from tests.explore.plain import ROUND_SECONDS
from tests.explore.play import Play, by_name
from tests.explore.stage import A1, C1, C2, C3


def last_unit(play: Play) -> None:
    """A transfer and a one-phase commit each take the last unit of a counter."""
    play.do(play.begin().add(C3, 1).commit())
    across = play.begin().add(C2, 1).add(C3, -1, minimum=0)
    within = play.begin().add(C3, -1, minimum=0)
    play.explore()
    play.start(across.commit())
    play.do(within.commit())
    play.do(across)
    play.expect([across.refusal, within.refusal].count(None) == 1, "exactly one of the two is refused")


def stale_amount(play: Play) -> None:
    """An add is refused after the read that led to it has changed, so the refusal must not be reported."""
    play.do(play.begin().add(C2, 1).commit())
    writer = play.do(play.begin().read(A1).add(C2, -2, minimum=0).add(C3, 2))
    play.do(play.begin().append(A1).add(C2, 1).add(C3, 1).commit())
    play.do(play.begin().add(C2, -1).commit())
    play.explore()
    play.do(writer.commit())
    play.expect(writer.outcome is Outcome.FAILED and writer.refusal is None, "the transaction is aborted")


def lost_add_reply(play: Play) -> None:
    """The replies to a one-phase commit and to a prewrite are lost. Their adds would be refused a second time."""
    within = play.start(play.begin().add(C2, 1, maximum=1).commit())
    play.catch(Committed)
    play.do(within)
    across = play.start(play.begin().add(C1, 1).add(C3, 1, maximum=1).commit())
    play.catch(PrewriteResponse)
    play.start(play.begin().read(C1, C3).commit())  # This recovers the commit, and resolves its intents.
    play.explore()
    play.do(across)
    play.expect(within.outcome is across.outcome is Outcome.OK, "both commit")


def late_add(play: Play) -> None:
    """The first attempt of a one-phase commit overtakes the refusal of the second, once the bound holds."""
    writer = play.start(play.begin().add(C2, -1, minimum=0).commit())
    attempt = play.catch(OnePhaseCommit)
    refusal = play.catch(AddRefused)
    play.do(play.begin().add(C2, 1).commit())
    play.explore()
    play.release(attempt)
    play.sleep(ROUND_SECONDS)
    play.release(refusal)
    play.do(writer)
    play.expect(writer.outcome is Outcome.OK, "the client reports the commit of the late attempt")


def late_adding_prewrite(play: Play) -> None:
    """The first attempt of a prewrite overtakes the refusal of the second, and a reader recovers the commit."""
    writer = play.start(play.begin().add(C2, 1).add(C3, -1, minimum=0).commit())
    attempt = play.catch(Prewrite)
    refusal = play.catch(AddRefused)
    play.do(play.begin().add(C3, 1).commit())
    play.release(attempt)
    play.sleep(ROUND_SECONDS)
    play.do(play.begin().read(C2, C3).commit())
    play.explore()
    play.release(refusal)
    play.do(writer)
    play.expect(writer.outcome is Outcome.OK, "the coordinator reports the commit of the late attempt")


def bound_holds_again(play: Play) -> None:
    """The bound holds when the client reads a refused key, and a rival takes the unit before the sum is written."""
    writer = play.start(play.begin().add(C2, -1, minimum=0).commit())
    refusal = play.catch(AddRefused)
    play.do(play.begin().add(C2, 1).commit())
    play.release(refusal)
    second_round = play.catch(OnePhaseCommit)
    play.explore()
    play.do(play.begin().add(C2, -1, minimum=0).commit())
    play.release(second_round)
    play.do(writer)
    play.expect(writer.outcome is Outcome.FAILED and writer.refusal is None, "the transaction is aborted")


SCENARIOS = by_name(last_unit, stale_amount, bound_holds_again, lost_add_reply, late_add, late_adding_prewrite)
