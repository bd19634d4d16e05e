//! Opens the socket to one host, and negotiates TLS on it.

use super::parameters::Host;
use super::tls::Connector;
use bytes::BytesMut;
use cluster::os::TcpOption;
use postgres_protocol::message::frontend;
use socket2::{SockRef, TcpKeepalive};
use std::io;
use std::net::SocketAddr;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::{TcpStream, UnixStream};
use tokio_postgres::Config;
use tokio_postgres::config::{LoadBalanceHosts, SslMode, SslNegotiation};
use transfer::Stream;

pub(super) struct Endpoint {
    pub(super) host: Host,
    pub(super) config: Config,
    /// The driver's configuration lacks this startup parameter.
    pub(super) replication: Option<String>,
    pub(super) connector: Connector,
    /// The session has reached this of the host's addresses, and its cancel requests must too.
    pub(super) peer: Option<SocketAddr>,
}

pub(super) struct Channel {
    pub(super) stream: Box<dyn Stream>,
    /// SCRAM binds itself to this hash of the server's certificate.
    pub(super) binding: Option<Vec<u8>>,
}

impl Endpoint {
    /// Returns the values of `peer` to try. A Unix socket has only `None`.
    pub(super) async fn peers(&self) -> io::Result<Vec<Option<SocketAddr>>> {
        let Host { name, port, .. } = &self.host;
        let mut peers: Vec<Option<SocketAddr>> = match self.config.get_hostaddrs().first() {
            _ if self.host.is_socket() => vec![None],
            Some(address) => vec![Some(SocketAddr::new(*address, *port))],
            None => tokio::net::lookup_host((name.as_str(), *port)).await?.map(Some).collect(),
        };
        if self.config.get_load_balance_hosts() == LoadBalanceHosts::Random {
            rand::seq::SliceRandom::shuffle(peers.as_mut_slice(), &mut rand::rng());
        }
        Ok(peers)
    }

    pub(super) async fn open(&self) -> io::Result<Channel> {
        let Some(peer) = self.peer else {
            let socket =
                UnixStream::connect(format!("{}/.s.PGSQL.{}", self.host.name, self.host.port)).await?;
            return Ok(Channel { stream: Box::new(socket), binding: None });
        };
        let mut socket = TcpStream::connect(peer).await?;
        self.tune(&socket)?;
        if self.negotiate_tls(&mut socket).await? {
            self.connector.handshake(&self.host.name, socket).await
        } else {
            Ok(Channel { stream: Box::new(socket), binding: None })
        }
    }

    fn tune(&self, socket: &TcpStream) -> io::Result<()> {
        let config = &self.config;
        if config.get_keepalives() {
            let mut keepalive = TcpKeepalive::new().with_time(config.get_keepalives_idle());
            if let Some(interval) = config.get_keepalives_interval() {
                keepalive = keepalive.with_interval(interval);
            }
            if let Some(retries) = config.get_keepalives_retries() {
                keepalive = keepalive.with_retries(retries);
            }
            SockRef::from(socket).set_tcp_keepalive(&keepalive)?;
        }
        if let Some(timeout) = config.get_tcp_user_timeout()
            && TcpOption::UserTimeout.is_supported()
        {
            // The driver has read libpq's milliseconds as seconds.
            TcpOption::UserTimeout.set(socket, timeout.as_secs().try_into().unwrap_or(i32::MAX))?;
        }
        socket.set_nodelay(true)
    }

    /// Returns whether a TLS handshake follows.
    async fn negotiate_tls(&self, socket: &mut TcpStream) -> io::Result<bool> {
        let mode = self.config.get_ssl_mode();
        match (mode, self.config.get_ssl_negotiation()) {
            (SslMode::Disable, _) => return Ok(false),
            (SslMode::Require, SslNegotiation::Direct) => return Ok(true),
            (_, SslNegotiation::Direct) => {
                return Err(io::Error::other("sslnegotiation=direct needs sslmode=require"));
            }
            _ => {}
        }
        let mut request = BytesMut::new();
        frontend::ssl_request(&mut request);
        socket.write_all(&request).await?;
        match socket.read_u8().await? {
            b'S' => Ok(true),
            b'N' if mode == SslMode::Prefer => Ok(false),
            b'N' => Err(io::Error::other("the server does not support TLS")),
            _ => Err(io::Error::other("the server refuses connections, or this is not its SQL port")),
        }
    }

    /// Sends a request on a connection of its own, and waits until the server closes that.
    pub(super) async fn send(&self, request: &[u8]) -> io::Result<()> {
        let mut stream = self.open().await?.stream;
        stream.write_all(request).await?;
        stream.flush().await?;
        stream.read(&mut [0]).await.map(drop)
    }
}
