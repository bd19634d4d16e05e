//! The console's files: `index.html`, `licenses.txt`, and `assets/NAME` with a hash in each name. A file that is stored as
//! `PATH.gz` is sent with that encoding.

use axum::Router;
use axum::extract::{Path, State};
use axum::http::header::{CACHE_CONTROL, CONTENT_ENCODING, CONTENT_SECURITY_POLICY, CONTENT_TYPE};
use axum::http::{HeaderValue, StatusCode};
use axum::response::{Html, IntoResponse, Response};
use axum::routing::get;
use bytes::Bytes;
use std::path::PathBuf;
use std::sync::OnceLock;

/// Stands in `index.html` for the nonce that lets the editor add its style sheet.
const NONCE_PLACEHOLDER: &str = "CSP_NONCE";
const POLICY: &str = "default-src 'none'; script-src 'self'; connect-src 'self'; font-src 'self'; img-src 'self' data:; \
    style-src 'self' 'nonce-CSP_NONCE'; style-src-attr 'unsafe-inline'; base-uri 'none'; form-action 'self'; \
    frame-ancestors 'none'; require-trusted-types-for 'script'; trusted-types svelte-trusted-html parse-worker";

static EMBEDDED: OnceLock<&[(&str, &[u8])]> = OnceLock::new();

/// Hands over the console's files, by path. The program calls this once, before it starts a server.
pub fn embed_console(files: &'static [(&'static str, &'static [u8])]) {
    EMBEDDED.get_or_init(|| files);
}

/// `--console-dir`, or the embedded files.
#[derive(Clone)]
struct Files(Option<PathBuf>);

pub(super) fn router(dir: Option<PathBuf>) -> Router {
    Router::new()
        .route("/", get(index))
        .route("/licenses.txt", get(async |State(files): State<Files>| files.response("licenses.txt").await))
        .route("/assets/{name}", get(asset))
        .with_state(Files(dir))
}

async fn index(State(files): State<Files>) -> Result<Response, StatusCode> {
    let page = files.read("index.html").await.ok_or(StatusCode::NOT_FOUND)?;
    let nonce = super::api::random_token();
    let page = String::from_utf8_lossy(&page).replace(NONCE_PLACEHOLDER, &nonce);
    Ok(([(CONTENT_SECURITY_POLICY, POLICY.replace(NONCE_PLACEHOLDER, &nonce))], Html(page)).into_response())
}

async fn asset(State(files): State<Files>, Path(name): Path<String>) -> Result<Response, StatusCode> {
    if name.starts_with('.')
        || !name.bytes().all(|byte| byte.is_ascii_alphanumeric() || b".-_".contains(&byte))
    {
        return Err(StatusCode::NOT_FOUND);
    }
    let response = files.response(&format!("assets/{name}")).await?;
    Ok(([(CACHE_CONTROL, "max-age=31536000, immutable")], response).into_response())
}

impl Files {
    async fn read(&self, path: &str) -> Option<Bytes> {
        match &self.0 {
            Some(dir) => tokio::fs::read(dir.join(path)).await.ok().map(Bytes::from),
            None => {
                EMBEDDED.get()?.iter().find(|(name, _)| *name == path).map(|(_, bytes)| Bytes::from(*bytes))
            }
        }
    }

    async fn response(&self, path: &str) -> Result<Response, StatusCode> {
        let content_type = [(CONTENT_TYPE, HeaderValue::from_static(media_type(path)))];
        if let Some(bytes) = self.read(&format!("{path}.gz")).await {
            return Ok((content_type, [(CONTENT_ENCODING, "gzip")], bytes).into_response());
        }
        Ok((content_type, self.read(path).await.ok_or(StatusCode::NOT_FOUND)?).into_response())
    }
}

fn media_type(path: &str) -> &'static str {
    match path.rsplit('.').next() {
        Some("js") => "text/javascript; charset=utf-8",
        Some("css") => "text/css; charset=utf-8",
        Some("txt") => "text/plain; charset=utf-8",
        Some("svg") => "image/svg+xml",
        Some("woff2") => "font/woff2",
        _ => "application/octet-stream",
    }
}
