//! The aggregates whose partial states are columns, in a form from which another node makes the same function.

use super::first::First;
use super::float::FloatAggregate;
use super::spread::ExactSpread;
use super::{exact_spread, first, float_aggregate, numeric_aggregate};
use datafusion::functions_aggregate::bit_and_or_xor::{bit_and_udaf, bit_or_udaf, bit_xor_udaf};
use datafusion::functions_aggregate::bool_and_or::{bool_and_udaf, bool_or_udaf};
use datafusion::functions_aggregate::count::count_udaf;
use datafusion::functions_aggregate::min_max::{max_udaf, min_udaf};
use datafusion::functions_aggregate::sum::sum_udaf;
use datafusion::logical_expr::AggregateUDF;
use serde::{Deserialize, Serialize};
use sql_functions::aggregate::Spread;
use sql_types::Oid;
use sql_types::types::TypeRef;
use std::sync::Arc;

const SPREADS: [&str; 4] = ["var_samp", "var_pop", "stddev_samp", "stddev_pop"];

#[derive(Serialize, Deserialize)]
pub(crate) enum Mergeable {
    /// DataFusion's or `numeric`'s, whose names say all.
    Named(String),
    First(Oid),
    Float {
        function: Oid,
        returns: Oid,
    },
    Spread(String),
}

impl Mergeable {
    pub(crate) fn of(function: &AggregateUDF) -> Option<Mergeable> {
        let own = function.inner();
        if let Some(first) = own.downcast_ref::<First>() {
            Some(Mergeable::First(first.ty))
        } else if let Some(float) = own.downcast_ref::<FloatAggregate>() {
            let returns = if float.single { Oid::FLOAT4 } else { Oid::FLOAT8 };
            Some(Mergeable::Float { function: float.function, returns })
        } else if let Some(exact) = own.downcast_ref::<ExactSpread>() {
            let name = SPREADS.into_iter().find(|name| Spread::named(name) == Some(exact.spread));
            name.map(|name| Mergeable::Spread(name.to_owned()))
        } else {
            let named = Mergeable::Named(function.name().to_owned());
            named.function().is_some_and(|found| *found == *function).then_some(named)
        }
    }

    pub(crate) fn function(&self) -> Option<Arc<AggregateUDF>> {
        let own = match self {
            Mergeable::First(ty) => Some(first(TypeRef::of(*ty))),
            Mergeable::Float { function, returns } => float_aggregate(*function, *returns),
            Mergeable::Spread(name) => Spread::named(name).map(exact_spread),
            Mergeable::Named(name) => match name.strip_prefix("numeric_") {
                Some(name) => numeric_aggregate(name),
                None => return built_in().into_iter().find(|function| function.name() == name),
            },
        };
        own.map(Arc::new)
    }
}

fn built_in() -> [Arc<AggregateUDF>; 9] {
    [
        count_udaf,
        sum_udaf,
        min_udaf,
        max_udaf,
        bool_and_udaf,
        bool_or_udaf,
        bit_and_udaf,
        bit_or_udaf,
        bit_xor_udaf,
    ]
    .map(|function: fn() -> _| function())
}
