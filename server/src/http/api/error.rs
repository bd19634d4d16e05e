//! A failed request: an HTTP status, and the fields of a PostgreSQL error as its body.

use super::event::Diagnostic;
use axum::Json;
use axum::http::StatusCode;
use axum::response::{IntoResponse, Response};
use serde_json::json;
use sql::SqlState;

#[derive(Debug)]
pub(in crate::http) struct ApiError {
    pub(super) status: StatusCode,
    pub(super) fields: Diagnostic,
}

impl ApiError {
    pub(in crate::http) fn new(status: StatusCode, code: SqlState, message: impl Into<String>) -> ApiError {
        ApiError { status, fields: Diagnostic::new("ERROR", code, message.into()) }
    }

    pub(in crate::http) fn with_hint(mut self, hint: &str) -> ApiError {
        self.fields.0.insert("hint", hint.to_owned());
        self
    }

    pub(in crate::http) fn unavailable() -> ApiError {
        let message = "the node is starting or shutting down";
        ApiError::new(StatusCode::SERVICE_UNAVAILABLE, SqlState::CANNOT_CONNECT_NOW, message)
    }

    pub(super) fn bad_request(message: impl ToString) -> ApiError {
        ApiError::new(StatusCode::BAD_REQUEST, SqlState::PROTOCOL_VIOLATION, message.to_string())
    }

    pub(super) fn unauthorized(message: &str) -> ApiError {
        ApiError::new(StatusCode::UNAUTHORIZED, SqlState::INVALID_AUTHORIZATION_SPECIFICATION, message)
    }

    pub(super) fn too_many(message: &str) -> ApiError {
        ApiError::new(StatusCode::TOO_MANY_REQUESTS, SqlState::TOO_MANY_CONNECTIONS, message)
    }

    pub(super) fn internal(error: impl ToString) -> ApiError {
        ApiError::new(StatusCode::INTERNAL_SERVER_ERROR, SqlState::INTERNAL_ERROR, error.to_string())
    }

    /// The server has rejected a connection with this error.
    pub(super) fn rejected(fields: Diagnostic) -> ApiError {
        let status = match fields.class() {
            "28" => StatusCode::UNAUTHORIZED,
            "3D" | "42" | "55" => StatusCode::FORBIDDEN,
            _ => StatusCode::SERVICE_UNAVAILABLE,
        };
        ApiError { status, fields }
    }
}

impl IntoResponse for ApiError {
    fn into_response(self) -> Response {
        (self.status, Json(json!({ "error": self.fields }))).into_response()
    }
}
