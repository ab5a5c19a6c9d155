"""One seed with and without forced restarts: the answers, the notices and the state of the session must agree."""

import re
from collections import Counter
from contextlib import nullcontext

from argosy.sql.base.errors import SqlError
from argosy.sql.executor.session_state import LAST_SEQUENCE
from tests.postgres_differential.histories import generator as histories
from tests.postgres_differential.histories.subjects import Argosy, Node, format_rows
from tests.postgres_differential.restarts import sessions
from tests.postgres_differential.restarts.forcing import forced_restarts
from tests.postgres_differential.scenario import Scenario


def session_state(subject: Argosy) -> dict:
    """Return all that a later statement could observe, apart from rows and the ids of objects."""
    session = subject.client.session
    state = session.state
    attempt = session.transactions.state
    locks = attempt and attempt.transaction.state.locks
    return {
        "status": session.status,
        "settings": {name: state.settings.value(name) for name in state.settings.session},
        "modes": state.modes,
        "savepoints": [each.name for each in state.savepoints()],
        "currval": sorted(value for key, value in state.drawn.items() if key != LAST_SEQUENCE),
        "lastval": state.drawn.get(state.drawn.get(LAST_SEQUENCE)),
        "advisory locks": {key: (*each.counts, each.for_transaction) for key, each in state.locks.holds.items()},
        "has locks": bool(locks and locks.wanted),
        "channels": sorted(state.listener.channels),
        "received": [(each.channel, each.payload) for each in state.listener.backlog],
        "outbox": attempt and attempt.outbox and [*attempt.outbox.notifications, *attempt.outbox.subscriptions],
        "deferred checks": attempt and len(attempt.deferred_checks),
        "cursors": [(name, each.cursor and each.cursor.position) for name, each in state.results.portals],
        "temporary tables": sorted(state.on_commit.values()),
    }


def _run_queries(seed, subject, record):
    client = subject.client

    def execute(statement):
        try:
            if statement.parameters:
                client.prepare("", statement.text, tuple(each.oid for each in statement.parameters))
                answer = client.execute("", *(each.text for each in statement.parameters))
            else:
                answer = client.answer(statement.text)
        except SqlError as error:
            record(statement.text, (error.state, client.notices()))
            return False
        record(
            statement.text,
            (answer.tag, answer.texts if statement.ordered else format_rows(answer.texts), client.notices()),
        )
        return True

    client(f"SET default_transaction_isolation = '{histories.ISOLATION_LEVELS[seed % 4]}'")
    Scenario(seed, execute).run()


def _run_history(seed, subject, record):
    for step in histories.generate(seed):
        record(step.text, subject.run(step))


def _run_session(seed, subject, record):
    for text in sessions.generate(seed):
        record(text, subject.send(text))


GENERATORS = {"queries": _run_queries, "histories": _run_history, "sessions": _run_session}


def _trace(node: Node, generator: str, seed: int, restarts) -> list[tuple[str, dict]]:
    steps = []

    def record(text, answer):
        steps.append((text, {"answer": re.sub(r"pg_temp_\d+", "pg_temp", str(answer)), **session_state(subject)}))

    with node.new_subject() as subject, restarts:
        GENERATORS[generator](seed, subject, record)
    return steps


def find_difference(node: Node, generator: str, seed: int, modes: tuple[str, ...], counts: Counter) -> str:
    """Return a description of the first difference, or an empty text."""
    plain = _trace(node, generator, seed, nullcontext())
    for mode in modes:
        forced = _trace(node, generator, seed, forced_restarts(mode, counts))
        for (text, expected), (_, found) in zip(plain, forced, strict=True):
            counts["statements"] += 1
            for name in (each for each in expected if expected[each] != found[each]):
                return f"{text}\n-- {name}\n--   plain: {expected[name]}\n--   with restarts ({mode}): {found[name]}"
    return ""
