//! `analytics`: queries over a wide table, beside transactions, and over documents. See bench/README.md.

use std::process::ExitCode;

use bench::analytics::{documents, events, mixed};
use clap::Parser;

/// What analytic queries cost on PhantomDB and its peers.
#[derive(Parser)]
enum Command {
    /// 43 queries over one wide table: quiet, after a restart and beside a writer.
    Events(events::Options),
    /// TPC-C alone and beside a stream of queries over its tables.
    Mixed(mixed::Options),
    /// `@>` over jsonb documents with a GIN index.
    Documents(documents::Options),
}

fn main() -> ExitCode {
    let outcome = match Command::parse() {
        Command::Events(options) => events::run(&options),
        Command::Mixed(options) => mixed::run(&options),
        Command::Documents(options) => documents::run(&options),
    };
    match outcome {
        Ok(()) => ExitCode::SUCCESS,
        Err(error) => {
            eprintln!("analytics: {error}");
            ExitCode::FAILURE
        }
    }
}
