//! A scan in the plan of a task: tables by their OIDs, and the keys that this task reads in place of an access path.

use super::{Codec, Converter, missing};
use crate::decode::scanned_type;
use crate::leaf::{PlanColumn, ShownScan, schema_of};
use crate::scan::{ChildTable, PartitionTree, Piece, ScanExec, ScanPlan};
use crate::wrap::Plan;
use bytes::Bytes;
use cluster::proto::tasks::{Scan, scan};
use datafusion::arrow::datatypes::Schema;
use datafusion::common::Result as DfResult;
use datafusion::execution::TaskContext;
use datafusion::physical_plan::ExecutionPlan;
use sql_catalog::catalog::ColumnMap;
use sql_catalog::ir::FromIndex;
use sql_plan::plan::{Indexes, TableRead, TableSize, reach};
use sql_plan::table::{PathColumn, PathForm, TableCodec};
use sql_runtime::resources::error::to_df;
use sql_types::{Oid, Result, SqlError};
use std::sync::Arc;
use storage::engine::Span;

const RANGE: FromIndex = FromIndex(0);

impl Codec {
    pub(super) fn encode_scan(&self, exec: &ScanExec) -> DfResult<Scan> {
        let pieces = self.task.as_ref().and_then(|(shares, task)| shares.pieces(exec, *task));
        let (plan, pieces) = (exec.plan(), pieces.ok_or_else(|| missing("share"))?);
        let column = |(column, at): (&PlanColumn, &usize)| scan::Column {
            name: column.name.clone(),
            position: *at as u32,
        };
        let child_tables = plan.partition_tree.iter().flat_map(|tree| &tree.child_tables);
        let offered = exec.key_filters().map_err(to_df)?;
        let dynamic_filters = plan.dynamic_filters.iter().chain(&offered);
        Ok(Scan {
            table: plan.read.codec.table.oid.0,
            paths: plan.read.codec.path_columns().map(|(_, path)| encode_path(path)).collect(),
            child_tables: child_tables
                .map(|it| scan::ChildTable { table: it.read.codec.table.oid.0, rows: it.size.all })
                .collect(),
            columns: plan.columns.iter().zip(&plan.positions).map(column).collect(),
            output: plan.output.iter().map(|at| *at as u32).collect(),
            filters: plan.filters.iter().map(|filter| self.encode_expr(filter)).collect::<DfResult<_>>()?,
            // No result depends on them.
            dynamic_filters: dynamic_filters.filter_map(|it| self.encode_expr(it).ok()).collect(),
            pieces: pieces.into_iter().map(encode_piece).collect(),
            partitions: exec.properties().output_partitioning().partition_count() as u32,
            rows: plan.rows(),
            passing: plan.size.passing,
        })
    }

    pub(super) fn decode_scan(
        &self,
        scan: Scan,
        context: &TaskContext,
        converter: &dyn Converter,
    ) -> DfResult<Plan> {
        let (read, partition_tree) = self.tables_of(&scan).map_err(to_df)?;
        let positions: Vec<usize> = scan.columns.iter().map(|column| column.position as usize).collect();
        let column = |(column, at): (scan::Column, &usize)| PlanColumn {
            name: column.name,
            ty: scanned_type(&read.codec, *at),
        };
        let columns: Vec<PlanColumn> = scan.columns.into_iter().zip(&positions).map(column).collect();
        let (schema, output) =
            (schema_of(&columns), scan.output.iter().map(|at| *at as usize).collect::<Vec<_>>());
        let decode = |filters: Vec<Bytes>, schema: &Schema| -> DfResult<Vec<_>> {
            filters.into_iter().map(|filter| self.decode_expr(filter, schema, context, converter)).collect()
        };
        let plan = ScanPlan {
            filters: decode(scan.filters, &schema)?,
            dynamic_filters: decode(scan.dynamic_filters, &schema.project(&output)?)?,
            pieces: Some(scan.pieces.into_iter().map(decode_piece).collect()),
            size: TableSize { all: scan.rows, passing: scan.passing, ..TableSize::default() },
            shown: Arc::new(ShownScan { alias: String::new(), bounds: vec![], rest: vec![] }),
            range: RANGE,
            read,
            partition_tree,
            columns,
            positions,
            output,
        };
        Ok(Arc::new(ScanExec::new(plan, self.env.clone(), scan.partitions as usize)))
    }

    fn tables_of(&self, scan: &Scan) -> Result<(Arc<TableRead>, Option<Arc<PartitionTree>>)> {
        let catalog = &self.env.catalog;
        let table = catalog
            .table(Oid(scan.table))
            .ok_or_else(|| SqlError::internal("a task reads an unknown table"))?;
        let whole = |codec| reach(&codec, RANGE, &[], Indexes::Primary).map(|reached| Arc::new(reached.read));
        let read = whole(TableCodec::with_path_columns(
            table,
            catalog,
            scan.paths.iter().map(decode_path).collect(),
        )?)?;
        let child_table = |child: &scan::ChildTable| {
            let read = whole(TableCodec::of(catalog, Oid(child.table))?)?;
            let columns = ColumnMap::between(table, &read.codec.table)?;
            let size = TableSize { all: child.rows, ..TableSize::default() };
            Ok(ChildTable { read, columns, size, bounds: vec![], rest: vec![], counts: Arc::default() })
        };
        let child_tables = scan.child_tables.iter().map(child_table).collect::<Result<Vec<_>>>()?;
        let has_children = !child_tables.is_empty();
        Ok((read, has_children.then(|| Arc::new(PartitionTree::new(child_tables, None, scan.rows)))))
    }
}

fn encode_piece(Piece { child_table, span, rows }: Piece) -> scan::Piece {
    scan::Piece { child_table: child_table as u32, lo: span.lo.into(), hi: span.hi.into(), rows }
}

fn decode_piece(scan::Piece { child_table, lo, hi, rows }: scan::Piece) -> Piece {
    Piece { child_table: child_table as usize, span: Span { lo: lo.into(), hi: hi.into() }, rows }
}

fn encode_path(path: &PathColumn) -> scan::Path {
    let (numbers, others) = match path.form {
        PathForm::Text => (None, None),
        PathForm::Numbers(ty) => (Some(ty.0), None),
        PathForm::Others(ty) => (None, Some(ty.0)),
    };
    scan::Path { column: path.column as u32, keys: path.keys.clone(), numbers, others }
}

fn decode_path(path: &scan::Path) -> PathColumn {
    let form = match (path.numbers, path.others) {
        (Some(ty), _) => PathForm::Numbers(Oid(ty)),
        (None, Some(ty)) => PathForm::Others(Oid(ty)),
        (None, None) => PathForm::Text,
    };
    PathColumn { column: path.column as usize, keys: path.keys.clone(), form }
}
