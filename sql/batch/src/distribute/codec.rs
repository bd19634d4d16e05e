//! Plans as bytes: DataFusion's encoding, with our own operators (`scan`) and functions (`function`) as its extensions.
//!
//! `datafusion-distributed` would put its own codec first, which claims every function and encodes none. So we encode, and call
//! that codec for the network boundaries only.

mod function;
mod scan;

use super::broadcast::BroadcastGuard;
use super::shares::Shares;
use crate::aggregate::HashedGroups;
use crate::aggregate::Mergeable;
use crate::barrier::Forget;
use crate::env::QueryEnv;
use crate::evaluate::Evaluate;
use crate::in_order::InOrder;
use crate::scan::{ScanExec, push_top_k};
use crate::sort::{ExternalSort, Merge};
use crate::spill::{Spill, Table};
use crate::width::WidthCheck;
use crate::wrap::{self, Plan, WrapExec, Wrapping};
use bytes::Bytes;
use cluster::proto::tasks::{Operator, operator::Kind};
use datafusion::arrow::datatypes::Schema;
use datafusion::common::{DataFusionError, Result as DfResult, internal_datafusion_err, internal_err};
use datafusion::execution::TaskContext;
use datafusion::logical_expr::{AggregateUDF, ScalarUDF};
use datafusion::physical_expr::PhysicalExpr;
use datafusion::physical_plan::Partitioning;
use datafusion_distributed::DistributedCodec;
use datafusion_proto::physical_plan::from_proto::parse_protobuf_partitioning;
use datafusion_proto::physical_plan::to_proto::serialize_partitioning;
use datafusion_proto::physical_plan::{
    DeduplicatingProtoConverter, DefaultPhysicalProtoConverter, PhysicalExtensionCodec,
    PhysicalPlanDecodeContext, PhysicalPlanNodeExt, PhysicalProtoConverterExtension as Converter,
};
use datafusion_proto::protobuf::{self, PhysicalExprNode, PhysicalPlanNode};
use prost::Message;
use sql_runtime::resources::error::to_df;
use sql_types::{SqlError, SqlState};
use std::sync::Arc;

type Expr = Arc<dyn PhysicalExpr>;

/// Each wrapper that may be in a task: its name, whether an operator is one, and how to make one.
const WRAPPERS: [(&str, fn(&Plan) -> bool, fn(Plan) -> Plan); 11] = [
    ("groups", |it| it.is::<WrapExec<HashedGroups>>(), |input| HashedGroups::default().over(input)),
    ("evaluate", |it| it.is::<WrapExec<Evaluate>>(), |input| Evaluate::default().over(input)),
    ("width", |it| it.is::<WrapExec<WidthCheck>>(), |input| WidthCheck.over(input)),
    ("sort", |it| it.is::<WrapExec<ExternalSort>>(), |input| ExternalSort::default().over(input)),
    ("merge", |it| it.is::<WrapExec<Merge>>(), |input| Merge.over(input)),
    ("spill", |it| it.is::<WrapExec<Spill>>(), |input| Spill::default().over(input)),
    ("table", |it| it.is::<WrapExec<Table>>(), |input| Table::default().over(input)),
    ("in order", |it| it.is::<WrapExec<InOrder>>(), |input| InOrder.over(input)),
    ("broadcast", |it| it.is::<WrapExec<BroadcastGuard>>(), |input| BroadcastGuard.over(input)),
    ("forget order", |it| forgets(it) == Some(Forget::Order), |input| Forget::Order.over(input)),
    ("forget all", |it| forgets(it) == Some(Forget::All), |input| Forget::All.over(input)),
];

fn forgets(plan: &Plan) -> Option<Forget> {
    plan.downcast_ref::<WrapExec<Forget>>().map(|wrapper| wrapper.wrapping)
}

pub(super) struct Codec {
    pub(super) env: Arc<QueryEnv>,
    /// While the plan of a task is encoded: the number of that task among `Shares`.
    task: Option<(Arc<Shares>, usize)>,
}

impl Codec {
    pub(super) fn new(env: &Arc<QueryEnv>) -> Codec {
        Codec { env: env.clone(), task: None }
    }

    /// Whether an operator, without its inputs, can run on another node.
    pub(super) fn can_encode(&self, node: &Plan) -> bool {
        if let Some(scan) = node.downcast_ref::<ScanExec>() {
            return scan.plan().filters.iter().all(|filter| self.encode_expr(filter).is_ok());
        }
        match node.name() {
            wrap::NAME => WRAPPERS.iter().any(|(_, is, _)| is(node)),
            "UnaryExec" | "ApplyExec" | "RecursiveExec" => false,
            _ => {
                PhysicalPlanNode::try_from_physical_plan_with_converter(node.clone(), self, &ExprsOnly(self))
                    .is_ok()
            }
        }
    }

    /// With the keys that task number `task` reads.
    pub(super) fn encode_task(
        env: &Arc<QueryEnv>,
        plan: &Plan,
        shares: &Arc<Shares>,
        task: usize,
    ) -> DfResult<Bytes> {
        let codec = Codec { env: env.clone(), task: Some((shares.clone(), task)) };
        Ok(DeduplicatingProtoConverter::default()
            .execution_plan_to_proto(plan, &codec)?
            .encode_to_vec()
            .into())
    }

    pub(super) fn decode_task(&self, bytes: Bytes, context: &TaskContext) -> DfResult<Plan> {
        let context = PhysicalPlanDecodeContext::new(context, self);
        let plan =
            DeduplicatingProtoConverter::default().proto_to_execution_plan(&decode(bytes)?, &context)?;
        push_top_k(&plan);
        Ok(plan)
    }

    pub(super) fn encode_partitioning(&self, partitioning: &Partitioning) -> DfResult<Bytes> {
        Ok(serialize_partitioning(partitioning, self, &ExprsOnly(self))?.encode_to_vec().into())
    }

    pub(super) fn decode_partitioning(
        &self,
        bytes: Bytes,
        schema: &Schema,
        context: &TaskContext,
    ) -> DfResult<Partitioning> {
        let (message, context) =
            (decode::<protobuf::Partitioning>(bytes)?, PhysicalPlanDecodeContext::new(context, self));
        parse_protobuf_partitioning(Some(&message), &context, schema, &ExprsOnly(self))?
            .ok_or_else(|| missing("partitioning"))
    }

    fn encode_expr(&self, expr: &Expr) -> DfResult<Bytes> {
        Ok(ExprsOnly(self).physical_expr_to_proto(expr, self)?.encode_to_vec().into())
    }

    /// The converter of a plan connects a dynamic filter to the operator that sets it.
    fn decode_expr(
        &self,
        bytes: Bytes,
        schema: &Schema,
        context: &TaskContext,
        converter: &dyn Converter,
    ) -> DfResult<Expr> {
        converter.proto_to_physical_expr(
            &decode(bytes)?,
            schema,
            &PhysicalPlanDecodeContext::new(context, self),
        )
    }
}

/// What the same build has encoded fails only at protobuf's limit of nesting.
fn decode<M: Message + Default>(bytes: impl bytes::Buf) -> DfResult<M> {
    let too_deep =
        || SqlError::new(SqlState::STATEMENT_TOO_COMPLEX, "the plan of a task is nested too deeply");
    M::decode(bytes).map_err(|_| to_df(too_deep()))
}

fn missing(what: &str) -> DataFusionError {
    internal_datafusion_err!("a task has an unknown {what}")
}

fn of_json(error: serde_json::Error) -> DataFusionError {
    DataFusionError::External(Box::new(error))
}

impl PhysicalExtensionCodec for Codec {
    fn try_encode(&self, node: Plan, out: &mut Vec<u8>, _: &dyn Converter) -> DfResult<()> {
        let kind = if let Some(scan) = node.downcast_ref::<ScanExec>() {
            Kind::Scan(self.encode_scan(scan)?)
        } else if let Some((name, ..)) = WRAPPERS.iter().find(|(_, is, _)| is(&node)) {
            Kind::Wrapper((*name).to_owned())
        } else {
            let mut bytes = vec![];
            DistributedCodec.try_encode(node, &mut bytes, &ExprsOnly(self))?;
            Kind::Network(bytes.into())
        };
        out.extend(Operator { kind: Some(kind) }.encode_to_vec());
        Ok(())
    }

    fn try_decode(
        &self,
        bytes: &[u8],
        inputs: &[Plan],
        context: &TaskContext,
        converter: &dyn Converter,
    ) -> DfResult<Plan> {
        match decode::<Operator>(bytes)?.kind.ok_or_else(|| missing("operator"))? {
            Kind::Scan(scan) => self.decode_scan(scan, context, converter),
            Kind::Network(bytes) => DistributedCodec.try_decode(&bytes, inputs, context, &ExprsOnly(self)),
            Kind::Wrapper(name) => {
                let found = WRAPPERS.iter().find(|(known, ..)| *known == name).zip(inputs.first());
                found.map(|((_, _, make), input)| make(input.clone())).ok_or_else(|| missing("wrapper"))
            }
        }
    }

    fn try_encode_udf(&self, function: &ScalarUDF, out: &mut Vec<u8>) -> DfResult<()> {
        self.encode_function(function).map(|message| out.extend(message.encode_to_vec()))
    }

    fn try_decode_udf(&self, _: &str, bytes: &[u8]) -> DfResult<Arc<ScalarUDF>> {
        self.decode_function(decode(bytes)?).map(Arc::new)
    }

    fn try_encode_udaf(&self, function: &AggregateUDF, out: &mut Vec<u8>) -> DfResult<()> {
        serde_json::to_writer(out, &Mergeable::of(function).ok_or_else(|| missing("aggregate"))?)
            .map_err(of_json)
    }

    fn try_decode_udaf(&self, _: &str, bytes: &[u8]) -> DfResult<Arc<AggregateUDF>> {
        serde_json::from_slice::<Mergeable>(bytes)
            .map_err(of_json)?
            .function()
            .ok_or_else(|| missing("aggregate"))
    }
}

impl std::fmt::Debug for Codec {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("Codec")
    }
}

/// Converts expressions with our codec, whichever it is given, and leaves the inputs of operators out.
struct ExprsOnly<'c>(&'c Codec);

impl Converter for ExprsOnly<'_> {
    fn execution_plan_to_proto(
        &self,
        _: &Plan,
        _: &dyn PhysicalExtensionCodec,
    ) -> DfResult<PhysicalPlanNode> {
        Ok(PhysicalPlanNode::default())
    }

    fn proto_to_execution_plan(
        &self,
        _: &PhysicalPlanNode,
        _: &PhysicalPlanDecodeContext<'_>,
    ) -> DfResult<Plan> {
        internal_err!("an operator inside an expression")
    }

    fn physical_expr_to_proto(
        &self,
        expr: &Expr,
        _: &dyn PhysicalExtensionCodec,
    ) -> DfResult<PhysicalExprNode> {
        DefaultPhysicalProtoConverter {}.physical_expr_to_proto(expr, self.0)
    }

    fn proto_to_physical_expr(
        &self,
        message: &PhysicalExprNode,
        schema: &Schema,
        context: &PhysicalPlanDecodeContext<'_>,
    ) -> DfResult<Expr> {
        let context = PhysicalPlanDecodeContext::new(context.task_ctx(), self.0);
        DefaultPhysicalProtoConverter {}.proto_to_physical_expr(message, schema, &context)
    }
}
