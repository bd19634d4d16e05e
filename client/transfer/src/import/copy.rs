//! Rows in COPY's text format, and the statements that carry them.

use super::convert::Class;
use super::plan::{Column, Plan};
use super::statements::Statements;
use crate::export::push_json_string;
use crate::read::{Kind, Row};
use crate::{Cause, Connection, Error, Result};
use postgres_protocol::message::backend::Message;
use postgres_protocol::message::frontend;
use std::borrow::Cow;

impl Column {
    #[inline]
    pub(super) fn value<'r>(&self, row: &'r Row<'_>) -> Result<Option<Cow<'r, str>>> {
        let (kind, text) = row.get(self.field);
        self.conversion
            .apply(kind, text, row.findings.epoch)
            .map_err(|error| row.blame(error, Some(self.field)))
    }
}

/// Appends a row, or a part of it before an error. Returns whether the row is sure to leave the inferred plan as it is.
pub(super) fn encode(plan: &Plan, row: &Row<'_>, out: &mut Vec<u8>) -> Result<bool> {
    row.check()?;
    if plan.builds_documents {
        escape(&document(plan, row)?, out)?;
        out.push(b'\n');
        return Ok(false);
    }
    let mut is_plain = plan.undecided.iter().all(|field| row.get(*field).0 == Kind::Null);
    for column in &plan.columns {
        match row.get(column.field) {
            (Kind::Null, _) => out.extend_from_slice(br"\N"),
            (_, text) if column.conversion.is_plain(text) => out.extend_from_slice(text.as_bytes()),
            _ => {
                is_plain &= column.conversion.class == Class::Text;
                match column.value(row)? {
                    Some(text) => escape(&text, out).map_err(|error| row.blame(error, Some(column.field)))?,
                    None => out.extend_from_slice(br"\N"),
                }
            }
        }
        out.push(b'\t');
    }
    out.pop();
    out.push(b'\n');
    Ok(is_plain)
}

fn document(plan: &Plan, row: &Row<'_>) -> Result<String> {
    let mut json = String::from("{");
    for column in &plan.columns {
        let Some(text) = column.value(row)? else { continue };
        json.extend((json.len() > 1).then_some(','));
        push_json_string(&column.name, &mut json);
        json.push(':');
        column
            .conversion
            .push_json(&text, &mut json)
            .map_err(|error| row.blame(error, Some(column.field)))?;
    }
    Ok(json + "}")
}

fn escape(text: &str, out: &mut Vec<u8>) -> Result<()> {
    // Without an early exit, the compiler vectorizes this test.
    if !text.bytes().fold(false, |found, byte| found | (byte < b' ') | (byte == b'\\')) {
        out.extend_from_slice(text.as_bytes());
        return Ok(());
    }
    for byte in text.bytes() {
        match byte {
            0 => return Err(Error::input("text cannot contain a NUL character")),
            b'\\' => out.extend_from_slice(br"\\"),
            b'\t' => out.extend_from_slice(br"\t"),
            b'\n' => out.extend_from_slice(br"\n"),
            b'\r' => out.extend_from_slice(br"\r"),
            _ => out.push(byte),
        }
    }
    Ok(())
}

/// Returns the line and the rest of the context `COPY t, line 7, column c: "x"`. The table's name could contain the same words.
pub(super) fn context<'e>(error: &'e Error, table: &str) -> Option<(u64, &'e str)> {
    let (_, context) = error.context.as_deref()?.split_once("COPY ")?;
    let (_, rest) = context.strip_prefix(table).unwrap_or(context).split_once(", line ")?;
    let (line, rest) = rest.split_at(rest.bytes().take_while(u8::is_ascii_digit).count());
    Some((line.parse().ok()?, rest))
}

/// A series of COPY statements. After an error, and after it is dropped, the session is ready for a query.
pub(super) struct Copier<'c> {
    pub(super) connection: &'c mut Connection,
    statements: &'c Statements,
    is_open: bool,
}

impl<'c> Copier<'c> {
    pub(super) fn new(connection: &'c mut Connection, statements: &'c Statements) -> Copier<'c> {
        Copier { connection, statements, is_open: false }
    }

    /// Sends rows, and begins a statement if none is open.
    pub(super) fn send(&mut self, rows: &[u8]) -> Result<()> {
        let sent = self.open().and_then(|()| self.connection.copy_data(rows, &mut drop));
        if let Err(error) = &sent {
            self.is_open = false;
            if error.cause == Cause::Server {
                self.connection.finish()?;
            }
        }
        sent
    }

    fn open(&mut self) -> Result<()> {
        if !self.is_open {
            self.connection.wire.queue_query(self.statements.copy.as_bytes())?;
        }
        while !self.is_open {
            match self.connection.receive()? {
                Message::CopyInResponse(_) => self.is_open = true,
                Message::ErrorResponse(body) => return Err(Error::from_fields(body.fields())),
                _ => {}
            }
        }
        Ok(())
    }

    /// Sends the last rows of a statement, and waits for its end.
    pub(super) fn finish(&mut self, rows: &[u8]) -> Result<()> {
        self.send(rows)?;
        self.is_open = false;
        frontend::copy_done(&mut self.connection.wire.output);
        self.connection.finish()?;
        self.statements.merge.iter().try_for_each(|sql| self.connection.query(sql).map(drop))
    }
}

impl Drop for Copier<'_> {
    fn drop(&mut self) {
        if self.is_open
            && frontend::copy_fail("the import has stopped", &mut self.connection.wire.output).is_ok()
        {
            let _ = self.connection.finish();
        }
    }
}
