"""Kubernetes' control plane on three nodes, with the certificates of kubeadm. It keeps its files in the current folder.

- `control_plane`: starts the nodes and Kubernetes' programs, and calls the API server.
- `__main__`: the steps.
"""
