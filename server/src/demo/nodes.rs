//! `phantomdb demo --nodes N`: a cluster of processes on this machine, which keys kill and start again.

use super::shopper::Shops;
use crate::admin::table;
use crate::config::{Authentication, Config, Options};
use crate::start::{Server, StartError, failed, print};
use cluster::net::Operator;
use std::net::{SocketAddr, TcpListener};
use std::path::PathBuf;
use std::process::Stdio;
use std::time::{Duration, Instant};
use tokio::process::{Child, Command};
use tokio::signal::unix::{SignalKind, signal};
use tokio::sync::mpsc;

/// Until all nodes have joined and caught up.
const STARTUP_TIMEOUT: Duration = Duration::from_secs(120);
/// Until every node leads a range, unless an option says otherwise.
const SPREAD_TIMEOUT: Duration = Duration::from_secs(5);
const CHECK_INTERVAL: Duration = Duration::from_millis(50);
const RPC_PORT: u16 = 7432;
const REGIONS: [&str; 3] = ["eu", "us", "asia"];
const REGION_LATENCY: &str = "60ms";

/// One node of the demo.
struct Member {
    dir: PathBuf,
    sql: SocketAddr,
    http: SocketAddr,
    rpc: SocketAddr,
    /// `None` in a demo of one region.
    locality: Option<String>,
    /// `None` while it is killed.
    process: Option<Child>,
}

struct Demo {
    config: Config,
    members: Vec<Member>,
    /// Options that a standalone node does not take, with their values.
    cluster_options: Vec<[String; 2]>,
}

/// Runs until Ctrl-C, SIGTERM or the key `q`. The data directory of `options` takes those of the nodes.
pub async fn run(options: Options, nodes: u32, regions: u32, with_load: bool) -> Result<(), StartError> {
    let (mut terminate, mut interrupt) =
        (signal(SignalKind::terminate()).map_err(failed)?, signal(SignalKind::interrupt()).map_err(failed)?);
    let mut demo = Demo::new(options, nodes, regions as usize)?;
    let ended = tokio::select! {
        ended = demo.show(with_load) => ended,
        _ = terminate.recv() => Ok(()),
        _ = interrupt.recv() => Ok(()),
    };
    for process in demo.members.iter_mut().filter_map(|member| member.process.as_mut()) {
        // It may have ended already.
        let _ = process.kill().await;
    }
    ended
}

impl Demo {
    fn new(mut options: Options, nodes: u32, regions: usize) -> Result<Demo, StartError> {
        let cluster_options = [
            ("--replace-after", options.replace_after.take()),
            ("--election-timeout", options.election_timeout.take()),
            ("--snapshot-rate", options.snapshot_rate.take()),
            ("--region-latency", options.region_latency.take().or(Some(REGION_LATENCY.to_owned()))),
        ];
        let cluster_options =
            cluster_options.into_iter().filter_map(|(flag, value)| Some([flag.to_owned(), value?]));
        let config = options.load().map_err(failed)?;
        if config.first_password.is_some() {
            return Err(failed("a demo of several nodes makes its own password"));
        }
        if config.key_source.is_some() {
            return Err(failed("a demo of several nodes is not encrypted"));
        }
        // Held until all are chosen, so that none is chosen twice.
        let mut held = vec![];
        let mut near = |first: SocketAddr, number: u16| -> Result<SocketAddr, StartError> {
            let wanted = if first.port() == 0 { 0 } else { first.port().saturating_add(number) };
            let port =
                TcpListener::bind((first.ip(), wanted)).or_else(|_| TcpListener::bind((first.ip(), 0)));
            held.push(port.map_err(failed)?);
            held[held.len() - 1].local_addr().map_err(failed)
        };
        // A demo that takes any SQL port claims no well-known port either.
        let rpc_port = if config.sql_addr.port() == 0 { 0 } else { RPC_PORT };
        let member = |number: u16| {
            let (sql, http) = (near(config.sql_addr, number)?, near(config.http_addr, number)?);
            let rpc = near(SocketAddr::from(([127, 0, 0, 1], rpc_port)), number)?;
            let (region, zone) = (REGIONS[usize::from(number) % regions], usize::from(number) / regions + 1);
            Ok(Member {
                locality: (regions > 1).then(|| format!("region={region},zone={region}-{zone}")),
                dir: config.data_dir.join(format!("node{}", number + 1)),
                sql,
                http,
                rpc,
                process: None,
            })
        };
        let members = (0..).take(nodes as usize).map(member).collect::<Result<_, StartError>>()?;
        Ok(Demo { config, members, cluster_options: cluster_options.collect() })
    }

    async fn show(&mut self, with_load: bool) -> Result<(), StartError> {
        let (password, data) = self.fill_first(with_load).await?;
        tokio::time::timeout(STARTUP_TIMEOUT, self.form())
            .await
            .map_err(|_| failed("the nodes did not come together"))??;
        let addresses = self.members.iter().map(|member| member.sql).collect();
        let shops = with_load.then(|| Shops { addresses, password: password.clone() });
        if let Some(shops) = &shops {
            open(shops).await.map_err(|error| failed(format!("the shops: {error:?}")))?;
        }
        print(&(self.status_block(password.as_deref(), &data) + &leaders(shops.as_ref()).await));
        let _load =
            shops.clone().map(|shops| tokio_util::task::AbortOnDropHandle::new(tokio::spawn(shops.run())));
        let mut keys = keys();
        while let Some(key) = keys.recv().await {
            match (key.as_str(), key.parse::<usize>().ok().filter(|n| (1..=self.members.len()).contains(n))) {
                ("q", _) => return Ok(()),
                (_, Some(number)) => self.toggle(number - 1).await?,
                _ => print(&(self.nodes().await + &leaders(shops.as_ref()).await)),
            }
        }
        // Without input, only a signal ends the demo.
        std::future::pending().await
    }

    /// The first node initializes its database standalone, as in a deployment that adds nodes later.
    async fn fill_first(&self, with_data: bool) -> Result<(Option<String>, String), StartError> {
        let (first, any) = (&self.members[0], SocketAddr::from(([127, 0, 0, 1], 0)));
        let config = Config {
            data_dir: first.dir.clone(),
            sql_addr: any,
            http_addr: any,
            log: "warn".into(),
            ..self.config.clone()
        };
        let server = Server::start(&config).await?;
        let data = if with_data { super::load(&server).await } else { Ok("none".to_owned()) };
        let password = server.password.clone();
        server.shutdown().await?;
        Ok((password, data?))
    }

    /// One after the other, so that a node's id is its key.
    async fn form(&mut self) -> Result<(), StartError> {
        for at in 0..self.members.len() {
            self.start(at)?;
            let voters = if at < 2 { 1 } else { 3 };
            let is_whole = |nodes: &[cluster::NodeStatus]| {
                let voting =
                    nodes.iter().filter(|node| matches!(node.role.as_str(), "leader" | "voter")).count();
                nodes.len() > at && voting >= voters && nodes.iter().all(|node| node.lag.is_some())
            };
            while !self.status().await.is_some_and(|nodes| is_whole(&nodes)) {
                let member = &mut self.members[at];
                if member.process.as_mut().is_some_and(|process| !matches!(process.try_wait(), Ok(None))) {
                    let log = std::fs::read_to_string(member.dir.with_extension("log")).unwrap_or_default();
                    return Err(failed(format!(
                        "node {} has ended: {}",
                        at + 1,
                        log.lines().last().unwrap_or_default()
                    )));
                }
                tokio::time::sleep(CHECK_INTERVAL).await;
            }
        }
        Ok(())
    }

    fn start(&mut self, at: usize) -> Result<(), StartError> {
        let (config, first, member) = (&self.config, &self.members[0], &self.members[at]);
        let mut command = Command::new(std::env::current_exe().map_err(failed)?);
        command.arg("start").arg("--data-dir").arg(&member.dir);
        for (flag, address) in [
            ("--sql-addr", member.sql),
            ("--http-addr", member.http),
            ("--rpc-addr", member.rpc),
            ("--join", first.rpc),
        ] {
            command.args([flag, &address.to_string()]);
        }
        command.args(passed_on(config, self.members.len())).args(self.cluster_options.iter().flatten());
        command.args(member.locality.iter().flat_map(|locality| ["--locality", locality]));
        if config.authentication == Authentication::Trust {
            command.args(["--insecure", "--insecure-anywhere"]);
        } else if at > 0 {
            command.arg("--join-token-file").arg(first.dir.join("join-token"));
        }
        let log = std::fs::File::options().create(true).append(true).open(member.dir.with_extension("log"));
        command
            .stdin(Stdio::null())
            .stdout(Stdio::null())
            .stderr(log.map_err(failed)?)
            .process_group(0)
            .kill_on_drop(true);
        crate::os::kill_with_parent(command.as_std_mut());
        self.members[at].process = Some(command.spawn().map_err(failed)?);
        Ok(())
    }

    async fn toggle(&mut self, at: usize) -> Result<(), StartError> {
        let done = match self.members[at].process.take() {
            Some(mut process) => process.kill().await.map(|()| "is killed").map_err(failed)?,
            None => self.start(at).map(|()| "starts again")?,
        };
        print(&format!("node {} {done}\n", at + 1));
        Ok(())
    }

    async fn status(&self) -> Option<Vec<cluster::NodeStatus>> {
        for member in self.members.iter().filter(|member| member.process.is_some()) {
            if let Ok(status) = Operator::of_directory(&member.dir).ok()?.status().await {
                return Some(status.nodes);
            }
        }
        None
    }

    async fn nodes(&self) -> String {
        self.status().await.map_or_else(|| "no node responds\n".to_owned(), |nodes| table(&nodes))
    }

    fn status_block(&self, password: Option<&str>, data: &str) -> String {
        let console = super::console_line(&self.config, self.members[0].http, password);
        let mut text = format!("PhantomDB {}, {} nodes\n", cluster::version::full(), self.members.len());
        for (member, id) in self.members.iter().zip(1..) {
            let locality =
                member.locality.as_ref().map(|locality| format!("  {locality}")).unwrap_or_default();
            text += &format!(
                "  node {id}      SQL {}  HTTP http://{}  rpc {}{locality}\n",
                member.sql, member.http, member.rpc
            );
        }
        let ports = Vec::from_iter(self.members.iter().map(|member| member.sql));
        let url = crate::tls::connect_url(&self.config, &self.members[0].dir, &ports, password);
        text + &format!(
            "  connect     {url}\n{console}  data, logs  {}\n  sample data {data}\n  \
             Type a node's number and Enter to kill it or to start it again, Enter alone to see nodes and leaders.\n  \
             q or Ctrl-C ends the cluster and removes its directory.\n",
            self.config.data_dir.display()
        )
    }
}

async fn open(shops: &Shops) -> Result<(), tokio_postgres::Error> {
    shops.open().await?;
    let deadline = Instant::now() + SPREAD_TIMEOUT;
    while !shops.are_spread().await? && Instant::now() < deadline {
        tokio::time::sleep(CHECK_INTERVAL).await;
    }
    Ok(())
}

async fn leaders(shops: Option<&Shops>) -> String {
    let Some(shops) = shops else { return String::new() };
    shops.leaders().await.unwrap_or_else(|error| format!("the leaders are not known: {error}\n"))
}

/// The demo's options for one of this many nodes, which share its memory.
fn passed_on(config: &Config, nodes: usize) -> Vec<std::ffi::OsString> {
    const MIN_MEMORY: u64 = 64 << 20;
    let urls = config.saga_urls.iter().map(|(name, url)| format!("{name}={url}"));
    let texts = [
        ("--memory", Some((config.memory / nodes as u64).max(MIN_MEMORY).to_string())),
        ("--cpus", config.millicpus.map(|millis| (f64::from(millis) / 1000.0).to_string())),
        ("--gc-ttl", Some(format!("{}ms", config.gc_ttl.as_millis()))),
        ("--btree-gc-ttl", Some(format!("{}ms", config.btree_gc_ttl.as_millis()))),
        ("--range-size", config.range_size.map(|bytes| bytes.to_string())),
        // Its load is too light for `auto`. The user's choice is among the defaults, which override this.
        ("--spread", Some("always".to_owned())),
        ("--saga-urls", Some(urls.collect::<Vec<_>>().join(","))),
        ("--max-connections", Some(config.max_connections.to_string())),
        ("--superuser-reserved-connections", Some(config.reserved_connections.to_string())),
        ("--authentication-timeout", Some(format!("{}s", config.authentication_timeout.as_secs()))),
        ("--locale", Some(config.locale.collate.clone())),
        ("--icu-locale", config.locale.icu.clone()),
        ("--console", value_name(&config.console.mode)),
        ("--http-hosts", Some(config.console.hosts.join(","))),
        ("--log-format", value_name(&config.log_format)),
        ("--log", Some(config.log.clone())),
    ];
    let texts = texts.into_iter().filter_map(|(flag, value)| Some([flag.into(), value?.into()]));
    let files = config
        .tls_files
        .iter()
        .flat_map(|(cert, key)| [["--tls-cert".into(), cert.into()], ["--tls-key".into(), key.into()]]);
    let defaults =
        config.defaults.iter().map(|(name, value)| ["--set".into(), format!("{name}={value}").into()]);
    let access = [
        ("--extension-dir", &config.extension_dir),
        ("--hba-file", &config.hba_file),
        ("--ident-file", &config.ident_file),
        ("--tls-client-ca", &config.tls_client_ca),
        ("--saga-tls-ca", &config.saga_tls_ca),
        ("--saga-headers-file", &config.saga_headers_file),
        ("--console-dir", &config.console.dir),
        ("--socket-dir", &config.socket_dir),
    ];
    let access = access.into_iter().filter_map(|(flag, path)| Some([flag.into(), path.as_ref()?.into()]));
    texts.chain(files).chain(access).chain(defaults).flatten().collect()
}

fn value_name(value: &impl clap::ValueEnum) -> Option<String> {
    value.to_possible_value().map(|value| value.get_name().to_owned())
}

/// Lines of the standard input, read by a thread that nobody waits for at the end.
fn keys() -> mpsc::Receiver<String> {
    let (sender, keys) = mpsc::channel(1);
    std::thread::spawn(move || {
        std::io::stdin()
            .lines()
            .map_while(Result::ok)
            .try_for_each(|line| sender.blocking_send(line.trim().to_owned()))
    });
    keys
}
