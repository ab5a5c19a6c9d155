"""Full-text search through Django, through pg_dump in both directions, and under a timeout."""

import subprocess
import sys

import psycopg
import pytest

from argosy.bench.harness.postgres import PostgresServer, clean_environment, find_program, missing_tools

SCHEMA = """
CREATE TABLE posts (
    id int PRIMARY KEY, language regconfig DEFAULT 'english', body varchar(80), extra tsvector, wanted tsquery,
    words tsvector GENERATED ALWAYS AS (setweight(to_tsvector(language, body), 'A')) STORED, CHECK (NOT extra @@ 'spam')
);
CREATE INDEX ON posts USING gin (words);
CREATE INDEX ON posts USING gin (to_tsvector('english', body));
CREATE VIEW found AS SELECT p.*, ts_rank(words, q) FROM posts p, to_tsquery('simple', 'pear:*') q WHERE words @@ q;
INSERT INTO posts VALUES (1, 'english', 'Ripe pears', 'it''s:1B a\\\\b', 'a:* <2> !b'), (2, 'simple', 'Pears', '', '');
"""
DJANGO = """
import sys, django.conf
main = dict(ENGINE="django.db.backends.postgresql", HOST="127.0.0.1", PORT=sys.argv[1], USER="argosy", NAME="argosy")
django.conf.settings.configure(DATABASES={"default": main}, INSTALLED_APPS=["django.contrib.postgres"])
django.setup()
from django.contrib.postgres.indexes import GinIndex
from django.contrib.postgres.search import SearchHeadline, SearchQuery, SearchRank, SearchVector, SearchVectorField
from django.db import connection, models

class Post(models.Model):
    body = models.TextField()
    language = models.CharField(max_length=20, default="english")
    words = SearchVectorField(null=True)

    class Meta:
        app_label = "searched"
        indexes = [GinIndex(SearchVector("body", config="english"), name="searched_body"), GinIndex(fields=["words"])]

with connection.schema_editor() as editor:
    editor.create_model(Post)
posts = Post.objects
posts.bulk_create([Post(body="Ripe pears"), Post(body="Pears and figs")])
posts.update(words=SearchVector("body", weight="A", config=models.F("language")) + SearchVector("id", "language"))
assert posts.get(body__search="a fig").id == 2
assert posts.get(words=SearchQuery("pear") & ~SearchQuery("fi:*", search_type="raw")).id == 1
query = SearchQuery("ripe pear", search_type="phrase") | SearchQuery("x -y", search_type="websearch", config="simple")
rank = SearchRank(models.F("words"), query, weights=[0.1, 0.2, 0.3, 0.5], normalization=2, cover_density=True)
headline = SearchHeadline("body", query, config="english", start_sel="<i a='b'>", stop_sel="</i>", highlight_all=True)
best = posts.annotate(rank=rank, headline=headline).order_by("-rank")[0]
assert (best.rank, best.headline) == (0.125, "<i a='b'>Ripe</i> <i a='b'>pears</i>"), vars(best)
"""


def test_django_searches(server):
    subprocess.run([sys.executable, "-c", DJANGO, str(server.port)], check=True)


@pytest.mark.parametrize("value", ["to_tsvector(repeat('a_', 2000000))", "repeat('a:1 ', 4000000)::tsvector"])
def test_long_text_can_be_interrupted(connection, value):
    connection.execute("SET statement_timeout = 100")
    with pytest.raises(psycopg.errors.QueryCanceled):
        connection.execute(f"SELECT {value}")


def run_program(name, *arguments, text=None):
    command = [find_program(name), *arguments]
    return subprocess.check_output(command, input=text, text=True, env=clean_environment())


def contents(url):
    indexes = "SELECT indexdef FROM pg_indexes WHERE tablename = 'posts' ORDER BY 1"
    return run_program("psql", "-X", "-c", "TABLE found ORDER BY id", "-c", indexes, url)


@pytest.mark.long
@pytest.mark.parametrize("is_export", [False, True], ids=["from PostgreSQL", "to PostgreSQL"])
def test_dump_restores_on_the_other_system(server, connection, is_export):
    if missing_tools("pg_dump", "psql"):
        pytest.skip("PostgreSQL is not installed")
    with PostgresServer({"fsync": "off"}) as postgres:
        if is_export and int(postgres.version()) < connection.info.server_version // 10_000:
            pytest.skip("pg_dump refuses a server that reports a later version than its own")
        name = f"searched_{int(is_export)}"
        connection.execute(f"CREATE DATABASE {name}")
        ours = f"{server.url()}?dbname={name}"
        source, target = (ours, postgres.url) if is_export else (postgres.url, ours)
        run_program("psql", "-X", "-c", SCHEMA, source)
        run_program("psql", "-X", "-vON_ERROR_STOP=1", target, text=run_program("pg_dump", "-Ox", source))
        assert contents(target) == contents(source)
