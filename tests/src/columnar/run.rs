//! A whole run: incarnations of the server, and what ends them.

use std::fs::{self, File};
use std::io::{self, Write};
use std::os::unix::fs::FileExt;
use std::path::{Path, PathBuf};
use std::time::Duration;

use bench::analytics::stage::connect;
use bench::paired::beside;
use bench::report::say;
use clap::Args;
use launcher::phantomdb::Phantomdb;
use launcher::running::{Running, files_below};
use rand::rngs::StdRng;
use rand::seq::SliceRandom;
use rand::{RngExt, SeedableRng};

use super::check::Stats;
use super::incarnation::{Incarnation, World};
use super::session::{Session, is_conflict};
use super::table::{GAP, Table, pick};
use super::types::SCHEMA;

/// Little memory makes transactions large soon, small ranges split, and deleted rows are collected while the run lasts.
const START_ARGUMENTS: [&str; 3] = ["--memory=128MiB", "--range-size=256KiB", "--gc-ttl=1s"];
/// Between two statements of the writer in the background.
const WRITER_PAUSE: Duration = Duration::from_millis(20);
/// Of so many damaged segments a query reads one before it is rebuilt.
const DAMAGED_SURELY_MET: usize = 30;

#[derive(Args)]
pub struct Sizes {
    /// PhantomDB's binary.
    #[arg(long)]
    binary: PathBuf,
    /// Queries to compare.
    #[arg(long, default_value_t = 100_000)]
    queries: u64,
    /// Starts of the server. Between two it is killed, or, every other time, shut down and its segments damaged.
    #[arg(long, default_value_t = 50, value_parser = clap::value_parser!(u64).range(1..))]
    starts: u64,
    /// Rows that a table is filled with. From 50,000 on queries run on several threads.
    #[arg(long, default_value_t = 400, value_parser = clap::value_parser!(u64).range(100..))]
    rows: u64,
    /// No writer in the background: the seed then decides every statement and its outcome.
    #[arg(long)]
    no_writer: bool,
}

/// Runs in a directory of its own, where `script.sql` records what was done.
pub fn run(sizes: &Sizes, seed: u64, dir: &Path) -> Result<(), String> {
    let script = File::create(dir.join("script.sql")).map_err(|error| error.to_string())?;
    let mut node = Phantomdb::new(&sizes.binary, &dir.join("data"));
    node.arguments = START_ARGUMENTS.map(String::from).into();
    let mut node = Running::start(node)?;
    Session::open("main", node.target(), &script)?.run(SCHEMA)?;
    let random = StdRng::seed_from_u64(seed);
    let mut world = World { random, table: Table::new(sizes.rows), stats: Stats::default() };
    let (mut damaged, mut noticed) = (0, 0);
    for start in 1..=sizes.starts {
        live(sizes, &mut world, &node, &script, sizes.queries * start / sizes.starts)?;
        let metrics = node.metrics()?;
        let ranges = metrics.count("phantomdb_ranges")?;
        noticed += metrics.count("phantomdb_columnar_segments_damaged_total")?;
        let stats = &world.stats;
        say(&format!("start {start}, {ranges} ranges, {noticed} of {damaged} damaged segments met: {stats}"));
        if start == sizes.starts {
            break;
        }
        let end = if start.is_multiple_of(2) {
            // Only segments that are up to date will be read.
            Session::open("main", node.target(), &script)?.run("ANALYZE t")?;
            node.stop()?;
            damaged += damage(node.data_dir(), &mut world.random).map_err(|error| error.to_string())?;
            "shutdown, segments damaged"
        } else {
            kill_at_work(&mut world, &mut node, &script)?;
            "kill -9"
        };
        writeln!(&script, "-- {end}").map_err(|error| error.to_string())?;
        node.restart()?;
    }
    if damaged >= DAMAGED_SURELY_MET && noticed == 0 {
        return Err(format!("no query met any of {damaged} damaged segments"));
    }
    world.stats.check()
}

fn live(sizes: &Sizes, world: &mut World, node: &Running, script: &File, until: u64) -> Result<(), String> {
    let mut random = StdRng::seed_from_u64(world.random.random());
    let mut incarnation = Incarnation::begin(world, node, script)?;
    if sizes.no_writer {
        return incarnation.live_until(until);
    }
    // Commits that come while a query reads or a segment is built.
    let mut wire = connect(node.target())?;
    let write = || {
        std::thread::sleep(WRITER_PAUSE);
        let id = random.random_range(0..sizes.rows) * GAP;
        match wire.simple(&format!("UPDATE t SET v = v + 1 WHERE id = {id}")) {
            Err(error) if !is_conflict(&error) => Err(format!("the writer in the background: {error}")),
            _ => Ok(()),
        }
    };
    // The sessions go with the closure: the writer may be waiting for one that has failed.
    beside(move || incarnation.live_until(until), write)
}

/// Kills the server while it commits or builds segments.
fn kill_at_work(world: &mut World, node: &mut Running, script: &File) -> Result<(), String> {
    let mut session = Session::open("main", node.target(), script)?;
    session.change(&world.change())?;
    // A few changed rows only get delta keys; many make new segments.
    let update = format!("UPDATE t SET v = v + 1 WHERE id % {} = 0", pick(&mut world.random, &[3, 50, 200]));
    for sql in [update.as_str(), "ANALYZE t"] {
        session.send(sql).map_err(|error| error.to_string())?;
    }
    std::thread::sleep(Duration::from_micros(world.random.random_range(0..30_000)));
    node.kill();
    Ok(())
}

/// Damages half of the segments, each by a flipped bit, a cut or its removal; returns how many.
fn damage(data_dir: &Path, random: &mut StdRng) -> io::Result<usize> {
    // How many files there are depends on timing, and must not change the statements that follow.
    let mut random = StdRng::seed_from_u64(random.random());
    let mut files = files_below(data_dir);
    files.retain(|(path, length)| *length > 0 && path.extension().is_some_and(|ending| ending == "parquet"));
    files.shuffle(&mut random);
    files.truncate(files.len().div_ceil(2));
    for (path, length) in &files {
        let (file, at) =
            (File::options().read(true).write(true).open(path)?, random.random_range(0..*length));
        match random.random_range(0..6) {
            0 => fs::remove_file(path)?,
            1 => file.set_len(at)?,
            _ => {
                let mut byte = [0];
                file.read_exact_at(&mut byte, at)?;
                file.write_all_at(&[byte[0] ^ (1_u8 << random.random_range(0..8_u32))], at)?;
            }
        }
    }
    Ok(files.len())
}
