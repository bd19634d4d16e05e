//! A line editor with the common keys of Readline.

use super::history::History;
use crate::print::printable;
use crate::terminal::{self, Key, RawMode};
use std::io::{self, Write};
use std::ops::Range;
use transfer::{Error, Result};
use unicode_segmentation::UnicodeSegmentation;
use unicode_width::UnicodeWidthStr;

const MAX_LISTED_COMPLETIONS: usize = 100;

/// It takes a text and the cursor's offset, and returns where the word there begins and what could replace it.
pub(super) type Complete<'c> = &'c mut dyn FnMut(&str, usize) -> (usize, Vec<String>);

pub(super) struct Editor {
    pub(super) history: History,
    text: String,
    cursor: usize,
    killed: String,
    /// The text comes from this entry of the history. Past the last one, it is the draft.
    recalled: usize,
    draft: String,
    /// The terminal's cursor is this many rows below the first one drawn.
    cursor_row: usize,
}

fn emit(text: &str) -> io::Result<()> {
    io::stdout().write_all(text.as_bytes()).and_then(|()| io::stdout().flush())
}

impl Editor {
    pub(super) fn new() -> Editor {
        let [text, killed, draft] = [const { String::new() }; 3];
        Editor { history: History::load(), text, cursor: 0, killed, recalled: 0, draft, cursor_row: 0 }
    }

    /// Returns an entry, or `None` after Ctrl-D. Without `complete`, Tab is a character.
    pub(super) fn read(
        &mut self,
        prompt: &str,
        mut complete: Option<Complete<'_>>,
    ) -> Result<Option<String>> {
        (self.text, self.cursor, self.recalled) = (String::new(), 0, self.history.entries.len());
        loop {
            let mode = RawMode::enter()?;
            // The terminal marks a paste, whose tabs and line ends are then text.
            emit("\x1b[?2004h")?;
            let key = self.edit(prompt, &mut complete);
            emit("\x1b[?2004l")?;
            self.leave(prompt, if matches!(key, Ok(Key::Control('c'))) { "^C" } else { "" })?;
            drop(mode);
            match key? {
                Key::Control('z') => terminal::raise(libc::SIGTSTP),
                Key::Control('c') => return Err(Error::canceled()),
                key => return Ok((key == Key::Enter).then(|| self.text.clone())),
            }
        }
    }

    /// Returns the key that ends the editing.
    fn edit(&mut self, prompt: &str, complete: &mut Option<Complete<'_>>) -> io::Result<Key> {
        loop {
            self.draw(prompt)?;
            let key = match terminal::read_key()? {
                Key::Control('r') => self.search()?,
                key => key,
            };
            let is_indenting =
                self.text[..self.cursor].rsplit('\n').next().is_some_and(|line| line.trim().is_empty());
            match (key, complete.as_mut()) {
                (key @ (Key::Enter | Key::Control('c' | 'z')), _) => return Ok(key),
                (key @ Key::Control('d'), _) if self.text.is_empty() => return Ok(key),
                (Key::Control('l'), _) => emit("\x1b[H\x1b[J")?,
                (Key::Tab, Some(complete)) if !is_indenting => self.complete(prompt, complete)?,
                (key, _) => self.apply(key),
            }
        }
    }

    fn apply(&mut self, key: Key) {
        let (at, (before, after)) = (self.cursor, self.text.split_at(self.cursor));
        let (is_word, is_gap) = (|c: char| c.is_alphanumeric(), |c: char| !c.is_alphanumeric());
        let previous = at - before.graphemes(true).next_back().map_or(0, str::len);
        let next = at + after.graphemes(true).next().map_or(0, str::len);
        let word_start = before.trim_end_matches(is_gap).trim_end_matches(is_word).len();
        let word_end = self.text.len() - after.trim_start_matches(is_gap).trim_start_matches(is_word).len();
        match key {
            Key::Text(text) => self.replace(at..at, &text),
            Key::Tab => self.replace(at..at, "\t"),
            Key::Backspace => self.replace(previous..at, ""),
            Key::Delete | Key::Control('d') => self.replace(at..next, ""),
            Key::Control('a') => self.cursor = 0,
            Key::Control('e') => self.cursor = self.text.len(),
            Key::Control('b') => self.cursor = previous,
            Key::Control('f') => self.cursor = next,
            Key::Alt('b') => self.cursor = word_start,
            Key::Alt('f') => self.cursor = word_end,
            Key::Control('k') => self.kill(at..self.text.len()),
            Key::Control('u') => self.kill(0..at),
            Key::Control('w') => {
                self.kill(before.trim_end().trim_end_matches(|c: char| !c.is_whitespace()).len()..at)
            }
            Key::Alt('\x7f') => self.kill(word_start..at),
            Key::Alt('d') => self.kill(at..word_end),
            Key::Control('y') => self.replace(at..at, &self.killed.clone()),
            Key::Control('p') if self.recalled > 0 => self.recall(self.recalled - 1),
            Key::Control('n') if self.recalled < self.history.entries.len() => self.recall(self.recalled + 1),
            _ => {}
        }
    }

    fn replace(&mut self, range: Range<usize>, text: &str) {
        self.cursor = range.start + text.len();
        self.text.replace_range(range, text);
    }

    fn kill(&mut self, range: Range<usize>) {
        self.killed = self.text[range.clone()].to_owned();
        self.replace(range, "");
    }

    fn recall(&mut self, entry: usize) {
        if self.recalled == self.history.entries.len() {
            self.draft.clone_from(&self.text);
        }
        self.text.clone_from(self.history.entries.get(entry).unwrap_or(&self.draft));
        (self.recalled, self.cursor) = (entry, self.text.len());
    }

    /// Searches the history backwards while the user types, and returns the key that ends the search.
    fn search(&mut self) -> io::Result<Key> {
        let (mut wanted, mut label) = (String::new(), "search");
        loop {
            self.draw(&format!("({label} '{wanted}') "))?;
            let mut end = self.history.entries.len();
            match terminal::read_key()? {
                Key::Text(text) => wanted += &text.to_lowercase(),
                Key::Backspace => _ = wanted.pop(),
                Key::Control('r') => end = self.recalled,
                key => return Ok(key),
            }
            let found =
                self.history.entries[..end].iter().rposition(|entry| entry.to_lowercase().contains(&wanted));
            label = if found.is_some() { "search" } else { "failed search" };
            self.recall(found.unwrap_or(self.recalled));
        }
    }

    /// Inserts what all candidates share, or else lists them.
    fn complete(&mut self, prompt: &str, complete: Complete<'_>) -> io::Result<()> {
        let (start, candidates) = complete(&self.text, self.cursor);
        let Some(mut shared) = candidates.first().cloned() else { return Ok(()) };
        while !candidates.iter().all(|candidate| candidate.starts_with(&shared)) {
            shared.pop();
        }
        if candidates.len() == 1 && !shared.ends_with(['.', '/']) {
            shared.push(' ');
        }
        if shared.len() > self.cursor - start {
            self.replace(start..self.cursor, &shared);
            return Ok(());
        }
        let (listed, others) = candidates.split_at(candidates.len().min(MAX_LISTED_COMPLETIONS));
        self.leave(
            prompt,
            &format!("\n{}{}", printable(&listed.join("  ")), if others.is_empty() { "" } else { "  …" }),
        )
    }

    fn erase(&mut self) -> String {
        "\x1b[A".repeat(std::mem::take(&mut self.cursor_row)) + "\r\x1b[J"
    }

    /// Prints the whole entry, and moves below it.
    fn leave(&mut self, prompt: &str, suffix: &str) -> io::Result<()> {
        emit(&format!("{}{}{}{suffix}\n", self.erase(), printable(prompt), printable(&self.text)))
    }

    /// Draws the rows around the cursor. The last column stays empty, because terminals differ in when they wrap.
    fn draw(&mut self, prompt: &str) -> io::Result<()> {
        let (width, height) = terminal::size();
        let (mut rows, mut row, mut column, mut ends) = (vec![], String::new(), 0, vec![]);
        for part in [prompt, &self.text[..self.cursor], &self.text[self.cursor..]] {
            for grapheme in printable(part).replace('\t', "    ").graphemes(true) {
                if grapheme == "\n" || column + grapheme.width() >= width {
                    rows.push(std::mem::take(&mut row));
                    column = 0;
                }
                if grapheme != "\n" {
                    row += grapheme;
                    column += grapheme.width();
                }
            }
            ends.push((rows.len(), column));
        }
        rows.push(row);
        let (row, column) = ends[1];
        let shown = (row + 1).saturating_sub(height)..rows.len().min(height.max(row + 1));
        let (erase, up) = (self.erase(), "\x1b[A".repeat(shown.end - 1 - row));
        self.cursor_row = row - shown.start;
        emit(&format!("{erase}{}{up}\x1b[{}G", rows[shown].join("\n"), column + 1))
    }
}
