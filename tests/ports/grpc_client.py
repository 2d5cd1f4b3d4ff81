"""A client on grpcio (gRPC's C core) that sends and receives encoded messages."""

import queue

import grpc
from raw_http2 import HANG_SECONDS

Error = grpc.RpcError


class Stream:
    """A bidirectional call."""

    def __init__(self, method):
        self._requests = queue.SimpleQueue()
        self._responses = method(iter(self._requests.get, None), timeout=3 * HANG_SECONDS)

    def exchange(self, message):
        """Sends `message` and returns the next response."""
        self._requests.put(message)
        return self.receive()

    def receive(self):
        return next(self._responses)

    def close(self):
        self._requests.put(None)
        self._responses.cancel()


class Client:
    """One channel. `tls` is the CA, the client's key and its certificate, each as PEM bytes."""

    def __init__(self, target, authority=None, tls=None):
        options = [("grpc.max_receive_message_length", -1)]
        if authority:
            options.append(("grpc.default_authority", authority))
        if tls:
            self._channel = grpc.secure_channel(target, grpc.ssl_channel_credentials(*tls), options)
        else:
            self._channel = grpc.insecure_channel(target, options)
        self._streams = []

    def __enter__(self):
        return self

    def __exit__(self, *_):
        for stream in self._streams:
            stream.close()
        self._channel.close()

    def start_call(self, path, message, metadata=None):
        """Returns a future for the response of a unary call."""
        return self._channel.unary_unary(path).future(message, timeout=HANG_SECONDS, metadata=list((metadata or {}).items()))

    def call(self, path, message, metadata=None):
        return self.start_call(path, message, metadata).result()

    def open_stream(self, path):
        self._streams.append(Stream(self._channel.stream_stream(path)))
        return self._streams[-1]
