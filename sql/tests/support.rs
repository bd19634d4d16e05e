//! A node in memory, with its log on a simulated disk, and clients of it without a wire.

use sql::access::RowSink;
use sql::info::SessionInfo;
use sql::node::{SqlNode, SqlOptions};
use sql::resources::NodeMemory;
use sql::session::{Formats, Portal, Session, SessionStart, Step, run};
use sql::shared::session_registry::{self, ConnectionSlots, Rank};
use sql::shared::{Cluster, Peer, Sessions, SingleNode};
use sql::types::Datum;
use sql::{Oid, Result};
use std::net::{Ipv4Addr, SocketAddr, SocketAddrV4};
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;
use storage::engine::AnyEngine;
use storage::engine::mem::MemEngine;
use storage::log::{LogOptions, RaftLog};
use storage::vfs::SimVfs;
use txn::{Limits, TxnDb};

/// What clients say that they come from.
pub(crate) const CLIENT: Peer = Peer::Tcp(SocketAddr::V4(SocketAddrV4::new(Ipv4Addr::LOCALHOST, 1)));

pub(crate) async fn start(disk: SimVfs) -> Arc<SqlNode> {
    let db = TxnDb::new(store(disk), Limits::default()).unwrap();
    sql::start(db, options(Arc::new(SingleNode))).await.unwrap()
}

pub(crate) fn store(disk: SimVfs) -> cluster::Leader {
    store_with(disk, Arc::new(AnyEngine::from(MemEngine::new())))
}

pub(crate) fn store_with(disk: SimVfs, engine: Arc<AnyEngine>) -> cluster::Leader {
    let small = LogOptions { segment_bytes: 1 << 20, ..LogOptions::default() };
    let log = RaftLog::open(Arc::new(disk), Path::new("/log"), small).unwrap();
    let env = Arc::new(cluster::SystemEnv::default());
    cluster::Node::start(cluster::NodeOptions::default(), engine, log, env).unwrap().leader().unwrap()
}

pub(crate) fn options(cluster: Arc<dyn Cluster>) -> SqlOptions {
    SqlOptions {
        memory: NodeMemory::new(1 << 30),
        columnar_builds: Arc::default(),
        limit_bytes: 2 << 30,
        release_memory: || (),
        cluster,
        backups: None,
        tasks: None,
        vectors: None,
        locale: Default::default(),
    }
}

pub(crate) fn sessions() -> Arc<Sessions> {
    Sessions::new(ConnectionSlots { all: 100, reserved: 0 }, Default::default())
}

/// Waits for what happens by itself.
pub(crate) async fn comes(what: &str, mut is_there: impl FnMut() -> bool) {
    for _ in 0..6000 {
        if is_there() {
            return;
        }
        tokio::time::sleep(Duration::from_millis(5)).await;
    }
    panic!("in vain: {what}");
}

/// Drives a session as the server does.
pub(crate) struct Client(pub(crate) Session);

impl Client {
    pub(crate) fn new(node: &Arc<SqlNode>, sessions: &Arc<Sessions>, role: &str) -> Client {
        Client::with(node, sessions, role, &[])
    }

    /// With settings in its startup packet.
    pub(crate) fn with(
        node: &Arc<SqlNode>,
        sessions: &Arc<Sessions>,
        role: &str,
        settings: &[(String, String)],
    ) -> Client {
        Client::in_database(node, sessions, "postgres", role, settings)
    }

    pub(crate) fn in_database(
        node: &Arc<SqlNode>,
        sessions: &Arc<Sessions>,
        database: &str,
        role: &str,
        settings: &[(String, String)],
    ) -> Client {
        let login = run::login(node, database, role).unwrap().checked(database, role).unwrap();
        let mut session = Session::new(SessionStart {
            node: node.clone(),
            entry: sessions
                .enter(Some(session_registry::Client { address: CLIENT, rank: Rank::Other }))
                .unwrap(),
            database: login.database,
            database_name: database.into(),
            role: login.role,
            role_name: role.into(),
            superuser: login.superuser,
        });
        session.apply_startup(&login.settings, settings).unwrap();
        Client(session)
    }

    /// The rows of a query string's last statement, a line each.
    pub(crate) async fn rows(&mut self, text: &str) -> String {
        self.query(text).await.unwrap_or_else(|error| panic!("{text}: {error:?}"))
    }

    /// The SQLSTATE of a query string that fails.
    pub(crate) async fn error(&mut self, text: &str) -> &'static str {
        self.query(text).await.expect_err(text).code().code()
    }

    pub(crate) async fn query(&mut self, text: &str) -> Result<String> {
        self.0.begin_command();
        let result = async {
            let mut rows = String::new();
            for statement in self.0.batch(text)? {
                self.0.begin_command();
                let mut portal = self.0.open(statement)?;
                rows = self.fetch(&mut portal, None).await?.0;
            }
            Ok(rows)
        };
        let result = result.await;
        self.sync(result).await
    }

    /// Parse and Sync.
    pub(crate) async fn parse(&mut self, name: &str, text: &str) {
        let parsed = self.0.parse(name, text, vec![]).map(|prepared| self.0.keep_statement(name, prepared));
        self.sync(parsed).await.unwrap();
    }

    /// Bind with parameters as text.
    pub(crate) fn bind(&mut self, name: &str, params: &[&str]) -> Result<Portal> {
        let prepared = self.0.statement(name)?;
        let info = self.0.info()?;
        let values = prepared.params.iter().zip(params).map(|(ty, text)| run::input(*ty, text, &info));
        let values = values.collect::<Result<_>>()?;
        self.0.bind("", prepared, values, Formats::default())?;
        self.0.begin_execute("")
    }

    /// Bind, Execute and Sync.
    pub(crate) async fn execute(&mut self, name: &str, params: &[&str]) -> Result<String> {
        let result = match self.bind(name, params) {
            Ok(mut portal) => self.fetch(&mut portal, None).await.map(|(rows, _)| rows),
            Err(error) => Err(error),
        };
        self.sync(result).await
    }

    /// Execute: its rows, and how it ends.
    pub(crate) async fn fetch(&mut self, portal: &mut Portal, max: Option<u64>) -> Result<(String, Step)> {
        let types = portal.columns.iter().flat_map(|all| all.iter().map(|column| column.ty.oid)).collect();
        let mut sink = Lines { info: self.0.info()?, types, lines: vec![] };
        let mut step = self.0.run_now(portal, max, &mut sink).unwrap_or(Ok(Step::Paused))?;
        while let Step::Paused = step {
            step = self.0.run(portal, max.map(|max| max - sink.lines.len() as u64), &mut sink).await?;
        }
        Ok((sink.lines.join("\n"), step))
    }

    pub(crate) async fn sync<T>(&mut self, result: Result<T>) -> Result<T> {
        let result = match result {
            Ok(result) => self.0.sync().await.map(|()| result),
            failed => failed,
        };
        if result.is_err() {
            self.0.fail();
        }
        self.0.idle();
        result
    }
}

/// Rows as text, with bars between their values.
struct Lines {
    info: Arc<SessionInfo>,
    types: Vec<Oid>,
    lines: Vec<String>,
}

impl RowSink for Lines {
    fn row(&mut self, row: &[Datum]) -> Result<()> {
        let text = |(ty, value): (&Oid, &Datum)| {
            let mut out = vec![];
            match value {
                Datum::Null => out.extend(b"NULL"),
                value => run::output(*ty, value, &self.info, &mut out),
            }
            String::from_utf8(out).unwrap()
        };
        let values: Vec<String> = self.types.iter().zip(row).map(text).collect();
        self.lines.push(values.join("|"));
        Ok(())
    }

    fn is_full(&self) -> bool {
        self.lines.len() % 100 == 99
    }
}
