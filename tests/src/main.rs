//! `system-tests SUBCOMMAND`: see tests/README.md.

mod commands;

use std::process::ExitCode;

use clap::Parser;

fn main() -> ExitCode {
    commands::Command::parse().run()
}
