//! Row locks of a query: what its rows have to carry so that they can be locked and, when one of them has changed, rechecked.

use super::from::wanted_columns;
use super::{CostClass, Cte, Lowered, Lowerer, ThreadMode};
use crate::env::QueryEnv;
use rustc_hash::FxHashMap;
use sql_bind::bind::system_column_type;
use sql_catalog::ir::{
    ColumnRef, Expr, ExprKind, FromIndex, FromItem, FromKind, Properties, Query, ROW_KEY, RowLock, TABLE_OID,
    Target,
};
use sql_plan::table::TableCodec;
use sql_types::types::{Datum, TypeRef};
use sql_types::{Oid, Result};
use std::cell::Cell;
use std::fmt;
use std::sync::Arc;
use std::sync::atomic::AtomicU32;

/// The one row of a FROM item that a joined row was made of, by column number; `None`: the outer join
/// found none.
pub(crate) type Pins = FxHashMap<FromIndex, Option<FxHashMap<i16, Datum>>>;

/// A FROM item of a query that locks rows, and where its part of a row is in the output.
#[derive(Debug)]
pub(crate) struct RowSource {
    pub(crate) range: FromIndex,
    /// Column number and position in the output. A table has its row's key only, a partition tree its child table too.
    pub(crate) columns: Vec<(i16, usize)>,
    pub(crate) table: Option<Arc<TableCodec>>,
    pub(crate) lock: Option<RowLock>,
}

/// The query once more, for one joined row whose parts are given.
pub(crate) struct Requery {
    query: Query,
    client: Arc<[Datum]>,
    params: usize,
    frames: Vec<Vec<Option<Cte>>>,
    next: Arc<AtomicU32>,
}

impl fmt::Debug for Requery {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Requery")
    }
}

/// What the planning of a query's clauses leaves for its locks.
pub(super) struct Marked {
    original: Query,
    pub(super) sources: Vec<RowSource>,
}

impl Lowerer {
    /// Adds the columns that identify each row's parts to the output of a locking query. `None`: it locks no rows.
    pub(super) fn mark_rows(&self, query: &mut Query) -> Result<Option<Marked>> {
        let is_table = |range: FromIndex| stored(&query.ranges[range.0 as usize].kind).table().is_some();
        // Rows that policies allow are locked by the query that names their table.
        if query.secured_table().is_some() || !query.locking.iter().any(|lock| is_table(lock.range)) {
            return Ok(None);
        }
        self.env.session.holds_locks.store(true, std::sync::atomic::Ordering::Relaxed);
        let mut ranges = vec![];
        query.from.iter().for_each(|item| collect(item, &mut ranges));
        let mut wanted = wanted_columns(query)?;
        let mut sources = vec![];
        for range in ranges {
            let kind = stored(&query.ranges[range.0 as usize].kind);
            let table =
                kind.table().map(|table| TableCodec::of(&self.env.catalog, table.oid())).transpose()?;
            let numbers = match kind {
                FromKind::Table(_) => vec![ROW_KEY],
                FromKind::PartitionTree(_) => vec![ROW_KEY, TABLE_OID],
                _ => wanted.remove(&range).unwrap_or_default(),
            };
            let mut columns = vec![];
            for number in numbers {
                columns.push((number, query.targets.len()));
                let ty = column_type(query, range, number);
                let column = ColumnRef { levels_up: 0, range, column: number };
                let expr = match table {
                    Some(_) => query.system_column(range, number, ty),
                    None => Expr::new(ExprKind::Column(column), ty),
                };
                query.targets.push(Target { expr, name: String::new(), origin: None, junk: true });
            }
            let lock = query.lock_on(range).copied().filter(|_| table.is_some());
            sources.push(RowSource { range, columns, table, lock });
        }
        Ok(Some(Marked { original: query.clone(), sources }))
    }

    /// The query that gives `outputs` for given parts of a row.
    pub(super) fn requery(&self, marked: &Marked, outputs: &[Expr]) -> Requery {
        let mut query = marked.original.clone();
        let target =
            |expr: &Expr| Target { expr: expr.clone(), name: String::new(), origin: None, junk: false };
        query.targets = outputs.iter().map(target).collect();
        query.order_by.clear();
        query.locking.clear();
        (query.limit, query.offset, query.with_ties) = (None, None, false);
        Requery {
            query,
            client: self.client.clone(),
            params: self.params,
            // The query plans its own CTEs again.
            frames: self.frames[..self.frames.len() - 1].to_vec(),
            next: self.next.clone(),
        }
    }
}

impl Requery {
    pub(crate) fn lower(&self, env: Arc<QueryEnv>, pins: Pins) -> Result<Lowered> {
        let mut lowerer = Lowerer {
            env,
            client: self.client.clone(),
            params: self.params,
            frames: self.frames.clone(),
            next: self.next.clone(),
            cost_class: Arc::new(CostClass::new(ThreadMode::Single)),
            cte_copies: 1,
            read_depth: Arc::default(),
            order_is_seen: false,
            may_stop: false,
            statement: Properties::default(),
            root: 1,
            depth: Cell::new(0),
            pins,
        };
        lowerer.query(&self.query)
    }
}

/// An item of FROM, or under row security the table behind it.
fn stored(kind: &FromKind) -> &FromKind {
    match kind {
        FromKind::Subquery { query, .. } if query.secured_table().is_some() => &query.ranges[0].kind,
        _ => kind,
    }
}

/// The FROM items that rows come from.
fn collect(item: &FromItem, out: &mut Vec<FromIndex>) {
    match item {
        FromItem::Range(range) => out.push(*range),
        FromItem::Join { left, right, .. } => {
            collect(left, out);
            collect(right, out);
        }
    }
}

/// The type of a column of a FROM item, system columns and the row's key included.
pub(super) fn column_type(query: &Query, range: FromIndex, number: i16) -> TypeRef {
    let columns = &query.ranges[range.0 as usize].columns;
    let own = columns.iter().find(|c| c.number == number).map(|c| c.ty);
    own.or_else(|| system_column_type(number)).unwrap_or(TypeRef::of(Oid::BYTEA))
}
