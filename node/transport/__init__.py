"""Framed connections between nodes and clients, over TCP with optional mutual TLS or over a Unix socket.

transport.py          all connections of a process: listening, dialing, handshakes, sending and receiving
connection.py         the buffers and TLS state of one connection
frame.py              the frame format and its decoder
handshake.py          validation of handshakes, and the choice between duplicate connections
input_budget.py       the budget for the incomplete messages of clients
heartbeat.py          detection of failed connections
redial.py             the delays between dials to a node that does not answer
sockets.py            sockets, their options and the selector
readiness.py          epoll, and a stand-in for systems without it
local_socket.py       the Unix socket of a data directory, for clients on the same machine
accounts.py           the check of the account behind a loopback connection
address.py            parsing of `host:port` addresses
resolver.py           DNS lookups in a background thread
descriptor_limits.py  the budget of file descriptors for clients
tls.py                TLS contexts, and encryption over memory buffers
certificates.py       creation and inspection of a cluster's certificates
"""
