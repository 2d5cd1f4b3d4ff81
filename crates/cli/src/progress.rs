//! How far long work is, on standard error: on a terminal a line that renews itself, for programs that asked for JSON an event each second,
//! and in a pipe nothing.

use std::io::{IsTerminal, stderr};
use std::sync::mpsc::{RecvTimeoutError, channel};
use std::time::{Duration, Instant};

use crate::go_format::size;

/// Between two words about it.
const PACE: Duration = Duration::from_secs(1);

/// What work is measured in.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Unit {
    Bytes,
    /// Such as `keys`.
    Things(&'static str),
    Seconds,
}

/// How much of it is done.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Done {
    pub done: u64,
    /// None where nobody knows.
    pub of: Option<u64>,
    pub unit: Unit,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Reader {
    Person,
    Program,
    Nobody,
}

/// One piece of work.
pub struct Progress {
    /// What is being done, such as `saving backup.db`.
    what: String,
    reader: Reader,
    began: Instant,
    told: Option<Instant>,
}

impl Progress {
    /// `json`: a program asked for JSON.
    pub fn new(what: impl Into<String>, json: bool) -> Self {
        let reader = match json {
            true => Reader::Program,
            false if stderr().is_terminal() => Reader::Person,
            false => Reader::Nobody,
        };
        Self { what: what.into(), reader, began: Instant::now(), told: None }
    }

    /// Says how far it is, at most once a second.
    pub fn tell(&mut self, done: Done) {
        let began = self.began.elapsed();
        if self.reader == Reader::Nobody || began < PACE || self.told.is_some_and(|at| at.elapsed() < PACE) {
            return;
        }
        self.told = Some(Instant::now());
        match self.reader {
            Reader::Person => eprint!("\r\x1b[K{}: {}", self.what, done.words(began)),
            _ => eprintln!("{}", done.event(&self.what, began)),
        }
    }

    /// Does `work`, and asks once a second how far it is.
    pub fn over<T>(mut self, done: impl Fn() -> Done + Send, work: impl FnOnce() -> T) -> T {
        if self.reader == Reader::Nobody {
            return work();
        }
        std::thread::scope(|scope| {
            let (working, over) = channel::<()>();
            scope.spawn(move || {
                while over.recv_timeout(PACE) == Err(RecvTimeoutError::Timeout) {
                    self.tell(done());
                }
            });
            let result = work();
            drop(working);
            result
        })
    }
}

impl Drop for Progress {
    /// Leaves the line to what comes next.
    fn drop(&mut self) {
        if self.told.is_some() && self.reader == Reader::Person {
            eprint!("\r\x1b[K");
        }
    }
}

impl Done {
    /// Units a second, and the seconds that are left at that rate.
    fn pace(self, took: Duration) -> (f64, Option<u64>) {
        let rate = self.done as f64 / took.as_secs_f64().max(0.001);
        let left = self.of.filter(|_| self.done > 0).map(|of| (of.saturating_sub(self.done) as f64 / rate).ceil() as u64);
        (rate, left)
    }

    /// Amount, rate and time left, after `took`.
    pub fn words(self, took: Duration) -> String {
        let (rate, left) = self.pace(took);
        let amount = |n: u64| match self.unit {
            Unit::Bytes => size(n),
            Unit::Things(_) => n.to_string(),
            Unit::Seconds => seconds(n),
        };
        let of = self.of.map(|of| format!(" of {}", amount(of.max(self.done)))).unwrap_or_default();
        let unit = if let Unit::Things(name) = self.unit { format!(" {name}") } else { String::new() };
        let rate = match self.unit {
            Unit::Seconds => String::new(),
            Unit::Bytes => format!(", {}/s", size(rate as u64)),
            Unit::Things(_) => format!(", {rate:.0}/s"),
        };
        let left = left.map(|left| format!(", {} left", seconds(left))).unwrap_or_default();
        format!("{}{of}{unit}{rate}{left}", amount(self.done))
    }

    fn event(self, what: &str, took: Duration) -> String {
        let (rate, left) = self.pace(took);
        let unit = match self.unit {
            Unit::Bytes => "bytes",
            Unit::Things(name) => name,
            Unit::Seconds => "seconds",
        };
        let known = |name: &str, number: Option<u64>| number.map(|n| format!(",\"{name}\":{n}")).unwrap_or_default();
        format!(
            "{{\"event\":\"progress\",\"work\":{},\"unit\":\"{unit}\",\"done\":{}{},\"rate\":{rate:.0}{}}}",
            json_text(what),
            self.done,
            known("total", self.of.map(|of| of.max(self.done))),
            known("secondsLeft", left)
        )
    }
}

/// `95 s`, `12 min`, `3 h 20 min`.
fn seconds(count: u64) -> String {
    match count {
        0..120 => format!("{count} s"),
        120..7200 => format!("{} min", count.div_ceil(60)),
        _ => format!("{} h {} min", count / 3600, count % 3600 / 60),
    }
}

/// Text in JSON, whatever is in it.
fn json_text(text: &str) -> String {
    let escaped = text.chars().map(|c| match c {
        '"' | '\\' => format!("\\{c}"),
        c if c.is_control() => format!("\\u{:04x}", u32::from(c)),
        c => c.to_string(),
    });
    format!("\"{}\"", escaped.collect::<String>())
}

#[cfg(test)]
mod tests {
    use super::*;

    /// People read amount, rate and time left; programs the same as numbers.
    #[test]
    fn how_far() {
        let half = Done { done: 500_000_000, of: Some(1_000_000_000), unit: Unit::Bytes };
        assert_eq!(half.words(Duration::from_secs(10)), "500 MB of 1.0 GB, 50 MB/s, 10 s left");
        assert_eq!(
            half.event("saving \"a\\b\"\n", Duration::from_secs(10)),
            r#"{"event":"progress","work":"saving \"a\\b\"\u000a","unit":"bytes","done":500000000,"total":1000000000,"rate":50000000,"secondsLeft":10}"#
        );
        let keys = Done { done: 10, of: None, unit: Unit::Things("keys") };
        assert_eq!(keys.words(Duration::from_secs(2)), "10 keys, 5/s");
        assert_eq!(keys.event("a", Duration::from_secs(2)), r#"{"event":"progress","work":"a","unit":"keys","done":10,"rate":5}"#);
        assert_eq!(Done { done: 90, of: None, unit: Unit::Seconds }.words(Duration::from_secs(90)), "90 s");
    }

    /// Nothing has been done yet: no time left is guessed, and nothing is divided by nothing.
    #[test]
    fn at_the_beginning() {
        let none = Done { done: 0, of: Some(0), unit: Unit::Bytes };
        assert_eq!(none.words(Duration::ZERO), "0 B of 0 B, 0 B/s");
        assert_eq!([59, 120, 7200, 12_000].map(seconds), ["59 s", "2 min", "2 h 0 min", "3 h 20 min"]);
    }
}
