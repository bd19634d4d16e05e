//! `POST sql`: one request, one session. The result is read only as fast as the client takes it, and hanging up cancels it.

use super::connection::{Connection, Credentials, Query};
use super::event::{Diagnostic, Event};
use super::{Api, ApiError, JsonBody};
use crate::http::guard;
use crate::http::port::Client;
use axum::body::Body;
use axum::extract::{ConnectInfo, State};
use axum::http::header::{AUTHORIZATION, CONTENT_TYPE};
use axum::http::{HeaderMap, StatusCode};
use axum::response::{IntoResponse, Response};
use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use futures::{StreamExt, stream};
use serde::Deserialize;
use std::io;
use std::sync::Arc;
use tokio::runtime::Handle;
use tokio_util::task::AbortOnDropHandle;
use transfer::export::{CsvWriter, Formulas};

const APPLICATION: &str = "phantomdb http";
/// The status is sent with the first chunk, so it reports an error that occurs within this many bytes.
pub(super) const CHUNK_BYTES: usize = 64 << 10;

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct ScriptRequest {
    sql: String,
    params: Option<Vec<Option<String>>>,
    database: Option<String>,
    #[serde(default)]
    format: Format,
    formula_guard: Option<bool>,
}

#[derive(Clone, Copy, Default, PartialEq, Eq, Deserialize)]
#[serde(rename_all = "lowercase")]
enum Format {
    #[default]
    Json,
    Csv,
}

pub(super) async fn run(
    State(api): State<Arc<Api>>,
    ConnectInfo(client): ConnectInfo<Client>,
    headers: HeaderMap,
    JsonBody(request): JsonBody<ScriptRequest>,
) -> Result<Response, ApiError> {
    let (user, password) = basic_authentication(&headers)
        .ok_or_else(|| ApiError::unauthorized("Basic authentication is required"))?;
    let (listener, credentials) =
        (api.listener()?, Credentials::with_password(user, password, request.database));
    let (mut connection, _) = Connection::open(&listener, client.origin(), &credentials, APPLICATION).await?;
    client.mark_authenticated();
    connection.start(&Query { sql: request.sql, params: request.params, limit: None, dry_run: false })?;

    let (format, runtime) = (request.format, listener.elsewhere.clone());
    let csv = CsvWriter::new(Formulas::guard_if(request.formula_guard.unwrap_or(true)));
    let output = Output { connection, format, csv, runtime };
    let (first, rest) = output.chunk().await?;
    let (status, body) = match rest {
        Rest::More(output) => {
            let rest = stream::try_unfold(Rest::More(output), next_chunk);
            (StatusCode::OK, Body::from_stream(stream::iter([Ok(first)]).chain(rest)))
        }
        Rest::Done => (StatusCode::OK, first.into()),
        Rest::Failed(_) if format == Format::Json => (StatusCode::BAD_REQUEST, first.into()),
        Rest::Failed(fields) => return Err(ApiError { status: StatusCode::BAD_REQUEST, fields }),
    };
    let content_type = match format {
        Format::Json => "application/x-ndjson",
        Format::Csv => "text/csv; charset=utf-8",
    };
    Ok((status, [(CONTENT_TYPE, content_type)], body).into_response())
}

fn basic_authentication(headers: &HeaderMap) -> Option<(String, String)> {
    let (scheme, encoded) = guard::text(headers, AUTHORIZATION)?.split_once(' ')?;
    let decoded = String::from_utf8(STANDARD.decode(encoded).ok()?).ok()?;
    let (user, password) = decoded.split_once(':').filter(|_| scheme.eq_ignore_ascii_case("basic"))?;
    Some((user.to_owned(), password.to_owned()))
}

struct Output {
    connection: Connection,
    format: Format,
    csv: CsvWriter,
    /// Encodes off the accept runtime, which must stay free for logins.
    runtime: Handle,
}

/// What follows a chunk.
enum Rest {
    More(Output),
    Done,
    Failed(Diagnostic),
}

async fn next_chunk(rest: Rest) -> io::Result<Option<(Vec<u8>, Rest)>> {
    let Rest::More(output) = rest else { return Ok(None) };
    let format = output.format;
    match output.chunk().await? {
        // CSV has no place for an error. An aborted transfer tells the client that rows are missing.
        (_, Rest::Failed(_)) if format == Format::Csv => Err(io::Error::other("the statement failed")),
        chunk => Ok(Some(chunk)),
    }
}

impl Output {
    async fn chunk(self) -> io::Result<(Vec<u8>, Rest)> {
        Ok(AbortOnDropHandle::new(self.runtime.clone().spawn(self.encode())).await?)
    }

    /// The output of `COPY TO STDOUT` passes unchanged.
    fn write_csv(&mut self, event: &Event, out: &mut Vec<u8>) {
        let mut line = String::new();
        match event {
            Event::Columns { columns } => self
                .csv
                .header(columns.iter().map(|column| (column.name.as_str(), column.type_oid)), &mut line),
            Event::Row { values } => self.csv.row(values.iter().map(Option::as_deref), &mut line),
            Event::Copy { data } => return out.extend_from_slice(data.as_bytes()),
            _ => return,
        }
        out.extend_from_slice((line + "\r\n").as_bytes());
    }

    async fn encode(mut self) -> (Vec<u8>, Rest) {
        let mut out = Vec::new();
        while out.len() < CHUNK_BYTES {
            let event = self.connection.next().await;
            match self.format {
                Format::Json => {
                    event.write_json(&mut out);
                    out.push(b'\n');
                }
                Format::Csv => self.write_csv(&event, &mut out),
            }
            match event {
                Event::Done { .. } => return (out, Rest::Done),
                Event::Error(error) => return (out, Rest::Failed(error)),
                _ => {}
            }
        }
        (out, Rest::More(self))
    }
}
