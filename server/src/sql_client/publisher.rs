//! The connections of subscriptions to their publishers.

use super::parameters::Parameters;
use super::{conninfo, try_hosts};
use crate::cli::SqlServer;
use bytes::Bytes;
use futures::future::BoxFuture;
use postgres_protocol::message::backend::Message;
use sql::catalog::ConnectionString;
use sql::error::Fields;
use sql::node::{ConnectionMode, PasswordUse, PublisherConnection, PublisherConnector, TextRows};
use sql::{Result, SqlError, SqlState};
use std::pin::pin;
use std::task::{Context, Poll, ready};
use tokio::runtime::Handle;
use transfer::{Cause, Wire, row_values};

/// A message may take one in so many bytes of the node's memory. Its row is copied several times on the way to the store.
const MESSAGE_SHARE: usize = 8;
/// The defaults notice a publisher that has vanished within about a minute.
const DEFAULTS: [(&str, &str); 4] = [
    ("connect_timeout", "30"),
    ("keepalives_idle", "30"),
    ("keepalives_interval", "10"),
    ("keepalives_count", "3"),
];

pub(crate) struct Publishers {
    /// The sockets belong to this runtime, whichever thread uses them.
    runtime: Handle,
    max_message_bytes: usize,
}

impl Publishers {
    pub(crate) fn new(memory_bytes: usize) -> Publishers {
        Publishers { runtime: Handle::current(), max_message_bytes: memory_bytes / MESSAGE_SHARE }
    }
}

fn invalid(why: impl std::fmt::Display) -> SqlError {
    SqlError::new(SqlState::SYNTAX_ERROR, format!("invalid connection string syntax: {why}"))
}

/// The `PG…` variables are not read, because they may differ between the nodes.
fn parameters(text: &str, application: &str) -> Result<Parameters> {
    let server = SqlServer { url: Some(text.to_owned()), server_cert: None };
    let home = |name: &str| std::env::var(name).ok().filter(|_| name == "HOME");
    let mut parameters = Parameters::resolve(&server, application, &home).map_err(invalid)?;
    DEFAULTS.iter().for_each(|(keyword, value)| parameters.set_default(keyword, value));
    Ok(parameters)
}

impl PublisherConnector for Publishers {
    fn parse(&self, text: &str) -> Result<ConnectionString> {
        let mut keywords = conninfo::parse(text).map_err(invalid)?;
        // The rest of such a password would be shown as the host or the database.
        if text.contains("://") && text.matches('@').count() > 1 {
            return Err(invalid("write an at sign in a part of the URL as %40"));
        }
        let parameters = parameters(text, "")?;
        for host in parameters.hosts().map_err(invalid)? {
            parameters.config(&host).map_err(invalid)?;
        }
        let shown = match keywords.remove("password") {
            Some(_) => {
                conninfo::write(keywords.iter().map(|(keyword, value)| (keyword.as_str(), value.as_str())))
            }
            None => text.to_owned(),
        };
        Ok(ConnectionString { secret: text.to_owned(), shown })
    }

    fn connect(
        &self,
        to: &ConnectionString,
        application: &str,
        mode: ConnectionMode,
        password: PasswordUse,
    ) -> BoxFuture<'static, Result<Box<dyn PublisherConnection>>> {
        let parameters = parameters(&to.secret, application).and_then(|it| {
            // The password of a service or of a password file is the server's own.
            let has_own = to.has_password() && it.get("password").is_some();
            if has_own || password == PasswordUse::Optional {
                Ok(it)
            } else {
                Err(ConnectionString::lacks_password())
            }
        });
        let opened = self.runtime.spawn(open(parameters, mode, password));
        let max_message_bytes = self.max_message_bytes;
        Box::pin(async move {
            let mut wire = opened.await.map_err(|error| SqlError::internal(error.to_string()))??;
            wire.max_message_bytes = max_message_bytes;
            Ok(Box::new(Connection(wire)) as Box<dyn PublisherConnection>)
        })
    }
}

async fn open(parameters: Result<Parameters>, mode: ConnectionMode, password: PasswordUse) -> Result<Wire> {
    let mut parameters = parameters?;
    if mode == ConnectionMode::Replication {
        parameters.set_default("replication", "database");
    }
    let (session, _) = try_hosts(&parameters).await.map_err(|error| {
        let why = error.message.trim_start_matches("cannot connect: ");
        SqlError::new(SqlState::CONNECTION_FAILURE, format!("could not connect to the publisher: {why}"))
    })?;
    if password == PasswordUse::Required && !session.has_used_password {
        return Err(ConnectionString::lacks_password()
            .with_detail("Non-superuser cannot connect if the server does not request a password.")
            .with_hint("Target server's authentication method must be changed, or set password_required=false in the subscription parameters."));
    }
    Ok(session.wire)
}

fn failed(error: transfer::Error) -> SqlError {
    let (code, what) = match error.cause {
        Cause::Server => (SqlState::of_user(&error.code), "error from the publisher"),
        Cause::Connection => (Some(SqlState::CONNECTION_FAILURE), "lost the connection to the publisher"),
        Cause::Input | Cause::Canceled => (None, "invalid data from the publisher"),
    };
    let plain =
        SqlError::new(code.unwrap_or(SqlState::PROTOCOL_VIOLATION), format!("{what}: {}", error.message));
    Fields { detail: error.detail.clone(), hint: error.hint.clone(), ..plain.fields().clone() }.into()
}

fn unexpected(message: Message) -> SqlError {
    failed(match message {
        Message::ErrorResponse(body) => transfer::Error::from_fields(body.fields()),
        _ => transfer::Error::input("unexpected message"),
    })
}

/// It is of no use after an error.
struct Connection(Wire);

impl PublisherConnection for Connection {
    fn major_version(&self) -> u32 {
        let version = self.0.parameters.get("server_version");
        version.and_then(|text| text.split(|c: char| !c.is_ascii_digit()).next()?.parse().ok()).unwrap_or(0)
    }

    fn query<'a>(&'a mut self, text: &'a str) -> BoxFuture<'a, Result<TextRows>> {
        Box::pin(async move {
            self.0.queue_query(text.as_bytes()).map_err(failed)?;
            let (mut rows, mut bytes) = (TextRows::new(), 0);
            while bytes <= self.0.max_message_bytes {
                match self.0.receive().await.map_err(failed)? {
                    Message::DataRow(body) => {
                        let values = row_values(&body).map_err(failed)?;
                        bytes += body.buffer().len() + (values.len() + 1) * size_of::<String>();
                        rows.push(values.iter().map(|value| value.map(str::to_owned)).collect());
                    }
                    Message::ReadyForQuery(_) | Message::CopyOutResponse(_) => return Ok(rows),
                    Message::RowDescription(_)
                    | Message::CommandComplete(_)
                    | Message::NoticeResponse(_)
                    | Message::ParameterStatus(_) => {}
                    other => return Err(unexpected(other)),
                }
            }
            Err(failed(transfer::Error::input("the result is too large")))
        })
    }

    fn poll_data(&mut self, cx: &mut Context<'_>) -> Poll<Result<Option<Bytes>>> {
        loop {
            return Poll::Ready(match ready!(pin!(self.0.receive()).poll(cx)).map_err(failed)? {
                Message::CopyData(body) => Ok(Some(body.into_bytes())),
                Message::ReadyForQuery(_) => Ok(None),
                Message::CopyDone
                | Message::CommandComplete(_)
                | Message::NoticeResponse(_)
                | Message::ParameterStatus(_) => continue,
                other => Err(unexpected(other)),
            });
        }
    }

    fn send_data(&mut self, data: &[u8]) -> Result<()> {
        if self.0.output.is_empty() { self.0.queue(b'd', data).map_err(failed) } else { Ok(()) }
    }
}
