//! Checks the options of tablespaces, and the `replicas` of tables. Every error is 22023.

use crate::ddl::storage_parameter::{check_values, invalid};
use cluster::members::Locality;
use sql_catalog::catalog::placement::{
    self, MIN_TO_SURVIVE_REGION, REGIONS, REPLICAS, STRICT, SURVIVE, are_enough,
};
use sql_catalog::catalog::{CatalogSnapshot, TableDescriptor};
use sql_catalog::settings;
use sql_types::{Result, SqlError};
use txn::placement::{Replicas, Survive};

/// PostgreSQL's own options, which are stored and shown.
const WITHOUT_EFFECT: [&str; 4] =
    ["seq_page_cost", "random_page_cost", "effective_io_concurrency", "maintenance_io_concurrency"];

/// The options of one statement as they are stored: in a form that `pg_dumpall` can write without quoting.
pub(super) fn checked(options: &[(String, String)]) -> Result<Vec<(String, String)>> {
    let stored = |name: &str, value: &str| match name {
        REGIONS => regions(value),
        SURVIVE if placement::survive(value).is_none() => {
            Err(invalid(format!("invalid value for enum option \"{name}\": {value}"))
                .with_detail("Valid values are \"zone\" and \"region\"."))
        }
        SURVIVE | REPLICAS => Ok(value.to_ascii_lowercase()),
        STRICT => match settings::boolean(value) {
            Some(is_on) => Ok(if is_on { "on" } else { "off" }.to_owned()),
            None => Err(invalid(format!("invalid value for boolean option \"{name}\": {value}"))),
        },
        _ if WITHOUT_EFFECT.contains(&name) => Ok(value.trim().trim_start_matches('+').to_owned()),
        _ => Err(invalid(format!("unrecognized parameter \"{name}\""))),
    };
    let all = options.iter().map(|(name, value)| Ok((name.clone(), stored(name, value)?)));
    let all = all.collect::<Result<_>>()?;
    check_values(options).map(|()| all)
}

fn regions(value: &str) -> Result<String> {
    let names = placement::regions(value);
    let wrong = |detail: String| {
        invalid(format!("invalid value for option \"{REGIONS}\": {value}")).with_detail(detail)
    };
    let mut seen = rustc_hash::FxHashSet::default();
    for name in &names {
        if name.is_empty() || format!("region={name}").parse::<Locality>().is_err() {
            return Err(wrong("A region's name has 1 to 63 letters, digits, \"-\", \"_\" or \".\".".into()));
        }
        if !seen.insert(name) {
            return Err(wrong(format!("Region \"{name}\" is listed more than once.")));
        }
    }
    Ok(names.join(","))
}

/// Rejects the options of a tablespace that no cluster could satisfy.
pub(super) fn check_together(options: &[(String, String)]) -> Result<()> {
    let policy = placement::policy(options);
    if policy.survive == Survive::Region && (1..MIN_TO_SURVIVE_REGION.into()).contains(&policy.regions.len())
    {
        return Err(too_few(REGIONS));
    }
    if policy.is_strict && policy.regions.is_empty() {
        return Err(invalid(format!("{STRICT} requires {REGIONS}")));
    }
    require_enough(policy.replicas, policy.survive)
}

/// Rejects a table whose own `replicas` are too few for its tablespace.
pub(in crate::ddl) fn check_table(table: &TableDescriptor, catalog: &CatalogSnapshot) -> Result<()> {
    let own = placement::option(&table.options, REPLICAS).and_then(placement::replicas);
    own.map_or(Ok(()), |own| {
        require_enough(own, catalog.tablespace_policy(catalog.tablespace_of(table)).survive)
    })
}

fn require_enough(replicas: Replicas, survive: Survive) -> Result<()> {
    if are_enough(replicas, survive) { Ok(()) } else { Err(too_few(REPLICAS)) }
}

fn too_few(what: &str) -> SqlError {
    invalid(format!("survive = region requires at least {MIN_TO_SURVIVE_REGION} {what}"))
}
