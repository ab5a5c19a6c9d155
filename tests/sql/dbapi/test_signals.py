"""The exception of a signal handler leaves the interrupted call as it is, and nothing stays open."""

import json
import signal
from contextlib import closing

import pytest
from sqlglot.tokenizer_core import TokenizerCore

import argosy
from argosy import dbapi
from argosy.dbapi import directories


def raise_timeout(*_):
    raise TimeoutError


@pytest.fixture
def interrupt(monkeypatch):
    """Return a function that makes a signal arrive before the next call of an attribute."""

    def before(owner, name):
        original = getattr(owner, name)

        def interrupted(*arguments, **named):
            monkeypatch.setattr(owner, name, original)
            signal.raise_signal(signal.SIGUSR1)
            return original(*arguments, **named)

        monkeypatch.setattr(owner, name, interrupted)

    previous = signal.signal(signal.SIGUSR1, raise_timeout)
    yield before
    signal.signal(signal.SIGUSR1, previous)


def test_timeout_is_not_a_syntax_error(interrupt):
    with closing(dbapi.connect(":memory:")) as connection:
        interrupt(TokenizerCore, "_scan")
        with pytest.raises(TimeoutError):
            connection.execute("SELECT 'interrupted'")


def test_timeout_is_not_a_failure_to_connect(interrupt, tmp_path):
    interrupt(directories, "_inodes")
    with pytest.raises(TimeoutError):
        dbapi.connect(tmp_path)
    argosy.open(tmp_path).close()


def test_timeout_is_not_an_invalid_value(interrupt):
    with argosy.open(":memory:") as db:
        mapping = db.mapping("numbers", codec=json)
        mapping[1] = 1
        interrupt(json.JSONEncoder, "encode")
        with pytest.raises(TimeoutError):
            mapping[1] = 2
        interrupt(json.JSONDecoder, "decode")
        with pytest.raises(TimeoutError):
            mapping.get(1)


def test_interrupted_close_releases_the_directory(interrupt, tmp_path):
    connection = dbapi.connect(tmp_path)
    interrupt(directories, "is_nested")
    with pytest.raises(TimeoutError):
        connection.close()
    argosy.open(tmp_path).close()
