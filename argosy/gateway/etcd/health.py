"""The health checks over HTTP, with the paths, parameters and bodies of etcd's."""

from typing import Final
from urllib.parse import parse_qs

from argosy.gateway.etcd.cluster import Cluster
from argosy.gateway.rpc.json_calls import CONTENT_TYPE, encode_json

TEXT_TYPE: Final = b"text/plain; charset=utf-8"
# etcd's serializable read shows that a member runs, whether or not it has a quorum. Here the node's answer shows that.
_LOCAL: Final = "serializable_read"
_QUORUM: Final = "linearizable_read"
_GROUPS: Final = {"/livez": (_LOCAL,), "/readyz": (_LOCAL, _QUORUM)}
_CHECKS: Final = _GROUPS | {f"{path}/{name}": (name,) for path, names in _GROUPS.items() for name in names}
HEALTH_PATHS: Final = frozenset(path.encode() for path in ("/health", *_CHECKS))


async def check_health(cluster: Cluster, target: bytes) -> tuple[int, bytes, bytes]:
    """Return the status, the content type and the body for one of HEALTH_PATHS, which a query may follow."""
    path, _, query = target.decode("latin-1").partition("?")
    parameters = parse_qs(query, keep_blank_values=True)
    if path == "/health":
        problem = await _problem(cluster, _LOCAL if parameters.get("serializable") == ["true"] else _QUORUM)
        body = encode_json({"health": "false" if problem else "true", "reason": problem})
        return 503 if problem else 200, CONTENT_TYPE, body
    excluded = parameters.get("exclude", []) if path in _GROUPS else []
    problems = {name: await _problem(cluster, name) for name in _CHECKS[path] if name not in excluded}
    report = "".join(f"[-]{name} failed: {text}\n" if text else f"[+]{name} ok\n" for name, text in problems.items())
    if any(problems.values()):
        return 503, TEXT_TYPE, report.encode()
    return 200, TEXT_TYPE, f"{report if 'verbose' in parameters else ''}ok\n".encode()


async def _problem(cluster: Cluster, check: str) -> str:
    return await (cluster.node_problem if check == _LOCAL else cluster.problem).get()
