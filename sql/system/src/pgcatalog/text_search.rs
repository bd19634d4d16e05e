//! `pg_ts_config`, `pg_ts_config_map` and `pg_ts_dict`.

use sql_catalog::catalog::builtin::value::{name, oid, optional};
use sql_catalog::catalog::builtin::{self, Row};
use sql_catalog::catalog::{Descriptor, TextSearchConfiguration, TextSearchDictionary};
use sql_types::quote::{quote_identifier, quote_literal};
use sql_types::types::Datum;
use sql_types::{Oid, Result};

use super::CatalogCx;
use super::token_type::DEFAULT_PARSER;

pub(crate) const PG_TS_CONFIG: Oid = Oid(3602);
pub(crate) const PG_TS_DICT: Oid = Oid(3600);

fn own_configurations<'a>(cx: &CatalogCx<'a>) -> Vec<&'a TextSearchConfiguration> {
    cx.all(|d| if let Descriptor::TextSearchConfiguration(it) = d { Some(it) } else { None })
}

pub(super) fn configurations(cx: &CatalogCx<'_>) -> Result<Vec<Row>> {
    let row = |it: &TextSearchConfiguration| {
        vec![oid(it.oid), name(&it.name), oid(it.schema), oid(it.owner), oid(DEFAULT_PARSER)]
    };
    Ok(builtin::rows("pg_ts_config")
        .iter()
        .cloned()
        .chain(own_configurations(cx).into_iter().map(row))
        .collect())
}

pub(super) fn mappings(cx: &CatalogCx<'_>) -> Result<Vec<Row>> {
    let mut rows = builtin::rows("pg_ts_config_map").to_vec();
    for configuration in own_configurations(cx) {
        for (token_type, dictionaries) in &configuration.mappings {
            let row = |(place, dictionary): (i32, &Oid)| {
                vec![oid(configuration.oid), Datum::Int4(*token_type), Datum::Int4(place), oid(*dictionary)]
            };
            rows.extend((1..).zip(dictionaries).map(row));
        }
    }
    Ok(rows)
}

pub(super) fn dictionaries(cx: &CatalogCx<'_>) -> Result<Vec<Row>> {
    let row = |it: &TextSearchDictionary| {
        let options = it
            .options
            .iter()
            .map(|(name, value)| format!("{} = {}", quote_identifier(name), quote_literal(value)));
        let options = Some(options.collect::<Vec<_>>().join(", ")).filter(|text| !text.is_empty());
        vec![oid(it.oid), name(&it.name), oid(it.schema), oid(it.owner), oid(it.template), optional(options)]
    };
    let shipped =
        builtin::rows("pg_ts_dict").iter().cloned().chain(builtin::brought("pg_ts_dict", cx.catalog));
    let own = cx.all(|d| if let Descriptor::TextSearchDictionary(it) = d { Some(row(it)) } else { None });
    Ok(shipped.chain(own).collect())
}
