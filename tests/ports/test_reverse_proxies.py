"""A grpcio client behind nginx and HAProxy. One member listens on all three backend addresses."""

import os
import time

import certificates
import grpc_client
import messages
from harness import MAX_WAIT_SECONDS, PortTest, report
from messages import PUT, RANGE
from reverse_proxies import MEMBER_ADDRESSES, PORT, Haproxy, Nginx

MIB = 1 << 20


class ReverseProxyTests:
    def connect(self, **options):
        """Starts a member and the reverse proxy, and returns a client of the proxy."""
        self.member = self.start_member(client_urls=[f"http://{address}" for address in MEMBER_ADDRESSES], **options)
        self.start_bystander(self.member)
        self.supervise(self.proxy_class())
        return self.enterContext(grpc_client.Client(f"127.0.0.1:{PORT}"))

    def assert_large_puts_do_not_delay_a_get(self, count, limit_mib):
        client, value = self.connect(limit_mib=limit_mib), os.urandom(MIB)
        longest_wait = 0
        for _ in range(2):
            puts = [client.start_call(PUT, messages.put(b"large/%d" % index, value)) for index in range(count)]
            while not all(put.done() for put in puts):
                started = time.monotonic()
                client.call(RANGE, messages.get(b"small"))
                longest_wait = max(longest_wait, time.monotonic() - started)
                time.sleep(0.02)
            for put in puts:
                put.result()
        report(f"longest get {longest_wait:.2f} s")
        self.assertLess(longest_wait, MAX_WAIT_SECONDS)

    def test_10_large_puts_do_not_delay_a_get_at_128_mib(self):
        self.assert_large_puts_do_not_delay_a_get(10, 128)

    def test_watch_delivers_large_events(self):
        client, value = self.connect(), os.urandom(MIB)
        watch = client.open_stream(messages.WATCH)
        watch.exchange(messages.watch(messages.get(b"watched")))
        for _ in range(3):
            client.call(PUT, messages.put(b"watched", value))
            self.assertIn(value, watch.receive())

    def test_keep_alive_stream_carries_more_than_one_request_limit_in_total(self):
        client = self.connect()
        client.call(messages.LEASE_GRANT, messages.lease_grant(1))
        stream = client.open_stream(messages.LEASE_KEEP_ALIVE)
        # An unknown field makes a few requests as large as those of many days.
        for _ in range(10):
            response = stream.exchange(messages.keep_alive(1) + messages.field(15, bytes(MIB // 2)))
            (ttl,) = messages.read_fields(response, 3)
            self.assertGreater(ttl, 0)

    def test_list_of_20_mb_arrives_complete(self):
        client = self.connect()
        keys = self.member.fill(b"list/", 40, 500_000)
        pairs = messages.read_fields(client.call(RANGE, messages.get_prefix(b"list/")), 2)
        self.assertEqual([messages.read_fields(pair, 1)[0] for pair in pairs], keys)

    def test_member_sees_the_certificate_of_the_proxy_and_the_token_of_the_client(self):
        tls = certificates.directory()
        member = self.start_member(
            *certificates.server_flags(),
            f"--trusted-ca-file={tls}/ca.crt",
            "--client-cert-auth",
            "--bcrypt-cost=4",
            client_urls=[f"https://{address}" for address in MEMBER_ADDRESSES],
        )
        member.enable_auth()
        self.supervise(self.proxy_class(uses_tls=True))
        root_certificate = [(tls / name).read_bytes() for name in ("ca.crt", "root.key", "root.crt")]
        client = self.enterContext(grpc_client.Client(f"127.0.0.1:{PORT}", tls=root_certificate))

        with self.assertRaisesRegex(grpc_client.Error, "permission denied"):
            client.call(PUT, messages.put(b"key"))
        client.call(PUT, messages.put(b"key"), member.metadata)

        member.call(messages.USER_ADD, messages.credentials(b"proxy", b"unused"))
        member.call(messages.USER_GRANT_ROLE, messages.field(1, b"proxy") + messages.field(2, b"root"))
        client.call(PUT, messages.put(b"key"))


class NginxTest(ReverseProxyTests, PortTest):
    proxy_class = Nginx


class HaproxyTest(ReverseProxyTests, PortTest):
    """HAProxy reads a client's connection in order, so one blocked stream can stall the others."""

    proxy_class = Haproxy

    def test_3_large_puts_do_not_delay_a_get_at_128_mib(self):
        self.assert_large_puts_do_not_delay_a_get(3, 128)

    def test_30_large_puts_do_not_delay_a_get_at_128_mib(self):
        self.assert_large_puts_do_not_delay_a_get(30, 128)

    def test_10_large_puts_do_not_delay_a_get_at_256_mib(self):
        self.assert_large_puts_do_not_delay_a_get(10, 256)

    def test_20_large_puts_do_not_delay_a_get_at_512_mib(self):
        self.assert_large_puts_do_not_delay_a_get(20, 512)
