"""Starts, inspects and stops the servers under test."""

import itertools
import os
import shutil
import socket
import subprocess
import tempfile
import time
from pathlib import Path

import messages
from raw_http2 import HANG_SECONDS, Connection

QUORATE = Path(os.environ["PORTS_BIN_DIR"]) / "quorate"
MEMBER_BIN = os.environ["MEMBER_BIN"]
DEFAULT_LIMIT_MIB = 128

# The network namespace is private, so every port below the ephemeral range is free.
_ports = itertools.count(10_000)


def allocate_port():
    return next(_ports)


def url(port, scheme="http"):
    return f"{scheme}://127.0.0.1:{port}"


class Process:
    """A server with a temporary directory. `limit_mib` is its memory limit, or None."""

    def __init__(self, name, port, limit_mib=None):
        self.name = name
        self.port = port
        self.limit_mib = limit_mib
        self.directory = Path(tempfile.mkdtemp())
        self._popen = None
        self._peak_mib = 0

    def start(self, command):
        """Runs `command` and returns once the server accepts connections on `port`."""
        with open(self.directory / "log", "wb") as log:
            self._popen = subprocess.Popen(command, cwd=self.directory, stdin=subprocess.DEVNULL, stdout=log, stderr=log)
        self.wait_until_ready(self._is_listening)

    def wait_until_ready(self, is_ready):
        deadline = time.monotonic() + HANG_SECONDS
        while not is_ready():
            if not self.is_running or time.monotonic() > deadline:
                log = self.read_log()
                self.kill()
                raise AssertionError(f"the {self.name} did not start:\n{log}")
            time.sleep(0.02)

    @property
    def is_running(self):
        return self._popen.poll() is None

    @property
    def exit_code(self):
        return self._popen.poll()

    def peak_mib(self):
        """Returns the peak RSS. After the process has exited, returns the last value read."""
        self._peak_mib = max(self._peak_mib, self._read_status("VmHWM") / 1024)
        return self._peak_mib

    def is_over_limit(self):
        return self.limit_mib is not None and self.peak_mib() >= self.limit_mib

    def thread_count(self):
        return self._read_status("Threads")

    def read_log(self):
        return (self.directory / "log").read_text(errors="replace")

    def terminate(self):
        self.peak_mib()
        self._popen.terminate()

    def kill(self):
        self._popen.kill()
        self._popen.wait()
        shutil.rmtree(self.directory)

    def _is_listening(self):
        with socket.socket() as probe:
            return probe.connect_ex(("127.0.0.1", self.port)) == 0

    def _read_status(self, name):
        if self.is_running:
            for line in Path(f"/proc/{self._popen.pid}/status").read_text().splitlines():
                if line.startswith(name + ":"):
                    return int(line.split()[1])
        return 0


class QuorateProcess(Process):
    """A process that serves etcd's API. `metadata` authenticates a call after `enable_auth`."""

    def start_quorate(self, command):
        self.metadata = {}
        limit = [f"--memory-limit={self.limit_mib}MiB"] if self.limit_mib else []
        self.start([*command, *limit])
        self.wait_until_ready(lambda: self._try_call(messages.RANGE, messages.get(b"ready")).grpc_status == messages.OK)

    def call(self, path, message):
        """Makes a call that must succeed, on a new connection, and returns the response message."""
        stream = self._try_call(path, message)
        if stream.grpc_status != messages.OK:
            raise AssertionError(f"{path} failed: {stream}")
        return stream.body[messages.ENVELOPE_BYTES :]

    def count_keys(self, key_range):
        count_only = messages.field(9, 1)
        return sum(messages.read_fields(self.call(messages.RANGE, key_range + count_only), 4))

    def fill(self, prefix, count, value_bytes):
        """Writes `count` incompressible values, one revision each, and returns their keys."""
        keys = [b"%s%05d" % (prefix, index) for index in range(count)]
        for key in keys:
            self.call(messages.PUT, messages.put(key, os.urandom(value_bytes)))
        return keys

    def enable_auth(self):
        root = messages.credentials(b"root", b"secret")
        self.call(messages.USER_ADD, root)
        self.call(messages.USER_GRANT_ROLE, messages.field(1, b"root") + messages.field(2, b"root"))
        self.call(messages.AUTH_ENABLE, b"")
        (token,) = messages.read_fields(self.call(messages.AUTHENTICATE, root), 2)
        self.metadata = {"token": token.decode()}

    def _try_call(self, path, message):
        connection = Connection(self.port)
        stream = connection.call(path, message, self.metadata)
        connection.close()
        return stream


class Member(QuorateProcess):
    """A cluster of one member. `client_urls` are listeners in addition to `port`."""

    def __init__(self, *flags, limit_mib=DEFAULT_LIMIT_MIB, client_urls=(), peer_urls=()):
        super().__init__("member", allocate_port(), limit_mib)
        self.peer_port = allocate_port()
        self.metrics_port = allocate_port()
        self.start_quorate(
            [
                *[MEMBER_BIN, "run", f"--server={QUORATE}", "--name=member", "--data-dir=data"],
                f"--client-url={','.join([url(self.port), *client_urls])}",
                f"--advertise-client-url={url(self.port)}",
                f"--peer-url={','.join([url(self.peer_port), *peer_urls])}",
                f"--advertise-peer-url={url(self.peer_port)}",
                "--",
                f"--listen-metrics-urls={url(self.metrics_port)}",
                *flags,
            ]
        )


class GrpcProxy(QuorateProcess):
    def __init__(self, member):
        super().__init__("grpc-proxy", allocate_port(), DEFAULT_LIMIT_MIB)
        self.start_quorate(
            [QUORATE, "grpc-proxy", "start", f"--endpoints=127.0.0.1:{member.port}", f"--listen-addr=127.0.0.1:{self.port}"]
        )
