//! The preview and the import of an upload.

use super::login::Authenticated;
use super::upload::Upload;
use super::worker::{self, Chunks};
use super::{ApiError, JsonBody};
use axum::extract::Path;
use axum::http::header::CONTENT_TYPE;
use axum::response::{IntoResponse, Response};
use serde::Deserialize;
use serde_json::{Value, json};
use std::time::{Duration, Instant};
use transfer::import::{Import, Observer, Progress};
use transfer::{Input, Options, Skipped};

const PROGRESS_INTERVAL: Duration = Duration::from_millis(250);
/// A response lists this many skipped or rejected lines.
const MAX_LISTED_LINES: usize = 100;

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct ImportRequest {
    database: Option<String>,
    #[serde(default)]
    options: Options,
}

fn inputs(upload: &Upload) -> transfer::Result<&[Input]> {
    upload
        .input
        .as_ref()
        .map(std::slice::from_ref)
        .ok_or_else(|| transfer::Error::input("the upload has no content"))
}

pub(super) async fn preview(
    request: Authenticated,
    Path(id): Path<String>,
    JsonBody(ImportRequest { database, options }): JsonBody<ImportRequest>,
) -> Result<Response, ApiError> {
    let upload = request.login.uploads.lock(&id).await?;
    let body = worker::run(request, database, move |connection, chunks| {
        let mut report = Report::default();
        let preview = Import::new(connection, inputs(&upload)?, &options, &mut report)?.preview()?;
        let mut body = json!(preview);
        if let Some(options) = body["options"].as_object_mut() {
            options.retain(|_, value| !value.is_null());
        }
        body["skipped"] = json!(report.skipped);
        body["skipped_count"] = json!(report.skipped_count);
        worker::send(&chunks, body.to_string().into_bytes())
    });
    let body = body.await?;
    Ok(([(CONTENT_TYPE, "application/json")], body).into_response())
}

pub(super) async fn run(
    request: Authenticated,
    Path(id): Path<String>,
    JsonBody(ImportRequest { database, options }): JsonBody<ImportRequest>,
) -> Result<Response, ApiError> {
    let upload = request.login.uploads.lock(&id).await?;
    let body = worker::run(request, database, move |connection, chunks| {
        let mut report = Report { chunks: Some(chunks.clone()), ..Report::default() };
        let result = Import::new(connection, inputs(&upload)?, &options, &mut report).and_then(Import::run);
        let (kind, mut last) = match result {
            Ok(imported) => ("done", json!(imported)),
            Err(error) => ("error", json!(ApiError::from(error).fields)),
        };
        last["rejected"] = json!(report.rejected);
        worker::send(&chunks, line(kind, last))
    });
    let body = body.await?;
    Ok(([(CONTENT_TYPE, "application/x-ndjson")], body).into_response())
}

fn line(kind: &str, mut event: Value) -> Vec<u8> {
    event["type"] = json!(kind);
    format!("{event}\n").into_bytes()
}

#[derive(Default)]
struct Report {
    /// A preview reports no progress.
    chunks: Option<Chunks>,
    last_progress: Option<Instant>,
    skipped: Vec<Skipped>,
    skipped_count: u64,
    rejected: Vec<Skipped>,
}

impl Observer for Report {
    fn progress(&mut self, progress: Progress) {
        if let Some(chunks) = &self.chunks
            && self.last_progress.is_none_or(|last| last.elapsed() >= PROGRESS_INTERVAL)
        {
            self.last_progress = Some(Instant::now());
            // A slow reader misses some progress, instead of holding up the transaction.
            let _ = chunks.try_send(line("progress", json!(progress)));
        }
    }

    fn skipped(&mut self, line: Skipped) {
        self.skipped_count += 1;
        if self.skipped.len() < MAX_LISTED_LINES {
            self.skipped.push(line);
        }
    }

    fn rejected(&mut self, row: Skipped) -> transfer::Result<()> {
        if self.rejected.len() < MAX_LISTED_LINES {
            self.rejected.push(row.shortened());
        }
        Ok(())
    }
}
