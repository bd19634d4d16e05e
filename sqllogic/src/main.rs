//! `sqllogic [--url URL | --binary PHANTOMDB [--jobs N]] [--options OPTIONS] [--protocol simple|extended|both] [--override] PATH..`

use std::path::PathBuf;
use std::process::ExitCode;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Instant;

use clap::{Parser, ValueEnum};
use launcher::fresh::{self, ServerOptions};
use launcher::wire::Target;
use sqllogic::runner::Protocol;
use sqllogic::share::Share;
use sqllogic::suite::{self, Mode};

/// Runs sqllogictest suites against a server that speaks PostgreSQL's protocol.
#[derive(Parser)]
struct Options {
    /// The server, as postgres://user@host:port/database. With --binary, fresh servers are started instead.
    #[arg(long, env = "DATABASE_URL", default_value = "postgres://postgres@127.0.0.1:5432/postgres")]
    url: Target,
    #[command(flatten)]
    server: ServerOptions,
    /// Runs this many files at a time, each job on its own server. Job K of N always gets every Nth file from the Kth on.
    #[arg(long, requires = "binary", default_value_t = 1, value_parser = clap::value_parser!(u8).range(1..))]
    jobs: u8,
    /// Runs only share K of N, given as K/N: every Nth file from the Kth on. K counts from 0, modulo N.
    #[arg(long)]
    share: Option<Share>,
    /// Leaves out the files whose paths end in one of these.
    #[arg(long, value_delimiter = ' ')]
    except: Vec<PathBuf>,
    /// Settings of the sessions, as in libpq's PGOPTIONS: `-c phantom.executor=batch` runs the suites down that path.
    #[arg(long, allow_hyphen_values = true, default_value = "")]
    options: String,
    /// The messages that carry statements.
    #[arg(long, value_enum, default_value = "both")]
    protocol: ProtocolChoice,
    /// Write the server's results into the files instead of comparing (for PostgreSQL 15, the reference).
    #[arg(long)]
    r#override: bool,
    /// Suite files, or directories with `.slt` files.
    #[arg(required = true)]
    paths: Vec<PathBuf>,
}

#[derive(Clone, Copy, ValueEnum)]
enum ProtocolChoice {
    Simple,
    Extended,
    Both,
}

impl ProtocolChoice {
    fn protocols(self) -> &'static [Protocol] {
        match self {
            ProtocolChoice::Simple => &[Protocol::Simple],
            ProtocolChoice::Extended => &[Protocol::Extended],
            ProtocolChoice::Both => &[Protocol::Simple, Protocol::Extended],
        }
    }
}

#[expect(clippy::print_stdout, reason = "the report of a command line tool")]
fn main() -> ExitCode {
    let options = Options::parse();
    let mut files = match collect(&options.paths) {
        Ok(files) => files,
        Err(error) => {
            eprintln!("sqllogic: {error}");
            return ExitCode::FAILURE;
        }
    };
    files.retain(|file| !options.except.iter().any(|ending| file.ends_with(ending)));
    if let Some(share) = options.share {
        files = share.select(files);
        println!("--share {share}: {} files", files.len());
    }
    let began = Instant::now();
    let totals = Totals::default();
    let errors = run_jobs(&options, &files, &totals);
    for error in &errors {
        eprintln!("sqllogic: {error}");
    }
    let (records, failed) = (totals.records.into_inner(), totals.failed_files.into_inner());
    println!("{records} records, {failed} failed files, {:.1} s", began.elapsed().as_secs_f64());
    if errors.is_empty() && failed == 0 && records > 0 { ExitCode::SUCCESS } else { ExitCode::FAILURE }
}

#[derive(Default)]
struct Totals {
    records: AtomicUsize,
    failed_files: AtomicUsize,
}

/// Returns the errors of servers that did not start or did not stop cleanly.
fn run_jobs(options: &Options, files: &[PathBuf], totals: &Totals) -> Vec<String> {
    let jobs = usize::from(options.jobs).min(files.len());
    let run_job = |job: usize| {
        let files = files.iter().skip(job).step_by(jobs);
        match options.server.binary {
            Some(_) => {
                fresh::run(&options.server, |ready| Ok(run_files(options, &ready.target, files, totals)))
            }
            None => Ok(run_files(options, &options.url, files, totals)),
        }
    };
    std::thread::scope(|scope| {
        let threads: Vec<_> = (0..jobs).map(|job| scope.spawn(move || run_job(job))).collect();
        threads.into_iter().filter_map(|thread| thread.join().expect("a job does not panic").err()).collect()
    })
}

/// Returns the job's exit code.
#[expect(clippy::print_stdout, reason = "the report of a command line tool")]
fn run_files<'a>(
    options: &Options,
    server: &Target,
    files: impl Iterator<Item = &'a PathBuf>,
    totals: &Totals,
) -> u8 {
    let target = Target { options: options.options.clone(), ..server.clone() };
    let mode = if options.r#override { Mode::Override } else { Mode::Check };
    let mut code = 0;
    for file in files {
        for protocol in options.protocol.protocols() {
            totals.records.fetch_add(suite::records(file).unwrap_or(0), Ordering::Relaxed);
            match suite::run(&target, *protocol, mode, file) {
                Ok(()) => println!("ok    {protocol:?} {}", file.display()),
                Err(error) => {
                    code = 1;
                    totals.failed_files.fetch_add(1, Ordering::Relaxed);
                    println!("FAIL  {protocol:?} {}\n{error}", file.display());
                }
            }
        }
    }
    code
}

/// The suites of every path; a path that cannot be read or has none is an error.
fn collect(paths: &[PathBuf]) -> Result<Vec<PathBuf>, String> {
    let mut all = Vec::new();
    for path in paths {
        let found = suite::files(path).map_err(|error| format!("{}: {error}", path.display()))?;
        if found.is_empty() {
            return Err(format!("{}: no suites", path.display()));
        }
        all.extend(found);
    }
    Ok(all)
}
