"""The checks, and what each needs."""

from dataclasses import dataclass
from pathlib import Path

from tests.apps.environments import Environment

EARLIER_PYTHON = "python3.11"  # dbt and Dagster do not run on Python 3.15.
PSYCOPG = ("psycopg[binary]==3.3.11", "psycopg2-binary==2.9.13")
LIBRARIES = Environment(
    "libraries", (*PSYCOPG, "sqlalchemy==2.1.11", "optuna==5.1.0", "celery==5.7.0", "django==6.1.4")
)
# The installer of dbt 1.12 downloads a program from outside PyPI.
DBT = Environment("dbt", (*PSYCOPG, "dbt-core==1.11.17", "dbt-postgres==1.11.0"), python=EARLIER_PYTHON)
AIRFLOW = Environment(
    "airflow", (*PSYCOPG, "asyncpg==0.32.0", "apache-airflow-core==3.3.2", "apache-airflow-providers-postgres==7.1.1")
)
NODE = Environment("node", ("pg@8.23.1", "knex@3.3.0", "sequelize@6.37.8", "postgres@4.4.0"), installer="npm")
PIPELINES = Environment(
    "pipelines",
    (
        *PSYCOPG,
        "sqlalchemy==2.1.11",
        "alembic==1.21.0",
        "pandas==3.1.2",
        "flask==3.1.3",
        "cryptography==51.0.1",
        "mlflow-skinny==3.19.0",
        "dagster-postgres==0.29.27",
    ),
    python=EARLIER_PYTHON,
)
PROCRASTINATE = Environment("procrastinate", ("psycopg[binary,pool]==3.3.11", "procrastinate==3.12.0"))
JUPYTERHUB = Environment("jupyterhub", (*PSYCOPG, "sqlalchemy==2.1.11", "jupyterhub==6.3.0"))
WAGTAIL = Environment("wagtail", ("psycopg[binary]==3.3.11", "django==6.1.4", "wagtail==8.1.1", "modelsearch==1.3.2"))
GITEA = Environment("gitea", ("gitea=1.25.5", "python=3.12"), installer="micromamba")
KUBERNETES = Environment("kubernetes", ("kubernetes-server=1.34.3", "kubernetes-node=1.34.3"), installer="micromamba")
CONTROL_PLANE = ("kube-apiserver", "kube-controller-manager", "kube-scheduler", "kubeadm")
SEAWEEDFS = Environment("seaweedfs", ("seaweedfs=4.18",), installer="micromamba")


@dataclass(frozen=True)
class Application:
    """One check. `programs` are those that the user must install; each is also the key of `INSTALL_HINTS`.

    A check without a `file` is a module or package in this folder. It starts its own cluster, in a network namespace
    that has only loopback. The environment is not needed if all programs of `provided` are on the PATH.

    A check with `tenants` runs those other checks as different users of one cluster (tenants.py).
    """

    name: str
    file: str
    environment: Environment
    programs: tuple[str, ...] = ()
    provided: tuple[str, ...] = ()
    tenants: tuple[str, ...] = ()

    @property
    def path(self) -> Path:
        return Path(__file__).parent / "checks" / self.file


INSTALL_HINTS = {
    "node": "install Node.js 26 or later, for example from nodejs.org or with `brew install node`",
    "npm": "it comes with Node.js",
    "unshare": "it is in util-linux, and this check needs Linux",
    "nsenter": "it is in util-linux, and this check needs Linux",
    "ip": "install it with `apt-get install iproute2`",
    EARLIER_PYTHON: "install it, because this application does not run on Python 3.15",
    "micromamba": "install it, or put the programs of this check on the PATH",
    "sysbench": "install it with `apt-get install sysbench` or `brew install sysbench`",
}
APPLICATIONS = (
    Application("psycopg", "psycopg_locks.py", LIBRARIES),
    Application("optuna", "optuna_study.py", LIBRARIES),
    Application("celery", "celery_queue.py", LIBRARIES),
    Application("django", "django_orm.py", LIBRARIES),
    Application("knex", "knex_locks.js", NODE, ("node", "npm")),
    Application("sequelize", "sequelize_locks.js", NODE, ("node", "npm")),
    Application("sequelize_models", "sequelize_models.js", NODE, ("node", "npm")),
    Application("postgresjs", "postgres_js.js", NODE, ("node", "npm")),
    Application("dagster", "dagster_runs.py", PIPELINES),
    Application("mlflow", "mlflow_tracking.py", PIPELINES),
    Application("procrastinate", "procrastinate_jobs.py", PROCRASTINATE),
    Application("sysbench", "sysbench_load.py", LIBRARIES, ("sysbench",)),
    Application("dbt", "dbt_build.py", DBT),
    Application("gitea", "gitea_issues.py", GITEA),
    Application("tenants", "", LIBRARIES, tenants=("django", "gitea")),
    Application("jupyterhub", "jupyterhub_users.py", JUPYTERHUB),
    Application("wagtail", "wagtail_search.py", WAGTAIL),
    Application("seaweedfs", "", SEAWEEDFS, ("unshare", "ip"), ("weed",)),
    Application("airflow", "airflow_setup.py", AIRFLOW),
    Application(
        "kubernetes", "", KUBERNETES, ("unshare", "ip"), ("kube-apiserver", "kube-controller-manager", "kubeadm")
    ),
    Application("manifests", "", KUBERNETES, ("unshare", "ip"), CONTROL_PLANE),
    Application("containers", "", Environment("containers", ()), ("unshare", "nsenter", "ip"), ("sh",)),
)
