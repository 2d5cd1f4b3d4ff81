"""The base class of all tests, and the mixins that select a port."""

import contextlib
import os
import sys
import time
import unittest

import messages
import sockets
from bystander import Bystander
from processes import GrpcProxy, Member
from raw_http2 import HANG_SECONDS, get_headers, grpc_headers

MAX_WAIT_SECONDS = float(os.environ["PORTS_MAX_WAIT_SECONDS"])

# The longest time for which a test offers a load that the server may pace or ignore. It exceeds the
# 2 s after which the server rejects stalled streams. On a slow machine the load is only smaller.
LOAD_SECONDS = 4
# The same bound for a load that takes an unoptimised server several seconds of CPU time to absorb.
SLOW_LOAD_SECONDS = 10

# The size of a load that must not fit in memory: 1.5 times the default limit of the tests.
EXCESS_BYTES = 200_000_000


@contextlib.contextmanager
def supervised(process, expects_exit=False):
    """Kills `process` on exit. Fails if it has exceeded its memory limit or exited unexpectedly."""
    try:
        yield process
    finally:
        peak_mib, is_over_limit = process.peak_mib(), process.is_over_limit()
        exit_code, log = process.exit_code, process.read_log()
        process.kill()
        report(f"{process.name} peak {peak_mib:.0f} MiB")
        if "panicked" in log or (exit_code is not None and not expects_exit):
            raise AssertionError(f"the {process.name} crashed (exit code {exit_code}):\n{log[-2000:]}")
        if is_over_limit:
            raise AssertionError(f"the {process.name} used {peak_mib:.0f} MiB; its limit is {process.limit_mib} MiB")


@contextlib.contextmanager
def bystander_on(process):
    """Makes small puts through `process` until exit. Fails if a put has failed or waited too long."""
    bystander = Bystander(process.port, process.metadata, give_up_seconds=MAX_WAIT_SECONDS + 5)
    try:
        yield
    finally:
        longest_wait, failure = bystander.stop()
        report(f"longest wait {longest_wait:.2f} s")
        if longest_wait >= MAX_WAIT_SECONDS:
            raise AssertionError(f"the second client waited {longest_wait:.2f} s; the bound is {MAX_WAIT_SECONDS} s")
        if failure:
            raise AssertionError(f"a put of the second client failed: {failure}")


def report(text):
    """Adds `text` to the line that unittest prints for the running test."""
    print(f"[{text}] ", end="", file=sys.stderr, flush=True)


class PortTest(unittest.TestCase):
    """Checks after each test that every server stayed within its memory limit."""

    def setUp(self):
        self._processes = []
        # One cleanup runs all checks, so that the figures of a test share a line.
        self._checks = self.enterContext(contextlib.ExitStack())
        started = time.monotonic()
        self._checks.callback(lambda: print(f"[took {time.monotonic() - started:.1f} s]", file=sys.stderr))
        self._checks.callback(sockets.close_all)

    def supervise(self, process, **options):
        self._processes.append(process)
        return self._checks.enter_context(supervised(process, **options))

    def start_member(self, *flags, **options):
        return self.supervise(Member(*flags, **options))

    def start_bystander(self, process):
        self._checks.enter_context(bystander_on(process))

    def wait_for(self, is_done, description):
        self.assertTrue(sockets.run_until(is_done, HANG_SECONDS), f"timed out waiting for {description}")

    def sustain_load(self, is_done, seconds=LOAD_SECONDS):
        """Serves the sockets until `is_done()`, for at most `seconds`, and returns `is_done()`.

        Stops early when a server is over its limit, so that a faulty server does not keep growing.
        """
        sockets.run_until(lambda: is_done() or self._is_over_limit(), seconds)
        return is_done()

    def send_batches(self, connection, count, send_batch, seconds=LOAD_SECONDS):
        """Calls `send_batch` up to `count` times, each time after the server has read the last."""
        deadline = time.monotonic() + seconds
        for _ in range(count):
            send_batch()
            is_read = self.sustain_load(connection.ping(), deadline - time.monotonic())
            if not is_read or connection.is_closed or self._is_over_limit():
                return

    def assert_status(self, stream, expected):
        self.assertEqual(stream.wait().grpc_status, expected, stream)

    def assert_pending_or_unavailable(self, streams):
        """Checks that each stream is still open, was rejected as retryable or lost its connection."""
        for stream in streams:
            if stream.ended_at is not None:
                self.assertEqual(stream.grpc_status, messages.UNAVAILABLE, stream)

    def _is_over_limit(self):
        return any(process.is_over_limit() for process in self._processes)


class OnClientPort:
    """Selects the member's client port.

    Each of these mixins provides:
    - `server`, the process under test, and `port`;
    - `request_headers` and `request_body`, a small request that the port serves;
    - `page`, a path that the port serves with GET;
    - `other_path`, a path for `request_headers` that a different kind of handler serves.
    """

    other_path = messages.LEASE_GRANT
    page = "/version"
    request_body = messages.envelope(messages.get(b"key"))

    def request_headers(self, overrides=None):
        return grpc_headers(messages.RANGE, overrides)

    def start_server(self, **options):
        self.server = self.supervise(Member(), **options)
        self.port = self.server.port


class OnGrpcProxy(OnClientPort):
    def start_server(self, **options):
        self.server = self.supervise(GrpcProxy(self.start_member()), **options)
        self.port = self.server.port


class OnPeerPort(OnClientPort):
    other_path = messages.PEER_SNAPSHOT
    request_body = messages.envelope(b"")

    def request_headers(self, overrides=None):
        return grpc_headers(messages.PEER_MEMBERS, overrides)

    def start_server(self, **options):
        super().start_server(**options)
        self.port = self.server.peer_port


class OnMetricsPort(OnClientPort):
    other_path = "/health"
    page = "/metrics"

    def request_headers(self, overrides=None):
        return get_headers("/livez", overrides)

    def start_server(self, **options):
        super().start_server(**options)
        self.port = self.server.metrics_port
