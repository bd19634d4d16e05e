//! The line editor, which is `rustyline` with this shell's completion and history.

use super::history::{HistoryFile, KEPT_ENTRIES};
use crate::print::{printable, report};
use rustyline::completion::{Completer, Pair};
use rustyline::config::{BellStyle, ColorMode, CompletionType, Config};
use rustyline::error::ReadlineError;
use rustyline::highlight::{CmdKind, Highlighter};
use rustyline::history::DefaultHistory;
use std::borrow::Cow;
use std::io::ErrorKind::InvalidData;
use std::rc::{Rc, Weak};
use std::sync::mpsc::{self, Sender};
use transfer::{Error, Result};

/// A completion is the offset at which a word begins, and the candidates that could replace the word.
type Completion = (usize, Vec<String>);
/// The function takes a text and the cursor's offset.
pub(super) type Complete<'c> = &'c mut (dyn FnMut(&str, usize) -> Completion + Send);
/// A request has the arguments of [`Complete`], and the channel for its result.
type Request = (String, usize, Sender<Completion>);

pub(super) struct Editor {
    /// One editor reads all entries, because it holds the keys that were typed ahead.
    lines: rustyline::Editor<Helper, DefaultHistory>,
    history: HistoryFile,
}

impl Editor {
    pub(super) fn new() -> rustyline::Result<Editor> {
        let config = Config::builder()
            .max_history_size(KEPT_ENTRIES)?
            .completion_type(CompletionType::List)
            .bell_style(BellStyle::None)
            // The highlighter escapes control characters, so NO_COLOR must not turn it off.
            .color_mode(ColorMode::Forced);
        let (mut lines, history) = (rustyline::Editor::with_config(config.build())?, HistoryFile::new());
        for entry in history.load() {
            lines.add_history_entry(entry)?;
        }
        Ok(Editor { lines, history })
    }

    /// Returns an entry, or `None` after Ctrl-D. Without `complete`, Tab is a character.
    pub(super) fn read(&mut self, prompt: &str, complete: Option<Complete<'_>>) -> Result<Option<String>> {
        // The editor outlives the borrow in `complete`, so a thread holds that and answers the helper until `requests` is dropped.
        let entry = std::thread::scope(|scope| {
            let requests = complete.map(|complete| {
                let (sender, requests) = mpsc::channel::<Request>();
                scope.spawn(move || {
                    requests.iter().try_for_each(|(text, at, reply)| reply.send(complete(&text, at)))
                });
                Rc::new(sender)
            });
            self.lines.set_helper(Some(Helper(requests.as_ref().map(Rc::downgrade).unwrap_or_default())));
            self.lines.readline(&*printable(prompt))
        });
        match entry {
            Ok(entry) => Ok(Some(entry)),
            Err(ReadlineError::Eof) => Ok(None),
            Err(ReadlineError::Interrupted) => Err(Error::canceled()),
            Err(ReadlineError::Io(error)) if error.kind() == InvalidData => {
                report("The input is discarded, because it is not UTF-8.");
                Err(Error::canceled())
            }
            Err(error) => Err(Error::input(error)),
        }
    }

    pub(super) fn remember(&mut self, entry: &str) {
        if self.lines.add_history_entry(entry).is_ok_and(|is_new| is_new) {
            self.history.append(entry);
        }
    }
}

struct Helper(Weak<Sender<Request>>);

impl Completer for Helper {
    type Candidate = Pair;

    fn complete(
        &self,
        text: &str,
        cursor: usize,
        _: &rustyline::Context<'_>,
    ) -> rustyline::Result<(usize, Vec<Pair>)> {
        let pair = |name: String| Pair { display: printable(&name).into_owned(), replacement: name };
        let is_indenting = text[..cursor].rsplit('\n').next().is_some_and(|line| line.trim().is_empty());
        let Some(requests) = self.0.upgrade().filter(|_| !is_indenting) else {
            return Ok((cursor, vec![pair("\t".to_owned())]));
        };
        let (reply, completion) = mpsc::channel();
        requests.send((text.to_owned(), cursor, reply)).map_err(std::io::Error::other)?;
        let (start, mut names) = completion.recv().map_err(std::io::Error::other)?;
        if let [name] = &mut names[..]
            && !name.ends_with(['.', '/'])
        {
            name.push(' ');
        }
        Ok((start, names.into_iter().map(pair).collect()))
    }
}

/// A name from the catalog, or a paste, may have characters that would control the terminal.
impl Highlighter for Helper {
    fn highlight<'l>(&self, text: &'l str, _: usize) -> Cow<'l, str> {
        printable(text)
    }

    fn highlight_char(&self, text: &str, _: usize, _: CmdKind) -> bool {
        printable(text) != text
    }
}

impl rustyline::hint::Hinter for Helper {
    type Hint = String;
}

impl rustyline::validate::Validator for Helper {}

impl rustyline::Helper for Helper {}
