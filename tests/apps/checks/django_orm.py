"""Django's test runner with cloned databases, and the methods of its ORM that rely on waiting."""

import multiprocessing

import django
from django.conf import settings
from django.core.cache import cache
from django.core.management import call_command
from django.db import IntegrityError, connection, transaction
from django.test import TestCase, TransactionTestCase
from django.test.runner import DiscoverRunner
from workers import WORKERS, in_workers, login_of

ROUNDS = 20


def login(worker):
    return dict(zip(("HOST", "PORT", "USER", "NAME"), login_of(worker), strict=True))


settings.configure(
    DATABASES={"default": {"ENGINE": "django.db.backends.postgresql", **login(0)}},
    INSTALLED_APPS=["django.contrib.contenttypes", "django.contrib.auth"],
    CACHES={"default": {"BACKEND": "django.core.cache.backends.db.DatabaseCache", "LOCATION": "cached"}},
)
django.setup()

from django.contrib.auth.models import Group, User  # noqa: E402  Models need the settings.


class SavepointTest(TestCase):
    def test_transaction_goes_on_after_a_duplicate(self):
        Group.objects.create(name="staff")
        with self.assertRaises(IntegrityError), transaction.atomic():
            Group.objects.create(name="staff")
        self.assertEqual(Group.objects.count(), 1)


class FlushTest(TransactionTestCase):
    def test_row_can_be_locked(self):
        Group.objects.create(name="staff")
        with transaction.atomic():
            self.assertEqual(Group.objects.select_for_update(nowait=True, of=["self"]).get().name, "staff")


def work(worker):
    """Return how many of the shared groups and users this worker has created."""
    connection.settings_dict.update(login(worker))
    created = 0
    for number in range(ROUNDS):
        group, is_new_group = Group.objects.get_or_create(name=f"team{number}")
        user, is_new_user = User.objects.update_or_create(username="shared", defaults={"last_name": str(worker)})
        user.groups.add(group)
        with transaction.atomic():
            counter = User.objects.select_for_update().get(username="counter")
            counter.first_name += "x"
            counter.save()
        cache.set(f"round of {worker}", number)
        assert cache.get(f"round of {worker}") == number
        created += is_new_group + is_new_user
    return created


multiprocessing.set_start_method("fork")  # With any other method, each worker would run this program again.
assert DiscoverRunner(interactive=False, parallel=2).run_tests([__name__]) == 0
call_command("migrate", verbosity=0)
call_command("createcachetable")
User.objects.create(username="counter")
connection.close()
assert sum(in_workers(work)) == ROUNDS + 1
assert User.objects.get(username="shared").groups.count() == ROUNDS
assert len(User.objects.get(username="counter").first_name) == WORKERS * ROUNDS
print(f"the test runner passed, and {WORKERS * ROUNDS} rounds lost no update and created no row twice")
