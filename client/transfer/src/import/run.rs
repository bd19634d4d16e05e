//! The steps of an import.
//!
//! Types come from the whole file. To read a large CSV file only once, a new table is first loaded with the plan that the file's
//! start suggests. The first value that could change that plan ends the attempt, and a whole scan and a second load follow.

use super::load::{LARGE_BYTES, Load};
use super::plan::Plan;
use super::profile::Profile;
use super::statements::Statements;
use super::table::Table;
use super::{Observer, copy};
use crate::error::excerpt;
use crate::read::{Event, Findings, Pass, Row};
use crate::{Cause, Connection, Input, Mode, Options, Result};
use serde::Serialize;
use std::sync::Arc;
use std::sync::atomic::AtomicBool;

const SAMPLE_ROWS: usize = 20;
/// Progress is reported after this many bytes of rows.
const PROGRESS_BYTES: u64 = 256 << 10;

#[derive(Clone, Copy, PartialEq, Eq, Serialize)]
#[serde(rename_all = "lowercase")]
pub enum Phase {
    Scan,
    Load,
}

#[derive(Clone, Copy, Serialize)]
pub struct Progress {
    pub phase: Phase,
    /// The fraction of the phase runs from 0 to 1.
    pub fraction: f64,
    pub rows: u64,
}

#[derive(Serialize)]
pub struct PreviewColumn {
    pub name: String,
    /// This is the name in the file.
    pub source: String,
    #[serde(rename = "type")]
    pub type_name: String,
}

/// What an import is going to do.
#[derive(Serialize)]
pub struct Preview {
    /// These options repeat what was detected.
    pub options: Options,
    pub sheets: Vec<String>,
    pub exists: bool,
    pub columns: Vec<PreviewColumn>,
    /// These are the first rows as the server gets them, with long values cut.
    pub sample: Vec<Vec<Option<String>>>,
    /// The number is unknown while only the file's start has been read.
    pub rows: Option<u64>,
    pub notes: Vec<String>,
    pub sql: String,
    pub blocks_writers: bool,
}

#[derive(Serialize)]
pub struct Imported {
    pub schema: String,
    pub table: String,
    pub rows: u64,
    pub rejected_count: u64,
}

/// The inputs, which every step reads again.
pub(super) struct Files<'f> {
    inputs: &'f [Input],
    pub(super) options: &'f Options,
    pub(super) observer: &'f mut dyn Observer,
    column_names: Vec<String>,
    interrupt: Arc<AtomicBool>,
    /// The observer knows this many skipped lines from earlier passes.
    reported_skips: u64,
}

impl Files<'_> {
    /// Visits rows until `visit` returns false. Progress goes by the number of rows if that is known.
    pub(super) fn read(
        &mut self,
        phase: Phase,
        total_rows: Option<u64>,
        visit: &mut dyn FnMut(&Row<'_>, &mut dyn Observer) -> Result<bool>,
    ) -> Result<Findings> {
        let size = |inputs: &[Input]| inputs.iter().map(|input| input.size).sum::<u64>();
        let (mut rows, mut skips, mut unreported_bytes) = (0, 0, 0);
        Pass::run(self.inputs, self.options, &self.column_names, &self.interrupt, &mut |event| match event {
            Event::Skipped(line) => {
                skips += 1;
                if skips > self.reported_skips {
                    self.reported_skips = skips;
                    self.observer.skipped(line);
                }
                Ok(true)
            }
            Event::Row(row) => {
                rows += 1;
                unreported_bytes += row.bytes();
                if unreported_bytes >= PROGRESS_BYTES {
                    unreported_bytes = 0;
                    let position = size(&self.inputs[..row.input]) + self.inputs[row.input].position();
                    let (done, total) =
                        total_rows.map_or((position, size(self.inputs)), |total| (rows, total));
                    self.observer.progress(Progress {
                        phase,
                        fraction: (done as f64 / total as f64).min(1.0),
                        rows,
                    });
                }
                visit(&row, self.observer)
            }
        })
    }
}

pub(super) struct Scan {
    pub(super) plan: Plan,
    /// This is `None` if the scan has stopped early.
    pub(super) rows: Option<u64>,
    pub(super) bytes: u64,
}

pub struct Import<'i> {
    connection: Connection,
    table: Table,
    files: Files<'i>,
}

impl<'i> Import<'i> {
    /// Fails if the table exists and the mode does not say what to do with it.
    pub fn new(
        mut connection: Connection,
        inputs: &'i [Input],
        options: &'i Options,
        observer: &'i mut dyn Observer,
    ) -> Result<Import<'i>> {
        let table = Table::look_up(&mut connection, inputs, options)?;
        let (column_names, interrupt) =
            (table.columns.iter().map(|column| column.name.clone()).collect(), connection.interrupt.clone());
        Ok(Import {
            connection,
            table,
            files: Files { inputs, options, observer, column_names, interrupt, reported_skips: 0 },
        })
    }

    /// Reads the files to their ends, and changes nothing.
    pub fn preview(mut self) -> Result<Preview> {
        let scan = self.scan(u64::MAX)?;
        self.describe(&scan)
    }

    /// Loads the files. After an error the table is as it was, unless the connection broke during the commit.
    pub fn run(mut self) -> Result<Imported> {
        let Files { inputs, options, .. } = self.files;
        if !self.table.exists && inputs.len() == 1 && !options.skip_errors && !options.collection {
            let attempt = match self.scan(LARGE_BYTES) {
                Ok(scan) if scan.rows.is_some() => return self.load(&scan),
                Ok(scan) if !self.begins_plainly(&scan)? => None,
                scan => Some(scan.and_then(|scan| self.load(&scan))),
            };
            // The rest of the file may settle what its start has left ambiguous. A key may be distinct as another type.
            match attempt {
                Some(Err(error)) if error.cause == Cause::Input || error.line.is_some() => {}
                Some(result) => return result,
                None => {}
            }
        }
        let scan = self.scan(u64::MAX)?;
        self.load(&scan)
    }

    /// Returns whether the scanned rows need no rewriting. Otherwise a load without a whole scan is bound to stop.
    fn begins_plainly(&mut self, scan: &Scan) -> Result<bool> {
        let (mut data, mut is_plain, mut bytes) = (vec![], true, 0);
        self.files.read(Phase::Scan, None, &mut |row, _| {
            data.clear();
            bytes += row.bytes();
            is_plain = copy::encode(&scan.plan, row, &mut data).unwrap_or(false);
            Ok(is_plain && bytes < scan.bytes)
        })?;
        Ok(is_plain)
    }

    /// Profiles the fields. The scan of a delimited file stops after `max_bytes`.
    fn scan(&mut self, max_bytes: u64) -> Result<Scan> {
        let (options, mut profiles) = (self.files.options, Vec::<Profile>::new());
        let (mut rows, mut bytes, mut is_whole) = (0, 0, true);
        let findings = self.files.read(Phase::Scan, None, &mut |row, _| {
            rows += 1;
            bytes += row.bytes();
            profiles.resize_with(row.findings.fields.len(), Profile::default);
            match row.check() {
                Ok(()) => {
                    profiles.iter_mut().enumerate().for_each(|(field, profile)| profile.observe(row, field))
                }
                Err(_) if options.skip_errors => {}
                Err(error) => return Err(error),
            }
            is_whole = bytes <= max_bytes || row.findings.options.delimiter.is_none();
            Ok(is_whole)
        })?;
        profiles.resize_with(findings.fields.len(), Profile::default);
        let plan = Plan::new(&mut self.connection, &self.table, options, findings, &profiles)?;
        if self.table.exists && options.mode == Mode::Upsert && !options.collection {
            plan.check_same_columns(self.files.inputs.len())?;
        }
        Ok(Scan { plan, rows: is_whole.then_some(rows), bytes })
    }

    fn load(&mut self, scan: &Scan) -> Result<Imported> {
        let preview = self.describe(scan)?;
        self.files.observer.planned(&preview);
        Load { files: &mut self.files, table: &self.table, scan }.run(&mut self.connection)
    }

    fn describe(&mut self, Scan { plan, rows, .. }: &Scan) -> Result<Preview> {
        let (table, options, findings, mut sample) =
            (&self.table, self.files.options, &plan.findings, vec![]);
        self.files.read(Phase::Scan, *rows, &mut |row, _| {
            let values = plan.columns.iter().map(|column| Ok(column.value(row)?.map(|text| excerpt(&text))));
            match row.check().and_then(|()| values.collect::<Result<Vec<_>>>()) {
                Err(_) if options.skip_errors => {}
                values => sample.push(values?),
            }
            Ok(sample.len() < SAMPLE_ROWS)
        })?;
        let columns = plan.columns.iter().map(|column| PreviewColumn {
            name: column.name.clone(),
            source: findings.fields[column.field].name.clone(),
            type_name: column.type_name.clone(),
        });
        Ok(Preview {
            options: Options {
                schema: Some(table.schema.clone()),
                table: Some(table.name.clone()),
                ..findings.options.clone()
            },
            sheets: findings.sheets.clone(),
            exists: table.exists,
            columns: columns.collect(),
            sample,
            rows: *rows,
            notes: findings.notes.clone(),
            sql: Statements::new(plan, table, &table.name, options).script(),
            blocks_writers: table.exists && options.mode == Mode::Replace,
        })
    }
}
