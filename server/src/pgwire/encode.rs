//! Messages to the client, appended to one output buffer.
//!
//! What is sent once or seldom (authentication, reports, errors, notices, notifications, the start and end of COPY) is built by the
//! `pgwire` crate. What every statement sends is written here without a detour: the crate's messages own
//! strings and lists of their own.

use super::connection_log::Trace;
use super::kind;
use bytes::BytesMut;
use pgwire::messages::Message;
use pgwire::messages::copy::{CopyBothResponse, CopyDone, CopyInResponse, CopyOutResponse};
use pgwire::messages::response::{ErrorResponse, NoticeResponse, NotificationResponse};
use pgwire::messages::startup::{
    Authentication, BackendKeyData, NegotiateProtocolVersion, ParameterStatus, SecretKey, Startup,
};
use sql::copy::{CopyDirection, CopyPlan};
use sql::ir::OutputColumn;
use sql::oid::derived::relation_of_row_type;
use sql::session::Formats;
use sql::settings::ErrorLevel;
use sql::shared::Notification;
use sql::types::Encoding;
use sql::{Oid, SqlError};

/// Appends a message of the crate.
fn seldom(out: &mut Vec<u8>, message: &impl Message) {
    let mut bytes = BytesMut::with_capacity(message.message_length() + 1);
    match message.encode(&mut bytes) {
        Ok(()) => out.extend_from_slice(&bytes),
        // Longer than clients read a message of its type.
        Err(error) => tracing::warn!(%error, "a message to a client was left out"),
    }
}

/// Appends a message of the crate whose body is all text behind `skipped` bytes, and has `convert` encode that text.
fn textual<T>(
    out: &mut Vec<u8>,
    message: &impl Message,
    skipped: usize,
    convert: impl FnOnce(&mut Vec<u8>, usize) -> T,
) -> Option<T> {
    let start = out.len();
    seldom(out, message);
    let from = Some(start + 5 + skipped).filter(|from| *from <= out.len())?;
    let outcome = convert(out, from);
    let length = u32::try_from(out.len() - start - 1).unwrap_or(u32::MAX);
    out[start + 1..start + 5].copy_from_slice(&length.to_be_bytes());
    Some(outcome)
}

/// The same for a message that no statement can fail for any more.
fn lossy(out: &mut Vec<u8>, encoding: Encoding, message: &impl Message, skipped: usize) {
    textual(out, message, skipped, |out, from| encoding.encode_tail_lossy(out, from));
}

/// Appends a message: type, length (filled in afterwards), body.
pub(crate) fn message(out: &mut Vec<u8>, kind: u8, body: impl FnOnce(&mut Vec<u8>)) {
    out.push(kind);
    let at = out.len();
    out.extend_from_slice(&[0; 4]);
    body(out);
    let length = u32::try_from(out.len() - at).unwrap_or(u32::MAX);
    out[at..at + 4].copy_from_slice(&length.to_be_bytes());
}

/// Returns a message that consists of its type and its length.
pub(crate) const fn without_body(kind: u8) -> [u8; 5] {
    [kind, 0, 0, 0, 4]
}

fn string(out: &mut Vec<u8>, text: &str) {
    out.extend_from_slice(text.as_bytes());
    out.push(0);
}

pub(super) fn parse_complete(out: &mut Vec<u8>) {
    out.extend_from_slice(&without_body(kind::PARSE_COMPLETE));
}

pub(super) fn bind_complete(out: &mut Vec<u8>) {
    out.extend_from_slice(&without_body(kind::BIND_COMPLETE));
}

pub(super) fn close_complete(out: &mut Vec<u8>) {
    out.extend_from_slice(&without_body(kind::CLOSE_COMPLETE));
}

pub(super) fn no_data(out: &mut Vec<u8>) {
    out.extend_from_slice(&without_body(kind::NO_DATA));
}

pub(super) fn portal_suspended(out: &mut Vec<u8>) {
    out.extend_from_slice(&without_body(kind::PORTAL_SUSPENDED));
}

pub(super) fn empty_query(out: &mut Vec<u8>) {
    out.extend_from_slice(&without_body(kind::EMPTY_QUERY_RESPONSE));
}

pub(super) fn ready(out: &mut Vec<u8>, status: u8) {
    out.extend_from_slice(&[kind::READY_FOR_QUERY, 0, 0, 0, 5, status]);
}

pub(super) fn command_complete(out: &mut Vec<u8>, tag: &str) {
    message(out, kind::COMMAND_COMPLETE, |out| string(out, tag));
}

pub(super) fn parameter_status(out: &mut Vec<u8>, encoding: Encoding, name: &str, value: &str) {
    lossy(out, encoding, &ParameterStatus::new(name.to_owned(), value.to_owned()), 0);
}

pub(super) fn backend_key(out: &mut Vec<u8>, pid: i32, secret: [u8; 4]) {
    seldom(out, &BackendKeyData::new(pid, SecretKey::I32(i32::from_be_bytes(secret))));
}

pub(super) fn notification(out: &mut Vec<u8>, encoding: Encoding, n: &Notification) {
    let message = NotificationResponse::new(n.pid, n.channel.to_string(), n.payload.to_string());
    lossy(out, encoding, &message, size_of_val(&n.pid));
}

/// Appends the message that starts the data of a COPY.
pub(super) fn copy_response(out: &mut Vec<u8>, plan: &CopyPlan) {
    let (format, columns) = (plan.format_code() as i8, plan.columns() as i16);
    let formats = vec![plan.format_code(); plan.columns()];
    match plan.direction() {
        CopyDirection::In => seldom(out, &CopyInResponse::new(format, columns, formats)),
        CopyDirection::Out => seldom(out, &CopyOutResponse::new(format, columns, formats)),
    }
}

/// The format is text, and there are no columns.
pub(super) fn copy_both_response(out: &mut Vec<u8>) {
    seldom(out, &CopyBothResponse::new(0, 0, vec![]));
}

pub(super) fn copy_done(out: &mut Vec<u8>) {
    seldom(out, &CopyDone::new());
}

pub(super) fn authentication(out: &mut Vec<u8>, request: &Authentication) {
    seldom(out, request);
}

/// The newest version is 3.0, and these options are not known. The version is in the message as in the startup packet, major
/// number included: so PostgreSQL writes it, and libpq reads it.
pub(super) fn negotiate_version(out: &mut Vec<u8>, unknown: &[String]) {
    seldom(out, &NegotiateProtocolVersion::new(Startup::PROTOCOL_VERSION_3_0, unknown.to_vec()));
}

pub(super) fn parameter_description(out: &mut Vec<u8>, params: &[Oid]) {
    message(out, kind::PARAMETER_DESCRIPTION, |out| {
        out.extend_from_slice(&(params.len() as u16).to_be_bytes());
        params.iter().for_each(|oid| out.extend_from_slice(&oid.0.to_be_bytes()));
    });
}

/// Fails with 22P05, and appends nothing, if the encoding lacks a character of a name.
pub(super) fn row_description(
    out: &mut Vec<u8>,
    encoding: Encoding,
    columns: &[OutputColumn],
    formats: &Formats,
) -> Result<(), SqlError> {
    if encoding.converts() {
        let check = |column: &OutputColumn| encoding.encode_tail(&mut column.name.as_bytes().to_vec(), 0);
        columns.iter().try_for_each(check)?;
    }
    message(out, kind::ROW_DESCRIPTION, |out| {
        out.extend_from_slice(&(columns.len() as u16).to_be_bytes());
        for (at, column) in columns.iter().enumerate() {
            let from = out.len();
            string(out, &column.name);
            encoding.encode_tail_lossy(out, from);
            let (table, number) = column.origin.unwrap_or((Oid::NONE, 0));
            out.extend_from_slice(&table.0.to_be_bytes());
            out.extend_from_slice(&number.to_be_bytes());
            out.extend_from_slice(&column.ty.oid.0.to_be_bytes());
            out.extend_from_slice(&sql::types::type_length(column.ty.oid).to_be_bytes());
            // The modifier of a row type is a number of this process.
            let is_row = column.ty.oid == Oid::RECORD || relation_of_row_type(column.ty.oid).is_some();
            let typmod = if is_row { -1 } else { column.ty.typmod };
            out.extend_from_slice(&typmod.to_be_bytes());
            out.extend_from_slice(&(formats.of(at) as u16).to_be_bytes());
        }
    });
    Ok(())
}

/// Whether output is a RowDescription and nothing else.
pub(super) fn is_only_row_description(out: &[u8]) -> bool {
    match out.split_first_chunk::<5>() {
        Some(([kind::ROW_DESCRIPTION, length @ ..], rest)) => {
            u32::from_be_bytes(*length) as usize == rest.len() + 4
        }
        _ => false,
    }
}

/// An ErrorResponse; FATAL ends the connection. As in PostgreSQL, 22P05 replaces an error that the encoding cannot express.
///
/// The trace goes where PostgreSQL names its source file. Drivers pass that field on and decide nothing by it, while they drop
/// fields of unknown types, and some do decide by the routine's name. libpq shows a file only together with a line.
pub(super) fn error(
    out: &mut Vec<u8>,
    encoding: Encoding,
    level: ErrorLevel,
    error: &SqlError,
    text: Option<&str>,
    trace: Trace,
) {
    let response = |error: &SqlError| {
        let mut fields = fields(if level == ErrorLevel::Error { "ERROR" } else { "FATAL" }, error, text);
        fields.extend([(b'F', trace.to_string()), (b'L', "0".to_owned())]);
        ErrorResponse::new(fields)
    };
    let start = out.len();
    if let Some(Err(lacking)) = textual(out, &response(error), 0, |out, from| encoding.encode_tail(out, from))
    {
        out.truncate(start);
        seldom(out, &response(&lacking));
    }
}

pub(super) fn notice(out: &mut Vec<u8>, encoding: Encoding, severity: &str, error: &SqlError) {
    lossy(out, encoding, &NoticeResponse::new(fields(severity, error, None)), 0);
}

fn fields(severity: &str, error: &SqlError, text: Option<&str>) -> Vec<(u8, String)> {
    let fields = error.fields();
    // A zero byte would end a field early.
    let field = |kind: u8, value: &str| (kind, value.replace('\0', "?"));
    let mut all = vec![
        field(b'S', severity),
        field(b'V', severity),
        field(b'C', fields.code.code()),
        field(b'M', &fields.message),
    ];
    let optional = [
        (b'D', &fields.detail),
        (b'H', &fields.hint),
        (b'W', &fields.context),
        (b's', &fields.schema),
        (b't', &fields.table),
        (b'c', &fields.column),
        (b'd', &fields.data_type),
        (b'n', &fields.constraint),
    ];
    all.extend(optional.iter().filter_map(|(kind, value)| Some(field(*kind, value.as_ref()?))));
    // Clients count characters from 1.
    let position = |text: &str, at: usize| {
        let characters = text.bytes().take(at).filter(|b| (b & 0xc0) != 0x80).count();
        (characters + 1).to_string()
    };
    if let (Some(at), Some(text)) = (fields.at, text) {
        all.push((b'P', position(text, at)));
    }
    if let Some((at, text)) = &fields.inner {
        all.extend([(b'p', position(text, *at)), field(b'q', text)]);
    }
    all
}
