"""Airflow creates its tables while another of its connections is in a transaction, and then stores a DAG."""

import os
import subprocess
from pathlib import Path

import psycopg
from workers import url_of

DAG = """
from airflow.sdk import DAG, task

with DAG("nightly"):
    task(lambda: None, task_id="report")()
"""

os.environ |= {
    "AIRFLOW_HOME": os.getcwd(),
    "AIRFLOW__CORE__LOAD_EXAMPLES": "false",
    "AIRFLOW__DATABASE__SQL_ALCHEMY_CONN": url_of(0, "psycopg2"),
}
Path("dags").mkdir()
Path("dags", "nightly.py").write_text(DAG)
subprocess.run(["airflow", "db", "migrate"], check=True)
subprocess.run(["airflow", "dags", "reserialize"], check=True)
with psycopg.connect(url_of(1)) as connection:
    assert connection.execute("SELECT dag_id FROM dag JOIN serialized_dag USING (dag_id)").fetchall() == [("nightly",)]
print("the tables were created, and a DAG was stored")
