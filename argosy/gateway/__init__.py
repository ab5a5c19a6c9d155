"""The gateways: child processes of `argosy start` that serve other protocols than Argosy's own.

One process serves PostgreSQL's protocol, and another HTTP and etcd's API. A gateway is an ordinary client of the
cluster. Its work therefore never runs on the node's event loop, and its crash does not disturb the node. The node binds
the listening sockets and passes them on, so they survive a restart of the gateway.

    process/   the table of protocols, the node's side of the child processes, and their program
    http/      `--http`: health checks, metrics and the console
    postgres/  `--pg-listen`: PostgreSQL's protocol
    etcd/      `--etcd-listen`: etcd's v3 API
    backups/   `--backup-to`: scheduled backups, in a third process
    rpc/       a server for gRPC and its JSON form
    access/    password logins, and operations with the rights of a user
    base/      what every protocol gets: the configuration, the connection to the cluster, the handling of
               unexpected errors, and an HTTP server

To add a protocol, write a package with `async def serve(gateway, listener)`, and list it in
`argosy/gateway/process/protocols.py`.
"""
