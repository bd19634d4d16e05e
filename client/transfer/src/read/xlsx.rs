//! One sheet of an Excel workbook. Its cells are streamed, but the shared strings are in memory.

use super::file::InputFile;
use super::grid::Grid;
use super::record::{Kind, MAX_ROW_BYTES, Record};
use super::{Input, Pass, archive};
use crate::value::date;
use crate::{Error, Result};
use calamine::{DataRef, ExcelDateTime, Reader, SheetType, SheetVisible, Xlsx};
use std::borrow::Cow;
use std::io::{BufRead, BufReader, Seek};

/// This bounds the XML parts that are held in memory, which are all but the sheets.
const MAX_SHARED_BYTES: u64 = 128 << 20;
/// A sheet counts as a table if this many rows among its first cells have several values.
const TABLE_ROWS: usize = 2;
const PROBED_CELLS: usize = 10_000;

type Workbook = Xlsx<BufReader<InputFile>>;

fn unreadable(error: impl std::fmt::Display) -> Error {
    Error::input(format!("the file is not a readable .xlsx workbook: {error}"))
}

pub(super) fn read(input: &Input, pass: &mut Pass<'_>) -> Result<()> {
    let mut file = archive::open(input)?;
    check_sizes(&mut file, input, pass)?;
    file.rewind()?;
    let mut workbook = Workbook::new(BufReader::new(file)).map_err(unreadable)?;
    if workbook.has_1904_epoch() {
        pass.findings.epoch = date::Epoch::Year1904;
    }
    let sheet = choose_sheet(&mut workbook, pass)?;
    let mut cells = workbook.worksheet_cells_reader(&sheet).map_err(unreadable)?;
    pass.findings.options.sheet = Some(sheet);
    let (mut grid, mut record) = (Grid::default(), Record::default());
    while let Some(cell) = cells.next_cell_with_formula_metadata().map_err(unreadable)? {
        let (line, column) = (u64::from(cell.pos.0) + 1, cell.pos.1 as usize);
        if line != record.line {
            if record.line > 0 {
                grid.push(&mut record, pass)?;
            }
            record.reset(line);
        }
        if cell.formula.is_some() && cell.value == DataRef::Empty {
            let error = Error::input(
                "the formula has no stored result: open the workbook in a spreadsheet and save it",
            );
            return Err(error.at_line(line).in_column(&(column + 1).to_string()));
        }
        let (kind, text) = cell_text(&cell.value);
        if !text.is_empty() {
            record.set(column, kind, &text)?;
        }
    }
    if record.line > 0 {
        grid.push(&mut record, pass)?;
    }
    grid.finish(pass)
}

/// Inflates every part, because the sizes that an archive declares can be false, and the parser has no limits.
fn check_sizes(file: &mut InputFile, input: &Input, pass: &Pass<'_>) -> Result<()> {
    let mut archive = zip::ZipArchive::new(BufReader::new(file)).map_err(unreadable)?;
    let (mut total, mut shared) = (0, 0);
    for at in 0..archive.len() {
        let part = archive.by_index(at).map_err(unreadable)?;
        let name = part.name().map_err(unreadable)?.into_owned();
        let is_sheet = name.starts_with("xl/worksheets/sheet");
        let (mut part, mut cell_bytes) = (BufReader::new(part), 0);
        while let block @ [_, ..] = part.fill_buf().map_err(unreadable)? {
            let length = block.len();
            cell_bytes = if is_sheet && !block.contains(&b'<') { cell_bytes + length } else { 0 };
            total += length as u64;
            shared += if is_sheet { 0 } else { length as u64 };
            input.check_expansion(total)?;
            pass.check_interrupt()?;
            if shared > MAX_SHARED_BYTES || cell_bytes > MAX_ROW_BYTES {
                let (cell, shared) = (MAX_ROW_BYTES >> 20, MAX_SHARED_BYTES >> 20);
                return Err(Error::input(format!(
                    "the workbook exceeds the limit of {cell} MiB in a cell or {shared} MiB outside its sheets"
                )));
            }
            part.consume(length);
        }
    }
    Ok(())
}

fn choose_sheet(workbook: &mut Workbook, pass: &mut Pass<'_>) -> Result<String> {
    let mut sheets =
        Vec::from_iter(workbook.sheets_metadata().iter().filter(|sheet| sheet.typ == SheetType::WorkSheet));
    sheets.sort_by_key(|sheet| sheet.visible != SheetVisible::Visible);
    let visible = sheets.iter().filter(|sheet| sheet.visible == SheetVisible::Visible).count();
    let names = Vec::from_iter(sheets.iter().map(|sheet| sheet.name.clone()));
    let chosen = match &pass.options.sheet {
        Some(given) => names.iter().find(|name| *name == given),
        None if visible <= 1 => names.first(),
        None => names[..visible]
            .iter()
            .min_by_key(|name| std::cmp::Reverse(wide_rows(workbook, name).min(TABLE_ROWS))),
    };
    let list = names.join(", ");
    let missing = || {
        Error::input("the workbook has no such sheet")
            .settled_by("sheet", format!("Set --sheet to one of: {list}."))
    };
    let chosen = chosen.ok_or_else(missing)?.clone();
    if names.len() > 1 && pass.options.sheet.is_none() {
        pass.note(format!("Of the sheets {list}, only {chosen} is read."));
    }
    pass.findings.sheets = names;
    Ok(chosen)
}

/// Counts the rows with several values. A damaged sheet counts as a table, so that reading it reports the damage.
fn wide_rows(workbook: &mut Workbook, sheet: &str) -> usize {
    let Ok(mut cells) = workbook.worksheet_cells_reader(sheet) else { return TABLE_ROWS };
    let mut rows: Vec<u32> = vec![];
    for cell in std::iter::from_fn(|| cells.next_cell().transpose()).take(PROBED_CELLS) {
        let Ok(cell) = cell else { return TABLE_ROWS };
        rows.extend((*cell.get_value() != DataRef::Empty).then_some(cell.get_position().0));
    }
    rows.chunk_by(|a, b| a == b).filter(|row| row.len() > 1).count()
}

fn cell_text<'c>(value: &'c DataRef<'_>) -> (Kind, Cow<'c, str>) {
    match value {
        DataRef::Empty => (Kind::Null, "".into()),
        DataRef::Int(number) => (Kind::Literal, number.to_string().into()),
        DataRef::Float(number) if number.fract() == 0.0 => (Kind::Literal, number.to_string().into()),
        // A spreadsheet shows 15 digits, and so hides the error of 0.1 + 0.2.
        DataRef::Float(number) => {
            (Kind::Literal, format!("{number:.14e}").parse().unwrap_or(*number).to_string().into())
        }
        DataRef::Bool(value) => (Kind::Literal, value.to_string().into()),
        DataRef::SharedString(text) => (Kind::Bare, text.trim_ascii().into()),
        DataRef::String(text) | DataRef::DateTimeIso(text) | DataRef::DurationIso(text) => {
            (Kind::Bare, text.trim_ascii().into())
        }
        DataRef::DateTime(moment) => (Kind::Bare, moment_text(moment).into()),
        DataRef::Error(error) => (Kind::Bare, error.to_string().into()),
    }
}

fn moment_text(moment: &ExcelDateTime) -> String {
    let days = moment.as_f64();
    if moment.is_duration() || (0.0..1.0).contains(&days) {
        return date::format_time(date::serial_micros(days));
    }
    if !(1.0..date::MAX_SERIAL).contains(&days) {
        return days.to_string();
    }
    let (year, month, day, hour, minute, second, milli) = moment.to_ymd_hms_milli();
    let seconds = (i64::from(hour) * 60 + i64::from(minute)) * 60 + i64::from(second);
    match (seconds * 1000 + i64::from(milli)) * 1000 {
        0 => format!("{year:04}-{month:02}-{day:02}"),
        micros => format!("{year:04}-{month:02}-{day:02} {}", date::format_time(micros)),
    }
}
