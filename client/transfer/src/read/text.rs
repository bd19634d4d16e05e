//! Detects a file's character encoding, and gives parsers a window of its text.

use super::input::Decompressed;
use super::record::{MAX_ROW_BYTES, too_long};
use super::{Input, Pass};
use crate::{Error, Result};
use chardetng::{EncodingDetector, Iso2022JpDetection, Utf8Detection};
use encoding_rs::{Decoder, DecoderResult, Encoding, UTF_8, UTF_16BE, UTF_16LE, WINDOWS_1252};
use std::io::{BufRead, BufReader, Read};

const BLOCK_BYTES: usize = 256 << 10;
/// The detector sees about this many bytes of the lines that are not ASCII.
const SAMPLE_BYTES: usize = 64 << 10;
/// With fewer bytes outside ASCII, the detector confuses code pages.
const MIN_EVIDENCE_BYTES: usize = 100;

#[derive(Clone, Copy)]
pub(super) enum Guess {
    Unicode(&'static Encoding),
    Likely(&'static Encoding),
    Doubtful(&'static Encoding),
}

fn detect(bytes: Decompressed<'_>) -> Result<Guess> {
    let (mut reader, mut block, mut sample) = (BufReader::new(bytes), vec![], vec![]);
    let mut is_first = true;
    while sample.len() < SAMPLE_BYTES && reader.by_ref().take(BLOCK_BYTES as u64).read_to_end(&mut block)? > 0
    {
        if std::mem::take(&mut is_first)
            && let Some(encoding) = Encoding::for_bom(&block).map(|found| found.0).or_else(|| utf16(&block))
        {
            return Ok(Guess::Unicode(encoding));
        }
        reader.by_ref().take(BLOCK_BYTES as u64).read_until(b'\n', &mut block)?;
        if Encoding::ascii_valid_up_to(&block) < block.len() {
            sample.extend(
                block.split_inclusive(|byte| *byte == b'\n').filter(|line| !line.is_ascii()).flatten(),
            );
        }
        block.clear();
    }
    Ok(judge(&sample))
}

/// Without a byte order mark, UTF-16 shows by the zero halves of its ASCII characters.
fn utf16(block: &[u8]) -> Option<&'static Encoding> {
    let zeros = |first: usize| block.iter().skip(first).step_by(2).filter(|byte| **byte == 0).count();
    let (even, odd) = (zeros(0), zeros(1));
    let is_utf16 = even.max(odd) > (block.len() / 8).max(even.min(odd) * 4).max(1);
    is_utf16.then_some(if odd > even { UTF_16LE } else { UTF_16BE })
}

fn judge(sample: &[u8]) -> Guess {
    let high = sample.iter().filter(|byte| !byte.is_ascii()).count();
    let invalid: usize = sample.utf8_chunks().map(|chunk| chunk.invalid().len()).sum();
    let mut lines = sample.split(|byte| *byte == b'\n');
    let mut detector = EncodingDetector::new(Iso2022JpDetection::Deny);
    // Damaged UTF-8, and a mix of encodings, are reported with their line when the file is decoded.
    if invalid * 4 <= high {
        return Guess::Unicode(UTF_8);
    }
    detector.feed(sample, false);
    let encoding = detector.guess(None, Utf8Detection::Deny);
    if encoding.is_single_byte() && lines.any(|line| !line.is_empty() && str::from_utf8(line).is_ok()) {
        return Guess::Unicode(UTF_8);
    }
    // For a short text the detector falls back on windows-1252, which would turn Győr into Gyõr.
    let is_western = encoding == WINDOWS_1252
        && sample.windows(3).all(|bytes| bytes.iter().any(u8::is_ascii))
        // These are common letters in Central European and Turkish code pages.
        && (high >= MIN_EVIDENCE_BYTES || !sample.iter().any(|byte| b"\xb9\xe6\xf0\xf5\xf8\xfb\xfd\xfe".contains(byte)))
        // The code pages of DOS and the Macintosh have their letters here.
        && !sample.iter().any(|byte| matches!(byte, 0x81..=0x84 | 0x86..=0x90 | 0x9a..=0x9f));
    if is_western || (high >= MIN_EVIDENCE_BYTES && encoding != WINDOWS_1252) {
        Guess::Likely(encoding)
    } else {
        Guess::Doubtful(encoding)
    }
}

fn choose(input: &Input, pass: &mut Pass<'_>) -> Result<&'static Encoding> {
    if let Some(label) = &pass.options.encoding {
        let hint = "Set --encoding to a name such as utf-8, utf-16le or windows-1252.";
        let unknown = || Error::input(format!("unknown encoding \"{label}\"")).settled_by("encoding", hint);
        return Encoding::for_label_no_replacement(label.as_bytes()).ok_or_else(unknown);
    }
    let guess = match input.encoding.get() {
        Some(guess) => *guess,
        None => detect(input.decompressed(pass.interrupt)?)?,
    };
    match *input.encoding.get_or_init(|| guess) {
        Guess::Unicode(encoding) => Ok(encoding),
        Guess::Likely(encoding) => {
            pass.note(format!("The file is not UTF-8, and is read as {}.", encoding.name()));
            Ok(encoding)
        }
        Guess::Doubtful(encoding) => {
            Err(Error::input("the file is not UTF-8, and its text does not tell the encoding")
                .settled_by("encoding", format!("Set --encoding, perhaps to {}.", encoding.name())))
        }
    }
}

/// The part of a file's text that is decoded and not yet consumed.
pub(super) struct Text<'i> {
    bytes: Decompressed<'i>,
    decoder: Decoder,
    block: Vec<u8>,
    window: String,
    start: usize,
    /// The window begins in this line.
    pub(super) line: u64,
    /// The window reaches the end of the file.
    pub(super) is_complete: bool,
}

impl<'i> Text<'i> {
    pub(super) fn open(input: &'i Input, pass: &mut Pass<'i>) -> Result<Text<'i>> {
        let decoder = choose(input, pass)?.new_decoder();
        let bytes = input.decompressed(pass.interrupt)?;
        let mut text = Text {
            bytes,
            decoder,
            block: vec![],
            window: String::new(),
            start: 0,
            line: 1,
            is_complete: false,
        };
        text.extend()?;
        pass.findings.options.encoding = Some(text.decoder.encoding().name().to_lowercase());
        Ok(text)
    }

    pub(super) fn rest(&self) -> &str {
        &self.window[self.start..]
    }

    pub(super) fn consume(&mut self, bytes: usize) {
        self.line += line_ends(self.rest(), bytes);
        self.start += bytes;
    }

    /// Makes the window longer. It doubles, so that a parser that starts over takes linear time.
    pub(super) fn extend(&mut self) -> Result<()> {
        self.window.drain(..std::mem::take(&mut self.start));
        let room = MAX_ROW_BYTES.checked_sub(self.window.len()).ok_or_else(|| too_long(self.line))?;
        let wanted = self.window.len().min(room).max(BLOCK_BYTES);
        self.block.clear();
        self.is_complete = self.bytes.by_ref().take(wanted as u64).read_to_end(&mut self.block)? < wanted;
        let needed = self.decoder.max_utf8_buffer_length_without_replacement(self.block.len());
        self.window.reserve(needed.ok_or_else(|| too_long(self.line))?);
        match self.decoder.decode_to_string_without_replacement(
            &self.block,
            &mut self.window,
            self.is_complete,
        ) {
            (DecoderResult::InputEmpty, _) => Ok(()),
            _ => Err(Error::input(format!("the text is not valid {}", self.decoder.encoding().name()))
                .at_line(self.line + line_ends(&self.window, self.window.len()))
                .settled_by("encoding", "Set --encoding, or repair a file that mixes encodings.")),
        }
    }
}

/// Counts LF, CRLF and CR in the first bytes of a text.
fn line_ends(text: &str, length: usize) -> u64 {
    let bytes = text.as_bytes();
    memchr::memchr2_iter(b'\n', b'\r', &bytes[..length])
        .filter(|at| !bytes[*at..].starts_with(b"\r\n"))
        .count() as u64
}
