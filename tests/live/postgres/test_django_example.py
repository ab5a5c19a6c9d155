"""The project in examples/django_project, used as its README says, in a database of its own."""

import os
import subprocess
import sys
from pathlib import Path

import psycopg
import pytest

PROJECT = Path(__file__).resolve().parents[3] / "examples" / "django_project"

# It runs in `manage.py shell`. The first attempts of all guests count the bookings before any of them adds one.
VISITS = """
import threading
from concurrent.futures import ThreadPoolExecutor

from django.core.management import call_command
from django.db.models.signals import pre_save
from django.test import Client
from django.contrib.auth.models import User
from tickets.models import Booking, Event

call_command("migrate", verbosity=0)
call_command("makemigrations", check=True, dry_run=True, verbosity=0)
admin = Client(SERVER_NAME="localhost")
admin.force_login(User.objects.create(username="root", is_staff=True, is_superuser=True))
assert admin.post("/admin/tickets/event/add/", {"slug": "opera", "seats": 3}).status_code == 302

guests = [f"guest-{number}" for number in range(6)]
barrier, waited = threading.Barrier(len(guests), timeout=120), set()

def wait_for_all(instance, **_):
    if instance.guest not in waited:
        waited.add(instance.guest)
        barrier.wait()

def book(guest):
    return Client(SERVER_NAME="localhost").put(f"/events/opera/bookings/{guest}").status_code

pre_save.connect(wait_for_all, sender=Booking)
with ThreadPoolExecutor(len(guests)) as pool:
    statuses = sorted(pool.map(book, guests))
assert statuses == [201] * 3 + [409] * 3, statuses
assert admin.get("/events/").json() == {"opera": 0}
assert b"3 bookings" in admin.get("/admin/tickets/booking/").content
assert b"1 event" in admin.get("/admin/tickets/event/?q=PER").content
"""


@pytest.fixture(scope="module")
def manage(server):
    def run(*arguments):
        environment = os.environ | {"PGHOST": "127.0.0.1", "PGPORT": str(server.port), "PGDATABASE": "tickets"}
        command = [sys.executable, "-B", "manage.py", *arguments]
        done = subprocess.run(command, cwd=PROJECT, env=environment, capture_output=True, text=True, timeout=300)
        assert done.returncode == 0, done.stderr
        return done.stderr

    with server.connect() as connection:
        connection.execute("CREATE DATABASE tickets")
    return run


def test_concurrent_guests_do_not_overbook_and_the_test_runner_leaves_them_alone(server, manage):
    manage("shell", "--no-imports", "--command", VISITS)
    assert "Ran 1 test" in manage("test", "--noinput")
    with server.connect(dbname="tickets") as connection:
        assert connection.execute("SELECT count(*) FROM tickets_booking").fetchone() == (3,)
    with pytest.raises(psycopg.OperationalError, match='database "test_tickets" does not exist'):
        server.connect(dbname="test_tickets")
