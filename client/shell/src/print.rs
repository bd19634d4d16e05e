//! Results and messages for people and for programs. No name or value reaches a terminal as a control sequence.

use std::borrow::Cow;
use std::io::{self, IsTerminal, Write};
use transfer::export::{CsvWriter, Formulas, is_number, push_json_object};
use transfer::{ResultColumn, Rows};
use unicode_width::UnicodeWidthStr;

/// A table is aligned in pages of this size, so that a result of any length takes constant memory.
const PAGE_BYTES: usize = 4 << 20;
/// A wider value sticks out of its column, instead of padding every other row.
const MAX_PADDED_WIDTH: usize = 1000;

/// Replaces control characters but LF and tab, and those that change the direction of text, with JSON's escapes.
pub(crate) fn printable(text: &str) -> Cow<'_, str> {
    let is_unsafe = |c: char| {
        (c.is_control() && c != '\n' && c != '\t')
            || matches!(c, '\u{202a}'..='\u{202e}' | '\u{2066}'..='\u{2069}')
    };
    if !text.contains(is_unsafe) {
        return text.into();
    }
    text.chars()
        .map(|c| if is_unsafe(c) { format!("\\u{:04x}", u32::from(c)) } else { c.to_string() })
        .collect()
}

/// Writes a line to standard error.
pub(crate) fn report(text: &str) {
    let _ = writeln!(io::stderr(), "{}", printable(text));
}

/// Writes a line to standard output.
pub(crate) fn say(text: &str) -> io::Result<()> {
    writeln!(io::stdout(), "{}", printable(text))
}

/// Returns `1 row` or `2 rows`.
pub(crate) fn count(number: u64, noun: &str) -> String {
    format!("{number} {noun}{}", if number == 1 { "" } else { "s" })
}

/// Standard output, which takes data unchanged unless it is a terminal. Each write must have whole characters.
pub(crate) struct Output {
    out: io::BufWriter<io::Stdout>,
    is_terminal: bool,
}

impl Output {
    pub(crate) fn new() -> Output {
        Output { out: io::BufWriter::new(io::stdout()), is_terminal: io::stdout().is_terminal() }
    }
}

impl Write for Output {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        if !self.is_terminal {
            return self.out.write(bytes);
        }
        let text = String::from_utf8_lossy(bytes).replace("\r\n", "\n");
        self.out.write_all(printable(&text).as_bytes()).map(|()| bytes.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        self.out.flush()
    }
}

#[derive(Clone, Copy, Default, PartialEq, Eq, clap::ValueEnum)]
pub(crate) enum Format {
    #[default]
    Table,
    Csv,
    Json,
}

#[derive(Clone, Copy, Default)]
pub(crate) struct Style {
    pub(crate) format: Format,
    /// A table has a line for each value.
    pub(crate) is_expanded: bool,
    pub(crate) formulas: Formulas,
}

impl Style {
    pub(crate) fn json_if(is_json: bool) -> Style {
        Style { format: if is_json { Format::Json } else { Format::Table }, ..Style::default() }
    }

    /// Formats a whole result, without a count of its rows.
    pub(crate) fn render(self, rows: &Rows) -> String {
        let mut out = String::new();
        let mut printer = Printer::new(self, rows.columns.clone(), &mut out);
        for row in &rows.values {
            printer.row(&Vec::from_iter(row.iter().map(Option::as_deref)), &mut out);
        }
        printer.finish(&mut out);
        out.pop();
        out
    }
}

/// Formats one result.
pub(crate) struct Printer {
    style: Style,
    columns: Vec<ResultColumn>,
    csv: CsvWriter,
    rows: u64,
    page: Vec<Vec<String>>,
    page_bytes: usize,
}

fn cell(text: &str) -> String {
    printable(text).replace('\t', "    ")
}

fn width(text: &str) -> usize {
    text.split('\n').map(UnicodeWidthStr::width).max().unwrap_or(0).min(MAX_PADDED_WIDTH)
}

impl Printer {
    pub(crate) fn new(style: Style, columns: Vec<ResultColumn>, out: &mut String) -> Printer {
        let mut csv = CsvWriter::new(style.formulas);
        if style.format == Format::Csv {
            csv.header(columns.iter().map(|column| (column.name.as_str(), column.type_oid)), out);
            out.push('\n');
        }
        Printer { style, columns, csv, rows: 0, page: vec![], page_bytes: 0 }
    }

    pub(crate) fn row(&mut self, values: &[Option<&str>], out: &mut String) {
        self.rows += 1;
        match self.style.format {
            Format::Csv => {
                self.csv.row(values.iter().copied(), out);
                out.push('\n');
            }
            Format::Json => {
                out.push_str(if self.rows == 1 { "[" } else { ",\n " });
                push_json_object(&self.columns, values, out);
            }
            Format::Table if self.style.is_expanded => self.record(values, out),
            Format::Table => {
                if self.page_bytes >= PAGE_BYTES {
                    self.flush_page(out);
                }
                let cells = Vec::from_iter(values.iter().map(|value| cell(value.unwrap_or_default())));
                self.page_bytes += size_of_val(&cells)
                    + cells.iter().map(|text| size_of_val(text) + text.len()).sum::<usize>();
                self.page.push(cells);
            }
        }
    }

    /// Returns the number of rows.
    pub(crate) fn finish(mut self, out: &mut String) -> u64 {
        match self.style.format {
            Format::Json => out.push_str(if self.rows == 0 { "[]\n" } else { "]\n" }),
            Format::Table if !self.style.is_expanded => self.flush_page(out),
            Format::Table | Format::Csv => {}
        }
        self.rows
    }

    fn names(&self) -> Vec<String> {
        self.columns.iter().map(|column| cell(&column.name)).collect()
    }

    fn record(&self, values: &[Option<&str>], out: &mut String) {
        let names = self.names();
        let name_width = names.iter().map(|name| width(name)).max().unwrap_or(0);
        out.push_str(&format!("-[ RECORD {} ]\n", self.rows));
        for (name, value) in names.into_iter().zip(values) {
            let value = cell(value.unwrap_or_default());
            push_row(&[name_width, width(&value)], &[name, value], |_, _| 0, out);
        }
    }

    fn flush_page(&mut self, out: &mut String) {
        let (names, page) = (self.names(), std::mem::take(&mut self.page));
        let widest = |at: usize| {
            page.iter().chain([&names]).filter_map(|row| row.get(at)).map(|text| width(text)).max()
        };
        let widths = Vec::from_iter((0..names.len()).filter_map(widest));
        push_row(&widths, &names, |_, room| room / 2, out);
        out.push_str(&Vec::from_iter(widths.iter().map(|width| "-".repeat(width + 2))).join("+"));
        out.push('\n');
        for row in page {
            push_row(
                &widths,
                &row,
                |at, room| if is_number(self.columns[at].type_oid) { room } else { 0 },
                out,
            );
        }
        self.page_bytes = 0;
    }
}

/// `indent` says how much of a column's spare room goes before its text. As in psql, `+` marks a line break in a value.
fn push_row(widths: &[usize], cells: &[String], indent: impl Fn(usize, usize) -> usize, out: &mut String) {
    let mut cells =
        Vec::from_iter(cells.iter().zip(widths).map(|(text, width)| (text.split('\n').peekable(), *width)));
    while cells.iter_mut().any(|(lines, _)| lines.peek().is_some()) {
        let parts = cells.iter_mut().enumerate().map(|(at, (lines, width))| {
            let text = lines.next().unwrap_or_default();
            let room = width.saturating_sub(text.width());
            let (before, mark) = (indent(at, room), if lines.peek().is_some() { '+' } else { ' ' });
            format!(" {}{text}{}{mark}", " ".repeat(before), " ".repeat(room - before))
        });
        out.extend([Vec::from_iter(parts).join("|").trim_end(), "\n"]);
    }
}
