//! CSV and TSV. `csv_core` reads the quoted fields; the others are cut at the delimiter.

use super::Pass;
use super::grid::Grid;
use super::header::most_common;
use super::record::{Kind, Record};
use super::text::Text;
use crate::{Error, Format, Result};
use csv_core::{ReadFieldResult, Reader, ReaderBuilder};

/// Among delimiters that fit equally well, only the first wins without a question.
const DELIMITERS: [u8; 4] = *b"\t;|,";
const SAMPLE_ROWS: usize = 100;
const QUOTE_HINT: &str =
    "A quote inside a quoted field must be doubled. If quotes are plain text here, set --quote to none.";

pub(super) fn read(mut text: Text<'_>, format: Format, pass: &mut Pass<'_>) -> Result<()> {
    let quote = match pass.options.quote.as_deref() {
        Some("none") => None,
        Some(given) => Some(character(given, "quote")?),
        None => Some(detect_quote(text.rest())),
    };
    let announced = announced_delimiter(&mut text, pass)?;
    let delimiter = match (pass.options.delimiter.as_deref(), announced) {
        (Some(given), _) => character(given, "delimiter")?,
        (None, Some(delimiter)) => delimiter,
        (None, None) => detect(&text, quote)?.unwrap_or(if format == Format::Tsv { b'\t' } else { b',' }),
    };
    if Some(delimiter) == quote {
        return Err(Error::input("the delimiter and the quote must differ"));
    }
    pass.findings.options.delimiter = Some(name(delimiter));
    pass.findings.options.quote = Some(quote.map_or("none".to_owned(), name));
    let (mut parser, mut grid, mut record) =
        (Parser::new(delimiter, quote), Grid::default(), Record::default());
    // Programs for DOS end a file with Ctrl-Z.
    while !(text.is_complete && matches!(text.rest(), "" | "\x1a")) {
        record.reset(text.line);
        match parser.parse(text.rest(), text.is_complete, &mut record)? {
            Some(length) => {
                text.consume(length);
                grid.push(&mut record, pass)?;
            }
            None => text.extend()?,
        }
    }
    grid.finish(pass)
}

fn character(given: &str, option: &'static str) -> Result<u8> {
    match given.as_bytes() {
        b"tab" | br"\t" => Ok(b'\t'),
        [byte] if !b"\r\n".contains(byte) => Ok(*byte),
        _ => Err(Error::input(format!("\"{given}\" cannot be the {option}"))
            .settled_by(option, format!("Set --{option} to one ASCII character."))),
    }
}

fn name(byte: u8) -> String {
    if byte == b'\t' { "tab".to_owned() } else { char::from(byte).to_string() }
}

/// Apostrophes count as quotes only if they surround several fields of the first line.
fn detect_quote(text: &str) -> u8 {
    let line = text.lines().next().unwrap_or_default().as_bytes();
    let is_border = |bytes: &[u8]| matches!(bytes, [b'\'', between, b'\''] if DELIMITERS.contains(between));
    if line.starts_with(b"'") && line.ends_with(b"'") && line.windows(3).any(is_border) {
        b'\''
    } else {
        b'"'
    }
}

/// Consumes Excel's first line `sep=;`.
fn announced_delimiter(text: &mut Text<'_>, pass: &mut Pass<'_>) -> Result<Option<u8>> {
    let line = text.rest().split(['\r', '\n']).next().unwrap_or_default();
    let [b's', b'e', b'p', b'=', delimiter] = *line.trim_matches('"').as_bytes() else { return Ok(None) };
    pass.skip(1, "names the delimiter", line)?;
    let end = if text.rest()[line.len()..].starts_with("\r\n") { 2 } else { 1 };
    text.consume((line.len() + end).min(text.rest().len()));
    Ok(Some(delimiter))
}

/// Chooses the delimiter that gives the most rows the same number of fields. `None` means a single column.
fn detect(text: &Text<'_>, quote: Option<u8>) -> Result<Option<u8>> {
    let mut scores = DELIMITERS.map(|delimiter| (score(text, Parser::new(delimiter, quote)), delimiter));
    scores.sort_by_key(|(score, _)| std::cmp::Reverse(*score));
    match scores {
        [(0, _), ..] => Ok(None),
        [(best, one), (next, other), ..] if best == next && one != b'\t' => Err(Error::input(format!(
            "both \"{}\" and \"{}\" could separate the fields",
            name(one),
            name(other)
        ))
        .settled_by("delimiter", "Set --delimiter to one of them.")),
        [(_, delimiter), ..] => Ok(Some(delimiter)),
    }
}

fn score(text: &Text<'_>, mut parser: Parser) -> usize {
    let (mut rest, mut record, mut widths) = (text.rest(), Record::default(), vec![]);
    while widths.len() < SAMPLE_ROWS && !rest.is_empty() {
        record.reset(0);
        let parsed = parser.parse(rest, text.is_complete, &mut record);
        if record.extent() > 0
            && record.fault.is_none()
            && (widths.is_empty() || matches!(parsed, Ok(Some(_))))
        {
            widths.push(record.cells.len());
        }
        let Ok(Some(length)) = parsed else { break };
        rest = &rest[length..];
    }
    let (width, rows) = most_common(widths.iter().copied().filter(|width| *width > 1));
    let is_table =
        rows * 2 > widths.len() || widths.first() > Some(&1) || (rows > 1 && widths.last() == Some(&width));
    if is_table { rows } else { 0 }
}

struct Parser {
    delimiter: u8,
    quote: Option<u8>,
    reader: Reader,
    unquoted: Vec<u8>,
}

impl Parser {
    fn new(delimiter: u8, quote: Option<u8>) -> Parser {
        let reader = ReaderBuilder::new().delimiter(delimiter).quote(quote.unwrap_or(b'"')).build();
        Parser { delimiter, quote, reader, unquoted: vec![] }
    }

    /// Returns the length of the first record with its line end, or `None` if more text is needed.
    fn parse(&mut self, text: &str, is_complete: bool, record: &mut Record) -> Result<Option<usize>> {
        let (bytes, mut at) = (text.as_bytes(), 0);
        loop {
            while bytes.get(at) == Some(&b' ') && self.delimiter != b' ' {
                at += 1;
            }
            match self.quote.filter(|quote| bytes.get(at) == Some(quote)) {
                Some(quote) => at += self.quoted_field(&text[at..], quote, is_complete, record)?,
                None => at += self.bare_field(&text[at..], record)?,
            }
            match bytes[at..] {
                [] | [b'\r'] => return Ok(is_complete.then_some(bytes.len())),
                [b'\r', b'\n', ..] => return Ok(Some(at + 2)),
                [b'\r' | b'\n', ..] => return Ok(Some(at + 1)),
                _ => at += 1,
            }
        }
    }

    fn bare_field(&self, text: &str, record: &mut Record) -> Result<usize> {
        let length = memchr::memchr3(self.delimiter, b'\n', b'\r', text.as_bytes()).unwrap_or(text.len());
        match text[..length].trim_ascii_end() {
            "" | r"\N" => record.set(record.cells.len(), Kind::Null, "")?,
            value => record.set(record.cells.len(), Kind::Bare, value)?,
        }
        Ok(length)
    }

    fn quoted_field(
        &mut self,
        text: &str,
        quote: u8,
        is_complete: bool,
        record: &mut Record,
    ) -> Result<usize> {
        if self.unquoted.len() < text.len() {
            self.unquoted.resize(text.len(), 0);
        }
        self.reader.reset();
        let (result, read, written) = self.reader.read_field(text.as_bytes(), &mut self.unquoted);
        let has_ended = matches!(result, ReadFieldResult::Field { .. });
        let length = read - usize::from(has_ended);
        let field = text[..length].trim_end_matches(' ');
        let value = &self.unquoted[..written - (length - field.len())];
        // The reader forgives stray quotes, and would let one swallow the rows up to the next.
        let is_sound = field.ends_with(char::from(quote))
            && field.len() == value.len() + memchr::memchr_iter(quote, value).count() + 2;
        if !is_sound && (has_ended || is_complete) {
            let error = Error::input("the quotes do not match").at_line(record.line).with_value(field);
            let error =
                error.in_column(&(record.cells.len() + 1).to_string()).settled_by("quote", QUOTE_HINT);
            if field.contains(['\n', '\r']) {
                return Err(error);
            }
            record.fault = Some(error);
        }
        record.set(record.cells.len(), Kind::Quoted, str::from_utf8(value).map_err(Error::input)?)?;
        Ok(length)
    }
}
