//! Finds the positions and bindings of literals, type names and function names in a stored definition.

use super::bindings::{ColumnUse, columns_used};
use super::scope::Clause;
use super::stored::Naming;
use super::written::Definition;
use super::{BindContext, Binder, ParamTypes};
use sql_catalog::catalog::{
    Bindings, CatalogSnapshot, Descriptor, FunctionDescriptor, StoredQuery, StoredRelation, TableDescriptor,
};
use sql_catalog::ir::{Offset, Query, Target};
use sql_state::info::SessionInfo;
use sql_syntax::Body;
use sql_syntax::lexer::{end_of, offset_of};
use sql_types::types::TypeRef;
use sql_types::{Oid, Result, SqlError, SqlState};
use sqlparser::ast::{self, ObjectName};
use std::cell::RefCell;
use std::ops::Range;
use std::sync::Arc;

/// The role of a text in its definition.
#[derive(Clone, Copy)]
pub enum TextKind<'a> {
    /// An expression over the row of a table, if any, that is assigned to a type, if any.
    Value(Option<&'a TableDescriptor>, Option<TypeRef>),
    Policy(&'a TableDescriptor, &'a [StoredRelation]),
    /// WHEN, over `old` and `new`.
    Trigger(&'a TableDescriptor),
    /// Of a view, of a function's body or of a rule.
    Query(&'a StoredQuery, Option<&'a FunctionDescriptor>),
}

impl<'a> TextKind<'a> {
    /// The table whose columns the text may name.
    pub fn table(self) -> Option<&'a TableDescriptor> {
        match self {
            TextKind::Value(table, _) => table,
            TextKind::Policy(table, _) | TextKind::Trigger(table) => Some(table),
            TextKind::Query(..) => None,
        }
    }
}

/// Positions are byte offsets; one that is bound several times is there several times.
#[derive(Default)]
pub struct Mentions {
    /// Where each begins, and its type.
    pub literals: Vec<(usize, Oid)>,
    pub types: Vec<(Range<usize>, Oid)>,
    /// User-defined ones, by the offset of their names.
    pub functions: Vec<(usize, Oid)>,
    /// The bindings that the text has, and those that it lacks.
    pub bindings: Bindings,
    pub columns: Vec<ColumnUse>,
    /// Whether the text binds.
    pub is_whole: bool,
    /// Why it does not.
    pub error: Option<SqlError>,
}

/// What a stored text mentions, as it is understood when it is used.
pub fn stored_mentions(catalog: &CatalogSnapshot, text: &str, kind: TextKind<'_>) -> Mentions {
    let path: Vec<Oid> = kind.table().map(|table| table.schema).into_iter().chain([Oid::PUBLIC]).collect();
    // Nothing is run, and no name may be missed for lack of privileges.
    let search_path = path.clone().into();
    let session =
        SessionInfo { search_path, role: Oid::BOOTSTRAP_ROLE, superuser: true, ..SessionInfo::neutral() };
    mentions(catalog, &session, &path, text, kind)
}

/// What a text itself mentions, without the views and functions that it uses. If the text does not bind, returns what was found
/// before the error. `path` has the schemas for names without a binding.
pub fn mentions(
    catalog: &CatalogSnapshot,
    session: &SessionInfo,
    path: &[Oid],
    text: &str,
    kind: TextKind<'_>,
) -> Mentions {
    traced(catalog, session, Some(path), text, kind)
}

/// The same for the text of a new definition, whose names follow the session's search path.
pub fn new_mentions(
    catalog: &CatalogSnapshot,
    session: &SessionInfo,
    text: &str,
    kind: TextKind<'_>,
) -> Mentions {
    traced(catalog, session, None, text, kind)
}

/// `home_path` is `None` for a new text.
fn traced(
    catalog: &CatalogSnapshot,
    session: &SessionInfo,
    home_path: Option<&[Oid]>,
    text: &str,
    kind: TextKind<'_>,
) -> Mentions {
    let path = home_path.unwrap_or(&session.search_path);
    let trace = |bind: &dyn Fn(&mut Binder<'_>) -> Result<Query>| {
        let mut params = match kind {
            TextKind::Query(_, Some(function)) => ParamTypes::of_function(catalog, function),
            _ => ParamTypes::default(),
        };
        let mut binder = Binder::new(catalog, path, session, &mut params, text);
        let bindings = match kind {
            TextKind::Query(query, _) => Bindings {
                objects: query.types.clone(),
                row_types: query.row_types.clone(),
                ..Bindings::default()
            },
            _ => Bindings::of(text),
        };
        binder.names = Naming::Traced(kind, RefCell::new(Mentions { bindings, ..Mentions::default() }));
        (binder.is_unread, binder.traces_new_text) = (true, home_path.is_none());
        let bound = bind(&mut binder);
        let Naming::Traced(_, found) = binder.names else { return Ok(Mentions::default()) };
        let mut found = found.into_inner();
        match bound {
            Ok(query) => {
                found.is_whole = true;
                found.columns = columns_used(catalog, &query, &mut found.bindings.row_types);
            }
            Err(error) => found.error = Some(error),
        }
        Ok(found)
    };
    let found = match kind {
        TextKind::Query(..) => sql_syntax::parse(text).and_then(|statements| match statements.first() {
            Some(sql_syntax::Statement { body: Body::Bindable(tree), .. }) => {
                trace(&|binder| binder.own_definition(tree).map(Definition::into_outline))
            }
            _ => Ok(Mentions::default()),
        }),
        _ => sql_syntax::expression(text).and_then(|tree| trace(&|binder| binder.trace_expr(&tree, kind))),
    };
    found.unwrap_or_default()
}

/// Fails with 42501 if the WHEN of a new trigger names a schema that the role may not use. Other errors are reported when its
/// stored text is bound.
pub fn check_trigger_schemas(cx: &mut BindContext<'_>, text: &str, table: &TableDescriptor) -> Result<()> {
    let bound = sql_syntax::expression(text).and_then(|tree| {
        let mut binder = Binder::new(cx.catalog, cx.search_path, cx.session, cx.params, text);
        binder.names = Naming::Noted(RefCell::default());
        // The bodies of its functions run with the privileges of the writer.
        binder.as_written = true;
        binder.trace_expr(&tree, TextKind::Trigger(table))
    });
    match bound {
        Err(denied) if denied.code() == SqlState::INSUFFICIENT_PRIVILEGE => Err(denied.unplaced()),
        _ => Ok(()),
    }
}

impl Binder<'_> {
    /// The expression as the only target of a query.
    fn trace_expr(&mut self, tree: &ast::Expr, kind: TextKind<'_>) -> Result<Query> {
        let shared = |table: &TableDescriptor| Arc::new(Descriptor::Table(table.clone()));
        self.push_level();
        match kind {
            TextKind::Value(Some(table), _) | TextKind::Policy(table, _) => {
                self.add_own_table(table)?;
            }
            TextKind::Trigger(table) => {
                self.home = Some(table.schema);
                self.add_table(&shared(table), "old".to_owned(), false)?;
                self.add_table(&shared(table), "new".to_owned(), false)?;
            }
            TextKind::Value(None, _) | TextKind::Query(..) => {}
        }
        let mut expr = self.expr_in(Clause::Where, tree)?;
        match kind {
            TextKind::Value(_, Some(want)) => expr = self.assign(expr, want, None)?,
            // The expression may be a predicate.
            _ => self.note_cast(expr.ty.oid, Oid::BOOL),
        }
        Ok(Query { targets: vec![Target::of(expr)], ..self.pop_level() })
    }

    pub(super) fn mention_literal(&self, at: Offset, ty: Oid) {
        if let (Naming::Traced(_, found), Some(at)) = (&self.names, at) {
            found.borrow_mut().literals.push((at, ty));
        }
    }

    pub(super) fn mention_type(&self, name: &ObjectName, ty: Oid) {
        let Naming::Traced(_, found) = &self.names else { return };
        let start = name.0.first().and_then(|part| offset_of(part.as_ident()?.span));
        let end = name.0.last().and_then(|part| end_of(part.as_ident()?.span));
        found.borrow_mut().types.extend(start.zip(end).map(|(start, end)| (start..end, ty)));
    }
}
