//! What a session reads from and writes to: a client's connection, encrypted or not, or another node's stream that represents it.

use super::keepalive;
use super::pipe::Pipe;
use crate::proxy::multiplexer::Stream;
use cluster::Lease;
use cluster::net::MaybeTlsStream;
use std::io;
use std::os::fd::AsFd;
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll};
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};
use tokio::net::{TcpStream, UnixStream};
use tokio_rustls::TlsAcceptor;

pub(crate) struct Socket {
    transport: Transport,
    /// Set while a session writes to the socket: output is sent only while this lease is valid.
    pub(crate) lease: Option<Arc<Lease>>,
}

enum Transport {
    Direct(MaybeTlsStream),
    Local(UnixStream),
    Relayed(Stream),
    Pipe(Pipe),
}

impl Socket {
    pub(super) fn plain(socket: TcpStream) -> Socket {
        Socket { transport: Transport::Direct(MaybeTlsStream::Plain(socket)), lease: None }
    }

    pub(super) fn local(socket: UnixStream) -> Socket {
        Socket { transport: Transport::Local(socket), lease: None }
    }

    pub(super) fn relayed(stream: Stream) -> Socket {
        Socket { transport: Transport::Relayed(stream), lease: None }
    }

    pub(super) fn pipe(pipe: Pipe) -> Socket {
        Socket { transport: Transport::Pipe(pipe), lease: None }
    }

    /// Performs the TLS handshake, unless it is done already.
    pub(super) async fn encrypted(self, acceptor: &TlsAcceptor) -> io::Result<Socket> {
        let Transport::Direct(MaybeTlsStream::Plain(plain)) = self.transport else { return Ok(self) };
        Ok(Socket {
            transport: Transport::Direct(MaybeTlsStream::Tls(Box::new(acceptor.accept(plain).await?.into()))),
            ..self
        })
    }

    /// The other end is a relay, which takes messages of its own (`tunnel`).
    pub(crate) fn is_relayed(&self) -> bool {
        matches!(self.transport, Transport::Relayed(_))
    }

    /// The link to the relay has ended, for all of its clients.
    pub(crate) fn has_lost_relay(&self) -> bool {
        matches!(&self.transport, Transport::Relayed(stream) if stream.is_link_closed())
    }

    pub(super) fn is_tls(&self) -> bool {
        matches!(self.transport, Transport::Direct(MaybeTlsStream::Tls(_)))
    }

    /// The protocol that the client has named in the handshake.
    pub(super) fn alpn(&self) -> Option<&[u8]> {
        match &self.transport {
            Transport::Direct(MaybeTlsStream::Tls(stream)) => stream.get_ref().1.alpn_protocol(),
            _ => None,
        }
    }

    /// The common name in the client's certificate, which the handshake has verified.
    pub(super) fn client_name(&self) -> Option<String> {
        let Transport::Direct(MaybeTlsStream::Tls(stream)) = &self.transport else { return None };
        Some(crate::tls::common_name(stream.get_ref().1.peer_certificates()?.first()?))
    }

    /// The client's connection, if this node has it and it is one of TCP.
    pub(crate) fn tcp(&self) -> Option<&TcpStream> {
        match &self.transport {
            Transport::Direct(link) => Some(link.tcp()),
            Transport::Local(_) | Transport::Relayed(_) | Transport::Pipe(_) => None,
        }
    }

    /// Reports on each call whether the client has closed its end. What it sent before may still be there to be read.
    pub(super) fn has_ended(&self) -> io::Result<Box<dyn Fn() -> bool + Send>> {
        Ok(match &self.transport {
            Transport::Direct(link) => Box::new(keepalive::has_ended(link.tcp().as_fd())?),
            Transport::Local(socket) => Box::new(keepalive::has_ended(socket.as_fd())?),
            Transport::Relayed(stream) => Box::new(stream.has_ended()),
            Transport::Pipe(pipe) => Box::new(pipe.has_ended()),
        })
    }

    /// From now on the thread that this is called on watches the socket.
    pub(super) fn move_here(&mut self) -> io::Result<()> {
        match &mut self.transport {
            Transport::Direct(link) => link.move_here(),
            Transport::Local(socket) => {
                *socket = UnixStream::from_std(socket.as_fd().try_clone_to_owned()?.into())?;
                Ok(())
            }
            Transport::Relayed(_) | Transport::Pipe(_) => Ok(()),
        }
    }
}

impl AsyncRead for Socket {
    fn poll_read(self: Pin<&mut Self>, cx: &mut Context<'_>, buf: &mut ReadBuf<'_>) -> Poll<io::Result<()>> {
        match &mut self.get_mut().transport {
            Transport::Direct(link) => Pin::new(link).poll_read(cx, buf),
            Transport::Local(socket) => Pin::new(socket).poll_read(cx, buf),
            Transport::Relayed(stream) => Pin::new(stream).poll_read(cx, buf),
            Transport::Pipe(pipe) => Pin::new(&mut pipe.stream).poll_read(cx, buf),
        }
    }
}

impl AsyncWrite for Socket {
    fn poll_write(self: Pin<&mut Self>, cx: &mut Context<'_>, buf: &[u8]) -> Poll<io::Result<usize>> {
        match &mut self.get_mut().transport {
            Transport::Direct(link) => Pin::new(link).poll_write(cx, buf),
            Transport::Local(socket) => Pin::new(socket).poll_write(cx, buf),
            Transport::Relayed(stream) => Pin::new(stream).poll_write(cx, buf),
            Transport::Pipe(pipe) => Pin::new(&mut pipe.stream).poll_write(cx, buf),
        }
    }

    fn poll_flush(self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        match &mut self.get_mut().transport {
            Transport::Direct(link) => Pin::new(link).poll_flush(cx),
            Transport::Local(socket) => Pin::new(socket).poll_flush(cx),
            Transport::Relayed(stream) => Pin::new(stream).poll_flush(cx),
            Transport::Pipe(pipe) => Pin::new(&mut pipe.stream).poll_flush(cx),
        }
    }

    fn poll_shutdown(self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        match &mut self.get_mut().transport {
            Transport::Direct(link) => Pin::new(link).poll_shutdown(cx),
            Transport::Local(socket) => Pin::new(socket).poll_shutdown(cx),
            Transport::Relayed(stream) => Pin::new(stream).poll_shutdown(cx),
            Transport::Pipe(pipe) => Pin::new(&mut pipe.stream).poll_shutdown(cx),
        }
    }
}
