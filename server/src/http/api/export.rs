//! `POST export`: the whole result of a query as a file.

use super::login::Authenticated;
use super::script::CHUNK_BYTES;
use super::worker::{self, Chunks};
use super::{ApiError, JsonBody};
use axum::http::header::CONTENT_TYPE;
use axum::response::{IntoResponse, Response};
use serde::Deserialize;
use std::io::{self, Write};
use transfer::export::{Export, ExportFormat, Formulas};

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct ExportRequest {
    sql: String,
    params: Option<Vec<Option<String>>>,
    database: Option<String>,
    format: ExportFormat,
    formula_guard: Option<bool>,
}

pub(super) async fn run(
    request: Authenticated,
    JsonBody(body): JsonBody<ExportRequest>,
) -> Result<Response, ApiError> {
    let ExportRequest { sql, params, database, format, formula_guard } = body;
    let export = Export {
        sql,
        params: params.unwrap_or_default(),
        format,
        formulas: Formulas::guard_if(formula_guard.unwrap_or(true)),
    };
    let body = worker::run(request, database, move |connection, chunks| {
        let mut writer = ChunkWriter { chunks, pending: vec![] };
        export.run(connection, &mut writer)?;
        worker::send(&writer.chunks, writer.pending)
    });
    let body = body.await?;
    let content_type = match format {
        ExportFormat::Csv => "text/csv; charset=utf-8",
        ExportFormat::Jsonl => "application/x-ndjson",
        ExportFormat::Parquet => "application/vnd.apache.parquet",
    };
    Ok(([(CONTENT_TYPE, content_type)], body).into_response())
}

/// It sends only full chunks, so that an early error still decides the status.
struct ChunkWriter {
    chunks: Chunks,
    pending: Vec<u8>,
}

impl Write for ChunkWriter {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        self.pending.extend_from_slice(bytes);
        if self.pending.len() >= CHUNK_BYTES {
            worker::send(&self.chunks, std::mem::take(&mut self.pending)).map_err(io::Error::other)?;
        }
        Ok(bytes.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}
