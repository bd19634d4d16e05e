//! The subcommands. Each module holds the options of one subcommand and prints its report.

mod backups;
mod bad_input;
mod columnar_diff;
mod crash_loop;
mod failover;
mod histories;
mod large_txn;
mod mixed_workload;
mod online_ddl;
mod plan_diff;
mod powercut;
mod protocol_diff;
mod query_memory;
mod sagas;
mod sql_diff;

use std::fmt::Display;
use std::process::ExitCode;

use bench::report::say;
use clap::Parser;

/// Tests of the PhantomDB binary under load, faults and generated input.
#[derive(Parser)]
pub(crate) enum Command {
    Backups(backups::Options),
    BadInput(bad_input::Options),
    ColumnarDiff(columnar_diff::Options),
    CrashLoop(crash_loop::Options),
    Failover(failover::Options),
    Histories(histories::Options),
    LargeTxn(large_txn::Options),
    MixedWorkload(mixed_workload::Options),
    OnlineDdl(online_ddl::Options),
    PlanDiff(plan_diff::Options),
    Powercut(powercut::Options),
    ProtocolDiff(protocol_diff::Options),
    QueryMemory(query_memory::Options),
    Sagas(sagas::Options),
    SqlDiff(sql_diff::Options),
}

impl Command {
    pub(crate) fn run(self) -> ExitCode {
        match self {
            Command::Backups(options) => backups::main(options),
            Command::BadInput(options) => bad_input::main(options),
            Command::ColumnarDiff(options) => report("columnar-diff", columnar_diff::run(&options)),
            Command::CrashLoop(options) => crash_loop::main(options),
            Command::Failover(options) => failover::main(options),
            Command::Histories(options) => histories::main(options),
            Command::LargeTxn(options) => report("large-txn", large_txn::run(&options)),
            Command::MixedWorkload(options) => report("mixed-workload", mixed_workload::run(&options)),
            Command::OnlineDdl(options) => report("online-ddl", online_ddl::run(&options)),
            Command::PlanDiff(options) => report("plan-diff", plan_diff::run(&options)),
            Command::Powercut(options) => powercut::main(options),
            Command::ProtocolDiff(options) => protocol_diff::main(options),
            Command::QueryMemory(options) => report("query-memory", query_memory::run(&options)),
            Command::Sagas(options) => report("sagas", sagas::run(&options)),
            Command::SqlDiff(options) => sql_diff::main(options),
        }
    }
}

fn report(name: &str, outcome: Result<(), impl Display>) -> ExitCode {
    match outcome {
        Ok(()) => {
            say(&format!("{name}: passed"));
            ExitCode::SUCCESS
        }
        Err(error) => {
            eprintln!("{name}: FAILED: {error}");
            ExitCode::FAILURE
        }
    }
}
