//! `phantomdb start`: the node, its ports, the status block, service manager notifications, and the drain at the end.

use crate::access::{KeyCache, Pauses};
use crate::config::{Authentication, Config, Options};
use crate::descriptors::{self, Shares};
use crate::history::History;
use crate::http::{self, Backend, Status};
use crate::http_client::SagaTargets;
use crate::node::{Node, Ports};
use crate::pgwire::{Cancels, Listener, NetworkThreads, Shared, SocketFile};
use crate::proxy::multiplexer::Multiplexers;
use crate::role::{DRAIN, Role, Serving, until};
use crate::{demo, huge_pages, machine, password, reload, telemetry, tls};
use cluster::net::ConnectionLimit;
use cluster::net::{Host, Link};
use cluster::{NodeId, Term};
use futures::future::BoxFuture;
use parking_lot::RwLock;
use sd_notify::NotifyState;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr};
use std::sync::atomic::{AtomicUsize, Ordering::Relaxed};
use std::sync::{Arc, Weak};
use std::time::Duration;
use tokio::net::{TcpListener, TcpSocket, UnixListener};
use tokio::runtime::Handle;
use tokio::signal::unix::{SignalKind, signal};
use tokio::task::JoinHandle;
use tokio_util::task::AbortOnDropHandle;

/// The time allowed for notifying clients of the shutdown, after the last session has ended.
const DISCONNECT_TIMEOUT: Duration = Duration::from_millis(250);

/// Why the server did not start or ended badly, in one line.
#[derive(Debug, thiserror::Error)]
#[error("{0}")]
pub struct StartError(pub String);

pub(crate) fn failed(error: impl ToString) -> StartError {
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
    /// The configuration as last read; parts of it take effect only after a restart.
    pub(crate) read: Config,
    /// Follows the lease; `None` when it has ended by itself.
    running: Option<JoinHandle<Result<(), String>>>,
    /// Outlives the accepting: sessions end after that.
    listener: Arc<Listener>,
    accepting: AbortOnDropHandle<()>,
    socket_file: Option<SocketFile>,
    serving: AbortOnDropHandle<()>,
    recording: AbortOnDropHandle<()>,
    resetting: AbortOnDropHandle<()>,
}

impl Server {
    /// Starts everything; the ports respond when it returns, and a node that needs no other has the lease. Statements that take
    /// long run on the runtime that this is called on, which needs several threads.
    ///
    /// Boxed: the code of a future is compiled by each crate that awaits it, and this one has all of a server's.
    pub fn start(read: &Config) -> BoxFuture<'_, Result<Server, StartError>> {
        Box::pin(Server::starting(read))
    }

    async fn starting(read: &Config) -> Result<Server, StartError> {
        telemetry::init(read).map_err(failed)?;
        let threads = Arc::new(NetworkThreads::start().map_err(failed)?);
        // Rules and ports first: a wrong line or a busy port must not cost a replay.
        reload::rules(read).map_err(failed)?;
        let saga_targets = SagaTargets::load(read).map_err(failed)?;
        let sql = bind(&threads, "SQL", read.sql_addr).await?;
        let web = bind(&threads, "HTTP", read.http_addr).await?;
        let rpc = read.cluster.as_ref().map(|cluster| bind_rpc(cluster.rpc_addr)).transpose()?;
        let (sql_addr, http_addr, status) = (local(&sql)?, local(&web)?, Arc::new(Status::new()));
        let (socket_file, unix) = bind_unix(&threads, read, sql_addr.port())?.unzip();
        let serving = http::serve(web, status.clone(), read.console.clone());
        let serving = AbortOnDropHandle::new(threads.accept_runtime().spawn(serving));
        let (config, shares) = with_descriptors(read)?;
        let ports = rpc.as_ref().map(|rpc| Ports { rpc, sql: sql_addr });
        let node = Node::open(&config, shares.engine, ports).await.map_err(StartError)?;
        let shared = Arc::new(Shared {
            login_config: RwLock::new(Arc::new(reload::login_config(&config, &node).map_err(failed)?)),
            role: Role::new(node, config.clone(), reload::shown(&config), saga_targets),
            pauses: Pauses::default(),
            issuer_keys: KeyCache::default(),
            connection_limit: ConnectionLimit::new(config.max_connections + descriptors::LOGINS),
            relayed: AtomicUsize::new(0),
            multiplexers: Multiplexers::default(),
            cancels: Cancels::default(),
        });
        let running = Some(run_role(&shared.role).await?);
        let resetting = password::reset_if_requested(shared.role.clone()).await;
        let listener = Arc::new(Listener { shared: shared.clone(), threads, elsewhere: Handle::current() });
        // Before the first session: a client that has run a statement expects /metrics and the API to answer.
        status.get_or_init(|| Backend { shared: shared.clone(), listener: Arc::downgrade(&listener) });
        let node = &shared.role.node;
        if let Some((net, rpc)) = node.net.as_ref().zip(rpc) {
            net.serve(&node.cluster, rpc, Box::new(RpcHost(Arc::downgrade(&listener))));
        }
        let accepting = AbortOnDropHandle::new(
            listener.threads.accept_runtime().spawn(Listener::clone(&listener).run(sql, unix)),
        );
        let recording = AbortOnDropHandle::new(tokio::spawn(History::record(shared.role.clone())));
        let (password, read) = (shared.role.password.lock().take(), read.clone());
        Ok(Server {
            sql_addr,
            http_addr,
            password,
            shared,
            config,
            read,
            running,
            listener,
            accepting,
            socket_file,
            serving,
            recording,
            resetting,
        })
    }

    /// Waits until the node cannot continue, and says why.
    async fn failure(&mut self) -> StartError {
        let expelled = async {
            match &self.shared.role.node.net {
                Some(net) => net.expelled().await,
                None => std::future::pending().await,
            }
        };
        let Some(running) = &mut self.running else { return failed("the node has stopped") };
        let ended = tokio::select! {
            rejection = expelled => return failed(rejection),
            ended = running => ended,
        };
        self.running = None;
        ended.map_or_else(failed, |ended| failed(ended.err().unwrap_or_default()))
    }

    /// Stops accepting clients, hands the lease over, ends the sessions of its clients with 57P01 and closes the node.
    pub async fn shutdown(self) -> Result<(), StartError> {
        let Server {
            shared, running, listener, accepting, socket_file, serving, recording, resetting, ..
        } = self;
        shared.role.close();
        drop((accepting, socket_file, recording, resetting));
        let ended = match running {
            Some(running) => running.await.map_err(failed).and_then(|ended| ended.map_err(StartError)),
            None => Ok(()),
        };
        until(DRAIN, || shared.relayed.load(Relaxed) == 0).await;
        until(DISCONNECT_TIMEOUT, || listener.threads.connections() == 0).await;
        drop((listener, serving));
        let closed = shared.role.node.close().await.map_err(StartError);
        ended.and(closed)
    }

    /// What `start` prints. It has no password, because even a terminal's output may be logged, as Docker's is.
    pub fn status_block(&self) -> String {
        self.status_block_with(None)
    }

    fn status_block_with(&self, shown_password: Option<&str>) -> String {
        let config = &self.config;
        let mut text = format!(
            "PhantomDB {}\n  SQL         {}\n  HTTP        http://{}\n  data        {}\n  connect     {}\n",
            cluster::version::full(),
            self.sql_addr,
            self.http_addr,
            config.data_dir.display(),
            tls::connect_url(config, &config.data_dir, &[self.sql_addr], shown_password),
        );
        if let Some(file) = &self.socket_file {
            text.push_str(&format!("  socket      {}\n", file.path().display()));
        }
        if let Some(net) = &self.shared.role.node.net {
            let (id, cluster) = (net.identity().id().0, net.identity().cluster());
            text.push_str(&format!("  node        {id} of cluster {cluster}, rpc {}\n", net.address()));
        }
        match (config.authentication, &self.password) {
            (Authentication::Trust, _) => text.push_str("  security    none: no passwords, no TLS\n"),
            (_, Some(_)) => {
                let file = config.data_dir.join(password::FILE);
                text.push_str(&format!("  password    stored in {}\n", file.display()));
            }
            (_, None) => {}
        }
        text
    }
}

/// Where a client on this machine finds a port that listens at `address`.
pub(crate) fn reachable(address: SocketAddr) -> SocketAddr {
    match address.ip() {
        IpAddr::V4(Ipv4Addr::UNSPECIFIED) => (Ipv4Addr::LOCALHOST, address.port()).into(),
        IpAddr::V6(Ipv6Addr::UNSPECIFIED) => (Ipv6Addr::LOCALHOST, address.port()).into(),
        _ => address,
    }
}

/// Starts to follow the lease. If this node has it already, returns when sessions can run, unless that takes other nodes.
async fn run_role(role: &Arc<Role>) -> Result<JoinHandle<Result<(), String>>, StartError> {
    let awaits_nodes = role.node.net.is_some() && role.restore_progress().is_some();
    let (mut serving, leads) = (role.serving(), role.node.cluster.leader().is_some() && !awaits_nodes);
    let mut running = tokio::spawn(role.clone().run());
    tokio::select! {
        _ = serving.wait_for(|now| !leads || matches!(now, Serving::Here(_) | Serving::At(..))) => Ok(running),
        ended = &mut running => Err(ended.map_or_else(failed, |ended| failed(ended.err().unwrap_or_default()))),
    }
}

/// Handles the rpc connections that are meant for the layers above the cluster.
struct RpcHost(Weak<Listener>);

impl Host for RpcHost {
    fn client(&self, link: Link) {
        if let Some(listener) = self.0.upgrade() {
            listener.take(link);
        }
    }

    fn query(&self, link: Link) {
        if let Some(listener) = self.0.upgrade()
            && let Some(following) = listener.shared.role.following()
        {
            listener.elsewhere.spawn(following.serve(link));
        }
    }

    fn tasks(&self, channel: Arc<cluster::rpc::Channel>) {
        match self.0.upgrade().and_then(|listener| listener.shared.role.tasks.clone()) {
            Some(tasks) => tasks.serve(&channel),
            None => channel.close(),
        }
    }

    fn history(&self, link: Link) {
        if let Some(listener) = self.0.upgrade() {
            let role = &listener.shared.role;
            role.node.history.serve(link, role.checker.clone());
        }
    }

    fn contents(&self, spans: &cluster::SpanSet) -> Option<Vec<String>> {
        let services = self.0.upgrade()?.shared.role.services()?;
        Some(sql::node::contents_of(&services.sql.catalog.all(), spans))
    }

    fn prepare_reset(&self, ranges: Vec<Arc<cluster::Descriptor>>) -> BoxFuture<'static, Result<(), String>> {
        let task = self.0.upgrade().and_then(|listener| {
            let services = listener.shared.role.services().filter(|it| it.of_leader().is_some())?;
            Some(listener.elsewhere.spawn(sql::before_reset(services.sql.clone(), ranges)))
        });
        Box::pin(async move {
            let done = task.ok_or("the leader has not loaded the catalog yet")?.await;
            done.map_err(|error| error.to_string())?.map_err(|error| error.to_string())
        })
    }

    fn range_notes(&self) -> Vec<cluster::net::RangeNote> {
        let services = self.0.upgrade().and_then(|listener| listener.shared.role.services());
        services
            .as_ref()
            .and_then(|it| it.of_leader())
            .map(|it| it.balancer.range_notes())
            .unwrap_or_default()
    }

    fn rpc(&self, link: Link, from: NodeId, term: Term) {
        if let Some(listener) = self.0.upgrade() {
            listener.shared.role.accept_channel(link, from, term, listener.elsewhere.clone());
        }
    }

    fn store_format(&self, format: cluster::Format) -> std::io::Result<()> {
        let listener = self.0.upgrade().ok_or_else(|| std::io::Error::other("it is shutting down"))?;
        listener.shared.role.node.store.raise(format).map_err(std::io::Error::other)
    }

    fn reload(&self) {
        // A gateway is asked over its channel.
        if let Some(listener) = self.0.upgrade().filter(|it| it.shared.role.services().is_none()) {
            listener.shared.role.reload.notify_one();
        }
    }

    fn follow_sql_trust(&self) -> std::io::Result<()> {
        let listener = self.0.upgrade().ok_or_else(|| std::io::Error::other("it is shutting down"))?;
        reload::follow_sql_trust(&listener.shared).map_err(std::io::Error::other)
    }

    fn reset_access(&self, verifier: String) -> BoxFuture<'static, Result<(), String>> {
        let spawn =
            |it: Arc<Listener>| it.elsewhere.spawn(password::reset(it.shared.role.leading(), verifier));
        let task = self.0.upgrade().map(spawn);
        Box::pin(async move { task.ok_or("it is shutting down")?.await.map_err(|error| error.to_string())? })
    }
}

/// The configuration with as many clients as there are descriptors for.
fn with_descriptors(config: &Config) -> Result<(Config, Shares), StartError> {
    let limit = machine::file_limit().map_err(failed)?;
    let (each, wanted) = (descriptors::per_client(config.cluster.is_some()), config.max_connections);
    let shares = Shares::of(limit, wanted.saturating_mul(each));
    let shares = Shares { sessions: shares.sessions / each, ..shares };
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
    /// Connections that the kernel queues in a storm of logins, up to its own maximum (`somaxconn`).
    const BACKLOG: u32 = 16_384;
    let listen = async move {
        let socket = if address.is_ipv4() { TcpSocket::new_v4() } else { TcpSocket::new_v6() }?;
        socket.set_reuseaddr(true)?;
        socket.bind(address)?;
        socket.listen(BACKLOG)
    };
    let bound = threads.accept_runtime().spawn(listen).await.map_err(failed)?;
    bound.map_err(|error| StartError(format!("cannot listen on {address} ({name}): {error}")))
}

fn bind_unix(
    threads: &NetworkThreads,
    config: &Config,
    port: u16,
) -> Result<Option<(SocketFile, UnixListener)>, StartError> {
    let Some(dir) = &config.socket_dir else { return Ok(None) };
    let (file, listener) = SocketFile::bind(dir, port).map_err(StartError)?;
    let _accept_runtime = threads.accept_runtime().enter();
    Ok(Some((file, UnixListener::from_std(listener).map_err(failed)?)))
}

fn bind_rpc(address: SocketAddr) -> Result<std::net::TcpListener, StartError> {
    let bound = std::net::TcpListener::bind(address);
    bound.map_err(|error| StartError(format!("cannot listen on {address} (rpc): {error}")))
}

fn local(listener: &TcpListener) -> Result<SocketAddr, StartError> {
    listener.local_addr().map_err(failed)
}

/// Runs until SIGTERM or SIGINT, then drains. SIGHUP reads the configuration again.
pub async fn run(options: Options) -> Result<(), StartError> {
    run_with(options, async |server| Ok(server.status_block())).await
}

/// Like `run` with the sample data in it, or without. It prints the password, which ends with the process.
pub async fn run_demo(options: Options, with_data: bool) -> Result<(), StartError> {
    run_with(options, async |server| {
        let data = if with_data { demo::load(server).await? } else { "none".to_owned() };
        if with_data {
            demo::start_load(server);
        }
        let console = demo::console_line(&server.config, server.http_addr, server.password.as_deref());
        let status = server.status_block_with(server.password.as_deref());
        Ok(format!(
            "{status}{console}  sample data {data}\n  Ctrl-C ends the server and removes its directory.\n"
        ))
    })
    .await
}

/// Runs `prepare` once the server is up, and prints its text.
async fn run_with(
    options: Options,
    prepare: impl AsyncFnOnce(&Server) -> Result<String, StartError>,
) -> Result<(), StartError> {
    let config = options.clone().load().map_err(failed)?;
    let mut terminate = signal(SignalKind::terminate()).map_err(failed)?;
    let mut interrupt = signal(SignalKind::interrupt()).map_err(failed)?;
    let mut hangup = signal(SignalKind::hangup()).map_err(failed)?;
    crate::allocator::enforce_limit(config.memory).map_err(failed)?;
    let is_alone = config.cluster.is_none();
    let mut server = tokio::select! {
        server = Server::start(&config) => server?,
        // Looking for a cluster may take a minute.
        _ = terminate.recv(), if !is_alone => return Ok(()),
        _ = interrupt.recv(), if !is_alone => return Ok(()),
    };
    huge_pages::map_code(config.memory);
    let role = server.shared.role.clone();
    let serve = async {
        print(&prepare(&server).await?);
        // A member does not wait for a leader: the machines of the others may be started only after this one.
        notify(&[NotifyState::Ready, NotifyState::Status(&format!("SQL at {}", server.sql_addr))]);
        loop {
            tokio::select! {
                _ = hangup.recv() => server.reload_stored(),
                () = role.reload.notified() => server.reload_followers(),
                failure = server.failure() => return Err(failure),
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
    notify(&[NotifyState::Stopping]);
    let down = server.shutdown().await;
    served.and(down)
}

/// Notifies systemd, if it has started this process and wants to know.
fn notify(state: &[NotifyState<'_>]) {
    if let Err(error) = sd_notify::notify(state) {
        tracing::warn!(%error, "the service manager cannot be reached at NOTIFY_SOCKET");
    }
}

/// Writes to standard output; a closed one is no reason to stop.
pub(crate) fn print(text: &str) {
    use std::io::Write;
    let _ = std::io::stdout().write_all(text.as_bytes());
}
