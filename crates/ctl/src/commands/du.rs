//! `du`: what fills a member's store, or a snapshot file.
//!
//! A member of Quorate counts its rows itself. Of an etcd the keys are read through, page by page, which tells what they take now, and nothing
//! of older versions.

use std::time::{Duration, Instant};

use bytes::Bytes;
use quorate_cli::progress::{Done, Progress, Unit};
use quorate_cli::utl;
use quorate_client::proto::etcdserverpb::RangeRequest;
use quorate_client::proto::insight as pb;
use quorate_client::{Client, Code, Error, FROM_KEY_END, prefix_end};
use quorate_insight::grouping::Grouping;
use quorate_insight::usage::{ROW, Report, Row, Summary};
use tokio::time::timeout;

use super::offline;
use crate::context::Context;
use crate::failure::{self, CommandResult};
use crate::flags::{Flag, Kind, Parsed, flag};
use crate::print::{self, Printer};

/// Flags of the command.
pub const FLAGS: &[Flag] = &[
    utl::DEPTH,
    utl::ETCD_PREFIX,
    utl::LIMIT,
    flag("file", Kind::Text, "analyze this snapshot or stopped member's data directory instead of a running cluster"),
];

/// Bytes of a page that is read of an etcd, about.
const PAGE: usize = 2 << 20;

/// Runs the command.
pub async fn run(mut cx: Context) -> CommandResult {
    if cx.args().len() > 1 {
        return Err(failure::bad_args("du takes at most one argument, a prefix"));
    }
    if cx.flags.given("file") {
        return offline::usage(cx);
    }
    let prefix = cx.args().first().cloned().unwrap_or_default();
    let request = pb::UsageRequest {
        grouping: Some(grouping(&cx.flags, prefix)?),
        limit: u32::try_from(cx.flags.uint("limit")).unwrap_or(u32::MAX),
    };
    let (client, printer) = cx.connect().await?;
    let json = printer.name() == "json";
    let told = match counted(&client, &request, cx.flags.duration("command-timeout"), json).await {
        Err(error) if error.code() == Some(Code::Unimplemented) => None,
        told => Some(told?),
    };
    let whole = told.is_some();
    let usage = match told {
        Some(usage) => usage,
        None => {
            eprintln!("this server does not count its rows: reading its keys; old versions and what was written are not known");
            read_through(&client, &request, json).await?
        }
    };
    show(printer.as_ref(), &Report { usage: &usage, grouping: Grouping::new(&request.grouping.unwrap_or_default()), whole })
}

/// The rule that the flags ask for.
pub fn grouping(flags: &Parsed, prefix: Bytes) -> CommandResult<pb::Grouping> {
    let depth = u32::try_from(flags.uint("depth")).map_err(|_| failure::bad_args("--depth is too large"))?;
    Ok(pb::Grouping { registry: flags.text("etcd-prefix").to_string().into(), prefix, depth })
}

fn show(printer: &dyn Printer, report: &Report<'_>) -> CommandResult {
    match printer.name() {
        "simple" => print::write(report.text(false)),
        "table" => print::write(report.text(true)),
        "json" => print::line(report.json().to_string()),
        _ => printer.refuse(),
    }
}

/// Lets a member count, and tells people how far it is.
async fn counted(client: &Client, request: &pb::UsageRequest, patience: Duration, json: bool) -> Result<pb::UsageResponse, Error> {
    let mut stream = timeout(patience, client.usage(request.clone())).await.map_err(|_| Error::Timeout)??;
    let mut progress = Progress::new("counting", json);
    while let Some(answer) = stream.message().await? {
        if answer.total.is_some() {
            return Ok(answer);
        }
        let [done, of] = [answer.reached, answer.revision].map(i64::cast_unsigned);
        progress.tell(Done { done, of: Some(of), unit: Unit::Things("revisions") });
    }
    Err(Error::Closed)
}

/// Sums up what can be read: the keys as they are at one revision.
async fn read_through(client: &Client, request: &pb::UsageRequest, json: bool) -> CommandResult<pb::UsageResponse> {
    let prefix = request.grouping.as_ref().map(|grouping| grouping.prefix.clone()).unwrap_or_default();
    let end: Bytes = if prefix.is_empty() { FROM_KEY_END.into() } else { prefix_end(&prefix).into() };
    let mut summary = Summary::new(request);
    let mut progress = Progress::new("counting", json);
    let (mut key, mut limit, mut revision, mut seen) =
        (if prefix.is_empty() { Bytes::from_static(&[0]) } else { prefix }, 100, 0, 0);
    loop {
        let began = Instant::now();
        let range = RangeRequest { key, range_end: end.clone(), limit, revision, serializable: true, ..Default::default() };
        let page = client.range(range).await?;
        if revision == 0 {
            revision = page.header.map_or(0, |header| header.revision);
        }
        let (mut bytes, mut last) = (0, Bytes::new());
        for pair in &page.kvs {
            last = pair.decode().map_err(|error| failure::error(format!("unreadable answer: {error}")))?.key;
            bytes += pair.0.len();
            summary.add(Row { key: &last, bytes: ROW + pair.0.len() as u64, alive: true, recent: false });
        }
        seen += page.kvs.len();
        progress.tell(Done { done: seen as u64, of: None, unit: Unit::Things("keys") });
        if !page.more {
            return Ok(summary.finish(revision, 0));
        }
        key = [&last[..], &[0]].concat().into();
        limit = if bytes < PAGE / 2 {
            (limit * 2).min(10_000)
        } else if bytes > PAGE * 2 {
            (limit / 2).max(1)
        } else {
            limit
        };
        // Others want something of the server, too.
        tokio::time::sleep(began.elapsed()).await;
    }
}
