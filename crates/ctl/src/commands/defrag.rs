//! `defrag`: asks each endpoint to give free space back, one after the other; with `--data-dir`, a member that does not run.

use std::time::Instant;

use quorate_cli::utl;
use quorate_client::Client;
use quorate_client::proto::etcdserverpb::DefragmentRequest;

use super::{endpoint, offline};
use crate::context::Context;
use crate::failure::{self, CommandResult};
use crate::flags::Flag;
use crate::{go_format, print};

/// Its flags.
pub const FLAGS: &[Flag] = &[endpoint::CLUSTER, utl::DATA_DIR, utl::TIMEOUT];

/// Runs the command.
pub async fn run(mut cx: Context) -> CommandResult {
    if cx.flags.given("data-dir") {
        return offline::defrag(cx);
    }
    let (config, _) = cx.open()?;
    let mut failed = false;
    for endpoint in endpoint::endpoints(&cx, &config).await? {
        let start = Instant::now();
        let defragment = async |client: Client| {
            endpoint.identify(&client).await?;
            client.defragment(DefragmentRequest {}).await
        };
        let (answer, endpoint) = (endpoint::ask(&config, &endpoint.url, defragment).await?, &endpoint.url);
        let took = go_format::duration(start.elapsed());
        match answer {
            Ok(_) => print::line(format!("Finished defragmenting etcd member[{endpoint}]. took {took}"))?,
            Err(error) => {
                eprintln!("Failed to defragment etcd member[{endpoint}]. took {took}. ({error})");
                failed = true;
            }
        }
    }
    if failed { Err(failure::silent(1)) } else { Ok(()) }
}
