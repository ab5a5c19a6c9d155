"""What every protocol of the gateway builds on.

- `config`: the settings that the node passes to its gateway.
- `context`: `Gateway`, with the connection to the cluster and the log.
- `log`: the log, which the node uses too.
- `asgi`: an HTTP server, and simple requests and responses.
"""
