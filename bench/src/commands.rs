//! The subcommands. Each module holds the options of one subcommand and prints its report.

mod catalog_speed;
mod cliffs;
mod cluster_speed;
mod ddl_speed;
mod loads;
mod partition_speed;
mod pgbench;
mod pooling;
mod sysbench;
mod tpcc;
mod tpch;

use bench::analytics::{documents, events, mixed};
use clap::Parser;

/// Benchmarks of PhantomDB and its peers.
#[derive(Parser)]
pub(crate) enum Command {
    Pgbench(pgbench::Options),
    Tpch(tpch::Options),
    Tpcc(tpcc::Options),
    Sysbench(sysbench::Options),
    Loads(loads::Options),
    Cliffs(cliffs::Options),
    CatalogSpeed(catalog_speed::Options),
    ClusterSpeed(cluster_speed::Options),
    DdlSpeed(ddl_speed::Options),
    PartitionSpeed(partition_speed::Options),
    Pooling(pooling::Options),
    /// 43 queries over one wide table: quiet, after a restart and beside a writer.
    Events(events::Options),
    /// TPC-C alone and beside a stream of queries over its tables.
    Mixed(mixed::Options),
    /// `@>` over jsonb documents with a GIN index.
    Documents(documents::Options),
}

impl Command {
    pub(crate) fn run(self) -> Result<(), Box<dyn std::error::Error>> {
        match self {
            Command::Pgbench(options) => pgbench::run(&options)?,
            Command::Tpch(options) => tpch::run(&options)?,
            Command::Tpcc(options) => tpcc::run(&options)?,
            Command::Sysbench(options) => sysbench::run(&options)?,
            Command::Loads(options) => loads::run(&options)?,
            Command::Cliffs(options) => cliffs::run(&options)?,
            Command::CatalogSpeed(options) => catalog_speed::run(&options)?,
            Command::ClusterSpeed(options) => cluster_speed::run(&options)?,
            Command::DdlSpeed(options) => ddl_speed::run(&options)?,
            Command::PartitionSpeed(options) => {
                partition_speed::run(&options).map_err(|error| error.to_string())?
            }
            Command::Pooling(options) => pooling::run(&options)?,
            Command::Events(options) => events::run(&options)?,
            Command::Mixed(options) => mixed::run(&options)?,
            Command::Documents(options) => documents::run(&options)?,
        }
        Ok(())
    }
}
