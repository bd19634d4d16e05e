//! Accepts connections from clients and relaying nodes, and handles each until it moves to the thread that serves it.

use super::cancel::Cancels;
use super::connection::Connection;
use super::input::Input;
use super::keepalive::TcpKeepalive;
use super::local;
use super::login::{self, Admitted};
use super::pipe::Pipe;
use super::socket::Socket;
use super::startup::{self, Opened, Startup};
use super::threads::{NetworkThreads, ThreadHandle};
use crate::access::{self, KeyCache, Method, Pauses, Rule};
use crate::proxy::client_connection::ClientConnection;
use crate::proxy::multiplexer::{End, Multiplexer, Multiplexers, Stream};
use crate::proxy::session_migration::leave;
use crate::proxy::tunnel::{ClientRequest, Handshake, Origin};
use crate::role::{Role, Serving};
use crate::tls::Tls;
use cluster::net::Link;
use cluster::net::{ConnectionLimit, ConnectionPermit};
use futures::FutureExt;
use futures::future::OptionFuture;
use parking_lot::RwLock;
use sql::shared::Peer;
use sql::{SqlError, SqlState};
use std::io;
use std::net::SocketAddr;
use std::sync::Arc;
use std::sync::atomic::AtomicUsize;
use std::time::Duration;
use tokio::net::{TcpListener, TcpStream, UnixListener, UnixStream};
use tokio::runtime::Handle;

/// Pause after an accept that failed, for want of file descriptors say.
const ACCEPT_PAUSE: Duration = Duration::from_millis(100);
/// How long an evicted login keeps its descriptor, to tell its client.
const EVICTION_GRACE: Duration = Duration::from_millis(50);
/// Pause after an accept that has evicted a login. It bounds the descriptors in that grace; the rest of a storm queues in the kernel.
const EVICTION_PAUSE: Duration = Duration::from_millis(1);
/// How long a relayed client waits for the leader services to start, before its node looks up the leader again.
const LEASE_START_TIMEOUT: Duration = Duration::from_secs(1);

/// What every connection uses.
pub(crate) struct Shared {
    pub(crate) role: Arc<Role>,
    pub(crate) pauses: Pauses,
    pub(crate) issuer_keys: KeyCache,
    pub(crate) connection_limit: Arc<ConnectionLimit>,
    pub(crate) login_config: RwLock<Arc<LoginConfig>>,
    /// Clients of this node whose sessions run on another one.
    pub(crate) relayed: AtomicUsize,
    pub(crate) multiplexers: Multiplexers,
    pub(crate) cancels: Cancels,
}

/// The configuration for logins. New connections use the latest version.
pub(crate) struct LoginConfig {
    pub(crate) tls: Option<Tls>,
    /// `None`: there is no file of them.
    pub(crate) rules: Option<Vec<Rule>>,
    /// Time for everything before the first ReadyForQuery.
    pub(crate) authentication_timeout: Duration,
}

impl Shared {
    /// Runs a step of a login, unless it times out or is evicted from its slot.
    pub(super) async fn while_unknown<T>(
        &self,
        pass: &ConnectionPermit,
        step: impl Future<Output = io::Result<T>>,
    ) -> io::Result<T> {
        let limit = self.login_config.read().authentication_timeout;
        let timeout = |why| Err(io::Error::new(io::ErrorKind::TimedOut, why));
        tokio::select! {
            done = step => done,
            () = tokio::time::sleep(limit) => timeout("no login in time"),
            () = evicted(pass).then(|()| tokio::time::sleep(EVICTION_GRACE)) => timeout("others need its place"),
        }
    }
}

/// Ends when a newer connection has taken the slot of this one, which has not logged in.
pub(super) async fn evicted(pass: &ConnectionPermit) {
    std::future::poll_fn(|cx| pass.poll_turned_out(cx)).await;
}

/// Accepts client connections.
#[derive(Clone)]
pub(crate) struct Listener {
    pub(crate) shared: Arc<Shared>,
    pub(crate) threads: Arc<NetworkThreads>,
    /// Where statements run that take long.
    pub(crate) elsewhere: Handle,
}

/// A connection of which nothing has been read.
enum Accepted {
    Tcp(TcpStream, SocketAddr),
    Local(UnixStream),
    /// With the origin of the HTTP client that it stands for.
    Pipe(Pipe, Box<Origin>),
}

impl Accepted {
    fn open(self) -> io::Result<(Socket, Origin)> {
        match self {
            Accepted::Tcp(socket, peer) => {
                socket.set_nodelay(true)?;
                let (own, keepalive) = (socket.local_addr().ok(), TcpKeepalive::open(&socket)?.keepalive());
                Ok((Socket::plain(socket), Origin { own, keepalive, ..Origin::new(Peer::Tcp(peer)) }))
            }
            Accepted::Local(socket) => {
                let uid = Some(socket.peer_cred()?.uid());
                Ok((Socket::local(socket), Origin { uid, ..Origin::new(Peer::Local) }))
            }
            Accepted::Pipe(pipe, origin) => Ok((Socket::pipe(pipe), *origin)),
        }
    }
}

/// The state of a client after the accept phase.
enum Received {
    Session(Box<Connection>),
    ClientConnection(Box<ClientConnection>),
}

impl Listener {
    /// Accepts on the SQL port and the Unix socket until dropped, on the accept runtime.
    pub(crate) async fn run(self, port: TcpListener, unix: Option<UnixListener>) {
        loop {
            let accepted = tokio::select! {
                tcp = port.accept() => tcp.map(|(socket, peer)| Accepted::Tcp(socket, peer)),
                Some(local) = OptionFuture::from(unix.as_ref().map(UnixListener::accept)) => {
                    local.map(|(socket, _)| Accepted::Local(socket))
                }
            };
            match accepted {
                Ok(accepted) => {
                    self.take_client(accepted);
                    if self.shared.connection_limit.is_exceeded() {
                        tokio::time::sleep(EVICTION_PAUSE).await;
                    }
                }
                Err(error) => {
                    tracing::warn!(%error, "accept failed");
                    tokio::time::sleep(ACCEPT_PAUSE).await;
                }
            }
        }
    }

    /// Opens a connection in memory. The server treats it like one to the SQL port from `origin`.
    pub(crate) fn connect(&self, origin: Origin) -> Pipe {
        let (client, server) = Pipe::pair();
        self.take_client(Accepted::Pipe(server, Box::new(origin)));
        client
    }

    fn take_client(&self, accepted: Accepted) {
        let (listener, pass) = (self.clone(), self.shared.connection_limit.enter());
        self.threads.accept_runtime().spawn(async move {
            let received = listener.shared.while_unknown(&pass, listener.receive(accepted, &pass)).await;
            listener.assign(&listener.threads.freest(), received, pass);
        });
    }

    /// Accepts a link over which another node relays clients. Their sessions run on its thread.
    pub(crate) fn take(self: &Arc<Listener>, mut link: Link) {
        // The thread must not keep itself alive.
        let (listener, thread_handle) = (Arc::downgrade(self), self.threads.freest());
        thread_handle.clone().spawn_multiplexer(async move {
            let arrive = |stream| {
                if let Some(listener) = listener.upgrade() {
                    Listener::clone(&listener).take_relayed(stream, thread_handle.clone());
                }
            };
            let ended = match link.move_here() {
                Ok(()) => Multiplexer::new().carry(End::Leader, link, arrive).await,
                failed => failed,
            };
            tracing::debug!(?ended, "a link of a relaying node has ended");
        });
    }

    fn take_relayed(self, stream: Stream, thread_handle: ThreadHandle) {
        let (accept_runtime, pass) =
            (self.threads.accept_runtime().clone(), self.shared.connection_limit.enter());
        accept_runtime.spawn(async move {
            let received = self.shared.while_unknown(&pass, self.receive_relayed(stream, &pass)).await;
            self.assign(&thread_handle, received, pass);
        });
    }

    /// From the first byte to the first ReadyForQuery, if the session is to run here; `None`: no session starts.
    async fn receive(&self, accepted: Accepted, pass: &ConnectionPermit) -> io::Result<Option<Received>> {
        let (login_config, role) = (self.shared.login_config.read().clone(), &self.shared.role);
        let (socket, mut origin) = accepted.open()?;
        let (peer, mut input) = (origin.peer, Input::default());
        let tls = login_config.tls.as_ref().filter(|_| peer != Peer::Local);
        let opened = startup::open(socket, &mut input, tls.map(|tls| &tls.acceptor), pass).await;
        let (socket, opened) = opened.inspect_err(|error| super::connection_log::not_opened(peer, error))?;
        if let Some(tls) = tls.filter(|_| socket.is_tls()) {
            origin.is_tls = true;
            origin.certificate_hash.clone_from(&tls.certificate_hash);
            origin.client_name = socket.client_name();
        }
        let want = match opened {
            Opened::Closed => return Ok(None),
            Opened::Rejected(error) => Err(error),
            Opened::Cancel(key) => {
                self.shared.cancels.notify(key);
                if role.cancel(key.pid, &key.secret) {
                    return Ok(None);
                }
                Ok(ClientRequest::Cancel(key))
            }
            Opened::Session(_) if role.is_draining() => Err(drains()),
            Opened::Session(startup) => {
                self.add_rules(&mut origin, &startup).await?;
                Ok(ClientRequest::Start(startup))
            }
        };
        let (mut socket, mut out) = (socket, Vec::with_capacity(1024));
        let client_conn = match want {
            Ok(want) => ClientConnection::new(socket, input, out, Handshake::new(origin, want)),
            Err(error) => {
                let who = sql::log::LogContext { client: Some(peer), ..Default::default() };
                let trace = super::connection_log::rejected(&who, &error.clone().into());
                return super::auth::reject(&mut socket, &mut out, &error, trace).await.map(|()| None);
            }
        };
        let Some(services) = role.services().filter(|it| it.of_leader().is_some() || it.lease.is_valid())
        else {
            return Ok(Some(Received::ClientConnection(Box::new(client_conn))));
        };
        Ok(match login::in_time(client_conn, &self.shared, &services, pass, &self.elsewhere).await? {
            Admitted::Session(connection) => Some(Received::Session(connection)),
            Admitted::Elsewhere(client_conn) => Some(Received::ClientConnection(Box::new(client_conn))),
            Admitted::No => None,
        })
    }

    /// The newest: a connection that was opened before a reload must not keep the rules of that time.
    async fn add_rules(&self, origin: &mut Origin, startup: &Startup) -> io::Result<()> {
        let (login_config, identity) = (self.shared.login_config.read().clone(), origin.identity(startup));
        origin.rules = login_config.rules.as_ref().map(|rules| access::candidates(rules, identity));
        let needs_name = origin.rules.iter().flatten().any(|rule| rule.method == Method::Peer);
        if let Some(uid) = origin.uid.filter(|_| needs_name) {
            origin.system_user = tokio::task::spawn_blocking(move || local::user_name(uid)).await?;
        }
        Ok(())
    }

    async fn receive_relayed(
        &self,
        mut stream: Stream,
        pass: &ConnectionPermit,
    ) -> io::Result<Option<Received>> {
        let handshake = Handshake::read(&mut stream).await?;
        if let ClientRequest::Cancel(key) = handshake.want
            && self.shared.role.cancel(key.pid, &key.secret)
        {
            return Ok(None);
        }
        // Other nodes learn of a lease before its leader services have started.
        let mut serving = self.shared.role.serving();
        drop(
            tokio::time::timeout(
                LEASE_START_TIMEOUT,
                serving.wait_for(|now| matches!(now, Serving::Here(_) | Serving::At(..))),
            )
            .await,
        );
        let mut socket = Socket::relayed(stream);
        // A node that was elected again would otherwise resume the session twice, and reject the stream that counts.
        let is_meant = |term: cluster::Term| handshake.term.is_none_or(|meant| meant >= term.0);
        let services = self.shared.role.services();
        let Some(services) = services.filter(|it| is_meant(it.lease.term())) else {
            return leave(&mut socket, None).await.map(|()| None);
        };
        let client_conn =
            ClientConnection::new(socket, Input::default(), Vec::with_capacity(1024), handshake);
        match login::in_time(client_conn, &self.shared, &services, pass, &self.elsewhere).await? {
            Admitted::Session(connection) => Ok(Some(Received::Session(connection))),
            Admitted::Elsewhere(mut client_conn) => leave(&mut client_conn.socket, None).await.map(|()| None),
            Admitted::No => Ok(None),
        }
    }

    /// Gives a client to a network thread.
    fn assign(
        &self,
        thread_handle: &ThreadHandle,
        received: io::Result<Option<Received>>,
        pass: ConnectionPermit,
    ) {
        let received = match received {
            Ok(Some(received)) => received,
            Ok(None) => return,
            Err(error) => return tracing::debug!(%error, "no login"),
        };
        let (shared, elsewhere) = (self.shared.clone(), self.elsewhere.clone());
        thread_handle.spawn(async move {
            if let Err(error) = serve(received, &shared, &pass, elsewhere).await {
                tracing::debug!(%error, "connection lost");
            }
        });
    }
}

async fn serve(
    received: Received,
    shared: &Shared,
    pass: &ConnectionPermit,
    elsewhere: Handle,
) -> io::Result<()> {
    let client_conn = match received {
        Received::Session(connection) => connection.serve(elsewhere.clone()).await?,
        Received::ClientConnection(mut client_conn) => {
            client_conn.socket.move_here().map(|()| Some(client_conn))?
        }
    };
    match client_conn {
        // Most sessions never move: their tasks need no room for it.
        Some(client_conn) => Box::pin(client_conn.stay(shared, pass, &elsewhere)).await,
        None => Ok(()),
    }
}

fn drains() -> SqlError {
    SqlError::new(SqlState::CANNOT_CONNECT_NOW, "this node is draining").with_hint("Connect to another node.")
}
