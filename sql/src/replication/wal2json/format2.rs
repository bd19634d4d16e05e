//! Format 2: each change is one object, and so are the begin and the commit of a transaction.

use super::values::Layout::Compact;
use super::values::{Change, Members, Printer, RowChange, string};
use sql_runtime::capture::RelationColumn;
use sql_types::types::Datum;
use txn::Lsn;

pub(super) fn boundary(printer: &Printer<'_>, action: &str, send: &mut dyn FnMut(String)) {
    let (include, commit) = (&printer.options.include, printer.event.commit);
    if include.transaction {
        let mut members = header(printer, action, commit.commit_lsn());
        members.push(("nextlsn", include.lsn.then(|| string(&commit.end_lsn().to_string()))));
        send(Compact.object(members));
    }
}

pub(super) fn change(printer: &Printer<'_>, change: &Change<'_>, begins: bool, send: &mut dyn FnMut(String)) {
    if begins {
        boundary(printer, "B", send);
    }
    let (action, body) = match change {
        Change::Row(change) => (change.action, row(printer, change)),
        Change::Truncate(relation) => ("truncate", printer.table(relation)),
        Change::Message { prefix, content } => ("message", printer.message(prefix, content)),
    };
    let mut members = header(printer, &action[..1].to_uppercase(), printer.event.lsn);
    members.extend(body);
    send(Compact.object(members));
}

fn header(printer: &Printer<'_>, action: &str, lsn: Lsn) -> Members {
    let (include, event) = (&printer.options.include, printer.event);
    let of_transaction = |value: String| if event.is_transactional() { value } else { "null".to_owned() };
    vec![
        ("action", Some(string(action))),
        ("xid", include.xids.then(|| of_transaction(event.xid().to_string()))),
        ("timestamp", include.timestamp.then(|| of_transaction(printer.commit_time()))),
        ("lsn", include.lsn.then(|| string(&lsn.to_string()))),
    ]
}

fn row(printer: &Printer<'_>, change: &RowChange<'_>) -> Members {
    let (include, relation) = (&printer.options.include, change.relation);
    let new_cell = |&(column, value): &(&RelationColumn, &Datum)| {
        let mut members = cell(printer, column, Some(value));
        members.push(("optional", include.not_null.then(|| printer.is_optional(relation, column))));
        members.push(("position", include.positions.then(|| column.number.to_string())));
        Compact.object(members)
    };
    let old_cell = |it: &(&RelationColumn, &Datum)| Compact.object(cell(printer, it.0, Some(it.1)));
    let key_cell = |column: &RelationColumn| Compact.object(cell(printer, column, None));
    let mut members = printer.table(relation);
    members.extend([
        ("columns", change.new.as_ref().map(|cells| Compact.array(cells.iter().map(new_cell)))),
        ("identity", change.identity.as_ref().map(|cells| Compact.array(cells.iter().map(old_cell)))),
        (
            "pk",
            include
                .primary_key
                .then(|| Compact.array(printer.primary_key(relation).into_iter().map(key_cell))),
        ),
    ]);
    members
}

fn cell(printer: &Printer<'_>, column: &RelationColumn, value: Option<&Datum>) -> Members {
    let include = &printer.options.include;
    vec![
        ("name", Some(string(&column.name))),
        ("type", include.types.then(|| printer.column_type(column))),
        ("typeoid", include.type_oids.then(|| column.ty.oid.to_string())),
        ("value", value.map(|value| printer.value(column, value))),
    ]
}
