"""The endpoints of `argosy start --http`.

- `server`: the table of routes, and the liveness and readiness checks.
- `metrics`: `/metrics`. The alert rules for them are in `alerts.yml`, and a dashboard is in `grafana.json`.
- `console`: the web console.
"""
