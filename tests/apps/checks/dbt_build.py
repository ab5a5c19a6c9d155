"""dbt builds independent models in four threads, so their schema changes run at the same time."""

import json
import subprocess
from pathlib import Path

import psycopg
from workers import WORKERS, login_of, url_of

REGIONS = ("north", "east", "south", "west")
target = dict(zip(("host", "port", "user", "dbname"), login_of(0), strict=True))
target |= {"type": "postgres", "password": "", "schema": "public", "threads": WORKERS}
FILES = {
    "dbt_project.yml": json.dumps({"name": "sales", "profile": "sales", "models": {"+materialized": "table"}}),
    "profiles.yml": json.dumps({"sales": {"target": "argosy", "outputs": {"argosy": target}}}),
    "seeds/sales.csv": "region,price\n" + "".join(f"{region},{price}\n" for region in REGIONS for price in (1, 2)),
    "models/revenue.sql": "{{ config(materialized='view') }}\n"
    + " UNION ALL ".join(f"SELECT total FROM {{{{ ref('{region}') }}}}" for region in REGIONS),
    # These two are in schemas of their own, and their second build goes through temporary tables.
    "models/latest.sql": "{{ config(materialized='incremental', unique_key='region', schema='marts') }}\n"
    "SELECT region, max(price) AS price FROM {{ ref('sales') }} GROUP BY region",
    "snapshots/history.sql": "{% snapshot history %}{{ config(unique_key='region', strategy='check', check_cols='all',"
    " target_schema='archive') }} SELECT * FROM {{ ref('latest') }}{% endsnapshot %}",
} | {
    f"models/{region}.sql": f"SELECT sum(price) AS total FROM {{{{ ref('sales') }}}} WHERE region = '{region}'"
    for region in REGIONS
}

for name, text in FILES.items():
    Path(name).parent.mkdir(exist_ok=True)
    Path(name).write_text(text)
for _ in range(2):  # The second build renames and drops the relations of the first.
    subprocess.run(["dbt", "--no-use-colors", "--no-version-check", "build"], check=True)
    with psycopg.connect(url_of(1)) as connection:
        assert connection.execute("SELECT total FROM revenue").fetchall() == [(3,)] * len(REGIONS)
        for table in ("public_marts.latest", "archive.history"):
            assert connection.execute(f"SELECT price FROM {table}").fetchall() == [(2,)] * len(REGIONS)
subprocess.run(["dbt", "--no-use-colors", "--no-version-check", "docs", "generate"], check=True)
assert "snapshot.sales.history" in json.loads(Path("target/catalog.json").read_text())["nodes"]
print(f"a seed, {len(REGIONS)} tables, a view, an incremental model and a snapshot were built twice")
