//! `pg_split_range(table, value)`.

use sql_bind::bind::Names;
use sql_catalog::catalog::sagas::SAGA_SCHEMA;
use sql_catalog::catalog::{GroupMember, TableDescriptor, TableGroup};
use sql_types::types::{Datum, Io, TypeRef};
use sql_types::{Oid, Result, SqlError, SqlState};

use super::{SqlNode, group_value};

/// Every member of the group stores the value in the descriptors of two ranges.
const MAX_VALUE_BYTES: usize = 1024;

impl SqlNode {
    /// Returns the id of the range that holds the value afterwards. `types` are those of the arguments.
    pub async fn pg_split_range(&self, names: Names<'_>, types: &[Oid], args: &[Datum]) -> Result<Datum> {
        if !names.session.superuser {
            return Err(SqlError::new(
                SqlState::INSUFFICIENT_PRIVILEGE,
                "must be superuser to split a range",
            ));
        }
        let ([Datum::Oid(oid), given], [_, ty], false) = (args, types, args.iter().any(Datum::is_null))
        else {
            let message = "the table and the value of a split must not be null";
            return Err(SqlError::new(SqlState::NULL_VALUE_NOT_ALLOWED, message));
        };
        let table = splittable(names, *oid)?;
        let group = TableGroup::of(names.catalog, table.oid).ok_or_else(|| no_group(table))?;
        // Partitions may lie in different ranges.
        let tree = names.catalog.partition_tree(table.oid);
        let is_named =
            |member: &&GroupMember| member.index.is_none() && tree.iter().any(|t| t.oid == member.table);
        let mut named = group.members().iter().filter(is_named);
        let first = named.next().unwrap_or(group.first());
        let value = group_value(&convert(names, given, *ty, first.ty.oid)?, first.ty.oid, first.kind)?;
        let group = self.with_values(group.clone(), &txn::lasting().into()).await?;
        self.align_group(&group, names.catalog).await?;
        let range = self.split_group(&group, first, &value).await?;
        for member in named.filter(|member| member.key_of(&value).is_some()) {
            self.split_group(&group, member, &value).await?;
        }
        Ok(Datum::Int8(i64::try_from(range.0).unwrap_or(i64::MAX)))
    }
}

fn splittable<'c>(names: Names<'c>, oid: Oid) -> Result<&'c TableDescriptor> {
    let Some((schema, name)) = names.relation(oid) else {
        return Err(SqlError::new(
            SqlState::UNDEFINED_TABLE,
            format!("relation with OID {oid} does not exist"),
        ));
    };
    let message = match names.catalog.table(oid) {
        _ if oid < Oid::FIRST_USER || Some(schema) == names.catalog.schema(SAGA_SCHEMA) => {
            format!("cannot split system relation \"{name}\"")
        }
        None => format!("\"{name}\" is not a table"),
        Some(_) if names.catalog.is_temporary(schema) => format!("cannot split temporary table \"{name}\""),
        Some(table) => return Ok(table),
    };
    Err(SqlError::new(SqlState::WRONG_OBJECT_TYPE, message))
}

fn no_group(table: &TableDescriptor) -> SqlError {
    let detail = match table.partitioned {
        Some(_) => "A partitioned table needs a primary key and a partition.",
        None => "It has neither a primary key nor a foreign key to the first column of one.",
    };
    SqlError::new(
        SqlState::OBJECT_NOT_IN_PREREQUISITE_STATE,
        format!("cannot split table \"{}\"", table.name),
    )
    .with_detail(detail)
}

/// As a cast through text.
fn convert(names: Names<'_>, value: &Datum, from: Oid, to: Oid) -> Result<Datum> {
    let io = Io { fmt: &names.session.format, lookup: &names, now: Some(names.session.transaction_start) };
    let mut text = vec![];
    io.output(names.catalog.base_type(TypeRef::of(from)).oid, value, &mut text);
    if text.len() > MAX_VALUE_BYTES {
        let message = format!("the value of a split is too long: the limit is {MAX_VALUE_BYTES} bytes");
        return Err(SqlError::new(SqlState::PROGRAM_LIMIT_EXCEEDED, message));
    }
    io.input(TypeRef::of(to), &String::from_utf8_lossy(&text))
}
