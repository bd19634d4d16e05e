//! The first packets of a connection: TLS in its two forms, CancelRequest, the startup packet.

use super::cancel::CancelKey;
use super::decode::BodyReader;
use super::input::Input;
use super::listener::evicted;
use super::socket::Socket;
use cluster::net::ConnectionPermit;
use pgwire::messages::response::{GssEncResponse, SslResponse};
use pgwire::messages::startup::{GssEncRequest, SslRequest};
use sql::shared::session_registry::Rejected;
use sql::{SqlError, SqlState};
use std::io;
use tokio::io::AsyncWriteExt;
use tokio_rustls::TlsAcceptor;

const CANCEL_REQUEST: u32 = 80_877_102;
const SSL_REQUEST: u32 = SslRequest::BODY_MAGIC_NUMBER as u32;
const GSS_REQUEST: u32 = GssEncRequest::BODY_MAGIC_NUMBER as u32;
/// First byte of a TLS handshake record.
pub(crate) const TLS_HANDSHAKE: u8 = 0x16;
/// Requests for encryption that one connection may make before its startup packet.
const MAX_NEGOTIATIONS: usize = 4;

/// What the client requested in its startup packet.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Startup {
    pub user: String,
    pub database: String,
    /// Settings, those of `options` first.
    pub settings: Vec<(String, String)>,
    /// A NegotiateProtocolVersion message is due, listing these options.
    pub unknown_options: Option<Vec<String>>,
}

/// How the first packets ended.
pub(super) enum Opened {
    Session(Startup),
    Cancel(CancelKey),
    /// The client left, or was rejected.
    Closed,
    Rejected(SqlError),
}

/// Negotiates until the startup packet is there. A connection that loses its slot meanwhile is rejected with 53300.
pub(super) async fn open(
    mut socket: Socket,
    input: &mut Input,
    tls: Option<&TlsAcceptor>,
    pass: &ConnectionPermit,
) -> io::Result<(Socket, Opened)> {
    let too_many = || Opened::Rejected(Rejected::TooMany.into());
    let mut first = [0];
    let is_direct = match socket.tcp() {
        Some(tcp) => match unless_evicted(pass, tcp.peek(&mut first)).await {
            Some(peeked) => peeked? == 1 && first[0] == TLS_HANDSHAKE,
            None => return Ok((socket, too_many())),
        },
        None => false,
    };
    if is_direct {
        match direct_tls(socket, tls).await? {
            Some(encrypted) => socket = encrypted,
            None => return Err(io::Error::new(io::ErrorKind::InvalidData, "TLS is not available")),
        }
    }
    for _ in 0..=MAX_NEGOTIATIONS {
        let range = loop {
            match input.startup() {
                Ok(Some(range)) => break range,
                Ok(None) => {}
                Err(error) => return Ok((socket, Opened::Rejected(error))),
            }
            match unless_evicted(pass, input.read(&mut socket)).await.transpose()? {
                Some(0) => return Ok((socket, Opened::Closed)),
                Some(_) => {}
                None => return Ok((socket, too_many())),
            }
        };
        let packet = input.slice(range).to_vec();
        let code = u32::from_be_bytes([packet[0], packet[1], packet[2], packet[3]]);
        match code {
            SSL_REQUEST if let Some(acceptor) = tls.filter(|_| !socket.is_tls()) => {
                if !input.is_empty() {
                    let error = SqlError::new(
                        SqlState::PROTOCOL_VIOLATION,
                        "received unencrypted data after SSL request",
                    );
                    return Ok((socket, Opened::Rejected(error)));
                }
                socket.write_all(&[SslResponse::BYTE_ACCEPT]).await?;
                socket = socket.encrypted(acceptor).await?;
                input.clear();
            }
            SSL_REQUEST => socket.write_all(&[SslResponse::BYTE_REFUSE]).await?,
            GSS_REQUEST => socket.write_all(&[GssEncResponse::BYTE_REFUSE]).await?,
            CANCEL_REQUEST => {
                let mut reader = BodyReader::new(&packet[4..]);
                let opened = match (reader.i32(), reader.rest().try_into()) {
                    (Ok(pid), Ok(secret)) => Opened::Cancel(CancelKey { pid, secret }),
                    _ => Opened::Closed,
                };
                return Ok((socket, opened));
            }
            version => {
                let opened = match parse(version, &packet[4..]) {
                    Ok(startup) => Opened::Session(startup),
                    Err(error) => Opened::Rejected(error),
                };
                return Ok((socket, opened));
            }
        }
    }
    Ok((socket, Opened::Closed))
}

async fn unless_evicted<T>(pass: &ConnectionPermit, read: impl Future<Output = T>) -> Option<T> {
    tokio::select! {
        biased;
        read = read => Some(read),
        () = evicted(pass) => None,
    }
}

/// TLS without a request before it: the client must have named the protocol by ALPN.
async fn direct_tls(socket: Socket, tls: Option<&TlsAcceptor>) -> io::Result<Option<Socket>> {
    let Some(acceptor) = tls else { return Ok(None) };
    Ok(Some(socket.encrypted(acceptor).await?).filter(|socket| socket.alpn() == Some(b"postgresql")))
}

/// Reads the startup packet behind its version.
fn parse(version: u32, body: &[u8]) -> Result<Startup, SqlError> {
    let (major, minor) = (version >> 16, version & 0xffff);
    if major != 3 {
        return Err(SqlError::new(
            SqlState::FEATURE_NOT_SUPPORTED,
            format!("unsupported frontend protocol {major}.{minor}: server supports 3.0 to 3.2"),
        ));
    }
    let mut startup = Startup::default();
    let mut unknown = Vec::new();
    let mut reader = BodyReader::new(body);
    let layout = || {
        SqlError::new(
            SqlState::PROTOCOL_VIOLATION,
            "invalid startup packet layout: expected terminator as last byte",
        )
    };
    loop {
        let name = reader.string().map_err(|_| layout())?;
        if name.is_empty() {
            break;
        }
        let value = reader.string().map_err(|_| layout())?;
        match name {
            "user" => startup.user = value.to_owned(),
            "database" => startup.database = value.to_owned(),
            "options" => startup.settings.splice(0..0, options(value)?).for_each(drop),
            "replication" if matches!(value, "false" | "off" | "no" | "0") => {}
            // `database` reaches the session among the settings.
            "replication" if value != "database" => return Err(SqlError::not_built("physical replication")),
            _ if name.starts_with("_pq_.") => unknown.push(name.to_owned()),
            _ => startup.settings.push((name.to_owned(), value.to_owned())),
        }
    }
    reader.end().map_err(|_| layout())?;
    if startup.user.is_empty() {
        return Err(SqlError::new(
            SqlState::INVALID_AUTHORIZATION_SPECIFICATION,
            "no PostgreSQL user name specified in startup packet",
        ));
    }
    if startup.database.is_empty() {
        startup.database.clone_from(&startup.user);
    }
    // Version 3.2 only allows cancel keys of more than four bytes, so the messages of 3.0 are valid in it.
    if !matches!(minor, 0 | 2) || !unknown.is_empty() {
        startup.unknown_options = Some(unknown);
    }
    Ok(startup)
}

/// `-c name=value`, `-cname=value` and `--name=value`, split at blanks that no backslash protects.
fn options(text: &str) -> Result<Vec<(String, String)>, SqlError> {
    let mut words = vec![String::new()];
    let mut chars = text.chars();
    while let Some(c) = chars.next() {
        let word = words.last_mut().expect("never empty");
        match c {
            '\\' => word.extend(chars.next()),
            c if c.is_ascii_whitespace() && word.is_empty() => {}
            c if c.is_ascii_whitespace() => words.push(String::new()),
            c => word.push(c),
        }
    }
    let mut words = words.into_iter().filter(|word| !word.is_empty());
    let mut settings = Vec::new();
    while let Some(word) = words.next() {
        let pair = match word.as_str() {
            "-c" => words.next().unwrap_or_default(),
            other => match other.strip_prefix("--").or_else(|| other.strip_prefix("-c")) {
                Some(rest) => rest.to_owned(),
                None => {
                    return Err(SqlError::new(
                        SqlState::SYNTAX_ERROR,
                        format!("invalid command-line argument for server process: {other}"),
                    ));
                }
            },
        };
        let Some((name, value)) = pair.split_once('=') else {
            return Err(SqlError::new(SqlState::SYNTAX_ERROR, format!("-c {pair} requires a value")));
        };
        settings.push((name.replace('-', "_"), value.to_owned()));
    }
    Ok(settings)
}

#[cfg(test)]
mod tests {
    use super::*;

    const V3: u32 = 3 << 16;

    #[test]
    fn the_startup_packet_gives_user_database_and_settings() {
        let body = b"user\0ann\0options\0-c work_mem=8MB --search-path=a\\ b\0application_name\0x\0\0";
        let startup = parse(V3, body).unwrap();
        assert_eq!((startup.user.as_str(), startup.database.as_str()), ("ann", "ann"));
        let pairs: Vec<_> = startup.settings.iter().map(|(n, v)| (n.as_str(), v.as_str())).collect();
        assert_eq!(pairs, [("work_mem", "8MB"), ("search_path", "a b"), ("application_name", "x")]);
        assert_eq!(startup.unknown_options, None);
        assert_eq!(parse(V3 + 2, body).unwrap().unknown_options, None);
        assert_eq!(parse(V3 + 3, body).unwrap().unknown_options, Some(vec![]));
        let newer = parse(V3 + 2, b"user\0a\0_pq_.x\0y\0\0").unwrap();
        assert_eq!(newer.unknown_options, Some(vec!["_pq_.x".to_owned()]));
    }

    #[test]
    fn bad_startup_packets_are_rejected() {
        let code = |version, body: &[u8]| parse(version, body).unwrap_err().code();
        assert_eq!(code(2 << 16, b"user\0a\0\0"), SqlState::FEATURE_NOT_SUPPORTED);
        assert_eq!(code(V3, b"user\0a\0"), SqlState::PROTOCOL_VIOLATION);
        assert_eq!(code(V3, b"user\0a"), SqlState::PROTOCOL_VIOLATION);
        assert_eq!(code(V3, b"\0"), SqlState::INVALID_AUTHORIZATION_SPECIFICATION);
        assert_eq!(code(V3, b"user\0a\0replication\0true\0\0"), SqlState::FEATURE_NOT_SUPPORTED);
        assert_eq!(code(V3, b"user\0a\0options\0-c x\0\0"), SqlState::SYNTAX_ERROR);
    }
}
