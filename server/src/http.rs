//! The HTTP port: liveness, readiness and metrics, the console's files (`assets`) and its `api`.
//!
//! `port` manages the connections and their TLS. `guard` decides who reaches the console and the API.

mod api;
mod assets;
mod guard;
mod port;

use crate::checks::Demand;
use crate::config::{ConsoleConfig, ConsoleMode};
use crate::metrics;
use crate::pgwire::{Listener, Shared};
use crate::role::{Role, Serving};
use axum::extract::State;
use axum::http::StatusCode;
use axum::http::header::CONTENT_TYPE;
use axum::response::{IntoResponse, Response};
use axum::routing::get;
use axum::{Router, middleware};
use port::{Client, Port};
use std::sync::{Arc, OnceLock, Weak};
use tokio::net::TcpListener;

pub use assets::embed_console;

const NOT_READY: &str = "not ready\n";

/// Set once the node has opened its directory and found its cluster.
pub(crate) type Status = OnceLock<Backend>;

/// What the routes use.
pub(crate) struct Backend {
    pub(crate) shared: Arc<Shared>,
    /// Weak, because the listener owns the threads that serve HTTP.
    pub(crate) listener: Weak<Listener>,
}

/// Serves the port until dropped.
pub(crate) async fn serve(port: TcpListener, status: Arc<Status>, console: ConsoleConfig) {
    let api = Arc::new(api::Api::new(status.clone()));
    let mut router = Router::new()
        .route("/health", get(async || "ok\n"))
        .route("/ready", get(ready))
        .route("/metrics", get(metrics))
        .with_state(status.clone());
    if console.mode != ConsoleMode::Off {
        let routes = assets::router(console.dir.clone()).merge(api::router(api.clone()));
        let state = (Arc::new(console), status.clone());
        router = router.merge(routes.route_layer(middleware::from_fn_with_state(state, guard::check)));
    }
    let service = router.into_make_service_with_connect_info::<Client>();
    tokio::select! {
        Err(error) = axum::serve(Port::new(port, status), service).into_future() => {
            tracing::error!(%error, "the HTTP port failed");
        }
        () = api.expire_logins() => {}
    }
}

async fn ready(State(status): State<Arc<Status>>) -> (StatusCode, String) {
    let role = status.get().map(|backend| &backend.shared.role);
    if let Some(progress) = role.and_then(|role| role.restore_progress()) {
        return (
            StatusCode::SERVICE_UNAVAILABLE,
            format!("not ready: the cluster is being restored; {progress}\n"),
        );
    }
    match role.map_or(Some(NOT_READY), |role| why_not_ready(role)) {
        None => (StatusCode::OK, "ready\n".to_owned()),
        Some(why) => (StatusCode::SERVICE_UNAVAILABLE, why.to_owned()),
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
    } else if takes_clients && node.awaits_replicas() {
        Some("not ready: replicas of placed ranges are catching up\n")
    } else {
        (!takes_clients || !node.is_settled()).then_some(NOT_READY)
    }
}

async fn metrics(State(status): State<Arc<Status>>) -> Response {
    let Some(shared) = status.get().map(|backend| backend.shared.clone()) else {
        return (StatusCode::SERVICE_UNAVAILABLE, "the node is starting\n").into_response();
    };
    let checks = shared.role.checker.run(Demand::SCRAPE).await;
    match tokio::task::spawn_blocking(move || metrics::page(&shared, &checks)).await {
        Ok(text) => ([(CONTENT_TYPE, metrics::CONTENT_TYPE)], text).into_response(),
        Err(error) => (StatusCode::INTERNAL_SERVER_ERROR, error.to_string()).into_response(),
    }
}
