"""Gitea creates its tables, and four clients write to one repository. It then starts again on another node."""

import getpass
import os
import shutil
import subprocess
from base64 import b64encode
from pathlib import Path

from workers import WORKERS, call, free_port, in_workers, login_of, serving

PORT, PASSWORD, ISSUES = free_port(), "the-password-of-the-check", 3
USER = "nobody" if os.getuid() == 0 else None  # Gitea does not run as root.
REPOSITORY = "repos/ada/notes"
GITEA = ["gitea", "--work-path", os.getcwd(), "--config", str(Path("app.ini").resolve())]
CONFIG = """
[database]
DB_TYPE = postgres
HOST = {}:{}
USER = {}
NAME = {}
PASSWD = {password}
SSL_MODE = {tls}
[server]
HTTP_ADDR = 127.0.0.1
HTTP_PORT = {port}
OFFLINE_MODE = true
DISABLE_SSH = true
[security]
INSTALL_LOCK = true
[cron.update_checker]
ENABLED = false
"""


def api(path, method="GET", body=None):
    login = b64encode(f"ada:{PASSWORD}".encode()).decode()
    return call(f"http://127.0.0.1:{PORT}/api/v1/{path}", f"Basic {login}", method, body)


def discuss(worker):
    numbers = []
    for _ in range(ISSUES):
        issue = api(f"{REPOSITORY}/issues", "POST", {"title": f"From {worker}", "labels": [label], "milestone": 1})
        api(f"{REPOSITORY}/issues/{issue['number']}/comments", "POST", {"body": "See #1."})
        numbers.append(issue["number"])
    return numbers


def close_issue(worker):
    api(f"{REPOSITORY}/issues/{worker + 1}", "PATCH", {"state": "closed"})


def use_node(node):
    login = {"password": os.environ.get("PGPASSWORD", ""), "tls": os.environ.get("PGSSLMODE", "disable")}
    Path("app.ini").write_text(CONFIG.format(*login_of(node), port=PORT, **login))


os.environ["HOME"] = os.getcwd()
use_node(0)
for each in (".", "app.ini") if USER else ():
    shutil.chown(each, USER)
os.environ["USER"] = USER or getpass.getuser()
subprocess.run([*GITEA, "migrate"], check=True, user=USER)
user = ["--admin", "--username=ada", f"--password={PASSWORD}", "--email=ada@example.com"]
subprocess.run([*GITEA, "admin", "user", "create", *user], check=True, user=USER)
with serving([*GITEA, "web"], PORT, user=USER):
    api("orgs", "POST", {"username": "workshop"})
    api("user/repos", "POST", {"name": "notes", "auto_init": True})
    label = api(f"{REPOSITORY}/labels", "POST", {"name": "idea", "color": "#00ff00"})["id"]
    api(f"{REPOSITORY}/milestones", "POST", {"title": "first"})
    assert sorted(each for numbers in in_workers(discuss) for each in numbers) == list(range(1, ISSUES * WORKERS + 1))
    # Creating an issue locks the milestone before the label, and closing one locks the label first.
    # The two must not overlap, because they deadlock on PostgreSQL too.
    in_workers(close_issue)
    api(f"{REPOSITORY}/contents/a.txt", "POST", {"content": b64encode(b"a").decode(), "new_branch": "topic"})
    api(f"{REPOSITORY}/pulls", "POST", {"title": "Add a file", "head": "topic", "base": "main"})
    api(f"{REPOSITORY}/forks", "POST", {"organization": "workshop"})
use_node(1)
with serving([*GITEA, "web"], PORT, user=USER):
    assert len(api("repos/issues/search?state=closed&labels=idea")) == WORKERS
    assert [each["title"] for each in api(f"{REPOSITORY}/pulls")] == ["Add a file"]
    assert len(api("repos/search?q=notes")["data"]) == 2
    assert api("users/ada/heatmap") and api("users/ada/activities/feeds")
    api("repos/workshop/notes", "DELETE")
subprocess.run([*GITEA, "doctor", "check", "--run=check-db-consistency"], check=True, user=USER)
print(f"{ISSUES * WORKERS} issues, a pull request and a fork were created")
