//! The changes that wal2json sends, and their fields as JSON text.

use sql_bind::bind::Names;
use sql_plan::expr::CallContext;
use sql_runtime::capture::{Decoded, Relation, RelationColumn, RowEvent};
use sql_state::info::SessionInfo;
use sql_state::shared::backup_values::time_of;
use sql_types::Oid;
use sql_types::types::Datum;

use super::options::{Format, Options};
use crate::replication::stream::Event;

const NUMBERS: [Oid; 7] = [Oid::INT2, Oid::INT4, Oid::INT8, Oid::OID, Oid::FLOAT4, Oid::FLOAT8, Oid::NUMERIC];

/// The members of an object. One without a value is left out.
pub(super) type Members = Vec<(&'static str, Option<String>)>;
pub(super) type Cells<'c> = Vec<(&'c RelationColumn, &'c Datum)>;

pub(super) enum Change<'c> {
    Row(RowChange<'c>),
    Truncate(&'c Relation),
    Message { prefix: &'c str, content: &'c [u8] },
}

pub(super) struct RowChange<'c> {
    pub(super) action: &'static str,
    pub(super) relation: &'c Relation,
    pub(super) new: Option<Cells<'c>>,
    /// The old values of the replica identity.
    pub(super) identity: Option<Cells<'c>>,
}

impl<'c> RowChange<'c> {
    /// An update or delete without a replica identity is not sent.
    fn of(relation: &'c Relation, event: &'c RowEvent) -> Option<RowChange<'c>> {
        let (action, old, new) = match event {
            RowEvent::Insert { new } => ("insert", None, Some(new)),
            RowEvent::Update { old, new } => ("update", old.as_ref().or(Some(new)), Some(new)),
            RowEvent::Delete { old } => ("delete", Some(old.as_ref()?), None),
        };
        let cells = |values: &'c Vec<Datum>| relation.columns.iter().zip(values);
        let identity = old.map(|old| Cells::from_iter(cells(old).filter(|cell| cell.0.is_identity)));
        let new = new.map(|new| cells(new).collect());
        (!identity.as_ref().is_some_and(Vec::is_empty)).then_some(RowChange {
            action,
            relation,
            new,
            identity,
        })
    }
}

pub(super) struct Printer<'p> {
    pub(super) options: &'p Options,
    pub(super) event: &'p Event<'p>,
    pub(super) info: &'p SessionInfo,
}

impl Printer<'_> {
    pub(super) fn selected<'c>(&self, decoded: &'c Decoded) -> Vec<Change<'c>> {
        let options = self.options;
        match decoded {
            Decoded::Row { relation, change, .. } => {
                let row = RowChange::of(relation, change).filter(|row| options.selects(row.action, relation));
                Vec::from_iter(row.map(Change::Row))
            }
            Decoded::Truncate { relations, .. } if options.format == Format::Two => {
                let selected = relations.iter().filter(|relation| options.selects("truncate", relation));
                selected.map(|relation| Change::Truncate(relation)).collect()
            }
            Decoded::Message { prefix, content, .. } if options.selects_message(prefix) => {
                vec![Change::Message { prefix, content }]
            }
            _ => vec![],
        }
    }

    pub(super) fn names(&self) -> Names<'_> {
        Names { catalog: self.event.catalog, session: self.info }
    }

    fn text(&self, ty: Oid, value: &Datum) -> Option<String> {
        CallContext::new(self.info, self.event.catalog).io().to_text(ty, value)
    }

    pub(super) fn commit_time(&self) -> String {
        string(&self.text(Oid::TIMESTAMPTZ, &time_of(self.event.time)).unwrap_or_default())
    }

    /// The value of a domain is always a string.
    pub(super) fn value(&self, column: &RelationColumn, value: &Datum) -> String {
        let Some(text) = self.text(column.base.oid, value) else { return "null".to_owned() };
        match column.ty.oid {
            ty if NUMBERS.contains(&ty) && !self.options.quotes_numbers => match text.as_str() {
                "NaN" | "Infinity" | "-Infinity" => "null".to_owned(),
                _ => text,
            },
            Oid::BOOL => (text == "t").to_string(),
            Oid::BYTEA => string(text.strip_prefix("\\x").unwrap_or(&text)),
            _ => string(&text),
        }
    }

    pub(super) fn column_type(&self, column: &RelationColumn) -> String {
        let name = self.names().format_type(column.ty.oid, column.ty.typmod);
        let unquoted = name.strip_prefix('"').and_then(|name| name.strip_suffix('"'));
        string(unquoted.filter(|name| !name.contains('"')).unwrap_or(&name))
    }

    pub(super) fn is_optional(&self, relation: &Relation, column: &RelationColumn) -> String {
        let stored = self.event.catalog.table(relation.oid).and_then(|table| table.column(column.number));
        stored.is_none_or(|column| !column.not_null).to_string()
    }

    /// Returns the columns in the order of the table.
    pub(super) fn primary_key<'r>(&self, relation: &'r Relation) -> Vec<&'r RelationColumn> {
        let index = self.event.catalog.indexes_of(relation.oid).find(|index| index.primary);
        let key = index.map_or(&[][..], |index| &index.columns[..]);
        relation.columns.iter().filter(|column| key.iter().any(|part| part.column == column.number)).collect()
    }

    pub(super) fn table(&self, relation: &Relation) -> Members {
        vec![
            ("schema", self.options.include.schemas.then(|| string(&relation.schema))),
            ("table", Some(string(&relation.name))),
        ]
    }

    pub(super) fn message(&self, prefix: &str, content: &[u8]) -> Members {
        vec![
            ("transactional", Some(self.event.is_transactional().to_string())),
            ("prefix", Some(string(prefix))),
            ("content", Some(string(&String::from_utf8_lossy(content)))),
        ]
    }
}

pub(super) fn string(text: &str) -> String {
    serde_json::to_string(text).expect("every string is valid JSON")
}

/// Where a value stands: on one line with all others, or at a depth of indentation.
#[derive(Clone, Copy)]
pub(super) enum Layout {
    Compact,
    Pretty(usize),
}

impl Layout {
    pub(super) fn inner(self) -> Layout {
        match self {
            Layout::Compact => self,
            Layout::Pretty(depth) => Layout::Pretty(depth + 1),
        }
    }

    pub(super) fn new_line(self) -> String {
        match self {
            Layout::Compact => String::new(),
            Layout::Pretty(depth) => format!("\n{}", "\t".repeat(depth)),
        }
    }

    fn space(self) -> &'static str {
        if matches!(self, Layout::Compact) { "" } else { " " }
    }

    pub(super) fn array(self, items: impl IntoIterator<Item = String>) -> String {
        format!("[{}]", Vec::from_iter(items).join(&format!(",{}", self.space())))
    }

    /// Returns an object without its closing brace.
    pub(super) fn open_object(self, members: Members) -> String {
        let (line, space) = (self.inner().new_line(), self.space());
        let members = members
            .into_iter()
            .filter_map(|(name, value)| Some(format!("{line}\"{name}\":{space}{}", value?)));
        format!("{{{}", Vec::from_iter(members).join(","))
    }

    pub(super) fn object(self, members: Members) -> String {
        self.open_object(members) + &self.new_line() + "}"
    }
}
