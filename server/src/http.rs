//! The HTTP port: is the process alive, does it serve, what does it measure. `port`: its connections.

mod port;

use crate::metrics;
use crate::pgwire::Shared;
use crate::role::Serving;
use axum::Router;
use axum::extract::State;
use axum::http::StatusCode;
use axum::http::header::CONTENT_TYPE;
use axum::response::{IntoResponse, Response};
use axum::routing::get;
use std::sync::{Arc, OnceLock};

pub(crate) use port::Port;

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
    let takes_clients = |shared: &Arc<Shared>| {
        let (role, serving) = (&shared.role, shared.role.serving());
        let is_served = matches!(*serving.borrow(), Serving::Here(_) | Serving::At(..));
        is_served && !role.is_closing() && !role.is_draining() && role.node.cluster.is_settled()
    };
    // A node that is alone is the only place to read from, and to make room.
    let is_full = |node: &cluster::Node| node.has_network() && node.has_full_disk();
    match status.get() {
        Some(shared) if is_full(&shared.role.node.cluster) => {
            (StatusCode::SERVICE_UNAVAILABLE, "not ready: the disk is full\n")
        }
        Some(shared) if takes_clients(shared) => (StatusCode::OK, "ready\n"),
        _ => (StatusCode::SERVICE_UNAVAILABLE, "not ready\n"),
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
