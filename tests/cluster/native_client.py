"""A client for Tally's own protocol, which can send requests that tallyctl never sends. See
core/wire/README.md for the frames, and core/wire/wire.proto for the messages.
"""

import ctypes
import pathlib
import re
import socket
import struct

from cluster import expect

SOURCE = pathlib.Path(__file__).parents[2]
VERSION = int(re.search(r"kWireVersion = (\d+)", (SOURCE / "core/wire/codec.h").read_text())[1])
CLIENT_REQUEST = 5  # the number of this type of message
HEADER_BYTES = 72
XXHASH = ctypes.CDLL("libxxhash.so.0")
XXHASH.XXH3_64bits_withSeed.restype = ctypes.c_uint64
XXHASH.XXH3_64bits_withSeed.argtypes = [ctypes.c_char_p, ctypes.c_size_t, ctypes.c_uint64]

APPEND_REQUEST = 3  # the number of the message with which a leader sends log entries

# The numbers of some fields in wire.proto.
OPEN_SESSION, EXECUTE = 4, 9
INDEX, ERROR_MSG = 8, 4


def checksum(data, seed=0):
    return XXHASH.XXH3_64bits_withSeed(data, len(data), seed)


def varint(number):
    encoded = bytearray()
    while number > 127:
        encoded.append(number & 127 | 128)
        number >>= 7
    return bytes(encoded) + bytes([number])


def integer(field, number):
    return varint(field << 3) + varint(number)


def text(field, data):
    return varint(field << 3 | 2) + varint(len(data)) + data


def operation(name, delta):
    """Returns an operation that adds `delta`, which is not negative, to the counter `name`."""
    return b"\0" + varint(len(name)) + name + varint(2 * delta)


def frame(kind, sender, receiver, body, entries=()):
    """Returns a message of the type `kind`. `sender` and `receiver` are ids of nodes, or 0 for a
    client. `entries` are log entries from log_entry().
    """
    data = b"".join(entries)
    start = b"TLLY" + struct.pack("<HH", VERSION, HEADER_BYTES)
    rest = struct.pack("<QIIIB3xQQQQ", checksum(body + data), len(body), len(data), len(entries),
                       kind, checksum(b"tally"), checksum(b"counter"), sender, receiver)
    header_checksum = checksum(rest, struct.unpack("<Q", start)[0])
    return start + struct.pack("<Q", header_checksum) + rest + body + data


def log_entry(index, term, command):
    """Returns a log entry with a command, see "Record" in core/wire/README.md."""
    log_time = 1 << 60
    content = struct.pack("<IB3xQQQ", len(command), 2, index, term, log_time) + command
    record = struct.pack("<Q", checksum(content)) + content
    return record + b"\0" * (-len(record) % 8)


class NativeClient:
    def __init__(self, port, node, hello, source):
        """`hello` is the greeting of tallyctl, see native_words() in crowd.py."""
        self.node = node
        self.received = b""
        self.connection = socket.create_connection(("127.0.0.1", port), 20,
                                                   source_address=(source, 0))
        self.connection.sendall(hello)

    def __enter__(self):
        return self

    def __exit__(self, *_why):
        self.connection.close()

    def send(self, field, request):
        """Sends a ClientRequest. `field` says which operation `request` contains."""
        body = integer(1, 1) + integer(2, 1) + text(field, request)
        self.connection.sendall(frame(CLIENT_REQUEST, 0, self.node, body))

    def execute(self, session, sequence, command):
        """Sends a command in a session whose secret is 0."""
        self.send(EXECUTE, integer(1, session) + integer(2, sequence) + integer(3, 1) +
                  text(4, command))

    def answer(self):
        """Returns the fields of the next ClientResponse, by their numbers."""
        while True:
            start = self.read(24)
            if start.startswith(b"TLNT"):  # the answer to the greeting
                self.read(struct.unpack_from("<I", start, 8)[0])
                continue
            body_bytes, = struct.unpack_from("<I", start + self.read(HEADER_BYTES - 24), 24)
            return fields(self.read(body_bytes))

    def read(self, count):
        while len(self.received) < count:
            said = self.connection.recv(1 << 20)
            expect(said, "the node has closed the connection")
            self.received += said
        data, self.received = self.received[:count], self.received[count:]
        return data


def fields(message):
    """Decodes a message whose fields are integers and texts."""
    found = {}
    at = 0

    def number():
        nonlocal at
        value = shift = 0
        while True:
            byte = message[at]
            at += 1
            value |= (byte & 127) << shift
            shift += 7
            if byte < 128:
                return value

    while at < len(message):
        key = number()
        if key & 7 == 1:  # an integer of eight bytes
            found[key >> 3], = struct.unpack_from("<Q", message, at)
            at += 8
            continue
        value = number()
        if key & 7 == 2:
            value, at = message[at:at + value], at + value
        found[key >> 3] = value
    return found
