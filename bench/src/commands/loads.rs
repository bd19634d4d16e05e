//! `bench loads`: loads and index builds on PhantomDB and PostgreSQL 15, alternately. See bench/README.md.

use std::path::Path;
use std::process::Command;

use bench::analytics::stage::{Stage, start_postgres, statement};
use bench::cpu;
use bench::report::{median, say};
use bench::tpch::data::{Keys, Tools, load, run as run_program, timed};
use clap::{Args, ValueEnum};
use launcher::wire::Target;

/// Loads and index builds on two servers: elapsed time, and CPU time until each is idle again.
#[derive(Args)]
pub(crate) struct Options {
    #[command(flatten)]
    stage: Stage,
    /// What is measured.
    #[arg(long, value_delimiter = ',', default_value = "pgbench,btree,gin,restore")]
    parts: Vec<Part>,
    /// Runs of each on each server; the median counts.
    #[arg(long, default_value_t = 5)]
    runs: usize,
    /// The size of all data, relative to that which the parts name.
    #[arg(long, default_value_t = 100)]
    percent: u32,
}

#[derive(Clone, Copy, ValueEnum)]
enum Part {
    /// `pgbench -i -s 100`.
    Pgbench,
    /// A plain and a unique index on 5 million integers in random order.
    Btree,
    /// An index on 300,000 documents.
    Gin,
    /// `pg_restore -j2` of TPC-H at scale 1, with its foreign keys.
    Restore,
}

/// PhantomDB and its peer, each with its first process.
struct Pair<'s> {
    sides: [(&'s Target, u32); 2],
    runs: usize,
}

pub(crate) fn run(options: &Options) -> Result<(), String> {
    let Options { stage, percent, .. } = options;
    for part in &options.parts {
        let dir = launcher::temp_dir("loads", &stage.work_dir)?;
        let (ours, theirs) = (stage.phantomdb(dir.path())?, start_postgres(dir.path())?);
        let pair =
            Pair { sides: [(ours.target(), ours.pid()), (&theirs.target, theirs.pid())], runs: options.runs };
        match part {
            Part::Pgbench => pair.compare("pgbench -i", "", |target| {
                bench::pgbench::initialize(Path::new("pgbench"), target, *percent, "dtgvp")
            })?,
            Part::Btree => {
                pair.fill("bigint", "n * 2654435761 % 4294967296", 50_000 * percent)?;
                pair.index("CREATE INDEX i ON t (v)")?;
                pair.index("CREATE UNIQUE INDEX i ON t (v)")?;
            }
            Part::Gin => {
                let document = "jsonb_build_object('user', n * 7919 % 50021, 'kind', 'k' || n % 12, 'token', md5(n::text), \
                                'tags', ARRAY[n % 97, n % 1009], 'geo', jsonb_build_object('city', 'c' || n % 701))";
                pair.fill("jsonb", document, 3_000 * percent)?;
                pair.index("CREATE INDEX i ON t USING gin (v)")?;
            }
            Part::Restore => {
                let tools = Tools::install_generator(&stage.cache_dir.join("tools"))?;
                let csv = tools.generate("csv", f64::from(*percent) / 100.0, &stage.cache_dir)?;
                load(&theirs.target, &csv, Keys::Last)?;
                let dump = dir.path().join("dump");
                run_program(client("pg_dump", &theirs.target).args(["-Fc", "-Z0", "-f"]).arg(&dump))?;
                pair.compare(
                    "pg_restore -j2",
                    "DROP SCHEMA public CASCADE; CREATE SCHEMA public",
                    |target| {
                        run_program(client("pg_restore", target).args(["-j2", "--exit-on-error"]).arg(&dump))
                            .map(drop)
                    },
                )?;
            }
        }
    }
    Ok(())
}

fn client(program: &str, target: &Target) -> Command {
    let mut command = Command::new(program);
    command.args([
        "-h",
        &target.host,
        "-p",
        &target.port.to_string(),
        "-U",
        &target.user,
        "-d",
        &target.database,
    ]);
    command
}

impl Pair<'_> {
    fn fill(&self, ty: &str, value: &str, rows: u32) -> Result<(), String> {
        self.sides.iter().try_for_each(|(target, _)| {
            statement(target, &format!("CREATE TABLE t (id bigint PRIMARY KEY, v {ty})"))?;
            statement(
                target,
                &format!("INSERT INTO t SELECT n, {value} FROM generate_series(1::bigint, {rows}) n"),
            )?;
            statement(target, "VACUUM ANALYZE t")
        })
    }

    fn index(&self, create: &str) -> Result<(), String> {
        self.compare(create, "DROP INDEX IF EXISTS i", |target| statement(target, create))
    }

    fn compare(
        &self,
        name: &str,
        reset: &str,
        work: impl Fn(&Target) -> Result<(), String>,
    ) -> Result<(), String> {
        let mut runs = [vec![], vec![]];
        for side in (0..self.runs).flat_map(|run| [run % 2, 1 - run % 2]) {
            let (target, pid) = self.sides[side];
            statement(target, reset)?;
            let before = cpu::once_idle(pid);
            let ((), elapsed) = timed(|| work(target))?;
            runs[side].push([elapsed, cpu::once_idle(pid).saturating_sub(before)]);
        }
        let [elapsed, cpu] = [0, 1].map(|at| {
            let [ours, theirs] = runs.each_ref().map(|runs| median(runs, |run| run[at].as_secs_f64()));
            format!("{ours:.1} s / {theirs:.1} s = {:.2}", ours / theirs)
        });
        say(&format!("{name}: {elapsed}; CPU {cpu}"));
        Ok(())
    }
}
