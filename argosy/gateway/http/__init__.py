"""The endpoints of `argosy start --http`.

- `server`: the table of routes.
- `health`: the liveness and readiness checks.
- `metrics`: `/metrics`. The alert rules for them are in `alerts.yml`, and a dashboard is in `grafana.json`.
- `gateway_metrics`: the definitions of the metrics of SQL and etcd.
- `console`: the web console.
"""
