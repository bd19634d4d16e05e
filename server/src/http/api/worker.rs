//! Runs the blocking calls of the crate `transfer` for a request. Hanging up interrupts them.

use super::ApiError;
use super::login::Authenticated;
use axum::body::Body;
use axum::http::StatusCode;
use futures::{StreamExt, stream};
use sql::SqlState;
use std::io;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering::Relaxed};
use std::time::Duration;
use tokio::runtime::Handle;
use tokio::sync::mpsc::{self, Receiver, Sender};
use tokio::task::JoinHandle;
use transfer::{Cause, Connection};

/// A node runs this many previews, imports and exports at once. Their memory is not that of any statement.
pub(super) const MAX_WORKERS: usize = 4;
const QUEUE_TIMEOUT: Duration = Duration::from_secs(10);
/// A client that reads nothing for this long loses its worker, so that paused downloads cannot hold them all.
const STALL_TIMEOUT: Duration = Duration::from_secs(60);

/// The work sends the chunks of its response here.
pub(super) type Chunks = Sender<Vec<u8>>;

struct Worker {
    chunks: Receiver<Vec<u8>>,
    task: JoinHandle<transfer::Result<()>>,
    interrupt: Arc<AtomicBool>,
}

impl Drop for Worker {
    fn drop(&mut self) {
        self.interrupt.store(true, Relaxed);
    }
}

impl Worker {
    async fn next(mut self) -> Result<Option<(Vec<u8>, Worker)>, ApiError> {
        if let Some(chunk) = self.chunks.recv().await {
            return Ok(Some((chunk, self)));
        }
        (&mut self.task).await.map_err(ApiError::internal)??;
        Ok(None)
    }
}

/// Does the work in a new session. An error before its first chunk is the response, and a later one aborts the body.
pub(super) async fn run(
    request: Authenticated,
    database: Option<String>,
    work: impl FnOnce(Connection, Chunks) -> transfer::Result<()> + Send + 'static,
) -> Result<Body, ApiError> {
    let Ok(Ok(permit)) =
        tokio::time::timeout(QUEUE_TIMEOUT, request.api.workers.clone().acquire_owned()).await
    else {
        return Err(ApiError::too_many("this node runs too many imports and exports"));
    };
    let runtime = request.api.listener()?.elsewhere.clone();
    let (session, handle) = (request.connect(database).await?, runtime.clone());
    let key = session.key;
    let cancel = move || {
        if let Ok(listener) = request.api.listener() {
            let _ = handle.block_on(key.cancel(&listener, request.origin.clone()));
        }
    };
    let (wire, end) = (session.wire, session.end);
    let connection = Connection::new(wire, runtime.clone(), Box::new(cancel));
    let (interrupt, (sender, chunks)) = (connection.interrupt.clone(), mpsc::channel(1));
    let task = runtime.spawn_blocking(move || {
        let _held = (permit, end);
        work(connection, sender)
    });
    let worker = Worker { chunks, task, interrupt };
    let Some((first, worker)) = worker.next().await? else { return Ok(Body::empty()) };
    let rest = stream::try_unfold(worker, Worker::next)
        .map(|chunk| chunk.map_err(|_| io::Error::other("the transfer failed")));
    Ok(Body::from_stream(stream::iter([Ok(first)]).chain(rest)))
}

pub(super) fn send(chunks: &Chunks, chunk: Vec<u8>) -> transfer::Result<()> {
    Handle::current()
        .block_on(chunks.send_timeout(chunk, STALL_TIMEOUT))
        .map_err(|_| transfer::Error::canceled())
}

impl From<transfer::Error> for ApiError {
    fn from(error: transfer::Error) -> ApiError {
        let (status, code) = match error.cause {
            Cause::Input => (StatusCode::UNPROCESSABLE_ENTITY, SqlState::BAD_COPY_FILE_FORMAT),
            Cause::Server | Cause::Canceled => (StatusCode::BAD_REQUEST, SqlState::QUERY_CANCELED),
            Cause::Connection => (StatusCode::SERVICE_UNAVAILABLE, SqlState::CONNECTION_FAILURE),
        };
        let hint = error
            .hint
            .as_deref()
            .map(|hint| if error.option.is_some() { without_flags(hint) } else { hint.to_owned() });
        let fields = [
            ("code", Some(error.code.clone()).filter(|code| !code.is_empty())),
            ("detail", error.detail.clone()),
            ("hint", hint),
            ("line", error.line.map(|line| line.to_string())),
            ("column", error.column.clone()),
            ("value", error.value.clone()),
            ("option", error.option.map(str::to_owned)),
        ];
        let mut response = ApiError::new(status, code, error.message.clone());
        response.fields.0.extend(fields.into_iter().filter_map(|(name, text)| Some((name, text?))));
        response
    }
}

/// Turns `--date-order` into `"date order"`.
fn without_flags(hint: &str) -> String {
    let words = hint.split(' ').map(|word| {
        let Some(flag) = word.strip_prefix("--") else { return word.to_owned() };
        let name = flag.trim_end_matches([',', '.']);
        format!("\"{}\"{}", name.replace('-', " "), &flag[name.len()..])
    });
    Vec::from_iter(words).join(" ")
}
