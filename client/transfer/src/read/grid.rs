//! Separates the table in a CSV file or a sheet from the titles, empty rows and totals around it.

use super::record::{Kind, MAX_ROW_BYTES, Record};
use super::{Pass, header};
use crate::{Error, Format, Result};
use std::collections::VecDeque;
use std::mem::take;

/// The header is sought among this many rows.
const HEAD_ROWS: usize = 200;

#[derive(Default)]
pub(super) struct Grid {
    /// These rows wait for the layout to be known.
    head: Vec<Record>,
    layout: Option<Layout>,
    /// These rows may turn out to be the footer.
    tail: VecDeque<Record>,
    /// This is the line of the last row with text.
    last_line: Option<u64>,
    /// All rows since the last gap look like footnotes.
    is_in_notes: bool,
}

struct Layout {
    /// A row has at least `min_width` cells, and no text after `width` cells.
    min_width: usize,
    width: usize,
    /// The file's writer quotes everything, so `""` is its only way to leave a value out.
    quotes_all: bool,
    /// Files that were joined, and reports with pages, repeat this row.
    header: Option<Record>,
}

impl Grid {
    /// Takes the record, and leaves a used one in its place.
    pub(super) fn push(&mut self, record: &mut Record, pass: &mut Pass<'_>) -> Result<()> {
        let Some(layout) = &self.layout else { return self.push_head(record, pass) };
        if layout.quotes_all && record.cells.iter().all(|cell| cell.0 == Kind::Quoted) {
            record.cells.iter_mut().filter(|cell| cell.1.is_empty()).for_each(|cell| cell.0 = Kind::Null);
        }
        if layout
            .header
            .as_ref()
            .is_some_and(|header| header.text == record.text && header.filled().eq(record.filled()))
        {
            return pass.skip(record.line, "repeats the header", "");
        }
        let width = record.cells.len();
        if record.cells.iter().all(|cell| cell.0 == Kind::Null) {
            if !pass.options.keep_all_rows {
                return pass.skip(record.line, "empty", "");
            }
        } else if width < layout.min_width || (width > layout.width && record.extent() > layout.width) {
            let error = Error::input(format!("expected {} fields, and found {width}", layout.width));
            let hint = "Check the row's quotes and --delimiter. For lines around the table, set --skip or --skip-footer.";
            let error =
                error.at_line(record.line).with_value(&record.to_line()).settled_by("delimiter", hint);
            record.fault.get_or_insert(error);
        }
        let follows_gap = self.last_line.replace(record.line).is_some_and(|last| last + 1 < record.line);
        self.is_in_notes = (self.is_in_notes || follows_gap) && layout.width > 1 && header::is_note(record);
        self.tail.push_back(take(record));
        if self.tail.len() > pass.options.skip_footer.map_or(1, usize::from) {
            *record = self.tail.pop_front().unwrap_or_default();
            pass.row(record)?;
        }
        if self.tail.len() > 1 && bytes(&self.tail) > MAX_ROW_BYTES {
            return Err(Error::input("the rows are too long for a footer of this size"));
        }
        Ok(())
    }

    fn push_head(&mut self, record: &mut Record, pass: &mut Pass<'_>) -> Result<()> {
        if record.line <= pass.options.skip.unwrap_or(0) || (self.head.is_empty() && record.extent() == 0) {
            return pass.skip(record.line, "above the table", &record.to_line());
        }
        self.head.push(take(record));
        if self.head.len() >= HEAD_ROWS || bytes(&self.head) > MAX_ROW_BYTES {
            self.begin(pass)?;
        }
        Ok(())
    }

    /// Decides the layout, and passes on the rows that waited for it.
    fn begin(&mut self, pass: &mut Pass<'_>) -> Result<()> {
        let mut head = take(&mut self.head);
        let is_sheet = pass.findings.options.format == Some(Format::Xlsx);
        if is_sheet {
            let width = head.iter().map(Record::extent).max().unwrap_or(0);
            head.iter_mut().for_each(|row| row.cells.resize(width, (Kind::Null, 0..0)));
        }
        let rows = Vec::from_iter(head.iter().filter(|row| row.extent() > 0));
        if rows.is_empty() {
            return Err(Error::input("the file has no rows"));
        }
        let titles = if pass.options.skip.is_some() { 0 } else { header::titles(&rows, pass.columns)? };
        let (rows, top) = (&rows[titles..], rows[titles]);
        let has_header = declare_fields(rows, pass)?;
        let has_units = has_header && !pass.options.keep_all_rows && header::is_units(&rows[1..]);
        let (top_line, units_line) = (top.line, has_units.then(|| rows[1].line));
        self.layout = Some(Layout {
            min_width: if is_sheet { 0 } else { top.extent() },
            width: top.cells.len(),
            header: (has_header && top.filled().count() > 1 && !pass.options.keep_all_rows)
                .then(|| top.clone()),
            quotes_all: top.cells.iter().all(|cell| cell.0 == Kind::Quoted)
                && top.filled().any(|(_, text)| !crate::export::needs_quotes(text)),
        });
        for mut row in head {
            match row.line {
                line if line < top_line => pass.skip(line, "above the table", &row.to_line())?,
                line if line == top_line && has_header => row.fault.map_or(Ok(()), Err)?,
                line if Some(line) == units_line => pass.skip(line, "units", &row.to_line())?,
                _ => self.push(&mut row, pass)?,
            }
        }
        Ok(())
    }

    pub(super) fn finish(mut self, pass: &mut Pass<'_>) -> Result<()> {
        if self.layout.is_none() {
            self.begin(pass)?;
        }
        for mut row in self.tail {
            if pass.options.skip_footer.is_some() {
                pass.skip(row.line, "below the table", &row.to_line())?;
            } else if (self.is_in_notes || header::is_total(&row)) && !pass.options.keep_all_rows {
                let error = Error::input("the last row looks like a total or a footnote")
                    .at_line(row.line)
                    .with_value(&row.to_line());
                return Err(error.settled_by(
                    "skip_footer",
                    "Set --skip-footer to the number of rows to leave out, or to 0.",
                ));
            } else {
                pass.row(&mut row)?;
            }
        }
        Ok(())
    }
}

fn bytes<'r>(rows: impl IntoIterator<Item = &'r Record>) -> usize {
    rows.into_iter().map(|row| row.text.len()).sum()
}

/// Returns whether the table, which begins with these rows, has a header.
fn declare_fields(rows: &[&Record], pass: &mut Pass<'_>) -> Result<bool> {
    let top = rows[0];
    let has_header = match pass.options.header {
        Some(given) => given,
        None => header::names_columns(top, pass.columns) || header::is_header(rows)?,
    };
    (pass.findings.options.header, pass.findings.options.skip) = (Some(has_header), Some(top.line - 1));
    for at in 0..top.cells.len() {
        pass.add_field(if has_header { top.get(at).1.trim() } else { "" }, None)?;
    }
    Ok(has_header)
}
