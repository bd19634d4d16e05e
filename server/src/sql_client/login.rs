//! The client's side of startup and authentication.

use super::endpoint::{Channel, Endpoint};
use bytes::BytesMut;
use postgres_protocol::authentication::md5_hash;
use postgres_protocol::authentication::sasl::{self, SCRAM_SHA_256, SCRAM_SHA_256_PLUS, ScramSha256};
use postgres_protocol::message::backend::Message;
use postgres_protocol::message::frontend;
use tokio_postgres::Config;
use tokio_postgres::config::{ChannelBinding, TargetSessionAttrs};
use tokio_postgres::fallible_iterator::FallibleIterator;
use transfer::{Error, Result, Wire};

/// A longer one means that the other end speaks another protocol.
const MAX_STARTUP_MESSAGE_BYTES: usize = 1 << 20;

pub(super) struct Session {
    pub(super) wire: Wire,
    pub(super) cancel_request: BytesMut,
    pub(super) has_used_password: bool,
}

impl Session {
    /// Tries the host's addresses in turn, and leaves the one that worked in the endpoint.
    pub(super) async fn open(endpoint: &mut Endpoint) -> Result<Session> {
        let mut failure: Option<Error> = None;
        for peer in endpoint.peers().await? {
            endpoint.peer = peer;
            match endpoint.open().await {
                Ok(channel) => match Session::start(channel, endpoint).await {
                    Ok(session) => return Ok(session),
                    Err(error) => failure = Some(error),
                },
                // A server's refusal says more than an address at which nothing listens.
                Err(error) if failure.is_some() && error.raw_os_error().is_some() => {}
                Err(error) => failure = Some(error.into()),
            }
        }
        Err(failure.unwrap_or_else(|| Error::connection("the host has no address")))
    }

    async fn start(channel: Channel, endpoint: &Endpoint) -> Result<Session> {
        let config = &endpoint.config;
        let (mut wire, mut cancel_request) = (Wire::new(channel.stream), BytesMut::new());
        let max_message_bytes = std::mem::replace(&mut wire.max_message_bytes, MAX_STARTUP_MESSAGE_BYTES);
        let [zone, date_style] = ["PGTZ", "PGDATESTYLE"]
            .map(|name| std::env::var(name).ok().filter(|value| !value.is_empty() && value != "default"));
        let parameters = [
            ("client_encoding", Some("UTF8")),
            ("user", config.get_user()),
            ("database", config.get_dbname()),
            ("options", config.get_options()),
            ("replication", endpoint.replication.as_deref()),
            ("timezone", zone.as_deref()),
            ("datestyle", date_style.as_deref()),
            ("application_name", config.get_application_name()),
        ];
        frontend::startup_message(
            parameters.into_iter().filter_map(|(name, value)| Some((name, value?))),
            &mut wire.output,
        )?;
        let has_used_password = authenticate(&mut wire, config, channel.binding).await?;
        loop {
            match receive(&mut wire).await? {
                Message::BackendKeyData(key) => {
                    frontend::cancel_request(key.process_id(), key.secret_key(), &mut cancel_request)
                }
                Message::ReadyForQuery(_) => break,
                _ => {}
            }
        }
        let wanted = config.get_target_session_attrs();
        if wanted != TargetSessionAttrs::Any {
            let is_read_only = wire.query("SHOW transaction_read_only").await?.scalar() == Some("on");
            if is_read_only != (wanted == TargetSessionAttrs::ReadOnly) {
                return Err(Error::connection("the session does not meet target_session_attrs"));
            }
        }
        wire.max_message_bytes = max_message_bytes;
        Ok(Session { wire, cancel_request, has_used_password })
    }
}

async fn receive(wire: &mut Wire) -> Result<Message> {
    match wire.receive().await? {
        Message::ErrorResponse(body) => Err(Error::from_fields(body.fields())),
        message => Ok(message),
    }
}

fn unexpected() -> Error {
    Error::connection("the server's authentication method is not supported")
}

/// Returns whether the server has asked for the password.
async fn authenticate(wire: &mut Wire, config: &Config, binding: Option<Vec<u8>>) -> Result<bool> {
    let password = config.get_password().ok_or_else(|| Error::connection(shell::PASSWORD_MISSING));
    let binding = binding.filter(|_| config.get_channel_binding() != ChannelBinding::Disable);
    let request = receive(wire).await?;
    let offers_binding = match &request {
        Message::AuthenticationSasl(body) => body.mechanisms().any(|name| Ok(name == SCRAM_SHA_256_PLUS))?,
        _ => false,
    };
    match (request, binding) {
        (_, Some(hash)) if offers_binding => {
            let exchange = ScramSha256::new(password?, sasl::ChannelBinding::tls_server_end_point(hash));
            scram(wire, SCRAM_SHA_256_PLUS, exchange).await?;
        }
        _ if config.get_channel_binding() == ChannelBinding::Require => {
            return Err(Error::connection("the server did not use channel binding"));
        }
        (Message::AuthenticationOk, _) => return Ok(false),
        (Message::AuthenticationSasl(_), binding) => {
            // A server that did offer binding learns from this that its offer was removed on the way.
            let unused = if binding.is_some() {
                sasl::ChannelBinding::unrequested()
            } else {
                sasl::ChannelBinding::unsupported()
            };
            scram(wire, SCRAM_SHA_256, ScramSha256::new(password?, unused)).await?;
        }
        (Message::AuthenticationMd5Password(body), _) => {
            let hash = md5_hash(config.get_user().unwrap_or_default().as_bytes(), password?, body.salt());
            frontend::password_message(hash.as_bytes(), &mut wire.output)?;
        }
        (Message::AuthenticationCleartextPassword, _) => {
            frontend::password_message(password?, &mut wire.output)?
        }
        _ => return Err(unexpected()),
    }
    if matches!(receive(wire).await?, Message::AuthenticationOk) { Ok(true) } else { Err(unexpected()) }
}

async fn scram(wire: &mut Wire, mechanism: &str, mut exchange: ScramSha256) -> Result<()> {
    frontend::sasl_initial_response(mechanism, exchange.message(), &mut wire.output)?;
    let Message::AuthenticationSaslContinue(challenge) = receive(wire).await? else {
        return Err(unexpected());
    };
    exchange.update(challenge.data())?;
    frontend::sasl_response(exchange.message(), &mut wire.output)?;
    let Message::AuthenticationSaslFinal(proof) = receive(wire).await? else { return Err(unexpected()) };
    Ok(exchange.finish(proof.data())?)
}
