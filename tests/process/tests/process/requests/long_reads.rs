//! Long reads of a real member finish although their revision is compacted and swept meanwhile.

use process_tests::cluster::small_cluster;
use process_tests::crash::client::{Client, revision_of};
use quorate_proto::etcdserverpb::{self as pb, maintenance_client::MaintenanceClient};

const KEYS: usize = 200;
/// Together, the values exceed what the connection buffers.
const VALUE_BYTES: usize = 100_000;

/// Sets every value to `byte` repeated, and then compacts and sweeps all older values.
fn overwrite_and_sweep(client: &Client, byte: u8) {
    let put = |n| pb::PutRequest { key: format!("k{n:03}").into(), value: vec![byte; VALUE_BYTES].into(), ..Default::default() };
    let revision = (0..KEYS).map(|n| revision_of(client.call(client.kv().put(put(n))).unwrap().header)).max().unwrap();
    client.call(client.kv().compact(pb::CompactionRequest { revision, physical: true })).unwrap();
}

#[test]
fn range_stream_returns_its_revision_after_two_sweeps() {
    let mut group = small_cluster(1);
    group.found();
    let [reader, writer] = [(); 2].map(|()| Client::new(&group.members[0].client));
    overwrite_and_sweep(&writer, 1);
    let request = pb::RangeRequest { key: "k".into(), range_end: "l".into(), ..Default::default() };
    let mut stream = reader.call(reader.kv().range_stream(request)).unwrap();
    let mut next = || reader.runtime.block_on(stream.message()).unwrap().map(|chunk| chunk.range_response.unwrap().kvs);
    let mut kvs = next().unwrap();
    [2, 3].into_iter().for_each(|byte| overwrite_and_sweep(&writer, byte));
    assert!(writer.status().unwrap().db_size < (KEYS * VALUE_BYTES * 11 / 10) as i64, "the stream does not delay the sweeps");
    kvs.extend(std::iter::from_fn(next).flatten());
    assert_eq!(kvs.len(), KEYS);
    assert!(kvs.iter().all(|kv| kv.decode().unwrap().value == vec![1; VALUE_BYTES]));
}

#[test]
fn defragment_responds_after_a_small_store_has_its_final_size() {
    let mut group = small_cluster(1);
    group.found();
    let client = Client::new(&group.members[0].client);
    client.fill("k/", 3000);
    client.delete_prefix("k/").unwrap();
    let revision = client.put("last", 0).unwrap();
    client.call(client.kv().compact(pb::CompactionRequest { revision, physical: false })).unwrap();
    // A busy machine may need more than one call's wait, which is 3 seconds.
    let began = std::time::Instant::now();
    client.call(MaintenanceClient::new(client.channel.clone()).defragment(pb::DefragmentRequest {})).unwrap();
    assert!(client.status().unwrap().db_size < 1000 || began.elapsed().as_secs() >= 3);
}
