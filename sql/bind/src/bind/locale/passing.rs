//! How a collation other than the default reaches a function that needs it at run time: a user's body, or a regular expression.
//!
//! The binder relabels each collatable argument with the collation of the call. Planning may replace what is below the
//! label, but keeps its type; the compiler of expressions reads the collation there.

use sql_catalog::ir::{CastKind, Expr, ExprKind};
use sql_types::Oid;
use sql_types::types::{Datum, TypeRef};

use super::has_own_locale;
use crate::bind::collation::{Derived, is_collatable};
use crate::bind::{Binder, ParamTypes};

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

    /// Gives the result of an inlined body the collation of the call: that of its arguments, or else of its declared type.
    pub(in crate::bind) fn with_call_collation(&self, result: Expr, args: &[Expr], returns: TypeRef) -> Expr {
        if !is_collatable(result.ty) {
            return result;
        }
        let call = Derived::common(args.iter().filter(|arg| is_collatable(arg.ty)));
        let collation = match call.settled() {
            Oid::NONE => self.under_collation(self.ty(returns.oid), returns.collation).collation,
            collation => collation,
        };
        let is_usual = |collation: Oid| self.catalog.other_collation(collation).is_none();
        match (call, Derived::of(&result)) {
            (Derived::Explicit(_), _) => {
                let (ty, at) = (TypeRef { collation, ..result.ty }, result.at);
                Expr::new(ExprKind::Collate { arg: Box::new(result) }, ty).with_at(at)
            }
            (_, Derived::Implicit(own)) if is_usual(own) && is_usual(collation) => result,
            (_, Derived::Implicit(_)) if !is_usual(collation) => labeled(result, collation),
            // No collation is derived through a label that has none.
            _ => labeled(labeled(result, Oid::NONE), collation),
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
