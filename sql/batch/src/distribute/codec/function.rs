//! Our scalar functions in the plan of a task. The worker compiles them again, under the same catalog entries and settings.

use super::{Codec, ExprsOnly, missing, of_json};
use crate::guarded::{Chain, Guarded};
use crate::key::{key_function, key_type};
use crate::scalar::{row_function, source_of};
use crate::vector;
use cluster::proto::tasks::Function;
use cluster::proto::tasks::function::{self, Kind};
use datafusion::common::Result as DfResult;
use datafusion::logical_expr::ScalarUDF;
use sql_runtime::resources::engine::Threads;
use sql_runtime::resources::error::to_df;
use sql_types::Oid;

const CHAINS: [Chain; 3] = [Chain::And, Chain::Or, Chain::Coalesce];

impl Codec {
    /// Fails for a function that might give another value on another node.
    pub(super) fn encode_function(&self, function: &ScalarUDF) -> DfResult<Function> {
        let kind = if let Some(source) = source_of(function) {
            let is_shown = self.env.scope.get().is_none_or(|scope| scope.shows_expr(&source.expr, &self.env));
            let source = is_shown.then_some(source).ok_or_else(|| missing("expression"))?;
            Kind::Row(serde_json::to_vec(source).map_err(of_json)?.into())
        } else if let Some(oid) = vector::oid_of(function) {
            Kind::Vector(oid.0)
        } else if let Some(ty) = key_type(function) {
            Kind::Key(ty.0)
        } else {
            Kind::Guarded(
                self.encode_guarded(function.inner().downcast_ref().ok_or_else(|| missing("function"))?)?,
            )
        };
        Ok(Function { kind: Some(kind) })
    }

    pub(super) fn decode_function(&self, function: Function) -> DfResult<ScalarUDF> {
        match function.kind.ok_or_else(|| missing("function"))? {
            Kind::Row(json) => {
                row_function(serde_json::from_slice(&json).map_err(of_json)?, &self.env).map_err(to_df)
            }
            Kind::Vector(oid) => {
                Ok(vector::find(Oid(oid)).ok_or_else(|| missing("kernel"))?.function(&self.env))
            }
            Kind::Key(ty) => Ok(key_function(Oid(ty), &self.env)),
            Kind::Guarded(guarded) => self.decode_guarded(guarded),
        }
    }

    fn encode_guarded(&self, guarded: &Guarded) -> DfResult<function::Guarded> {
        let (column_names, column_types) =
            guarded.columns.iter().map(|(name, ty)| (name.clone(), ty.0)).unzip();
        Ok(function::Guarded {
            chain: CHAINS.iter().take_while(|chain| **chain != guarded.chain).count() as u32,
            operands: guarded
                .operands
                .iter()
                .map(|operand| self.encode_expr(operand))
                .collect::<DfResult<_>>()?,
            column_names,
            column_types,
            returns: guarded.returns.0,
        })
    }

    fn decode_guarded(&self, guarded: function::Guarded) -> DfResult<ScalarUDF> {
        let chain = *CHAINS.get(guarded.chain as usize).ok_or_else(|| missing("chain"))?;
        let columns =
            guarded.column_names.into_iter().zip(guarded.column_types.into_iter().map(Oid)).collect();
        let context = self.env.session.node.engine.session(Threads::One).task_ctx();
        Guarded::function(chain, columns, Oid(guarded.returns), |schema| {
            let decode = |operand| self.decode_expr(operand, schema, &context, &ExprsOnly(self));
            guarded.operands.into_iter().map(decode).collect()
        })
    }
}
