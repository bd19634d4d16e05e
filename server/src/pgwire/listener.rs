//! Accepts connections, and takes each one from its first byte to the thread where it is served.

use super::connection::Connection;
use super::input::Input;
use super::line::Line;
use super::startup::{self, Opened, Socket};
use super::threads::NetworkThreads;
use super::{auth, encode};
use crate::config;
use crate::gate::{Gate, Pass};
use crate::tls::Tls;
use parking_lot::RwLock;
use pgwire::messages::startup::Authentication;
use sql::node::SqlNode;
use sql::session::{Session, SessionStart};
use sql::settings::Source;
use sql::shared::Sessions;
use sql::shared::hub::{Client, Rank, Refused};
use sql::{SqlError, SqlState};
use std::io;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;
use tokio::net::{TcpListener, TcpStream};
use tokio::runtime::Handle;

/// Pause after an accept that failed, for want of file descriptors say.
const ACCEPT_PAUSE: Duration = Duration::from_millis(100);

/// What every connection uses.
pub struct Shared {
    pub node: Arc<SqlNode>,
    pub sessions: Arc<Sessions>,
    pub authentication: config::Authentication,
    /// Key of the verifiers that unknown roles seem to have.
    pub mock_secret: [u8; 32],
    pub(crate) gate: Arc<Gate>,
    pub welcome: RwLock<Arc<Welcome>>,
}

/// How clients are received. New connections take what is newest.
pub struct Welcome {
    pub tls: Option<Tls>,
    /// Time for everything before the first ReadyForQuery.
    pub authentication_timeout: Duration,
}

/// The SQL port.
pub struct Listener {
    listener: TcpListener,
    shared: Arc<Shared>,
    threads: Arc<NetworkThreads>,
}

impl Listener {
    pub fn new(listener: TcpListener, shared: Arc<Shared>, threads: Arc<NetworkThreads>) -> Listener {
        Listener { listener, shared, threads }
    }

    /// Accepts until dropped, on the network's door. Statements that take long run `elsewhere`.
    pub async fn run(self, elsewhere: Handle) {
        loop {
            match self.listener.accept().await {
                Ok((socket, peer)) => {
                    let pass = self.shared.gate.enter();
                    let receive = receive(socket, peer, pass, self.shared.clone());
                    let (threads, elsewhere) = (self.threads.clone(), elsewhere.clone());
                    tokio::spawn(async move {
                        match receive.await {
                            Ok(Some((connection, pass))) => threads.spawn(async move {
                                if let Err(error) = connection.serve(elsewhere).await {
                                    tracing::debug!(%peer, %error, "connection lost");
                                }
                                drop(pass);
                            }),
                            Ok(None) => {}
                            Err(error) => tracing::debug!(%peer, %error, "no login"),
                        }
                    });
                }
                Err(error) => {
                    tracing::warn!(%error, "accept failed");
                    tokio::time::sleep(ACCEPT_PAUSE).await;
                }
            }
        }
    }
}

/// From the first byte to the first ReadyForQuery; `None`: there is no session to be.
async fn receive(
    socket: TcpStream,
    peer: SocketAddr,
    pass: Pass,
    shared: Arc<Shared>,
) -> io::Result<Option<(Connection, Pass)>> {
    socket.set_nodelay(true)?;
    let welcome = shared.welcome.read().clone();
    let timeout = |why| Err(io::Error::new(io::ErrorKind::TimedOut, why));
    let begun = tokio::select! {
        begun = begin(socket, peer, &shared, &welcome) => begun?,
        () = tokio::time::sleep(welcome.authentication_timeout) => return timeout("no login in time"),
        () = std::future::poll_fn(|cx| pass.poll_turned_out(cx)) => return timeout("others need its place"),
    };
    pass.is_known();
    Ok(begun.map(|connection| (connection, pass)))
}

/// Everything up to the client's first turn: `None` when there is no session to be.
async fn begin(
    socket: TcpStream,
    peer: SocketAddr,
    shared: &Shared,
    welcome: &Welcome,
) -> io::Result<Option<Connection>> {
    let own = socket.local_addr().ok();
    let line = Line::open(&socket)?;
    let mut input = Input::default();
    let mut out = Vec::with_capacity(1024);
    let (mut socket, opened) =
        startup::open(socket, &mut input, welcome.tls.as_ref().map(|tls| &tls.acceptor)).await?;
    let startup = match opened {
        Opened::Session(startup) => startup,
        Opened::Closed => return Ok(None),
        Opened::Cancel { pid, secret } => {
            shared.sessions.cancel(pid, &secret);
            return Ok(None);
        }
        Opened::Refused(error) => {
            auth::refuse(&mut socket, &mut out, &error).await?;
            return Ok(None);
        }
    };
    if let Some(unknown) = &startup.unknown_options {
        encode::negotiate_version(&mut out, unknown);
    }
    if let Some(error) = needs_tls(&socket, peer, shared) {
        auth::refuse(&mut socket, &mut out, &error).await?;
        return Ok(None);
    }
    let login = auth::authenticate(&mut socket, &mut input, &mut out, (shared, welcome), &startup).await?;
    let session = login.and_then(|login| {
        shared.sessions.check_limit(login.role, &startup.user, login.connection_limit)?;
        let rank = if login.superuser { Rank::Superuser } else { Rank::Other };
        let entry = shared.sessions.enter(Some(Client { address: peer, rank })).map_err(not_entered)?;
        entry.handle.set_server(own);
        if socket.is_tls() {
            entry.handle.set_encrypted();
        }
        let mut session = Session::new(SessionStart {
            node: shared.node.clone(),
            entry,
            database: login.database,
            database_name: Arc::from(startup.database.as_str()),
            role: login.role,
            role_name: Arc::from(startup.user.as_str()),
            superuser: login.superuser,
        });
        for (name, value) in line.settings() {
            session.settings_mut().set_base(name, &value.to_string(), Source::Server)?;
        }
        session.apply_startup(&login.settings, &startup.settings)?;
        Ok(session)
    });
    match session {
        Ok(session) => {
            encode::authentication(&mut out, &Authentication::Ok);
            let mut connection = Connection::new((socket, line), input, out, session);
            connection.greet().await?;
            Ok(Some(connection))
        }
        Err(error) => {
            auth::refuse(&mut socket, &mut out, &error).await?;
            Ok(None)
        }
    }
}

fn not_entered(refused: Refused) -> SqlError {
    match refused {
        Refused::TooMany => SqlError::new(SqlState::TOO_MANY_CONNECTIONS, "sorry, too many clients already"),
        Refused::Reserved => SqlError::new(
            SqlState::TOO_MANY_CONNECTIONS,
            "remaining connection slots are reserved for non-replication superuser connections",
        ),
        Refused::ShuttingDown => {
            SqlError::new(SqlState::CANNOT_CONNECT_NOW, "the database system is shutting down")
        }
    }
}

/// Passwords and data leave the machine only encrypted.
fn needs_tls(socket: &Socket, peer: SocketAddr, shared: &Shared) -> Option<SqlError> {
    let must = shared.authentication == config::Authentication::Password && !peer.ip().is_loopback();
    (must && !socket.is_tls()).then(|| {
        SqlError::new(
            SqlState::INVALID_AUTHORIZATION_SPECIFICATION,
            format!("connections from {} must use TLS", peer.ip()),
        )
        .with_hint("Connect with sslmode=require or stronger.")
    })
}
