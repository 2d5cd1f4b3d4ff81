"""A raw HTTP/2 client (RFC 9113). It obeys flow control but can send any frame or header."""

import functools
import struct
import time

import hpack
from messages import envelope, varint
from sockets import ClientSocket, run_until

PREFACE = b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n"
DATA, HEADERS, RST_STREAM, SETTINGS, PING, GOAWAY, WINDOW_UPDATE, CONTINUATION = 0, 1, 3, 4, 6, 7, 8, 9
END_STREAM, ACK, END_HEADERS = 1, 1, 4
HEADER_TABLE_SIZE, INITIAL_WINDOW_SIZE = 1, 4
FRAME_SIZE_ERROR, CANCEL, COMPRESSION_ERROR, ENHANCE_YOUR_CALM = 6, 8, 9, 11
DEFAULT_WINDOW = 65_535
LARGE_WINDOW = 1 << 30
MAX_FRAME_BYTES = 16_384
MAX_QUEUED_BYTES = 1 << 17
MAX_KEPT_BODY_BYTES = 1 << 18

# Bounds a wait for an event that must happen. It detects a hang and is not a measure of speed.
HANG_SECONDS = 60

_FRAME_HEADER = struct.Struct(">IBI")


def frame(kind, payload=b"", stream_id=0, flags=0):
    return _FRAME_HEADER.pack(len(payload) << 8 | kind, flags, stream_id) + payload


def settings_frame(values):
    return frame(SETTINGS, b"".join(struct.pack(">HI", *item) for item in values.items()))


def header_frames(block, stream_id, end=False, ends_headers=True):
    """Splits `block` into one HEADERS frame and as many CONTINUATION frames as it needs."""
    frames = []
    for start in range(0, len(block), MAX_FRAME_BYTES):
        stop = start + MAX_FRAME_BYTES
        flags = END_HEADERS if ends_headers and stop >= len(block) else 0
        if end and not start:
            flags |= END_STREAM
        frames.append(frame(CONTINUATION if start else HEADERS, block[start:stop], stream_id, flags))
    return b"".join(frames)


def unfinished_header_block(block):
    """Returns all that a client sends on a new connection, up to a header block that has no end."""
    return PREFACE + frame(SETTINGS) + header_frames(block, 1, ends_headers=False)


def hpack_integer(value, prefix_bits, pattern=0):
    """Encodes `value` after the leading bits in `pattern` (RFC 7541, section 5.1)."""
    limit = (1 << prefix_bits) - 1
    if value < limit:
        return bytes([pattern | value])
    return bytes([pattern | limit]) + varint(value - limit)


def hpack_field(name, value, is_indexed=False):
    """Encodes a literal field. With `is_indexed`, the server adds it to its dynamic table."""
    strings = (hpack_integer(len(text), 7) + text for text in (name.encode(), value.encode()))
    return (b"\x40" if is_indexed else b"\x00") + b"".join(strings)


def grpc_headers(path, overrides=None):
    """Returns the header block of a gRPC request. An override of None removes a field."""
    fields = {
        ":method": "POST",
        ":scheme": "http",
        ":authority": "127.0.0.1",
        ":path": path,
        "content-type": "application/grpc",
        "te": "trailers",
    } | (overrides or {})
    return b"".join(hpack_field(name, value) for name, value in fields.items() if value is not None)


def get_headers(path, overrides=None):
    return grpc_headers(path, {":method": "GET", "content-type": None, "te": None} | (overrides or {}))


@functools.lru_cache(maxsize=256)
def _decode_headers(block):
    # Connection disables the server's dynamic table, so each block can be decoded alone.
    return dict(hpack.Decoder().decode(block))


class Stream:
    def __init__(self, connection, stream_id):
        self.connection = connection
        self.id = stream_id
        self.headers = {}
        self.body = b""
        self.received_bytes = 0
        self.sent_bytes = 0
        self.reset_code = None
        self.ended_at = None
        self.window_credit = 0
        self.unsent = b""
        self.ends_after_unsent = False

    @property
    def is_ended(self):
        return self.ended_at is not None or self.connection.is_closed

    @property
    def is_sent(self):
        """Returns true if no data waits for flow control, or if the server has ended the stream."""
        return not self.unsent or self.is_ended

    @property
    def grpc_status(self):
        return int(self.headers["grpc-status"]) if "grpc-status" in self.headers else None

    @property
    def http_status(self):
        return int(self.headers[":status"]) if ":status" in self.headers else None

    def send(self, data, end=False):
        """Queues `data`, which must not be empty. The connection sends it as the windows allow."""
        self.unsent = memoryview(bytes(self.unsent) + data if self.unsent else data)
        self.ends_after_unsent = end
        self.connection.schedule(self)
        return self

    def cancel(self):
        self.unsent = b""
        self.ended_at = self.ended_at or time.monotonic()
        self.connection.send(frame(RST_STREAM, struct.pack(">I", CANCEL), self.id))

    def grant(self, size):
        self.connection.send(frame(WINDOW_UPDATE, struct.pack(">I", size), self.id))

    def wait(self, seconds=HANG_SECONDS):
        run_until(lambda: self.is_ended, seconds)
        return self

    def __repr__(self):
        return (
            f"<stream {self.id}: headers {self.headers}, reset {self.reset_code}, {self.received_bytes} bytes received, "
            f"connection {'closed' if self.connection.is_closed else 'open'}, GOAWAY {self.connection.goaway_code}>"
        )


class Connection(ClientSocket):
    """Offers the given receive windows once. A test extends a stream's window with `Stream.grant`."""

    def __init__(self, port, stream_window=LARGE_WINDOW, connection_window=LARGE_WINDOW, **options):
        super().__init__(port, **options)
        self.data_frame_bytes = MAX_FRAME_BYTES
        self.goaway_code = None
        self.ping_acks = 0
        self.received_bytes = 0
        self._streams = {}
        self._sendable = {}
        self._send_window = DEFAULT_WINDOW
        self._initial_send_window = DEFAULT_WINDOW
        self._pings = 0
        self._input = b""
        self._header_block = b""
        self._header_flags = 0
        self.send(PREFACE + settings_frame({HEADER_TABLE_SIZE: 0, INITIAL_WINDOW_SIZE: stream_window}))
        if connection_window > DEFAULT_WINDOW:
            self.send(frame(WINDOW_UPDATE, struct.pack(">I", connection_window - DEFAULT_WINDOW)))

    def open(self, block, end=False, ends_headers=True):
        """Opens a stream with the header block `block`. With `end`, the request has no body."""
        stream = Stream(self, 2 * len(self._streams) + 1)
        self._streams[stream.id] = stream
        self.send(header_frames(block, stream.id, end, ends_headers))
        return stream

    def start_call(self, path, message, overrides=None, end=True):
        return self.open(grpc_headers(path, overrides)).send(envelope(message), end)

    def call(self, path, message, overrides=None):
        return self.start_call(path, message, overrides).wait()

    def ping(self):
        """Sends a PING and returns a predicate that is true once the server has processed it."""
        self._pings += 1
        count = self._pings
        self.send(frame(PING, bytes(8)))
        return lambda: self.ping_acks >= count or self.is_closed

    def schedule(self, stream):
        self._sendable[stream.id] = stream
        self.on_sent()

    def on_sent(self):
        """Turns unsent data into DATA frames, one stream after another."""
        output = bytearray()
        while self._sendable and self._send_window > 0 and self.queued_bytes + len(output) < MAX_QUEUED_BYTES:
            stream = next(iter(self._sendable.values()))
            stream_window = self._initial_send_window + stream.window_credit - stream.sent_bytes
            size = min(len(stream.unsent), stream_window, self._send_window, self.data_frame_bytes)
            if size <= 0 or stream.is_ended:
                del self._sendable[stream.id]
                continue
            payload, stream.unsent = stream.unsent[:size], stream.unsent[size:]
            stream.sent_bytes += size
            self._send_window -= size
            output += frame(DATA, payload, stream.id, END_STREAM if stream.ends_after_unsent and not stream.unsent else 0)
        self.send(output)

    def on_data(self, data):
        data = self._input + data
        position = 0
        while position + _FRAME_HEADER.size <= len(data):
            length_and_kind, flags, stream_id = _FRAME_HEADER.unpack_from(data, position)
            start = position + _FRAME_HEADER.size
            stop = start + (length_and_kind >> 8)
            if stop > len(data):
                break
            if stream_id:
                self._on_stream_frame(self._streams[stream_id], length_and_kind & 0xFF, flags, data[start:stop])
            else:
                self._on_connection_frame(length_and_kind & 0xFF, flags, data[start:stop])
            position = stop
        self._input = data[position:]
        self.on_sent()

    def _on_connection_frame(self, kind, flags, payload):
        if kind == WINDOW_UPDATE:
            self._send_window += int.from_bytes(payload)
        elif kind == GOAWAY:
            self.goaway_code = int.from_bytes(payload[4:8])
        elif kind == PING and flags & ACK:
            self.ping_acks += 1
        elif kind == PING:
            self.send(frame(PING, payload, flags=ACK))
        elif kind == SETTINGS and not flags & ACK:
            values = dict(struct.iter_unpack(">HI", payload))
            self._initial_send_window = values.get(INITIAL_WINDOW_SIZE, self._initial_send_window)
            self._sendable = {stream.id: stream for stream in self._streams.values() if stream.unsent}
            self.send(frame(SETTINGS, flags=ACK))

    def _on_stream_frame(self, stream, kind, flags, payload):
        is_last = False
        if kind == DATA:
            self.received_bytes += len(payload)
            stream.received_bytes += len(payload)
            if len(stream.body) < MAX_KEPT_BODY_BYTES:
                stream.body += payload
            is_last = flags & END_STREAM
        elif kind in (HEADERS, CONTINUATION):
            if kind == HEADERS:
                self._header_block, self._header_flags = b"", flags
            self._header_block += payload
            if flags & END_HEADERS:
                stream.headers |= _decode_headers(self._header_block)
                is_last = self._header_flags & END_STREAM
        elif kind == RST_STREAM:
            stream.reset_code = int.from_bytes(payload)
            is_last = True
        elif kind == WINDOW_UPDATE:
            stream.window_credit += int.from_bytes(payload)
            self._sendable[stream.id] = stream
        if is_last and stream.ended_at is None:
            stream.ended_at = time.monotonic()
