"""The admin, and the views of the application."""

from django.contrib import admin
from django.urls import include, path

urlpatterns = [path("admin/", admin.site.urls), path("events/", include("tickets.views"))]
