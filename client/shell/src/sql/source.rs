//! Where the lines of statements and of COPY's data come from.

use super::editor::{Complete, Editor};
use crate::import::about;
use std::collections::VecDeque;
use std::fs::File;
use std::io::{self, BufRead, BufReader, Read};
use std::path::{Path, PathBuf};
use transfer::{Error, Result};

/// The server takes no longer message.
pub(super) const MAX_STATEMENT_BYTES: usize = 1 << 30;

enum Reader {
    File(BufReader<File>),
    Stdin,
    /// One entry of the editor can have several lines, which wait here.
    Terminal(Editor, VecDeque<u8>),
}

pub(super) struct Source {
    reader: Reader,
    pub(super) path: Option<PathBuf>,
    line: u64,
}

impl Source {
    pub(super) fn stdin() -> Source {
        Source { reader: Reader::Stdin, path: None, line: 0 }
    }

    pub(super) fn terminal() -> Result<Source> {
        let editor = Editor::new().map_err(Error::input)?;
        Ok(Source { reader: Reader::Terminal(editor, VecDeque::new()), path: None, line: 0 })
    }

    pub(super) fn open(path: &Path) -> Result<Source> {
        let open = || File::open(path).map(BufReader::new).map_err(|error| about(path, error));
        let reader = if path == Path::new("-") { Reader::Stdin } else { Reader::File(open()?) };
        Ok(Source { reader, path: Some(path.to_owned()), line: 0 })
    }

    pub(super) fn is_terminal(&self) -> bool {
        matches!(self.reader, Reader::Terminal(..))
    }

    /// Returns the prefix of messages about the current line.
    pub(super) fn place(&self) -> String {
        self.path.as_ref().map(|path| format!("{}:{}: ", path.display(), self.line)).unwrap_or_default()
    }

    /// Appends a line with its end, and returns false at the end of the input. Ctrl-C is an error.
    pub(super) fn read_line(
        &mut self,
        line: &mut Vec<u8>,
        prompt: &str,
        complete: Option<Complete<'_>>,
    ) -> Result<bool> {
        let mut read =
            |reader: &mut dyn BufRead| reader.take(MAX_STATEMENT_BYTES as u64).read_until(b'\n', line);
        let length = match &mut self.reader {
            Reader::File(file) => read(file),
            Reader::Stdin => read(&mut io::stdin().lock()),
            Reader::Terminal(editor, pending) => {
                if pending.is_empty()
                    && let Some(entry) = editor.read(prompt, complete)?
                {
                    pending.extend((entry + "\n").bytes());
                }
                read(pending)
            }
        }?;
        self.line += u64::from(length > 0);
        if length == MAX_STATEMENT_BYTES {
            Err(Error::input("the line is longer than 1 GiB"))
        } else {
            Ok(length > 0)
        }
    }

    /// Appends a line of COPY's data, and returns false at its end.
    pub(super) fn read_data(&mut self, data: &mut Vec<u8>) -> Result<bool> {
        let start = data.len();
        let has_more =
            self.read_line(data, ">> ", None)? && !matches!(&data[start..], b"\\.\n" | b"\\.\r\n" | b"\\.");
        if !has_more {
            data.truncate(start);
        }
        Ok(has_more)
    }

    /// Checks the first line of a script, and removes a byte order mark from it.
    pub(super) fn check_start<'l>(&self, line: &'l [u8]) -> Result<&'l [u8]> {
        match line {
            _ if self.line != 1 => Ok(line),
            [b'P', b'G', b'D', b'M', b'P', ..] => {
                Err(Error::input("this is a dump in the custom format: use pg_restore"))
            }
            [0x1f, 0x8b, ..] | [0x28, 0xb5, 0x2f, 0xfd, ..] => {
                Err(Error::input("the script is compressed: decompress it into a pipe"))
            }
            [0xff, 0xfe, ..] | [0xfe, 0xff, ..] => {
                Err(Error::input("the script is in UTF-16: save it as UTF-8"))
            }
            [0xef, 0xbb, 0xbf, rest @ ..] | rest => Ok(rest),
        }
    }

    pub(super) fn remember(&mut self, entry: &[u8]) {
        if let Reader::Terminal(editor, _) = &mut self.reader {
            editor.remember(String::from_utf8_lossy(entry).trim_end());
        }
    }

    /// Makes the text the next lines of a terminal.
    pub(super) fn insert(&mut self, text: &[u8]) {
        if let Reader::Terminal(_, pending) = &mut self.reader {
            *pending = text.trim_ascii_end().iter().chain(b"\n").chain(pending.iter()).copied().collect();
        }
    }

    /// Drops the rest of a paste.
    pub(super) fn discard_pending(&mut self) {
        if let Reader::Terminal(_, pending) = &mut self.reader {
            pending.clear();
        }
    }
}
