//! Parses the commands of a replication connection (PostgreSQL 15, section 55.4). Any other text is SQL.

use super::output::{PluginOption, boolean, invalid, reject_repeated};
use super::slot::{NewSlot, no_two_phase};
use sql_runtime::node::slots::{Persistence, Plugin};
use sql_types::{Result, SqlError, SqlState};
use txn::Lsn;

const UNSUPPORTED: [&str; 4] =
    ["base_backup", "read_replication_slot", "timeline_history", "upload_manifest"];

pub(crate) enum Command {
    IdentifySystem,
    CreateSlot(NewSlot, SnapshotAction),
    AlterSlot { name: String, failover: Option<bool> },
    DropSlot { name: String, waits: bool },
    Start(StartReplication),
}

pub(crate) struct StartReplication {
    pub(super) slot: String,
    pub(super) lsn: Lsn,
    pub(super) options: Vec<PluginOption>,
}

/// What becomes of the snapshot at a new slot's consistent point.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum SnapshotAction {
    Export,
    Use,
    Nothing,
}

/// Returns `None` if the text does not begin with the name of a command.
pub(crate) fn parse(text: &str) -> Result<Option<Command>> {
    let mut parser = Parser(text.trim_start());
    let command = match parser.word().as_str() {
        "identify_system" => Command::IdentifySystem,
        "create_replication_slot" => parser.create_slot()?,
        "alter_replication_slot" => parser.alter_slot()?,
        "drop_replication_slot" => Command::DropSlot { name: parser.name()?, waits: parser.keyword("wait") },
        "start_replication" => Command::Start(parser.start()?),
        word if UNSUPPORTED.contains(&word) => return Err(SqlError::not_built(word.to_uppercase())),
        _ => return Ok(None),
    };
    parser.symbol(';');
    if parser.0.is_empty() { Ok(Some(command)) } else { Err(syntax_error()) }
}

/// The unread text, which never begins with white space.
struct Parser<'t>(&'t str);

impl Parser<'_> {
    fn create_slot(&mut self) -> Result<Command> {
        let name = self.name()?;
        let persistence =
            if self.keyword("temporary") { Persistence::Temporary } else { Persistence::Permanent };
        match self.word().as_str() {
            "logical" => {}
            "physical" => return Err(no_physical()),
            _ => return Err(syntax_error()),
        }
        let plugin = Plugin::named(&self.name()?)?;
        let options = if self.symbol('(') { self.options()? } else { self.legacy_options()? };
        reject_repeated(&options)?;
        let (mut action, mut failover) = (SnapshotAction::Export, None);
        for option in &options {
            match (option.0.as_str(), option.1.as_deref().unwrap_or_default()) {
                ("snapshot", "export") => {}
                ("snapshot", "use") => action = SnapshotAction::Use,
                ("snapshot", "nothing") => action = SnapshotAction::Nothing,
                ("snapshot", other) => {
                    let option = "CREATE_REPLICATION_SLOT option \"snapshot\"";
                    return Err(invalid(format!("unrecognized value for {option}: \"{other}\"")));
                }
                _ => failover = slot_property(option)?.or(failover),
            }
        }
        Ok(Command::CreateSlot(NewSlot { name, plugin, persistence, failover }, action))
    }

    fn alter_slot(&mut self) -> Result<Command> {
        let name = self.name()?;
        let options = if self.symbol('(') { self.options()? } else { return Err(syntax_error()) };
        reject_repeated(&options)?;
        let mut failover = None;
        for option in &options {
            failover = slot_property(option)?.or(failover);
        }
        Ok(Command::AlterSlot { name, failover })
    }

    /// Reads the keywords that clients before PostgreSQL 15 send in place of options.
    fn legacy_options(&mut self) -> Result<Vec<PluginOption>> {
        let mut options = vec![];
        loop {
            let (name, value) = match self.word().as_str() {
                "" => return Ok(options),
                "export_snapshot" => ("snapshot", "export"),
                "noexport_snapshot" => ("snapshot", "nothing"),
                "use_snapshot" => ("snapshot", "use"),
                "two_phase" => ("two_phase", "true"),
                _ => return Err(syntax_error()),
            };
            options.push((name.to_owned(), Some(value.to_owned())));
        }
    }

    fn start(&mut self) -> Result<StartReplication> {
        let slot = self.keyword("slot").then(|| self.name()).transpose()?;
        if !self.keyword("logical") {
            return Err(no_physical());
        }
        let half = |word: String| u32::from_str_radix(&word, 16).map(u64::from);
        let (Some(slot), Ok(high), true, Ok(low)) =
            (slot, half(self.word()), self.symbol('/'), half(self.word()))
        else {
            return Err(syntax_error());
        };
        let options = if self.symbol('(') { self.options()? } else { vec![] };
        Ok(StartReplication { slot, lsn: Lsn((high << 32) | low), options })
    }

    /// Reads a list after its opening parenthesis.
    fn options(&mut self) -> Result<Vec<PluginOption>> {
        let mut options = vec![];
        loop {
            let name = self.name()?;
            let value = self.quoted('\'')?.or_else(|| Some(self.word()).filter(|word| !word.is_empty()));
            options.push((name, value));
            if !self.symbol(',') {
                return if self.symbol(')') { Ok(options) } else { Err(syntax_error()) };
            }
        }
    }

    fn name(&mut self) -> Result<String> {
        self.quoted('"')?
            .or_else(|| Some(self.word()).filter(|word| !word.is_empty()))
            .ok_or_else(syntax_error)
    }

    fn quoted(&mut self, quote: char) -> Result<Option<String>> {
        let mut parts = vec![];
        while let Some(inside) = self.0.strip_prefix(quote) {
            let unterminated = || SqlError::new(SqlState::SYNTAX_ERROR, "unterminated quoted string");
            let (part, rest) = inside.split_once(quote).ok_or_else(unterminated)?;
            parts.push(part);
            self.0 = rest;
        }
        self.0 = self.0.trim_start();
        Ok((!parts.is_empty()).then(|| parts.join(&quote.to_string())))
    }

    /// Returns the next word in lower case. It is empty if something else follows.
    fn word(&mut self) -> String {
        let end = self.0.find(|c: char| !c.is_alphanumeric() && c != '_' && c != '$');
        let (word, rest) = self.0.split_at(end.unwrap_or(self.0.len()));
        self.0 = rest.trim_start();
        word.to_ascii_lowercase()
    }

    fn keyword(&mut self, keyword: &str) -> bool {
        let before = self.0;
        let is_next = self.word() == keyword;
        if !is_next {
            self.0 = before;
        }
        is_next
    }

    fn symbol(&mut self, symbol: char) -> bool {
        let Some(rest) = self.0.strip_prefix(symbol) else { return false };
        self.0 = rest.trim_start();
        true
    }
}

/// Checks an option that a slot keeps. Returns its value if it is `failover`.
fn slot_property(option: &PluginOption) -> Result<Option<bool>> {
    match option.0.as_str() {
        "two_phase" if boolean(option)? => Err(no_two_phase()),
        "two_phase" => Ok(None),
        "failover" => boolean(option).map(Some),
        other => Err(invalid(format!("unrecognized option: {other}"))),
    }
}

fn syntax_error() -> SqlError {
    SqlError::new(SqlState::SYNTAX_ERROR, "syntax error")
}

fn no_physical() -> SqlError {
    SqlError::not_built("physical replication")
}
