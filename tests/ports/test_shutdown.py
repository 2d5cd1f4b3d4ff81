"""After SIGTERM, finite calls complete and endless calls end at once with Unavailable."""

import signal
import socket
import time

import messages
import sockets
from harness import MAX_WAIT_SECONDS, OnClientPort, OnGrpcProxy, PortTest
from messages import OK, PUT, envelope
from raw_http2 import (
    DEFAULT_WINDOW,
    HANG_SECONDS,
    LARGE_WINDOW,
    Connection,
    grpc_headers,
)

REQUEST_TIMEOUT_SECONDS = 7


class ShutdownTests:
    def setUp(self):
        super().setUp()
        self.start_server(expects_exit=True)

    def start_unfinished_put(self):
        """Sends a put without its last byte, and returns a function that completes the call."""
        body = envelope(messages.put(b"late", bytes(1_000_000)))
        stream = Connection(self.port).open(grpc_headers(PUT)).send(body[:-1])
        self.wait_for(lambda: stream.is_sent, "the upload")
        self.wait_for(stream.connection.ping(), "the server to read the upload")
        return lambda: stream.send(body[-1:], end=True)

    def assert_exits_cleanly(self):
        self.wait_for(lambda: not self.server.is_running, "the server to exit")
        self.assertIn(self.server.exit_code, (0, -signal.SIGTERM))

    def test_finite_calls_complete_after_sigterm(self):
        self.server.fill(b"list/", 12, 500_000)
        downloads = [
            Connection(self.port, stream_window=DEFAULT_WINDOW).start_call(path, message)
            for path, message in ((messages.RANGE, messages.get_prefix(b"list/")), (messages.SNAPSHOT, b""))
        ]
        self.wait_for(lambda: all(stream.received_bytes for stream in downloads), "the responses to begin")
        finish_put = self.start_unfinished_put()

        self.server.terminate()
        sockets.run_for(1.5)
        for stream in downloads:
            stream.grant(LARGE_WINDOW)
        for stream in finish_put(), *downloads:
            self.assert_status(stream, OK)
        for stream in downloads:
            self.assertGreater(stream.received_bytes, 6_000_000)
        self.assert_exits_cleanly()

    def test_endless_calls_end_with_unavailable_while_a_finite_call_continues(self):
        connection = Connection(self.port)
        holder, waiter = 1, 2
        for lease in holder, waiter:
            self.server.call(messages.LEASE_GRANT, messages.lease_grant(lease))
        streams = {}
        for path, name in (messages.LOCK, b"queue/lock"), (messages.CAMPAIGN, b"queue/election"):
            self.server.call(path, messages.acquire(name, holder))
            streams[path] = connection.start_call(path, messages.acquire(name, waiter))
        self.wait_for(lambda: self.server.count_keys(messages.get_prefix(b"queue/")) == 4, "Lock and Campaign to wait")
        for path, message, end in (
            (messages.WATCH, messages.watch(messages.get(b"key")), False),
            (messages.LEASE_KEEP_ALIVE, messages.keep_alive(holder), False),
            (messages.OBSERVE, messages.field(1, b"queue/election"), True),
            (messages.HEALTH_WATCH, b"", True),
        ):
            stream = streams[path] = connection.start_call(path, message, end=end)
            self.wait_for(lambda call=stream: call.body or call.is_ended, f"the first response of {path}")
            self.assertFalse(stream.is_ended, stream)
        finish_put = self.start_unfinished_put()

        self.server.terminate()
        statuses = {path: stream.wait().grpc_status for path, stream in streams.items()}
        self.assertEqual(statuses, dict.fromkeys(streams, messages.UNAVAILABLE))
        self.assert_status(finish_put(), OK)
        self.assert_exits_cleanly()

    def test_stalled_call_delays_the_exit_by_the_request_timeout_at_most(self):
        self.start_unfinished_put()
        started = time.monotonic()
        self.server.terminate()
        self.assert_exits_cleanly()
        # The margin covers closing the store.
        self.assertLess(time.monotonic() - started, REQUEST_TIMEOUT_SECONDS + 5 + MAX_WAIT_SECONDS)


class MemberTest(ShutdownTests, OnClientPort, PortTest):
    def test_json_keep_alive_ends_with_an_error(self):
        self.server.call(messages.LEASE_GRANT, messages.lease_grant(1))
        with socket.create_connection(("127.0.0.1", self.port), HANG_SECONDS) as client, client.makefile("rb") as lines:
            head = b"POST /v3/lease/keepalive HTTP/1.1\r\nHost: 127.0.0.1\r\nTransfer-Encoding: chunked\r\n\r\n"
            client.sendall(head + b'8\r\n{"ID":1}\r\n')
            self.assertTrue(any(b'"TTL"' in line for line in lines))
            self.server.terminate()
            self.assertTrue(any(b"server stopped" in line for line in lines))
        self.assert_exits_cleanly()


class GrpcProxyTest(ShutdownTests, OnGrpcProxy, PortTest):
    pass
