"""The tests that `manage.py test` runs, in a database that it creates and drops."""

from django.test import TestCase

from .models import Event


class BookingTests(TestCase):
    """Bookings through the API."""

    def test_last_seat_is_booked_once(self) -> None:
        """A repeated request succeeds, and another guest's is refused."""
        Event.objects.create(slug="recital", seats=1)
        answers = [self.client.put(f"/events/recital/bookings/{each}") for each in ("ada", "ada", "grace")]
        self.assertEqual([each.status_code for each in answers], [201, 200, 409])
        self.assertEqual(self.client.get("/events/").json(), {"recital": 0})
