//! The program: what each command does.

use crate::cli::{Cli, Command, Demo};
use crate::config::Options;
use crate::start::{self, StartError};
use crate::{admin, backups, decoder, machine, manual, password, recover, sql_client};
use clap::Parser;
use std::io::Write;
use std::time::Duration;

/// Threads for statements that compute at the same time (`sql::resources::blocking_task`), and for reads of the disk. Each session may need
/// one, and none may wait for another's.
const MAX_THREADS: usize = 300_000;
/// How long the end waits for such threads: one may hang on a mounted directory of backups.
const THREAD_EXIT_TIMEOUT: Duration = Duration::from_secs(10);

/// Runs the command on the command line, then exits the process.
pub fn run() -> ! {
    if std::env::args_os().nth(1).is_some_and(|word| word == decoder::COMMAND) {
        machine::exit(i32::from(decoder::run().is_err()));
    }
    let result = match Cli::parse().command {
        Command::Start(options) => start(*options),
        Command::Demo(options) => demo(*options),
        Command::Sql(command) => sql_client::run("sql", &command),
        Command::Import(command) => sql_client::run("import", &command),
        Command::Export(command) => sql_client::run("export", &command),
        Command::Top(command) => sql_client::run("top", &command),
        Command::Session(command) => sql_client::run("session", &command),
        Command::Job(command) => sql_client::run("job", &command),
        Command::Saga(command) => sql_client::run("saga", &command),
        Command::Slot(command) => sql_client::run("slot", &command),
        Command::Doctor(command) => sql_client::run("doctor", &command),
        Command::Node(command) => block_on(admin::node(command)),
        Command::Cluster(command) => block_on(admin::cluster(command)),
        Command::Debug(command) => block_on(crate::bundle::run(command)),
        Command::Backup(command) => block_on(backups::commands::run(command)),
        Command::Restore(options) => block_on(backups::restore::run(options)),
        Command::Recover(options) => block_on(async { recover::run(&options) }),
        Command::ResetAccess { data_dir } => block_on(async { password::request_reset(&data_dir) }),
        Command::Encryption(command) => {
            crate::encryption::commands::run(&command).map_err(|error| error.to_string())
        }
        Command::Completions { shell } => print(&manual::completions(shell)),
        Command::ManPages { dir } => manual::write_pages(&dir),
        Command::Version => {
            print(format!("phantomdb {} (PostgreSQL 15 compatible)\n", cluster::version::full()).as_bytes())
        }
    };
    let _ = std::io::stdout().flush();
    match result {
        Ok(()) => machine::exit(0),
        Err(message) => {
            let _ = writeln!(std::io::stderr(), "phantomdb: {message}");
            machine::exit(1)
        }
    }
}

fn print(text: &[u8]) -> Result<(), String> {
    std::io::stdout().write_all(text).map_err(|error| error.to_string())
}

fn start(options: Options) -> Result<(), String> {
    block_on(start::run(options))
}

fn block_on(serve: impl Future<Output = Result<(), StartError>>) -> Result<(), String> {
    machine::keep_files_private();
    machine::raise_file_limit().map_err(|error| format!("cannot raise the limit of open files: {error}"))?;
    let runtime = tokio::runtime::Builder::new_multi_thread()
        .enable_all()
        .thread_stack_size(sql::stack::THREAD_STACK)
        .max_blocking_threads(MAX_THREADS)
        .build()
        .map_err(|error| format!("cannot start the runtime: {error}"))?;
    let served = runtime.block_on(serve);
    runtime.shutdown_timeout(THREAD_EXIT_TIMEOUT);
    crate::telemetry::flush();
    served.map_err(|error| error.to_string())
}

/// A server in a directory of its own, removed at the end.
fn demo(demo: Demo) -> Result<(), String> {
    let mut options = demo.options;
    if options.rpc_addr.is_some() || options.advertise_addr.is_some() || options.join.is_some() {
        return Err("a demo joins no cluster; for one of its own, use --nodes 3".to_owned());
    }
    if options.data_dir.is_some() {
        return Err("a demo has a directory of its own; to keep data, use phantomdb start".to_owned());
    }
    if demo.regions > demo.nodes {
        return Err("every region needs a node: give more --nodes".to_owned());
    }
    let dir = tempfile::Builder::new().prefix("phantomdb-demo-").tempdir();
    let dir = dir.map_err(|error| format!("cannot make a temporary directory: {error}"))?;
    options.data_dir = Some(dir.path().to_owned());
    if options.config.is_none() {
        any_free_port(&mut options.sql_addr, "127.0.0.1:5432");
        any_free_port(&mut options.http_addr, "127.0.0.1:8080");
        // The DDL of the sample data would fill the first screen.
        options.log.get_or_insert_with(|| "info,audit=off".to_owned());
    }
    let result = match demo.nodes {
        1 => block_on(start::run_demo(options, !demo.no_load)),
        nodes => block_on(crate::demo::nodes::run(options, nodes, demo.regions, !demo.no_load)),
    };
    let path = dir.path().to_owned();
    let removed = dir.close();
    result?;
    removed.map_err(|error| format!("cannot remove {}: {error}", path.display()))
}

/// Another port when the usual one is taken and nobody requested it.
fn any_free_port(address: &mut Option<String>, usual: &str) {
    if address.is_none() && std::net::TcpListener::bind(usual).is_err() {
        *address = Some("127.0.0.1:0".to_owned());
    }
}
