//! Format 1: a transaction is one object, whose changes have parallel arrays of names, types and values.

use super::options::Options;
use super::values::{Cells, Change, Layout, Members, Printer, RowChange, string};
use crate::replication::output::type_name;
use sql_runtime::capture::RelationColumn;
use sql_syntax::words::ReplicaIdentity;
use sql_types::{Result, SqlError, SqlState};
use std::mem::take;

/// Without `write-in-chunks`, a transaction is one message, which is built in memory.
const MAX_BYTES: usize = 128 << 20;

/// The text of the current transaction that has not been sent.
#[derive(Default)]
pub(super) struct Transaction(String);

impl Transaction {
    pub(super) fn add(
        &mut self,
        printer: &Printer<'_>,
        change: &Change<'_>,
        begins: bool,
        send: &mut dyn FnMut(String),
    ) -> Result<()> {
        let (options, is_alone) = (printer.options, !printer.event.is_transactional());
        if begins || is_alone {
            let mut members = if begins { header(printer) } else { vec![] };
            members.push(("change", Some("[".to_owned())));
            self.0 = layout(options).open_object(members);
        }
        if begins && options.writes_chunks {
            send(take(&mut self.0));
        }
        let layout = layout(options).inner().inner();
        self.start_line(layout);
        self.0 += if begins || is_alone { "" } else { "," };
        self.0 += &layout.object(members(printer, change, layout.inner())?);
        if is_alone {
            send(self.end(options));
        } else if options.writes_chunks {
            send(take(&mut self.0));
        } else if self.0.len() > MAX_BYTES {
            let message = format!("a transaction takes more than {MAX_BYTES} bytes in wal2json's format 1");
            return Err(SqlError::new(SqlState::PROGRAM_LIMIT_EXCEEDED, message)
                .with_hint("Use format-version 2, or write-in-chunks."));
        }
        Ok(())
    }

    pub(super) fn end(&mut self, options: &Options) -> String {
        self.start_line(layout(options).inner());
        take(&mut self.0) + "]" + &layout(options).new_line() + "}"
    }

    /// A chunk counts as a line of its own.
    fn start_line(&mut self, layout: Layout) {
        let line = layout.new_line();
        let line = if self.0.is_empty() { line.trim_start_matches('\n') } else { &line };
        self.0 += line;
    }
}

fn layout(options: &Options) -> Layout {
    if options.is_pretty { Layout::Pretty(0) } else { Layout::Compact }
}

fn header(printer: &Printer<'_>) -> Members {
    let (include, event) = (&printer.options.include, printer.event);
    vec![
        ("xid", include.xids.then(|| event.xid().to_string())),
        ("nextlsn", include.lsn.then(|| string(&event.commit.end_lsn().to_string()))),
        ("timestamp", include.timestamp.then(|| printer.commit_time())),
    ]
}

fn members(printer: &Printer<'_>, change: &Change<'_>, layout: Layout) -> Result<Members> {
    let (kind, mut members) = match change {
        Change::Row(change) => (change.action, row(printer, change, layout)?),
        Change::Truncate(_) => return Err(SqlError::internal("format 1 has no TRUNCATE")),
        Change::Message { prefix, content } => ("message", printer.message(prefix, content)),
    };
    members.insert(0, ("kind", Some(string(kind))));
    Ok(members)
}

fn row(printer: &Printer<'_>, change: &RowChange<'_>, layout: Layout) -> Result<Members> {
    let (include, relation) = (&printer.options.include, change.relation);
    let values = |cells: &Cells<'_>| Some(layout.array(cells.iter().map(|it| printer.value(it.0, it.1))));
    let mut members = printer.table(relation);
    if let Some(new) = &change.new {
        let columns = Vec::from_iter(&relation.columns);
        let [names, types, oids] = definitions(printer, &columns, layout)?;
        let positions = || layout.array(columns.iter().map(|column| column.number.to_string()));
        let optionals = || layout.array(columns.iter().map(|column| printer.is_optional(relation, column)));
        members.extend([
            ("columnnames", names),
            ("columntypes", types),
            ("columntypeoids", oids),
            ("columnpositions", include.positions.then(positions)),
            ("columnoptionals", include.not_null.then(optionals)),
            ("columnvalues", values(new)),
        ]);
    }
    let shows_key = include.primary_key && relation.identity == ReplicaIdentity::PrimaryKey;
    if let Some(key) = shows_key.then(|| printer.primary_key(relation)).filter(|key| !key.is_empty()) {
        let [names, types, _] = definitions(printer, &key, layout)?;
        let key = vec![("pknames", names), ("pktypes", types.or_else(|| Some("[]".to_owned())))];
        members.push(("pk", Some(layout.object(key))));
    }
    if let Some(identity) = &change.identity {
        let cells = Cells::from_iter(identity.iter().copied().filter(|cell| !cell.1.is_null()));
        let [names, types, oids] =
            definitions(printer, &Vec::from_iter(cells.iter().map(|it| it.0)), layout)?;
        let key = vec![
            ("keynames", names),
            ("keytypes", types),
            ("keytypeoids", oids),
            ("keyvalues", values(&cells)),
        ];
        members.push(("oldkeys", Some(layout.object(key))));
    }
    Ok(members)
}

/// Returns the arrays of the columns' names, types and type OIDs.
fn definitions(
    printer: &Printer<'_>,
    columns: &[&RelationColumn],
    layout: Layout,
) -> Result<[Option<String>; 3]> {
    let include = &printer.options.include;
    let column_type = |column: &&RelationColumn| match include.typmod {
        true => Ok(printer.column_type(column)),
        false => type_name(&printer.names(), column.ty.oid).map(|(_, name)| string(&name)),
    };
    let types = include.types.then(|| columns.iter().map(column_type).collect::<Result<Vec<_>>>());
    Ok([
        Some(layout.array(columns.iter().map(|column| string(&column.name)))),
        types.transpose()?.map(|types| layout.array(types)),
        include.type_oids.then(|| layout.array(columns.iter().map(|column| column.ty.oid.to_string()))),
    ])
}
