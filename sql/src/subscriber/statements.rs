//! The SQL that applies one row change. Values are always parameters.

use super::pgoutput::{RowChange, Value};
use super::target::Target;

#[derive(Clone, Copy, PartialEq, Eq, Hash)]
pub(super) enum Operation {
    Insert,
    /// It finds no row if it would have to change a column that UPDATE cannot set.
    Update,
    /// It updates by a delete and an insert.
    Replace,
    Delete,
}

/// Changes of one shape share a statement. Its parameters are the new values of `assigned`, then the old values of `compared`.
#[derive(Clone, PartialEq, Eq, Hash)]
pub(super) struct Shape {
    pub(super) operation: Operation,
    pub(super) assigned: Vec<usize>,
    pub(super) compared: Vec<usize>,
    /// The old row has NULL in these of the columns that identify it.
    nulls: Vec<usize>,
}

impl Shape {
    /// The change must have a value for each column of the target.
    pub(super) fn of(change: &RowChange<'_>, target: &Target) -> Shape {
        let all = || 0..target.columns.len();
        let is_compared = |at: &usize| target.columns[*at].is_compared();
        let Some(old) = &change.old else {
            return Shape {
                operation: Operation::Insert,
                assigned: all().collect(),
                compared: vec![],
                nulls: vec![],
            };
        };
        let (nulls, compared) = all().filter(is_compared).partition(|at| old[*at] == Value::Null);
        let Some(new) = &change.new else {
            return Shape { operation: Operation::Delete, assigned: vec![], compared, nulls };
        };
        let mut assigned = Vec::from_iter(all().filter(|at| new[*at] != Value::Unchanged));
        // An update that leaves out the key is cheaper.
        let may_differ = |at: &usize| !is_compared(at) || new[*at] != old[*at];
        if target.is_unique && assigned.iter().any(may_differ) {
            assigned.retain(may_differ);
        }
        Shape { operation: Operation::Update, assigned, compared, nulls }
    }

    pub(super) fn sql(&self, target: &Target) -> String {
        let Target { name, own_rows, columns, writable, .. } = target;
        let assigned = || {
            (1..).zip(&self.assigned).map(|(number, at): (usize, _)| (&columns[*at], format!("${number}")))
        };
        let insert =
            |names: &[String]| format!("INSERT INTO {name} ({}) OVERRIDING SYSTEM VALUE", names.join(", "));
        let mut condition = self.condition(target);
        match self.operation {
            Operation::Insert if columns.is_empty() => format!("INSERT INTO {name} DEFAULT VALUES"),
            Operation::Insert => {
                let (names, values): (Vec<_>, Vec<_>) =
                    assigned().map(|(column, value)| (column.name.clone(), value)).unzip();
                format!("{} VALUES ({})", insert(&names), values.join(", "))
            }
            Operation::Delete => format!("DELETE FROM {own_rows} WHERE {condition}"),
            Operation::Update => {
                let mut set = vec![];
                for (column, value) in assigned() {
                    match column.is_updatable {
                        true => set.push(format!("{} = {value}", column.name)),
                        false => condition += &format!(" AND {} = {value}", column.name),
                    }
                }
                match set.is_empty() {
                    true => format!("SELECT 1 FROM {own_rows} WHERE {condition}"),
                    false => format!("UPDATE {own_rows} SET {} WHERE {condition}", set.join(", ")),
                }
            }
            Operation::Replace => {
                let value = |name: &String| {
                    assigned().find(|it| it.0.name == *name).map_or_else(|| name.clone(), |it| it.1)
                };
                let values = Vec::from_iter(writable.iter().map(value)).join(", ");
                let delete = format!("DELETE FROM {own_rows} WHERE {condition} RETURNING *");
                format!("WITH deleted AS ({delete}) {} SELECT {values} FROM deleted", insert(writable))
            }
        }
    }

    /// Selects one row, even among duplicates.
    fn condition(&self, target: &Target) -> String {
        let mut terms =
            Vec::from_iter(self.nulls.iter().map(|at| format!("{}::text IS NULL", target.columns[*at].name)));
        for (number, at) in (self.assigned.len() + 1..).zip(&self.compared) {
            let column = &target.columns[*at];
            let name = &column.name;
            terms.extend(column.operator.iter().map(|operator| format!("{name} {operator} ${number}")));
            if column.compares_text {
                terms.push(format!("{name}::text COLLATE \"C\" = ${number}::text"));
            }
        }
        let all = if terms.is_empty() { "true".to_owned() } else { terms.join(" AND ") };
        let first = |columns| {
            format!("({columns}) = (SELECT {columns} FROM {} WHERE {all} LIMIT 1)", target.own_rows)
        };
        match (target.is_unique, target.is_partitioned) {
            (true, _) => all,
            (false, false) => first("ctid"),
            (false, true) => format!("{all} AND {}", first("tableoid, ctid")),
        }
    }
}
