"""Responses that are large, or that the client reads slowly or not at all."""

import http.client
import os
import time

import messages
import raw_http1 as http1
import raw_http2 as http2
import sockets
from harness import MAX_WAIT_SECONDS, OnClientPort, OnGrpcProxy, OnMetricsPort, PortTest
from messages import OK, RANGE, envelope
from raw_http2 import DEFAULT_WINDOW, Connection, grpc_headers

UNREAD_CALLS = 200
PREV_KV = messages.field(4, 1)
ASCENDING_BY_VALUE = messages.field(5, 1) + messages.field(6, 4)


class UnreadResponseTests:
    def setUp(self):
        super().setUp()
        self.start_server()

    def leave_unread(self, path, message, end=True, batch_size=UNREAD_CALLS):
        """Makes many calls, `batch_size` at a time, and reads only the first window of each response."""
        self.start_bystander(self.server)
        connection = Connection(self.port, stream_window=DEFAULT_WINDOW)
        streams = []

        def start_next_batch():
            if all(stream.received_bytes == DEFAULT_WINDOW or stream.is_ended for stream in streams):
                if len(streams) >= UNREAD_CALLS:
                    return True
                streams.extend(connection.start_call(path, message, end=end) for _ in range(batch_size))
            return False

        self.sustain_load(start_next_batch)
        self.sustain_load(lambda: False, 0.5)
        self.assert_pending_or_unavailable(streams)

    def test_unread_gets_stay_within_the_memory_limit(self):
        (key,) = self.server.fill(b"large/", 1, 1_000_000)
        self.leave_unread(RANGE, messages.get(key))
        self.server.call(RANGE, messages.get(key))

    def test_unread_lists_stay_within_the_memory_limit(self):
        self.server.fill(b"list/", 10, 90_000)
        self.leave_unread(RANGE, messages.get_prefix(b"list/"))

    def test_unread_txns_stay_within_the_memory_limit(self):
        (key,) = self.server.fill(b"large/", 1, 1_000_000)
        self.leave_unread(messages.TXN, messages.txn(gets=[messages.get(key)]))

    def test_unread_watches_stay_within_the_memory_limit(self):
        self.server.fill(b"history/", 100, 200_000)
        # Watches that start at the same moment would share their events.
        request = messages.watch(messages.get_prefix(b"history/"), start_revision=1)
        self.leave_unread(messages.WATCH, request, end=False, batch_size=1)

    def test_unread_keep_alive_streams_do_not_block_their_connection(self):
        self.start_bystander(self.server)
        connection = Connection(self.port, stream_window=1000)
        request = messages.keep_alive(1)
        # The small requests use up the response window. The padded requests then stay in the server.
        requests = envelope(request) * 200 + envelope(request + messages.field(15, bytes(4000))) * 300
        streams = [connection.open(grpc_headers(messages.LEASE_KEEP_ALIVE)).send(requests) for _ in range(20)]
        sockets.run_until(lambda: all(stream.is_sent for stream in streams), http2.HANG_SECONDS, quiet_seconds=0.5)
        for stream in streams:
            stream.unsent = b""
        get = connection.start_call(RANGE, messages.get(b"key")).wait(MAX_WAIT_SECONDS)
        self.assertEqual(get.grpc_status, OK, get)


class ClientPortTest(UnreadResponseTests, OnClientPort, PortTest):
    def leave_json_unread(self, path, request):
        self.start_bystander(self.server)
        body = messages.to_json(request)
        requests = [http1.post(self.port, path, body, reads_body=False) for _ in range(UNREAD_CALLS)]
        self.sustain_load(lambda: all(request.is_answered for request in requests), seconds=8)
        self.sustain_load(lambda: False, 2)
        self.assertLessEqual({request.status for request in requests}, {None, 200, 503})

    def test_unread_json_gets_stay_within_the_memory_limit(self):
        (key,) = self.server.fill(b"large/", 1, 1_000_000)
        self.leave_json_unread("/v3/kv/range", {"key": key})

    def test_unread_json_watches_stay_within_the_memory_limit(self):
        self.server.fill(b"history/", 100, 200_000)
        self.leave_json_unread("/v3/watch", {"create_request": {"key": b"history/", "range_end": b"history0", "start_revision": 1}})

    def test_txn_that_reads_100_values_of_1_mb_stays_within_the_memory_limit(self):
        keys = self.server.fill(b"large/", 100, 1_000_000)
        self.start_bystander(self.server)
        stream = Connection(self.port).call(messages.TXN, messages.txn(gets=[messages.get(key) for key in keys]))
        self.assertIn(stream.grpc_status, (OK, messages.UNAVAILABLE), stream)
        if stream.grpc_status == OK:
            self.assertGreater(stream.received_bytes, 100_000_000)


class LargeValuesTest(PortTest):
    """Small requests whose responses, or the work for them, would not fit in memory."""

    COUNT = 120

    def setUp(self):
        super().setUp()
        self.member = self.start_member("--enable-v2")
        self.start_bystander(self.member)

    def fill(self):
        return self.member.fill(b"large/", self.COUNT, 1_000_000)

    def assert_returns_all_values(self, path, message):
        stream = Connection(self.member.port).call(path, message)
        self.assert_status(stream, OK)
        self.assertGreater(stream.received_bytes, self.COUNT * 1_000_000)

    def test_txn_that_writes_and_reads_single_keys(self):
        gets = [messages.get(key) for key in self.fill()]
        self.assert_returns_all_values(messages.TXN, messages.txn(gets, [messages.put(b"other")]))

    def test_txn_that_returns_previous_values(self):
        puts = [messages.put(key) + PREV_KV for key in self.fill()]
        self.assert_returns_all_values(messages.TXN, messages.txn(puts=puts))

    def test_nested_txn_that_reads_one_value_many_times(self):
        # Only a value on disk is copied for each read.
        key = self.member.fill(b"large/", 20, 1_000_000)[0]
        nested = messages.field(2, messages.field(4, messages.txn([messages.get(key)] * 12))) * (self.COUNT // 12)
        self.assert_returns_all_values(messages.TXN, nested)

    def test_concurrent_puts_that_return_previous_values(self):
        keys, connection = self.fill(), Connection(self.member.port, stream_window=DEFAULT_WINDOW)
        streams = [connection.start_call(messages.PUT, messages.put(key) + PREV_KV) for key in keys]
        self.sustain_load(lambda: all(stream.received_bytes or stream.is_ended for stream in streams))
        self.assert_pending_or_unavailable(streams)

    def test_list_of_small_values_followed_by_large_ones(self):
        self.fill()
        for batch in range(20):
            self.member.call(messages.TXN, messages.txn(puts=[messages.put(b"large/.%d/%d" % (batch, n)) for n in range(100)]))
        self.assert_returns_all_values(RANGE, messages.get_prefix(b"large/"))

    def test_sort_by_value_is_rejected_unless_it_has_a_limit(self):
        self.fill()
        request = messages.get_prefix(b"large/") + ASCENDING_BY_VALUE
        self.assert_status(Connection(self.member.port).call(RANGE, request), messages.RESOURCE_EXHAUSTED)
        limit, keys_only = messages.field(3, 3), messages.field(8, 1)
        self.assertEqual(len(messages.read_fields(self.member.call(RANGE, request + limit + keys_only), 2)), 3)

    def test_v2_listing_is_rejected(self):
        form = {"content-type": "application/x-www-form-urlencoded"}
        client = http.client.HTTPConnection("127.0.0.1", self.member.port, timeout=http2.HANG_SECONDS)
        self.addCleanup(client.close)
        for index in range(self.COUNT // 2):
            client.request("PUT", f"/v2/keys/large/{index}", "value=" + os.urandom(500_000).hex(), form)
            self.assertIn(b'"action":"set"', client.getresponse().read())
        client.request("GET", "/v2/keys/large")
        self.assertIn(b"raise --memory-limit", client.getresponse().read())


class GrpcProxyTest(UnreadResponseTests, OnGrpcProxy, PortTest):
    def test_list_is_served_up_to_the_size_of_the_account(self):
        self.server.fill(b"list/a", 30, 1_000_000)
        self.server.fill(b"list/b", 20, 1_000_000)
        self.start_bystander(self.server)
        for prefix, status in (b"list/a", OK), (b"list/", messages.RESOURCE_EXHAUSTED):
            self.assert_status(Connection(self.port).call(RANGE, messages.get_prefix(prefix)), status)


class MetricsPortTest(OnMetricsPort, PortTest):
    def test_unread_metrics_pages_stay_within_the_memory_limit(self):
        self.start_server()
        self.start_bystander(self.server)
        connection, block = Connection(self.port, stream_window=1), http2.get_headers(self.page)
        self.send_batches(connection, 100, lambda: [connection.open(block, end=True) for _ in range(100)])


class FairnessTest(PortTest):
    def assert_small_get_overtakes_lists(self, count):
        total_bytes, value_bytes = 64_000_000, 500_000
        member = self.start_member(limit_mib=1024)
        member.fill(b"list/", total_bytes // count // value_bytes, value_bytes)
        self.start_bystander(member)
        connection = Connection(member.port, has_small_buffers=True)
        lists = [connection.start_call(RANGE, messages.get_prefix(b"list/")) for _ in range(count)]

        def read_slowly_until(is_done):
            # Each turn of the loop reads at most one receive buffer.
            self.wait_for(lambda: time.sleep(0.002) or is_done(), "a response on the slow connection")

        read_slowly_until(lambda: all(stream.received_bytes for stream in lists))
        received_before = connection.received_bytes
        is_ping_answered = connection.ping()
        get = connection.start_call(RANGE, messages.get(b"key"))
        read_slowly_until(lambda: is_ping_answered() and get.is_ended)
        self.assert_status(get, OK)
        self.assertLess(connection.received_bytes - received_before, total_bytes // 4)

    def test_watches_that_wait_behind_each_other_are_not_rejected(self):
        member = self.start_member()
        connection = Connection(member.port, has_small_buffers=True)
        watches = [connection.start_call(messages.WATCH, messages.watch(messages.get(b"key")), end=False) for _ in range(100)]
        self.wait_for(lambda: all(stream.received_bytes for stream in watches), "the watches to be created")
        connection.set_reading(False)
        member.call(messages.PUT, messages.put(b"key", os.urandom(500_000)))
        started = time.monotonic()
        # The client reads 1 MB/s, so each watch has its turn every 6 s.
        while (elapsed := time.monotonic() - started) < 6:
            connection.set_reading(connection.received_bytes < elapsed * 1e6)
            sockets.run_for(0.001)
        connection.set_reading(True)
        self.wait_for(lambda: all(stream.received_bytes > 500_000 or stream.is_ended for stream in watches), "the events")
        self.assertEqual([stream for stream in watches if stream.is_ended], [])

    def test_ping_and_small_get_overtake_8_slowly_read_lists(self):
        self.assert_small_get_overtakes_lists(8)

    def test_ping_and_small_get_overtake_32_slowly_read_lists(self):
        self.assert_small_get_overtakes_lists(32)
