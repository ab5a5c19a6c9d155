"""The helpers that test_remote.py shares with other tests."""


def address_of(db):
    return db._runner.loop.transport._listener.address
