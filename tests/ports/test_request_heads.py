"""Streams and connections that hold memory before they send a request body, on every port."""

import sockets
from harness import (
    EXCESS_BYTES,
    SLOW_LOAD_SECONDS,
    OnClientPort,
    OnGrpcProxy,
    OnMetricsPort,
    OnPeerPort,
    PortTest,
)
from raw_http2 import Connection, unfinished_header_block


class RequestHeadTests:
    def setUp(self):
        super().setUp()
        self.start_server()
        self.start_bystander(self.server)

    def open_streams(self, count, batch_size, metadata, **load):
        """Opens `count` streams on one connection. They send no body and accept no response data."""
        connection = Connection(self.port, stream_window=0)
        usual, other = self.request_headers(metadata), self.request_headers(metadata | {":path": self.other_path})

        def open_batch():
            for index in range(batch_size):
                connection.open(other if index % 2 else usual)

        self.send_batches(connection, count // batch_size, open_batch, **load)

    def test_very_many_idle_streams_stay_within_the_memory_limit(self):
        self.open_streams(300_000, 2000, {})

    def test_large_metadata_on_many_streams_stays_within_the_memory_limit(self):
        self.open_streams(2 * EXCESS_BYTES // 60_000, 100, {"x-large": "m" * 60_000}, seconds=SLOW_LOAD_SECONDS)

    def test_incomplete_http1_heads_on_many_connections_stay_within_the_memory_limit(self):
        head = f"GET {self.page} HTTP/1.1\r\nHost: 127.0.0.1\r\nX-Large: ".encode() + b"m" * 60_000
        self.send_on_many_connections(head)

    def test_incomplete_header_blocks_on_many_connections_stay_within_the_memory_limit(self):
        self.send_on_many_connections(unfinished_header_block(self.request_headers({"x-large": "m" * 200_000})))

    def send_on_many_connections(self, data):
        clients = [sockets.ClientSocket(self.port) for _ in range(EXCESS_BYTES // len(data))]
        for client in clients:
            client.send(data)
        self.sustain_load(lambda: all(client.is_flushed for client in clients))
        # The kernel has accepted the data. Give the server time to read it.
        self.sustain_load(lambda: False, 0.5)


class ClientPortTest(RequestHeadTests, OnClientPort, PortTest):
    pass


class GrpcProxyTest(RequestHeadTests, OnGrpcProxy, PortTest):
    pass


class MetricsPortTest(RequestHeadTests, OnMetricsPort, PortTest):
    pass


class PeerPortTest(RequestHeadTests, OnPeerPort, PortTest):
    def test_incomplete_raft_greetings_stay_within_the_memory_limit(self):
        upgrade = b"GET /quorate/line/append HTTP/1.1\r\nHost: peer\r\nConnection: upgrade\r\nUpgrade: quorate-line-1\r\n\r\n"
        self.send_on_many_connections(upgrade + (65_000).to_bytes(4, "little") + bytes(64_000))
