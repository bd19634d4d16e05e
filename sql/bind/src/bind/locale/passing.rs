//! How a collation other than the default reaches a function that needs it at run time: a user's body, or a regular expression.
//!
//! The binder relabels each collatable argument with the collation of the call. Planning may replace what is below the
//! label, but keeps its type; the compiler of expressions reads the collation there.

use super::has_own_locale;
use crate::Oid;
use crate::bind::collation::{Derived, is_collatable};
use crate::bind::{Binder, ParamTypes};
use crate::ir::{CastKind, Expr, ExprKind};
use crate::types::{Datum, TypeRef};

impl ParamTypes {
    pub fn with_collations(self, collations: Vec<Oid>) -> ParamTypes {
        ParamTypes { collations, ..self }
    }
}

impl Binder<'_> {
    /// The type of parameter `n`, with the collation of its variable.
    pub(in crate::bind) fn param_type(&self, n: u16, oid: Oid) -> TypeRef {
        let ty = self.base_type(self.ty(oid));
        self.params
            .collations
            .get(usize::from(n) - 1)
            .map_or(ty, |collation| self.under_collation(ty, *collation))
    }

    /// Labels the arguments of a call, if one of them has a collation that differs from the default.
    pub(in crate::bind) fn pass_collation(&self, args: &mut [Expr]) {
        let collation = match Derived::common(args.iter().filter(|arg| is_collatable(arg.ty))).settled() {
            // A conflict is no error: the function may compare nothing.
            Oid::NONE => Oid::DEFAULT_COLLATION,
            collation => collation,
        };
        let mut all = call_collation(&*args).into_iter().chain([collation]);
        if self.as_written || all.all(|it| self.catalog.other_collation(it).is_none()) {
            return;
        }
        for arg in args.iter_mut().filter(|arg| is_collatable(arg.ty)) {
            let placeholder = Expr::constant(Datum::Null, arg.ty);
            *arg = labeled(std::mem::replace(arg, placeholder), collation);
        }
    }

    /// A collatable type under a collation that differs from the default; in any other case the type as it is.
    pub(in crate::bind) fn under_collation(&self, ty: TypeRef, collation: Oid) -> TypeRef {
        let collation = self.catalog.other_collation(collation).filter(|_| is_collatable(ty));
        collation.map_or(ty, |collation| TypeRef { collation, ..ty })
    }

    /// The result of an inlined body has the collation of the call.
    pub(in crate::bind) fn with_call_collation(&self, result: Expr, args: &[Expr]) -> Expr {
        match call_collation(args).and_then(|it| self.catalog.other_collation(it)) {
            Some(collation) if is_collatable(result.ty) => labeled(result, collation),
            _ => result,
        }
    }
}

fn labeled(value: Expr, collation: Oid) -> Expr {
    let (ty, at) = (TypeRef { collation, ..value.ty }, value.at);
    Expr::new(ExprKind::Cast { kind: CastKind::Relabel, arg: Box::new(value), explicit: false }, ty)
        .with_at(at)
}

/// The collation of a call with labeled arguments, unless it is the default one.
pub fn call_collation<'e>(args: impl IntoIterator<Item = &'e Expr>) -> Option<Oid> {
    let collations = args.into_iter().filter(|arg| is_collatable(arg.ty)).map(|arg| arg.ty.collation);
    collations.filter(|it| *it != Oid::DEFAULT_COLLATION).min_by_key(|it| !has_own_locale(*it))
}

/// What the body of a user's function is compiled for: the type of each argument, then the call's collation
/// unless that is the default one.
pub fn call_types(args: &[Expr]) -> Vec<Oid> {
    args.iter().map(|arg| arg.ty.oid).chain(call_collation(args)).collect()
}
