//! FIFO queue with many producers and workers. If a worker dies, another worker runs its job.
//!
//! ```text
//! queue put mail "to ann"
//! queue work mail                                # prints each completed job
//! ```

use examples::{Result, TTL, change, connect, created_at, pairs, until_answered};
use quorate_client::proto::etcdserverpb::{DeleteRangeRequest, PutRequest, RequestOp, TxnRequest, request_op::Request};
use quorate_client::{Client, Session};

#[tokio::main]
async fn main() -> Result {
    let client = connect()?;
    let words: Vec<String> = std::env::args().skip(1).collect();
    match words.iter().map(String::as_str).collect::<Vec<_>>()[..] {
        ["put", queue, job] => {
            let key = format!("queues/{queue}/jobs/{:016x}", rand::random::<u64>());
            let put = PutRequest { key: key.into(), value: job.to_string().into(), ..Default::default() };
            until_answered(|| client.put(put.clone())).await?;
            Ok(())
        }
        ["work", queue] => loop {
            let session = until_answered(|| Session::open(&client, TTL)).await?;
            tokio::select! {
                ended = work(&client, &session, queue) => return ended,
                () = session.lost() => eprintln!("cut off from the cluster for too long; the job goes to another worker"),
            }
        },
        _ => Err("queue put QUEUE JOB | work QUEUE".into()),
    }
}

async fn work(client: &Client, session: &Session, queue: &str) -> Result {
    loop {
        let (jobs, revision) = pairs(client, &format!("queues/{queue}/jobs/")).await?;
        let mut done = 0;
        for job in &jobs {
            let key = String::from_utf8_lossy(&job.key).into_owned();
            let claim = key.replace("/jobs/", "/claims/");
            // The claim is attached to this worker's lease. Claiming a completed job fails.
            let put = PutRequest { key: claim.clone().into(), lease: session.lease(), ..Default::default() };
            let take = TxnRequest {
                compare: vec![created_at(&claim, 0), created_at(&key, job.create_revision)],
                success: vec![RequestOp { request: Some(Request::RequestPut(put)) }],
                ..Default::default()
            };
            let taken = until_answered(|| client.txn(take.clone())).await?.succeeded;
            // If the first response was lost, the existing claim belongs to this worker.
            if !taken && !pairs(client, &claim).await?.0.iter().any(|claim| claim.lease == session.lease()) {
                continue;
            }
            println!("{}", String::from_utf8_lossy(&job.value));
            for key in [key, claim] {
                let delete = DeleteRangeRequest { key: key.into(), ..Default::default() };
                until_answered(|| client.delete_range(delete.clone())).await?;
            }
            done += 1;
        }
        if done == 0 {
            // Wait for a new job, or for the claim of a dead worker to expire.
            change(client, &format!("queues/{queue}/"), revision).await?;
        }
    }
}
