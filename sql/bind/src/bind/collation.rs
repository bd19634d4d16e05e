//! Collation derivation, as in PostgreSQL 15 (chapter 24.2). `locale` applies the derived collation to comparisons.

use super::coerce::place;
use super::names::Names;
use super::{BindContext, Binder};
use sql_catalog::catalog::CatalogSnapshot;
use sql_catalog::ir::{Expr, ExprKind, Offset};
use sql_types::types::{Datum, TypeRef};
use sql_types::{Oid, Result, SqlError, SqlState};
use sqlparser::ast::{self, ObjectName};

/// Where the collation of a value comes from.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Derived {
    /// The value is not a text, or comes from several collations.
    Nowhere,
    Implicit(Oid),
    /// Two columns of different collations; holds the position of the second.
    Torn(Oid, Oid, Offset),
    Explicit(Oid),
    /// Two COLLATE clauses.
    Clash(Oid, Oid, Offset),
}

impl Derived {
    pub(super) fn of(expr: &Expr) -> Derived {
        let own = expr.ty.collation;
        let below = match &expr.kind {
            _ if own == Oid::NONE => return Derived::Nowhere,
            ExprKind::Collate { .. } => return Derived::Explicit(own),
            // A row, too, whose collation stands for those of its fields.
            ExprKind::Const(_)
            | ExprKind::Column(_)
            | ExprKind::Row(_)
            | ExprKind::Subquery(_)
            | ExprKind::Call { function: Oid::SQL_JSON | Oid::SQL_JSON_STABLE, .. }
            | ExprKind::Field { .. } => {
                return Derived::Implicit(own);
            }
            ExprKind::Case { arms, otherwise, .. } => {
                Derived::common(arms.iter().map(|(_, result)| result).chain(otherwise.as_deref()))
            }
            // The collation of a domain, or of a call.
            ExprKind::Cast { arg, .. }
                if own != Oid::DEFAULT_COLLATION && !matches!(expr.ty.oid, Oid::NAME | Oid::NAME_ARRAY) =>
            {
                match Derived::of(arg) {
                    explicit @ (Derived::Explicit(_) | Derived::Clash(..)) => explicit,
                    _ => Derived::Implicit(own),
                }
            }
            ExprKind::Subscript { arg, .. } => Derived::of(arg),
            ExprKind::Aggregate(call) => Derived::common(call.direct.iter().chain(&call.args)),
            ExprKind::Window(call) => Derived::common(&call.args),
            _ => {
                let mut all = Derived::Nowhere;
                expr.for_each_child(&mut |child| all = all.and(child));
                all
            }
        };
        if below == Derived::Nowhere { Derived::Implicit(own) } else { below }
    }

    pub(super) fn common<'e>(values: impl IntoIterator<Item = &'e Expr>) -> Derived {
        values.into_iter().fold(Derived::Nowhere, Derived::and)
    }

    /// Merges in the collation of one more value. Explicit collations override implicit ones, and both override the default.
    fn and(self, value: &Expr) -> Derived {
        use Derived::{Clash, Explicit, Implicit, Nowhere, Torn};
        let at = value.at;
        match (self, Derived::of(value)) {
            (Clash(..), _) => self,
            (_, other @ Clash(..)) => other,
            (Explicit(a), Explicit(b)) if a != b => Clash(a, b, at),
            (Explicit(_), _) | (_, Nowhere) => self,
            (_, other @ Explicit(_)) | (Nowhere, other) => other,
            (Torn(..), _) => self,
            (_, other @ Torn(..)) => other,
            (Implicit(a), Implicit(b)) if a == b || b == Oid::DEFAULT_COLLATION => self,
            (Implicit(Oid::DEFAULT_COLLATION), other) => other,
            (Implicit(a), Implicit(b)) => Torn(a, b, at),
        }
    }

    /// The collation of a new column; `Oid::NONE` when there are several.
    pub(super) fn settled(self) -> Oid {
        match self {
            Derived::Implicit(collation) | Derived::Explicit(collation) => collation,
            Derived::Nowhere | Derived::Torn(..) | Derived::Clash(..) => Oid::NONE,
        }
    }

    /// 42P21 where the text of the statement names two collations.
    pub(super) fn reject_clash(self, catalog: &CatalogSnapshot) -> Result<Derived> {
        match self {
            Derived::Clash(a, b, at) => Err(mismatch(catalog, "explicit", a, b, at)),
            other => Ok(other),
        }
    }

    /// 42P21 where values of two collations are to be sorted.
    pub(super) fn reject_torn(self, catalog: &CatalogSnapshot) -> Result<Derived> {
        match self.reject_clash(catalog)? {
            Derived::Torn(a, b, at) => Err(mismatch(catalog, "implicit", a, b, at).with_hint(
                "You can choose the collation by applying the COLLATE clause to one or both expressions.",
            )),
            other => Ok(other),
        }
    }
}

fn mismatch(catalog: &CatalogSnapshot, kind: &str, a: Oid, b: Oid, at: Offset) -> SqlError {
    let [a, b] = [a, b].map(|oid| catalog.collation_name(oid).map_or("", |(_, name)| name));
    let message = format!("collation mismatch between {kind} collations \"{a}\" and \"{b}\"");
    place(SqlError::new(SqlState::COLLATION_MISMATCH, message), at)
}

/// A value's type with the collation that it comes with.
pub fn output_type(value: &Expr) -> TypeRef {
    match value.ty.collation {
        Oid::NONE => value.ty,
        _ => TypeRef { collation: Derived::of(value).settled(), ..value.ty },
    }
}

pub fn no_collation(name: &str) -> SqlError {
    SqlError::new(
        SqlState::UNDEFINED_OBJECT,
        format!("collation \"{name}\" for encoding \"UTF8\" does not exist"),
    )
}

/// Whether COLLATE takes values of a type.
pub(super) fn is_collatable(ty: TypeRef) -> bool {
    ty.collation != Oid::NONE && ty.oid != Oid::RECORD
}

/// A type under another collation: 42804 when the type is not collatable.
pub fn collated(cx: &mut BindContext<'_>, ty: TypeRef, collation: &ObjectName) -> Result<TypeRef> {
    Binder::new(cx.catalog, cx.search_path, cx.session, cx.params, "").collated(ty, collation)
}

impl Binder<'_> {
    fn collated(&self, ty: TypeRef, name: &ObjectName) -> Result<TypeRef> {
        if !is_collatable(self.base_type(ty)) {
            let message = format!("collations are not supported by type {}", self.type_label(ty.oid));
            return Err(SqlError::new(SqlState::DATATYPE_MISMATCH, message));
        }
        let collation = self.collation_named(name)?;
        Ok(TypeRef { collation, ..ty })
    }

    /// Fails with 42704 if there is no such collation. A view records user-defined collations with its types.
    fn collation_named(&self, name: &ObjectName) -> Result<Oid> {
        let parts: Vec<&str> =
            name.0.iter().filter_map(|part| part.as_ident()).map(|i| i.value.as_str()).collect();
        if let [schema, _] = parts[..]
            && self.is_new()
        {
            self.require_usage(schema)?;
        }
        let noted = format!("COLLATE {name}");
        let found = self.stored_type(&noted).or_else(|| match parts[..] {
            [name] if self.is_new() => self.catalog.collation_along(self.search_path, name),
            [name] => self.catalog.collation_along(
                &Vec::from_iter([Oid::PG_CATALOG].into_iter().chain(self.home_path())),
                name,
            ),
            ["pg_catalog", name] => self.catalog.collation_in(Oid::PG_CATALOG, name),
            [schema, name] => self.catalog.collation_in(self.schema_named(schema)?, name),
            _ => None,
        });
        // A definition may have been written under another search path, or before its schema was renamed.
        let found = found.or_else(|| self.catalog.only_collation(parts.last().filter(|_| !self.is_new())?));
        let found = found.ok_or_else(|| no_collation(&parts.join(".")))?;
        // A user's collation would hide a built-in one that came after PostgreSQL 15.
        if found >= Oid::FIRST_USER || found.is_newer_collation() {
            self.note_type(&noted, found);
        }
        Ok(found)
    }

    /// `value COLLATE name`.
    pub(super) fn collate(&mut self, inner: &ast::Expr, collation: &ObjectName) -> Result<Expr> {
        let arg = self.expr(inner)?;
        let arg = self.unknown_to_text(arg);
        let behind = super::span::end_of_expr(inner);
        let word = |end: usize| {
            let mut words = self.text.as_bytes().get(end..)?.windows("collate".len());
            words.position(|word| word.eq_ignore_ascii_case(b"collate")).map(|i| end + i)
        };
        let at = behind.and_then(word).or(arg.at);
        let ty = self.collated(arg.ty, collation).map_err(|e| place(e, at))?;
        Ok(Expr::new(ExprKind::Collate { arg: Box::new(arg) }, ty).with_at(at))
    }

    /// `COLLATION FOR (value)`.
    pub(super) fn collation_for(&mut self, mut values: Vec<Expr>, at: Offset) -> Result<Expr> {
        let value = values.pop().map(|value| self.unknown_to_text(value));
        let value = value.ok_or_else(|| SqlError::internal("no value to derive the collation from"))?;
        if !is_collatable(value.ty) {
            let message = format!("collations are not supported by type {}", self.type_label(value.ty.oid));
            return Err(place(SqlError::new(SqlState::DATATYPE_MISMATCH, message), at));
        }
        let names = Names { catalog: self.catalog, session: self.session };
        let found = names.collation_shown(Derived::of(&value).reject_clash(self.catalog)?.settled());
        Ok(match found {
            Some(name) => self.text_constant(&name, at),
            None => Expr::constant(Datum::Null, self.ty(Oid::TEXT)).with_at(at),
        })
    }

    /// The one collation of a column that several queries or rows make. Without `may_differ` 42P21 for two.
    pub(super) fn common_collation(&self, values: &[Expr], ty: TypeRef, may_differ: bool) -> Result<TypeRef> {
        if ty.collation == Oid::NONE {
            return Ok(ty);
        }
        let derived = Derived::common(values).reject_clash(self.catalog)?;
        let derived = if may_differ { derived } else { derived.reject_torn(self.catalog)? };
        Ok(TypeRef { collation: derived.settled(), ..ty })
    }
}
