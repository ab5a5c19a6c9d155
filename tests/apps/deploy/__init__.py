"""The parts of the checks of examples/deploy, which need no container engine.

- `files`: reads the Containerfile, the Compose file and the manifests as descriptions of containers.
- `runtime`: runs such a container as processes in namespaces of their own.

`tests/apps/manifests.py` and `tests/apps/containers.py` have the steps.
"""
