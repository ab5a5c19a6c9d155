"""The endpoints of `argosy start --http`.

- `server`: the table of routes.
- `health`: the liveness and readiness checks.
"""
