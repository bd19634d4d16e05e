//! One reading of all files of an import.

use super::child::{self, Isolation};
use super::record::{Kind, MAX_COLUMNS, Record, too_wide};
use super::text::Text;
use super::{Input, delimited, folders, json, parquet, xlsx};
use crate::error::excerpt;
use crate::value::date::Epoch;
use crate::{Cause, Error, Format, Options, Result};
use serde::Serialize;
use std::sync::atomic::{AtomicBool, Ordering::Relaxed};

const MAX_NAME_BYTES: usize = 4096;

/// A column of the files.
#[derive(Clone)]
pub(crate) struct Field {
    /// The name is empty if the file gives none.
    pub(crate) name: String,
    pub(crate) folded: String,
    /// The file's schema gives this SQL type. It is unchecked text.
    pub(crate) declared: Option<String>,
    /// This many files have the field.
    pub(crate) files: usize,
    /// The name of a folder has brought the field.
    pub(crate) is_folder: bool,
}

/// A line that is not loaded.
#[derive(Clone, Debug, Serialize)]
pub struct Skipped {
    #[serde(skip)]
    pub file: String,
    pub line: u64,
    pub reason: String,
    pub text: String,
}

impl Skipped {
    pub fn shortened(self) -> Skipped {
        Skipped { text: excerpt(&self.text), ..self }
    }
}

pub(crate) enum Event<'e> {
    Row(Row<'e>),
    Skipped(Skipped),
}

pub(crate) struct Row<'r> {
    pub(crate) file: &'r str,
    /// This is the file's position among the inputs.
    pub(crate) input: usize,
    pub(crate) findings: &'r Findings,
    pub(super) record: &'r Record,
    positions: &'r [Option<usize>],
    constants: &'r [(usize, String)],
}

impl Row<'_> {
    #[inline]
    pub(crate) fn get(&self, field: usize) -> (Kind, &str) {
        if let Some(at) = self.positions.get(field).copied().flatten() {
            return self.record.get(at);
        }
        let constant = self.constants.iter().find(|constant| constant.0 == field);
        constant.map_or((Kind::Null, ""), |(_, text)| (Kind::Quoted, text.as_str()))
    }

    /// Returns about the size of the row as text.
    pub(crate) fn bytes(&self) -> u64 {
        (self.record.text.len() + self.record.cells.len()) as u64
    }

    /// Fails if the row is malformed.
    pub(crate) fn check(&self) -> Result<()> {
        self.record.fault.clone().map_or(Ok(()), Err)
    }

    /// Adds the place of this row, and perhaps of one of its cells, to an error.
    pub(crate) fn blame(&self, error: Error, field: Option<usize>) -> Error {
        let error = error.in_file(self.file).at_line(self.record.line);
        let Some(field) = field else { return error };
        let name =
            self.findings.fields.get(field).map(|field| field.name.clone()).filter(|name| !name.is_empty());
        error.in_column(&name.unwrap_or_else(|| (field + 1).to_string())).with_value(self.get(field).1)
    }

    pub(crate) fn to_skipped(&self) -> Skipped {
        Skipped {
            file: self.file.to_owned(),
            line: self.record.line,
            reason: String::new(),
            text: self.record.to_line(),
        }
    }
}

/// What a pass has learned about the files.
#[derive(Default)]
pub(crate) struct Findings {
    /// These are the given options, with those that were detected in the last file.
    pub(crate) options: Options,
    pub(crate) fields: Vec<Field>,
    pub(crate) sheets: Vec<String>,
    pub(crate) notes: Vec<String>,
    /// Some file is a workbook, or has another delimiter than the comma.
    pub(crate) may_be_localized: bool,
    /// The serial numbers of the last file count their days from here.
    pub(crate) epoch: Epoch,
}

pub(crate) struct Pass<'p> {
    pub(super) options: &'p Options,
    /// The existing table has columns of these names.
    pub(super) columns: &'p [String],
    pub(super) interrupt: &'p AtomicBool,
    pub(super) findings: Findings,
    /// It returns whether to go on.
    visit: &'p mut dyn FnMut(Event<'_>) -> Result<bool>,
    is_stopped: bool,
    input: usize,
    file: &'p str,
    /// Each field has its position in the records of the current file here.
    positions: Vec<Option<usize>>,
    /// The current file's folders name these columns, which become fields after those of the file itself.
    folders: Vec<(String, Option<String>)>,
    /// These fields have one value for the whole current file.
    constants: Vec<(usize, String)>,
}

impl<'p> Pass<'p> {
    /// Reads until the files end or `visit` returns false.
    pub(crate) fn run(
        inputs: &'p [Input],
        options: &'p Options,
        columns: &'p [String],
        interrupt: &'p AtomicBool,
        visit: &'p mut dyn FnMut(Event<'_>) -> Result<bool>,
    ) -> Result<Findings> {
        let findings = Findings::default();
        let mut pass = Pass {
            options,
            columns,
            interrupt,
            findings,
            visit,
            is_stopped: false,
            input: 0,
            file: "",
            positions: vec![],
            folders: vec![],
            constants: vec![],
        };
        for (at, input) in inputs.iter().enumerate() {
            (pass.input, pass.file, pass.findings.options) = (at, &input.name, options.clone());
            pass.positions.fill(None);
            pass.constants.clear();
            pass.findings.epoch = Epoch::default();
            let result = pass.read(input).and_then(|()| pass.add_folders());
            let Options { sheet, delimiter, .. } = &pass.findings.options;
            pass.findings.may_be_localized |=
                sheet.is_some() || !matches!(delimiter.as_deref(), None | Some(","));
            match result {
                Err(_) if pass.is_stopped => break,
                Err(error) if error.cause == Cause::Input => return Err(error.in_file(&input.name)),
                result => result?,
            }
        }
        Ok(pass.findings)
    }

    fn read(&mut self, input: &'p Input) -> Result<()> {
        self.folders = folders::columns(&input.name)?;
        let known = self.options.format.or(input.binary_format(self.interrupt)?);
        self.findings.options.format = known;
        if let (Some(Format::Parquet | Format::Xlsx), Isolation::Parent(command)) = (known, input.isolation) {
            return child::read(command, input, self);
        }
        let text = match known {
            Some(Format::Parquet) => return parquet::read(input, self),
            Some(Format::Xlsx) => return xlsx::read(input, self),
            _ => Text::open(input, self)?,
        };
        let format = known.map_or_else(|| text_format(input, text.rest()), Ok)?;
        self.findings.options.format = Some(format);
        match format {
            Format::Json | Format::Jsonl => json::read(text, format, self),
            _ => delimited::read(text, format, self),
        }
    }

    /// Declares the next cell of the current file's records.
    pub(super) fn add_field(&mut self, name: &str, declared: Option<String>) -> Result<()> {
        if name.len() > MAX_NAME_BYTES || name.contains('\0') {
            let message = format!("a column's name can have {MAX_NAME_BYTES} bytes, and no NUL character");
            return Err(Error::input(message).with_value(name));
        }
        let (fields, folded) = (&mut self.findings.fields, snake_case(name));
        let position = Some(self.positions.iter().flatten().count());
        let free = || (0..fields.len()).filter(|at| self.positions[*at].is_none());
        let same = free().find(|at| fields[*at].name == name);
        match same.or_else(|| free().find(|at| !folded.is_empty() && fields[*at].folded == folded)) {
            Some(at) if fields[at].declared != declared => {
                return Err(Error::input("the type differs from that in an earlier file").in_column(name));
            }
            Some(at) => {
                self.positions[at] = position;
                fields[at].files += 1;
            }
            None if fields.len() >= MAX_COLUMNS => return Err(too_wide()),
            None => {
                fields.push(Field { name: name.to_owned(), folded, declared, files: 1, is_folder: false });
                self.positions.push(position);
            }
        }
        Ok(())
    }

    /// A column that the file has itself keeps the file's values.
    fn add_folders(&mut self) -> Result<()> {
        let is_json = matches!(self.findings.options.format, Some(Format::Json | Format::Jsonl));
        for (name, value) in std::mem::take(&mut self.folders) {
            if is_json && self.options.collection {
                self.note(format!("The documents do not get the column {name} of the folders' names."));
                continue;
            }
            let (fields, folded) = (&mut self.findings.fields, snake_case(&name));
            let is_same =
                |field: &Field| field.name == name || (!folded.is_empty() && field.folded == folded);
            let at = match fields.iter().position(is_same) {
                Some(at) if self.positions[at].is_some() => continue,
                Some(at) => at,
                None if fields.len() >= MAX_COLUMNS => return Err(too_wide()),
                None => {
                    fields.push(Field { name, folded, declared: None, files: 0, is_folder: true });
                    self.positions.push(None);
                    fields.len() - 1
                }
            };
            fields[at].files += 1;
            self.constants
                .extend(value.filter(|text| !self.options.null.contains(text)).map(|text| (at, text)));
        }
        Ok(())
    }

    pub(super) fn row(&mut self, record: &mut Record) -> Result<()> {
        if !self.folders.is_empty() {
            self.add_folders()?;
        }
        for null in &self.options.null {
            let cells = record.cells.iter_mut().filter(|cell| record.text[cell.1.clone()] == **null);
            cells.for_each(|cell| cell.0 = Kind::Null);
        }
        let row = Row {
            file: self.file,
            input: self.input,
            findings: &self.findings,
            record,
            positions: &self.positions,
            constants: &self.constants,
        };
        self.is_stopped = !(self.visit)(Event::Row(row))?;
        self.check_interrupt()
    }

    pub(super) fn skip(&mut self, line: u64, reason: &str, text: &str) -> Result<()> {
        let skipped =
            Skipped { file: self.file.to_owned(), line, reason: reason.to_owned(), text: excerpt(text) };
        (self.visit)(Event::Skipped(skipped))?;
        self.check_interrupt()
    }

    pub(super) fn check_interrupt(&self) -> Result<()> {
        if self.is_stopped || self.interrupt.load(Relaxed) { Err(Error::canceled()) } else { Ok(()) }
    }

    pub(super) fn note(&mut self, note: String) {
        if !self.findings.notes.contains(&note) {
            self.findings.notes.push(note);
        }
    }
}

fn text_format(input: &Input, text: &str) -> Result<Format> {
    let start = String::from_iter(text.chars().filter(|c| !c.is_whitespace()).take(9)).to_lowercase();
    let begins = |prefixes: &[&str]| prefixes.iter().any(|prefix| start.starts_with(prefix));
    match input.stem_and_extension().1.as_str() {
        _ if begins(&["<?xml", "<!doctype", "<html", "<table", "%pdf-"]) => {
            Err(Error::input("XML, HTML and PDF files are not supported"))
        }
        "jsonl" | "ndjson" => Ok(Format::Jsonl),
        "json" => Ok(Format::Json),
        _ if begins(&["{\"", "[{"]) => Ok(Format::Json),
        "tsv" | "tab" => Ok(Format::Tsv),
        _ => Ok(Format::Csv),
    }
}

/// Turns `Order Date` and `orderDate` into `order_date`.
pub(crate) fn snake_case(name: &str) -> String {
    // Punctuation and symbols separate words. Combining marks, which are not alphanumeric, must not.
    let separates = |c: char| {
        !c.is_alphanumeric() && matches!(c, '\0'..='\u{ff}' | '\u{2000}'..='\u{303f}' | '\u{fe00}'..)
    };
    let (mut folded, mut previous) = (String::from(if name.starts_with('_') { "_" } else { "" }), ' ');
    for c in name.chars() {
        if !separates(c) {
            let begins_word = separates(previous) || (previous.is_lowercase() && c.is_uppercase());
            folded.extend((begins_word && !matches!(folded.as_str(), "" | "_")).then_some('_'));
            folded.extend(c.to_lowercase());
        }
        previous = c;
    }
    folded
}
