"""JupyterHub creates its tables, manages users, groups and tokens, and finds them again through another node."""

import subprocess
from pathlib import Path

from workers import WORKERS, call, free_port, in_workers, serving, url_of

PORT, TOKEN = free_port(), "the-token-of-the-check"
CONFIG = f"""
from jupyterhub.proxy import Proxy

class NoProxy(Proxy):
    should_start = False
    async def add_route(self, *_): pass
    async def delete_route(self, *_): pass
    async def get_all_routes(self): return {{}}

c.JupyterHub.proxy_class = NoProxy
c.JupyterHub.ip = c.JupyterHub.hub_ip = "127.0.0.1"
c.JupyterHub.hub_port = {PORT}
c.JupyterHub.authenticator_class = "null"
c.JupyterHub.services = [{{"name": "check", "api_token": "{TOKEN}"}}]
c.JupyterHub.load_roles = [{{"name": "admin", "services": ["check"]}}]
"""


def api(path, method="GET", body=None, token=TOKEN):
    return call(f"http://127.0.0.1:{PORT}/hub/api/{path}", f"token {token}", method, body)


def enroll(worker):
    names = [f"user{worker}-{each}" for each in range(5)]
    api("users", "POST", {"usernames": names})
    api(f"groups/group{worker}", "POST", {"users": names})
    api(f"users/{names[-1]}", "DELETE")
    return api(f"users/{names[0]}/tokens", "POST", {"expires_in": 3600})["token"]


def command(node, *words):
    return ["jupyterhub", *words, f"--db={url_of(node, 'psycopg2')}"]


Path("jupyterhub_config.py").write_text(CONFIG)
with serving(command(0), PORT):
    tokens = in_workers(enroll)
subprocess.run(command(1, "upgrade-db"), check=True)
with serving(command(2), PORT):
    assert len(api("users?state=inactive&sort=-last_activity")) == 4 * WORKERS
    for worker, token in enumerate(tokens):
        assert api("user", token=token)["groups"] == [f"group{worker}"]
        assert len(api(f"groups/group{worker}")["users"]) == 4
print(f"{4 * WORKERS} users with their groups and tokens have survived a restart")
