//! Sends output that does not fit the terminal through a pager.

use crate::print::{Output, printable, report};
use crate::terminal;
use std::io::{self, Write};
use std::process::{Child, Command, Stdio};
use unicode_width::UnicodeWidthStr;

/// With these options, `less` cuts long lines, and leaves its text on the screen.
const LESS_OPTIONS: &str = "-FSX";

enum State {
    Direct,
    /// The text fits the terminal so far, and has this many lines.
    Holding(String, usize),
    Paging(Child),
}

/// The output of one command. Each write must have whole lines.
pub(super) struct Pager {
    out: Output,
    state: State,
}

impl Pager {
    pub(super) fn new(may_page: bool) -> Pager {
        Pager {
            out: Output::new(),
            state: if may_page { State::Holding(String::new(), 0) } else { State::Direct },
        }
    }

    /// Shows the rest, and waits until the user leaves the pager. Returns whether there was one.
    pub(super) fn finish(&mut self) -> io::Result<bool> {
        match std::mem::replace(&mut self.state, State::Direct) {
            State::Direct => {}
            State::Holding(text, _) => self.out.write_all(text.as_bytes())?,
            State::Paging(mut child) => return child.wait().map(|_| true),
        }
        self.out.flush().map(|()| false)
    }
}

impl Write for Pager {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        let escaped = || printable(&String::from_utf8_lossy(bytes)).into_owned();
        match &mut self.state {
            State::Direct => return self.out.write(bytes),
            State::Holding(held, lines) => {
                let text = escaped();
                held.push_str(&text);
                *lines += text.matches('\n').count();
                if !text.is_empty()
                    && (*lines >= terminal::height()
                        || text.lines().any(|line| line.width() > terminal::width()))
                {
                    let held = std::mem::take(held);
                    self.state = start().map_or(State::Direct, State::Paging);
                    self.write_all(held.as_bytes())?;
                }
            }
            // After the user has left the pager, the rest is dropped, and the statement still succeeds.
            State::Paging(child) => {
                _ = child.stdin.take_if(|pipe| pipe.write_all(escaped().as_bytes()).is_err())
            }
        }
        Ok(bytes.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        self.out.flush()
    }
}

impl Drop for Pager {
    fn drop(&mut self) {
        let _ = self.finish();
    }
}

/// Returns `None` if the user has set an empty pager, or if there is none.
fn start() -> Option<Child> {
    let chosen = ["PSQL_PAGER", "PAGER"].into_iter().find_map(|name| std::env::var(name).ok());
    let mut command = Command::new(if chosen.is_some() { "sh" } else { "less" });
    match &chosen {
        Some(line) if line.trim().is_empty() => return None,
        Some(line) => command.args(["-c", line]),
        None => command.arg(LESS_OPTIONS),
    };
    let child = command.stdin(Stdio::piped()).spawn();
    if let (Err(error), Some(line)) = (&child, &chosen) {
        report(&format!("The pager {line} cannot start: {error}"));
    }
    child.ok()
}
