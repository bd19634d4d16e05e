//! Aggregates. Each group has a state that accumulates rows and is finalized to a value.
//!
//! - `sum`: sum, avg. `spread`: variance, stddev. `float`: all of these, min and max over floats. `regression`: corr,
//!   covar, regr_….
//! - `extreme`: min, max. `fold`: one value is kept (bool_and, bit_or). `list`: every row is (array_agg, string_agg).
//! - `vector`: sum, avg of vectors.
//! - `ordered`: percentile_cont, percentile_disc, mode.
//! - `transition`: their steps as ordinary functions.

mod extreme;
mod float;
mod fold;
mod list;
mod ordered;
mod regression;
mod spread;
mod sum;
pub(crate) mod transition;
mod vector;

use super::KernelContext;
use crate::json::JsonAgg;
use extreme::{Extreme, MovingExtreme};
use float::FloatState;
pub use float::{FloatWork, Moments};
use fold::{BoolCounts, fold, fold_bits};
use half::f16;
pub use list::nest;
use list::{ListResult, StringAgg, list};
pub use ordered::{Hypothetical, hypothetical};
use rustc_hash::FxHashMap;
use spread::NumericSpread;
pub use spread::Spread;
use sql_types::memory::bytes_of;
use sql_types::registry::Registry;
use sql_types::types::sql_json::{Keys, Nulls};
use sql_types::types::{Datum, Interval};
use sql_types::{Oid, Result};
use std::sync::{Arc, OnceLock};
use sum::{IntegerResult, IntervalSum, NumericSum, integer_sum};
use vector::VectorSum;

/// One aggregate function.
pub trait AggregateKernel: Send + Sync {
    /// The state of an empty group.
    fn start(&self) -> Box<dyn AggregateState>;
    /// The same for a window frame whose start moves. This state may take more memory, so that it can `retract` every row.
    fn start_moving(&self) -> Box<dyn AggregateState> {
        self.start()
    }
}

/// What one group has collected.
pub trait AggregateState: Send {
    /// Takes one row's arguments, nulls included. `count(*)` gets no arguments.
    fn accumulate(&mut self, cx: &KernelContext<'_>, args: &[Datum]) -> Result<()>;
    /// Takes back the oldest row, which has left a window frame. After `false` the state is unusable, and has to be rebuilt.
    fn retract(&mut self, _cx: &KernelContext<'_>, _args: &[Datum]) -> Result<bool> {
        Ok(false)
    }
    /// The group's value; the state stays usable (window frames grow).
    fn finish(&self, cx: &KernelContext<'_>) -> Result<Datum>;
    /// Bytes held beyond the state itself.
    fn bytes(&self) -> usize {
        0
    }
}

/// The one value that a state retains.
struct Kept {
    value: Datum,
    /// The most that it has held beyond itself. Callers add up how `AggregateState::bytes` grows, so that must not go up and down.
    peak_bytes: usize,
}

impl Kept {
    const NONE: Kept = Kept { value: Datum::Null, peak_bytes: 0 };

    fn set(&mut self, value: Datum) {
        self.peak_bytes = self.peak_bytes.max(bytes_of(&value) - size_of::<Datum>());
        self.value = value;
    }
}

struct Start<S>(fn() -> S);

impl<S: AggregateState + 'static> AggregateKernel for Start<S> {
    fn start(&self) -> Box<dyn AggregateState> {
        Box::new((self.0)())
    }
}

/// `count(*)` and `count(x)`.
#[derive(Default)]
struct Count(i64);

impl AggregateState for Count {
    fn retract(&mut self, _: &KernelContext<'_>, args: &[Datum]) -> Result<bool> {
        self.0 -= i64::from(!args.iter().any(Datum::is_null));
        Ok(true)
    }

    fn accumulate(&mut self, _: &KernelContext<'_>, args: &[Datum]) -> Result<()> {
        if !args.iter().any(Datum::is_null) {
            self.0 += 1;
        }
        Ok(())
    }

    fn finish(&self, _: &KernelContext<'_>) -> Result<Datum> {
        Ok(Datum::Int8(self.0))
    }
}

type Kernels = FxHashMap<Oid, Box<dyn AggregateKernel>>;

fn add<S: AggregateState + 'static>(kernels: &mut Kernels, oid: u32, start: fn() -> S) {
    kernels.insert(Oid(oid), Box::new(Start(start)));
}

struct StartExtreme {
    ty: Oid,
    greatest: bool,
}

impl AggregateKernel for StartExtreme {
    fn start(&self) -> Box<dyn AggregateState> {
        Box::new(Extreme { ty: self.ty, greatest: self.greatest, kept: Kept::NONE })
    }

    fn start_moving(&self) -> Box<dyn AggregateState> {
        Box::new(MovingExtreme::new(self.ty, self.greatest))
    }
}

struct StartSpread(Spread);

impl AggregateKernel for StartSpread {
    fn start(&self) -> Box<dyn AggregateState> {
        Box::new(NumericSpread::new(self.0))
    }
}

/// The work, and the type of its argument.
struct StartFloat(FloatWork, Oid);

impl AggregateKernel for StartFloat {
    fn start(&self) -> Box<dyn AggregateState> {
        Box::new(FloatState::new(self.0))
    }

    fn start_moving(&self) -> Box<dyn AggregateState> {
        match self.0 {
            FloatWork::Least | FloatWork::Greatest => {
                Box::new(MovingExtreme::new(self.1, self.0 == FloatWork::Greatest))
            }
            _ => self.start(),
        }
    }
}

fn build() -> Kernels {
    let mut kernels = Kernels::default();
    let k = &mut kernels;
    add(k, 2147, Count::default);
    add(k, 2803, Count::default);
    for oid in [2108, 2109] {
        add(k, oid, || integer_sum(IntegerResult::Int8));
    }
    add(k, 2107, || integer_sum(IntegerResult::Numeric));
    for oid in [2100, 2101, 2102] {
        add(k, oid, || integer_sum(IntegerResult::Average));
    }
    add(k, 2114, || NumericSum::new(false));
    add(k, 2103, || NumericSum::new(true));
    add(k, 2113, || IntervalSum { average: false, count: 0, sum: Interval::default() });
    add(k, 2106, || IntervalSum { average: true, count: 0, sum: Interval::default() });
    // bool_and, every, bool_or
    add(k, 2517, BoolCounts::all);
    add(k, 2519, BoolCounts::all);
    add(k, 2518, BoolCounts::any);
    add(k, 2112, || integer_sum(IntegerResult::Money));
    add(k, 3538, StringAgg::default);
    add(k, 3545, StringAgg::default);
    add(k, 4053, || list(ListResult::Nested));
    for oid in [4301, 6227] {
        add(k, oid, || list(ListResult::Multirange));
    }
    for oid in [4389, 4450] {
        k.insert(Oid(oid), Box::new(StartFold(super::range::intersection)));
    }
    k.extend(regression::kernels().chain(ordered::kernels()).map(|(oid, kernel)| (Oid(oid), kernel)));
    add(k, 2335, || list(ListResult::Array));
    add(k, 2901, || list(ListResult::Xml));
    add(k, 3175, || JsonAgg::new(false));
    add(k, 3267, || JsonAgg::new(true));
    add(k, 3197, || list(ListResult::JsonObject));
    add(k, 3270, || list(ListResult::JsonbObject));
    // The `_strict` and `_unique` variants, of json and of jsonb.
    for first in [15_643, 15_647] {
        add(k, first, || list(ListResult::StrictJson));
        add(k, first + 1, || list(ListResult::CheckedObject(Nulls::Absent, Keys::Any)));
        add(k, first + 2, || list(ListResult::CheckedObject(Nulls::Kept, Keys::Unique)));
        add(k, first + 3, || list(ListResult::CheckedObject(Nulls::Absent, Keys::Unique)));
    }
    add(k, 15_651, || list(ListResult::CheckedObject(Nulls::Kept, Keys::Any)));
    // `any_value` keeps the first value that is not null.
    k.insert(Oid(6291), Box::new(StartFold(|_, args| Ok(args[0].clone()))));
    // Those of the extension vector.
    add(k, 16067, || VectorSum::<f32>::new(true));
    add(k, 16068, || VectorSum::<f32>::new(false));
    add(k, 16106, || VectorSum::<f16>::new(true));
    add(k, 16107, || VectorSum::<f16>::new(false));
    by_name(k);
    kernels
}

/// The aggregates that one implementation serves for many argument types.
fn by_name(kernels: &mut Kernels) {
    let registry = Registry::get();
    for (name, greatest) in [("min", false), ("max", true), ("collated_min", false), ("collated_max", true)] {
        let named = registry
            .procs_named(name)
            .iter()
            .chain(registry.newer_procs_named(name))
            .chain(registry.extension_procs_named(name));
        for row in named {
            let ty = row.args[0];
            kernels.insert(row.oid, Box::new(StartExtreme { ty, greatest }));
        }
    }
    for row in registry.procs() {
        if let Some(work) = FloatWork::of(row.oid) {
            kernels.insert(row.oid, Box::new(StartFloat(work, row.args[0])));
        } else if let Some(spread) = Spread::named(row.name) {
            kernels.insert(row.oid, Box::new(StartSpread(spread)));
        }
    }
    for (name, op) in [
        ("bit_and", (|cx, args| fold_bits(cx, args, "bit_and", |a, b| a & b)) as super::ScalarFn),
        ("bit_or", |cx, args| fold_bits(cx, args, "bit_or", |a, b| a | b)),
        ("bit_xor", |cx, args| fold_bits(cx, args, "bitxor", |a, b| a ^ b)),
    ] {
        for row in registry.procs_named(name) {
            kernels.insert(row.oid, Box::new(StartFold(op)));
        }
    }
}

struct StartFold(super::ScalarFn);

impl AggregateKernel for StartFold {
    fn start(&self) -> Box<dyn AggregateState> {
        Box::new(fold(self.0))
    }
}

/// The aggregate's kernel; `None` when it is not implemented.
pub fn aggregate(function: Oid) -> Option<&'static Arc<dyn AggregateKernel>> {
    static KERNELS: OnceLock<FxHashMap<Oid, Arc<dyn AggregateKernel>>> = OnceLock::new();
    KERNELS
        .get_or_init(|| build().into_iter().map(|(oid, kernel)| (oid, kernel.into())).collect())
        .get(&function)
}

#[cfg(test)]
mod tests {
    use super::*;
    use sql_types::types::{TypeRef, builtin_type_named};

    /// One aggregate over values in text format.
    fn run(name: &str, ty: &str, values: &[&str]) -> String {
        let ty = builtin_type_named(ty).unwrap();
        let row = Registry::get().procs_named(name).iter().find(|p| p.args.first() == Some(&ty)).copied();
        let row = row.unwrap_or_else(|| Registry::get().procs_named(name)[0]);
        let kernel = aggregate(row.oid).unwrap_or_else(|| panic!("{name}({ty})"));

        let types = [ty, Oid::TEXT];
        let cx = crate::tests::context(&types, row.ret);
        let mut state = kernel.start();
        for value in values {
            let value = match *value {
                "NULL" => Datum::Null,
                text => cx.io().input(TypeRef::of(ty), text).unwrap(),
            };
            let args = if row.args.len() == 2 { vec![value, Datum::text(",")] } else { vec![value] };
            state.accumulate(&cx, &args).unwrap();
        }
        let ret = match row.ret {
            Oid::ANYARRAY => Registry::get().array_of(ty).unwrap(),
            Oid::ANYELEMENT => ty,
            ret => ret,
        };
        let value = state.finish(&cx).unwrap();
        cx.io().to_text(ret, &value).unwrap_or_else(|| "NULL".to_owned())
    }

    #[test]
    fn results_match_postgres() {
        for (name, ty, values, shown) in [
            ("sum", "int4", &["1", "2", "NULL", "4"][..], "7"),
            ("sum", "int8", &["9223372036854775807", "1"], "9223372036854775808"),
            ("avg", "int4", &["1", "2", "4"], "2.3333333333333333"),
            ("avg", "numeric", &["1.5", "2.25"], "1.8750000000000000"),
            ("sum", "numeric", &["1.50", "NaN"], "NaN"),
            ("sum", "float8", &["0.1", "0.2"], "0.30000000000000004"),
            ("avg", "float8", &["1", "2"], "1.5"),
            ("sum", "int4", &[], "NULL"),
            ("count", "any", &[], "0"),
            ("min", "text", &["b", "a", "NULL"], "a"),
            ("max", "numeric", &["1.0", "1.00", "-2"], "1.00"),
            ("max", "float8", &["1", "NaN", "2"], "NaN"),
            ("bool_and", "bool", &["t", "f"], "f"),
            ("bool_or", "bool", &["NULL", "f", "t"], "t"),
            ("string_agg", "text", &["a", "NULL", "b"], "a,b"),
            ("array_agg", "int4", &["1", "NULL", "3"], "{1,NULL,3}"),
            ("variance", "int4", &["1", "2", "4"], "2.3333333333333333"),
            ("stddev", "int4", &["1", "2", "4"], "1.5275252316519467"),
            ("stddev_pop", "numeric", &["1", "2", "4"], "1.2472191289246471"),
            ("var_pop", "int4", &["5"], "0"),
            ("variance", "float8", &["1", "2", "4"], "2.3333333333333335"),
            ("bit_or", "int4", &["1", "6"], "7"),
            ("sum", "interval", &["1 day", "02:00:00"], "1 day 02:00:00"),
            ("avg", "interval", &["1 day", "02:00:00"], "13:00:00"),
        ] {
            assert_eq!(run(name, ty, values), shown, "{name}({ty}) of {values:?}");
        }
    }
}
