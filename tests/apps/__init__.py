"""Checks of unmodified applications on three nodes. `make release-check ONLY=test-apps` runs them.

- `applications`: the list of checks, with the pinned packages of each.
- `environments`: installs those packages, apart from Argosy's own.
- `checks/`: one program for each PostgreSQL application. Its arguments are the URLs of one empty database at each node,
  and it exits with 0 if the application works. It runs in the application's environment, so it cannot import Argosy.
- `seaweedfs/`: the check of backups in S3-compatible storage.
- `kubernetes/`: the check of Kubernetes on the etcd port.
- `manifests`, `containers` and `deploy/`: the checks of examples/deploy.
"""
