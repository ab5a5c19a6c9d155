"""The admin's pages for events and bookings."""

from django.contrib import admin

from .models import Booking, Event

admin.site.register(Event, list_display=("slug", "seats"), search_fields=("slug",))
admin.site.register(
    Booking, list_display=("guest", "event", "created"), list_filter=("event",), date_hierarchy="created"
)
