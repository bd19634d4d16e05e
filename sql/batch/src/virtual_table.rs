//! Reading relations without stored rows: system catalogs and sequences.

use super::env::QueryEnv;
use super::leaf::BatchBuilder;
use super::requests::Request;
use datafusion::arrow::array::RecordBatch;
use rustc_hash::FxHashSet;
use sql_catalog::catalog::builtin::Row;
use sql_catalog::ir::RowLock;
use sql_plan::plan::CatalogRead;
use sql_runtime::access::{CatalogReads, CatalogSource};
use sql_system::pgcatalog::{CatalogRows, KeyValues};
use sql_types::types::Datum;
use sql_types::{Oid, Result};
use std::fmt;
use std::sync::Arc;

/// How one query reads one of them.
pub(super) struct VirtualRead {
    pub(super) read: CatalogRead,
    /// Numbers of the columns that go on; system columns among them.
    pub(super) columns: Vec<i16>,
    /// Only of `pg_class`, whose first column is the OID.
    pub(super) lock: Option<RowLock>,
    pub(super) reads: CatalogReads,
}

impl fmt::Debug for VirtualRead {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "virtual table {}", self.read.relation)
    }
}

impl VirtualRead {
    /// The rows that pass; `projected`: positions among `columns`.
    pub(super) async fn batch(
        &self,
        projected: &[usize],
        env: &QueryEnv,
        params: &[Datum],
        mut builder: BatchBuilder,
    ) -> Result<RecordBatch> {
        let keys = self.read.values(&env.eval(params))?;
        let rows = self.rows(&keys, env).await?;
        let tableoid = Datum::Oid(self.read.relation);
        let mut left_out = FxHashSet::default();
        if let Some(lock) = self.lock {
            let mut found = vec![];
            self.read.each(&rows, &keys, &env.eval(params), &mut |row| {
                found.extend(oid_of(row));
                Ok(())
            })?;
            for relation in found {
                if !env.session.send_request(|reply| Request::Definition { relation, lock, reply }).await? {
                    left_out.insert(relation);
                }
            }
        }
        self.read.each(&rows, &keys, &env.eval(params), &mut |row| {
            if oid_of(row).is_some_and(|oid| left_out.contains(&oid)) {
                return Ok(());
            }
            builder.push(projected.iter().map(|at| value(row, self.columns[*at], &tableoid)))
        })?;
        builder.finish()
    }

    async fn rows(&self, keys: &[KeyValues], env: &QueryEnv) -> Result<Arc<CatalogRows>> {
        let source = CatalogSource {
            node: &env.session.node,
            view: &env.view,
            catalog: &env.catalog,
            info: &env.info,
        };
        source.rows(self.read.relation, keys, &self.reads).await
    }
}

fn oid_of(row: &Row) -> Option<Oid> {
    if let Some(Datum::Oid(oid)) = row.first() { Some(*oid) } else { None }
}

/// A column of a row. Of the system columns only `tableoid` differs between rows: what is in the catalogs counts as written by
/// the first transaction.
fn value<'r>(row: &'r Row, number: i16, tableoid: &'r Datum) -> &'r Datum {
    const TABLEOID: i16 = -6;
    const XMIN: i16 = -2;
    static FIRST: Datum = Datum::Oid(Oid(1));
    static NONE: Datum = Datum::Oid(Oid::NONE);
    match number {
        TABLEOID => tableoid,
        XMIN => &FIRST,
        n => usize::try_from(n - 1).ok().and_then(|at| row.get(at)).unwrap_or(&NONE),
    }
}
