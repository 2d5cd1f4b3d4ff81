"""Frames that break a limit of HTTP/2, and floods of cheap frames, on every port."""

import messages
import raw_http2 as http2
import sockets
from harness import (
    LOAD_SECONDS,
    OnClientPort,
    OnGrpcProxy,
    OnMetricsPort,
    OnPeerPort,
    PortTest,
)
from raw_http2 import Connection, frame, hpack_field, hpack_integer

FIRST_DYNAMIC_ENTRY = hpack_integer(62, 7, 0x80)


class FrameTests:
    def setUp(self):
        super().setUp()
        self.start_server()
        self.start_bystander(self.server)

    def request(self, block, connection=None):
        return (connection or Connection(self.port)).open(block).send(self.request_body, end=True).wait()

    def assert_served(self, stream):
        self.assertEqual(stream.http_status, 200, stream)
        self.assertIn(stream.grpc_status, (None, messages.OK), stream)

    def assert_closed_with(self, connection, code):
        self.wait_for(lambda: connection.is_closed, "the server to close the connection")
        # The kernel can discard the GOAWAY frame if the server closes a socket with unread input.
        self.assertIn(connection.goaway_code, (code, None))

    def test_header_and_frame_size_limits_are_enforced(self):
        with self.subTest("60 KB of metadata is served"):
            self.assert_served(self.request(self.request_headers({"x-large": "m" * 60_000})))
        with self.subTest("70 KB of metadata gets 431"):
            self.assertEqual(self.request(self.request_headers({"x-large": "m" * 70_000})).http_status, 431)
        with self.subTest("300 KB of metadata closes the connection"):
            stream = self.request(self.request_headers({"x-large": "m" * 300_000}))
            self.assert_closed_with(stream.connection, http2.ENHANCE_YOUR_CALM)
        with self.subTest("an endless header block closes the connection"):
            connection = Connection(self.port)
            connection.open(self.request_headers() + hpack_field("x-more", "m" * 100) * 20_000, ends_headers=False)
            self.assert_closed_with(connection, http2.ENHANCE_YOUR_CALM)
        with self.subTest("200 MB of references to one table entry get 431"):
            entry = hpack_field("x-large", "m" * 4000, is_indexed=True)
            self.assertEqual(self.request(self.request_headers() + entry + FIRST_DYNAMIC_ENTRY * 50_000).http_status, 431)
        with self.subTest("a table size update above the limit closes the connection"):
            stream = self.request(hpack_integer(1 << 20, 5, 0x20) + self.request_headers())
            self.assert_closed_with(stream.connection, http2.COMPRESSION_ERROR)
        with self.subTest("a client that offers a table of 4 GiB is served"):
            connection = Connection(self.port)
            connection.send(http2.settings_frame({http2.HEADER_TABLE_SIZE: (1 << 32) - 1}))
            self.assert_served(self.request(self.request_headers(), connection))
        with self.subTest("an oversized frame closes the connection"):
            connection = Connection(self.port)
            connection.send(frame(http2.DATA, bytes(20_000), connection.open(self.request_headers()).id))
            self.assert_closed_with(connection, http2.FRAME_SIZE_ERROR)

    def test_floods_of_cheap_frames_do_not_affect_other_clients(self):
        with self.subTest("requests that are cancelled at once"):
            connection, block = Connection(self.port), self.request_headers()

            def cancel_requests():
                for _ in range(1000):
                    connection.open(block).send(self.request_body, end=True).cancel()

            self.send_batches(connection, 20, cancel_requests, seconds=1)
        with self.subTest("empty CONTINUATION frames"):
            connection = Connection(self.port)
            self.wait_for(connection.ping(), "the server's settings")
            stream = connection.open(self.request_headers(), ends_headers=False)
            connection.send(frame(http2.CONTINUATION, b"", stream.id) * 200_000)
            connection.send(frame(http2.CONTINUATION, b"", stream.id, http2.END_HEADERS))
            self.wait_for(connection.ping(), "the server to read the frames or close the connection")
        for name, flood in ("PING", frame(http2.PING, bytes(8))), ("SETTINGS", frame(http2.SETTINGS)):
            with self.subTest(f"{name} frames whose acknowledgements are not read"):
                self.assert_back_pressure(flood)

    def assert_back_pressure(self, flood):
        connection = Connection(self.port, has_small_buffers=True)
        connection.set_reading(False)
        connection.send(flood * (40_000_000 // len(flood)))
        if sockets.run_until(lambda: connection.is_flushed, LOAD_SECONDS, quiet_seconds=0.3):
            self.wait_for(lambda: connection.is_closed, "the server to close the connection")
        connection.close()

    def test_settings_frames_with_blocked_responses_use_no_memory(self):
        connection = Connection(self.port, connection_window=http2.DEFAULT_WINDOW)
        block = http2.get_headers(self.page)

        def request_pages(count):
            streams = [connection.open(block, end=True) for _ in range(count)]
            self.sustain_load(lambda: streams[-1].headers or streams[-1].is_ended)

        # Responses of any page use up the connection window sooner than 30 batches.
        for _ in range(30):
            if connection.received_bytes < http2.DEFAULT_WINDOW:
                request_pages(100)
        request_pages(1000)
        connection.send(frame(http2.SETTINGS) * 30_000)
        self.sustain_load(connection.ping())

    def test_settings_frames_with_many_open_streams_do_not_delay_other_clients(self):
        connection, block = Connection(self.port, stream_window=0), self.request_headers()
        self.send_batches(connection, 20, lambda: [connection.open(block) for _ in range(1000)])
        window_changes = b"".join(http2.settings_frame({http2.INITIAL_WINDOW_SIZE: size}) for size in (1, 0))
        for flood in frame(http2.SETTINGS) * 15_000, window_changes * 5000:
            connection.send(flood)
            self.sustain_load(connection.ping())


class ClientPortTest(FrameTests, OnClientPort, PortTest):
    pass


class GrpcProxyTest(FrameTests, OnGrpcProxy, PortTest):
    pass


class MetricsPortTest(FrameTests, OnMetricsPort, PortTest):
    pass


class PeerPortTest(FrameTests, OnPeerPort, PortTest):
    pass
