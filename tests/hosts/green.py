"""The further checks under gevent: waits let others run, and timeouts, signals and forks leave a database usable."""

import os
import signal
import socket
from contextlib import closing, suppress

import gevent

import argosy
from argosy.node.transport.readiness import new_readiness
from tests.hosts.checks import check_api, expect, increment


def keep_writing(db):
    while True:
        db.run(increment)


def check_waits(db):
    def wait_for_lock():
        with db.lock("held"):
            return db["handed"]

    with db.lock("held"):
        waiter = gevent.spawn(wait_for_lock)
        waiter.join(0.1)
        db["handed"] = "over"
    expect(waiter.get(), b"over")


def check_interrupts(db):
    previous = signal.signal(signal.SIGALRM, signal.default_int_handler)
    for milliseconds in range(1, 20):
        writer = gevent.spawn(keep_writing, db)
        with gevent.Timeout(milliseconds / 1000, False):
            keep_writing(db)
        with suppress(KeyboardInterrupt):
            signal.setitimer(signal.ITIMER_REAL, milliseconds / 1000)
            keep_writing(db)
        writer.kill()
        expect(isinstance(writer.exception, Exception), False)
    signal.signal(signal.SIGALRM, previous)
    db["after"] = "interrupts"
    expect(db["after"], b"interrupts")


def check_timers():
    with closing(new_readiness()) as readiness:
        due = gevent.spawn_later(0, int)
        readiness.poll(0.0, 1)
        readiness.poll(0.0, 1)
    expect(due.ready(), True)


def check_fork():
    with argosy.open("forked", shared=True) as db:
        db["counter"] = "0"
        child = os.fork()
        for _ in range(30):
            db.run(increment)
        if not child:
            os._exit(0)
        expect(os.waitpid(child, 0)[1], 0)
    with argosy.open("forked") as db:
        expect(db["counter"], b"60")


def run():
    gevent.get_hub().NOT_ERROR += (KeyboardInterrupt,)  # gevent would print each one that it passes on.
    with socket.create_server(("127.0.0.1", 0)) as free:
        address = f"127.0.0.1:{free.getsockname()[1]}"
    with argosy.open("served", listen=address) as node, argosy.connect(address) as client:
        for db in (node, client):
            check_api(db)
            check_waits(db)
            check_interrupts(db)
    check_timers()
    check_fork()
