//! `phantomdb start`: the node, its ports, the status block, and the drain at the end.

use crate::caller::HttpCaller;
use crate::config::{Authentication, Config, Options};
use crate::descriptors::{self, Shares};
use crate::gate::Gate;
use crate::http::{self, Status};
use crate::node::Node;
use crate::pgwire::{Listener, NetworkThreads, Shared};
use crate::{demo, machine, password, reload, telemetry};
use parking_lot::RwLock;
use sql::node::SqlNode;
use sql::shared::Sessions;
use sql::shared::hub::Places;
use std::net::SocketAddr;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;
use tokio::net::TcpListener;
use tokio::runtime::Handle;
use tokio::signal::unix::{SignalKind, signal};

/// Time that sessions get to end after they were told to.
const DRAIN: Duration = Duration::from_secs(5);
const DRAIN_POLL: Duration = Duration::from_millis(10);

/// Why the server did not start or ended badly, in one line.
#[derive(Debug, thiserror::Error)]
#[error("{0}")]
pub struct StartError(pub String);

fn failed(error: impl ToString) -> StartError {
    StartError(error.to_string())
}

/// A running server.
pub struct Server {
    pub sql_addr: SocketAddr,
    pub http_addr: SocketAddr,
    /// The password of `postgres`, when this start made it.
    pub password: Option<String>,
    pub(crate) shared: Arc<Shared>,
    /// In effect.
    pub(crate) config: Config,
    /// As it was read last: some of it waits for the next start.
    pub(crate) read: Config,
    node: Node,
    /// Outlive the listener: sessions end after it.
    threads: Arc<NetworkThreads>,
    status: Arc<Status>,
    listening: tokio::task::JoinHandle<()>,
    serving: tokio::task::JoinHandle<()>,
}

impl Server {
    /// Starts everything; the ports answer when it returns. Statements that take long run on the runtime that this is
    /// called on, which needs several threads.
    pub async fn start(read: &Config) -> Result<Server, StartError> {
        telemetry::init(read).map_err(failed)?;
        let threads = Arc::new(NetworkThreads::start().map_err(failed)?);
        // Ports first: a busy one must not cost a replay.
        let sql = bind(&threads, "SQL", read.sql_addr).await?;
        let web = bind(&threads, "HTTP", read.http_addr).await?;
        let (config, shares) = with_descriptors(read)?;
        let node = Node::open(&config, shares.engine).await.map_err(StartError)?;
        let places = Places { all: config.max_connections, reserved: config.reserved_connections };
        let sessions = Sessions::new(places, reload::shown(&config));
        let welcome = reload::welcome(&config).map_err(failed)?;
        let password = match config.authentication {
            Authentication::Trust => None,
            Authentication::Password => {
                password::ensure(&node.sql, &sessions, &config.data_dir).await.map_err(StartError)?
            }
        };
        let shared = Arc::new(Shared {
            node: node.sql.clone(),
            sessions: sessions.clone(),
            authentication: config.authentication,
            mock_secret: rand::random(),
            gate: Gate::new(config.max_connections + descriptors::LOGINS),
            welcome: RwLock::new(Arc::new(welcome)),
        });
        let db = node.sql.db.clone();
        let cluster = node.cluster.clone();
        let ready = AtomicBool::new(true);
        let sagas = node.sql.sagas.clone();
        let status = Arc::new(Status { ready, sessions: sessions.clone(), db, cluster, sagas });
        sql::saga_runner::start(&node.sql, &sessions, Arc::new(HttpCaller::new(&config.saga_urls)));
        let router = http::router(status.clone());
        let (sql_addr, http_addr) = (local(&sql)?, local(&web)?);
        let listener = Listener::new(sql, shared.clone(), threads.clone());
        let listening = threads.door().spawn(listener.run(Handle::current()));
        let serving = threads.door().spawn(async move {
            if let Err(error) = axum::serve(http::Port::new(web), router).await {
                tracing::error!(%error, "the HTTP port failed");
            }
        });
        Ok(Server {
            sql_addr,
            http_addr,
            password,
            shared,
            config,
            read: read.clone(),
            node,
            threads,
            status,
            listening,
            serving,
        })
    }

    /// The SQL layer, for what runs inside the process.
    pub(crate) fn sql(&self) -> &Arc<SqlNode> {
        &self.node.sql
    }

    pub(crate) fn sessions(&self) -> &Arc<Sessions> {
        &self.shared.sessions
    }

    /// Lets no one in any more, ends the sessions with 57P01 and closes the node.
    pub async fn shutdown(self) -> Result<(), StartError> {
        self.status.ready.store(false, Ordering::Release);
        self.listening.abort();
        // Their sessions end with the others.
        self.node.sql.sagas.close();
        let sessions = self.sessions();
        sessions.close();
        sessions.terminate_all();
        let end = tokio::time::Instant::now() + DRAIN;
        while !sessions.is_empty() && tokio::time::Instant::now() < end {
            tokio::time::sleep(DRAIN_POLL).await;
        }
        drop(self.threads);
        self.serving.abort();
        self.node.close().await.map_err(StartError)
    }

    /// What `start` prints.
    pub fn status_block(&self) -> String {
        let config = &self.config;
        let password = self.password.as_ref().map(|p| format!(":{p}")).unwrap_or_default();
        let mode = match config.authentication {
            Authentication::Trust => "sslmode=disable",
            Authentication::Password => "sslmode=require",
        };
        let mut text = format!(
            "PhantomDB {}\n  SQL         {}\n  HTTP        http://{}\n  data        {}\n  connect     postgresql://postgres{password}@{}/postgres?{mode}\n",
            env!("CARGO_PKG_VERSION"),
            self.sql_addr,
            self.http_addr,
            config.data_dir.display(),
            self.sql_addr,
        );
        match (config.authentication, &self.password) {
            (Authentication::Trust, _) => text.push_str("  security    none: no passwords, no TLS\n"),
            (_, Some(_)) => text
                .push_str("  password    shown this once; kept in postgres-password in the data directory\n"),
            (_, None) => {}
        }
        text
    }
}

/// The configuration with as many clients as there are descriptors for.
fn with_descriptors(config: &Config) -> Result<(Config, Shares), StartError> {
    let limit = machine::file_limit().map_err(failed)?;
    let (shares, wanted) = (Shares::of(limit, config.max_connections), config.max_connections);
    if shares.sessions < wanted {
        tracing::warn!(
            limit,
            "max-connections is {}, not {wanted}: the process may open few files",
            shares.sessions
        );
    }
    let reserved_connections = config.reserved_connections.min(shares.sessions.saturating_sub(1));
    Ok((Config { max_connections: shares.sessions, reserved_connections, ..config.clone() }, shares))
}

async fn bind(threads: &NetworkThreads, name: &str, address: SocketAddr) -> Result<TcpListener, StartError> {
    let bound = threads.door().spawn(TcpListener::bind(address)).await.map_err(failed)?;
    bound.map_err(|error| StartError(format!("cannot listen on {address} ({name}): {error}")))
}

fn local(listener: &TcpListener) -> Result<SocketAddr, StartError> {
    listener.local_addr().map_err(failed)
}

/// Runs until SIGTERM or SIGINT, then drains. SIGHUP reads the configuration again.
pub async fn run(options: Options) -> Result<(), StartError> {
    run_with(options, async |_| Ok(String::new())).await
}

/// Like `run` with the sample data in it, or without.
pub async fn run_demo(options: Options, with_data: bool) -> Result<(), StartError> {
    run_with(options, async |server| {
        let data = if with_data { demo::load(server).await? } else { "none".to_owned() };
        Ok(format!("  sample data {data}\n  Ctrl-C ends the server and removes its directory.\n"))
    })
    .await
}

/// Prints the status block and what `prepare` adds to it once the server is up.
async fn run_with(
    options: Options,
    prepare: impl AsyncFnOnce(&Server) -> Result<String, StartError>,
) -> Result<(), StartError> {
    let config = options.clone().load().map_err(failed)?;
    let mut terminate = signal(SignalKind::terminate()).map_err(failed)?;
    let mut interrupt = signal(SignalKind::interrupt()).map_err(failed)?;
    let mut hangup = signal(SignalKind::hangup()).map_err(failed)?;
    let mut server = Server::start(&config).await?;
    let serve = async {
        let more = prepare(&server).await?;
        print(&(server.status_block() + &more));
        loop {
            tokio::select! {
                _ = hangup.recv() => {}
                () = server.sessions().reload_asked() => {}
            }
            server.reload(options.clone());
        }
    };
    let served = tokio::select! {
        served = serve => served,
        _ = terminate.recv() => Ok(()),
        _ = interrupt.recv() => Ok(()),
    };
    tracing::info!("shutting down");
    let down = server.shutdown().await;
    served.and(down)
}

/// Writes to standard output; a closed one is no reason to stop.
fn print(text: &str) {
    use std::io::Write;
    let _ = std::io::stdout().write_all(text.as_bytes());
}
