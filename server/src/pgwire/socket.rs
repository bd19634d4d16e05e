//! What a session reads from and writes to: a client's connection, encrypted or not, or another node's that stands for it.

use cluster::Lease;
use cluster::net::Link;
use std::io;
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll};
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};
use tokio::net::TcpStream;
use tokio_rustls::TlsAcceptor;

pub(super) struct Socket {
    link: Link,
    /// The other end is a relay, which takes messages of its own (`tunnel`).
    pub(super) is_relayed: bool,
    /// While a session writes here: nothing of it leaves unless this is valid.
    pub(super) lease: Option<Arc<Lease>>,
}

impl Socket {
    pub(super) fn plain(socket: TcpStream) -> Socket {
        Socket { link: Link::Plain(socket), is_relayed: false, lease: None }
    }

    pub(super) fn relayed(link: Link) -> Socket {
        Socket { link, is_relayed: true, lease: None }
    }

    /// The handshake of TLS, unless that has been.
    pub(super) async fn encrypted(self, acceptor: &TlsAcceptor) -> io::Result<Socket> {
        match self.link {
            Link::Plain(plain) => {
                Ok(Socket { link: Link::Tls(Box::new(acceptor.accept(plain).await?.into())), ..self })
            }
            Link::Tls(_) => Ok(self),
        }
    }

    pub(super) fn is_tls(&self) -> bool {
        matches!(self.link, Link::Tls(_))
    }

    /// The protocol that the client has named in the handshake.
    pub(super) fn alpn(&self) -> Option<&[u8]> {
        match &self.link {
            Link::Plain(_) => None,
            Link::Tls(stream) => stream.get_ref().1.alpn_protocol(),
        }
    }

    pub(super) fn tcp(&self) -> &TcpStream {
        self.link.tcp()
    }

    /// From now on the thread that this is called on watches the socket.
    pub(super) fn move_here(&mut self) -> io::Result<()> {
        self.link.move_here()
    }
}

impl AsyncRead for Socket {
    fn poll_read(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        buf: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        Pin::new(&mut self.link).poll_read(cx, buf)
    }
}

impl AsyncWrite for Socket {
    fn poll_write(mut self: Pin<&mut Self>, cx: &mut Context<'_>, buf: &[u8]) -> Poll<io::Result<usize>> {
        Pin::new(&mut self.link).poll_write(cx, buf)
    }

    fn poll_flush(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.link).poll_flush(cx)
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.link).poll_shutdown(cx)
    }
}
