//! The SQL sessions of a login. A response has one batch of events, and `next` fetches the following one.

use super::connection::{BackendKey, Connection, Query};
use super::event::{Event, Transaction};
use super::login::Authenticated;
use super::{ApiError, JsonBody, dry_run, random_token};
use axum::Json;
use axum::extract::Path;
use axum::http::StatusCode;
use axum::http::header::CONTENT_TYPE;
use axum::response::{IntoResponse, Response};
use parking_lot::Mutex;
use serde::Deserialize;
use serde_json::{Value, json};
use sql::SqlState;
use std::collections::HashMap;
use std::sync::Arc;
use std::time::{Duration, Instant};
use tokio::sync::OwnedMutexGuard;

/// Beyond this, a new session closes the login's least recently used idle one.
const MAX_SESSIONS: usize = 16;
/// A session with a statement or a transaction may hold locks, so it is closed after this time without a request.
const ABANDON_TIMEOUT: Duration = Duration::from_secs(60);
/// Browsers open six connections to a host. Requests that waited longer would keep a cancel request from being sent.
const BATCH_TIMEOUT: Duration = Duration::from_secs(2);
const MAX_BATCH_EVENTS: usize = 10_000;
/// A batch ends with the event that exceeds this.
const MAX_BATCH_BYTES: usize = 4 << 20;

struct Session {
    /// Locked during a request.
    connection: Arc<tokio::sync::Mutex<Connection>>,
    key: BackendKey,
    used: Instant,
}

impl Session {
    fn is_idle(&self) -> bool {
        self.connection.try_lock().is_ok_and(|connection| connection.transaction() == Some(Transaction::Idle))
    }
}

#[derive(Default)]
pub(super) struct Sessions(Mutex<HashMap<String, Session>>);

impl Sessions {
    fn insert(&self, connection: Connection) -> Result<String, ApiError> {
        let mut all = self.0.lock();
        if all.len() >= MAX_SESSIONS {
            let oldest =
                all.iter().filter(|(_, session)| session.is_idle()).min_by_key(|(_, session)| session.used);
            let (id, _) =
                oldest.ok_or_else(|| ApiError::too_many("all sessions of this login are in use"))?;
            let id = id.clone();
            all.remove(&id);
        }
        let (id, key) = (random_token(), connection.key);
        all.insert(
            id.clone(),
            Session { connection: Arc::new(connection.into()), key, used: Instant::now() },
        );
        Ok(id)
    }

    fn lock(&self, id: &str) -> Result<OwnedMutexGuard<Connection>, ApiError> {
        let mut all = self.0.lock();
        let session = all.get_mut(id).ok_or_else(not_found)?;
        session.used = Instant::now();
        session.connection.clone().try_lock_owned().map_err(|_| busy())
    }

    pub(super) fn expire(&self, now: Instant) {
        self.0.lock().retain(|_, session| now - session.used < ABANDON_TIMEOUT || session.is_idle());
    }
}

fn not_found() -> ApiError {
    ApiError::new(StatusCode::NOT_FOUND, SqlState::UNDEFINED_OBJECT, "the session does not exist")
        .with_hint("An abandoned session is closed, and its transaction is rolled back.")
}

fn busy() -> ApiError {
    ApiError::new(StatusCode::CONFLICT, SqlState::OBJECT_IN_USE, "the session is busy")
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct SessionRequest {
    database: Option<String>,
}

pub(super) async fn create(
    request: Authenticated,
    JsonBody(body): JsonBody<SessionRequest>,
) -> Result<Json<Value>, ApiError> {
    let connection = request.connect(body.database).await?;
    let pid = connection.key.pid;
    Ok(Json(json!({ "id": request.login.sessions.insert(connection)?, "pid": pid })))
}

pub(super) async fn delete(request: Authenticated, Path(id): Path<String>) -> Result<StatusCode, ApiError> {
    request.login.sessions.0.lock().remove(&id).map(|_| StatusCode::NO_CONTENT).ok_or_else(not_found)
}

pub(super) async fn run(
    request: Authenticated,
    Path(id): Path<String>,
    JsonBody(mut query): JsonBody<Query>,
) -> Result<Response, ApiError> {
    let mut connection = request.login.sessions.lock(&id)?;
    let transaction = connection.transaction().ok_or_else(busy)?;
    query.dry_run |= connection.is_dry_run;
    if query.dry_run {
        let check = move || dry_run::check(&query.sql, transaction).map(|()| query);
        let checked = request.api.listener()?.elsewhere.spawn_blocking(check);
        query = checked.await.map_err(ApiError::internal)??;
    }
    connection.start(&query)?;
    respond(request, id, connection).await
}

pub(super) async fn next(request: Authenticated, Path(id): Path<String>) -> Result<Response, ApiError> {
    let connection = request.login.sessions.lock(&id)?;
    respond(request, id, connection).await
}

pub(super) async fn cancel(request: Authenticated, Path(id): Path<String>) -> Result<StatusCode, ApiError> {
    let key = request.login.sessions.0.lock().get(&id).ok_or_else(not_found)?.key;
    key.cancel(&*request.api.listener()?, request.origin).await?;
    Ok(StatusCode::NO_CONTENT)
}

/// Encodes off the accept runtime, which must stay free for logins.
async fn respond(
    request: Authenticated,
    id: String,
    mut connection: OwnedMutexGuard<Connection>,
) -> Result<Response, ApiError> {
    let login = request.login;
    let batch = request.api.listener()?.elsewhere.spawn(async move {
        let batch = batch(&mut connection).await;
        if connection.transaction() == Some(Transaction::Closed) {
            login.sessions.0.lock().remove(&id);
        }
        batch
    });
    Ok(([(CONTENT_TYPE, "application/json")], batch.await.map_err(ApiError::internal)?).into_response())
}

/// `{"events": […], "pending": …}`.
async fn batch(connection: &mut Connection) -> Vec<u8> {
    let deadline = tokio::time::Instant::now() + BATCH_TIMEOUT;
    let (mut out, mut is_pending) = (br#"{"events":["#.to_vec(), true);
    for count in 0.. {
        // The `done` after a fatal error belongs to the same batch: the session is gone afterwards.
        let is_full = count >= MAX_BATCH_EVENTS || out.len() >= MAX_BATCH_BYTES;
        if !is_pending || (is_full && connection.transaction().is_none()) {
            break;
        }
        let Ok(event) = tokio::time::timeout_at(deadline, connection.next()).await else { break };
        if count > 0 {
            out.push(b',');
        }
        event.write_json(&mut out);
        is_pending = !matches!(event, Event::Done { .. });
    }
    out.extend_from_slice(format!(r#"],"pending":{is_pending}}}"#).as_bytes());
    out
}
