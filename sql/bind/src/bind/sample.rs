//! TABLESAMPLE.

use super::Binder;
use super::coerce::place;
use super::row_security::add_sample;
use super::scope::{Clause, Item};
use sql_catalog::ir::{Expr, FromItem, Offset, Sample, SampleMethod};
use sql_syntax::sample::SampleClause;
use sql_types::registry::CastContext;
use sql_types::{Oid, Result, SqlError, SqlState};
use sqlparser::ast;

impl Binder<'_> {
    pub(super) fn sample(&mut self, item: &FromItem, sample: &ast::TableSample, at: Offset) -> Result<()> {
        let unsupported =
            |message: &str| Err(place(SqlError::new(SqlState::FEATURE_NOT_SUPPORTED, message), at));
        let is_table = |item: &Item| item.table.is_some() && item.has_system_columns;
        let range = match item {
            FromItem::Range(range)
                if self.level().items.iter().any(|it| it.range == *range && is_table(it)) =>
            {
                *range
            }
            _ => {
                return unsupported(
                    "TABLESAMPLE clause can only be applied to tables and materialized views",
                );
            }
        };
        let Some(clause) = SampleClause::of(sample) else {
            return Err(place(SqlError::not_built("this form of TABLESAMPLE"), at));
        };
        let method = self.sample_method(clause.method).map_err(|error| place(error, at))?;
        if method == SampleMethod::SystemRows && clause.seed.is_some() {
            return unsupported("tablesample method system_rows does not support REPEATABLE");
        }
        let size = self.sample_argument(
            clause.size,
            if method == SampleMethod::SystemRows { Oid::INT8 } else { Oid::FLOAT4 },
        )?;
        let seed = clause.seed.map(|seed| self.sample_argument(seed, Oid::FLOAT8)).transpose()?;
        add_sample(&mut self.level().query, Sample { range, method, size, seed })
    }

    fn sample_method(&self, name: &str) -> Result<SampleMethod> {
        let mut methods =
            [SampleMethod::Bernoulli, SampleMethod::System, SampleMethod::SystemRows].into_iter();
        methods.find(|method| method.name() == name && self.catalog.has(method.handler())).ok_or_else(|| {
            SqlError::new(SqlState::UNDEFINED_OBJECT, format!("tablesample method {name} does not exist"))
        })
    }

    fn sample_argument(&mut self, tree: &ast::Expr, ty: Oid) -> Result<Expr> {
        let value = self.expr_in(Clause::From, tree)?;
        self.coerce(value, ty, CastContext::Assignment)
    }
}
