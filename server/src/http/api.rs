//! `/api/v1`, as `api/openapi.json` describes it.
//!
//! The API is a client of our own wire protocol (`connection`, `scram`) over a pipe that carries the HTTP client's address and TLS
//! state. Access rules, password pauses, limits, logging and the relay to the leader therefore apply as they do to psql.
//!
//! - `login`: a browser's login and its cookie. `session`: the SQL sessions of a login, read in batches.
//! - `dry_run`: transactions that cannot commit.
//! - `script`: `POST sql`, which needs no login and streams its result.
//! - `upload`: the files of a login, for `import`. `export`: a result as a file. A `worker` runs both.
//! - `event`: the server's messages as JSON. `error`: failed requests.
//! - `status`: the node's state and metric history, which need neither a login nor a leader.

mod connection;
mod dry_run;
mod error;
mod event;
mod export;
mod import;
mod login;
mod scram;
mod script;
mod session;
mod status;
mod upload;
mod worker;

use super::{Backend, Status};
use crate::pgwire::Listener;
use axum::body::Bytes;
use axum::extract::{DefaultBodyLimit, FromRequest, Request};
use axum::http::StatusCode;
use axum::http::header::CONTENT_TYPE;
use axum::routing::{delete, get, post, put};
use axum::{Json, Router};
use base64::Engine;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
pub(super) use error::ApiError;
use serde::de::DeserializeOwned;
use sql::SqlState;
use std::sync::Arc;
use std::time::{Duration, Instant};
use tokio::sync::Semaphore;

/// Body limits in bytes. The largest is for routes that authenticate their client before they read the body.
const MAX_BODY: usize = 8 << 10;
/// A token can stand in place of the password.
const MAX_LOGIN_BODY: usize = 64 << 10;
const MAX_SCRIPT_BODY: usize = 2 << 20;
const MAX_RUN_BODY: usize = 16 << 20;
const EXPIRY_INTERVAL: Duration = Duration::from_secs(5);

const OPENAPI: &str = include_str!("api/openapi.json");

pub(super) struct Api {
    status: Arc<Status>,
    logins: login::Logins,
    uploads: Arc<Semaphore>,
    workers: Arc<Semaphore>,
}

impl Api {
    pub(super) fn new(status: Arc<Status>) -> Api {
        let [uploads, workers] =
            [upload::MAX_NODE_UPLOADS, worker::MAX_WORKERS].map(Semaphore::new).map(Arc::new);
        Api { status, logins: login::Logins::default(), uploads, workers }
    }

    /// Never ends.
    pub(super) async fn expire_logins(&self) {
        loop {
            tokio::time::sleep(EXPIRY_INTERVAL).await;
            self.logins.expire(Instant::now());
        }
    }

    fn backend(&self) -> Result<&Backend, ApiError> {
        self.status.get().ok_or_else(ApiError::unavailable)
    }

    fn listener(&self) -> Result<Arc<Listener>, ApiError> {
        let listener = self.backend()?.listener.upgrade();
        listener.filter(|listener| !listener.shared.role.is_closing()).ok_or_else(ApiError::unavailable)
    }
}

pub(super) fn router(api: Arc<Api>) -> Router {
    Router::new()
        .route(
            "/api/v1/login",
            post(login::create).delete(login::delete).layer(DefaultBodyLimit::max(MAX_LOGIN_BODY)),
        )
        .route("/api/v1/sessions", post(session::create))
        .route("/api/v1/sessions/{id}", delete(session::delete))
        .route("/api/v1/sessions/{id}/run", post(session::run).layer(DefaultBodyLimit::max(MAX_RUN_BODY)))
        .route("/api/v1/sessions/{id}/next", post(session::next))
        .route("/api/v1/sessions/{id}/cancel", post(session::cancel))
        .route("/api/v1/sql", post(script::run).layer(DefaultBodyLimit::max(MAX_SCRIPT_BODY)))
        .route("/api/v1/uploads", post(upload::create))
        .route("/api/v1/uploads/{id}", put(upload::store).delete(upload::delete))
        .route(
            "/api/v1/uploads/{id}/preview",
            post(import::preview).layer(DefaultBodyLimit::max(MAX_SCRIPT_BODY)),
        )
        .route("/api/v1/uploads/{id}/import", post(import::run).layer(DefaultBodyLimit::max(MAX_SCRIPT_BODY)))
        .route("/api/v1/export", post(export::run).layer(DefaultBodyLimit::max(MAX_RUN_BODY)))
        .route("/api/v1/status", get(status::status))
        .route("/api/v1/history", get(status::history))
        .route("/api/v1/openapi.json", get(async || ([(CONTENT_TYPE, "application/json")], OPENAPI)))
        .layer(DefaultBodyLimit::max(MAX_BODY))
        .with_state(api)
}

/// 192 random bits, safe in a URL, a cookie and a header.
pub(super) fn random_token() -> String {
    URL_SAFE_NO_PAD.encode(rand::random::<[u8; 24]>())
}

/// Like [`Json`], but fails with an [`ApiError`]. The guard has checked the content type.
struct JsonBody<T>(T);

impl<T: DeserializeOwned, S: Send + Sync> FromRequest<S> for JsonBody<T> {
    type Rejection = ApiError;

    async fn from_request(request: Request, state: &S) -> Result<Self, ApiError> {
        let rejected = |status, message: String| ApiError::new(status, SqlState::PROTOCOL_VIOLATION, message);
        let body = Bytes::from_request(request, state).await;
        let body = body.map_err(|error| rejected(error.status(), error.body_text()))?;
        // serde would take an array for a struct's fields in their order.
        if body.trim_ascii_start().starts_with(b"[") {
            return Err(rejected(StatusCode::UNPROCESSABLE_ENTITY, "the body must be a JSON object".into()));
        }
        let Json(body) =
            Json::from_bytes(&body).map_err(|error| rejected(error.status(), error.body_text()))?;
        Ok(JsonBody(body))
    }
}
