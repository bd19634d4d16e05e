//! A file, its compression and its format.

use super::child::Isolation;
use super::file::InputFile;
use super::text::Guess;
use crate::{Error, Format, Result};
use std::fs::File;
use std::io::{self, Read, Seek};
use std::path::Path;
use std::process::Command;
use std::sync::atomic::{AtomicBool, Ordering::Relaxed};
use std::sync::{Arc, OnceLock};

/// A compressed file may grow by this factor, or to `MIN_EXPANDED_BYTES` if that is more.
const MAX_EXPANSION: u64 = 200;
const MIN_EXPANDED_BYTES: u64 = 64 << 20;

/// A file to import. It is read more than once, and by one import at a time.
pub struct Input {
    pub(crate) name: String,
    pub(crate) size: u64,
    pub(super) file: InputFile,
    pub(super) encoding: OnceLock<Guess>,
    pub(super) isolation: Isolation,
}

impl Input {
    /// The file must be able to seek. The name appears in messages, and suggests the format and the table's name.
    pub fn new(name: String, file: File) -> io::Result<Input> {
        Ok(Input {
            name,
            size: file.metadata()?.len(),
            file: InputFile { file: Arc::new(file), key: None },
            encoding: OnceLock::new(),
            isolation: Isolation::None,
        })
    }

    /// Has a Parquet file or a workbook decoded by a child process, whose death is an error of the file. The command's program
    /// must limit its own memory, and call [`decode_for_parent`](crate::decode_for_parent).
    pub fn isolated(self, command: fn() -> io::Result<Command>) -> Input {
        Input { isolation: Isolation::Parent(command), ..self }
    }

    /// Gives the key, if the file was written through an [`encryption::Ctr`].
    pub fn with_key(mut self, key: Option<[u8; 32]>) -> Input {
        self.file.key = key;
        self
    }

    /// Copies a stream into a temporary file.
    pub fn spool(name: String, stream: &mut dyn Read) -> io::Result<Input> {
        let mut file = tempfile::tempfile()?;
        io::copy(stream, &mut file)?;
        Input::new(name, file)
    }

    /// Returns the name's stem and its extension in lower case, both without that of the compression.
    pub(crate) fn stem_and_extension(&self) -> (String, String) {
        let split = |name: &str| {
            let parts = [Path::new(name).file_stem(), Path::new(name).extension()];
            let [stem, extension] = parts.map(|part| part.unwrap_or_default().to_string_lossy());
            (stem.into_owned(), extension.to_lowercase())
        };
        match split(&self.name) {
            (stem, extension) if ["gz", "zst", "zstd"].contains(&extension.as_str()) => split(&stem),
            parts => parts,
        }
    }

    pub(super) fn rewound(&self) -> io::Result<InputFile> {
        let mut file = self.file.clone();
        file.rewind().map(|()| file)
    }

    pub(crate) fn position(&self) -> u64 {
        (&*self.file.file).stream_position().unwrap_or(0)
    }

    pub(super) fn check_expansion(&self, bytes: u64) -> Result<()> {
        if bytes > self.size.saturating_mul(MAX_EXPANSION).max(MIN_EXPANDED_BYTES) {
            return Err(Error::input(format!(
                "the file expands to more than the limit of {MAX_EXPANSION} times its size"
            )));
        }
        Ok(())
    }

    pub(super) fn decompressed<'i>(&'i self, interrupt: &'i AtomicBool) -> Result<Decompressed<'i>> {
        let inner: Box<dyn Read> = match head(self.rewound()?)?[..] {
            [0x1f, 0x8b, ..] => Box::new(flate2::read::MultiGzDecoder::new(self.rewound()?)),
            [0x28, 0xb5, 0x2f, 0xfd, ..] => Box::new(zstd::Decoder::new(self.rewound()?)?),
            _ => Box::new(self.rewound()?),
        };
        Ok(Decompressed { inner, input: self, interrupt, bytes: 0 })
    }

    /// Returns the format that the first bytes announce, or `None` for text.
    pub(super) fn binary_format(&self, interrupt: &AtomicBool) -> Result<Option<Format>> {
        let content = head(self.decompressed(interrupt)?)?;
        let format = match content[..] {
            [] => Err("the file is empty"),
            [b'P', b'A', b'R', b'1', 0x15, ..] => Ok(Format::Parquet),
            [b'P', b'K', 3, 4, ..] => Ok(Format::Xlsx),
            [0xd0, 0xcf, 0x11, 0xe0, ..] => {
                Err("this is an .xls file or has a password: save it as plain .xlsx")
            }
            [0xfd, b'7', b'z', ..] | [b'B', b'Z', b'h', _, b'1', ..] => {
                Err("only gzip and zstd are supported: decompress the file")
            }
            [0xff, 0xfe, 0, 0, ..] | [0, 0, 0xfe, 0xff, ..] => {
                Err("UTF-32 is not supported: save the file as UTF-8")
            }
            _ if self.stem_and_extension().1 == "parquet" => Ok(Format::Parquet),
            _ => return Ok(None),
        };
        let format = format.map_err(Error::input)?;
        if content != head(self.rewound()?)? {
            return Err(Error::input("a Parquet file or a workbook must be decompressed first"));
        }
        Ok(Some(format))
    }
}

fn head(reader: impl Read) -> io::Result<Vec<u8>> {
    let mut bytes = vec![];
    reader.take(8).read_to_end(&mut bytes)?;
    Ok(bytes)
}

pub(super) struct Decompressed<'i> {
    inner: Box<dyn Read>,
    input: &'i Input,
    interrupt: &'i AtomicBool,
    bytes: u64,
}

impl Read for Decompressed<'_> {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        if self.interrupt.load(Relaxed) {
            return Err(io::Error::other(Error::canceled()));
        }
        let read = self.inner.read(buffer)?;
        self.bytes += read as u64;
        self.input.check_expansion(self.bytes).map_err(io::Error::other)?;
        Ok(read)
    }
}
