"""The endpoints of `argosy start --http`.

- `server`: the table of routes.
- `health`: the liveness and readiness checks.
- `metrics`: `/metrics`. The alert rules for them are in `alerts.yml`.
- `console`: the web console.
"""
