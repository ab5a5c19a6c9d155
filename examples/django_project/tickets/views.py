"""A JSON API that never books more seats than an event has."""

from django.db.models import Count, F
from django.http import HttpRequest, JsonResponse
from django.shortcuts import get_object_or_404
from django.urls import path, re_path
from django.views.decorators.csrf import csrf_exempt
from django.views.decorators.http import require_GET, require_http_methods

from .models import Event
from .retry import retry_atomic


@require_GET
def free_seats(_: HttpRequest) -> JsonResponse:
    """Return the number of free seats of each event."""
    events = Event.objects.annotate(free=F("seats") - Count("bookings")).order_by("slug")
    return JsonResponse(dict(events.values_list("slug", "free")))


@csrf_exempt  # The API uses no cookies.
@require_http_methods(["PUT"])
@retry_atomic
def book(_: HttpRequest, slug: str, guest: str) -> JsonResponse:
    """Book a seat. Repeating the request is harmless, so a client that got no answer can send it again.

    Two requests can both count the last seat as free. Only one of them commits, and the other one runs again.
    """
    event = get_object_or_404(Event, slug=slug)
    if booking := event.bookings.filter(guest=guest).first():
        return JsonResponse({"booking": booking.id})
    if event.bookings.count() >= event.seats:
        return JsonResponse({"error": "sold out"}, status=409)
    return JsonResponse({"booking": event.bookings.create(guest=guest).id}, status=201)


urlpatterns = [path("", free_seats), re_path(r"^(?P<slug>[-\w]+)/bookings/(?P<guest>[-\w]{1,50})$", book)]
