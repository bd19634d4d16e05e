//! TABLESAMPLE: a choice by the hash of each row's key, above the table's read.

use super::{Lowerer, Rel};
use crate::unary::Work;
use datafusion::common::Column;
use datafusion::logical_expr::{Expr as DfExpr, LogicalPlanBuilder};
use sql_catalog::ir::{ColumnRef, Expr, ExprKind, FromIndex, ROW_KEY, Sample};
use sql_plan::expr::compile;
use sql_plan::plan::BlockSample;
use sql_plan::table::TableCodec;
use sql_runtime::resources::error::from_df;
use sql_types::types::{Datum, TypeRef};
use sql_types::{Oid, Result, SqlError, SqlState};

/// A sample whose seed has been drawn.
pub(super) struct Drawn {
    /// The percentage and the seed.
    arguments: [Expr; 2],
    block_keys: u16,
}

impl Drawn {
    pub(super) fn new(sample: &Sample, codec: &TableCodec) -> Drawn {
        let chance = || Expr::constant(Datum::Float8(rand::random()), TypeRef::of(Oid::FLOAT8));
        let arguments = [sample.size.clone(), sample.seed.clone().unwrap_or_else(chance)];
        Drawn { arguments, block_keys: BlockSample::block_keys_of(sample.method, codec) }
    }

    /// Returns the blocks that a scan should seek, if they are known before it runs.
    pub(super) fn blocks(&self) -> Option<BlockSample> {
        let [ExprKind::Const(Datum::Float4(percent)), ExprKind::Const(Datum::Float8(seed))] =
            self.arguments.each_ref().map(|e| &e.kind)
        else {
            return None;
        };
        Some(BlockSample { percent: *percent, seed: Some(*seed), block_keys: self.block_keys })
            .filter(BlockSample::is_worth_seeking)
    }
}

impl Lowerer {
    /// The rows of a sample; `rel` has the column of the row's key.
    pub(super) fn sampled(&mut self, rel: Rel, range: FromIndex, sample: Drawn) -> Result<Rel> {
        let Drawn { arguments: mut exprs, block_keys } = sample;
        let rel = self.subqueries(rel, &mut exprs)?;
        let key = rel.scope.get(ColumnRef { levels_up: 0, range, column: ROW_KEY })?.column.clone();
        let mut reads = vec![(key, Oid::BYTEA)];
        let mut projected: Vec<DfExpr> =
            rel.plan.schema().columns().into_iter().map(DfExpr::Column).collect();
        for e in &exprs {
            let name = self.name("s");
            projected.push(self.expr(e, &rel.scope)?.alias(&name));
            reads.push((Column::from_name(name), e.ty.oid));
        }
        let builder = LogicalPlanBuilder::from(rel.plan).project(projected).map_err(from_df)?;
        let plan =
            self.unary(builder, Work::Sample { block_keys }, reads, vec![])?.build().map_err(from_df)?;
        Ok(Rel { plan, scope: rel.scope })
    }

    /// `system_rows`: the first rows in a random order.
    pub(super) fn sampled_rows(&mut self, rel: Rel, size: &Expr) -> Result<Rel> {
        const RANDOM: Oid = Oid(1598);
        let size =
            compile(size, &|_| None).map_err(|_| SqlError::not_built("a sample size that reads a table"))?;
        let invalid = |message| SqlError::new(SqlState::INVALID_TABLESAMPLE_ARGUMENT, message);
        let Datum::Int8(size) = size.eval(&self.env.eval(&[]), &[])? else {
            return Err(invalid("TABLESAMPLE parameter cannot be null"));
        };
        let size = usize::try_from(size).map_err(|_| invalid("sample size must not be negative"))?;
        let random = Expr::new(
            ExprKind::Call { function: RANDOM, operator: Oid::NONE, args: vec![] },
            TypeRef::of(Oid::FLOAT8),
        );
        let name = self.name("s");
        let columns = rel.plan.schema().columns().into_iter().map(DfExpr::Column);
        let columns = columns.chain([self.expr(&random, &rel.scope)?.alias(&name)]);
        let order = DfExpr::Column(Column::from_name(name)).sort(true, false);
        let first = LogicalPlanBuilder::from(rel.plan)
            .project(columns)
            .and_then(|all| all.sort([order])?.limit(0, Some(size)));
        let plan =
            self.unary(first.map_err(from_df)?, Work::Barrier, vec![], vec![])?.build().map_err(from_df)?;
        Ok(Rel { plan, scope: rel.scope })
    }
}
