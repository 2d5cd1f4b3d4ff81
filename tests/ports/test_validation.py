"""The server executes the requests that grpc-go accepts, and no others."""

import tempfile

import grpc_client
import messages
import raw_http1 as http1
from harness import MAX_WAIT_SECONDS, OnClientPort, OnGrpcProxy, PortTest
from messages import INTERNAL, OK, PUT
from processes import allocate_port
from raw_http2 import Connection, grpc_headers

# Header overrides, the expected HTTP status and the expected grpc-status.
REJECTED_REQUESTS = [
    ({":method": "GET"}, 405, INTERNAL),
    ({":method": "PUT"}, 405, INTERNAL),
    ({"content-type": None}, 404, None),
    ({"content-type": "application/grpc-web"}, 404, None),
    ({"content-type": "application/grpcx"}, 404, None),
    ({"grpc-timeout": "abc"}, 400, INTERNAL),
    ({"grpc-timeout": "123456789S"}, 400, INTERNAL),
    ({"grpc-timeout": "0n"}, 200, messages.DEADLINE_EXCEEDED),
    ({"x-trace-bin": "not base64!"}, 400, INTERNAL),
    ({"grpc-encoding": "snappy"}, 200, messages.UNIMPLEMENTED),
]

ACCEPTED_OVERRIDES = [
    {"content-type": "application/grpc+proto"},
    {"content-type": "application/grpc;charset=utf-8"},
    {"grpc-timeout": "99999999S"},
    {"grpc-encoding": "identity"},
    {"x-trace-bin": "AAE"},
    {"x-trace-bin": "AAE="},
    {"te": "gzip"},
    {"te": None},
]

INVALID_AUTHORITIES = [
    # etcd's Go client v3.5.0: https://github.com/etcd-io/etcd/issues/13192
    "#initially=[http://127.0.0.1:2379]",
    # gRPC's C core, for a list of addresses and for a Unix socket.
    "127.0.0.1:2379,127.0.0.2:2379",
    "127.0.0.1:2379%2C127.0.0.2:2379",
    "run%2Fquorate.sock",
    "/run/quorate.sock",
]

UNARY_CALLS = {
    PUT: messages.put(b"key"),
    messages.RANGE: messages.get(b"key"),
    messages.TXN: b"",
    messages.LEASE_GRANT: messages.lease_grant(0),
    messages.STATUS: b"",
    messages.MEMBER_LIST: b"",
    messages.AUTH_STATUS: b"",
}
STREAMING_CALLS = {messages.WATCH: messages.watch(messages.get(b"key")), messages.LEASE_KEEP_ALIVE: messages.keep_alive(1)}


class ValidationTests:
    def setUp(self):
        super().setUp()
        self.start_server()
        self.start_bystander(self.server)

    def assert_nothing_was_written(self):
        self.assertEqual(self.server.count_keys(messages.get(b"rejected")), 0)
        self.assertEqual(messages.read_fields(self.server.call(messages.LEASE_LEASES, b""), 2), [])

    def test_requests_that_grpc_go_rejects_are_not_executed(self):
        for overrides, http_status, grpc_status in REJECTED_REQUESTS:
            for path, message in (PUT, messages.put(b"rejected")), (messages.LEASE_GRANT, messages.lease_grant(0)):
                with self.subTest(path=path, overrides=overrides):
                    stream = Connection(self.port).call(path, message, overrides)
                    self.assertEqual((stream.http_status, stream.grpc_status), (http_status, grpc_status), stream)
        self.assert_nothing_was_written()

    def test_grpc_over_http1_gets_404(self):
        request = http1.post(self.port, PUT, messages.envelope(messages.put(b"rejected")), content_type="application/grpc")
        self.wait_for(lambda: request.is_answered, "the response")
        self.assertEqual(request.status, 404)
        self.assert_nothing_was_written()

    def test_requests_that_grpc_go_accepts_are_served(self):
        for overrides in ACCEPTED_OVERRIDES:
            for path in PUT, messages.LEASE_GRANT:
                with self.subTest(path=path, overrides=overrides):
                    self.assert_status(Connection(self.port).start_call(path, UNARY_CALLS[path], overrides), OK)

    def test_calls_with_an_invalid_authority_are_served(self):
        for authority in INVALID_AUTHORITIES:
            with self.subTest(authority=authority):
                connection, overrides = Connection(self.port), {":authority": authority}
                for path, message in UNARY_CALLS.items():
                    self.assert_status(connection.start_call(path, message, overrides), OK)
                for path, message in STREAMING_CALLS.items():
                    stream = connection.start_call(path, message, overrides, end=False)
                    self.wait_for(lambda call=stream: call.body or call.is_ended, "a response")
                    self.assertTrue(stream.body, stream)

    def test_unary_calls_start_without_end_stream(self):
        connection = Connection(self.port)
        streams = [connection.start_call(path, message, end=False) for path, message in UNARY_CALLS.items()]
        for stream in streams:
            self.assertEqual(stream.wait(MAX_WAIT_SECONDS).grpc_status, OK, stream)

    def test_body_that_ends_before_its_message_gets_an_error_status(self):
        for path in messages.RANGE, PUT, messages.COMPACT:
            for body in b"", bytes(3), messages.envelope(messages.put(b"rejected"))[:-1]:
                with self.subTest(path=path, body=body):
                    stream = Connection(self.port).open(grpc_headers(path), end=not body)
                    if body:
                        stream.send(body, end=True)
                    self.assertNotIn(stream.wait(MAX_WAIT_SECONDS).grpc_status, (None, OK), stream)
        self.assert_nothing_was_written()


class ClientPortTest(ValidationTests, OnClientPort, PortTest):
    pass


class GrpcProxyTest(ValidationTests, OnGrpcProxy, PortTest):
    pass


class GrpcioTargetTest(PortTest):
    def test_grpcio_is_served_with_every_kind_of_target(self):
        second = f"127.0.0.2:{allocate_port()}"
        path = f"{self.enterContext(tempfile.TemporaryDirectory())}/client.sock"
        member = self.start_member(client_urls=[f"http://{second}", f"unix://{path}"])
        self.start_bystander(member)
        first = f"127.0.0.1:{member.port}"
        targets = [(target, None) for target in (first, f"ipv4:///{first}", f"ipv4:///{first},{second}", f"unix://{path}")]
        # The authority that grpcio derives from a target depends on its version, so set each one too.
        targets += [(first, authority) for authority in INVALID_AUTHORITIES]
        for target, authority in targets:
            with self.subTest(target=target, authority=authority), grpc_client.Client(target, authority) as client:
                for method, message in UNARY_CALLS.items():
                    client.call(method, message)
                for method, message in STREAMING_CALLS.items():
                    self.assertTrue(client.open_stream(method).exchange(message))
