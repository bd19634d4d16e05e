//! The uploaded files of a login. They have no name in the data directory, so a crash leaves nothing behind.

use super::login::Authenticated;
use super::{ApiError, JsonBody, random_token};
use axum::Json;
use axum::body::{Body, HttpBody};
use axum::extract::Path;
use axum::http::StatusCode;
use encryption::Ctr;
use futures::StreamExt;
use parking_lot::Mutex;
use serde::Deserialize;
use serde_json::{Value, json};
use sql::SqlState;
use std::collections::VecDeque;
use std::path::PathBuf;
use std::sync::Arc;
use tokio::io::AsyncWriteExt;
use tokio::sync::{OwnedMutexGuard, OwnedSemaphorePermit};
use transfer::Input;

/// Beyond this, a login's new upload drops its oldest.
const MAX_UPLOADS: usize = 4;
/// Each upload of the node holds a file descriptor.
pub(super) const MAX_NODE_UPLOADS: usize = 32;
const MAX_BYTES: u64 = 1 << 30;
/// Uploads leave this much of the disk free, which is more than the node needs to accept writes.
const MIN_FREE_BYTES: u64 = 1 << 30;
const SPACE_CHECK_BYTES: u64 = 4 << 20;

pub(super) struct Upload {
    name: String,
    /// This is `None` until the content has arrived.
    pub(super) input: Option<Input>,
    _permit: OwnedSemaphorePermit,
}

/// The uploads have their IDs beside them, and the oldest comes first.
#[derive(Default)]
pub(super) struct Uploads(Mutex<VecDeque<(String, Arc<tokio::sync::Mutex<Upload>>)>>);

impl Uploads {
    /// Waits until no other request uses the upload.
    pub(super) async fn lock(&self, id: &str) -> Result<OwnedMutexGuard<Upload>, ApiError> {
        let upload = self.0.lock().iter().find(|entry| entry.0 == id).map(|entry| entry.1.clone());
        Ok(upload.ok_or_else(not_found)?.lock_owned().await)
    }
}

fn not_found() -> ApiError {
    ApiError::new(StatusCode::NOT_FOUND, SqlState::UNDEFINED_OBJECT, "the upload does not exist")
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct UploadRequest {
    name: String,
}

pub(super) async fn create(
    request: Authenticated,
    JsonBody(body): JsonBody<UploadRequest>,
) -> Result<Json<Value>, ApiError> {
    let (id, mut all) = (random_token(), request.login.uploads.0.lock());
    if all.len() >= MAX_UPLOADS {
        all.pop_front();
    }
    let permit = request
        .api
        .uploads
        .clone()
        .try_acquire_owned()
        .map_err(|_| ApiError::too_many("this node has too many uploads"))?;
    let upload = Upload { name: body.name, input: None, _permit: permit };
    all.push_back((id.clone(), Arc::new(tokio::sync::Mutex::new(upload))));
    Ok(Json(json!({ "id": id })))
}

pub(super) async fn delete(request: Authenticated, Path(id): Path<String>) -> Result<StatusCode, ApiError> {
    let mut all = request.login.uploads.0.lock();
    let at = all.iter().position(|entry| entry.0 == id).ok_or_else(not_found)?;
    all.remove(at);
    Ok(StatusCode::NO_CONTENT)
}

pub(super) async fn store(
    request: Authenticated,
    Path(id): Path<String>,
    body: Body,
) -> Result<StatusCode, ApiError> {
    let mut upload = request.login.uploads.lock(&id).await?;
    upload.input = None;
    let dir = request.api.backend()?.shared.role.config.data_dir.clone();
    let is_member = request.api.backend()?.shared.role.config.cluster.is_some();
    // In a cluster, the rows may be meant for a table that only other regions may store.
    let key: Option<[u8; 32]> =
        (is_member || storage::vfs::encrypts_temporary_files()).then(encryption::random);
    let written = request.api.listener()?.elsewhere.spawn(write(body, dir, key.map(Ctr::new)));
    let file = written.await.map_err(ApiError::internal)??;
    let input = Input::new(upload.name.clone(), file).map_err(ApiError::internal)?;
    upload.input = Some(input.with_key(key).isolated(crate::decoder::command));
    Ok(StatusCode::NO_CONTENT)
}

async fn write(body: Body, dir: PathBuf, cipher: Option<Ctr>) -> Result<std::fs::File, ApiError> {
    check_size(HttpBody::size_hint(&body).lower())?;
    let mut file = tokio::fs::File::from_std(tempfile::tempfile_in(&dir).map_err(ApiError::internal)?);
    let (mut chunks, mut size, mut next_check) = (body.into_data_stream(), 0_u64, 0_u64);
    while let Some(chunk) = chunks.next().await {
        let chunk = chunk.map_err(ApiError::bad_request)?;
        let encrypted = cipher.as_ref().map(|cipher| cipher.applied(size, &chunk));
        size += chunk.len() as u64;
        check_size(size)?;
        if size >= next_check {
            next_check = size + SPACE_CHECK_BYTES;
            if storage::vfs::DiskSpace::at(&dir).map_err(ApiError::internal)?.free < MIN_FREE_BYTES {
                let message = "the node's disk has no room for the upload";
                return Err(ApiError::new(StatusCode::INSUFFICIENT_STORAGE, SqlState::DISK_FULL, message));
            }
        }
        file.write_all(encrypted.as_deref().unwrap_or(&chunk)).await.map_err(ApiError::internal)?;
    }
    file.flush().await.map_err(ApiError::internal)?;
    Ok(file.into_std().await)
}

fn check_size(bytes: u64) -> Result<(), ApiError> {
    if bytes > MAX_BYTES {
        let message = format!("the file exceeds the limit of {} GiB", MAX_BYTES >> 30);
        let error = ApiError::new(StatusCode::PAYLOAD_TOO_LARGE, SqlState::PROGRAM_LIMIT_EXCEEDED, message);
        return Err(error.with_hint("Compress it, or use the command phantomdb import."));
    }
    Ok(())
}
