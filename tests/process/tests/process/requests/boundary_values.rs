//! Sends random requests made of boundary values. The member must keep serving, and must replay its
//! log to the same state.

use bytes::Bytes;
use process_tests::crash::client::{Client, revision_of};
use process_tests::crash::server::Start;
use process_tests::crash::{Chance, chance, seeds};
use quorate_proto::etcdserverpb::{self as pb, lease_client::LeaseClient, request_op::Request, watch_client::WatchClient};
use rand::RngExt;
use rand::seq::IndexedRandom;
use tokio_stream::StreamExt;
use tonic::Status;

const REQUESTS: usize = 3000;

struct Generator {
    rng: Chance,
    /// The newest revision that a response has reported.
    head: i64,
}

impl Generator {
    fn number(&mut self) -> i64 {
        let head = self.head;
        let all = [1, 2, 3, -1, -2, i64::MAX, i64::MAX - 1, i64::MIN, 1 << 32, 9_000_000_000, head, head - 1, head + 1, head - 20];
        if self.rng.random() { 0 } else { *all.choose(&mut self.rng).unwrap() }
    }

    fn rarely(&mut self) -> bool {
        self.rng.random_ratio(1, 8)
    }

    fn rare_number(&mut self) -> i64 {
        if self.rarely() { self.number() } else { 0 }
    }

    fn key(&mut self) -> Bytes {
        (0..self.rng.random_range(1..=3)).map(|_| *[0, 1, b'a', 0xff].choose(&mut self.rng).unwrap()).collect()
    }

    fn range_end(&mut self) -> Bytes {
        [Bytes::new(), Bytes::new(), vec![0].into(), self.key()].choose(&mut self.rng).unwrap().clone()
    }

    fn range(&mut self) -> pb::RangeRequest {
        pb::RangeRequest {
            key: self.key(),
            range_end: self.range_end(),
            limit: self.number(),
            revision: self.rare_number(),
            sort_order: self.rng.random_range(0..3),
            sort_target: self.rng.random_range(0..5),
            serializable: false,
            keys_only: self.rarely(),
            count_only: self.rarely(),
            min_mod_revision: self.rare_number(),
            max_mod_revision: self.rare_number(),
            min_create_revision: self.rare_number(),
            max_create_revision: self.rare_number(),
        }
    }

    fn put(&mut self) -> pb::PutRequest {
        let ignore_value = self.rarely();
        let value = vec![0; if ignore_value { 0 } else { self.rng.random_range(0..300) }].into();
        pb::PutRequest {
            key: self.key(),
            value,
            lease: self.rare_number(),
            prev_kv: self.rarely(),
            ignore_value,
            ignore_lease: self.rarely(),
        }
    }

    fn delete(&mut self) -> pb::DeleteRangeRequest {
        pb::DeleteRangeRequest { key: self.key(), range_end: self.range_end(), prev_kv: self.rarely() }
    }

    fn compare(&mut self) -> pb::Compare {
        pb::Compare {
            key: self.key(),
            range_end: self.range_end(),
            result: self.rng.random_range(0..4),
            target: pb::compare::CompareTarget::Mod.into(),
            target_union: Some(pb::compare::TargetUnion::ModRevision(self.number())),
        }
    }

    fn branch(&mut self, depth: usize) -> Vec<pb::RequestOp> {
        let count = self.rng.random_range(0..4);
        let mut op = || match self.rng.random_range(0..8) {
            0 | 1 => Request::RequestRange(self.range()),
            2 => Request::RequestDeleteRange(self.delete()),
            3 if depth < 3 => Request::RequestTxn(self.txn(depth + 1)),
            _ => Request::RequestPut(self.put()),
        };
        (0..count).map(|_| pb::RequestOp { request: Some(op()) }).collect()
    }

    fn txn(&mut self, depth: usize) -> pb::TxnRequest {
        let compare = (0..self.rng.random_range(0..2)).map(|_| self.compare()).collect();
        pb::TxnRequest { compare, success: self.branch(depth), failure: self.branch(depth) }
    }

    fn watch(&mut self, client: &Client) -> Result<(), Status> {
        let (key, range_end, start_revision) = (self.key(), self.range_end(), self.number());
        let create = pb::WatchCreateRequest { key, range_end, start_revision, prev_kv: true, ..Default::default() };
        let create = pb::WatchRequest { request_union: Some(pb::watch_request::RequestUnion::CreateRequest(create)) };
        let requests = tokio_stream::once(create).chain(tokio_stream::pending());
        let mut stream = client.call(WatchClient::new(client.channel.clone()).watch(requests))?;
        client.runtime.block_on(stream.message()).map(drop)
    }

    fn send(&mut self, client: &Client) -> Result<(), Status> {
        let (mut kv, mut leases) = (client.kv(), LeaseClient::new(client.channel.clone()));
        match self.rng.random_range(0..100) {
            0..30 => client.call(kv.put(self.put())).map(|response| self.head = revision_of(response.header)),
            30..60 => client.call(kv.txn(self.txn(0))).map(drop),
            60..80 => client.call(kv.range(self.range())).map(drop),
            80..84 => client.call(kv.delete_range(self.delete())).map(drop),
            84..87 => client.call(kv.compact(pb::CompactionRequest { revision: self.number(), physical: self.rarely() })).map(drop),
            87..91 => client.call(leases.lease_grant(pb::LeaseGrantRequest { id: self.number(), ttl: self.number() })).map(drop),
            91 => client.call(leases.lease_revoke(pb::LeaseRevokeRequest { id: self.number() })).map(drop),
            92..94 => {
                client.call(leases.lease_time_to_live(pb::LeaseTimeToLiveRequest { id: self.number(), keys: true })).map(drop)
            }
            94..96 => client.hash(self.number()).map(drop),
            _ => self.watch(client),
        }
    }
}

fn all_keys(client: &Client) -> Vec<quorate_proto::RawKv> {
    let request = pb::RangeRequest { key: vec![0].into(), range_end: vec![0].into(), ..Default::default() };
    client.call(client.kv().range(request)).unwrap().kvs
}

#[test]
fn member_survives_boundary_values_and_replays_them() {
    for seed in seeds(1) {
        let dir = tempfile::tempdir().unwrap();
        let start = Start::at(dir.path()).small();
        let mut server = start.serve();
        let client = Client::new(&server.client);
        let mut generator = Generator { rng: chance(seed, "boundary values"), head: 1 };
        let accepted = (0..REQUESTS).filter(|_| generator.send(&client).is_ok()).count();
        assert!(server.exit_status().is_none() && !server.log().contains("panicked"), "seed {seed}: {}", server.log());
        assert!(accepted > REQUESTS / 2, "seed {seed}: only {accepted} requests were accepted");

        // An expiry would change the keys between the two reads.
        let mut leases = LeaseClient::new(client.channel.clone());
        for lease in client.call(leases.lease_leases(pb::LeaseLeasesRequest {})).unwrap().leases {
            let _ = client.call(leases.lease_revoke(pb::LeaseRevokeRequest { id: lease.id }));
        }
        let before = all_keys(&client);
        server.kill();
        let server = start.serve();
        assert_eq!(all_keys(&Client::new(&server.client)), before, "seed {seed}");
    }
}
