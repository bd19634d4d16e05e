//! `kernel-diff --postgres URL --url URL [--inputs N] [--only TEXT]` compares every function, operator, cast and aggregate on
//! generated inputs. `--record FILE` writes PostgreSQL's results instead; `--recorded FILE` compares against such a file,
//! without PostgreSQL.

use std::fs::File;
use std::io::{BufReader, BufWriter, Write};
use std::path::{Path, PathBuf};
use std::process::ExitCode;
use std::time::Duration;

use clap::Parser;
use launcher::wire::{Target, Wire, WireError};
use sqllogic::kernels::callables::{self, ArgumentSource};
use sqllogic::kernels::recording::{self, Record};
use sqllogic::kernels::replay::{self, Format};
use sqllogic::kernels::report::Report;
use sqllogic::kernels::{Callable, Input, Outcome, inputs};

/// Timeout for one batch of inputs.
const TIMEOUT: Duration = Duration::from_secs(60);

/// What both servers are set to: a zone with daylight saving, and an end to what runs away.
const SETTINGS: [&str; 2] = ["SET TimeZone TO 'Europe/Berlin'", "SET statement_timeout TO '2s'"];

#[derive(Parser)]
struct Options {
    /// The server under test.
    #[arg(long, env = "DATABASE_URL", default_value = "postgres://postgres@127.0.0.1:5432/postgres")]
    url: Target,
    /// PostgreSQL 15, the reference.
    #[arg(long)]
    postgres: Option<Target>,
    /// Maximum number of inputs for each callable.
    #[arg(long, default_value_t = 1000)]
    inputs: usize,
    /// Only callables whose name contains this.
    #[arg(long, default_value = "")]
    only: String,
    /// Compare binary results instead of text.
    #[arg(long)]
    binary: bool,
    /// Write the reference's results here and compare nothing.
    #[arg(long)]
    record: Option<PathBuf>,
    /// Compare with a recorded file.
    #[arg(long)]
    recorded: Option<PathBuf>,
    /// Lines `callable | reason` of differences that stay.
    #[arg(long)]
    accepted: Option<PathBuf>,
    /// Names of what the server rejects, too.
    #[arg(long)]
    rejected: bool,
}

fn main() -> ExitCode {
    match run(&Options::parse()) {
        Ok(true) => ExitCode::SUCCESS,
        Ok(false) => ExitCode::FAILURE,
        Err(error) => {
            eprintln!("kernel-diff: {error}");
            ExitCode::FAILURE
        }
    }
}

fn run(options: &Options) -> Result<bool, Box<dyn std::error::Error>> {
    if let Some(file) = &options.recorded {
        return compare(
            options,
            recording::read(BufReader::new(File::open(file)?))?.into_iter().map(Ok::<_, WireError>),
        );
    }
    let target = options.postgres.as_ref().ok_or("give --postgres or --recorded")?;
    let mut reference = connect(target)?;
    let callables = callables::all(&mut reference)?;
    let wanted = callables.into_iter().filter(|callable| callable.name.contains(&options.only));
    let format = if options.binary { Format::Binary } else { Format::Text };
    let records =
        wanted.filter_map(|callable| record(&mut reference, callable, options.inputs, format).transpose());
    match &options.record {
        None => compare(options, records),
        Some(path) => {
            let mut file = BufWriter::new(File::create(path)?);
            for record in records {
                recording::write(&mut file, &record?)?;
            }
            file.flush()?;
            Ok(true)
        }
    }
}

fn connect(target: &Target) -> Result<Wire, WireError> {
    let mut wire = Wire::connect(target, TIMEOUT)?;
    for setting in SETTINGS {
        wire.simple(setting)?;
    }
    Ok(wire)
}

/// The reference's results; nothing for a statement that it rejects itself.
fn record(
    reference: &mut Wire,
    callable: Callable,
    limit: usize,
    format: Format,
) -> Result<Option<Record>, WireError> {
    let seed = callable.name.bytes().fold(7u64, |sum, byte| sum.wrapping_mul(31).wrapping_add(byte.into()));
    let values = |(at, place): (usize, &ArgumentSource)| match place {
        ArgumentSource::Column(_) => inputs::columns(&place.values(), 40, seed + at as u64),
        _ => place.values(),
    };
    let places: Vec<Vec<String>> = callable.places.iter().enumerate().map(values).collect();
    let inputs = inputs::combine(&places, limit, seed);
    let Ok(outcomes) = replay::run(reference, &callable, &inputs, format)? else { return Ok(None) };
    // A statement that ran out of time says nothing about its value.
    let cases = inputs
        .into_iter()
        .zip(outcomes)
        .filter(|(_, o)| !matches!(o, Outcome::Error(code, _) if code == "57014"));
    Ok(Some(Record { callable, cases: cases.collect() }))
}

#[expect(clippy::print_stdout, reason = "the report of a command line tool")]
fn compare<E: std::error::Error + 'static>(
    options: &Options,
    records: impl Iterator<Item = Result<Record, E>>,
) -> Result<bool, Box<dyn std::error::Error>> {
    let accepted = accepted(options.accepted.as_deref())?;
    let mut ours = connect(&options.url)?;
    let format = if options.binary { Format::Binary } else { Format::Text };
    let mut report = Report::default();
    let mut lost = 0;
    for record in records {
        let Record { callable, cases } = record?;
        if !callable.name.contains(&options.only) {
            continue;
        }
        let inputs: Vec<Input> = cases.iter().map(|(input, _)| input.clone()).collect();
        match replay::run(&mut ours, &callable, &inputs, format) {
            Ok(Ok(outcomes)) => {
                report.compare(
                    &callable.name,
                    cases.iter().zip(&outcomes).map(|((input, wanted), got)| (input, wanted, got)),
                );
            }
            Ok(Err(rejection)) => report.reject(&callable.name, &rejection),
            Err(error) => {
                println!("LOST  {}: {error}", callable.name);
                lost += 1;
                ours = connect(&options.url)?;
            }
        }
    }
    let mut open = 0;
    for (name, count, examples) in &report.findings {
        match accepted.iter().find(|(own, _)| own == name) {
            Some((_, reason)) => println!("KNOWN  {name}: {count} differences: {reason}"),
            None => {
                open += usize::from(*count > 0);
                println!("{}  {name}: {count}\n{examples}", if *count > 0 { "DIFF" } else { "text" });
            }
        }
    }
    if options.rejected {
        report.rejected.iter().for_each(|(name, code, message)| println!("none  {name}: {code} {message}"));
    }
    println!(
        "{} callables covered, {} not built, {lost} lost connections, {} inputs, {} differences in {open} \
         callables, {} other messages",
        report.covered,
        report.rejected.len(),
        report.inputs,
        report.different,
        report.messages
    );
    // A run that compared nothing has found nothing out.
    Ok(open == 0 && lost == 0 && report.covered > 0)
}

fn accepted(path: Option<&Path>) -> std::io::Result<Vec<(String, String)>> {
    let Some(path) = path else { return Ok(Vec::new()) };
    let text = std::fs::read_to_string(path)?;
    let pair = |line: &str| line.split_once(" | ").map(|(name, reason)| (name.to_owned(), reason.to_owned()));
    Ok(text.lines().filter(|line| !line.starts_with('#')).filter_map(pair).collect())
}
