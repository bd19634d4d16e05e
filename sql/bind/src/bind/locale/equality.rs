//! Equality that is not that of bytes: under a nondeterministic collation, and of `citext` where the database has letters beyond
//! ASCII. Such values are called inexact here.
//!
//! Their collation keys are equal exactly if they are. So the binder puts the keys in their place wherever values are compared,
//! and the executors go on comparing bytes. Indexes store the same keys (`table::collated`).
//!
//! The executors group `citext` and make it distinct by themselves (`plan::order::group_key`). They do not know a value's collation,
//! so under a nondeterministic one the binder groups by keys too, and refuses the forms that it cannot rewrite.

use super::constant;
use crate::bind::coerce::place;
use crate::bind::collation::Derived;
use crate::bind::group::split::{over_subquery, split};
use crate::bind::stored::Naming;
use crate::bind::walk::same;
use crate::bind::{Binder, may_change};
use sql_catalog::ir::{Aggregate, Distinct, Expr, ExprKind, FromKind, Query, SetOpKind};
use sql_functions::regexp::takes_pattern;
use sql_types::registry::{ProcRow, Registry};
use sql_types::types::TypeRef;
use sql_types::{Oid, Result, SqlError, SqlState};
use std::mem::take;
use std::slice::from_ref;

/// `collated_eq(a, b)`, under the collation of its arguments.
const COLLATED_EQ: Oid = Oid(15_130);
/// `collation_keys(array, collation)`: the array of the elements' keys.
const COLLATION_KEYS: Oid = Oid(15_131);
/// `collation_key_with_text(value, collation)`: the key of an inexact text, from which the text can be recovered.
const COLLATION_KEY_WITH_TEXT: Oid = Oid(15_132);
/// `collated_like(value, pattern, collation)` and its negation. No index serves them.
const COLLATED_LIKE: Oid = Oid(15_133);
const COLLATED_NOT_LIKE: Oid = Oid(15_134);

impl Binder<'_> {
    /// Whether values that are compared with each other can be equal with different bytes.
    pub(in crate::bind) fn are_inexact(&self, values: &[Expr]) -> bool {
        self.any_text(values, &|ty| self.catalog.inexact_collation(ty).is_some())
    }

    /// Whether values that are compared with each other have a nondeterministic collation, or a field with one.
    pub(super) fn are_nondeterministic(&self, values: &[Expr]) -> bool {
        self.any_text(values, &|ty| self.catalog.is_nondeterministic(ty.collation))
    }

    /// Whether the type of one of the values or of their fields passes a test that only inexact types pass.
    fn any_text(&self, values: &[Expr], test: &dyn Fn(TypeRef) -> bool) -> bool {
        if self.as_written || !self.catalog.may_have_inexact_equality() {
            return false;
        }
        let collation = Derived::common(values).settled();
        values.iter().any(|value| match self.fields_of(value).filter(|_| self.is_row(value)) {
            Some(fields) => fields.iter().any(|(_, field)| self.any_text(from_ref(field), test)),
            None => self.any_type(TypeRef { collation, ..value.ty }, test),
        })
    }

    fn any_type(&self, ty: TypeRef, test: &dyn Fn(TypeRef) -> bool) -> bool {
        let (ty, fields) = (self.catalog.with_element_collation(ty), self.catalog.field_types(ty.oid));
        test(ty) || fields.into_iter().flatten().any(|field| self.any_type(field, test))
    }

    /// What is compared in place of a value.
    fn equality_key(&self, value: &Expr) -> Result<Expr> {
        if self.are_inexact(from_ref(value)) { self.sorted(value.clone()) } else { Ok(value.clone()) }
    }

    /// Fails with 0A000 if an operation would compare the bytes of a value that has a nondeterministic collation.
    pub(in crate::bind) fn reject_nondeterministic<'e>(
        &self,
        what: &str,
        values: impl IntoIterator<Item = &'e Expr>,
    ) -> Result<()> {
        match values.into_iter().find(|value| self.are_nondeterministic(from_ref(value))) {
            Some(value) => Err(place(not_built(what), value.at)),
            None => Ok(()),
        }
    }

    /// Whether LIKE and the searches for substrings take a nondeterministic collation. A stored definition works under every version.
    fn may_search(&self) -> bool {
        self.session.behavior().searches_nondeterministically || !matches!(self.names, Naming::Current)
    }

    /// The function that replaces that of LIKE or NOT LIKE under a nondeterministic collation, and this collation.
    pub(super) fn inexact_like(&self, function: Oid, args: &[Expr]) -> Option<(Oid, Oid)> {
        let function = match function.0 {
            850 | 858 | 1631 => COLLATED_LIKE, // text, name, char(n)
            851 | 859 | 1632 => COLLATED_NOT_LIKE,
            _ => return None,
        };
        (self.are_nondeterministic(args) && self.may_search())
            .then(|| (function, Derived::common(args).settled()))
    }

    /// 0A000 for a function or operator that looks at parts of texts, or that compares their bytes.
    pub(super) fn check_function(&self, row: &ProcRow, args: &[Expr]) -> Result<()> {
        if !self.are_nondeterministic(args) {
            return Ok(());
        }
        let name = row.name;
        let what = match name {
            _ if name.ends_with("iclike") || name.ends_with("icnlike") => "ILIKE",
            _ if self.inexact_like(row.oid, args).is_some() => return Err(not_built("this form of LIKE")),
            _ if name.ends_with("like") => "LIKE",
            _ if is_substring_search(row) && row.args.first() == Some(&Oid::TEXT) && self.may_search() => {
                return Ok(());
            }
            _ if is_substring_search(row) || name == "starts_with" => "substring searches",
            _ if takes_pattern(row) => "regular expressions",
            "texteq" | "textne" | "citext_eq" | "citext_ne" | "citext_cmp" | "citext_hash" | "hashtext" => {
                return self.reject_nondeterministic(&format!("{name}()"), args);
            }
            _ => return Ok(()),
        };
        let collation = self.catalog.collation(Derived::common(args).settled());
        if collation.is_none_or(|it| it.deterministic) {
            return Ok(());
        }
        let message = format!("nondeterministic collations are not supported for {what}");
        Err(SqlError::new(SqlState::FEATURE_NOT_SUPPORTED, message))
    }

    /// The keys of the elements of an array of texts or rows.
    pub(super) fn element_keys(&self, array: Expr, collation: Oid) -> Result<Expr> {
        if !self.has_collation_key(array.ty) {
            return self.keys_of_rows(array);
        }
        Ok(key_call(COLLATION_KEYS, array, collation, Oid::BYTEA_ARRAY))
    }

    /// The function that compares two inexact values as they are, for NULLIF.
    pub(in crate::bind) fn inexact_equality(&self, operands: &mut [Expr]) -> Result<Oid> {
        if !operands.iter().all(|value| self.has_collation_key(value.ty)) {
            self.reject_nondeterministic("NULLIF", &*operands)?;
        }
        operands.iter_mut().for_each(|value| value.ty = self.catalog.with_element_collation(value.ty));
        self.pass_collation(operands);
        Ok(COLLATED_EQ)
    }

    /// The arguments of an aggregate with DISTINCT.
    pub(in crate::bind) fn distinct_arguments(&self, aggregate: &str, args: Vec<Expr>) -> Result<Vec<Expr>> {
        if aggregate == "count" && args.iter().any(|arg| self.are_nondeterministic(from_ref(arg))) {
            return args.iter().map(|arg| self.equality_key(arg)).collect();
        }
        self.reject_nondeterministic(&format!("{aggregate}(DISTINCT …)"), &args).map(|()| args)
    }

    /// Puts keys in place of the inexact values that a finished query groups, partitions or makes distinct.
    pub(in crate::bind) fn group_by_keys(&mut self) -> Result<()> {
        if self.as_written || !self.catalog.may_have_inexact_equality() {
            return Ok(());
        }
        let mut query = take(&mut self.level().query);
        let outcome = self.use_keys(&mut query);
        self.level().query = query;
        outcome
    }

    fn use_keys(&self, query: &mut Query) -> Result<()> {
        let needs_key = |value: &Expr| self.are_nondeterministic(from_ref(value));
        let compares_rows = matches!(query.distinct, Distinct::All)
            || query.set_op.as_ref().is_some_and(|it| !it.all || it.kind != SetOpKind::Union);
        if compares_rows && query.targets.iter().any(|target| needs_key(&target.expr)) {
            self.distinct_on_targets(query)?;
        }
        let distinct_on = if let Distinct::On(keys) = &mut query.distinct { &mut keys[..] } else { &mut [] };
        for key in distinct_on.iter_mut().chain(query.windows.iter_mut().flat_map(|it| &mut it.partition_by))
        {
            *key = self.equality_key(key)?;
        }
        if !query.group_by.iter().any(needs_key) {
            return Ok(());
        }
        if query.grouping_sets.is_some() {
            self.reject_nondeterministic("grouping sets", &query.group_by)?;
        }
        // Behind the split, only the select list of the subquery has the grouped values.
        split(query)?;
        match query.ranges.first_mut().map(|range| &mut range.kind) {
            Some(FromKind::Subquery { query, .. }) => self.group_inner(query),
            _ => Err(SqlError::internal("a split query without its subquery")),
        }
    }

    /// Turns DISTINCT and UNION into DISTINCT ON the select list.
    fn distinct_on_targets(&self, query: &mut Query) -> Result<()> {
        let targets: Vec<Expr> = query.targets.iter().map(|target| target.expr.clone()).collect();
        if targets.iter().any(may_change) {
            self.reject_nondeterministic("DISTINCT with a volatile function", &targets)?;
        }
        if let Some(mut set_op) = query.set_op.take() {
            if set_op.kind != SetOpKind::Union {
                self.reject_nondeterministic("INTERSECT or EXCEPT", &targets)?;
            }
            set_op.all = true;
            let inner = Query { set_op: Some(set_op), targets: query.targets.clone(), ..Query::default() };
            over_subquery(query, inner, "*SELECT*")?;
        }
        query.distinct = Distinct::On(targets);
        Ok(())
    }

    /// A group shows the first of its values in byte order.
    fn group_inner(&self, query: &mut Query) -> Result<()> {
        for value in query.group_by.iter_mut().filter(|value| self.are_nondeterministic(from_ref(value))) {
            for target in query.targets.iter_mut().filter(|target| same(&target.expr, value)) {
                target.expr = self.least(value)?;
            }
            *value = self.equality_key(value)?;
        }
        Ok(())
    }

    fn least(&self, value: &Expr) -> Result<Expr> {
        let declared = match value.ty.oid {
            Oid::VARCHAR | Oid::NAME => Oid::TEXT,
            ty if self.element_of(ty).is_some() => Oid::ANYARRAY,
            ty => ty,
        };
        let registry = Registry::get();
        let mut all = registry.procs_named("min").iter().chain(registry.extension_procs_named("min"));
        let row = all.find(|row| *row.args == [declared]);
        let row = row.ok_or_else(|| not_built("GROUP BY of rows"))?;
        let (args, order_by, direct) = (vec![value.clone()], vec![], vec![]);
        let call = Aggregate {
            function: row.oid,
            args,
            distinct: false,
            order_by,
            filter: None,
            star: false,
            direct,
        };
        Ok(Expr::new(ExprKind::Aggregate(Box::new(call)), value.ty).with_at(value.at))
    }
}

pub(super) fn is_substring_search(row: &ProcRow) -> bool {
    matches!(
        row.name,
        "strpos" | "position" | "replace" | "split_part" | "string_to_array" | "string_to_table"
    )
}

fn not_built(what: &str) -> SqlError {
    SqlError::not_built(format!("{what} with a nondeterministic collation"))
}

pub(super) fn key_with_text(value: Expr, collation: Oid) -> Expr {
    key_call(COLLATION_KEY_WITH_TEXT, value, collation, Oid::BYTEA)
}

fn key_call(function: Oid, value: Expr, collation: Oid, returns: Oid) -> Expr {
    let at = value.at;
    let kind = ExprKind::Call { function, operator: Oid::NONE, args: vec![value, constant(collation)] };
    Expr::new(kind, TypeRef::of(returns)).with_at(at)
}
