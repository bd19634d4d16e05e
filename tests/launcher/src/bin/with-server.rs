//! `with-server --binary phantomdb -- COMMAND..`: runs a command beside a fresh server, or a cluster, and passes on
//! its exit code.
//!
//! The command finds the server in libpq's environment variables and in `DATABASE_URL`.

use std::process::{Command, ExitCode};

use clap::Parser;
use launcher::fresh::{self, Ready, ServerOptions};

/// Runs a command against a fresh server on loopback: PhantomDB with --binary, otherwise PostgreSQL 15.
#[derive(Parser)]
struct Options {
    #[command(flatten)]
    server: ServerOptions,
    /// The command and its arguments.
    #[arg(last = true, required = true)]
    command: Vec<String>,
}

fn main() -> ExitCode {
    let options = Options::parse();
    match fresh::run(&options.server, |ready| run_client(&options, ready)) {
        Ok(code) => ExitCode::from(code),
        Err(error) => {
            eprintln!("with-server: {error}");
            ExitCode::FAILURE
        }
    }
}

/// Returns its exit code.
fn run_client(options: &Options, ready: &Ready) -> Result<u8, String> {
    let target = &ready.target;
    let mut command = Command::new(&options.command[0]);
    command.args(&options.command[1..]);
    command.env("PGHOST", &target.host).env("PGPORT", target.port.to_string());
    command.env("PGUSER", &target.user).env("PGDATABASE", &target.database);
    command.env(
        "DATABASE_URL",
        format!("postgres://{}@{}:{}/{}", target.user, target.host, target.port, target.database),
    );
    if let Some(password) = &ready.password {
        command.env("PGPASSWORD", password);
    }
    if let Some(certificate) = &ready.certificate {
        command.env("PGSSLMODE", "verify-full").env("PGSSLROOTCERT", certificate);
    }
    command.envs(ready.environment.iter().map(|(name, value)| (name, value)));
    let status = command.status().map_err(|error| format!("{}: {error}", options.command[0]))?;
    Ok(status.code().and_then(|code| u8::try_from(code).ok()).unwrap_or(1))
}
