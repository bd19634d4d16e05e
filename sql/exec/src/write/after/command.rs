//! To statement triggers, all that a statement does to one table by one event is one command, whichever WITH parts and
//! foreign key actions take part: the triggers fire once, and the transition tables have all the rows.
//!
//! A command is closed when a trigger first sees its transition tables. Later changes of the table begin a new one.

use crate::write::trigger::{record, variables};
use sql_bind::bind;
use sql_catalog::catalog::{CatalogSnapshot, Trigger};
use sql_plan::plan::TriggerPlan;
use sql_plan::table::TableCodec;
use sql_runtime::access::Variables;
use sql_runtime::resources::{Engine, HeldRows};
use sql_syntax::words::TriggerEvent;
use sql_types::Result;
use sql_types::oid::derived::{row_array, row_type};
use sql_types::types::{ArrayValue, Datum, TypeRef};
use std::sync::Arc;

/// A position in `Commands::all`.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(in crate::write) struct CommandId(usize);

/// The commands of one statement, on tables with triggers.
#[derive(Default)]
pub(super) struct Commands {
    all: Vec<Command>,
    open: Vec<CommandId>,
    /// The memory of the transition tables.
    held: HeldRows,
}

struct Command {
    codec: Arc<TableCodec>,
    event: TriggerEvent,
    has_begun: bool,
    /// How many `AfterEvent::StatementTriggers` of this command are in the queue, and the triggers of the last one.
    queued: usize,
    triggers: Vec<Arc<TriggerPlan>>,
    /// The old and the new rows, as records, while the command is open.
    rows: [Vec<Datum>; 2],
    /// The same as arrays, once it is closed.
    tables: Option<[Datum; 2]>,
}

impl Commands {
    /// The open command of a table and an event; a new one if there is none.
    pub(super) fn open(&mut self, codec: &Arc<TableCodec>, event: TriggerEvent) -> CommandId {
        let is_it = |it: &Command| it.codec.table.oid == codec.table.oid && it.event == event;
        if let Some(id) = self.open.iter().find(|id| is_it(&self.all[id.0])) {
            return *id;
        }
        let id = CommandId(self.all.len());
        let (has_begun, queued, triggers, rows, tables) = Default::default();
        self.all.push(Command { codec: codec.clone(), event, has_begun, queued, triggers, rows, tables });
        self.open.push(id);
        id
    }

    /// Whether the BEFORE triggers have to fire: true once.
    pub(super) fn begin(&mut self, id: CommandId) -> bool {
        !std::mem::replace(&mut self.all[id.0].has_begun, true)
    }

    /// Adds an old and a new row to the transition tables.
    pub(super) fn capture(
        &mut self,
        engine: &Engine,
        id: CommandId,
        rows: [Option<&[Datum]>; 2],
    ) -> Result<()> {
        let command = &mut self.all[id.0];
        for (table, row) in command.rows.iter_mut().zip(rows) {
            let Some(row) = row else { continue };
            self.held.add(engine, row)?;
            table.push(record(&command.codec, Some(row)).value());
        }
        Ok(())
    }

    /// Notes an event of AFTER triggers, which cancels those that are in the queue.
    pub(super) fn queue_triggers(&mut self, id: CommandId, triggers: Vec<Arc<TriggerPlan>>) {
        let command = &mut self.all[id.0];
        command.queued += 1;
        command.triggers = triggers;
    }

    /// The triggers of an event that leaves the queue; none if it was cancelled.
    pub(super) fn take_triggers(&mut self, id: CommandId) -> Vec<Arc<TriggerPlan>> {
        let command = &mut self.all[id.0];
        command.queued -= 1;
        if command.queued == 0 { std::mem::take(&mut command.triggers) } else { vec![] }
    }

    /// The variables of an AFTER statement trigger.
    pub(super) fn variables(
        &mut self,
        id: CommandId,
        trigger: &Trigger,
        catalog: &CatalogSnapshot,
    ) -> Variables {
        let Command { codec, event, .. } = &self.all[id.0];
        let mut variables = variables(trigger, codec, catalog, *event, None, None);
        self.add_transition_tables(id, trigger, &mut variables);
        variables
    }

    /// Gives a trigger the transition tables that it names, which closes the command.
    pub(super) fn add_transition_tables(
        &mut self,
        id: CommandId,
        trigger: &Trigger,
        variables: &mut Variables,
    ) {
        let Command { codec, rows, tables, .. } = &mut self.all[id.0];
        let table = codec.table.oid;
        for (at, name) in [&trigger.old_table, &trigger.new_table].into_iter().enumerate() {
            let Some(name) = name else { continue };
            let tables = tables.get_or_insert_with(|| {
                self.open.retain(|open| *open != id);
                std::mem::take(rows).map(|rows| Datum::Array(Arc::new(ArrayValue::of(row_type(table), rows))))
            });
            variables.add(&bind::changed_rows(name), TypeRef::of(row_array(table)), tables[at].clone());
        }
    }
}
