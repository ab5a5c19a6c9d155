"""A Flask application that counts votes. Its gunicorn workers share one Argosy directory."""

import os
from uuid import UUID

from flask import Flask
from flask.typing import ResponseReturnValue

import argosy

app = Flask(__name__)
# The first process to open the directory runs the node. If it dies, another one takes over.
db = argosy.open(os.environ.get("ARGOSY_DATA", "votes-data"), shared=True)


def record_vote(tx: argosy.Transaction, ballot: UUID, choice: str) -> str:
    """Count a ballot unless it was counted before, and return the choice that it was counted for."""
    ballots, totals = tx.mapping("ballots"), tx.mapping("totals")
    if ballot not in ballots:
        ballots[ballot] = choice
        totals[choice] = totals.get(choice, 0) + 1
    return str(ballots[ballot])


@app.put("/ballots/<uuid:ballot>/<string(maxlength=100):choice>")
def put_ballot(ballot: UUID, choice: str) -> ResponseReturnValue:
    """Cast a vote. The client chooses the ballot's id, so a repeated request does not count twice."""
    return {"choice": db.run(record_vote, ballot, choice)}  # `run` retries the transaction after a conflict.


@app.get("/ballots/<uuid:ballot>")
def get_ballot(ballot: UUID) -> ResponseReturnValue:
    """Return the choice on a ballot."""
    choice = db.mapping("ballots").get(ballot)
    return ({"error": "no such ballot"}, 404) if choice is None else {"choice": choice}


@app.get("/totals")
def get_totals() -> ResponseReturnValue:
    """Return the number of votes for each choice."""
    return dict(db.mapping("totals").items())


@app.errorhandler(argosy.Aborted)
@app.errorhandler(argosy.Unavailable)
def not_written(error: Exception) -> ResponseReturnValue:
    """Report a request that had no effect."""
    return {"error": "nothing was written; try again"}, 503, {"Retry-After": "1"}


@app.errorhandler(argosy.OutcomeUnknown)
def maybe_written(error: Exception) -> ResponseReturnValue:
    """Report a vote that may have been counted. The ballot's id makes it safe to send again."""
    return {"error": "the vote may have been counted; repeat the same request"}, 504
