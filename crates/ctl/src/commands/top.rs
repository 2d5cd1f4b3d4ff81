//! `top`: who writes, as it happens.
//!
//! Members of Quorate count what clients ask of them while this command runs. Of an etcd all changes are watched, which tells what is written
//! and not by whom.

use std::io::IsTerminal;
use std::sync::Arc;
use std::time::{Duration, Instant};

use bytes::Bytes;
use quorate_cli::utl;
use quorate_client::proto::etcdserverpb::{RangeRequest, WatchCreateRequest};
use quorate_client::proto::insight as pb;
use quorate_client::{Client, Code, FROM_KEY_END, Streaming, Watcher};
use quorate_insight::activity::{Client as Who, Report, Tally, merged};
use quorate_insight::grouping::Grouping;
use quorate_insight::listing;
use tokio::time::timeout;

use super::{du, endpoint};
use crate::context::{Context, client};
use crate::failure::{self, CommandResult};
use crate::flags::{Flag, Kind, flag};
use crate::print::{self, Printer};

/// Flags of the command.
pub const FLAGS: &[Flag] = &[
    flag("interval", Kind::Duration, "interval between samples").or("2s"),
    flag("count", Kind::Uint, "number of samples to show (0: run until interrupted)"),
    flag("cluster", Kind::Bool, "query all members instead of only --endpoints"),
    flag("output", Kind::Text, "alias for --write-out"),
    utl::DEPTH,
    utl::ETCD_PREFIX,
    utl::LIMIT,
];

/// Where the numbers come from.
enum Source {
    /// Members that count.
    Members(Vec<Streaming<pb::ActivityResponse>>),
    /// A watch of everything.
    Watch(Box<Watcher>, Tally),
}

/// Runs the command.
pub async fn run(mut cx: Context) -> CommandResult {
    if cx.args().len() > 1 {
        return Err(failure::bad_args("top takes at most one argument, a prefix"));
    }
    let interval = cx.flags.duration("interval");
    let Some(interval_ms) = u32::try_from(interval.as_millis()).ok().filter(|ms| (100..=3_600_000).contains(ms)) else {
        return Err(failure::bad_args("--interval must lie between 100ms and 1h"));
    };
    let prefix = cx.args().first().cloned().unwrap_or_default();
    let limit = u32::try_from(cx.flags.uint("limit")).unwrap_or(u32::MAX);
    let asked = du::grouping(&cx.flags, prefix)?;
    let grouping = Grouping::new(&asked);
    let (config, mut printer) = cx.open()?;
    if cx.flags.given("output") {
        let named = print::printer(cx.flags.text("output"), cx.flags.bool("hex"));
        printer = named.ok_or_else(|| failure::bad_feature("unsupported output format"))?;
    }
    if !["simple", "json", "table"].contains(&printer.name()) {
        return printer.refuse();
    }
    let mut endpoints = endpoint::endpoints(&cx, &config).await?;
    // A member with several URLs must count once.
    endpoints.dedup_by(|one, other| one.member.is_some() && one.member == other.member);
    let urls = endpoints.iter().map(|endpoint| endpoint.url.clone()).collect();
    let client = client(quorate_client::Config { endpoints: urls, ..config }).await?;
    for (endpoint, url) in endpoints.iter().zip(client.endpoints()) {
        endpoint.identify(&client.only(url).unwrap_or_else(|| client.clone())).await?;
    }
    let request = pb::ActivityRequest { grouping: Some(asked), interval_ms, limit };
    let patience = cx.flags.duration("command-timeout");
    let opened = timeout(patience, open(&client, &request, &grouping)).await;
    let mut source = opened.map_err(|_| quorate_client::Error::Timeout)??;
    let whole = matches!(source, Source::Members(_));
    if !whole {
        eprintln!("this server does not count calls: watching its changes; reads, watches, slow calls and clients are not known");
    }
    let looks = cx.flags.uint("count");
    let mut look = 0;
    while looks == 0 || look < looks {
        let activity = next(&mut source, interval, limit as usize).await?;
        show(printer.as_ref(), &Report { activity: &activity, grouping: &grouping, whole }, look == 0)?;
        look += 1;
    }
    Ok(())
}

async fn open(client: &Client, request: &pb::ActivityRequest, grouping: &Grouping) -> CommandResult<Source> {
    let mut streams = Vec::new();
    for endpoint in client.endpoints() {
        let member = client.only(endpoint).unwrap_or_else(|| client.clone());
        match member.activity(request.clone()).await {
            Ok(stream) => streams.push(stream),
            Err(error) if error.code() == Some(Code::Unimplemented) => {
                let all = Bytes::from_static(&[0]);
                // From now on, however long the watch takes to begin.
                let count = RangeRequest { key: all.clone(), count_only: true, ..Default::default() };
                let now = client.range(count).await?.header.map_or(0, |header| header.revision);
                let range_end = FROM_KEY_END.into();
                let watch = WatchCreateRequest { key: all, range_end, start_revision: now + 1, ..Default::default() };
                return Ok(Source::Watch(Box::new(client.watcher(watch)), Tally::new(grouping.clone())));
            }
            Err(error) => return Err(failure::error(format!("{endpoint}: {error}"))),
        }
    }
    Ok(Source::Members(streams))
}

/// What happened in the next interval.
async fn next(source: &mut Source, interval: Duration, limit: usize) -> CommandResult<pb::ActivityResponse> {
    match source {
        Source::Members(streams) => {
            let mut answers = Vec::new();
            for stream in streams {
                let answer = stream.message().await.map_err(quorate_client::Error::from)?;
                answers.push(answer.ok_or(quorate_client::Error::Closed)?);
            }
            Ok(merged(answers))
        }
        Source::Watch(watcher, tally) => {
            let began = Instant::now();
            let nobody = Arc::<Who>::default();
            while let Some(left) = interval.checked_sub(began.elapsed()) {
                let Ok(answer) = timeout(left, watcher.next()).await else { break };
                for event in answer?.events {
                    let pair =
                        event.kv.unwrap_or_default().decode().map_err(|e| failure::error(format!("unreadable event: {e}")))?;
                    let written_bytes = (pair.key.len() + pair.value.len()) as u64;
                    tally.add(&pair.key, &nobody, &pb::Calls { writes: 1, written_bytes, ..Default::default() });
                }
            }
            Ok(tally.take(u32::try_from(began.elapsed().as_millis()).unwrap_or(u32::MAX), limit))
        }
    }
}

/// An event for programs; a page that is drawn anew on a terminal; in a pipe a line for each group, its time first.
fn show(printer: &dyn Printer, report: &Report<'_>, first: bool) -> CommandResult {
    let now = listing::now();
    if printer.name() == "json" {
        return print::line(report.json(&now).to_string());
    }
    let text = report.text(printer.name() == "table");
    if std::io::stdout().is_terminal() {
        return print::write(format!("\x1b[H\x1b[J{now}  {}\n\n{text}", report.headline()));
    }
    if printer.name() == "table" {
        return print::write(text);
    }
    let blank = " ".repeat(now.len());
    let line = |(at, line): (usize, &str)| match at {
        0 if first => format!("{blank}  {line}\n"),
        0 => String::new(),
        _ => format!("{now}  {line}\n"),
    };
    print::write(text.lines().enumerate().map(line).collect::<String>())
}
