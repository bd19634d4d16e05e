//! The command line.

use crate::config::Options;
pub use crate::encryption::KeyOptions;
use clap::{Parser, Subcommand};
use cluster::rotation::RotationStep;
use std::path::PathBuf;

/// A PostgreSQL-compatible distributed database.
#[derive(Parser)]
#[command(name = "phantomdb", version = cluster::version::full())]
pub struct Cli {
    #[command(subcommand)]
    pub command: Command,
}

#[derive(Subcommand)]
pub enum Command {
    /// Start a node
    Start(Box<Options>),
    /// Start a temporary server with sample data, which is deleted when it ends
    Demo(Box<Demo>),
    /// Run SQL in a shell, or from a script or a plain dump
    Sql(WithServer<shell::Sql>),
    /// Load CSV, TSV, JSON, JSON Lines, Parquet or xlsx files into a table, or move a PostgreSQL database here
    Import(WithServer<shell::Import>),
    /// Write a table or the result of a query as CSV, JSON Lines or Parquet
    Export(WithServer<shell::Export>),
    /// Watch the load of the nodes, and the busy sessions
    Top(WithServer<shell::Top>),
    /// List sessions, cancel their statements, or end them
    Session(WithServer<shell::Manage<shell::SessionAction>>),
    /// List, pause, resume or cancel background jobs
    Job(WithServer<shell::Manage<shell::JobAction>>),
    /// List sagas, and repair stuck ones
    Saga(WithServer<shell::Manage<shell::SagaAction>>),
    /// List, create, read or drop replication slots
    Slot(WithServer<shell::Manage<shell::SlotAction>>),
    /// Check a server or cluster for what needs attention; exit with 1 if there is a problem
    Doctor(WithServer<shell::Doctor>),
    /// Show the nodes of a cluster, drain one, or take one out
    #[command(subcommand)]
    Node(NodeCommand),
    /// Show a cluster
    #[command(subcommand)]
    Cluster(ClusterCommand),
    /// Take a backup, or look after those at a location
    #[command(subcommand)]
    Backup(BackupCommand),
    /// Make a new data directory from backups
    Restore(Restore),
    /// Make a stopped node a cluster of its own, after the others are lost
    Recover(Recover),
    /// Have a stopped node make postgres a superuser with a new password at its next start
    ResetAccess {
        /// Data directory of a node that is alone, or of any member of a cluster
        #[arg(long, env = "PHANTOMDB_DATA_DIR", value_name = "DIR")]
        data_dir: PathBuf,
    },
    /// Show the keys of an encrypted data directory, or print one of its files
    #[command(subcommand)]
    Encryption(EncryptionCommand),
    /// Collect what is needed to look into a problem
    #[command(subcommand)]
    Debug(DebugCommand),
    /// Print the script that completes commands and options in a shell
    Completions { shell: clap_complete::Shell },
    /// Write the man pages into a directory
    ManPages { dir: PathBuf },
    /// Print the version
    Version,
}

#[derive(clap::Args)]
pub struct WithServer<C: clap::Args> {
    #[command(flatten)]
    pub command: C,
    #[command(flatten)]
    pub server: SqlServer,
}

#[derive(clap::Args)]
pub struct Demo {
    #[command(flatten)]
    pub options: Options,
    /// Load no sample data, and run no sample clients
    #[arg(long)]
    pub no_load: bool,
    /// Number of nodes, up to 9; enter a node's number to kill or restart its process
    #[arg(long, value_name = "N", default_value_t = 1, value_parser = clap::value_parser!(u32).range(1..=9))]
    pub nodes: u32,
    /// Number of regions, up to 3, which are --region-latency apart [default of that: 60ms]
    #[arg(long, value_name = "N", default_value_t = 1, value_parser = clap::value_parser!(u32).range(1..=3))]
    pub regions: u32,
}

#[derive(Subcommand)]
pub enum NodeCommand {
    /// List the nodes
    Status(Show),
    /// Tell whether every range would go on committing without a node; exit with 1 if not
    CanStop {
        /// The node, as `node status` lists it
        id: u64,
        #[command(flatten)]
        show: Show,
    },
    /// Move leadership away from a node and keep new clients off it, until it starts again
    Drain(OneNode),
    /// Take a node out of the cluster for good
    Decommission {
        #[command(flatten)]
        node: OneNode,
        /// Allow fewer than three nodes to be left, which survive no failure
        #[arg(long)]
        allow_fewer: bool,
    },
    /// Take back a drain, or a decommissioning that has not ended
    Recommission(OneNode),
}

#[derive(Subcommand)]
pub enum ClusterCommand {
    /// Show the leader, the voters and how many failures they survive; fails without a leader
    Status(Show),
    /// Replace the certificate authority of the nodes and the join token, while the cluster runs
    Rotate(Rotate),
    /// Revive the ranges that some lost nodes have left without a majority, and decommission these nodes
    Recover {
        /// The ids of the nodes that are gone for good, with commas
        #[arg(long, value_name = "IDS", value_delimiter = ',', required = true)]
        lost_nodes: Vec<u64>,
        /// Do it; without this, only show what would be lost
        #[arg(long)]
        accept_data_loss: bool,
        #[command(flatten)]
        target: Target,
    },
}

#[derive(clap::Args)]
#[command(group = clap::ArgGroup::new("change").required(true))]
pub struct Rotate {
    /// A file that holds the new join token
    #[arg(long, value_name = "FILE", group = "change")]
    pub new_token_file: Option<PathBuf>,
    /// Replace only the certificate authority of the nodes
    #[arg(long, group = "change")]
    pub keep_token: bool,
    /// Replace also the authority that clients trust, and keep the token; pauses after trust, until --resume
    #[arg(long, group = "change")]
    pub sql_authority: bool,
    /// Continue the rotation that has begun
    #[arg(long, group = "change")]
    pub resume: bool,
    /// Begin no rotation if the credentials have reached this generation
    #[arg(long, value_name = "N", conflicts_with = "resume")]
    pub generation: Option<u64>,
    /// Pause after the step trust or sign, while both tokens work
    #[arg(long, value_name = "STEP", value_parser = pausing_step)]
    pub until: Option<RotationStep>,
    /// Return as soon as the rotation has begun
    #[arg(long)]
    pub no_wait: bool,
    #[command(flatten)]
    pub show: Show,
}

fn pausing_step(name: &str) -> Result<RotationStep, &'static str> {
    let step = RotationStep::ALL.into_iter().find(|step| step.can_pause() && step.name() == name);
    step.ok_or("a rotation can pause after trust or sign")
}

#[derive(clap::Args)]
pub struct Show {
    /// Print JSON
    #[arg(long)]
    pub json: bool,
    #[command(flatten)]
    pub target: Target,
}

#[derive(clap::Args)]
pub struct OneNode {
    /// The node, as `node status` lists it
    pub id: u64,
    #[command(flatten)]
    pub target: Target,
}

/// Any running node of the cluster.
#[derive(clap::Args)]
pub struct Target {
    /// Data directory of a running node on this machine, which has its address and the join token [default: ./phantom-data]
    #[arg(long, env = "PHANTOMDB_DATA_DIR", value_name = "DIR")]
    pub data_dir: Option<PathBuf>,
    /// The rpc address of any node, in place of --data-dir
    #[arg(long, value_name = "HOST:PORT", conflicts_with_all = ["url", "server_cert"])]
    pub host: Option<String>,
    /// With --host: the cluster is insecure
    #[arg(long, env = "PHANTOMDB_INSECURE", num_args = 0..=1, default_missing_value = "true", require_equals = true)]
    pub insecure: Option<bool>,
    /// With --host: the join token
    #[arg(long, env = "PHANTOMDB_JOIN_TOKEN", value_name = "TEXT", hide_env_values = true)]
    pub join_token: Option<String>,
    /// With --host: a file that holds the join token
    #[arg(long, env = "PHANTOMDB_JOIN_TOKEN_FILE", value_name = "FILE")]
    pub join_token_file: Option<PathBuf>,
    #[command(flatten)]
    pub keys: KeyOptions,
    #[command(flatten)]
    pub server: SqlServer,
}

#[derive(clap::Args)]
pub struct Recover {
    /// Data directory of the node that is left, which must be stopped
    #[arg(long, env = "PHANTOMDB_DATA_DIR", value_name = "DIR")]
    pub data_dir: PathBuf,
    /// Do it; without this the command only says what may be lost
    #[arg(long)]
    pub accept_data_loss: bool,
    #[command(flatten)]
    pub keys: KeyOptions,
}

#[derive(Subcommand)]
pub enum BackupCommand {
    /// Have a running server write a backup; location and passphrase file are the server's
    Create(CreateBackup),
    /// List the backups, and the times that can be restored
    List {
        #[command(flatten)]
        place: BackupPlace,
        /// Print JSON
        #[arg(long)]
        json: bool,
    },
    /// Read every file and merge them as a restore does; fails if one is damaged or missing
    Verify {
        #[command(flatten)]
        place: BackupPlace,
        /// Print JSON
        #[arg(long)]
        json: bool,
    },
    /// Remove what only older points in time need; the newest full backup stays
    Prune {
        #[command(flatten)]
        place: BackupPlace,
        /// How far back a restore shall reach, like 7d
        #[arg(long, value_name = "TIME")]
        keep: String,
    },
}

#[derive(clap::Args)]
pub struct BackupPlace {
    /// A directory, s3://bucket/prefix, gs://bucket/prefix or az://container/prefix
    pub location: String,
    /// A file with the passphrase that encrypts the backups
    #[arg(long, value_name = "FILE")]
    pub passphrase_file: Option<String>,
}

#[derive(clap::Args)]
pub struct CreateBackup {
    #[command(flatten)]
    pub place: BackupPlace,
    /// Only this database [default: the whole cluster]
    #[arg(long, value_name = "NAME")]
    pub database: Option<String>,
    /// Only what has changed since the last backup there
    #[arg(long)]
    pub incremental: bool,
    #[command(flatten)]
    pub server: SqlServer,
}

#[derive(Clone, clap::Args)]
pub struct SqlServer {
    /// The SQL port of any node, as a URL or connection string of libpq; PG… variables and ~/.pgpass supply the rest
    #[arg(long, value_name = "URL", global = true)]
    pub url: Option<String>,
    /// Use TLS, and trust this certificate: certs/server.crt of the data directory, or an authority's
    #[arg(long, value_name = "FILE", global = true)]
    pub server_cert: Option<PathBuf>,
}

impl SqlServer {
    pub(crate) fn is_given(&self) -> bool {
        self.url.is_some() || self.server_cert.is_some()
    }
}

#[derive(clap::Args)]
pub struct Restore {
    /// Where the backups are: a directory, s3://bucket/prefix, gs://bucket/prefix or az://container/prefix
    #[arg(long, value_name = "LOCATION")]
    pub from: String,
    /// The point in time, like '2026-12-23 10:15:07', in UTC unless it has an offset [default: the newest there is]
    #[arg(long, value_name = "TIME")]
    pub to: Option<String>,
    /// Restore this backup; with --to, restore the cluster that made it to that time
    #[arg(long, value_name = "ID")]
    pub backup: Option<String>,
    /// A file with the passphrase of encrypted backups
    #[arg(long, value_name = "FILE")]
    pub passphrase_file: Option<String>,
    /// Leave the rows of tables to a cluster of so many nodes, which loads them once they have joined; for data that fits on no single disk
    #[arg(long, value_name = "COUNT", value_parser = clap::value_parser!(u16).range(2..=256))]
    pub nodes: Option<u16>,
    /// The directory to make; it must be empty
    #[arg(long, env = "PHANTOMDB_DATA_DIR", value_name = "DIR")]
    pub data_dir: PathBuf,
    #[command(flatten)]
    pub keys: KeyOptions,
}

#[derive(Subcommand)]
pub enum EncryptionCommand {
    /// Show the master key, and the bytes under each data key
    Status {
        #[command(flatten)]
        dir: DataDir,
        /// Print JSON
        #[arg(long)]
        json: bool,
    },
    /// Print a file as plaintext
    Cat {
        /// Its path within the data directory, such as join-token or postgres-password
        file: PathBuf,
        #[command(flatten)]
        dir: DataDir,
    },
}

#[derive(clap::Args)]
pub struct DataDir {
    /// Data directory of a running or stopped node
    #[arg(long, env = "PHANTOMDB_DATA_DIR", value_name = "DIR")]
    pub data_dir: PathBuf,
    #[command(flatten)]
    pub keys: KeyOptions,
}

#[derive(Subcommand)]
pub enum DebugCommand {
    /// Write definitions, statistics, settings, history and the log of all nodes into a tar archive
    Bundle(Bundle),
}

#[derive(clap::Args)]
pub struct Bundle {
    /// The archive; it must not exist
    #[arg(long, value_name = "FILE", default_value = "phantomdb-debug.tar")]
    pub output: PathBuf,
    /// A file with a statement, to add it and its plan; it does not run
    #[arg(long, value_name = "FILE")]
    pub statement: Option<PathBuf>,
    /// How much history to add
    #[arg(long, value_name = "N", default_value_t = 6, value_parser = clap::value_parser!(u32).range(1..=720))]
    pub hours: u32,
    /// Add what may hold users' data: common values, keys, statements with their constants, function bodies
    #[arg(long)]
    pub include_values: bool,
    #[command(flatten)]
    pub server: SqlServer,
}
