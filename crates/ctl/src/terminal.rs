//! Talking to people, of whom programs that read the answer must see nothing.

use std::fs::OpenOptions;
use std::io::{self, BufRead, IsTerminal, Write};

use rustix::termios::{LocalModes, OptionalActions, tcgetattr, tcsetattr};

/// Says `text` to whoever sits at the terminal, wherever the output goes; without one to standard error.
pub fn tell(text: &str) -> io::Result<()> {
    let terminal = io::stdin().is_terminal().then(|| OpenOptions::new().write(true).open("/dev/tty"));
    match terminal {
        Some(Ok(mut terminal)) => terminal.write_all(text.as_bytes()),
        _ => io::stderr().write_all(text.as_bytes()),
    }
}

/// Shows `prompt` and reads one line, without echo where standard input is a terminal.
pub fn ask_secret(prompt: &str) -> io::Result<String> {
    let stdin = rustix::stdio::stdin();
    let before = tcgetattr(stdin).ok();
    tell(prompt)?;
    if let Some(before) = &before {
        let mut silent = before.clone();
        silent.local_modes.remove(LocalModes::ECHO);
        tcsetattr(stdin, OptionalActions::Now, &silent)?;
    }
    let mut line = String::new();
    let read = io::stdin().lock().read_line(&mut line);
    // Whatever came of the reading, the terminal must not stay silent.
    let restored = before.map_or(Ok(()), |before| tcsetattr(stdin, OptionalActions::Now, &before));
    tell("\n")?;
    read?;
    restored?;
    Ok(line.trim_end_matches(['\n', '\r']).to_string())
}
