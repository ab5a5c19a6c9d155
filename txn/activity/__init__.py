"""The requests that list and stop the sessions of gateways, and that read their statistics.

A gateway is a client, so nothing can connect to it. It polls its node for these requests instead. Nothing here is
stored or replicated, and a caller asks every node itself.

- `messages`: the requests and replies.
- `relay`: a node's service, which passes the requests to its gateways.
- `client`: the caller's side, which asks all nodes and merges their replies.
"""
