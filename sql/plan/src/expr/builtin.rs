//! Built-in functions of both kinds, `functions` and `system`, behind one way to call them.

use sql_functions::KernelContext;
use sql_functions::set::Rows;
use sql_system::system::{self, SystemContext};
use sql_types::types::Datum;
use sql_types::{Oid, Result};

use super::CallContext;

/// The code of a function that returns `T`: a value, or rows.
#[derive(Clone)]
pub(super) enum Builtin<T> {
    Kernel(fn(&KernelContext<'_>, &[Datum]) -> Result<T>),
    System(fn(&SystemContext<'_>, &[Datum]) -> Result<T>),
}

impl<T> Builtin<T> {
    #[inline]
    pub(super) fn call(&self, cx: &CallContext<'_>, kernel: KernelContext<'_>, args: &[Datum]) -> Result<T> {
        match self {
            Builtin::Kernel(run) => run(&kernel, args),
            Builtin::System(run) => {
                run(&SystemContext { kernel, session: cx.session, catalog: cx.catalog }, args)
            }
        }
    }
}

impl<T> std::fmt::Debug for Builtin<T> {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("Builtin")
    }
}

pub(super) fn scalar(function: Oid) -> Option<Builtin<Datum>> {
    sql_functions::scalar(function)
        .map(Builtin::Kernel)
        .or_else(|| system::scalar(function).map(Builtin::System))
}

pub(super) fn set_returning(function: Oid) -> Option<Builtin<Rows>> {
    let kernel = sql_functions::set_returning(function).map(Builtin::Kernel);
    kernel.or_else(|| system::set_returning(function).map(Builtin::System))
}

/// Whether expressions can call a function of the registry.
pub fn is_built(function: Oid) -> bool {
    scalar(function).is_some() || set_returning(function).is_some()
}
