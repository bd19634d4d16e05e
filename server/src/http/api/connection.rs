//! A request's session, which speaks the wire protocol over a pipe.
//! Dropping a connection cancels its statement and rolls back its transaction.

use super::event::{Diagnostic, Event, Transaction};
use super::scram::{self, Exchange, Secret};
use super::{ApiError, dry_run};
use crate::pgwire::sign_on::OAUTHBEARER;
use crate::pgwire::{Listener, PREVIEW_PORTAL, md5};
use crate::proxy::tunnel::Origin;
use bytes::BytesMut;
use postgres_protocol::IsNull;
use postgres_protocol::message::backend::Message;
use postgres_protocol::message::frontend;
use serde::Deserialize;
use sql::SqlState;
use sql::types::Encoding;
use std::cmp::Ordering;
use std::io;
use std::sync::Arc;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio_postgres::fallible_iterator::FallibleIterator;
use transfer::Wire;

/// How soon a running statement notices that its connection was dropped.
const CONNECTION_CHECK_INTERVAL: &str = "250ms";

#[derive(Clone)]
pub(super) struct Credentials {
    pub(super) user: String,
    pub(super) database: String,
    pub(super) secret: Secret,
}

/// SQL to run. With `params`, `limit` or `dry_run` it is one statement in the extended protocol, otherwise a simple query.
#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct Query {
    pub(super) sql: String,
    pub(super) params: Option<Vec<Option<String>>>,
    /// The maximum number of rows; 0 is no limit.
    pub(super) limit: Option<u32>,
    /// The statement runs only in a transaction block, which cannot commit afterwards.
    #[serde(default)]
    pub(super) dry_run: bool,
}

/// Counts the rows of a query that runs in [`PREVIEW_PORTAL`].
struct Preview {
    limit: u64,
    rows: u64,
}

/// The contents of BackendKeyData.
#[derive(Clone, Copy, Default)]
pub(super) struct BackendKey {
    pub(super) pid: i32,
    secret: i32,
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Protocol {
    Simple,
    Extended,
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum State {
    Running(Protocol),
    Ready(Transaction),
}

pub(super) struct Connection {
    pub(super) wire: Wire,
    /// The server takes the pipe for open as long as this exists.
    pub(super) end: Arc<()>,
    state: State,
    /// This is set from the start of a query with a row limit until its portal is gone.
    preview: Option<Preview>,
    /// The open transaction has run a statement of a dry run.
    pub(super) is_dry_run: bool,
    /// The next command tag is that of `dry_run::SETUP`, which the client has not sent.
    awaits_setup: bool,
    pub(super) key: BackendKey,
}

fn cleartext(secret: &Secret) -> Result<&str, ApiError> {
    match secret {
        Secret::Password(password) => Ok(password),
        _ => Err(ApiError::unauthorized("a password is required")),
    }
}

impl Connection {
    /// Logs in. The returned secret opens further connections. It is the password only if an identity provider needs that.
    pub(super) async fn open(
        listener: &Listener,
        origin: Origin,
        credentials: &Credentials,
        application: &str,
    ) -> Result<(Connection, Secret), ApiError> {
        let parameters = [
            ("user", credentials.user.as_str()),
            ("database", &credentials.database),
            ("application_name", application),
            ("client_encoding", "UTF8"),
            ("client_connection_check_interval", CONNECTION_CHECK_INTERVAL),
        ];
        let (stream, end) = listener.connect(origin).into_parts();
        let mut wire = Wire::new(Box::new(stream));
        frontend::startup_message(parameters, &mut wire.output).map_err(ApiError::bad_request)?;
        let mut connection = Connection {
            wire,
            end,
            state: State::Ready(Transaction::Idle),
            preview: None,
            is_dry_run: false,
            awaits_setup: false,
            key: BackendKey::default(),
        };
        let secret = connection.authenticate(credentials).await?;
        Ok((connection, secret))
    }

    async fn authenticate(
        &mut self,
        Credentials { user, secret, .. }: &Credentials,
    ) -> Result<Secret, ApiError> {
        let mut proven = Secret::None;
        loop {
            match self.receive().await? {
                Message::AuthenticationCleartextPassword => {
                    frontend::password_message(cleartext(secret)?.as_bytes(), &mut self.wire.output)
                        .map_err(ApiError::bad_request)?;
                    proven = secret.clone();
                }
                Message::AuthenticationSasl(body) if body.mechanisms().next()? == Some(OAUTHBEARER) => {
                    let first = format!("n,,\x01auth=Bearer {}\x01\x01", cleartext(secret)?);
                    frontend::sasl_initial_response(OAUTHBEARER, first.as_bytes(), &mut self.wire.output)?;
                    proven = secret.clone();
                }
                // The token is rejected, and the error follows this acknowledgement.
                Message::AuthenticationSaslContinue(_) => {
                    frontend::sasl_response(b"\x01", &mut self.wire.output)?
                }
                Message::AuthenticationSasl(_) => proven = self.scram(secret.clone()).await?,
                Message::AuthenticationMd5Password(body) => proven = self.md5(secret, user, body.salt())?,
                Message::BackendKeyData(body) => {
                    self.key = BackendKey { pid: body.process_id(), secret: body.secret_key() }
                }
                Message::ErrorResponse(body) => {
                    return Err(ApiError::rejected(Diagnostic::parse(body.fields())?));
                }
                Message::ReadyForQuery(_) => return Ok(proven),
                _ => {}
            }
        }
    }

    fn md5(&mut self, secret: &Secret, user: &str, salt: md5::Salt) -> Result<Secret, ApiError> {
        let hash = match secret {
            Secret::Password(password) => md5::hash(password, user),
            Secret::Md5Hash(hash) => hash.clone(),
            Secret::ClientKey(_) | Secret::None => {
                return Err(ApiError::unauthorized("a password is required"));
            }
        };
        frontend::password_message(md5::response(&hash, salt).as_bytes(), &mut self.wire.output)?;
        Ok(Secret::Md5Hash(hash))
    }

    async fn scram(&mut self, secret: Secret) -> Result<Secret, ApiError> {
        let exchange = Exchange::new();
        frontend::sasl_initial_response(
            scram::MECHANISM,
            exchange.client_first().as_bytes(),
            &mut self.wire.output,
        )?;
        let server_first = match self.receive().await? {
            Message::AuthenticationSaslContinue(body) => String::from_utf8_lossy(body.data()).into_owned(),
            Message::ErrorResponse(body) => {
                return Err(ApiError::rejected(Diagnostic::parse(body.fields())?));
            }
            _ => return Err(ApiError::internal("unexpected message during SCRAM authentication")),
        };
        let proof = tokio::task::spawn_blocking(move || exchange.client_final(&secret, &server_first));
        let (message, proven) = proof.await.map_err(ApiError::internal)?.map_err(ApiError::unauthorized)?;
        frontend::sasl_response(message.as_bytes(), &mut self.wire.output)?;
        Ok(proven)
    }

    /// Returns `None` while a query runs.
    pub(super) fn transaction(&self) -> Option<Transaction> {
        match self.state {
            State::Running(_) => None,
            State::Ready(transaction) => Some(transaction),
        }
    }

    /// Queues a query, which [`Connection::next`] sends. No query may be running.
    pub(super) fn start(&mut self, query: &Query) -> Result<(), ApiError> {
        let mut messages = BytesMut::new();
        if self.preview.is_some() {
            frontend::close(b'P', PREVIEW_PORTAL, &mut messages)?;
        }
        self.awaits_setup = query.dry_run && self.state == State::Ready(Transaction::Open);
        if self.awaits_setup {
            parse_and_bind(dry_run::SETUP, &[], "", &mut messages)?;
            frontend::execute("", 0, &mut messages)?;
        }
        let preview =
            query.limit.filter(|limit| *limit > 0).map(|limit| Preview { limit: limit.into(), rows: 0 });
        let portal = if preview.is_some() { PREVIEW_PORTAL } else { "" };
        let protocol = encode(query, portal, &mut messages).map_err(ApiError::bad_request)?;
        self.preview = preview;
        self.is_dry_run |= query.dry_run;
        self.wire.output.unsplit(messages);
        self.state = State::Running(protocol);
        Ok(())
    }

    /// The next event of the running query, or `Done` if there is none. Cancel safe.
    pub(super) async fn next(&mut self) -> Event {
        let protocol = match self.state {
            State::Running(protocol) => protocol,
            State::Ready(transaction) => return Event::Done { transaction },
        };
        let event = self.read_event(protocol).await.unwrap_or_else(|error| Event::Error(fatal(&error)));
        match &event {
            Event::Done { transaction } => self.state = State::Ready(*transaction),
            Event::Error(error) if error.is_fatal() => self.state = State::Ready(Transaction::Closed),
            _ => {}
        }
        if self.state == State::Ready(Transaction::Idle) {
            (self.preview, self.is_dry_run) = (None, false);
        }
        event
    }

    async fn read_event(&mut self, protocol: Protocol) -> io::Result<Event> {
        loop {
            let message = self.receive().await?;
            if let (Message::DataRow(_), Some(preview)) = (&message, &mut self.preview) {
                preview.rows += 1;
                match preview.rows.cmp(&(preview.limit + 1)) {
                    Ordering::Less => {}
                    Ordering::Equal => return Ok(Event::Truncated),
                    Ordering::Greater => continue,
                }
            }
            match message {
                Message::CommandComplete(_) if self.awaits_setup => self.awaits_setup = false,
                Message::CopyInResponse(_) => {
                    frontend::copy_fail(
                        "the HTTP API does not support COPY FROM STDIN",
                        &mut self.wire.output,
                    )?;
                    // The server has ignored the first Sync, which arrived during COPY.
                    if protocol == Protocol::Extended {
                        frontend::sync(&mut self.wire.output);
                    }
                }
                Message::ParameterStatus(body)
                    if body.name()? == "client_encoding"
                        && Encoding::named(body.value()?).is_some_and(Encoding::converts) =>
                {
                    let message = "the HTTP API supports only the client encoding UTF8";
                    return Err(io::Error::new(io::ErrorKind::Unsupported, message));
                }
                message => {
                    if let Some(event) = Event::of(message)? {
                        return Ok(event);
                    }
                }
            }
        }
    }

    async fn receive(&mut self) -> io::Result<Message> {
        self.wire.receive_any().await.map_err(io::Error::other)
    }
}

impl BackendKey {
    /// Sends a cancel request, and waits until the server has handled it.
    pub(super) async fn cancel(self, listener: &Listener, origin: Origin) -> io::Result<()> {
        let (mut pipe, mut request) = (listener.connect(origin), BytesMut::new());
        frontend::cancel_request(self.pid, self.secret, &mut request);
        pipe.stream.write_all(&request).await?;
        pipe.stream.read_to_end(&mut vec![]).await.map(drop)
    }
}

fn parse_and_bind(text: &str, params: &[Option<String>], portal: &str, out: &mut BytesMut) -> io::Result<()> {
    let write = |value: &Option<String>, out: &mut BytesMut| {
        let Some(text) = value else { return Ok(IsNull::Yes) };
        out.extend_from_slice(text.as_bytes());
        Ok(IsNull::No)
    };
    frontend::parse("", text, [], out)?;
    frontend::bind(portal, "", [], params, write, [], out)
        .map_err(|_| io::Error::other("too many parameters"))
}

fn encode(query: &Query, portal: &str, out: &mut BytesMut) -> io::Result<Protocol> {
    if query.params.is_none() && query.limit.is_none() && !query.dry_run {
        return frontend::query(&query.sql, out).map(|()| Protocol::Simple);
    }
    parse_and_bind(&query.sql, query.params.as_deref().unwrap_or_default(), portal, out)?;
    frontend::describe(b'P', portal, out)?;
    let limit =
        i32::try_from(query.limit.unwrap_or(0)).map_err(|_| io::Error::other("limit is too large"))?;
    frontend::execute(portal, limit, out)?;
    frontend::sync(out);
    Ok(Protocol::Extended)
}

fn fatal(error: &io::Error) -> Diagnostic {
    let code = match error.kind() {
        io::ErrorKind::Unsupported => SqlState::FEATURE_NOT_SUPPORTED,
        _ => SqlState::CONNECTION_FAILURE,
    };
    Diagnostic::new("FATAL", code, error.to_string())
}

impl From<io::Error> for ApiError {
    fn from(error: io::Error) -> ApiError {
        ApiError::rejected(fatal(&error))
    }
}
