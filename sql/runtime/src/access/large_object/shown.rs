//! What the catalogs show of large objects.

use super::PG_LARGEOBJECT;
use super::store::{self, PAGE};
use crate::access::catalog::CatalogSource;
use sql_bind::bind::Names;
use sql_catalog::catalog::builtin::Row;
use sql_catalog::txn_error;
use sql_system::pgcatalog::KeyValues;
use sql_system::pgcatalog::privilege::acl;
use sql_types::types::Datum;
use sql_types::{Oid, Result, SqlError, SqlState};
use storage::engine::{Direction, Span};
use txn::KvBlock;

const PG_LARGEOBJECT_METADATA: Oid = Oid(2995);
const PG_DESCRIPTION: Oid = Oid(2609);
/// Bytes of the pages that a query may read at once.
const MAX: usize = 256 << 20;

/// The rows that large objects have in a catalog, beside those that it computes itself. `None`: it shows none of them.
pub async fn rows(source: &CatalogSource<'_>, relation: Oid, keys: &[KeyValues]) -> Result<Option<Vec<Row>>> {
    let database = source.catalog.database;
    Ok(Some(match relation {
        PG_LARGEOBJECT => pages(source, keys).await?,
        PG_LARGEOBJECT_METADATA => {
            let names = Names { catalog: source.catalog, session: source.info };
            let objects = store::objects(source.view, database).await?;
            let row = |(oid, object): (Oid, store::LargeObject)| {
                vec![Datum::Oid(oid), Datum::Oid(object.owner), acl(&names, object.acl.as_ref())]
            };
            objects.into_iter().map(row).collect()
        }
        PG_DESCRIPTION => {
            let comments = store::comments(source.view, database).await?;
            let row = |(oid, text): (Oid, String)| {
                vec![Datum::Oid(oid), Datum::Oid(PG_LARGEOBJECT), Datum::Int4(0), Datum::text(text)]
            };
            comments.into_iter().map(row).collect()
        }
        _ => return Ok(None),
    }))
}

/// All pages, or those of the objects that a predicate names.
async fn pages(source: &CatalogSource<'_>, keys: &[KeyValues]) -> Result<Vec<Row>> {
    let database = source.catalog.database;
    let [_, all, _] = store::spans(database);
    let spans: Vec<Span> = match keys.iter().find(|key| key.position == 0) {
        Some(key) => {
            let mut objects: Vec<Oid> = key.values.iter().filter_map(oid).collect();
            objects.sort_unstable();
            objects.dedup();
            objects.into_iter().map(|object| store::pages_from(database, object, 0)).collect()
        }
        None => vec![all],
    };
    let (mut rows, mut held, mut block) = (vec![], 0, KvBlock::default());
    for span in spans {
        let mut scan = source.view.scan(span, Direction::Forward);
        while scan.next_block(512, 1 << 20, &mut block).await.map_err(txn_error)? {
            for (key, page) in block.iter() {
                held += page.len().max(PAGE / 8);
                let (object, number) = store::numbers_of(key)?;
                let number = i32::try_from(number).map_err(|_| SqlError::internal("a page too far"))?;
                rows.push(vec![Datum::Oid(object), Datum::Int4(number), Datum::Bytes(page.to_vec().into())]);
            }
            if held > MAX {
                let message = format!("a query can read at most {} MiB of pg_largeobject", MAX >> 20);
                return Err(SqlError::new(SqlState::PROGRAM_LIMIT_EXCEEDED, message)
                    .with_hint("Name the loid, or use lo_get()."));
            }
        }
    }
    Ok(rows)
}

fn oid(value: &Datum) -> Option<Oid> {
    if let Datum::Oid(oid) = value { Some(*oid) } else { None }
}
