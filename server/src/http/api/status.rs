//! The node's state and its metric history. Like `/metrics`, they need neither a login nor a leader.

use super::{Api, ApiError};
use crate::history::metrics::{Chart, RETENTION};
use crate::http::why_not_ready;
use axum::Json;
use axum::extract::State;
use axum::http::Uri;
use serde_json::{Value, json};
use std::sync::Arc;

const DEFAULT_SECONDS: u64 = 3600;

pub(super) async fn status(State(api): State<Arc<Api>>) -> Result<Json<Value>, ApiError> {
    let role = &api.backend()?.shared.role;
    let node = &role.node.cluster;
    Ok(Json(json!({
        "node": node.id().0,
        "leader": node.leader_id().map(|leader| leader.0),
        "ready": why_not_ready(role).is_none(),
        "runs_sessions": role.services().is_some(),
    })))
}

pub(super) async fn history(State(api): State<Arc<Api>>, uri: Uri) -> Result<Json<Chart>, ApiError> {
    let seconds = match uri.query() {
        None => Some(DEFAULT_SECONDS),
        Some(query) => query.strip_prefix("seconds=").and_then(|seconds| seconds.parse().ok()),
    };
    let seconds = seconds.filter(|seconds| (1..=RETENTION).contains(seconds)).ok_or_else(|| {
        ApiError::bad_request(format!("the only parameter is seconds, from 1 to {RETENTION}"))
    })?;
    let backend = api.backend()?;
    let (history, now) = (
        backend.shared.role.node.history.metrics.clone(),
        backend.shared.role.node.cluster.cluster_clock().time_millis().unsigned_abs() / 1000,
    );
    let chart = tokio::task::spawn_blocking(move || history.chart(now, seconds));
    chart.await.map_err(ApiError::internal)?.map(Json).map_err(ApiError::internal)
}
