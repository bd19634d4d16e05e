//! Password authentication (SCRAM-SHA-256 against the role's stored verifier, or MD5 against its hash), and the rejection of clients.

use super::connection_log::Trace;
use super::input::Input;
use super::kind;
use super::listener::Shared;
use super::scram::{Binding, Exchange, Failure, Verifier};
use super::socket::Socket;
use super::startup::Startup;
use super::{encode, md5};
use crate::access::{Method, TooManyWaiters};
use crate::proxy::client_connection::ClientConnection;
use crate::role::Services;
use pgwire::messages::Message;
use pgwire::messages::startup::{Authentication as Request, SASLInitialResponse};
use sql::catalog::is_md5_hash;
use sql::session::run::Login;
use sql::settings::ErrorLevel;
use sql::types::Encoding;
use sql::{Oid, SqlError, SqlState};
use std::io;
use tokio::io::AsyncWriteExt;

const PLAIN: &str = "SCRAM-SHA-256";
const PLUS: &str = "SCRAM-SHA-256-PLUS";

/// Why a client is rejected.
pub(crate) struct Rejection {
    pub(super) error: SqlError,
    /// Only logged: an unauthenticated client must not learn which roles exist.
    pub(super) reason: Option<String>,
    /// For the log too: the line of the rule that it has failed.
    pub(super) rule: Option<i32>,
}

impl Rejection {
    pub(super) fn because(error: SqlError, reason: impl Into<String>) -> Rejection {
        Rejection { error, reason: Some(reason.into()), rule: None }
    }
}

impl From<SqlError> for Rejection {
    fn from(error: SqlError) -> Rejection {
        Rejection { error, reason: None, rule: None }
    }
}

/// Asks the client for the password of its role.
pub(super) async fn password(
    client_conn: &mut ClientConnection,
    shared: &Shared,
    startup: &Startup,
    (login, method): (&Login, Method),
    services: &Services,
) -> io::Result<Result<(), Rejection>> {
    let outcome = match login.verifier().filter(|stored| method == Method::Md5 && is_md5_hash(stored)) {
        Some(hash) => md5_challenge(client_conn, shared, startup, hash).await?,
        None => {
            scram(client_conn, shared, startup, super::mock::verifier(services, &startup.user, login)).await?
        }
    };
    Ok(outcome.map_err(|error| {
        let reason = (error.code() == SqlState::INVALID_PASSWORD).then(|| why_not(login, method).to_owned());
        Rejection { error, reason, rule: None }
    }))
}

fn why_not(login: &Login, method: Method) -> &'static str {
    match login.verifier() {
        Some(stored) if method != Method::Md5 && is_md5_hash(stored) => {
            "the role has an MD5 hash, which needs a rule with the method md5"
        }
        Some(_) => "wrong password",
        None if login.role == Oid::NONE => "the role does not exist",
        None => "the role has no password, or an expired one",
    }
}

pub(super) fn wrong_password(user: &str) -> SqlError {
    SqlError::new(SqlState::INVALID_PASSWORD, format!("password authentication failed for user \"{user}\""))
}

pub(super) fn malformed(message: &str) -> SqlError {
    SqlError::new(SqlState::PROTOCOL_VIOLATION, message)
}

async fn md5_challenge(
    ClientConnection { socket, input, out, handshake, .. }: &mut ClientConnection,
    shared: &Shared,
    startup: &Startup,
    hash: &str,
) -> io::Result<Result<(), SqlError>> {
    let salt: md5::Salt = rand::random();
    encode::authentication(out, &Request::MD5Password(salt.to_vec()));
    flush(socket, out).await?;
    let response = password_message(socket, input).await??.ok_or_else(gone)?;
    let (source, check) = (handshake.origin.source(), || md5::is_right(&response, hash, salt));
    Ok(match shared.pauses.throttle(&source, &startup.user, check, |is_right| !is_right).await {
        Ok(true) => Ok(()),
        Ok(false) => Err(wrong_password(&startup.user)),
        Err(TooManyWaiters) => Err(crowded()),
    })
}

/// The exchange of RFC 5802 in the messages of the wire protocol.
async fn scram(
    ClientConnection { socket, input, out, handshake, .. }: &mut ClientConnection,
    shared: &Shared,
    startup: &Startup,
    verifier: Verifier,
) -> io::Result<Result<(), SqlError>> {
    let binding = handshake.origin.certificate_hash.clone().map_or(Binding::None, Binding::Certificate);
    let plus = (binding != Binding::None).then_some(PLUS);
    let mechanisms = plus.into_iter().chain([PLAIN]).map(str::to_owned).collect();
    encode::authentication(out, &Request::SASL(mechanisms));
    flush(socket, out).await?;

    let first = password_message(socket, input).await??.ok_or_else(gone)?;
    let Some((mechanism, client_first)) = sasl_initial(&first) else {
        return Ok(Err(malformed("invalid SASL message")));
    };
    let plus = mechanism == PLUS;
    if !plus && mechanism != PLAIN {
        return Ok(Err(malformed("client selected an invalid SASL authentication mechanism")));
    }
    let exchange = match Exchange::begin(verifier, &client_first, plus, &binding) {
        Ok(exchange) => exchange,
        Err(failure) => return Ok(Err(error(failure, &startup.user))),
    };
    encode::authentication(out, &Request::SASLContinue(exchange.server_first().to_owned().into()));
    flush(socket, out).await?;

    let last = password_message(socket, input).await??.ok_or_else(gone)?;
    let Ok(client_final) = std::str::from_utf8(&last) else {
        return Ok(Err(malformed("malformed SCRAM message")));
    };
    let is_wrong = |outcome: &Result<String, Failure>| *outcome == Err(Failure::WrongPassword);
    let (source, check) = (handshake.origin.source(), || exchange.finish(client_final));
    Ok(match shared.pauses.throttle(&source, &startup.user, check, is_wrong).await {
        Ok(Ok(signature)) => {
            encode::authentication(out, &Request::SASLFinal(signature.into()));
            Ok(())
        }
        Ok(Err(failure)) => Err(error(failure, &startup.user)),
        Err(TooManyWaiters) => Err(crowded()),
    })
}

pub(super) fn crowded() -> SqlError {
    SqlError::new(SqlState::TOO_MANY_CONNECTIONS, "too many connections are waiting after wrong passwords")
        .with_hint("The password was not checked. Try again later.")
}

fn error(failure: Failure, user: &str) -> SqlError {
    match failure {
        Failure::Malformed(message) => malformed(message),
        Failure::WrongPassword => wrong_password(user),
    }
}

/// No rejection: psql hangs up to ask its user for the password.
pub(super) fn gone() -> io::Error {
    io::Error::new(io::ErrorKind::UnexpectedEof, "connection lost during authentication")
}

/// Returns the mechanism and the first message from the body of a SASLInitialResponse.
pub(super) fn sasl_initial(body: &[u8]) -> Option<(String, String)> {
    let mut rest = body.into();
    let message = SASLInitialResponse::decode_body(&mut rest, body.len() + 4, &Default::default()).ok()?;
    let text = String::from_utf8(message.data?.into()).ok()?;
    rest.is_empty().then_some((message.auth_method, text))
}

/// The next message, which must be a password message; `None`: the client left.
pub(super) async fn password_message(
    socket: &mut Socket,
    input: &mut Input,
) -> io::Result<io::Result<Option<Vec<u8>>>> {
    loop {
        match input.frame() {
            Ok(Some(frame)) if frame.kind == kind::PASSWORD => {
                return Ok(Ok(Some(input.body(&frame).to_vec())));
            }
            Ok(Some(_)) | Err(_) => {
                return Ok(Err(io::Error::new(io::ErrorKind::InvalidData, "expected a password message")));
            }
            Ok(None) => {}
        }
        if input.read(socket).await? == 0 {
            return Ok(Ok(None));
        }
    }
}

/// Sends the client the reason for its rejection.
pub(crate) async fn reject(
    socket: &mut Socket,
    out: &mut Vec<u8>,
    error: &SqlError,
    trace: Trace,
) -> io::Result<()> {
    encode::error(out, Encoding::UTF8, ErrorLevel::Fatal, error, None, trace);
    flush(socket, out).await
}

pub(crate) async fn flush(socket: &mut Socket, out: &mut Vec<u8>) -> io::Result<()> {
    socket.write_all(out).await?;
    out.clear();
    socket.flush().await
}
