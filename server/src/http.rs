//! The HTTP port: is the process alive, does it serve, what does it measure. `port`: its connections.

mod port;

use crate::metrics;
use axum::Router;
use axum::extract::State;
use axum::http::StatusCode;
use axum::http::header::CONTENT_TYPE;
use axum::response::{IntoResponse, Response};
use axum::routing::get;
use sql::node::Sagas;
use sql::shared::Sessions;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use txn::TxnDb;

pub(crate) use port::Port;

/// What the pages show.
pub struct Status {
    pub ready: AtomicBool,
    pub sessions: Arc<Sessions>,
    pub db: Arc<TxnDb>,
    pub cluster: Arc<cluster::Node>,
    pub sagas: Arc<Sagas>,
}

/// The pages.
pub fn router(status: Arc<Status>) -> Router {
    Router::new()
        .route("/health", get(async || "ok\n"))
        .route("/ready", get(ready))
        .route("/metrics", get(metrics))
        .with_state(status)
}

async fn ready(State(status): State<Arc<Status>>) -> (StatusCode, &'static str) {
    if status.ready.load(Ordering::Acquire) {
        (StatusCode::OK, "ready\n")
    } else {
        (StatusCode::SERVICE_UNAVAILABLE, "not ready\n")
    }
}

/// The form in which `metrics::page` writes.
const OPEN_METRICS: &str = "application/openmetrics-text; version=1.0.0; charset=utf-8";

async fn metrics(State(status): State<Arc<Status>>) -> Response {
    match metrics::page(&status) {
        Ok(text) => ([(CONTENT_TYPE, OPEN_METRICS)], text).into_response(),
        Err(error) => (StatusCode::INTERNAL_SERVER_ERROR, error.to_string()).into_response(),
    }
}
