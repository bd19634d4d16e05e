//! The command line.

use crate::config::Options;
use clap::{Parser, Subcommand};
use std::path::PathBuf;

/// A PostgreSQL-compatible distributed database.
#[derive(Parser)]
#[command(name = "phantomdb", version)]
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
    /// Show the nodes of a cluster, drain one, or take one out
    #[command(subcommand)]
    Node(NodeCommand),
    /// Show a cluster
    #[command(subcommand)]
    Cluster(ClusterCommand),
    /// Make a stopped node a cluster of its own, after the others are lost
    Recover(Recover),
    /// Print the script that completes commands and options in a shell
    Completions { shell: clap_complete::Shell },
    /// Write the man pages into a directory
    ManPages { dir: PathBuf },
    /// Print the version
    Version,
}

#[derive(clap::Args)]
pub struct Demo {
    #[command(flatten)]
    pub options: Options,
    /// Leave the sample data out, and the orders that keep coming in a cluster
    #[arg(long)]
    pub no_load: bool,
    /// Number of nodes, up to 7: each a process, which keys kill and start again
    #[arg(long, value_name = "N", default_value_t = 1, value_parser = clap::value_parser!(u32).range(1..=7))]
    pub nodes: u32,
}

#[derive(Subcommand)]
pub enum NodeCommand {
    /// List the nodes
    Status(Show),
    /// Move the lead away from a node and keep new clients off it, until it starts again
    Drain(OneNode),
    /// Take a node out of the cluster for good
    Decommission(OneNode),
    /// Take back a drain, or a decommissioning that has not ended
    Recommission(OneNode),
}

#[derive(Subcommand)]
pub enum ClusterCommand {
    /// Tell the leader, the voters and how many failures they survive; fails without a leader
    Status(Show),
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
    #[arg(long, value_name = "HOST:PORT")]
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
}

#[derive(clap::Args)]
pub struct Recover {
    /// Data directory of the node that is left, which must be stopped
    #[arg(long, env = "PHANTOMDB_DATA_DIR", value_name = "DIR")]
    pub data_dir: PathBuf,
    /// Do it; without this the command only says what may be lost
    #[arg(long)]
    pub accept_data_loss: bool,
}
