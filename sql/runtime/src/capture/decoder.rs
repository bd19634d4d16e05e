//! Turns the entries of committed transactions into the changes that a slot sends.

use super::definitions::Definitions;
use super::entry;
use super::relation::{Relation, RowEvent, SelectedTable, Selection};
use crate::access::Origin;
use crate::node::SqlNode;
use rustc_hash::FxHashMap;
use sql_catalog::catalog::{CatalogSnapshot, store};
use sql_plan::expr::{CallContext, EvalContext};
use sql_state::info::SessionInfo;
use sql_types::{Oid, Result};
use std::sync::Arc;
use storage::Ts;

#[derive(Debug)]
pub enum Decoded {
    /// It comes first in its transaction.
    Origin(Origin),
    /// `partition` has the row, if that is published as one of a table above it.
    Row {
        relation: Arc<Relation>,
        partition: Option<Arc<Relation>>,
        change: RowEvent,
    },
    Truncate {
        relations: Vec<Arc<Relation>>,
        cascade: bool,
        restart_identity: bool,
    },
    /// A message that is not transactional is alone in a commit of its own.
    Message {
        transactional: bool,
        prefix: String,
        content: Vec<u8>,
    },
}

pub struct Decoder {
    node: Arc<SqlNode>,
    database: Oid,
    selection: Selection,
    definitions: Option<Definitions>,
    /// That of `definitions`, with the current transaction's DDL so far.
    catalog: Arc<CatalogSnapshot>,
    /// These are compiled from `catalog`. `None`: the table is not selected.
    tables: FxHashMap<Oid, Option<Arc<SelectedTable>>>,
    /// Row filters are immutable, and need no settings.
    session: Box<SessionInfo>,
}

impl Decoder {
    pub fn new(node: Arc<SqlNode>, database: Oid, selection: Selection) -> Decoder {
        let (catalog, session) =
            (node.catalog.snapshot(database).unwrap_or_default(), Box::new(SessionInfo::neutral()));
        Decoder {
            node,
            database,
            selection,
            definitions: None,
            catalog,
            tables: FxHashMap::default(),
            session,
        }
    }

    /// Must precede the entries of each transaction. It reads the store only if DDL has committed since that one.
    pub async fn begin(&mut self, commit: Ts) -> Result<()> {
        self.node.catalog.await_published(commit).await;
        let definitions = match self.definitions.take().and_then(|it| it.advance(&self.node, commit)) {
            Some(advanced) => advanced,
            None => Box::pin(Definitions::load(&self.node, self.database, commit)).await?,
        };
        if !Arc::ptr_eq(&self.catalog, &definitions.catalog) {
            self.catalog = definitions.catalog.clone();
            self.tables.clear();
        }
        self.definitions = Some(definitions);
        Ok(())
    }

    /// The catalog at the time of the last entry.
    pub fn catalog(&self) -> &Arc<CatalogSnapshot> {
        &self.catalog
    }

    /// Takes every entry of the transaction, in order. `None`: there is nothing to send for it.
    pub fn decode(&mut self, bytes: &[u8]) -> Result<Option<Decoded>> {
        let (kind, fields) = entry::decode(bytes)?;
        Ok(match (kind, &fields[..]) {
            (entry::INSERT | entry::UPDATE | entry::DELETE, [table, rows @ ..]) => {
                self.row(kind, entry::oid(table)?, rows)?
            }
            (entry::TRUNCATE, [[cascade], [restart], tables]) => {
                let (relations, cascade, restart_identity) =
                    (self.truncated(tables)?, *cascade != 0, *restart != 0);
                (!relations.is_empty()).then_some(Decoded::Truncate { relations, cascade, restart_identity })
            }
            (entry::MESSAGE, [[transactional], prefix, content]) => {
                let (prefix, content) = (entry::text(prefix)?, content.to_vec());
                Some(Decoded::Message { transactional: *transactional != 0, prefix, content })
            }
            (entry::ORIGIN, [lsn, name]) => {
                let lsn = u64::from_le_bytes(entry::fixed(lsn)?);
                Some(Decoded::Origin(Origin { name: entry::text(name)?, lsn }))
            }
            (entry::PUT, [row]) => {
                self.catalog_mut().put(store::decode_row(row)?);
                None
            }
            (entry::REMOVE, [oid]) => {
                self.catalog_mut().remove(entry::oid(oid)?);
                None
            }
            _ => return Err(entry::malformed()),
        })
    }

    fn catalog_mut(&mut self) -> &mut CatalogSnapshot {
        self.tables.clear();
        Arc::make_mut(&mut self.catalog)
    }

    fn table(&mut self, oid: Oid) -> Result<Option<Arc<SelectedTable>>> {
        if let Some(known) = self.tables.get(&oid) {
            return Ok(known.clone());
        }
        let table = SelectedTable::new(&self.catalog, oid, &self.selection)?.map(Arc::new);
        self.tables.insert(oid, table.clone());
        Ok(table)
    }

    fn row(&mut self, kind: u8, table: Oid, rows: &[&[u8]]) -> Result<Option<Decoded>> {
        let Some(table) = self.table(table)? else { return Ok(None) };
        let old = |rest: &[&[u8]]| match rest {
            [] => Ok(None),
            [key, row] => table.old_row(key, row).map(Some),
            _ => Err(entry::malformed()),
        };
        let change = match (kind, rows) {
            (entry::INSERT, [key, row]) => RowEvent::Insert { new: table.new_row(key, row)? },
            (entry::UPDATE, [key, row, rest @ ..]) => {
                RowEvent::Update { old: old(rest)?, new: table.new_row(key, row)? }
            }
            // A publication has come after the DELETE, and a subscriber could not find the row.
            (entry::DELETE, []) if self.selection != Selection::AllTables => return Ok(None),
            (entry::DELETE, rest) => RowEvent::Delete { old: old(rest)? },
            _ => return Err(entry::malformed()),
        };
        let eval = EvalContext { call: CallContext::new(&self.session, &self.catalog), params: &[] };
        let (relation, partition) = (table.relation.clone(), table.partition.clone());
        Ok(table.publish(change, &eval)?.map(|change| Decoded::Row { relation, partition, change }))
    }

    fn truncated(&mut self, oids: &[u8]) -> Result<Vec<Arc<Relation>>> {
        let mut relations = vec![];
        for oid in oids.chunks(size_of::<u32>()) {
            let table = self.table(entry::oid(oid)?)?.filter(|table| table.sends_truncate());
            relations.extend(table.map(|table| table.relation.clone()));
        }
        Ok(relations)
    }
}
