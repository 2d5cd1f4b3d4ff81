"""Requests that cost the server much more than their size, and calls that are cancelled."""

import os

import messages
import raw_http1 as http1
import sockets
from harness import EXCESS_BYTES, SLOW_LOAD_SECONDS, OnClientPort, OnGrpcProxy, PortTest
from messages import OK, envelope, field
from raw_http2 import Connection, grpc_headers

TXN_BYTES = 2_000_000


class AmplificationTests:
    def setUp(self):
        super().setUp()
        self.start_server()
        self.start_bystander(self.server)

    def test_txn_of_empty_operations_is_rejected_within_the_memory_limit(self):
        empty_operation = field(2, b"")
        txn = messages.txn(puts=[messages.put(b"written")]) + empty_operation * (TXN_BYTES // len(empty_operation))
        stream = Connection(self.port).call(messages.TXN, txn)
        self.assertNotIn(stream.grpc_status, (None, OK), stream)
        self.assertEqual(self.server.count_keys(messages.get(b"written")), 0)

    def create_watches(self, batches, make_batch):
        """Sends each batch of requests on one stream, and reads all responses."""
        stream = Connection(self.port).open(grpc_headers(messages.WATCH))
        remaining = iter(range(batches))

        def send_next_batch():
            if stream.is_sent and not stream.is_ended:
                index = next(remaining, None)
                if index is None:
                    return True
                stream.send(make_batch(index))
            return stream.is_ended

        self.sustain_load(send_next_batch, SLOW_LOAD_SECONDS)
        self.sustain_load(lambda: False, 0.5)
        self.assert_pending_or_unavailable([stream])

    def test_very_many_watches_on_one_stream_stay_within_the_memory_limit(self):
        def make_batch(batch):
            keys = (b"%0200d" % (batch * 1000 + index) for index in range(1000))
            return b"".join(envelope(messages.watch(messages.get(key))) for key in keys)

        self.create_watches(400, make_batch)

    def test_watches_with_very_large_keys_stay_within_the_memory_limit(self):
        key_bytes = 1_000_000
        self.create_watches(EXCESS_BYTES // key_bytes, lambda _: envelope(messages.watch(messages.get(os.urandom(key_bytes)))))

    def test_very_many_idle_watch_streams_stay_within_the_memory_limit(self):
        connection, request = Connection(self.port), messages.watch(messages.get(b"key"))

        def open_watches():
            for _ in range(500):
                connection.start_call(messages.WATCH, request, end=False)

        self.send_batches(connection, 100, open_watches, SLOW_LOAD_SECONDS)


class ClientPortTest(AmplificationTests, OnClientPort, PortTest):
    def test_json_txn_of_empty_operations_is_rejected_within_the_memory_limit(self):
        operations = [{"request_put": {"key": b"written"}}] + [{}] * (TXN_BYTES // len("{},"))
        request = http1.post(self.port, "/v3/kv/txn", messages.to_json({"success": operations}))
        self.wait_for(lambda: request.is_answered, "the response")
        self.assertGreaterEqual(request.status or 0, 400)
        self.assertEqual(self.server.count_keys(messages.get(b"written")), 0)


class GrpcProxyTest(AmplificationTests, OnGrpcProxy, PortTest):
    def test_large_campaigns_block_no_write_and_can_be_cancelled(self):
        def wait_for_candidates(count):
            self.wait_for(lambda: self.server.count_keys(messages.get_prefix(b"election/")) == count, f"{count} candidates")

        connection, campaigns = Connection(self.port), []
        for lease in range(1, 6):
            self.server.call(messages.LEASE_GRANT, messages.lease_grant(lease))
            campaigns.append(connection.start_call(messages.CAMPAIGN, messages.acquire(b"election", lease) + field(3, bytes(900_000))))
            wait_for_candidates(lease)
        self.server.call(messages.PUT, messages.put(b"key", bytes(200_000)))
        for stream in campaigns[1:]:
            stream.cancel()
        wait_for_candidates(1)


class CancellationTest(PortTest):
    """A server that lets cancelled work run without a bound starts one thread for each call."""

    def count_added_threads(self, member, path, message, calls, is_cancelled_at_once):
        """Starts and cancels `calls` calls, and returns by how many threads `member` grew at most."""
        connection = Connection(member.port)
        before = most = member.thread_count()
        for _ in range(calls):
            stream = connection.start_call(path, message)
            if not is_cancelled_at_once:
                self.wait_for(connection.ping(), "the server to read the call")
                sockets.run_for(0.001)
            stream.cancel()
            most = max(most, member.thread_count())
        self.wait_for(connection.ping(), "the server to read the calls")
        connection.close()
        return max(most, member.thread_count()) - before

    def test_cancelled_logins_keep_their_hashing_slot(self):
        member = self.start_member()
        member.enable_auth()
        self.start_bystander(member)
        wrong = messages.credentials(b"root", b"wrong")
        added = self.count_added_threads(member, messages.AUTHENTICATE, wrong, 80, is_cancelled_at_once=False)
        self.assertLessEqual(added, os.cpu_count() + 2)
        member.call(messages.AUTHENTICATE, messages.credentials(b"root", b"secret"))

    def test_cancelled_sorted_lists_count_against_the_stream_limit(self):
        max_streams = 10
        member = self.start_member(f"--max-concurrent-streams={max_streams}")
        for batch in range(50):
            puts = [messages.put(b"list/%d/%d" % (batch, index), os.urandom(200)) for index in range(100)]
            member.call(messages.TXN, messages.txn(puts=puts))
        limit, descending, by_value = field(3, 1), field(5, 2), field(6, 4)
        sorted_list = messages.get_prefix(b"list/") + limit + descending + by_value
        member.call(messages.RANGE, sorted_list)
        self.start_bystander(member)
        added = self.count_added_threads(member, messages.RANGE, sorted_list, 300, is_cancelled_at_once=True)
        self.assertLessEqual(added, 2 * max_streams)
        member.call(messages.RANGE, sorted_list)
