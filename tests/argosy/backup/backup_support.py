"""The helpers that test_backup.py shares with other tests."""

from argosy.backup.export import call_pd


def ask(db, message):
    return db.runner.run(call_pd(db._core, message))
