//! The paths of the gRPC methods that the transport treats specially.

/// Its request can nest transactions.
pub const TXN: &str = "/etcdserverpb.KV/Txn";

/// Methods that take a stream of requests.
pub const CLIENT_STREAMS: [&str; 5] = [
    "/etcdserverpb.Watch/Watch",
    "/etcdserverpb.Lease/LeaseKeepAlive",
    "/quorate.migration.v1.Migration/Import",
    "/quorate.migration.v1.Migration/Replay",
    "/quorate.peer.v1.Peer/Snapshot",
];

/// Methods that may never end by themselves.
pub const ENDLESS: [&str; 8] = [
    "/etcdserverpb.Watch/Watch",
    "/etcdserverpb.Lease/LeaseKeepAlive",
    "/grpc.health.v1.Health/Watch",
    "/v3lockpb.Lock/Lock",
    "/v3electionpb.Election/Campaign",
    "/v3electionpb.Election/Observe",
    "/quorate.backup.v1.Backup/Deltas",
    "/quorate.insight.v1.Insight/Activity",
];
