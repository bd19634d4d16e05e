//! The HTTP port's connections: their limits, and TLS, which the first byte announces.
//!
//! A new connection evicts the oldest, so that `/health` always responds. Authenticated connections have a limit of their own, so
//! that anonymous ones cannot evict them.

use super::Status;
use crate::pgwire::startup::TLS_HANDSHAKE;
use crate::proxy::tunnel::Origin;
use axum::extract::connect_info::Connected;
use axum::serve::IncomingStream;
use cluster::net::{ConnectionLimit, ConnectionPermit, MaybeTlsStream};
use futures::future::{BoxFuture, TryMaybeDone, try_maybe_done};
use parking_lot::Mutex;
use sql::shared::Peer;
use std::io;
use std::net::SocketAddr;
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll, ready};
use std::time::Duration;
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};
use tokio::net::{TcpListener, TcpStream};

/// Anonymous connections at once.
const MAX_CONNECTIONS: usize = 32;
/// Authenticated connections at once. A browser opens up to six.
const MAX_AUTHENTICATED: usize = 64;
/// Pause after an accept that failed.
const ACCEPT_PAUSE: Duration = Duration::from_millis(100);

pub(super) struct Port {
    listener: TcpListener,
    status: Arc<Status>,
    anonymous: Arc<ConnectionLimit>,
    authenticated: Arc<ConnectionLimit>,
}

impl Port {
    pub(super) fn new(listener: TcpListener, status: Arc<Status>) -> Port {
        let [anonymous, authenticated] = [MAX_CONNECTIONS, MAX_AUTHENTICATED].map(ConnectionLimit::new);
        Port { listener, status, anonymous, authenticated }
    }

    fn connection(&self, socket: TcpStream, peer: SocketAddr) -> HttpConnection {
        let client = Client(Arc::new(Mutex::new(ClientState {
            origin: Origin { own: socket.local_addr().ok(), ..Origin::new(Peer::Tcp(peer)) },
            pass: self.anonymous.enter(),
            next_limit: Some(self.authenticated.clone()),
        })));
        let opening: Opening = Box::pin(open(socket, self.status.clone(), client.clone()));
        HttpConnection { stream: try_maybe_done(opening), client }
    }
}

impl axum::serve::Listener for Port {
    type Io = HttpConnection;
    type Addr = SocketAddr;

    async fn accept(&mut self) -> (HttpConnection, SocketAddr) {
        loop {
            match self.listener.accept().await {
                Ok((socket, peer)) => return (self.connection(socket, peer), peer),
                Err(error) => {
                    tracing::warn!(%error, "accept failed");
                    tokio::time::sleep(ACCEPT_PAUSE).await;
                }
            }
        }
    }

    fn local_addr(&self) -> io::Result<SocketAddr> {
        self.listener.local_addr()
    }
}

/// The other end of a connection, as its requests see it.
#[derive(Clone)]
pub(super) struct Client(Arc<Mutex<ClientState>>);

struct ClientState {
    origin: Origin,
    pass: ConnectionPermit,
    /// The limit that applies after authentication; `None` once it does.
    next_limit: Option<Arc<ConnectionLimit>>,
}

impl Client {
    pub(super) fn origin(&self) -> Origin {
        self.0.lock().origin.clone()
    }

    pub(super) fn mark_authenticated(&self) {
        let mut state = self.0.lock();
        if let Some(limit) = state.next_limit.take() {
            state.pass = limit.enter();
        }
    }
}

impl Connected<IncomingStream<'_, Port>> for Client {
    fn connect_info(stream: IncomingStream<'_, Port>) -> Client {
        stream.io().client.clone()
    }
}

type Opening = BoxFuture<'static, io::Result<MaybeTlsStream>>;

/// Performs the TLS handshake if the client begins one.
async fn open(socket: TcpStream, status: Arc<Status>, client: Client) -> io::Result<MaybeTlsStream> {
    socket.set_nodelay(true)?;
    let mut first = [0];
    if socket.peek(&mut first).await? == 0 || first[0] != TLS_HANDSHAKE {
        return Ok(MaybeTlsStream::Plain(socket));
    }
    let config = status.get().map(|backend| backend.shared.login_config.read().clone());
    let Some(tls) = config.as_ref().and_then(|config| config.tls.as_ref()) else {
        return Err(io::Error::new(io::ErrorKind::InvalidData, "TLS is not available"));
    };
    let stream = tls.http_acceptor.accept(socket).await?;
    let certificate = stream.get_ref().1.peer_certificates().and_then(<[_]>::first);
    let origin = &mut client.0.lock().origin;
    origin.is_tls = true;
    origin.client_name = certificate.map(|certificate| crate::tls::common_name(certificate));
    Ok(MaybeTlsStream::Tls(Box::new(stream.into())))
}

/// A connection; it reads as closed when it is evicted.
pub(super) struct HttpConnection {
    stream: TryMaybeDone<Opening>,
    client: Client,
}

impl HttpConnection {
    fn poll_open(&mut self, cx: &mut Context<'_>) -> Poll<io::Result<Pin<&mut MaybeTlsStream>>> {
        if matches!(self.stream, TryMaybeDone::Future(_)) {
            ready!(Pin::new(&mut self.stream).poll(cx))?;
        }
        Poll::Ready(self.opened().ok_or_else(|| io::ErrorKind::NotConnected.into()))
    }

    fn opened(&mut self) -> Option<Pin<&mut MaybeTlsStream>> {
        Pin::new(&mut self.stream).output_mut().map(Pin::new)
    }
}

impl AsyncRead for HttpConnection {
    fn poll_read(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        buf: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        if self.client.0.lock().pass.poll_turned_out(cx).is_ready() {
            return Poll::Ready(Ok(()));
        }
        ready!(self.poll_open(cx))?.poll_read(cx, buf)
    }
}

// Flush and shutdown do not wait for the handshake: an evicted client may never finish it.
impl AsyncWrite for HttpConnection {
    fn poll_write(mut self: Pin<&mut Self>, cx: &mut Context<'_>, buf: &[u8]) -> Poll<io::Result<usize>> {
        ready!(self.poll_open(cx))?.poll_write(cx, buf)
    }

    fn poll_flush(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        self.opened().map_or(Poll::Ready(Ok(())), |stream| stream.poll_flush(cx))
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        self.opened().map_or(Poll::Ready(Ok(())), |stream| stream.poll_shutdown(cx))
    }
}
