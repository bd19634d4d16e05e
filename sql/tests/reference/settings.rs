//! `docs/reference/settings.md`: the settings of a session.

use std::fmt::Write;

use sql::settings::{Context, Definition, SettingKind, definitions};

use super::{check, listed};

const HEAD: &str = "\
# Settings

`SET name = value` changes a setting for the session, `SET LOCAL` for the transaction, `ALTER ROLE … SET` and
`ALTER DATABASE … SET` for sessions to come, `RESET` restores the default. `SHOW name` and `pg_settings` show the value. A number without
a unit is in the unit given here. Memory, ports and the like are [options](options.md) of the server, and
[`ALTER SYSTEM` and `--set`](../operating/operations.md#settings-for-all-clients) give a setting another default for all clients. The `log_…` settings: [logs.md](../operating/logs.md).

A test makes this page from the server's table of settings (`sql/tests/reference/settings.rs`).
";

const WITHOUT_EFFECT: &str = "\
Clients and dumps of PostgreSQL may set these. Every commit waits for its fsync, whatever `synchronous_commit` says, and all queries
share the server's memory, whatever `work_mem` says.";

const READ_ONLY: &str = "\
`max_connections`, `superuser_reserved_connections` and `authentication_timeout` show the server's options. Most of the others show
PostgreSQL's defaults, which mean nothing here.";

#[test]
fn settings_are_up_to_date() {
    check("settings.md", &page());
}

fn page() -> String {
    let mut out = HEAD.to_owned();
    let all: Vec<&Definition> = definitions().map(|(_, definition)| definition).collect();
    out += "\n## Settings that take effect\n\n| Setting | Type | Unit | Default | Meaning |\n|---|---|---|---|---|\n";
    for setting in all.iter().filter(|setting| setting.acts()) {
        let Definition { name, unit, description, .. } = setting;
        let (kind, default) = (kind(setting), default(setting));
        let _ = writeln!(out, "| `{name}` | {kind} | {unit} | {default} | {description} |");
    }
    out += "\n## Settings with fixed values\n\nOther values fail with 0A000.\n\n| Setting | Values |\n|---|---|\n";
    for setting in &all {
        let Some(values) = setting.only() else { continue };
        let values =
            values.iter().map(|value| if value.is_empty() { "`''`".into() } else { format!("`{value}`") });
        let _ = writeln!(out, "| `{}` | {} |", setting.name, values.collect::<Vec<_>>().join(", "));
    }
    let rest = || all.iter().filter(|setting| !setting.acts() && setting.only().is_none());
    let can_be_set = |context| matches!(context, Context::User | Context::Superuser);
    let names = |settable: bool| {
        let names = rest().filter(|setting| can_be_set(setting.context) == settable);
        listed(names.map(|setting| format!("`{}`", setting.name)), "")
    };
    let _ = write!(out, "\n## Settings without effect\n\n{WITHOUT_EFFECT}\n\n{}\n", names(true));
    let _ = write!(out, "\n## Settings that can only be read\n\n{READ_ONLY}\n\n{}\n", names(false));
    out
}

fn kind(setting: &Definition) -> String {
    match &setting.kind {
        SettingKind::Bool => "boolean".to_owned(),
        SettingKind::Integer { min: 0, max } if *max == i64::from(i32::MAX) => "integer".to_owned(),
        SettingKind::Integer { min, max } => format!("integer, {min} to {max}"),
        SettingKind::Real { min, max } => format!("real, {min} to {max}"),
        SettingKind::String => "text".to_owned(),
        SettingKind::Enum(values) => values.join(", "),
    }
}

fn default(setting: &Definition) -> String {
    match setting.display(setting.default) {
        empty if empty.is_empty() => String::new(),
        value => format!("`{value}`"),
    }
}
