//! A scan below lookup joins (`crate::lookup`): it reads by their keys where that costs less than its planned access.

use super::scan_filter::of_arrow;
use super::{ChildTable, PartitionTree, ScanPlan};
use crate::column::{ColumnReader, arrow_type};
use crate::env::QueryEnv;
use crate::key::value_of_key;
use crate::leaf::ShownScan;
use datafusion::arrow::array::{ArrayRef, AsArray};
use datafusion::arrow::compute::cast;
use datafusion::arrow::datatypes::Schema;
use datafusion::common::ScalarValue;
use datafusion::physical_expr::PhysicalExpr;
use datafusion::physical_expr::expressions::{Column, in_list, lit};
use rustc_hash::FxHashSet;
use sql_catalog::ir::{Expr, Rewrite};
use sql_plan::plan::{Access, Contents, Reached, ReaderKind, TableRead};
use sql_plan::table::{IndexSource, TableCodec};
use sql_runtime::resources::error::from_df;
use sql_types::types::{Datum, opaque};
use sql_types::{Oid, Result};
use std::sync::Arc;

/// Types whose values are equal exactly where their Arrow values are.
pub(crate) const KEY_TYPES: [Oid; 11] = [
    Oid::INT2,
    Oid::INT4,
    Oid::INT8,
    Oid::TEXT,
    Oid::VARCHAR,
    Oid::UUID,
    Oid::BYTEA,
    Oid::DATE,
    Oid::TIME,
    Oid::TIMESTAMP,
    Oid::TIMESTAMPTZ,
];

/// Of the distinct keys that a task gets as a filter.
pub(crate) const MAX_FILTER_KEYS: usize = 10_000;
const MAX_FILTER_BYTES: usize = 2 << 20;

/// A join above wants only the rows that have one of these values in a column.
#[derive(Debug)]
pub(super) struct JoinKeys {
    /// Among the columns that go out.
    pub(super) output: usize,
    /// For a `numeric`, and for a `char(n)` if they are binary, these are the keys of the values (`crate::key`).
    pub(super) values: Vec<ArrayRef>,
}

impl JoinKeys {
    /// The distinct values that a column of type `ty` can have. `None`: the join has more than `max` rows, or a key that
    /// does not give its value back.
    fn distinct(&self, ty: Oid, max: usize) -> Result<Option<Vec<Datum>>> {
        if self.values.iter().map(|array| array.len()).sum::<usize>() > max {
            return Ok(None);
        }
        let (mut seen, mut values) = (FxHashSet::default(), vec![]);
        for array in &self.values {
            if let (Oid::NUMERIC | Oid::BPCHAR, Some(keys)) = (ty, array.as_binary_view_opt()) {
                for key in keys.iter().flatten().filter(|key| seen.insert(key.to_vec())) {
                    let Some(value) = value_of_key(key, ty) else { return Ok(None) };
                    values.push(value);
                }
                continue;
            }
            // An integer that does not fit becomes null.
            let array = cast(array, &arrow_type(ty)).map_err(of_arrow)?;
            let reader = ColumnReader::new(&array, ty)?;
            for row in 0..array.len() {
                let (value, mut key) = (reader.get(row)?, vec![]);
                opaque::encode(&value, &mut key);
                if !value.is_null() && seen.insert(key) {
                    values.push(value);
                }
            }
        }
        Ok(Some(values))
    }

    /// `schema` is that of the scan. `None`: they are too many.
    pub(super) fn as_filter(&self, schema: &Schema) -> Result<Option<Arc<dyn PhysicalExpr>>> {
        let (field, mut values, mut bytes) = (schema.field(self.output), FxHashSet::default(), 0);
        for array in &self.values {
            let array = cast(array, field.data_type()).map_err(of_arrow)?;
            for row in (0..array.len()).filter(|row| array.is_valid(*row)) {
                let value = ScalarValue::try_from_array(&array, row).map_err(from_df)?;
                let size = value.size();
                bytes += if values.insert(value) { size } else { 0 };
                if values.len() > MAX_FILTER_KEYS || bytes > MAX_FILTER_BYTES {
                    return Ok(None);
                }
            }
        }
        if values.is_empty() {
            return Ok(Some(lit(false)));
        }
        let column = Arc::new(Column::new(field.name(), self.output));
        in_list(column, values.into_iter().map(lit).collect(), &false, schema).map(Some).map_err(from_df)
    }
}

impl ScanPlan {
    /// Whether the column that goes out at that place is one of the table, of a type that can be looked up.
    pub(crate) fn takes_keys(&self, output: usize) -> bool {
        let column = self.output[output];
        (self.filters_by_keys(output) || matches!(self.columns[column].ty.oid, Oid::NUMERIC | Oid::BPCHAR))
            && self.positions[column] < self.read.codec.width()
    }

    /// Whether `JoinKeys::as_filter` is right for the column that goes out at that place.
    pub(crate) fn filters_by_keys(&self, output: usize) -> bool {
        KEY_TYPES.contains(&self.output_type(output))
    }

    pub(crate) fn output_type(&self, output: usize) -> Oid {
        self.columns[self.output[output]].ty.oid
    }

    /// Whether the primary key or an index has the column that goes out at that place, in the table or a child table.
    pub(crate) fn is_indexed(&self, output: usize) -> bool {
        let position = self.positions[self.output[output]];
        let in_child = |child: &ChildTable| {
            child.columns.position(position).is_some_and(|own| has_index(&child.read.codec, own))
        };
        self.takes_keys(output)
            && match &self.partition_tree {
                Some(tree) => tree.child_tables.iter().any(in_child),
                None => has_index(&self.read.codec, position),
            }
    }

    /// Whether so many values of the column that goes out at that place are likely to be looked up.
    pub(crate) fn prefers_lookup(&self, output: usize, keys: f64, env: &QueryEnv) -> Result<bool> {
        let (children, position) = (
            self.partition_tree.iter().flat_map(|tree| &tree.child_tables),
            self.positions[self.output[output]],
        );
        let (read, position) = match children.max_by(|a, b| a.size.all.total_cmp(&b.size.all)) {
            Some(largest) => (&largest.read, largest.columns.position(position)),
            None => (&self.read, Some(position)),
        };
        if !position.is_some_and(|position| leads_index(read, position)) {
            return Ok(false);
        }
        let params = env.params();
        let eval = env.eval(&params);
        let contents = Contents::of(&env.session.node.statistics, &env.view, &read.codec, &eval)?;
        let max = contents.max_lookup_keys(&read.access, ReaderKind::of_batches(&env.view));
        Ok(max.is_some_and(|max| keys <= max as f64))
    }

    /// The plan of one run that reads by `keys`, and the number of its searches. `None`: this plan is cheaper.
    pub(super) fn by_keys(&self, keys: &[JoinKeys], env: &QueryEnv) -> Result<Option<(ScanPlan, usize)>> {
        if let Some(tree) = &self.partition_tree {
            return self.child_tables_by_keys(tree, keys, env);
        }
        let ShownScan { alias, bounds, rest } = &*self.shown;
        let found = self.lookup(&self.read, [bounds, rest], &self.positions, keys, env)?;
        Ok(found.map(|(Reached { read, bounds, rest }, searches)| {
            let shown = Arc::new(ShownScan { alias: alias.clone(), bounds, rest });
            (ScanPlan { read: Arc::new(read), shown, ..self.clone() }, searches)
        }))
    }

    fn child_tables_by_keys(
        &self,
        tree: &PartitionTree,
        keys: &[JoinKeys],
        env: &QueryEnv,
    ) -> Result<Option<(ScanPlan, usize)>> {
        let (mut child_tables, mut total) = (vec![], None);
        for at in tree.of_run(&env.eval(&env.params()))? {
            env.cancel.check()?;
            let mut child = tree.child_tables[at].clone();
            let positions = child.positions(&self.positions, self.read.codec.width())?;
            let found = self.lookup(&child.read, [&child.bounds, &child.rest], &positions, keys, env)?;
            if let Some((Reached { read, bounds, rest }, searches)) = found {
                (child.read, child.bounds, child.rest) = (Arc::new(read), bounds, rest);
                *total.get_or_insert(0) += searches;
            }
            child_tables.push(child);
        }
        let partition_tree = Some(Arc::new(PartitionTree::new(child_tables, None, tree.scanned)));
        Ok(total.map(|searches| (ScanPlan { partition_tree, ..self.clone() }, searches)))
    }

    /// Of one table, in which the decoded columns are at `positions`.
    fn lookup(
        &self,
        planned: &TableRead,
        predicates @ [bounds, _]: [&[Expr]; 2],
        positions: &[usize],
        keys: &[JoinKeys],
        env: &QueryEnv,
    ) -> Result<Option<(Reached, usize)>> {
        // The bounds become a filter, and the expression of a partial index may fail for the rows outside it.
        let is_partial =
            planned.access.index().is_some_and(|at| planned.codec.indexes[at].predicate.is_some());
        if is_partial && bounds.iter().any(|bound| !bound.own_properties(None).allows(Rewrite::Unguard)) {
            return Ok(None);
        }
        let params = env.params();
        let (eval, reader) = (env.eval(&params), ReaderKind::of_batches(&env.view));
        let contents = Contents::of(&env.session.node.statistics, &env.view, &planned.codec, &eval)?;
        let Some(max) = contents.max_lookup_keys(&planned.access, reader) else { return Ok(None) };
        let mut lists = vec![];
        for keys in keys {
            let column = self.output[keys.output];
            let values = keys.distinct(self.columns[column].ty.oid, max)?;
            lists.extend(values.map(|values| (positions[column] as i16 + 1, values)));
        }
        if lists.is_empty() {
            return Ok(None);
        }
        let shown = u16::try_from(params.len() + 1).unwrap_or(u16::MAX);
        contents.lookup(planned, self.range, predicates, &lists, shown, reader)
    }
}

fn has_index(codec: &TableCodec, position: usize) -> bool {
    let mut parts = codec.indexes.iter().flat_map(|index| &index.parts);
    codec.key_columns().any(|at| at == position)
        || parts.any(|part| matches!(part.source, IndexSource::Column(at) if at == position))
}

/// Whether a column begins an index, or follows the columns of the primary key that a read has values for.
fn leads_index(read: &TableRead, position: usize) -> bool {
    let known = if let Access::Rows(range) = &read.access { range.equal.len() } else { 0 };
    let mut firsts = read.codec.indexes.iter().filter_map(|index| index.parts.first());
    read.codec.key_columns().take(known + 1).any(|at| at == position)
        || firsts.any(|part| matches!(part.source, IndexSource::Column(at) if at == position))
}
