"""The tables. No constraint limits the number of bookings: the view's serializable transaction does."""

from django.db import models


class Event(models.Model):
    """An event with a fixed number of seats."""

    slug = models.SlugField(unique=True)
    seats = models.PositiveIntegerField()

    def __str__(self) -> str:
        return str(self.slug)


class Booking(models.Model):
    """One guest's seat at an event."""

    event = models.ForeignKey(Event, on_delete=models.CASCADE, related_name="bookings")
    guest = models.SlugField()
    created = models.DateTimeField(auto_now_add=True)

    class Meta:
        """A guest has at most one seat at an event."""

        constraints = (models.UniqueConstraint(fields=("event", "guest"), name="one_seat_per_guest"),)

    def __str__(self) -> str:
        return f"{self.guest} at {self.event}"
