//! Power cuts under load at each step of a key rotation, and of the conversion of a plaintext directory. A step is a sync by the
//! server's thread for that work: the cut comes before the first one, then before the second, until the work ends without a cut.

use std::error::Error;
use std::fs;
use std::os::unix::process::ExitStatusExt;
use std::path::Path;
use std::sync::atomic::AtomicBool;
use std::time::{Duration, Instant};

use launcher::Server;
use launcher::phantomdb::Phantomdb;
use rand::{RngExt, SeedableRng, rngs::StdRng};
use system_tests::load::{self, Memory};
use system_tests::powercut::{Harness, Syncs};

use super::{LEDGER_LIMIT, Options};

type Result<T> = std::result::Result<T, Box<dyn Error>>;

const THREAD: &str = "key-rotation";
const FINISHED: &str = "all files have the active data key";
const TIMEOUT: Duration = Duration::from_secs(120);
/// The load runs for this long before the first step.
const WARM_UP: Duration = Duration::from_millis(100);
/// Each start adds files, and so steps. On one directory the cuts would never reach the end of the work.
const ROTATIONS_PER_DIRECTORY: usize = 2;

#[derive(Clone, Copy, Debug, PartialEq, Eq, clap::ValueEnum)]
pub(super) enum Work {
    Rotation,
    Conversion,
}

/// One data directory over several starts.
struct Site {
    harness: Harness,
    node: Phantomdb,
    memory: Memory,
    /// Master keys, the newest first.
    keys: Vec<String>,
    rng: StdRng,
    acknowledged: u64,
}

#[expect(clippy::print_stdout, reason = "the report of a command line tool")]
pub(super) fn cuts(options: &Options, work: Work, dir: &Path, syncs: Syncs, seed: u64) -> Result<()> {
    let harness = Harness::new(dir, "data")?;
    let mut node = Phantomdb::new(&options.binary, &harness.directory);
    node.environment = harness.environment(syncs, options.sync_us);
    node.environment.extend(harness.stepping(THREAD));
    let (memory, mut rng) = (Memory::new(options.workers), StdRng::seed_from_u64(seed));
    let steps = (rng.random_range(1..=options.stride.get())..).step_by(options.stride.get());
    let (mut site, mut count) = (Site { harness, node, memory, keys: vec![], rng, acknowledged: 0 }, 0_usize);
    let per_directory = if work == Work::Rotation { ROTATIONS_PER_DIRECTORY } else { 1 };
    for step in steps {
        if count.is_multiple_of(per_directory) {
            site.create(work, options.workers)?;
        }
        site.add_key();
        let is_cut = site.run(step).and_then(|is_cut| match (count + 1).is_multiple_of(per_directory) {
            true => site.start_and_verify().and_then(|server| site.cut(server)).map(|()| is_cut),
            false => Ok(is_cut),
        });
        if !is_cut.map_err(|error| format!("step {step}: {error}"))? {
            break;
        }
        count += 1;
    }
    // The finished work needs no older master key.
    site.keys.truncate(1);
    site.start_and_verify()?.kill();
    if count == 0 || site.acknowledged == 0 {
        return Err("no cut or no commit: this run proves nothing".into());
    }
    println!("{work:?}: power cuts at {count} steps, {} commits acknowledged", site.acknowledged);
    Ok(())
}

impl Site {
    /// Begins with a new directory, in the state that `work` starts from.
    fn create(&mut self, work: Work, workers: usize) -> Result<()> {
        fs::remove_dir_all(&self.harness.directory)?;
        fs::create_dir(&self.harness.directory)?;
        (self.keys, self.memory) = (vec![], Memory::new(workers));
        if work == Work::Rotation {
            self.add_key();
        }
        let server = self.start()?;
        load::setup(&server.target, workers)?;
        load::use_both_stores(&server.target, &mut self.memory)?;
        self.cut_under_load(server, |_, _| Ok(()))
    }

    fn add_key(&mut self) {
        self.keys.insert(0, format!("{:064x}", self.rng.random::<u128>()));
    }

    fn start(&mut self) -> Result<Server> {
        let (file, mut node) = (self.harness.directory.with_extension("keys"), self.node.clone());
        if !self.keys.is_empty() {
            fs::write(&file, self.keys.join("\n"))?;
            node.arguments.push(format!("--encryption-key-file={}", file.display()));
        }
        fs::write(self.harness.directory.with_extension("out"), "")?;
        self.harness.cut_at_step(None)?;
        let mut server = node.start()?;
        server.wait_ready(TIMEOUT)?;
        Ok(server)
    }

    fn start_and_verify(&mut self) -> Result<Server> {
        let server = self.start()?;
        let verdict = load::verify(&server.target, &mut self.memory)?;
        if !verdict.faults.is_empty() {
            return Err(verdict.faults.join("\n  ").into());
        }
        if verdict.lines > LEDGER_LIMIT {
            load::forget_ledger(&server.target, &mut self.memory)?;
        }
        Ok(server)
    }

    /// Returns whether the work has that many steps. If it has fewer, the cut follows its end.
    fn run(&mut self, step: usize) -> Result<bool> {
        let server = self.start_and_verify()?;
        self.cut_under_load(server, |harness, server| {
            harness.cut_at_step(Some(step))?;
            let began = Instant::now();
            while began.elapsed() < TIMEOUT {
                match server.ended()? {
                    Some(status) if status.signal() == Some(libc::SIGKILL) => return Ok(true),
                    Some(status) => return Err(format!("the server has ended by itself: {status}").into()),
                    None if fs::read_to_string(harness.directory.with_extension("out"))?
                        .contains(FINISHED) =>
                    {
                        return Ok(false);
                    }
                    None => std::thread::sleep(Duration::from_millis(10)),
                }
            }
            Err("the work does not end".into())
        })
    }

    fn cut_under_load<T>(
        &mut self,
        mut server: Server,
        wait: impl FnOnce(&Harness, &mut Server) -> Result<T>,
    ) -> Result<T> {
        let (stop, target) = (AtomicBool::new(false), server.target.clone());
        let (outcome, stats) = std::thread::scope(|scope| {
            let running = load::start(scope, &stop, &target, &mut self.memory);
            std::thread::sleep(WARM_UP);
            let outcome = wait(&self.harness, &mut server);
            server.kill();
            (outcome, running.finish())
        });
        self.acknowledged += stats?.acknowledged;
        self.harness.cut(&mut self.rng)?;
        outcome
    }

    fn cut(&mut self, mut server: Server) -> Result<()> {
        server.kill();
        Ok(self.harness.cut(&mut self.rng).map(drop)?)
    }
}
