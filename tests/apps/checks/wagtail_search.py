"""Wagtail's migrations, and searches for published pages. The expected results are those of PostgreSQL 15."""

import django
from django.conf import settings
from django.core.management import call_command
from workers import login_of

LOGIN = dict(zip(("HOST", "PORT", "USER", "NAME"), login_of(0), strict=True))
TITLES = ("Ripe pears and figs", "The pear tree", "Well-known running shoes", "Mail ann@example.org about pears, pears")

settings.configure(
    DATABASES={"default": {"ENGINE": "django.db.backends.postgresql", **LOGIN}},
    SECRET_KEY="check",
    STATIC_URL="/static/",
    INSTALLED_APPS=[
        *(f"django.contrib.{each}" for each in ("auth", "contenttypes", "postgres")),
        *("wagtail", "wagtail.admin", "wagtail.users", "wagtail.search", "taggit"),
    ],
)
django.setup()

from wagtail.models import Page  # noqa: E402  Models need the settings.
from wagtail.search.query import Phrase, PlainText  # noqa: E402

# Each result is an index into TITLES with its score.
SEARCHES = (
    ("pear", [(1, 0.91189063), (3, 0.75990885), (0, 0.60792708)]),
    ("run", [(2, 0.36475625)]),
    ("well-known", [(2, 0.59461931)]),
    ("ann@example.org", [(3, 0.60792708)]),
    ("the", []),
    (Phrase("ripe pears"), [(0, 0.99103218)]),
    (PlainText("pear fig", operator="or"), [(0, 0.60792708), (1, 0.45594531), (3, 0.37995443)]),
    (PlainText("pear") & ~PlainText("fig"), [(1, 0.91189063), (3, 0.75990885)]),
)

call_command("migrate", verbosity=0)
for title in TITLES:
    Page.objects.get(depth=2).add_child(instance=Page(title=title)).save_revision().publish()
call_command("update_index", verbosity=0)
for query, expected in SEARCHES:
    pages = Page.objects.search(query).annotate_score("score")
    found = [(TITLES.index(each.title), round(each.score, 8)) for each in pages]
    assert found == expected, (query, found)
assert [each.title for each in Page.objects.autocomplete("ripe f")] == [TITLES[0]]
print(f"{len(SEARCHES)} searches have PostgreSQL's results and scores")
