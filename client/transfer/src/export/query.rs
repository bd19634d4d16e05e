//! Runs the query of an export.

use super::parquet::ParquetWriter;
use super::schema::Column;
use super::{CsvWriter, Formulas, push_json_object};
use crate::{Connection, Error, Result, ResultColumn, row_values};
use bytes::BytesMut;
use postgres_protocol::IsNull;
use postgres_protocol::message::backend::Message;
use postgres_protocol::message::frontend;
use std::collections::HashSet;
use std::io::Write;

/// With these settings, the text of every value reads back exactly, whatever the reader's settings are.
/// There is no transaction block, because `AS OF SYSTEM TIME` needs a transaction of its own.
const SETUP: &str =
    "SET default_transaction_read_only = on; SET DateStyle = ISO; SET IntervalStyle = postgres;
    SET extra_float_digits = 3; SET bytea_output = hex";

#[derive(Clone, Copy, Debug, PartialEq, Eq, clap::ValueEnum, serde::Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum ExportFormat {
    Csv,
    #[value(alias = "ndjson")]
    Jsonl,
    Parquet,
}

pub struct Export {
    /// This is one statement, which runs in a read-only transaction.
    pub sql: String,
    pub params: Vec<Option<String>>,
    pub format: ExportFormat,
    pub formulas: Formulas,
}

pub struct Exported {
    pub rows: u64,
    /// This many values got an apostrophe.
    pub guarded: u64,
    /// These sentences name the columns that have lost their types.
    pub notes: Vec<String>,
}

impl Export {
    /// Writes in small pieces, so `out` should buffer. After an error the output is incomplete.
    pub fn run(&self, mut connection: Connection, out: &mut (dyn Write + Send)) -> Result<Exported> {
        connection.query(SETUP)?;
        let columns = self.describe(&mut connection)?;
        if self.format == ExportFormat::Parquet {
            let columns = columns.iter().map(|column| Column::look_up(&mut connection, column));
            let mut writer = ParquetWriter::new(columns.collect::<Result<_>>()?, out);
            let rows = self.execute(&mut connection, &mut |values| writer.push(values))?;
            let notes = writer.finish()?;
            out.flush()?;
            return Ok(Exported { rows, guarded: 0, notes });
        }
        let (mut csv, mut line) = (CsvWriter::new(self.formulas), String::new());
        if self.format == ExportFormat::Csv {
            csv.header(columns.iter().map(|column| (column.name.as_str(), column.type_oid)), &mut line);
            write!(out, "{line}\r\n")?;
        }
        let rows = self.execute(&mut connection, &mut |values| {
            line.clear();
            if self.format == ExportFormat::Csv {
                csv.row(values.iter().copied(), &mut line);
                line.push('\r');
            } else {
                push_json_object(&columns, values, &mut line);
            }
            line.push('\n');
            Ok(out.write_all(line.as_bytes())?)
        })?;
        out.flush()?;
        Ok(Exported { rows, guarded: csv.guarded, notes: vec![] })
    }

    /// Prepares the statement. JSON and Parquet need distinct names, so a repeated one gets a number.
    fn describe(&self, connection: &mut Connection) -> Result<Vec<ResultColumn>> {
        let output = &mut connection.wire.output;
        frontend::parse("export", &self.sql, [], output)?;
        frontend::describe(b'S', "export", output)?;
        frontend::sync(output);
        let (mut columns, mut taken) = (connection.finish()?.columns, HashSet::new());
        if columns.is_empty() {
            return Err(Error::input("the statement returns no columns"));
        }
        for column in columns.iter_mut().filter(|_| self.format != ExportFormat::Csv) {
            column.name = crate::import::distinct_name(&column.name, &mut taken);
        }
        Ok(columns)
    }

    fn execute(
        &self,
        connection: &mut Connection,
        write: &mut dyn FnMut(&[Option<&str>]) -> Result<()>,
    ) -> Result<u64> {
        let encode = |value: &Option<String>, out: &mut BytesMut| {
            out.extend_from_slice(value.as_deref().unwrap_or_default().as_bytes());
            Ok(if value.is_some() { IsNull::No } else { IsNull::Yes })
        };
        let (output, mut rows) = (&mut connection.wire.output, 0);
        frontend::bind("", "export", [], &self.params, encode, [], output)
            .map_err(|_| Error::input("too many parameters"))?;
        frontend::execute("", 0, output)?;
        frontend::sync(output);
        loop {
            match connection.receive()? {
                Message::DataRow(body) => {
                    rows += 1;
                    write(&row_values(&body)?)?;
                }
                Message::ErrorResponse(body) => return Err(Error::from_fields(body.fields())),
                Message::ReadyForQuery(_) => return Ok(rows),
                _ => {}
            }
        }
    }
}
