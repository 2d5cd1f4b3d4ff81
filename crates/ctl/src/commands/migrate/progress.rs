//! How far it is. For people: one line that renews itself on a terminal, a line now and then elsewhere. For programs, with
//! `--write-out=json`: a line of JSON each time, and no words.

use std::io::{IsTerminal, Write};
use std::time::Duration;

use tokio::time::Instant;

use crate::failure::{CommandError, CommandResult};
use crate::print;

/// Time between two lines where nobody sits before them.
const PACE: Duration = Duration::from_secs(10);

/// Where it is told.
pub struct Progress {
    terminal: bool,
    /// Programs read it.
    json: bool,
    told: Option<Instant>,
}

impl Progress {
    pub fn new(json: bool) -> Self {
        Self { terminal: std::io::stdout().is_terminal(), json, told: None }
    }

    /// Says how it stands to programs.
    pub fn state(&self, phase: &str, numbers: &[(&str, i64)]) -> CommandResult {
        if !self.json {
            return Ok(());
        }
        let numbers: String = numbers.iter().map(|(name, number)| format!(",\"{name}\":{number}")).collect();
        print::line(format!("{{\"phase\":\"{phase}\"{numbers}}}"))
    }

    /// Prints the code of `error` for programs, if it has one.
    pub fn failure(&self, error: &CommandError) -> CommandResult {
        match error.cause.filter(|_| self.json) {
            Some(cause) => print::line(format!("{{\"phase\":\"Failed\",\"errorCode\":\"{cause}\"}}")),
            None => Ok(()),
        }
    }

    /// Says how it stands, which the next word replaces.
    pub fn tell(&mut self, text: &str) -> CommandResult {
        if self.json {
            return Ok(());
        }
        if self.terminal {
            let mut out = std::io::stdout();
            write!(out, "\r\x1b[K{text}")?;
            out.flush()?;
        } else if self.told.is_none_or(|at| at.elapsed() >= PACE) {
            print::line(text)?;
        } else {
            return Ok(());
        }
        self.told = Some(Instant::now());
        Ok(())
    }

    /// Says what stays said.
    pub fn say(&mut self, text: &str) -> CommandResult {
        if self.json {
            return Ok(());
        }
        if self.terminal && self.told.is_some() { print::line(format!("\r\x1b[K{text}")) } else { print::line(text) }
    }
}
