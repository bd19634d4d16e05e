//! Domains in expressions. A bound value has the base type; where the domain matters, it is traced to the value's source.

use super::{is_any_family, is_polymorphic};
use crate::bind::collation::output_type;
use crate::bind::scope::Clause;
use crate::bind::{Binder, ParamTypes, json_operation, json_returning};
use sql_catalog::catalog::{Bindings, CatalogSnapshot, Descriptor};
use sql_catalog::ir::{
    CastKind, ColumnRef, CteBody, Expr, ExprKind, FromKind, Query, SubqueryKind, TableFunction,
};
use sql_types::Oid;
use sql_types::registry::Registry;
use sql_types::types::TypeRef;
use sql_types::types::sql_json::Operation;
use std::cell::RefCell;
use std::collections::BTreeMap;

/// The queries around an expression, innermost last.
struct DomainTrace<'q> {
    catalog: &'q CatalogSnapshot,
    queries: Vec<&'q Query>,
    params: &'q [Oid],
    /// The outputs that have been traced. WITH queries that read each other twice have exponentially many paths to them.
    outputs: &'q TracedOutputs,
}

type TracedOutputs = RefCell<BTreeMap<(*const Query, usize), Option<Oid>>>;

impl ParamTypes {
    pub fn with_domains(self, domains: Vec<Oid>) -> ParamTypes {
        ParamTypes { domains, ..self }
    }

    /// The domain of the first column of a query that was bound with these parameters.
    pub fn domain_of_first_output(&self, query: &Query, catalog: &CatalogSnapshot) -> Option<Oid> {
        let outputs = &RefCell::default();
        DomainTrace { catalog, queries: vec![query], params: &self.domains, outputs }
            .of(&query.targets.first()?.expr)
    }
}

impl<'q> DomainTrace<'q> {
    fn of(&self, value: &'q Expr) -> Option<Oid> {
        let catalog = self.catalog;
        let declared = match &value.kind {
            ExprKind::Cast { kind: CastKind::Domain(domain), .. } => *domain,
            ExprKind::Column(column) => self.of_column(*column)?,
            ExprKind::Param(n) => *self.params.get(usize::from(*n) - 1)?,
            ExprKind::Collate { arg } => self.of(arg)?,
            ExprKind::Subscript { arg, .. } if arg.ty.oid != value.ty.oid => {
                catalog.user_array_element(arg.ty.oid)?
            }
            ExprKind::Field { arg, field } => {
                catalog.row_shape(arg.ty.oid)?.fields.get(position(*field)?)?.ty.oid
            }
            ExprKind::Call { function: Oid::SQL_JSON | Oid::SQL_JSON_STABLE, .. } => json_returning(value)?,
            ExprKind::Call { .. }
            | ExprKind::SetCall { .. }
            | ExprKind::Aggregate(_)
            | ExprKind::Window(_) => match self.of_result(value)? {
                (Oid::ANYARRAY | Oid::ANYCOMPATIBLEARRAY, _) => return None,
                (_, ty) => ty,
            },
            ExprKind::Coalesce(args) | ExprKind::MinMax { args, .. } => {
                common(args.iter().map(|arg| self.of(arg)))?
            }
            ExprKind::Case { arms, otherwise: Some(otherwise), .. } => {
                common(arms.iter().map(|(_, result)| self.of(result)).chain([self.of(otherwise)]))?
            }
            ExprKind::Subquery(subquery) if matches!(subquery.kind, SubqueryKind::Scalar) => {
                self.of_output(self.queries.len(), &subquery.query, 0)?
            }
            _ => return None,
        };
        catalog.domain(declared).map(|_| declared)
    }

    /// The declared result type of a call, and the type that it stands for: itself, or if it is polymorphic, the domain of
    /// all the values and elements that determine it.
    fn of_result(&self, call: &'q Expr) -> Option<(Oid, Oid)> {
        let (function, args) = match &call.kind {
            ExprKind::Call { function, args, .. } | ExprKind::SetCall { function, args } => (*function, args),
            ExprKind::Aggregate(call) if call.direct.is_empty() => (call.function, &call.args),
            ExprKind::Window(call) => (call.function, &call.args),
            _ => return None,
        };
        let (user, own) = (self.catalog.function(function), Registry::get().proc(function));
        let returns = user.map(|it| it.returns.oid).or(own.map(|row| row.ret))?;
        if !is_polymorphic(returns) {
            return Some((returns, returns));
        }
        let declared = user.map(|it| it.arg_types()).or_else(|| own.map(|row| row.args.to_vec()))?;
        let is_related = |ty: &Oid| is_polymorphic(*ty) && is_any_family(*ty) == is_any_family(returns);
        let related = declared.into_iter().zip(args).filter(|(ty, _)| is_related(ty));
        let domain = common(related.map(|(ty, arg)| match (ty, &arg.kind) {
            (Oid::ANYELEMENT | Oid::ANYNONARRAY | Oid::ANYCOMPATIBLE | Oid::ANYCOMPATIBLENONARRAY, _) => {
                self.of(arg)
            }
            (_, ExprKind::Cast { kind: CastKind::ArrayElements(_), arg, explicit: false }) => {
                self.catalog.user_array_element(arg.ty.oid)
            }
            _ => self.catalog.user_array_element(arg.ty.oid),
        }));
        Some((returns, domain.filter(|it| self.catalog.domain(*it).is_some())?))
    }

    fn of_column(&self, column: ColumnRef) -> Option<Oid> {
        let depth = self.queries.len().checked_sub(column.levels_up.into())?;
        let (query, at) = (*self.queries[..depth].last()?, position(column.column)?);
        if let Some(sides) = &query.set_op {
            return common(
                [&sides.left, &sides.right].into_iter().map(|side| self.of_output(depth, side, at)),
            );
        }
        match &query.ranges.get(column.range.0 as usize)?.kind {
            FromKind::Table(table) | FromKind::PartitionTree(table) => {
                let Descriptor::Table(table) = &**table else { return None };
                Some(table.columns.get(at)?.ty.oid)
            }
            FromKind::Subquery { query, .. } => self.of_output(depth, query, at),
            FromKind::Values(rows) => {
                let trace = DomainTrace { queries: self.queries[..depth].to_vec(), ..*self };
                common(rows.iter().map(|row| trace.of(row.get(at)?)))
            }
            FromKind::Functions { calls, .. } => {
                let mut columns = calls.iter().flat_map(|f| (0..f.columns.len()).map(move |at| (f, at)));
                let (function, at) = columns.nth(at)?;
                DomainTrace { queries: self.queries[..depth].to_vec(), ..*self }.of_function(function, at)
            }
            FromKind::Cte { levels_up, index } => {
                let depth = depth.checked_sub((*levels_up).into())?;
                let owner = *self.queries[..depth].last()?;
                let CteBody::Query(body) = &owner.ctes.get(*index as usize)?.body else { return None };
                self.of_output(depth, body, at)
            }
            _ => None,
        }
    }

    fn of_function(&self, TableFunction { call, spread, .. }: &'q TableFunction, at: usize) -> Option<Oid> {
        if !spread {
            return self.of(call);
        }
        if let Some((Operation::Table { root, .. }, _)) = json_operation(call) {
            return Some(root.all_columns().get(at)?.ty().oid);
        }
        if let Some(shape) = self.catalog.row_shape(call.ty.oid) {
            return Some(shape.fields.get(at)?.ty.oid);
        }
        let (ExprKind::Call { function, .. } | ExprKind::SetCall { function, .. }) = &call.kind else {
            return None;
        };
        Some(self.catalog.function(*function)?.columns.get(at)?.ty.oid)
    }

    /// Of an output of a query that is inside the first `depth` queries.
    fn of_output(&self, depth: usize, query: &'q Query, at: usize) -> Option<Oid> {
        if let Some(Descriptor::View(view)) = query.view.as_deref() {
            return Some(view.columns.get(at)?.ty.oid);
        }
        let output = (std::ptr::from_ref(query), at);
        if let Some(known) = self.outputs.borrow().get(&output) {
            return *known;
        }
        let queries = self.queries[..depth].iter().copied().chain([query]).collect();
        let domain = DomainTrace { queries, ..*self }.of(&query.targets.get(at)?.expr);
        self.outputs.borrow_mut().insert(output, domain);
        domain
    }
}

fn position(number: i16) -> Option<usize> {
    usize::try_from(number - 1).ok()
}

fn common(mut domains: impl Iterator<Item = Option<Oid>>) -> Option<Oid> {
    domains.next()?.filter(|first| domains.all(|other| other == Some(*first)))
}

impl Binder<'_> {
    pub(in crate::bind) fn domain_of(&self, value: &Expr) -> Option<Oid> {
        self.trace(|trace| trace.of(value), &RefCell::default())
    }

    /// The domain of the first output of a subquery in an expression.
    pub(in crate::bind) fn domain_of_output(&self, query: &Query) -> Option<Oid> {
        let domain = self.trace(|trace| trace.of_output(trace.queries.len(), query, 0), &RefCell::default());
        domain.filter(|it| self.catalog.domain(*it).is_some())
    }

    fn trace<'q, T>(&'q self, ask: impl FnOnce(DomainTrace<'q>) -> T, outputs: &'q TracedOutputs) -> T {
        let queries = self.levels.iter().map(|level| &level.query).collect();
        let params = if self.params.domains.is_empty() { &self.params.types } else { &self.params.domains };
        ask(DomainTrace { catalog: self.catalog, queries, params, outputs })
    }

    /// Gives a polymorphic call or `ARRAY(query)` the array type of the domain that all its elements have.
    pub(in crate::bind) fn with_domain_elements(&self, array: Expr) -> Expr {
        let Some(element) = self.element_of(array.ty.oid) else { return array };
        let domain = self.trace(
            |trace| match &array.kind {
                ExprKind::Subquery(it) if matches!(it.kind, SubqueryKind::Array) => {
                    trace.of_output(trace.queries.len(), &it.query, 0)
                }
                ExprKind::SetCall { .. } => None,
                _ => trace.of_result(&array).filter(|(declared, _)| is_polymorphic(*declared)).map(|it| it.1),
            },
            &RefCell::default(),
        );
        let fits = |domain: &Oid| {
            let base = self.base_type(TypeRef::of(*domain));
            (base.oid, base.collation) == (element, output_type(&array).collation)
        };
        let Some(ty) =
            domain.filter(fits).and_then(|it| self.array_of(it)).filter(|_| self.has_domain_arrays())
        else {
            return array;
        };
        let (ty, at) = (self.ty(ty), array.at);
        match self.as_written {
            true => Expr { ty, ..array },
            false => {
                let kind = ExprKind::Cast { kind: CastKind::Relabel, arg: Box::new(array), explicit: false };
                Expr::new(kind, ty).with_at(at)
            }
        }
    }

    /// Whether an array of the values of a domain gets the domain's array type, which a new definition then records. Earlier
    /// releases used the base type, and their definitions keep it.
    pub(in crate::bind) fn has_domain_arrays(&self) -> bool {
        if self.is_new() {
            self.note_type(Bindings::DOMAIN_ARRAYS_KEY, Oid::NONE);
        }
        self.is_new() || self.stored_type(Bindings::DOMAIN_ARRAYS_KEY).is_some()
    }

    /// The domain of each value that has one, and the type of each other value.
    pub(in crate::bind) fn domains_of(&self, values: &[Expr]) -> Vec<Oid> {
        values.iter().map(|value| self.domain_of(value).unwrap_or(value.ty.oid)).collect()
    }

    /// Whether a value is a column that has a domain already. It is not checked again: an outer join may have made it null.
    pub(in crate::bind) fn is_column_of(&self, value: &Expr, domain: Oid) -> bool {
        matches!(value.kind, ExprKind::Column(_)) && self.domain_of(value) == Some(domain)
    }

    pub(in crate::bind) fn common_domain(&self, values: &[Expr]) -> Option<Oid> {
        common(values.iter().map(|value| self.domain_of(value)))
    }

    /// Whether the domains of its arguments may decide the result of a call.
    pub(in crate::bind) fn depends_on_domains(&self, schema: Option<&str>, name: &str) -> bool {
        let named = schema.and_then(|schema| self.schema_named(schema));
        let schemas = named.iter().chain(self.search_path);
        let mut args =
            schemas.flat_map(|schema| self.catalog.functions_named(*schema, name)).flat_map(|f| &f.args);
        name == "pg_typeof" || args.any(|arg| self.catalog.domain(arg.ty.oid).is_some())
    }

    /// Marks an output or an argument that was cast from its domain to the base type, which ends the trace, or to its own type
    /// without the modifier.
    pub(in crate::bind) fn with_base_cast(&self, value: Expr) -> Expr {
        let is_traced =
            self.needs_domains || matches!(self.clause, Clause::Select | Clause::Returning | Clause::Values);
        let is_older = !self.is_new() && self.stored_type(Bindings::DOMAIN_ARRAYS_KEY).is_none();
        if !is_traced || is_older && !self.as_written {
            return value;
        }
        // The modifier of a row stands for the names of its fields.
        let has_rows =
            matches!(value.ty.oid, Oid::RECORD | Oid::RECORD_ARRAY) || value.ty.oid >= Oid::FIRST_USER;
        let (ty, at) = (if has_rows { value.ty } else { value.ty.with_typmod(-1) }, value.at);
        if ty == value.ty && self.domain_of(&value).is_none() {
            return value;
        }
        Expr::new(ExprKind::Cast { kind: CastKind::Relabel, arg: Box::new(value), explicit: true }, ty)
            .with_at(at)
    }
}

/// The value below the marker of `with_base_cast`.
pub(in crate::bind) fn without_base_cast(value: &Expr) -> &Expr {
    match &value.kind {
        ExprKind::Cast { kind: CastKind::Relabel, arg, explicit: true }
            if arg.ty.with_typmod(value.ty.typmod) == value.ty =>
        {
            arg
        }
        _ => value,
    }
}

/// The type of a view's or table's column that is made of one of a query's outputs.
pub fn declared_type(query: &Query, output: &Expr, catalog: &CatalogSnapshot) -> TypeRef {
    let outputs = &RefCell::default();
    let (ty, trace) =
        (output_type(output), DomainTrace { catalog, queries: vec![query], params: &[], outputs });
    let Some(domain) = trace.of(output).map(TypeRef::of) else { return ty };
    if catalog.base_type(domain).collation == ty.collation {
        domain
    } else {
        TypeRef { collation: ty.collation, ..domain }
    }
}
