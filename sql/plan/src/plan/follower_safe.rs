//! Follower-safe queries: those that mean the same on another node with the same rows, catalog and settings, because they use
//! only stored tables and listed functions. Views, policies and SQL functions are already inlined.

use super::PlanContext;
use super::table_read::is_volatile;
use crate::expr::domain_predicate;
use crate::table::TableCodec;
use rustc_hash::FxHashSet;
use sql_catalog::catalog::{CatalogSnapshot, Descriptor, TypeDefinition};
use sql_catalog::ir::{
    ArrayElementCast, Bound, CastKind, CteBody, Expr, ExprKind, FromKind, Query, SubqueryKind, TABLE_OID,
};
use sql_catalog::settings::ReadFrom;
use sql_state::info::SessionInfo;
use sql_system::system;
use sql_types::Oid;
use sql_types::registry::Registry;
use sql_types::types::format::OutputFormat;
use std::sync::Arc;

/// `prosrc` of the functions of `system` that need no more than catalog entries, roles and settings.
const OF_SESSION: [&str; 8] = [
    "current_database",
    "current_schema",
    "current_schemas",
    "current_user",
    "format_type",
    "session_user",
    "show_config_by_name",
    "show_config_by_name_missing_ok",
];

/// How `prosrc` begins of the kernels that run a query which they get as a text.
const RUN_QUERIES: [&str; 4] = ["connectby", "crosstab", "table_to_xml", "ts_stat"];

/// A query that another node can bind and run.
#[derive(Debug)]
pub struct FollowerSafe {
    /// What it reads.
    pub tables: Vec<Arc<TableCodec>>,
    /// The settings that its literals were read under.
    format: OutputFormat,
}

impl FollowerSafe {
    pub(super) fn of(cx: &PlanContext, bound: &Bound) -> Option<FollowerSafe> {
        let (Bound::Query(query), ReadFrom::Any | ReadFrom::Follower) = (bound, cx.info.read_from) else {
            return None;
        };
        let mut look = Look::new(&cx.catalog);
        query.for_each_query(0, &mut |query, _| look.query(query));
        if look.may_check_domains {
            look.domains();
        }
        (look.passes && !look.tables.is_empty())
            .then(|| FollowerSafe { tables: look.tables, format: cx.info.format.clone() })
    }

    /// Whether its text, bound now, gives the constants that it has.
    pub fn binds_alike(&self, info: &SessionInfo) -> bool {
        self.format == info.format
    }
}

/// Whether an expression without subqueries has the same value on another node.
pub fn is_follower_safe_expr(expr: &Expr, catalog: &CatalogSnapshot) -> bool {
    let mut look = Look::new(catalog);
    look.expr(expr);
    if look.may_check_domains {
        look.domains();
    }
    look.passes
}

/// What a walk has found so far.
struct Look<'c> {
    catalog: &'c CatalogSnapshot,
    passes: bool,
    tables: Vec<Arc<TableCodec>>,
    may_check_domains: bool,
}

impl<'c> Look<'c> {
    fn new(catalog: &'c CatalogSnapshot) -> Look<'c> {
        Look { catalog, passes: true, tables: vec![], may_check_domains: false }
    }

    fn query(&mut self, query: &Query) {
        self.passes &= query.locking.is_empty()
            && query.samples.is_empty()
            && query.ctes.iter().all(|cte| matches!(cte.body, CteBody::Query(_)));
        for entry in &query.ranges {
            match &entry.kind {
                FromKind::Table(table) => self.table(table),
                FromKind::PartitionTree(table) => self.partition_tree(table.oid()),
                FromKind::Virtual(_) | FromKind::Given(_) => self.passes = false,
                FromKind::Subquery { .. }
                | FromKind::Values(_)
                | FromKind::Functions { .. }
                | FromKind::Cte { .. }
                | FromKind::WorkTable { .. }
                | FromKind::Join { .. } => {}
            }
        }
        query.for_each_expr(&mut |expr| self.expr(expr));
    }

    fn partition_tree(&mut self, table: Oid) {
        let known: FxHashSet<Oid> = self.tables.iter().map(|known| known.table.oid).collect();
        for child_table in self
            .catalog
            .partition_tree(table)
            .into_iter()
            .filter(|child_table| !known.contains(&child_table.oid))
        {
            match TableCodec::of(self.catalog, child_table.oid) {
                Ok(codec) if !self.catalog.is_temporary(child_table.schema) => self.tables.push(codec),
                _ => self.passes = false,
            }
        }
    }

    /// The rows of a temporary table are in no log.
    fn table(&mut self, descriptor: &Descriptor) {
        match descriptor {
            Descriptor::Table(table) if self.tables.iter().any(|known| known.table.oid == table.oid) => {}
            Descriptor::Table(table) if !self.catalog.is_temporary(table.schema) => {
                match TableCodec::new(table, self.catalog) {
                    Ok(codec) => self.tables.push(codec),
                    Err(_) => self.passes = false,
                }
            }
            _ => self.passes = false,
        }
    }

    fn expr(&mut self, expr: &Expr) {
        expr.walk(&mut |node| {
            self.passes &= is_follower_safe(&node.kind);
            // Only the node that has shown a tid knows its handle.
            self.passes &= !matches!(node.ty.oid, Oid::TID | sql_types::types::tid::ARRAY);
            // Rows and arrays that are read from a text or from JSON may have domains at any depth.
            let is_user_defined = node.ty.oid >= Oid::FIRST_USER || node.ty.oid == Oid::RECORD;
            self.may_check_domains |= match node.kind {
                ExprKind::Cast { kind: CastKind::Domain(_), .. } => true,
                _ if sql_bind::bind::json_returning(node).is_some_and(|ty| ty >= Oid::FIRST_USER) => true,
                ExprKind::Cast { .. } | ExprKind::Call { .. } | ExprKind::SetCall { .. } => is_user_defined,
                _ => false,
            };
        });
    }

    /// The constraints of all domains.
    fn domains(&mut self) {
        let catalog = self.catalog;
        for object in catalog.objects() {
            let Descriptor::Type(ty) = &**object else { continue };
            let TypeDefinition::Domain(domain) = &ty.definition else { continue };
            for check in &domain.checks {
                match domain_predicate(catalog, domain.base, &check.expr) {
                    Ok(predicate) => self.expr(&predicate),
                    Err(_) => self.passes = false,
                }
            }
        }
    }
}

/// One node, without its operands. A flat match: a new kind of expression has to be classified here.
fn is_follower_safe(kind: &ExprKind) -> bool {
    let all = |functions: &[Oid]| functions.iter().copied().all(is_follower_safe_function);
    match kind {
        // The other system columns depend on transactions.
        ExprKind::Column(column) => column.column >= 0 || column.column == TABLE_OID,
        ExprKind::Call { function, .. }
        | ExprKind::SetCall { function, .. }
        | ExprKind::Distinct { function, .. }
        | ExprKind::NullIf { function, .. }
        | ExprKind::MinMax { function, .. }
        | ExprKind::ArrayOp { function, .. }
        | ExprKind::Cast {
            kind: CastKind::Function(function) | CastKind::ArrayElements(ArrayElementCast::Function(function)),
            ..
        } => is_follower_safe_function(*function),
        ExprKind::Aggregate(call) => is_follower_safe_function(call.function),
        ExprKind::Window(call) => is_follower_safe_function(call.function),
        ExprKind::RowCompare { functions, .. } => all(functions),
        ExprKind::Subquery(subquery) => match &subquery.kind {
            SubqueryKind::Quantified { functions, .. } => all(functions),
            SubqueryKind::Scalar | SubqueryKind::Exists | SubqueryKind::Array => true,
        },
        ExprKind::Const(_)
        | ExprKind::Param(_)
        | ExprKind::Cast { .. }
        | ExprKind::And(_)
        | ExprKind::Or(_)
        | ExprKind::Not(_)
        | ExprKind::IsNull { .. }
        | ExprKind::BoolTest { .. }
        | ExprKind::Case { .. }
        | ExprKind::CaseOperand
        | ExprKind::Coalesce(_)
        | ExprKind::Array { .. }
        | ExprKind::Row(_)
        | ExprKind::Subscript { .. }
        | ExprKind::Field { .. }
        | ExprKind::Grouping(_)
        | ExprKind::Session(_)
        | ExprKind::Collate { .. } => true,
        ExprKind::NamedArg { .. } | ExprKind::Default => false,
    }
}

/// A kernel sees of its caller only times, settings and catalog entries. `Oid::NONE`: a comparison that needs no function.
fn is_follower_safe_function(function: Oid) -> bool {
    let Some(row) = Registry::get().proc(function) else { return function == Oid::NONE };
    if system::scalar(function).is_some() || system::set_returning(function).is_some() {
        return OF_SESSION.contains(&row.src);
    }
    !is_volatile(function) && !RUN_QUERIES.iter().any(|name| row.src.starts_with(name))
}
