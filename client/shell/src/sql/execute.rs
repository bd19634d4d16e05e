//! Runs one query, prints its results, and carries the data of COPY.

use super::pager::Pager;
use super::session::Session;
use super::source::Source;
use crate::print::{Format, Printer, count, printable, report};
use postgres_protocol::message::backend::Message;
use postgres_protocol::message::frontend;
use std::fs::File;
use std::io::{BufWriter, Read, Write};
use std::time::Instant;
use transfer::{Cause, Error, Result, ResultColumn, row_values};
use unicode_width::UnicodeWidthStr;

const COPY_BYTES: usize = 64 << 10;
/// An error shows this many characters of its statement on each side of its position.
const EXCERPT_CHARS: usize = 60;

/// This is where COPY reads or writes.
pub(super) enum CopyFile {
    /// Data comes from the lines after the statement, and goes to standard output.
    Inline {
        is_unread: bool,
    },
    From(Box<dyn Read>),
    To(BufWriter<File>),
}

struct Response {
    out: Pager,
    printer: Option<Printer>,
    hides_tag: bool,
}

impl Session<'_, '_> {
    /// Returns the first error, when the session is ready for the next query or has ended.
    pub(super) fn execute(&mut self, sql: &[u8], file: &mut CopyFile, source: &mut Source) -> Result<()> {
        self.connection.check_interrupt()?;
        self.connection.wire.queue_query(sql)?;
        let (start, mut result) = (Instant::now(), Ok(()));
        let mut response = Response { out: self.pager(source), printer: None, hides_tag: false };
        loop {
            match self.connection.receive()? {
                Message::ReadyForQuery(_) => break,
                Message::CopyInResponse(_) if result.is_err() => {
                    frontend::copy_fail("the output has failed", &mut self.connection.wire.output)?
                }
                _ if result.is_err() => {}
                Message::CopyInResponse(body) => result = self.copy_in(file, source, body.format() == 1),
                Message::ErrorResponse(body) => {
                    result = Err(point_at(Error::from_fields(body.fields()), sql))
                }
                Message::NoticeResponse(body) => notify(&Error::from_fields(body.fields()), source),
                message => {
                    result = self.show(message, &mut response, file);
                    // Nobody would see the rest of the result.
                    self.connection.interrupt.fetch_or(result.is_err(), std::sync::atomic::Ordering::Relaxed);
                }
            }
            if result.as_ref().is_err_and(|error| error.cause == Cause::Connection) {
                return result;
            }
        }
        self.close(response.out)?;
        if self.shows_timing {
            report(&format!("Time: {:.3} ms", start.elapsed().as_secs_f64() * 1000.0));
        }
        result
    }

    fn show(&self, message: Message, response: &mut Response, file: &mut CopyFile) -> Result<()> {
        let mut text = String::new();
        match (message, file) {
            (Message::RowDescription(body), _) => {
                response.printer = Some(Printer::new(self.style, ResultColumn::list(&body)?, &mut text))
            }
            (Message::DataRow(body), _) => {
                if let Some(printer) = &mut response.printer {
                    printer.row(&row_values(&body)?, &mut text);
                }
            }
            (Message::CopyData(body), CopyFile::To(file)) => file.write_all(body.data())?,
            (Message::CopyData(body), _) => response.out.write_all(body.data())?,
            (Message::CopyDone, CopyFile::To(file)) => file.flush()?,
            (Message::CopyDone, _) => response.hides_tag = true,
            (Message::CommandComplete(body), _) => return self.conclude(body.tag()?, response),
            (Message::NotificationResponse(body), _) => {
                report(&format!(
                    "Notification \"{}\" with payload \"{}\" from session {}.",
                    body.channel()?,
                    body.message()?,
                    body.process_id()
                ));
            }
            _ => {}
        }
        Ok(response.out.write_all(text.as_bytes())?)
    }

    fn conclude(&self, tag: &str, response: &mut Response) -> Result<()> {
        let mut text = String::new();
        if let Some(printer) = response.printer.take() {
            let rows = printer.finish(&mut text);
            text.extend(
                (self.style.format == Format::Table).then(|| format!("({})\n\n", count(rows, "row"))),
            );
            response.hides_tag =
                !["INSERT", "UPDATE", "DELETE", "MERGE"].iter().any(|word| tag.starts_with(word));
        }
        if !std::mem::take(&mut response.hides_tag) && self.informs() {
            text.extend([&*printable(tag), "\n"]);
        }
        response.out.write_all(text.as_bytes())?;
        Ok(response.out.flush()?)
    }

    fn copy_in(&mut self, file: &mut CopyFile, source: &mut Source, is_binary: bool) -> Result<()> {
        if source.is_terminal() && matches!(file, CopyFile::Inline { .. }) {
            report("Enter the rows, and then \\. on a line of its own.");
        }
        let sent = self.send_data(file, source, is_binary);
        match &sent {
            Ok(()) => frontend::copy_done(&mut self.connection.wire.output),
            Err(error) if error.cause == Cause::Server => {}
            Err(error) => frontend::copy_fail(&error.message, &mut self.connection.wire.output)?,
        }
        sent
    }

    fn send_data(&mut self, file: &mut CopyFile, source: &mut Source, is_binary: bool) -> Result<()> {
        let (mut data, mut has_more) = (vec![], true);
        while has_more {
            self.connection.check_interrupt()?;
            has_more = match file {
                CopyFile::From(file) => file.take(COPY_BYTES as u64).read_to_end(&mut data)? > 0,
                _ if is_binary => source.read_line(&mut data, "", None)?,
                _ => source.read_data(&mut data)?,
            };
            if let CopyFile::Inline { is_unread } = file {
                *is_unread = has_more;
            }
            if data.len() >= COPY_BYTES || !has_more {
                self.connection.copy_data(&data, &mut |notice| notify(&notice, source))?;
                data.clear();
            }
        }
        self.connection.check_interrupt()
    }
}

fn notify(notice: &Error, source: &Source) {
    report(&format!("{}{}", source.place(), describe_error(notice)));
}

/// Formats an error or a notice as psql does.
pub(super) fn describe_error(error: &Error) -> String {
    if error.severity.is_empty() {
        return format!("error: {error}");
    }
    let context = error.context.as_ref().filter(|_| error.severity == "ERROR");
    let fields = [("DETAIL", error.detail.as_ref()), ("HINT", error.hint.as_ref()), ("CONTEXT", context)];
    let lines = fields.into_iter().filter_map(|(label, text)| Some(format!("\n{label}:  {}", text?)));
    format!("{}:  {}{}", error.severity, error.message, String::from_iter(lines))
}

/// Adds the statement's line to the message, with a caret below the error's position.
fn point_at(mut error: Error, sql: &[u8]) -> Error {
    let Some(position) = error.position else { return error };
    let sql = String::from_utf8_lossy(sql).replace(['\t', '\r'], " ");
    let offset =
        sql.char_indices().nth(position.saturating_sub(1)).map_or(sql.trim_end().len(), |(at, _)| at);
    let (before, after) = sql.split_at(offset);
    let left = Vec::from_iter(before.chars().rev().take_while(|c| *c != '\n').take(EXCERPT_CHARS));
    let left = format!("LINE {}: {}", before.split('\n').count(), String::from_iter(left.into_iter().rev()));
    let right = String::from_iter(after.chars().take_while(|c| *c != '\n').take(EXCERPT_CHARS));
    error.message += &format!("\n{left}{right}\n{}^", " ".repeat(left.width()));
    error
}
