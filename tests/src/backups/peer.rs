//! The rows of [`super::seconds`] in PostgreSQL 15, and what pg_basebackup makes of them without load.

use std::path::Path;
use std::process::Command;
use std::time::Duration;

use bench::paired::statement;
use launcher::postgres::{self, Postgres};
use launcher::running::size_of_directory;
use launcher::wire::Target;

use super::command::succeed;
use super::{Data, Harness, megabytes, say, timed};

const READY_TIMEOUT: Duration = Duration::from_secs(120);

pub fn run(harness: &Harness, data: &Data) -> Result<(), String> {
    let programs = Data::programs()?;
    postgres::open_to_others(&harness.model.data_dir)?;
    let server = postgres::start_peer(&programs, &harness.path("postgres"), "1GB")?;
    data.load_all(&server.target)?;
    statement(&server.target, "CHECKPOINT")?;
    let (plain, packed) = (harness.path("plain"), harness.path("packed"));
    for (name, directory, options) in [
        ("plain", &plain, &["--format=plain"][..]),
        ("tar with lz4", &packed, &["--format=tar", "--compress=client-lz4"]),
    ] {
        let ((), seconds) =
            timed(|| succeed(basebackup(&programs, &server.target, directory).args(options)))?;
        say(&format!("pg_basebackup, {name}: {}, {seconds:.1} s", megabytes(size_of_directory(directory))));
    }
    let ((), seconds) = timed(|| restore(&Postgres::new(&programs, &harness.path("restored")), &plain))?;
    say(&format!("the plain one copied, synced and started: {seconds:.1} s"));
    Ok(())
}

fn basebackup(programs: &Path, target: &Target, directory: &Path) -> Command {
    let mut command = Command::new(programs.join("pg_basebackup"));
    command.args(["-h", &target.host, "-p", &target.port.to_string(), "-U", &target.user]);
    command.args(["--checkpoint=fast", "-D"]).arg(directory);
    command
}

/// PostgreSQL syncs its whole directory when it starts from a backup.
fn restore(postgres: &Postgres, backup: &Path) -> Result<(), String> {
    succeed(Command::new("cp").arg("-a").arg(backup).arg(&postgres.data_dir))?;
    postgres.give(&postgres.data_dir)?;
    succeed(Command::new("chown").args(["-R", "--reference"]).args([&postgres.data_dir; 2]))?;
    postgres.start()?.wait_ready(READY_TIMEOUT)?;
    Ok(())
}
