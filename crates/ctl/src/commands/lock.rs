//! `lock`: holds a lock until interrupted, or for as long as a program runs.

use std::os::unix::ffi::OsStrExt;
use std::process::{ExitStatus, Stdio};
use std::time::Duration;

use bytes::Bytes;
use quorate_client::proto::etcdserverpb::RangeRequest;
use quorate_client::{Client, LeaderKey, Mutex, Session};
use rustix::process::{Pid, Signal, kill_process_group, test_kill_process_group};
use tokio::process::Command;
use tokio::signal::unix::{SignalKind, signal};
use tokio::time::{Instant, sleep, timeout};

use crate::context::Context;
use crate::failure::{self, CommandResult};
use crate::flags::{Flag, Kind, flag};
use crate::print::Printer;

/// Flags of the command.
pub const FLAGS: &[Flag] = &[
    flag("ttl", Kind::Int, "seconds after which the lock of a crashed holder is released").or("10"),
    flag("stop-on-loss", Kind::Bool, "if the lock is lost, send SIGTERM to the command and its children, then SIGKILL after 5 s"),
];

/// Time for a program to end by itself once its lock is lost.
const GRACE: Duration = Duration::from_secs(5);
/// How often to look whether it has.
const LOOK: Duration = Duration::from_millis(50);
/// Time to tell the servers that a lease is not needed any more; else it runs out by itself.
const CLOSING: Duration = Duration::from_secs(1);

/// Runs the command.
pub async fn run(mut cx: Context) -> CommandResult {
    if cx.args().is_empty() {
        return Err(failure::bad_args("lock takes a lock name argument and an optional command to execute"));
    }
    let (client, printer) = cx.connect_patiently().await?;
    let session = Session::open(&client, cx.flags.int("ttl")).await?;
    let mutex = Mutex::new(&session, &cx.args()[0]);
    let won = tokio::select! {
        won = mutex.lock() => won?,
        () = interrupted() => {
            give_back(&session, &mutex).await?;
            return Err(failure::error("context canceled"));
        }
    };
    let done = match cx.args().get(1..) {
        Some(program) if !program.is_empty() => {
            let done = execute(&cx, program, &session, &won).await;
            done.and(give_back(&session, &mutex).await)
        }
        _ => hold(&client, &session, &mutex, &won, printer.as_ref()).await,
    };
    let _ = timeout(CLOSING, session.close()).await;
    done
}

/// Gives the lock back; where no server answers it is over with its lease.
async fn give_back(session: &Session, mutex: &Mutex) -> CommandResult {
    tokio::select! {
        unlocked = mutex.unlock() => unlocked.map_err(failure::error),
        () = session.lost() => Ok(()),
    }
}

async fn hold(client: &Client, session: &Session, mutex: &Mutex, won: &LeaderKey, printer: &dyn Printer) -> CommandResult {
    let answer = client.range(RangeRequest { key: won.key.clone(), ..RangeRequest::default() }).await?;
    if answer.kvs.is_empty() {
        return Err(failure::error("lock lost on init"));
    }
    printer.get(&answer, false)?;
    tokio::select! {
        () = interrupted() => give_back(session, mutex).await,
        () = won.lost(session) => Err(failure::error("session expired, or the lock's key was deleted")),
    }
}

/// Runs the program for which the lock is held, and says at once when it is held no more: another owner may run beside it then.
async fn execute(cx: &Context, program: &[Bytes], session: &Session, won: &LeaderKey) -> CommandResult {
    let revision = won.header.map_or(0, |header| header.revision);
    let text = |word: &Bytes| std::ffi::OsStr::from_bytes(word).to_owned();
    let mut command = Command::new(text(&program[0]));
    command
        .args(program[1..].iter().map(text))
        .env("ETCD_LOCK_KEY", text(&won.key))
        .env("ETCD_LOCK_REV", revision.to_string())
        .stdin(Stdio::null());
    let stop = cx.flags.bool("stop-on-loss");
    if stop {
        command.process_group(0);
    }
    let mut child =
        command.spawn().map_err(|error| failure::error(format!("{}: {error}", String::from_utf8_lossy(&program[0]))))?;
    let group = child.id().filter(|_| stop).and_then(|id| Pid::from_raw(i32::try_from(id).ok()?));
    let (status, lost) = loop {
        tokio::select! {
            status = child.wait() => break (status?, false),
            () = won.lost(session) => {
                let then = match stop {
                    true => "ending the program",
                    false => "the program is still running; stop it if it needs the lock (--stop-on-loss does that)",
                };
                eprintln!("lock {} was lost, another owner may hold it: {then}", cx.text(0));
                break (tokio::join!(child.wait(), end(group)).0?, true);
            }
            // The terminal reaches only programs of our own group.
            () = interrupted(), if stop => send(group, Signal::TERM),
        }
    };
    match (judge(status), lost) {
        (done, false) => done,
        (Ok(()), true) => Err(failure::error("the lock was lost while the program ran")),
        (Err(failed), true) => Err(failure::CommandError {
            message: failed.message.map(|message| format!("the lock was lost while the program ran; {message}")),
            ..failed
        }),
    }
}

/// Ends a program and all it started, if it has a group of its own.
async fn end(group: Option<Pid>) {
    send(group, Signal::TERM);
    let until = Instant::now() + GRACE;
    while group.is_some_and(|group| test_kill_process_group(group).is_ok()) {
        if Instant::now() >= until {
            send(group, Signal::KILL);
        }
        sleep(LOOK).await;
    }
}

fn send(group: Option<Pid>, signal: Signal) {
    // An error means that the group is gone already.
    let _ = group.map(|group| kill_process_group(group, signal));
}

fn judge(status: ExitStatus) -> CommandResult {
    match status.code() {
        Some(0) => Ok(()),
        Some(code) => {
            Err(failure::CommandError { code: u8::try_from(code).unwrap_or(1), ..failure::error(format!("exit status {code}")) })
        }
        None => Err(failure::error(status)),
    }
}

/// Returns at SIGINT or SIGTERM. Where they cannot be caught they end the process, which gives the lock back later.
pub async fn interrupted() {
    let (Ok(mut interrupt), Ok(mut terminate)) = (signal(SignalKind::interrupt()), signal(SignalKind::terminate())) else {
        return std::future::pending().await;
    };
    tokio::select! {
        _ = interrupt.recv() => {}
        _ = terminate.recv() => {}
    }
}
