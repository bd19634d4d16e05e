//! `system-tests backups`: restores to random seconds, kills of backups and restores, a dropped table, and the counts of
//! pg_stat_statements. See tests/README.md.

use std::num::{NonZeroU32, NonZeroUsize};
use std::path::{Path, PathBuf};
use std::process::ExitCode;
use std::time::{Duration, Instant};

use bench::pgbench::Protocol;
use clap::{Args, ValueEnum};
use launcher::cluster;
use system_tests::backups::store::Store;
use system_tests::backups::{Data, Harness, dropped, kills, peer, seconds, statements};

#[derive(Debug, Clone, Copy, ValueEnum)]
enum Part {
    /// TPC-H and running TPC-B, restored to random seconds; what backups cost the load.
    Seconds,
    /// pg_basebackup of the same rows.
    Peer,
    /// kill -9 of backups, archive and restores.
    Kills,
    /// RESTORE TABLE after DROP TABLE.
    Dropped,
    /// pg_stat_statements beside pgbench's counts, and its cost.
    Statements,
}

#[derive(Debug, Clone, Copy, ValueEnum)]
enum StoreKind {
    Directory,
    /// MinIO on loopback, which is killed in between.
    S3,
}

/// Backups and restores under load and kill -9. Wrong data fails the run; times are reported.
#[derive(Args)]
pub(crate) struct Options {
    /// PhantomDB's binary.
    #[arg(long)]
    binary: PathBuf,
    /// What to run, each on servers of its own.
    #[arg(long, value_enum, value_delimiter = ',', default_value = "seconds,peer,kills,dropped,statements")]
    parts: Vec<Part>,
    /// Where backups go; with both, one after the other.
    #[arg(long, value_enum, value_delimiter = ',', default_value = "directory")]
    store: Vec<StoreKind>,
    /// MinIO's server.
    #[arg(long, default_value = "minio")]
    minio: PathBuf,
    /// Of the random times [default: a new one, which is printed].
    #[arg(long)]
    seed: Option<u64>,
    /// seconds, peer: TPC-H's scale factor.
    #[arg(long, default_value_t = 1.0)]
    tpch_scale: f64,
    /// seconds, peer, statements: pgbench's scale.
    #[arg(long, default_value = "10")]
    pgbench_scale: NonZeroU32,
    /// seconds, statements: pgbench's connections.
    #[arg(long, default_value = "8")]
    clients: NonZeroU32,
    /// seconds: how many are restored.
    #[arg(long, default_value_t = 5, value_parser = clap::value_parser!(u16).range(2..))]
    instants: u16,
    /// seconds: how often the load is measured with a full backup, with the archive alone, and with neither.
    #[arg(long, default_value = "3")]
    iterations: NonZeroU32,
    /// seconds: the length of such a window, and the time between two backups.
    #[arg(long, default_value = "4")]
    window_seconds: NonZeroU32,
    /// kills: how many.
    #[arg(long, default_value = "50")]
    rounds: NonZeroU32,
    /// kills: nodes of the cluster.
    #[arg(long, default_value = "1")]
    nodes: NonZeroUsize,
    /// kills: rows of a table that makes backups and restores long enough to be hit.
    #[arg(long, default_value = "200000")]
    ballast_rows: NonZeroU32,
    /// kills: fail if commits of more seconds are missing after the loss of all nodes.
    #[arg(long)]
    missing_limit: Option<u64>,
    /// dropped: rows of the table.
    #[arg(long, default_value_t = 1_000_000, value_parser = clap::value_parser!(u32).range(1000..))]
    dropped_rows: u32,
    /// statements: pairs of runs of a second, for each script and protocol.
    #[arg(long, default_value = "10")]
    pairs: NonZeroU32,
    /// statements: how pgbench sends them.
    #[arg(long, value_enum, value_delimiter = ',', default_value = "simple,prepared")]
    protocols: Vec<Protocol>,
    /// More arguments for `phantomdb start`, e.g. `--memory=4GiB`.
    #[arg(long, value_delimiter = ' ', allow_hyphen_values = true)]
    start_args: Vec<String>,
    /// Where data directories and stores are made; they stay there if a part fails.
    #[arg(long, default_value = "/var/tmp")]
    work_dir: PathBuf,
    /// Where TPC-H's generator and its files stay for the next time.
    #[arg(long, default_value = "/var/tmp/phantomdb-tpch")]
    cache_dir: PathBuf,
}

#[expect(clippy::print_stdout, reason = "the report of a command line tool")]
pub(crate) fn main(options: Options) -> ExitCode {
    let seed = options.seed.unwrap_or_else(rand::random);
    let mut code = ExitCode::SUCCESS;
    for part in &options.parts {
        println!("{part:?} (--seed {seed})");
        let began = Instant::now();
        match in_temp_dir(&options, *part, seed) {
            Ok(()) => println!("  passed in {} s", began.elapsed().as_secs()),
            Err(error) => {
                eprintln!("backups: {part:?}: FAILED: {error}");
                code = ExitCode::FAILURE;
            }
        }
    }
    code
}

fn in_temp_dir(options: &Options, part: Part, seed: u64) -> Result<(), String> {
    let dir = launcher::temp_dir("backups", &options.work_dir)?;
    let outcome = run(options, part, seed, dir.path());
    outcome.map_err(|error| format!("{error}\ndata and logs are in {}", dir.keep().display()))
}

fn run(options: &Options, part: Part, seed: u64, dir: &Path) -> Result<(), String> {
    let mut stores = match part {
        Part::Seconds | Part::Kills | Part::Dropped => options.stores(dir)?,
        Part::Peer | Part::Statements => Vec::new(),
    };
    let mut model = cluster::model(&options.binary, dir, &options.start_args)?;
    model.environment = stores.iter().flat_map(Store::environment).collect();
    let (harness, data) = (Harness { model, seed }, options.data());
    match part {
        Part::Seconds => seconds::run(&harness, &data, &options.seconds(), &mut stores),
        Part::Peer => peer::run(&harness, &data),
        Part::Kills => stores.iter_mut().try_for_each(|store| kills::run(&harness, store, &options.kills())),
        Part::Dropped => {
            stores.iter().try_for_each(|store| dropped::run(&harness, store, options.dropped_rows.into()))
        }
        Part::Statements => statements::run(&harness, &data, &options.statements()),
    }
}

impl Options {
    fn stores(&self, dir: &Path) -> Result<Vec<Store>, String> {
        let open = |kind: &StoreKind| match kind {
            StoreKind::Directory => Store::directory(dir),
            StoreKind::S3 => Store::s3(&self.minio, dir),
        };
        self.store.iter().map(open).collect()
    }

    fn data(&self) -> Data {
        Data {
            tpch_scale: self.tpch_scale,
            pgbench_scale: self.pgbench_scale.get(),
            cache_dir: self.cache_dir.clone(),
        }
    }

    fn seconds(&self) -> seconds::Plan {
        seconds::Plan {
            instants: self.instants.into(),
            iterations: self.iterations.get(),
            window: Duration::from_secs(self.window_seconds.get().into()),
            clients: self.clients.get(),
        }
    }

    fn kills(&self) -> kills::Plan {
        kills::Plan {
            rounds: self.rounds.get(),
            nodes: self.nodes.get(),
            rows: self.ballast_rows.get().into(),
            missing_limit: self.missing_limit.map(Duration::from_secs),
        }
    }

    fn statements(&self) -> statements::Plan {
        statements::Plan {
            pairs: self.pairs.get(),
            protocols: self.protocols.clone(),
            clients: self.clients.get(),
        }
    }
}
