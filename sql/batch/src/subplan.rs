//! A subquery as an expression or a lateral FROM item: a plan that runs once for every distinct set of
//! outer values. A hashed one keeps its rows in a `key_set`.

mod key_set;

use super::column::ColumnReader;
use super::demand::gathered;
use super::env::QueryEnv;
use super::leaf::PlanColumn;
use super::measure::rerun;
use super::size::{BATCH_BYTES, bytes_of_rows, split_by};
use datafusion::arrow::array::RecordBatch;
use datafusion::catalog::Session;
use datafusion::common::Result as DfResult;
use datafusion::execution::TaskContext;
use datafusion::logical_expr::LogicalPlan;
use datafusion::physical_plan::ExecutionPlan;
use datafusion::physical_plan::execution_plan::execute_stream;
use futures::StreamExt;
use key_set::{KeySet, KeySetBuilder};
use rustc_hash::FxHashMap;
use sql_functions::aggregate::nest;
use sql_plan::expr::{Compiled, scalar_result};
use sql_plan::plan::row_key;
use sql_runtime::resources::error::{from_df, to_df};
use sql_runtime::resources::{RowStore, StoreReader, bytes_of};
use sql_types::types::order::integer;
use sql_types::types::{Datum, opaque};
use sql_types::{Oid, Result, SqlError};
use std::sync::{Arc, OnceLock};

/// Results are cached for outer values seen before, until they take this many bytes.
const MEMO_BYTES: usize = 4 << 20;
/// Each outer row may be compared with all rows of a subquery, so those stay in memory up to this size.
const COMPARED_BYTES: usize = 64 << 20;

/// What the rows of a subquery become.
#[derive(Clone, Debug)]
pub(super) enum SubPlanKind {
    /// The value of its only row; null without a row.
    Scalar,
    Exists,
    /// All values, as an array of elements of that type. `nested`: they are arrays, and get one more dimension.
    Array {
        element: Oid,
        nested: bool,
    },
    /// `left op ANY/ALL (rows)`: the comparison of slots (left values, then the row's).
    Quantified {
        all: bool,
        negated: bool,
        comparison: Compiled,
        hashed: bool,
    },
    /// Its rows, joined to the outer row; `outer`: nulls when there are none.
    Lateral {
        outer: bool,
    },
}

/// A subquery ready to be planned.
#[derive(Debug)]
pub(super) struct SubPlan {
    pub(super) kind: SubPlanKind,
    pub(super) logical: LogicalPlan,
    /// Its own environment: the parameters of the query around it, then the outer values.
    pub(super) env: Arc<QueryEnv>,
    pub(super) columns: Vec<PlanColumn>,
    /// It runs for each outer row, also for one with the values of another.
    pub(super) has_effects: bool,
    /// The value of one that runs once in its statement, however often the plan around it runs.
    pub(super) once: Option<OnceLock<Datum>>,
}

impl SubPlan {
    pub(super) async fn physical(&self, state: &dyn Session) -> DfResult<Arc<dyn ExecutionPlan>> {
        let plan = state.create_physical_plan(&self.logical).await?;
        let may_stop_early = match self.kind {
            SubPlanKind::Scalar | SubPlanKind::Exists => true,
            SubPlanKind::Array { .. } => false,
            SubPlanKind::Quantified { .. } | SubPlanKind::Lateral { .. } => self.has_effects,
        };
        Ok(if may_stop_early { plan } else { gathered(plan, None) })
    }
}

/// A running subquery.
pub(super) struct Runner {
    sub: Arc<SubPlan>,
    plan: Arc<dyn ExecutionPlan>,
    context: Arc<TaskContext>,
    /// Parameters that come before the outer values.
    base: Arc<[Datum]>,
    memo: FxHashMap<Vec<u8>, Datum>,
    memo_bytes: usize,
    /// With their key. One set of rows may be large, so only the last is kept.
    rows: Option<(Vec<u8>, Rows)>,
}

/// All rows of one run, for quantified comparisons.
struct Rows {
    /// Empty when `keys` and `has_null` suffice: hashed rows of one column.
    values: RowStore,
    /// Keys of the rows without nulls.
    keys: KeySet,
    has_null: bool,
}

impl Runner {
    /// `base`: the parameters of the query around it.
    pub(super) fn new(
        sub: Arc<SubPlan>,
        plan: Arc<dyn ExecutionPlan>,
        context: Arc<TaskContext>,
        base: Arc<[Datum]>,
    ) -> Runner {
        Runner { sub, plan, context, base, memo: FxHashMap::default(), memo_bytes: 0, rows: None }
    }

    /// The value of the subquery for the outer values; `left` is the left side of a quantified one.
    pub(super) async fn value(&mut self, outer: &[Datum], left: &[Datum]) -> Result<Datum> {
        // A subquery that never waits must still leave the thread to others periodically.
        tokio::task::coop::consume_budget().await;
        if self.sub.has_effects {
            self.memo.clear();
            self.rows = None;
        }
        let mut key = vec![];
        outer.iter().try_for_each(|v| opaque::try_encode(v, &mut key))?;
        if let SubPlanKind::Quantified { .. } = &self.sub.kind {
            // `memcmp` is slow on the dangling pointer of an empty key.
            if let Some((_, rows)) = self.rows.as_ref().filter(|(known, _)| outer.is_empty() || *known == key)
            {
                return self.quantified(rows, left);
            }
            self.rows = None;
            let rows = self.quantified_rows(outer, left).await?;
            let value = self.quantified(&rows, left);
            self.rows = Some((key, rows));
            return value;
        }
        if let Some(value) = self.sub.once.as_ref().map_or_else(|| self.memo.get(&key), OnceLock::get) {
            return Ok(value.clone());
        }
        let value = self.compute(outer).await?;
        if let Some(once) = &self.sub.once {
            once.get_or_init(|| value.clone());
        } else if self.memo_bytes < MEMO_BYTES {
            self.memo_bytes += size_of_val(&key) + key.len() + bytes_of(&value);
            self.memo.insert(key, value.clone());
        }
        Ok(value)
    }

    async fn compute(&self, outer: &[Datum]) -> Result<Datum> {
        match self.sub.kind {
            SubPlanKind::Exists => Ok(Datum::Bool(!self.run(outer, 1).await?.is_empty())),
            SubPlanKind::Scalar => scalar_result(
                self.run(outer, 2)
                    .await?
                    .into_iter()
                    .map(|row| row.into_iter().next().unwrap_or(Datum::Null)),
            ),
            SubPlanKind::Array { element, nested } => {
                let rows = self.run(outer, usize::MAX).await?;
                let values: Vec<Datum> = rows.into_iter().filter_map(|row| row.into_iter().next()).collect();
                if nested && !values.is_empty() {
                    return nest(&values);
                }
                Ok(Datum::array(element, values))
            }
            SubPlanKind::Quantified { .. } | SubPlanKind::Lateral { .. } => {
                Err(SqlError::internal("subquery without a value"))
            }
        }
    }

    /// Runs the subquery up to a number of rows.
    pub(super) async fn run(&self, outer: &[Datum], max_rows: usize) -> Result<Vec<Vec<Datum>>> {
        let mut stream = self.start(outer)?;
        let mut rows = vec![];
        while let Some(batch) = stream.next().await {
            let batch = batch.map_err(from_df)?;
            let readers = self.readers(&batch)?;
            for at in 0..batch.num_rows() {
                self.sub.env.cancel.check()?;
                rows.push(readers.iter().map(|r| r.get(at)).collect::<Result<_>>()?);
                if rows.len() == max_rows {
                    return Ok(rows);
                }
            }
        }
        Ok(rows)
    }

    pub(super) fn start(&self, outer: &[Datum]) -> Result<datafusion::execution::SendableRecordBatchStream> {
        self.sub.env.cancel.check()?;
        let params: Vec<Datum> = self.base.iter().chain(outer).cloned().collect();
        self.sub.env.set_params(params.into());
        let plan = rerun(&self.plan, self.sub.env.reruns.get()).map_err(from_df)?;
        execute_stream(plan, self.context.clone()).map_err(from_df)
    }

    fn readers<'b>(&self, batch: &'b RecordBatch) -> Result<Vec<ColumnReader<'b>>> {
        let columns = self.sub.columns.iter();
        columns.zip(batch.columns()).map(|(column, array)| ColumnReader::new(array, column.ty.oid)).collect()
    }

    /// Whether a row decides a quantified comparison.
    fn decides(&self, row: &[Datum], left: &[Datum]) -> Result<bool> {
        let SubPlanKind::Quantified { all, comparison, .. } = &self.sub.kind else {
            return Ok(false);
        };
        let verdict = comparison.eval(&self.sub.env.eval(&self.sub.env.params()), &[left, row].concat())?;
        Ok(matches!(verdict, Datum::Bool(verdict) if verdict != *all))
    }

    async fn quantified_rows(&self, outer: &[Datum], left: &[Datum]) -> Result<Rows> {
        let SubPlan { kind, env, columns, has_effects, .. } = &*self.sub;
        let is_hashed = matches!(kind, SubPlanKind::Quantified { hashed: true, .. });
        let (mut values, mut keys) = (RowStore::with_memory(COMPARED_BYTES), KeySetBuilder::default());
        let (mut stream, mut has_null, mut is_decided) = (self.start(outer)?, false, false);
        while !is_decided && let Some(batch) = stream.next().await {
            for part in split_by(batch.map_err(from_df)?, BATCH_BYTES, bytes_of_rows) {
                env.cancel.check()?;
                keys.reserve_or_spill(&self.context).await?;
                let (readers, mut positions) = (self.readers(&part)?, 0..part.num_rows());
                while !is_decided && let Some(at) = positions.next() {
                    let row = readers.iter().map(|reader| reader.get(at)).collect::<Result<Vec<_>>>()?;
                    is_decided = *has_effects && self.decides(&row, left)?;
                    if is_hashed {
                        match self.key(row.iter())? {
                            Some(key) => keys.insert(key),
                            None => has_null = true,
                        }
                    }
                    if !is_hashed || columns.len() > 1 {
                        values.push(&env.session.node.engine, &env.info, row)?;
                    }
                }
            }
        }
        drop(stream);
        Ok(Rows { values, keys: keys.finish(&self.context).await?, has_null })
    }

    /// The key of a row; `None` when a value is null.
    fn key<'d>(&self, row: impl Iterator<Item = &'d Datum>) -> Result<Option<Vec<u8>>> {
        let mut key = vec![];
        for (column, value) in self.sub.columns.iter().zip(row) {
            match (column.ty.oid, integer(value)) {
                _ if value.is_null() => return Ok(None),
                // The two sides may be of different widths.
                (Oid::INT2 | Oid::INT4 | Oid::INT8, Some(number)) => key.extend(number.to_be_bytes()),
                (ty, _) => row_key(&[(ty, value)], &mut key)?,
            }
        }
        Ok(Some(key))
    }

    /// SQL's three-valued quantifiers over the rows.
    fn quantified(&self, rows: &Rows, left: &[Datum]) -> Result<Datum> {
        let SubPlanKind::Quantified { all, negated, comparison, hashed, .. } = &self.sub.kind else {
            return Err(SqlError::internal("subquery without a quantifier"));
        };
        let found = match hashed.then(|| self.hashed(rows, left)).transpose()?.flatten() {
            Some(found) => found,
            None => {
                let params = self.sub.env.params();
                let eval = self.sub.env.eval(&params);
                let mut unknown = false;
                let mut decided = None;
                let mut slots = left.to_vec();
                let mut values = StoreReader::new(&rows.values);
                self.sub.env.cancel.check()?;
                while let Some(row) = values.next_row()? {
                    slots.truncate(left.len());
                    slots.extend(row.iter().cloned());
                    match comparison.eval(&eval, &slots)? {
                        Datum::Bool(v) if v != *all => {
                            decided = Some(v);
                            break;
                        }
                        Datum::Bool(_) => {}
                        _ => unknown = true,
                    }
                }
                match decided {
                    None if unknown => None,
                    None => Some(*all),
                    decided => decided,
                }
            }
        };
        Ok(found.map_or(Datum::Null, |v| Datum::Bool(v != *negated)))
    }

    /// `left = ANY (rows)` by hash, in three-valued logic; `None`: nulls in rows of several columns require a comparison with
    /// each.
    fn hashed(&self, rows: &Rows, left: &[Datum]) -> Result<Option<Option<bool>>> {
        if rows.keys.is_empty() && !rows.has_null {
            return Ok(Some(Some(false)));
        }
        let unknown = if left.len() > 1 { None } else { Some(None) };
        Ok(match self.key(left.iter())? {
            None => unknown,
            Some(key) if rows.keys.contains(&key)? => Some(Some(true)),
            Some(_) if rows.has_null => unknown,
            Some(_) => Some(Some(false)),
        })
    }
}

/// For streams that DataFusion polls.
pub(super) fn df<T>(result: Result<T>) -> DfResult<T> {
    result.map_err(to_df)
}
