//! The output of PostgreSQL's example plugin `test_decoding`: one line of text for each change.

use super::output::{Message, OutputPlugin, PluginOption, invalid};
use super::stream::{Event, EventKind};
use sql_bind::bind::Names;
use sql_plan::expr::CallContext;
use sql_runtime::capture::{Decoded, Relation, RelationColumn, RowEvent, Selection};
use sql_state::info::SessionInfo;
use sql_state::shared::backup_values::time_of;
use sql_types::quote::quote_identifier;
use sql_types::types::Datum;
use sql_types::{Oid, Result};

#[derive(Default)]
pub(super) struct TestDecoding {
    includes_xids: bool,
    includes_timestamp: bool,
    is_binary: bool,
    /// The transactions that have an origin are left out.
    is_local_only: bool,
    has_begun: bool,
}

impl TestDecoding {
    pub(super) fn new(options: &[PluginOption]) -> Result<TestDecoding> {
        let mut plugin = TestDecoding { includes_xids: true, ..TestDecoding::default() };
        for (name, value) in options {
            let shown = value.as_deref().unwrap_or("(null)");
            let parsed = value.as_deref().map_or(Some(true), sql_catalog::settings::boolean);
            let flag = || {
                parsed.ok_or_else(|| {
                    invalid(format!("could not parse value \"{shown}\" for parameter \"{name}\""))
                })
            };
            match name.as_str() {
                "include-xids" => plugin.includes_xids = flag()?,
                "include-timestamp" => plugin.includes_timestamp = flag()?,
                "force-binary" => plugin.is_binary = flag()?,
                "only-local" => plugin.is_local_only = flag()?,
                // The log has no empty transactions, no rewrites and no transactions in progress.
                "skip-empty-xacts" | "include-rewrites" | "stream-changes" => flag().map(drop)?,
                _ => return Err(invalid(format!("option \"{name}\" = \"{shown}\" is unknown"))),
            }
        }
        Ok(plugin)
    }

    fn boundary(&self, word: &str, event: &Event<'_>) -> String {
        if self.includes_xids { format!("{word} {}", event.xid()) } else { word.to_owned() }
    }
}

impl OutputPlugin for TestDecoding {
    fn selection(&self) -> Selection {
        Selection::AllTables
    }

    fn is_binary(&self) -> bool {
        self.is_binary
    }

    fn write(&mut self, event: &Event<'_>, info: &SessionInfo, out: &mut Vec<Message>) -> Result<()> {
        let printer = Printer { event, info };
        let mut send = |data: Vec<u8>| out.push(Message { lsn: Some(event.lsn), data });
        match &event.kind {
            _ if self.is_local_only && event.origin.is_some() => {}
            EventKind::Change(change) => {
                if event.is_transactional() && !std::mem::replace(&mut self.has_begun, true) {
                    send(self.boundary("BEGIN", event).into());
                }
                printer.change(change).into_iter().for_each(send);
            }
            EventKind::Commit if std::mem::take(&mut self.has_begun) => {
                let mut line = self.boundary("COMMIT", event);
                if self.includes_timestamp {
                    let time = printer.text(Oid::TIMESTAMPTZ, &time_of(event.time));
                    line += &format!(" (at {})", time.unwrap_or_default());
                }
                send(line.into());
            }
            EventKind::Commit | EventKind::Skipped => {}
        }
        Ok(())
    }
}

struct Printer<'p> {
    event: &'p Event<'p>,
    info: &'p SessionInfo,
}

impl Printer<'_> {
    fn change(&self, change: &Decoded) -> Option<Vec<u8>> {
        Some(match change {
            Decoded::Row { relation, change, .. } => {
                format!("table {}: {}", qualified(relation), self.row(relation, change)).into()
            }
            Decoded::Truncate { relations, cascade, restart_identity } => {
                let tables = Vec::from_iter(relations.iter().map(|it| qualified(it))).join(", ");
                let flags = match (restart_identity, cascade) {
                    (true, true) => "restart_seqs cascade",
                    (true, false) => "restart_seqs",
                    (false, true) => "cascade",
                    (false, false) => "(no-flags)",
                };
                format!("table {tables}: TRUNCATE: {flags}").into()
            }
            Decoded::Message { transactional, prefix, content } => {
                let (transactional, size) = (u8::from(*transactional), content.len());
                let start =
                    format!("message: transactional: {transactional} prefix: {prefix}, sz: {size} content:");
                [start.as_bytes(), &content[..]].concat()
            }
            Decoded::Origin(_) => return None,
        })
    }

    fn row(&self, relation: &Relation, change: &RowEvent) -> String {
        let cell = |(column, value): (&RelationColumn, &Datum)| self.cell(column, value);
        let new_row = |values: &[Datum]| String::from_iter(relation.columns.iter().zip(values).map(cell));
        let old_row = |values: &[Datum]| {
            String::from_iter(relation.columns.iter().zip(values).filter(|it| !it.1.is_null()).map(cell))
        };
        match change {
            RowEvent::Insert { new } => format!("INSERT:{}", new_row(new)),
            RowEvent::Update { old: None, new } => format!("UPDATE:{}", new_row(new)),
            RowEvent::Update { old: Some(old), new } => {
                format!("UPDATE: old-key:{} new-tuple:{}", old_row(old), new_row(new))
            }
            RowEvent::Delete { old: None } => "DELETE: (no-tuple-data)".to_owned(),
            RowEvent::Delete { old: Some(old) } => format!("DELETE:{}", old_row(old)),
        }
    }

    /// The value of a domain is always quoted.
    fn cell(&self, column: &RelationColumn, value: &Datum) -> String {
        let literal = self.text(column.base.oid, value).map(|text| match column.ty.oid {
            Oid::INT2 | Oid::INT4 | Oid::INT8 | Oid::OID | Oid::FLOAT4 | Oid::FLOAT8 | Oid::NUMERIC => text,
            Oid::BIT | Oid::VARBIT => format!("B'{text}'"),
            Oid::BOOL => (text == "t").to_string(),
            _ => format!("'{}'", text.replace('\'', "''")),
        });
        let ty = Names { catalog: self.event.catalog, session: self.info }.type_shown(column.ty.oid);
        format!(" {}[{ty}]:{}", quote_identifier(&column.name), literal.as_deref().unwrap_or("null"))
    }

    fn text(&self, ty: Oid, value: &Datum) -> Option<String> {
        CallContext::new(self.info, self.event.catalog).io().to_text(ty, value)
    }
}

fn qualified(relation: &Relation) -> String {
    format!("{}.{}", quote_identifier(&relation.schema), quote_identifier(&relation.name))
}
