//! Reference pages in `docs/` that the server's code makes, and the `alerts` and the `dashboard` in `packaging/monitoring/`, which name only
//! metrics of the `registry`. `UPDATE_GOLDEN=1` rewrites them.

mod alerts;
mod dashboard;
mod registry;

use std::fmt::Write;
use std::path::Path;

use clap::{Arg, Command, CommandFactory};
use server::checks::{Audience, CHECKS, Scope};
use server::cli::Cli;

use registry::Registry;

const OPTIONS: &str = "\
# Command line

Each option of `phantomdb start` is also an environment variable and a key of the TOML file that `--config` names. An option wins
over the variable, the variable over the file.

A test makes this page from the program's help texts (`server/tests/reference.rs`).
";

const METRICS: &str = "\
# Metrics

`GET /metrics` on the HTTP port responds in Prometheus' text format. Counters start at 0 when the server starts. Metrics of sessions,
transactions, garbage, sagas, backups and members are on the leader only, and restart with each lease. Histograms have buckets from
0.1 ms to 10 s. [monitoring](../../packaging/monitoring/README.md) has alert rules and a dashboard.

A test makes this page from the server's response (`server/tests/reference.rs`).

| Metric | Type | Meaning |
|---|---|---|
";

const HEALTH_CHECKS: &str = "\
# Checks

These are the [health checks](../operating/health.md#checks) of `pg_checks`, `phantomdb doctor`, the console's Overview and the
[alerts](../../packaging/monitoring/README.md). A test makes this page from `server/src/checks/list.rs`.

| Check | Topic | Status | Fails if | Runs on | Open to | Alert |
|---|---|---|---|---|---|---|
";

#[test]
fn checks_are_up_to_date() {
    let mut page = HEALTH_CHECKS.to_owned();
    for it in CHECKS {
        let nodes = if it.scope == Scope::Node { "each node" } else { "the leader" };
        let roles = match it.audience {
            Audience::Everyone => "all roles",
            Audience::Monitors => "`pg_read_all_stats`",
            Audience::Superusers => "superusers",
        };
        let alert = alerts::of_check(it.name).map_or("none".to_owned(), |alert| format!("`{alert}`"));
        let (name, topic, status, condition) = (it.name, it.topic, it.level.name(), it.condition);
        let _ =
            writeln!(page, "| `{name}` | {topic} | {status} | {condition} | {nodes} | {roles} | {alert} |");
    }
    check("docs/reference/checks.md", &page);
}

#[test]
fn options_are_up_to_date() {
    let cli = Cli::command();
    let mut page = format!("{OPTIONS}\n| Command | |\n|---|---|\n");
    for command in cli.get_subcommands() {
        let about = command.get_about().map(ToString::to_string).unwrap_or_default();
        let _ = writeln!(page, "| `phantomdb {}` | {about} |", command.get_name());
    }
    let options = |name| cli.find_subcommand(name).into_iter().flat_map(Command::get_arguments);
    page += "\n## `phantomdb start`\n\n| Option | Variable | Default | Meaning |\n|---|---|---|---|\n";
    for option in options("start") {
        let variable = option.get_env().unwrap_or_default().to_string_lossy();
        let (meaning, default) = meaning(option);
        let _ = writeln!(page, "| {} | `{variable}` | {default} | {meaning} |", usage(option));
    }
    page += "\n## `phantomdb demo`\n\nIt also takes the options of `start`, but for `--data-dir`.\n\n";
    page += "| Option | Meaning |\n|---|---|\n";
    for option in options("demo").filter(|option| option.get_env().is_none()) {
        let _ = writeln!(page, "| {} | {} |", usage(option), meaning(option).0);
    }
    client_commands(&cli, &mut page);
    for group in ["node", "cluster"] {
        page += &format!("\n## `phantomdb {group}`\n\n| Command | |\n|---|---|\n");
        for command in cli.find_subcommand(group).into_iter().flat_map(Command::get_subcommands) {
            let id = if command.get_positionals().next().is_some() { " ID" } else { "" };
            let about = command.get_about().map(ToString::to_string).unwrap_or_default();
            let _ = writeln!(page, "| `phantomdb {group} {}{id}` | {about} |", command.get_name());
        }
    }
    page += "\nThe commands of both take these options. `--json` is for `status`, `can-stop` and [`rotate`](../operating/rotation.md#options), which has more options and takes no `--url`. With [`--url`](../using/connect.md#commands), the other commands need a superuser.\n\n| Option | Meaning |\n|---|---|\n";
    let status = cli.find_subcommand("node").and_then(|node| node.find_subcommand("status"));
    for option in status.into_iter().flat_map(Command::get_arguments) {
        let _ = writeln!(page, "| {} | {} |", usage(option), meaning(option).0);
    }
    let backups = cli.find_subcommand("backup").into_iter().flat_map(Command::get_subcommands);
    let backups = backups.map(|command| (format!("backup {} LOCATION", command.get_name()), command));
    let others = ["restore", "recover"].map(|name| (name.to_owned(), cli.find_subcommand(name).unwrap()));
    let bundle = cli.find_subcommand("debug").and_then(|debug| debug.find_subcommand("bundle")).unwrap();
    for (name, command) in backups.chain(others).chain([("debug bundle".to_owned(), bundle)]) {
        page += &format!("\n## `phantomdb {name}`\n\n| Option | Meaning |\n|---|---|\n");
        for option in command.get_arguments().filter(|option| !option.is_positional()) {
            let _ = writeln!(page, "| {} | {} |", usage(option), meaning(option).0);
        }
    }
    check("docs/reference/options.md", &page);
}

/// Adds the commands of the crate `shell`.
fn client_commands(cli: &Command, page: &mut String) {
    let synopsis = |command: &Command| {
        let operands =
            command.get_positionals().flat_map(|operand| operand.get_value_names().unwrap_or_default());
        operands.fold(command.get_name().to_owned(), |text, operand| format!("{text} {operand}"))
    };
    for name in ["sql", "import", "export", "top", "session", "job", "saga", "slot", "doctor"] {
        let command = cli.find_subcommand(name).unwrap();
        let _ = writeln!(page, "\n## `phantomdb {}`\n\n| Argument | Meaning |\n|---|---|", synopsis(command));
        for action in command.get_subcommands() {
            let _ = writeln!(page, "| `{}` | {} |", synopsis(action), action.get_about().unwrap());
        }
        for option in command.get_arguments().filter(|option| !option.is_positional()) {
            let short = option.get_short().map(|letter| format!("`-{letter}`, ")).unwrap_or_default();
            let _ = writeln!(page, "| {short}{} | {} |", usage(option), option.get_help().unwrap());
        }
    }
}

/// `--name VALUE`.
fn usage(option: &Arg) -> String {
    let value = option.get_value_names().filter(|_| option.get_action().takes_values());
    let value = value.map(|names| format!(" {}", names.join(" "))).unwrap_or_default();
    let name = option.get_long().unwrap_or_default();
    // A switch, which may also be given as `--name false`.
    let value = if value == format!(" {}", option.get_id().as_str().to_uppercase()) { "" } else { &value };
    format!("`--{name}{}`", value.replace('|', "\\|"))
}

/// The help text, and the default at its end.
fn meaning(option: &Arg) -> (String, String) {
    let help = option.get_help().map(ToString::to_string).unwrap_or_default();
    match help.strip_suffix(']').and_then(|help| help.split_once(" [default: ")) {
        Some((meaning, default)) => (meaning.to_owned(), default.to_owned()),
        None => (help, String::new()),
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn metrics_are_up_to_date() {
    let registry = Registry::of_a_server().await;
    let mut page = METRICS.to_owned();
    for metric in registry.all() {
        let _ = writeln!(page, "| `{}` | {} | {} |", metric.name, metric.kind, metric.help);
    }
    check("docs/reference/metrics.md", &page);
    check("packaging/monitoring/alerts.yaml", &alerts::file(&registry));
    check("packaging/monitoring/dashboard.json", &dashboard::file(&registry));
}

/// Compares a page with the one in the repository.
fn check(name: &str, page: &str) {
    let path = Path::new(env!("CARGO_MANIFEST_DIR")).join("..").join(name);
    if std::env::var_os("UPDATE_GOLDEN").is_some() {
        std::fs::write(&path, page).expect("the page can be written");
        return;
    }
    let written = std::fs::read_to_string(&path).unwrap_or_default();
    assert!(written == page, "{name} is out of date: run this test with UPDATE_GOLDEN=1");
}
