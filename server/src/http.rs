//! The HTTP endpoints for liveness, readiness and metrics. `port` manages the connections.

mod port;

use crate::metrics;
use crate::pgwire::Shared;
use crate::role::{Role, Serving};
use axum::Router;
use axum::extract::State;
use axum::http::StatusCode;
use axum::http::header::CONTENT_TYPE;
use axum::response::{IntoResponse, Response};
use axum::routing::get;
use std::sync::{Arc, OnceLock};

pub(crate) use port::Port;

const NOT_READY: &str = "not ready\n";

/// What the pages show, once the node has opened its directory and found its cluster.
pub(crate) type Status = OnceLock<Arc<Shared>>;

/// The pages.
pub(crate) fn router(status: Arc<Status>) -> Router {
    Router::new()
        .route("/health", get(async || "ok\n"))
        .route("/ready", get(ready))
        .route("/metrics", get(metrics))
        .with_state(status)
}

async fn ready(State(status): State<Arc<Status>>) -> (StatusCode, &'static str) {
    match status.get().map_or(Some(NOT_READY), |shared| why_not_ready(&shared.role)) {
        None => (StatusCode::OK, "ready\n"),
        Some(why) => (StatusCode::SERVICE_UNAVAILABLE, why),
    }
}

fn why_not_ready(role: &Role) -> Option<&'static str> {
    let (node, serving) = (&role.node.cluster, role.serving().borrow().clone());
    let takes_clients =
        matches!(serving, Serving::Here(_) | Serving::At(..)) && !role.is_closing() && !role.is_draining();
    // A leader with a full disk has found no better node, so clients must still reach it to read and to free space.
    if node.has_full_disk() && !matches!(serving, Serving::Here(_)) {
        Some("not ready: the disk is full\n")
    } else if takes_clients && !node.is_caught_up() {
        Some("not ready: catching up with the leader\n")
    } else {
        (!takes_clients || !node.is_settled()).then_some(NOT_READY)
    }
}

async fn metrics(State(status): State<Arc<Status>>) -> Response {
    let Some(shared) = status.get().cloned() else {
        return (StatusCode::SERVICE_UNAVAILABLE, "the node is starting\n").into_response();
    };
    match tokio::task::spawn_blocking(move || metrics::page(&shared)).await {
        Ok(text) => ([(CONTENT_TYPE, metrics::CONTENT_TYPE)], text).into_response(),
        Err(error) => (StatusCode::INTERNAL_SERVER_ERROR, error.to_string()).into_response(),
    }
}
