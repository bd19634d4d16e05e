//! A subquery in an expression of a tableless query.

use sql_catalog::ir::{Subquery, SubqueryKind};
use sql_functions::aggregate::nest;
use sql_types::registry::Registry;
use sql_types::types::Datum;
use sql_types::{Oid, Result, SqlError};

use super::scope::Exprs;
use super::{Scope, TablelessQuery};
use crate::expr::{Compiled, EvalContext, row_comparison, scalar_result};

#[derive(Debug)]
pub(in crate::expr) struct TablelessSubquery {
    query: TablelessQuery,
    kind: Kind,
}

#[derive(Debug)]
enum Kind {
    Scalar,
    Exists,
    /// This holds the array's type.
    Array(Oid),
    Quantified {
        all: bool,
        negated: bool,
        left: Exprs,
        comparison: Compiled,
    },
}

impl TablelessSubquery {
    pub(in crate::expr) fn new(subquery: &Subquery, ty: Oid, scope: &Scope) -> Result<TablelessSubquery> {
        let kind = match &subquery.kind {
            SubqueryKind::Scalar => Kind::Scalar,
            SubqueryKind::Exists => Kind::Exists,
            SubqueryKind::Array => Kind::Array(ty),
            SubqueryKind::Quantified { all, left, op, functions, negated } => {
                let outputs = subquery.query.targets.iter().filter(|target| !target.junk);
                let left_types = Vec::from_iter(left.iter().map(|value| value.ty));
                let right_types = Vec::from_iter(outputs.map(|target| target.expr.ty));
                let comparison = row_comparison(&left_types, &right_types, *op, functions)?;
                Kind::Quantified { all: *all, negated: *negated, left: scope.exprs(left)?, comparison }
            }
        };
        Ok(TablelessSubquery { query: TablelessQuery::new(&subquery.query, scope)?, kind })
    }

    /// It is never inlined, to keep the frame of `Evaluation::node` small.
    #[inline(never)]
    pub(in crate::expr) fn eval(&self, cx: &EvalContext<'_>, outer: &[Datum]) -> Result<Datum> {
        let values = |max| self.query.rows(cx, outer, max).map(|rows| rows.concat());
        match &self.kind {
            Kind::Exists => Ok(Datum::Bool(!self.query.rows(cx, outer, 1)?.is_empty())),
            Kind::Scalar => scalar_result(values(2)?),
            Kind::Array(ty) => {
                let (values, catalog) = (values(usize::MAX)?, cx.call.catalog);
                if !values.is_empty() && self.query.types() == [*ty] {
                    return nest(&values);
                }
                let element = Registry::get()
                    .type_by_oid(*ty)
                    .map(|row| row.elem)
                    .or_else(|| catalog.user_array_element(*ty));
                let element =
                    element.ok_or_else(|| SqlError::internal("an array without an element type"))?;
                Ok(Datum::array(catalog.value_element(element), values))
            }
            Kind::Quantified { all, negated, left, comparison } => {
                let (left, mut result) = (left.eval(cx, outer)?, Some(*all));
                self.query.run(cx, outer, &mut |right| {
                    match comparison.eval(cx, &[&left[..], &right[..]].concat())? {
                        Datum::Bool(holds) if holds == *all => {}
                        Datum::Bool(holds) => result = Some(holds),
                        _ => result = None,
                    }
                    Ok(result != Some(!*all))
                })?;
                Ok(result.map_or(Datum::Null, |holds| Datum::Bool(holds != *negated)))
            }
        }
    }
}
