"""Non-blocking client sockets on one event loop, so that one thread can drive thousands."""

import collections
import selectors
import socket
import ssl
import time

POLL_SECONDS = 0.02
WOULD_BLOCK = (BlockingIOError, ssl.SSLWantReadError, ssl.SSLWantWriteError)

_selector = selectors.DefaultSelector()
_open_sockets = set()


def run_until(is_done, seconds, quiet_seconds=None):
    """Serves all sockets until `is_done()` is true, and returns its last result.

    Gives up after `seconds`, or after `quiet_seconds` in which no socket was readable or writable.
    """
    started = last_event = time.monotonic()
    while not is_done():
        now = time.monotonic()
        if now - started > seconds or (quiet_seconds and now - last_event > quiet_seconds):
            return False
        for key, events in _selector.select(POLL_SECONDS):
            key.data.handle_events(events)
            last_event = time.monotonic()
    return True


def run_for(seconds):
    run_until(lambda: False, seconds)


def close_all():
    for client in list(_open_sockets):
        client.close()


class ClientSocket:
    """A connection to a loopback port. Subclasses parse the input; this class discards it."""

    def __init__(self, port, tls=None, has_small_buffers=False):
        """Connects to `port`, and completes a handshake if `tls` is an SSL context.

        `has_small_buffers` keeps the kernel from absorbing a response that the test does not read.
        """
        self.opened_at = time.monotonic()
        self.closed_at = None
        self.queued_bytes = 0
        self._queue = collections.deque()
        self._is_reading = True
        self._events = 0
        self._socket = socket.socket()
        self._socket.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        if has_small_buffers:
            self._socket.setsockopt(socket.SOL_SOCKET, socket.SO_RCVBUF, 16384)
            # Linux sizes the server's send buffer by the segment size, which is 64 KiB on loopback.
            self._socket.setsockopt(socket.IPPROTO_TCP, socket.TCP_MAXSEG, 1400)
        self._socket.settimeout(60)
        try:
            self._socket.connect(("127.0.0.1", port))
            if tls:
                self._socket = tls.wrap_socket(self._socket, server_hostname="localhost")
        except OSError:
            self._socket.close()
            raise
        self._socket.setblocking(False)
        _open_sockets.add(self)
        self._update_events()

    @property
    def is_closed(self):
        return self.closed_at is not None

    @property
    def is_flushed(self):
        return not self.queued_bytes

    def send(self, data):
        """Queues `data` without copying it. A closed socket discards it."""
        if data and not self.is_closed:
            self._queue.append(memoryview(data))
            self.queued_bytes += len(data)
            self._update_events()

    def set_reading(self, is_reading):
        self._is_reading = is_reading
        self._update_events()

    def close(self):
        if self.is_closed:
            return
        self.closed_at = time.monotonic()
        self._queue.clear()
        self.queued_bytes = 0
        self._update_events()
        self._socket.close()
        _open_sockets.remove(self)

    def on_data(self, data):
        """Handles received bytes."""

    def on_sent(self):
        """Lets a subclass refill the queue after a write."""

    def handle_events(self, events):
        if events & selectors.EVENT_READ and not self.is_closed:
            self._read()
        if events & selectors.EVENT_WRITE and not self.is_closed:
            self._write()

    def _read(self):
        try:
            data = self._socket.recv(1 << 18)
        except WOULD_BLOCK:
            return
        except OSError:
            data = b""
        if data:
            self.on_data(data)
        else:
            self.close()

    def _write(self):
        try:
            while self._queue:
                chunk = self._queue[0]
                sent = self._socket.send(chunk)
                self.queued_bytes -= sent
                if sent < len(chunk):
                    self._queue[0] = chunk[sent:]
                    break
                self._queue.popleft()
        except WOULD_BLOCK:
            pass
        except OSError:
            # The server may have sent a status before it closed the connection. Read up to the end.
            self._queue.clear()
            self.queued_bytes = 0
            self.set_reading(True)
            return
        self.on_sent()
        self._update_events()

    def _update_events(self):
        events = 0
        if self._is_reading and not self.is_closed:
            events |= selectors.EVENT_READ
        if self._queue:
            events |= selectors.EVENT_WRITE
        if events == self._events:
            return
        if not events:
            _selector.unregister(self._socket)
        elif self._events:
            _selector.modify(self._socket, events, self)
        else:
            _selector.register(self._socket, events, self)
        self._events = events
