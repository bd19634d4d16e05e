//! Other systems, as steps of sagas reach them: HTTP/1.1 to the addresses of `saga-urls`, with connections that are kept.

use crate::config::Url;
use futures::FutureExt;
use futures::future::BoxFuture;
use http_body_util::{BodyExt, Full, Limited};
use hyper::body::{Bytes, Incoming};
use hyper::client::conn::http1::{SendRequest, handshake};
use hyper::header::{CONTENT_TYPE, HOST};
use hyper_util::rt::TokioIo;
use parking_lot::Mutex;
use sql::saga::call::{CallError, Caller, Request, Response};
use std::collections::{BTreeMap, HashMap};
use std::sync::Arc;
use tokio::net::TcpStream;

/// Bytes of an answer; a longer one counts as unheard.
const LONGEST_ANSWER: usize = 1 << 20;
/// Connections that wait for the next request, of each system.
const MOST_RESTING: usize = 64;

type Connection = SendRequest<Full<Bytes>>;

pub(crate) struct HttpCaller(Arc<Systems>);

struct Systems {
    urls: BTreeMap<String, Url>,
    /// By address.
    resting: Mutex<HashMap<String, Vec<Connection>>>,
}

impl HttpCaller {
    pub(crate) fn new(urls: &BTreeMap<String, Url>) -> HttpCaller {
        HttpCaller(Arc::new(Systems { urls: urls.clone(), resting: Mutex::default() }))
    }
}

impl Caller for HttpCaller {
    fn post(&self, request: Request) -> BoxFuture<'static, Result<Response, CallError>> {
        let systems = self.0.clone();
        async move { systems.post(&request).await }.boxed()
    }
}

impl Systems {
    async fn post(&self, request: &Request) -> Result<Response, CallError> {
        let url = self.urls.get(&request.target).ok_or_else(|| {
            let message = format!("the target \"{}\" is not among the server's saga-urls", request.target);
            CallError::Refused(message)
        })?;
        let message = self.message(url, request)?;
        let mut connection = self.connection(url).await?;
        let answered = connection.send_request(message).await;
        let (parts, body) = answered.map_err(|error| unheard(&error))?.into_parts();
        let body = read(body).await?;
        self.keep(url, connection);
        Ok(Response { status: parts.status.as_u16(), body })
    }

    fn message(&self, url: &Url, request: &Request) -> Result<hyper::Request<Full<Bytes>>, CallError> {
        if has_parent_segment(&request.path) {
            let message = format!("the path \"{}\" must not contain a \"..\" segment", request.path);
            return Err(CallError::Refused(message));
        }
        let slash = if request.path.starts_with('/') { "" } else { "/" };
        let body = request.body.clone().unwrap_or_default();
        hyper::Request::post(format!("{}{slash}{}", url.path, request.path))
            .header(HOST, &url.authority)
            .header(CONTENT_TYPE, "application/json")
            .header("Idempotency-Key", &request.key)
            .body(Full::new(Bytes::from(body)))
            .map_err(|error| CallError::Refused(format!("the path \"{}\": {error}", request.path)))
    }

    /// One that is open, or a new one.
    async fn connection(&self, url: &Url) -> Result<Connection, CallError> {
        loop {
            let resting = self.resting.lock().get_mut(&url.authority).and_then(Vec::pop);
            let Some(mut resting) = resting else { break };
            if resting.ready().await.is_ok() {
                return Ok(resting);
            }
        }
        let not_sent = |error: String| CallError::NotSent(format!("{}: {error}", url.authority));
        let socket = TcpStream::connect(&url.authority).await.map_err(|error| not_sent(error.to_string()))?;
        // A request is one small packet.
        socket.set_nodelay(true).map_err(|error| not_sent(error.to_string()))?;
        let opened = handshake(TokioIo::new(socket)).await;
        let (connection, driver) = opened.map_err(|error| not_sent(error.to_string()))?;
        tokio::spawn(async move {
            if let Err(error) = driver.await {
                tracing::debug!(%error, "a connection of sagas ended");
            }
        });
        Ok(connection)
    }

    fn keep(&self, url: &Url, connection: Connection) {
        let mut all = self.resting.lock();
        let resting = all.entry(url.authority.clone()).or_default();
        if resting.len() < MOST_RESTING && !connection.is_closed() {
            resting.push(connection);
        }
    }
}

/// Whether a server or proxy could read a segment of the path as `..`. Some decode escapes more than once, take a
/// backslash for a slash, trim blanks, or cut a segment at `;`.
fn has_parent_segment(path: &str) -> bool {
    let decoded = fully_decoded(path.split_once('?').map_or(path, |(path, _)| path));
    decoded.split(|byte| b"/\\;?#\0".contains(byte)).any(|segment| segment.trim_ascii() == b"..")
}

/// Decodes percent escapes, including those that decoding produces, in one pass.
fn fully_decoded(path: &str) -> Vec<u8> {
    let digit = |byte: u8| char::from(byte).to_digit(16);
    let mut decoded = Vec::with_capacity(path.len());
    for byte in path.bytes() {
        decoded.push(byte);
        while let [.., b'%', high, low] = decoded[..]
            && let Some((high, low)) = digit(high).zip(digit(low))
        {
            decoded.truncate(decoded.len() - 3);
            decoded.push((high * 16 + low) as u8);
        }
    }
    decoded
}

async fn read(body: Incoming) -> Result<String, CallError> {
    let body = Limited::new(body, LONGEST_ANSWER).collect().await;
    let body = body.map_err(|error| CallError::Unheard(format!("the answer broke off: {error}")))?;
    Ok(String::from_utf8_lossy(&body.to_bytes()).into_owned())
}

/// A request that hyper had not begun to send did not go out.
fn unheard(error: &hyper::Error) -> CallError {
    if error.is_canceled() {
        CallError::NotSent("the connection was closed before the request".to_owned())
    } else {
        CallError::Unheard(format!("no answer: {error}"))
    }
}
