"""Request bodies that are large, slow, incomplete or larger than they announce."""

import collections
import functools
import gzip
import os
import time

import messages
import raw_http1 as http1
import raw_http2 as http2
import sockets
from harness import (
    EXCESS_BYTES,
    MAX_WAIT_SECONDS,
    OnClientPort,
    OnGrpcProxy,
    OnPeerPort,
    PortTest,
)
from messages import OK, PUT, RESOURCE_EXHAUSTED, envelope, envelope_header
from raw_http2 import Connection, frame, grpc_headers

GZIP = {"grpc-encoding": "gzip"}
LARGE_MESSAGE_BYTES = 1_900_000
CLIENTS = 200
# The time for all of `CLIENTS` to complete their puts. It detects a hang.
ALL_PUTS_SECONDS = 180
UNASSIGNED_FRAME_TYPE = 0xF0


@functools.cache
def compress_oversized_put():
    return gzip.compress(messages.put(b"key", bytes(EXCESS_BYTES)), 1)


class UploadTest(PortTest):
    def send_incomplete_messages(self, port, path, size, **load):
        """Sends messages of `size` bytes without their last byte, on one connection."""
        connection, block = Connection(port), grpc_headers(path)
        streams = [connection.open(block).send(envelope_header(size)) for _ in range(EXCESS_BYTES // size)]
        self.sustain_load(connection.ping())
        data = bytes(size - 1)
        for stream in streams:
            stream.send(data)
        self.sustain_load(lambda: all(stream.is_sent for stream in reversed(streams)), **load)
        self.sustain_load(connection.ping())
        self.assert_pending_or_unavailable(streams)

    def send_beyond_message(self, port, path, message):
        """Sends `message` and then more data on the same stream. Returns the stream."""
        stream = Connection(port).start_call(path, message, end=False)
        self.wait_for(lambda: stream.is_sent, "the message to be sent")
        stream.send(bytes(EXCESS_BYTES))
        self.sustain_load(lambda: stream.is_sent)
        stream.unsent = b""
        self.assertIsNotNone(stream.wait(MAX_WAIT_SECONDS).grpc_status, stream)
        return stream

    def assert_concurrent_puts_succeed(self, port, body, overrides=None):
        block = grpc_headers(PUT, overrides)
        streams = [Connection(port).open(block).send(body, end=True) for _ in range(CLIENTS)]
        sockets.run_until(lambda: all(stream.is_ended for stream in streams), ALL_PUTS_SECONDS)
        self.assertEqual(collections.Counter(stream.grpc_status for stream in streams), {OK: CLIENTS})


class GrpcUploadTests:
    def setUp(self):
        super().setUp()
        self.start_server()
        self.start_bystander(self.server)

    def test_data_after_a_unary_message_is_discarded(self):
        stream = self.send_beyond_message(self.port, PUT, messages.put(b"key", b"announced"))
        self.assert_status(stream, OK)
        (pair,) = messages.read_fields(self.server.call(messages.RANGE, messages.get(b"key")), 2)
        self.assertEqual(messages.read_fields(pair, 5), [b"announced"])

    def test_incomplete_small_puts_stay_within_the_memory_limit(self):
        self.send_incomplete_messages(self.port, PUT, 60_000)

    def test_incomplete_lease_grants_stay_within_the_memory_limit(self):
        self.send_incomplete_messages(self.port, messages.LEASE_GRANT, LARGE_MESSAGE_BYTES)

    def test_200_clients_that_put_1_mb_all_succeed(self):
        self.assert_concurrent_puts_succeed(self.port, envelope(messages.put(b"key", os.urandom(1_000_000))))

    def test_message_that_announces_4_gib_gets_resource_exhausted(self):
        stream = Connection(self.port).open(grpc_headers(PUT)).send(envelope_header((1 << 32) - 1))
        self.assert_status(stream, messages.RESOURCE_EXHAUSTED)

    def test_gzip_message_that_expands_to_200_mb_gets_resource_exhausted(self):
        body = envelope(compress_oversized_put(), is_compressed=True)
        stream = Connection(self.port).open(grpc_headers(PUT, GZIP)).send(body, end=True)
        self.assert_status(stream, messages.RESOURCE_EXHAUSTED)

    def test_put_in_one_byte_frames_succeeds(self):
        connection = Connection(self.port)
        connection.data_frame_bytes = 1
        self.assert_status(connection.start_call(PUT, messages.put(b"key", bytes(100_000))), OK)

    def test_one_byte_frames_do_not_retain_read_buffers(self):
        # An ignored frame follows each byte, so that every byte arrives in a different read buffer.
        # The server cannot send responses, so it stops consuming the keep-alive stream.
        connection = Connection(self.port, stream_window=0)
        backlog = envelope(messages.keep_alive(1)) * 3000
        streams = [connection.open(grpc_headers(messages.LEASE_KEEP_ALIVE)).send(backlog)]
        streams += [connection.open(grpc_headers(path)) for path in (PUT, messages.LEASE_GRANT, messages.WATCH)]
        for stream in streams:
            stream.send(envelope_header(40_000))
        self.wait_for(lambda: all(stream.is_sent for stream in streams), "the first messages to be sent")
        filler = frame(UNASSIGNED_FRAME_TYPE, bytes(16_000))
        # These frames bypass the client's flow control. All of them together fit in a default window.
        one_byte_each = b"".join(frame(http2.DATA, b"\x00", stream.id) for stream in streams)

        def send_bytes():
            for _ in range(100):
                connection.send(one_byte_each + filler)

        self.send_batches(connection, EXCESS_BYTES // len(filler) // 100, send_bytes)

    def test_large_puts_cancelled_after_sending_stay_within_the_memory_limit(self):
        body, block = envelope(messages.put(b"key", os.urandom(1_000_000))), grpc_headers(PUT)
        unstarted = EXCESS_BYTES // len(body)
        streams = [Connection(self.port).open(block).send(body, end=True) for _ in range(20)]

        def cancel_and_replace_sent_puts():
            nonlocal unstarted
            for stream in [stream for stream in streams if stream.is_sent]:
                streams.remove(stream)
                stream.cancel()
                if unstarted:
                    unstarted -= 1
                    streams.append(stream.connection.open(block).send(body, end=True))
            return not streams

        self.sustain_load(cancel_and_replace_sent_puts)


class ClientPortTest(GrpcUploadTests, OnClientPort, UploadTest):
    def test_200_clients_that_put_1_mb_with_gzip_all_succeed(self):
        compressed = gzip.compress(messages.put(b"key", os.urandom(500) * 2000))
        self.assert_concurrent_puts_succeed(self.port, envelope(compressed, is_compressed=True), GZIP)

    def test_200_clients_that_put_1_mb_as_json_all_succeed(self):
        body = messages.to_json({"key": b"key", "value": os.urandom(1_000_000)})
        requests = [http1.post(self.port, "/v3/kv/put", body) for _ in range(CLIENTS)]
        sockets.run_until(lambda: all(request.is_answered for request in requests), ALL_PUTS_SECONDS)
        self.assertEqual(collections.Counter(request.status for request in requests), {200: CLIENTS})

    def test_eight_slow_uploads_succeed_and_do_not_delay_a_large_put(self):
        body, step = envelope(messages.put(b"slow", bytes(1_400_000))), 40_000
        uploads = [Connection(self.port).open(grpc_headers(PUT)) for _ in range(8)]
        put = None
        # Each upload advances at 400 KB/s at most, also after flow control has held it back.
        for tick in range(10 * http2.HANG_SECONDS):
            for upload in uploads:
                start = upload.sent_bytes
                if not upload.unsent and start < len(body):
                    upload.send(body[start : start + step], end=start + step >= len(body))
            if tick == 10:
                started = time.monotonic()
                put = Connection(self.port).start_call(PUT, messages.put(b"fast", bytes(100_000)))
            if put and all(upload.is_ended for upload in uploads):
                break
            sockets.run_for(0.1)
        for stream in put, *uploads:
            self.assert_status(stream, OK)
        self.assertLess(put.ended_at - started, MAX_WAIT_SECONDS)


class GrpcProxyTest(GrpcUploadTests, OnGrpcProxy, UploadTest):
    pass


class WithoutCredentialsTest(UploadTest):
    """Authentication is enabled, and the load comes from a client that has no token."""

    def start_server(self, **options):
        self.member = self.start_member("--bcrypt-cost=4", **options)
        self.member.enable_auth()
        self.start_bystander(self.member)

    def test_data_after_a_unary_message_is_discarded(self):
        self.start_server()
        for path in PUT, messages.RANGE, messages.DELETE_RANGE:
            stream = self.send_beyond_message(self.member.port, path, messages.get(b"key"))
            self.assertNotEqual(stream.grpc_status, OK, stream)

    def test_incomplete_large_puts_stay_within_the_memory_limit(self):
        self.start_server()
        # The load lasts long enough for the server to reject stalled streams and admit others.
        self.send_incomplete_messages(self.member.port, PUT, LARGE_MESSAGE_BYTES, seconds=7)

    def assert_stalled_uploads_do_not_delay_a_large_put(self, count, limit_mib):
        self.start_server(limit_mib=limit_mib)
        connection, beginning = Connection(self.member.port), envelope_header(1_400_000) + bytes(270_000)
        stalled = [connection.open(grpc_headers(PUT)).send(beginning) for _ in range(count)]
        sockets.run_until(lambda: all(stream.is_sent for stream in stalled), http2.HANG_SECONDS, quiet_seconds=0.3)
        self.wait_for(connection.ping(), "the server to read the uploads")

        started = time.monotonic()
        put = Connection(self.member.port).start_call(PUT, messages.put(b"key", bytes(100_000)), self.member.metadata)
        # A server that queues requests behind the stalled uploads sees the queue move, but slowly.
        while not put.wait(2).is_ended and len(stalled) > 1 and time.monotonic() - started < MAX_WAIT_SECONDS:
            stalled.pop(0).cancel()
        self.assert_status(put, OK)
        self.assertLess(put.ended_at - started, MAX_WAIT_SECONDS)
        self.assertFalse(any(stream.is_ended for stream in stalled), "the put had to wait for a stalled upload to end")

    def test_stalled_uploads_do_not_delay_a_large_put_at_128_mib(self):
        self.assert_stalled_uploads_do_not_delay_a_large_put(4, 128)

    def test_stalled_uploads_do_not_delay_a_large_put_at_1_gib(self):
        self.assert_stalled_uploads_do_not_delay_a_large_put(40, 1024)

    def test_stalled_uploads_do_not_delay_a_large_put_at_4_gib(self):
        self.assert_stalled_uploads_do_not_delay_a_large_put(160, 4096)

    def test_stalled_uploads_do_not_delay_a_large_put_at_the_default_limit(self):
        self.assert_stalled_uploads_do_not_delay_a_large_put(4, None)


class HttpBodyTest(PortTest):
    def assert_incomplete_bodies_are_bounded(self, method, path, content_type, beginning):
        member = self.start_member("--enable-v2")
        self.start_bystander(member)
        body = beginning + b"A" * 1_000_000
        requests = [
            http1.Request(member.port, method, path, len(body) + 1, content_type) for _ in range(EXCESS_BYTES // len(body))
        ]
        for request in requests:
            request.send(body)
        self.sustain_load(lambda: all(request.is_flushed for request in requests))
        # The kernel has accepted the data. Give the server time to read it.
        self.sustain_load(lambda: False, 2.5)
        self.assertLessEqual({request.status for request in requests}, {None, 503})

    def test_incomplete_json_bodies_stay_within_the_memory_limit(self):
        self.assert_incomplete_bodies_are_bounded("POST", "/v3/kv/put", http1.JSON, b'{"key":"a2V5","value":"')

    def test_incomplete_v2_bodies_stay_within_the_memory_limit(self):
        self.assert_incomplete_bodies_are_bounded("PUT", "/v2/keys/key", http1.FORM, b"value=")


class PeerPortTest(OnPeerPort, UploadTest):
    def setUp(self):
        super().setUp()
        self.start_server()
        self.start_bystander(self.server)

    def test_data_after_a_unary_message_is_discarded(self):
        self.send_beyond_message(self.port, messages.PEER_MEMBERS, b"")

    def test_incomplete_messages_stay_within_the_memory_limit(self):
        self.send_incomplete_messages(self.port, messages.PEER_MEMBERS, LARGE_MESSAGE_BYTES)

    def test_message_above_4_mib_is_accepted(self):
        # A snapshot chunk is as large as its largest value, which --max-request-bytes decides.
        self.assert_status(Connection(self.port).call(messages.PEER_MEMBERS, messages.field(15, bytes(5_000_000))), OK)

    def test_largest_message_stays_within_the_memory_limit(self):
        for size, status in (33_000_000, OK), (34_000_000, RESOURCE_EXHAUSTED):
            self.assert_status(Connection(self.port).call(messages.PEER_MEMBERS, messages.field(15, bytes(size))), status)

    def test_one_message_larger_than_the_memory_limit_is_not_buffered(self):
        for path in messages.PEER_MEMBERS, messages.PEER_SNAPSHOT:
            stream = Connection(self.port).open(grpc_headers(path)).send(envelope_header(2 * EXCESS_BYTES))
            self.wait_for(lambda upload=stream: upload.is_sent, "the length prefix to be sent")
            stream.send(bytes(EXCESS_BYTES))
            self.sustain_load(lambda upload=stream: upload.is_sent)
            stream.connection.close()
