"""A client's side of PostgreSQL's protocol, for sequences that drivers do not send on request."""

import socket
import struct


def message(kind, body=b""):
    return kind.encode() + (len(body) + 4).to_bytes(4) + body


def packet(code, body=b""):
    return struct.pack("!II", len(body) + 8, code) + body


def startup(version=3 << 16, **parameters):
    return packet(version, "".join(f"{name}\0{value}\0" for name, value in parameters.items()).encode() + b"\0")


def query(text):
    return message("Q", f"{text}\0".encode(errors="surrogateescape"))


def parse(text, name="", oids=()):
    return message("P", f"{name}\0{text}\0".encode() + struct.pack(f"!H{len(oids)}I", len(oids), *oids))


def bind(statement="", values=(), portal="", formats=(), results=()):
    def codes(each):
        return struct.pack(f"!H{len(each)}H", len(each), *each)

    fields = b"".join(b"\xff" * 4 if each is None else len(each).to_bytes(4) + each for each in values)
    names = f"{portal}\0{statement}\0".encode()
    return message("B", names + codes(formats) + len(values).to_bytes(2) + fields + codes(results))


def describe(kind, name=""):
    return message("D", f"{kind}{name}\0".encode())


def close(kind, name=""):
    return message("C", f"{kind}{name}\0".encode())


def execute(portal="", limit=0):
    return message("E", f"{portal}\0".encode() + limit.to_bytes(4))


def run(text, *values):
    return parse(text) + bind(values=values) + execute()


SYNC, FLUSH, COPY_DONE = message("S"), message("H"), message("c")


def split(data):
    """Return the type and the body of each message."""
    messages, position = [], 0
    while position < len(data):
        end = position + 1 + int.from_bytes(data[position + 1 : position + 5])
        assert end <= len(data), "the output ends inside a message"
        messages.append((chr(data[position]), bytes(data[position + 5 : end])))
        position = end
    return messages


def summary(messages):
    """Return the types of the messages, with the SQLSTATE of each error."""
    states = (
        next(each[1:] for each in body.split(b"\0") if each[:1] == b"C") for kind, body in messages if kind == "E"
    )
    return "".join(f"E({next(states).decode()})" if kind == "E" else kind for kind, _ in messages)


class Client:
    """A connection to a loopback port. Unless `log_in` is false, it starts a session that needs no password."""

    def __init__(self, port, log_in=True):
        self.socket = socket.create_connection(("127.0.0.1", port), timeout=120)
        self.send, self.input, self.messages = self.socket.sendall, self.socket.makefile("rb"), []
        if log_in:
            self.send(startup(user="argosy"))
            assert self.read_until("Z").endswith("Z")

    def read_until(self, last=None):
        """Read up to a message of this type or to the end, and return the summary."""
        self.messages = []
        while header := self.input.read(5):
            self.messages.append((chr(header[0]), self.input.read(int.from_bytes(header[1:]) - 4)))
            if self.messages[-1][0] == last:
                break
        return summary(self.messages)

    def __enter__(self):
        return self

    def __exit__(self, *_):
        self.input.close()
        self.socket.close()
