"""The gRPC methods and protobuf messages of etcd's API that the tests use."""

import base64
import json
import struct

RANGE = "/etcdserverpb.KV/Range"
PUT = "/etcdserverpb.KV/Put"
DELETE_RANGE = "/etcdserverpb.KV/DeleteRange"
TXN = "/etcdserverpb.KV/Txn"
COMPACT = "/etcdserverpb.KV/Compact"
WATCH = "/etcdserverpb.Watch/Watch"
LEASE_GRANT = "/etcdserverpb.Lease/LeaseGrant"
LEASE_KEEP_ALIVE = "/etcdserverpb.Lease/LeaseKeepAlive"
LEASE_LEASES = "/etcdserverpb.Lease/LeaseLeases"
MEMBER_LIST = "/etcdserverpb.Cluster/MemberList"
STATUS = "/etcdserverpb.Maintenance/Status"
SNAPSHOT = "/etcdserverpb.Maintenance/Snapshot"
AUTHENTICATE = "/etcdserverpb.Auth/Authenticate"
AUTH_ENABLE = "/etcdserverpb.Auth/AuthEnable"
AUTH_STATUS = "/etcdserverpb.Auth/AuthStatus"
USER_ADD = "/etcdserverpb.Auth/UserAdd"
USER_GRANT_ROLE = "/etcdserverpb.Auth/UserGrantRole"
LOCK = "/v3lockpb.Lock/Lock"
CAMPAIGN = "/v3electionpb.Election/Campaign"
OBSERVE = "/v3electionpb.Election/Observe"
HEALTH_WATCH = "/grpc.health.v1.Health/Watch"
PEER_MEMBERS = "/quorate.peer.v1.Peer/Members"
PEER_SNAPSHOT = "/quorate.peer.v1.Peer/Snapshot"

OK, DEADLINE_EXCEEDED, RESOURCE_EXHAUSTED = 0, 4, 8
UNIMPLEMENTED, INTERNAL, UNAVAILABLE = 12, 13, 14

ENVELOPE_BYTES = 5


def varint(value):
    encoded = bytearray()
    while value > 0x7F:
        encoded.append(value & 0x7F | 0x80)
        value >>= 7
    encoded.append(value)
    return bytes(encoded)


def field(number, value):
    """Encodes an integer as a varint field, and bytes as a length-delimited field."""
    if isinstance(value, int):
        return varint(number * 8) + varint(value)
    return varint(number * 8 + 2) + varint(len(value)) + value


def read_fields(message, number):
    """Returns the values of field `number` in a message of varint and length-delimited fields."""
    position = 0

    def read_varint():
        nonlocal position
        value = shift = 0
        while True:
            byte = message[position]
            position += 1
            value |= (byte & 0x7F) << shift
            shift += 7
            if byte < 0x80:
                return value

    values = []
    while position < len(message):
        tag, value = read_varint(), read_varint()
        if tag % 8 == 2:
            value, position = message[position : position + value], position + value
        if tag // 8 == number:
            values.append(value)
    return values


def envelope_header(length, is_compressed=False):
    return struct.pack(">?I", is_compressed, length)


def envelope(message, is_compressed=False):
    """Adds gRPC's length prefix to `message`."""
    return envelope_header(len(message), is_compressed) + message


def put(key, value=b"value"):
    return field(1, key) + field(2, value)


def get(key):
    return field(1, key)


def get_prefix(prefix):
    return field(1, prefix) + field(2, prefix[:-1] + bytes([prefix[-1] + 1]))


def txn(gets=(), puts=()):
    """Returns a Txn without conditions that runs the given Range and Put requests."""
    operations = [field(1, request) for request in gets] + [field(2, request) for request in puts]
    return b"".join(field(2, operation) for operation in operations)


def watch(key_range, start_revision=0):
    """Returns a WatchRequest that creates a watch. `key_range` comes from `get` or `get_prefix`."""
    return field(1, key_range + field(3, start_revision))


def lease_grant(lease_id):
    return field(1, 600) + field(2, lease_id)


def keep_alive(lease_id):
    return field(1, lease_id)


def acquire(name, lease_id):
    """Returns a LockRequest or CampaignRequest, which have the same first two fields."""
    return field(1, name) + field(2, lease_id)


def credentials(user, password):
    return field(1, user) + field(2, password)


def to_json(request):
    """Encodes `request` for the JSON gateway, with bytes in base64."""
    return json.dumps(request, separators=(",", ":"), default=lambda value: base64.b64encode(value).decode()).encode()
