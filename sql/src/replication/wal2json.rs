//! The output of wal2json 2.5.
//!
//! `options` selects the changes and their fields, and `values` prints those. `format1` has one object for each transaction,
//! and `format2` one for each change.

mod format1;
mod format2;
mod options;
mod values;

use super::output::{Message, OutputPlugin, PluginOption};
use super::stream::{Event, EventKind};
use options::{Format, Options};
use sql_runtime::capture::Selection;
use sql_state::info::SessionInfo;
use sql_types::Result;
use values::Printer;

pub(super) struct Wal2json {
    options: Options,
    has_begun: bool,
    transaction: format1::Transaction,
}

impl Wal2json {
    pub(super) fn new(options: &[PluginOption]) -> Result<Wal2json> {
        Ok(Wal2json { options: Options::parse(options)?, has_begun: false, transaction: Default::default() })
    }
}

impl OutputPlugin for Wal2json {
    fn selection(&self) -> Selection {
        Selection::AllTables
    }

    fn write(&mut self, event: &Event<'_>, info: &SessionInfo, out: &mut Vec<Message>) -> Result<()> {
        let printer = Printer { options: &self.options, event, info };
        let mut send = |text: String| out.push(Message { lsn: Some(event.lsn), data: text.into_bytes() });
        match &event.kind {
            EventKind::Change(decoded) => {
                for change in printer.selected(decoded) {
                    let begins = event.is_transactional() && !std::mem::replace(&mut self.has_begun, true);
                    match self.options.format {
                        Format::One => self.transaction.add(&printer, &change, begins, &mut send)?,
                        Format::Two => format2::change(&printer, &change, begins, &mut send),
                    }
                }
            }
            EventKind::Commit if std::mem::take(&mut self.has_begun) => match self.options.format {
                Format::One => send(self.transaction.end(&self.options)),
                Format::Two => format2::boundary(&printer, "C", &mut send),
            },
            EventKind::Commit | EventKind::Skipped => {}
        }
        Ok(())
    }
}
