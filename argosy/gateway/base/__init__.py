"""The parts that all protocols of the gateway share.

- `config`: the settings that the node passes to its gateway.
- `context`: `Gateway`, with the connection to the cluster and the log.
- `log`: the log, which the node uses too.
- `certificate`: the node's certificate, for a TLS server.
- `channel`: a client's socket with optional TLS, for the protocols that avoid tasks.
- `server`: an HTTP server with limits and TLS.
- `asgi`: simple requests and responses, and an application that routes them.
- `questions`: answers the requests for a gateway's sessions and metrics, which its node passes on.
- `workers`: the files that the SQL workers of a machine share.
- `shared`: a query whose result many requests share.
"""
