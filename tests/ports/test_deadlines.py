"""Deadlines for handshakes, header blocks and request messages."""

import sys
import time

import certificates
import messages
import raw_http1 as http1
import raw_http2 as http2
import sockets
from harness import MAX_WAIT_SECONDS, PortTest, bystander_on, supervised
from messages import OK, PUT, envelope
from processes import GrpcProxy, Member, allocate_port, url
from raw_http2 import Connection, grpc_headers
from sockets import ClientSocket

CONNECTION_SECONDS = 10
HEADER_BLOCK_SECONDS = 30
MESSAGE_SECONDS = 30
BYTES_PER_EXTRA_SECOND = 8192
# A deadline may expire this much later, in addition to the permitted wait.
TIMER_SLACK_SECONDS = 2
TLS_HANDSHAKE_RECORD = b"\x16"


def connect_and_send(port, data, **options):
    client = ClientSocket(port, **options)
    client.send(data)
    return client


class DeadlineTest(PortTest):
    """All clients stall at the same time in `setUpClass`. Each test checks the outcome of some."""

    @classmethod
    def setUpClass(cls):
        cls.addClassCleanup(print, file=sys.stderr)
        cls.addClassCleanup(sockets.close_all)
        tls_ports = {"client": allocate_port(), "peer": allocate_port()}
        member = Member(
            "--enable-v2",
            *certificates.server_flags(),
            *certificates.server_flags("peer-"),
            client_urls=[url(tls_ports["client"], "https")],
            peer_urls=[url(tls_ports["peer"], "https")],
        )
        cls.enterClassContext(supervised(member))
        proxy = cls.enterClassContext(supervised(GrpcProxy(member)))
        cls.enterClassContext(bystander_on(member))
        member.call(messages.LEASE_GRANT, messages.lease_grant(1))
        api_ports = {"client": member.port, "grpc-proxy": proxy.port}

        cls.stall_connections(tls_ports, api_ports | {"peer": member.peer_port, "metrics": member.metrics_port})
        cls.stall_requests(api_ports, member)
        cls.open_exempt_streams(api_ports)

        started = time.monotonic()
        closing = [*cls.handshakes.values(), *cls.prefaces.values(), *cls.settings.values(), *cls.header_blocks.values()]
        sockets.run_until(
            lambda: time.monotonic() - started > MESSAGE_SECONDS + TIMER_SLACK_SECONDS
            and all(client.is_closed for client in closing)
            and all(stream.is_ended for stream in cls.stalled_messages.values())
            and all(request.is_answered for request in cls.stalled_bodies.values()),
            MESSAGE_SECONDS + TIMER_SLACK_SECONDS + MAX_WAIT_SECONDS,
        )

    @classmethod
    def stall_connections(cls, tls_ports, plain_ports):
        tls = certificates.client_context()
        cls.handshakes, cls.prefaces, cls.settings, cls.header_blocks = {}, {}, {}, {}
        for name, port in tls_ports.items():
            cls.handshakes[name, "silent"] = ClientSocket(port)
            cls.handshakes[name, "one byte"] = connect_and_send(port, TLS_HANDSHAKE_RECORD)
            cls.prefaces[name, "silent"] = ClientSocket(port, tls=tls)
            cls.prefaces[name, "half a preface"] = connect_and_send(port, http2.PREFACE[:12], tls=tls)
            cls.settings[name, "TLS"] = connect_and_send(port, http2.PREFACE, tls=tls)
        for name, port in plain_ports.items():
            cls.settings[name, "plain"] = connect_and_send(port, http2.PREFACE)
            cls.header_blocks[name] = connect_and_send(port, http2.unfinished_header_block(grpc_headers(PUT)))

    @classmethod
    def stall_requests(cls, api_ports, member):
        calls = [(name, port, path) for name, port in api_ports.items() for path in (PUT, messages.LEASE_GRANT, messages.WATCH)]
        calls.append(("peer", member.peer_port, messages.PEER_MEMBERS))
        cls.stalled_messages = {
            (name, path): Connection(port).open(grpc_headers(path)).send(messages.envelope_header(100) + bytes(10))
            for name, port, path in calls
        }
        cls.stalled_messages["client", "no data"] = Connection(member.port).open(grpc_headers(PUT))
        cls.stalled_bodies = {
            "JSON": http1.Request(member.port, "POST", "/v3/kv/put", 100),
            "v2": http1.Request(member.port, "PUT", "/v2/keys/key", 100, http1.FORM),
        }
        cls.stalled_bodies["JSON"].send(b'{"key":')
        cls.stalled_bodies["v2"].send(b"value=")

    @classmethod
    def open_exempt_streams(cls, api_ports):
        cls.idle_streams, cls.large_puts = {}, {}
        cls.large_body = envelope(messages.put(b"large", bytes(60 * BYTES_PER_EXTRA_SECOND)))
        for name, port in api_ports.items():
            for path, message in (
                (messages.WATCH, messages.watch(messages.get(b"key"))),
                (messages.LEASE_KEEP_ALIVE, messages.keep_alive(1)),
            ):
                cls.idle_streams[name, path] = Connection(port).start_call(path, message, end=False), message
            cls.large_puts[name] = Connection(port).open(grpc_headers(PUT)).send(cls.large_body[:-1])

    def assert_expired(self, opened_at, ended_at, seconds):
        self.assertIsNotNone(ended_at, f"still open after the deadline of {seconds} s")
        self.assertGreater(ended_at - opened_at, seconds - 0.5)
        self.assertLess(ended_at - opened_at, seconds + TIMER_SLACK_SECONDS + MAX_WAIT_SECONDS)

    def assert_closed_after(self, clients, seconds):
        for name, client in clients.items():
            with self.subTest(name):
                self.assert_expired(client.opened_at, client.closed_at, seconds)

    def setUp(self):
        """Keeps the sockets of the class open from one test to the next."""

    def test_unfinished_tls_handshake_is_closed_after_10_s(self):
        self.assert_closed_after(self.handshakes, CONNECTION_SECONDS)

    def test_tls_connection_without_a_preface_is_closed_after_10_s(self):
        self.assert_closed_after(self.prefaces, CONNECTION_SECONDS)

    def test_connection_without_settings_is_closed_after_10_s(self):
        self.assert_closed_after(self.settings, CONNECTION_SECONDS)

    def test_unfinished_header_block_is_closed_after_30_s(self):
        self.assert_closed_after(self.header_blocks, HEADER_BLOCK_SECONDS)

    def test_unfinished_message_gets_unavailable_after_30_s(self):
        for name, stream in self.stalled_messages.items():
            with self.subTest(name):
                self.assert_expired(stream.connection.opened_at, stream.ended_at, MESSAGE_SECONDS)
                self.assert_status(stream, messages.UNAVAILABLE)

    def test_unfinished_http_body_gets_503_after_30_s(self):
        for name, request in self.stalled_bodies.items():
            with self.subTest(name):
                self.assert_expired(request.opened_at, request.answered_at, MESSAGE_SECONDS)
                self.assertEqual(request.status, 503)

    def test_received_bytes_extend_the_message_deadline(self):
        for name, stream in self.large_puts.items():
            with self.subTest(name):
                self.assert_status(stream.send(self.large_body[-1:], end=True), OK)

    def test_streams_that_are_idle_between_messages_have_no_deadline(self):
        for name, (stream, message) in self.idle_streams.items():
            with self.subTest(name):
                stream.body = b""
                stream.send(envelope(message))
                self.wait_for(lambda call=stream: call.body or call.is_ended, "a response")
                self.assertFalse(stream.is_ended, stream)


class StalledHandshakeTest(PortTest):
    def assert_new_client_overtakes_stalled_handshakes(self, member, port):
        self.start_bystander(member)
        tls = certificates.client_context()
        stalled = [connect_and_send(port, TLS_HANDSHAKE_RECORD) for _ in range(4000)]
        self.wait_for(lambda: all(client.is_flushed for client in stalled), "the first bytes to be sent")
        started = time.monotonic()
        ClientSocket(port, tls=tls)
        self.assertLess(time.monotonic() - started, MAX_WAIT_SECONDS)

    def test_stalled_handshakes_do_not_delay_a_new_client(self):
        port = allocate_port()
        member = self.start_member(*certificates.server_flags(), client_urls=[url(port, "https")])
        self.assert_new_client_overtakes_stalled_handshakes(member, port)

    def test_stalled_handshakes_do_not_delay_a_new_peer(self):
        port = allocate_port()
        member = self.start_member(*certificates.server_flags("peer-"), peer_urls=[url(port, "https")])
        self.assert_new_client_overtakes_stalled_handshakes(member, port)
