//! Options for PostgreSQL's storage and replication, which change no result here. They are validated, stored, shown in the
//! catalogs and dumped. Only a column's STORAGE has an effect: see `table::out_of_line`.

use sql_bind::bind::Names;
use sql_catalog::catalog::{Descriptor, IndexDescriptor, TableDescriptor};
use sql_runtime::access::ExecContext;
use sql_syntax::ddl::ColumnHint;
use sql_syntax::words::ReplicaIdentity;
use sql_system::pgcatalog::type_storage;
use sql_types::{Result, SqlError, SqlState};

use super::change;
use super::column::no_column;

/// PostgreSQL's greatest statistics target.
const MAX_STATISTICS: i64 = 10_000;

/// ALTER COLUMN … SET STATISTICS, STORAGE, COMPRESSION or options.
pub(super) fn set(
    cx: &mut ExecContext<'_>,
    table: &mut TableDescriptor,
    name: &str,
    hint: &ColumnHint,
) -> Result<()> {
    let column = table.column_named(name).ok_or_else(|| no_column(table, name))?;
    let (at, ty) = (column.number as usize - 1, column.ty.oid);
    let names = Names { catalog: cx.txn.catalog().snapshot(), session: cx.info };
    let is_plain = type_storage(&names, ty) == 'p';
    let mut hints = column.hints;
    match hint {
        ColumnHint::Statistics(target) => hints.statistics_target = statistics_target(cx, *target)?,
        ColumnHint::Options(options) => {
            options.iter().try_for_each(|(name, value)| check_column_option(name, value))?;
            set_options(&mut table.columns[at].options, options);
        }
        ColumnHint::Reset(names) => reset_options(&mut table.columns[at].options, names),
        ColumnHint::Storage(wanted) if wanted == "default" => hints.storage = None,
        ColumnHint::Storage(wanted) => {
            let storage =
                letter(wanted, &[("plain", 'p'), ("external", 'e'), ("extended", 'x'), ("main", 'm')]);
            let storage = storage.ok_or_else(|| invalid(format!("invalid storage type \"{wanted}\"")))?;
            if is_plain && storage != 'p' {
                let ty = names.format_type(ty, -1);
                return Err(unfit(format!("column data type {ty} can only have storage PLAIN")));
            }
            hints.storage = Some(storage);
        }
        ColumnHint::Compression(method) => {
            if is_plain {
                let ty = names.format_type(ty, -1);
                return Err(unfit(format!("column data type {ty} does not support compression")));
            }
            hints.compression = match letter(method, &[("pglz", 'p'), ("lz4", 'l'), ("default", 'd')]) {
                Some('d') => None,
                Some(method) => Some(method),
                None => return Err(invalid(format!("invalid compression method \"{method}\""))),
            };
        }
    }
    table.columns[at].hints = hints;
    Ok(())
}

/// A count of distinct values; a negative one is their share of the rows.
fn check_column_option(name: &str, value: &str) -> Result<()> {
    if !matches!(name, "n_distinct" | "n_distinct_inherited") {
        return Err(invalid(format!("unrecognized parameter \"{name}\"")));
    }
    match value.parse::<f64>() {
        Ok(count) if (-1.0..=f64::MAX).contains(&count) => Ok(()),
        Ok(_) => Err(invalid(format!("value {value} out of bounds for option \"{name}\""))
            .with_detail(format!("Valid values are between \"-1.000000\" and \"{:.6}\".", f64::MAX))),
        Err(_) => Err(invalid(format!("invalid value for floating point option \"{name}\": {value}"))),
    }
}

pub(super) fn set_options(stored: &mut Vec<(String, String)>, new: &[(String, String)]) {
    stored.retain(|(name, _)| !new.iter().any(|(set, _)| set == name));
    stored.extend(new.iter().cloned());
}

pub(super) fn reset_options(stored: &mut Vec<(String, String)>, names: &[String]) {
    stored.retain(|(name, _)| !names.contains(name));
}

/// ALTER INDEX … ALTER COLUMN … SET STATISTICS.
pub(super) async fn set_of_index(
    cx: &mut ExecContext<'_>,
    index: &IndexDescriptor,
    place: i16,
    target: i64,
) -> Result<()> {
    let target = statistics_target(cx, target)?;
    let (names, at) = (index.column_names(&super::index::current(cx, index.table)?), place as usize - 1);
    let Some(name) = names.get(at) else {
        let message = format!("column number {place} of relation \"{}\" does not exist", index.name);
        return Err(SqlError::new(SqlState::UNDEFINED_COLUMN, message));
    };
    let rejected = |kind: &str| {
        unfit(format!("cannot alter statistics on {kind} column \"{name}\" of index \"{}\"", index.name))
    };
    match index.columns.get(at) {
        None => return Err(rejected("included")),
        Some(column) if column.expr.is_none() => {
            return Err(rejected("non-expression").with_hint("Alter statistics on table column instead."));
        }
        Some(_) => {}
    }
    let mut index = index.clone();
    index.statistics_targets.retain(|(other, _)| *other != place);
    index.statistics_targets.extend(target.map(|target| (place, target)));
    change::replace(cx, Descriptor::Index(index)).await
}

fn statistics_target(cx: &mut ExecContext<'_>, target: i64) -> Result<Option<i16>> {
    if target < -1 {
        return Err(invalid(format!("statistics target {target} is too low")));
    }
    if target > MAX_STATISTICS {
        let message = format!("lowering statistics target to {MAX_STATISTICS}");
        cx.warning(SqlError::new(SqlState::WARNING, message));
    }
    Ok(i16::try_from(target.min(MAX_STATISTICS)).ok().filter(|target| *target >= 0))
}

fn letter(word: &str, letters: &[(&str, char)]) -> Option<char> {
    letters.iter().find(|(name, _)| name.eq_ignore_ascii_case(word)).map(|(_, letter)| *letter)
}

fn invalid(message: String) -> SqlError {
    SqlError::new(SqlState::INVALID_PARAMETER_VALUE, message)
}

fn unfit(message: String) -> SqlError {
    SqlError::new(SqlState::FEATURE_NOT_SUPPORTED, message)
}

/// REPLICA IDENTITY.
pub(super) async fn identify(
    cx: &mut ExecContext<'_>,
    mut table: TableDescriptor,
    identity: ReplicaIdentity,
    name: Option<String>,
) -> Result<()> {
    let meant = name.map(|name| index_named(cx, &table, &name)).transpose()?;
    if let Some(index) = &meant {
        reject_identity(&table, index)?;
    }
    let is_meant = |index: &IndexDescriptor| meant.as_ref().is_some_and(|meant| meant.oid == index.oid);
    mark(cx, &table, |index| {
        let now = is_meant(index);
        std::mem::replace(&mut index.replica_identity, now) != now
    })
    .await?;
    table.replica_identity = identity;
    change::replace(cx, Descriptor::Table(table)).await
}

/// Reports 42809 for an index that does not identify every row.
fn reject_identity(table: &TableDescriptor, index: &IndexDescriptor) -> Result<()> {
    let name = &index.name;
    let rejected = |message: String| Err(SqlError::new(SqlState::WRONG_OBJECT_TYPE, message));
    if !index.unique {
        return rejected(format!("cannot use non-unique index \"{name}\" as replica identity"));
    }
    if index.deferral.is_deferrable() {
        let message = format!("cannot use non-immediate index \"{name}\" as replica identity");
        return Err(unfit(message));
    }
    if index.columns.iter().any(|column| column.expr.is_some()) {
        return Err(unfit(format!("cannot use expression index \"{name}\" as replica identity")));
    }
    if index.predicate.is_some() {
        return Err(unfit(format!("cannot use partial index \"{name}\" as replica identity")));
    }
    let mut columns = index.columns.iter().filter_map(|column| table.column(column.column));
    match columns.find(|column| !column.not_null) {
        Some(column) => rejected(format!(
            "index \"{name}\" cannot be used as replica identity because column \"{}\" is nullable",
            column.name
        )),
        None => Ok(()),
    }
}

fn index_named(cx: &ExecContext<'_>, table: &TableDescriptor, name: &str) -> Result<IndexDescriptor> {
    let found = cx.txn.catalog().snapshot().indexes_of(table.oid).find(|index| index.name == name);
    found.cloned().ok_or_else(|| {
        let message = format!("index \"{name}\" for table \"{}\" does not exist", table.name);
        SqlError::new(SqlState::UNDEFINED_OBJECT, message)
    })
}

/// Writes the indexes of a table that `change` has changed.
async fn mark(
    cx: &mut ExecContext<'_>,
    table: &TableDescriptor,
    change: impl Fn(&mut IndexDescriptor) -> bool,
) -> Result<()> {
    let indexes: Vec<IndexDescriptor> = cx.txn.catalog().snapshot().indexes_of(table.oid).cloned().collect();
    for mut index in indexes {
        if change(&mut index) {
            change::replace(cx, Descriptor::Index(index)).await?;
        }
    }
    Ok(())
}
