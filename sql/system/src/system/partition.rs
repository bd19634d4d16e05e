//! Tests values against partition bounds.

use sql_catalog::catalog::PartitionStrategy;
use sql_functions::{fold_citext, partition_hash};
use sql_types::types::Datum;
use sql_types::{Oid, Result, SqlError, SqlState};

use super::{SystemContext, Table, int4, oid};

pub(super) const TABLE: Table = &[("satisfies_hash_partition", satisfies_hash)];

/// Whether the partition of a table with a modulus and a remainder takes a key.
fn satisfies_hash(cx: &SystemContext<'_>, args: &[Datum]) -> Result<Datum> {
    let Some((bound, values)) =
        args.split_at_checked(3).filter(|(bound, _)| !bound.iter().any(Datum::is_null))
    else {
        return Ok(Datum::Bool(false));
    };
    let invalid = |message: &str| SqlError::new(SqlState::INVALID_PARAMETER_VALUE, message);
    let (relation, modulus, remainder) = (oid(bound, 0)?, int4(bound, 1)?, int4(bound, 2)?);
    match () {
        () if modulus <= 0 => {
            return Err(invalid("modulus for hash partition must be an integer value greater than zero"));
        }
        () if remainder < 0 => {
            return Err(invalid(
                "remainder for hash partition must be an integer value greater than or equal to zero",
            ));
        }
        () if remainder >= modulus => {
            return Err(invalid("remainder for hash partition must be less than modulus"));
        }
        () => {}
    }
    let gone = || SqlError::internal(format!("could not open relation with OID {relation}"));
    let name = cx.catalog.get(relation).ok_or_else(gone)?.name();
    let hashed = cx.catalog.table(relation).and_then(|table| {
        Some((table, table.partitioned.as_ref().filter(|key| key.strategy == PartitionStrategy::Hash)?))
    });
    let (table, key) =
        hashed.ok_or_else(|| invalid(&format!("\"{name}\" is not a hash partitioned table")))?;
    if key.columns.len() != values.len() {
        return Err(invalid(&format!(
            "number of partitioning columns ({}) does not match number of partition keys provided ({})",
            key.columns.len(),
            values.len()
        )));
    }
    let types: Vec<_> =
        key.columns.iter().filter_map(|part| Some(cx.catalog.base_type(part.type_in(table)?).oid)).collect();
    let given = cx.args.iter().skip(3);
    if let Some((place, (ty, other))) =
        (1..).zip(types.iter().zip(given)).find(|(_, (ty, other))| !is_alike(**ty, **other))
    {
        let [ty, other] = [*ty, *other].map(|ty| cx.names().type_shown(ty));
        let message = format!(
            "column {place} of the partition key has type {ty}, but supplied value is of type {other}"
        );
        return Err(invalid(&message));
    }
    if key.columns.iter().any(|part| part.class >= Oid::FIRST_USER) {
        return Err(SqlError::not_built("satisfies_hash_partition with a user-defined operator class"));
    }
    let ctype = || cx.catalog.locale().collation().ctype;
    let values = types.iter().zip(values).map(|(ty, value)| fold_citext(*ty, value, ctype));
    let values = values.collect::<Result<Vec<_>>>()?;
    let hash = partition_hash(types.into_iter().zip(values.iter().map(|value| &**value)))?;
    Ok(Datum::Bool(hash % u64::from(modulus.unsigned_abs()) == u64::from(remainder.unsigned_abs())))
}

fn is_alike(a: Oid, b: Oid) -> bool {
    a == b || [a, b].iter().all(|ty| matches!(*ty, Oid::TEXT | Oid::VARCHAR))
}
