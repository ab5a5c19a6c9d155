"""An application for uWSGI that opens its databases before the fork. Each answer names what was read or stored."""

import os

import argosy
from argosy import dbapi
from argosy.node.base import fork

if "FORK_BY_PID" in os.environ:  # as on a kernel that cannot wipe a page in the child
    fork._wiped_page = None
    fork.unforked[0] = 0

shared = argosy.open("shared", shared=True, timeout=60)
private = argosy.open("private")
connection = dbapi.connect(shared, autocommit=True)
connection.execute("CREATE TABLE orders (id INTEGER PRIMARY KEY)")
private["read"] = "before the fork"
shared.batch((f"user/{number}", f"name {number}") for number in range(int(os.environ["USERS"])))


def application(environ, start_response):
    number = int(environ["PATH_INFO"][1:])
    name = shared[f"user/{number}"].decode()
    shared[f"order/{number}"] = "paid"
    (order,) = connection.execute("INSERT INTO orders VALUES (?) RETURNING id", (number,)).fetchone()
    try:
        outcome = private.get("read") if number % 2 else private.put(f"order/{number}", "stored")
    except argosy.NodeError:
        outcome = "refused"
    assert fork.unforked[0] == (fork._wiped_page is not None), "only the wiped page saves the system call"
    start_response("200 OK", [])
    return [f"{name}, order {order}, {outcome}".encode()]
