//! The statements of views, functions and rules, stored as text. The original bindings of the names are stored with the text, so renaming a table or a column,
//! or adding one, does not change them.

use super::bindings::columns_used;
use super::mention::{Mentions, TextKind};
use super::select::output_columns;
use super::written::{Definition, Written};
use super::{BindContext, Binder};
use sql_catalog::catalog::stored_text::FUNCTION_OID_PREFIX;
use sql_catalog::catalog::{
    Bindings, Descriptor, FunctionDescriptor, RULE_RELATION, RulePart, StoredQuery, StoredRelation,
    TableDescriptor, UserCast, ViewDescriptor,
};
use sql_catalog::ir::{FromColumn, FromEntry, FromKind, Modify, ModifyKind, Offset, Query};
use sql_syntax::{Body, Statement};
use sql_types::types::TypeRef;
use sql_types::{Oid, Result, SqlError, SqlState};
use sqlparser::ast;
use std::cell::RefCell;
use std::sync::Arc;

/// How the names of relations and types in a text are resolved.
#[derive(Default)]
pub(super) enum Naming<'a> {
    /// By the catalog and the search path.
    #[default]
    Current,
    /// The same, and the bindings are recorded.
    Noted(RefCell<StoredQuery>),
    /// By the recorded bindings.
    Stored(&'a StoredQuery),
    /// A stored expression: its relations are those recorded with it, and it names user-defined functions by OID.
    StoredExpr(&'a [StoredRelation]),
    /// The same, to be shown: its calls stay calls.
    Shown,
    /// As `Stored` or `StoredExpr`, and the positions of literals, types and functions are recorded.
    Traced(TextKind<'a>, RefCell<Mentions>),
}

/// Binds the query of a new view. The second result is what the view stores.
pub fn bind_stored(cx: &mut BindContext<'_>, statement: &Statement) -> Result<(Query, StoredQuery)> {
    only_query(bind_noted(cx, statement, false, None)?)
}

/// The same for a query that does not run now: no policy is a part of it.
pub fn bind_unread(cx: &mut BindContext<'_>, statement: &Statement) -> Result<(Query, StoredQuery)> {
    only_query(bind_noted(cx, statement, true, None)?)
}

/// The same for a statement of a function. A modification gives its outline.
pub fn bind_body_statement(cx: &mut BindContext<'_>, statement: &Statement) -> Result<(Query, StoredQuery)> {
    let (definition, stored) = bind_noted(cx, statement, true, None)?;
    if matches!(&definition.statement, Written::Change(it) if matches!(it.modify.kind, ModifyKind::Merge(_)))
    {
        return Err(SqlError::not_built("MERGE in an unquoted function body"));
    }
    Ok((definition.into_outline(), stored))
}

fn only_query((definition, stored): (Definition, StoredQuery)) -> Result<(Query, StoredQuery)> {
    match definition.statement {
        Written::Query(query) => Ok((query, stored)),
        Written::Change(_) => Err(SqlError::not_built("a view of this statement")),
    }
}

/// `rule`: the statement is this part of a rule on that relation.
pub(super) fn bind_noted(
    cx: &mut BindContext<'_>,
    statement: &Statement,
    is_unread: bool,
    rule: Option<(RulePart, &Arc<Descriptor>)>,
) -> Result<(Definition, StoredQuery)> {
    let tree = match &statement.body {
        Body::Bindable(tree) => tree,
        // The parser makes a CREATE TABLE AS of a query with INTO.
        Body::OwnDdl(_) => {
            return Err(SqlError::new(SqlState::SYNTAX_ERROR, "SELECT ... INTO is not allowed here"));
        }
        _ => return Err(SqlError::internal("not a query")),
    };
    let (catalog, search_path, session) = (cx.catalog, cx.search_path, cx.session);
    let params = &mut *cx.params;
    let mut binder = Binder::new(catalog, search_path, session, params, &statement.text);
    binder.names = Naming::Noted(RefCell::default());
    binder.is_unread = is_unread;
    let definition = sql_types::interrupt::abortable(|| binder.definition(tree, rule))?;
    let Naming::Noted(noted) = binder.names else { return Err(SqlError::internal("names not noted")) };
    let mut stored = noted.into_inner();
    stored.text = statement.text[statement.range.clone()].to_owned();
    stored.rule_part = rule.map(|(part, _)| part);
    stored.functions.iter_mut().for_each(|(at, _)| *at -= statement.range.start);
    let read = columns_used(catalog, &definition.clone().into_outline(), &mut stored.row_types);
    for relation in &mut stored.relations {
        let own = read.iter().filter(|used| used.table == relation.oid);
        relation.used = own.map(|used| used.column).collect();
        relation.used.sort_unstable();
        relation.used.dedup();
    }
    Ok((definition, stored))
}

/// Rebinds a stored query.
pub fn rebind_stored(cx: &mut BindContext<'_>, stored: &StoredQuery) -> Result<Query> {
    let mut binder = Binder::new(cx.catalog, cx.search_path, cx.session, cx.params, &stored.text);
    binder.stored(stored)
}

/// The same for a query that does not run: no policy is a part of it.
pub fn bind_view_unread(cx: &mut BindContext<'_>, stored: &StoredQuery) -> Result<Query> {
    let binder = Binder::new(cx.catalog, cx.search_path, cx.session, cx.params, &stored.text);
    Binder { is_unread: true, ..binder }.stored(stored)
}

/// The same, to be shown: calls have the arguments that were written.
pub fn bind_view_shown(cx: &mut BindContext<'_>, stored: &StoredQuery) -> Result<Query> {
    let binder = Binder::new(cx.catalog, cx.search_path, cx.session, cx.params, &stored.text);
    Binder { as_written: true, ..binder }.stored(stored)
}

/// The same for any stored statement.
pub fn bind_definition_shown(cx: &mut BindContext<'_>, stored: &StoredQuery) -> Result<Definition> {
    let binder = Binder::new(cx.catalog, cx.search_path, cx.session, cx.params, &stored.text);
    Binder { as_written: true, ..binder }.stored_definition(stored)
}

impl<'a> Binder<'a> {
    /// The query behind a stored text, bound on its own; the outline of any other statement.
    pub(super) fn stored(&mut self, stored: &StoredQuery) -> Result<Query> {
        self.stored_definition(stored).map(Definition::into_outline)
    }

    pub(super) fn stored_definition(&mut self, stored: &StoredQuery) -> Result<Definition> {
        let statements = sql_syntax::parse(&stored.text)?;
        let Some(Statement { body: Body::Bindable(tree), .. }) = statements.first() else {
            return Err(SqlError::internal("a stored text is no query"));
        };
        let mut inner =
            Binder::new(self.catalog, self.search_path, self.session, &mut *self.params, &stored.text);
        inner.names = Naming::Stored(stored);
        inner.budget = self.budget.for_text(&stored.text);
        (inner.role, inner.home) = (self.role, self.home);
        inner.as_written = self.as_written;
        inner.is_unread = self.is_unread;
        inner.guarded.clone_from(&self.guarded);
        inner.own_definition(tree)
    }

    /// The statement of the stored text that is being bound.
    pub(super) fn own_definition(&mut self, tree: &ast::Statement) -> Result<Definition> {
        let relation = self.stored_relation_oid(RULE_RELATION).and_then(|oid| self.catalog.get(oid));
        self.definition(tree, self.stored_query().and_then(|stored| stored.rule_part).zip(relation))
    }

    /// A table under the name and with the columns that a stored statement knows. `key`: its name there, with the schema.
    pub(super) fn as_then(&self, key: &str, name: &str, descriptor: Arc<Descriptor>) -> Arc<Descriptor> {
        let Some((then, table)) = self.stored_relation(key).zip(descriptor.as_table()) else {
            return descriptor;
        };
        let mut table = TableDescriptor { name: name.to_owned(), ..table.into_owned() };
        for column in &mut table.columns {
            match then.columns.iter().find(|(number, _)| *number == column.number) {
                Some((_, name)) => column.name.clone_from(name),
                None => column.dropped = true,
            }
        }
        Arc::new(Descriptor::Table(table))
    }

    /// Undoes `as_then` in a bound modification.
    pub(super) fn renew_target(&self, modify: &mut Modify) {
        let own =
            if matches!(modify.kind, ModifyKind::Insert { .. }) { modify.query.ranges.len() } else { 1 };
        modify.query.ranges[..own].iter_mut().for_each(|range| self.renew_range(range));
    }

    pub(super) fn renew_range(&self, range: &mut FromEntry) {
        let (FromKind::Table(then) | FromKind::PartitionTree(then)) = &mut range.kind else { return };
        let Some(table) = self.catalog.get(then.oid()).and_then(|now| now.as_table()) else { return };
        range.columns = self.table_columns("", &table);
        *then = Arc::new(Descriptor::Table(table.into_owned()));
    }

    /// The query of a view, with the rows that its owner sees; of a `security_invoker`, that the session's role sees.
    pub(super) fn view_query(&mut self, view: &ViewDescriptor) -> Result<Query> {
        if self.guarded.contains(&view.oid) {
            let message = format!("infinite recursion detected in rules for relation \"{}\"", view.name);
            return Err(SqlError::new(SqlState::INVALID_OBJECT_DEFINITION, message));
        }
        let around = std::mem::replace(&mut self.role, view.acts_as(self.session.role));
        let home = self.home.replace(view.schema);
        self.guarded.push(view.oid);
        let query = self.stored(&view.query);
        self.guarded.pop();
        (self.role, self.home) = (around, home);
        query
    }

    /// A view in FROM: its query, and the columns under the view's own names.
    pub(super) fn view(
        &mut self,
        name: &str,
        view: &ViewDescriptor,
        descriptor: &Arc<Descriptor>,
    ) -> Result<(FromKind, Vec<FromColumn>)> {
        let mut query = self.view_query(view)?;
        query.view = Some(descriptor.clone());
        query.secured = view.is_security_barrier();
        let mut columns = output_columns(&query);
        for (column, declared) in columns.iter_mut().zip(&view.columns) {
            column.name.clone_from(&declared.name);
        }
        if let Some(as_then) = self.stored_relation(name) {
            columns = renamed(columns, as_then);
        }
        Ok((FromKind::Subquery { query: Box::new(query), lateral: false }, columns))
    }

    /// The columns that a table shows under a name.
    pub(super) fn table_columns(&self, name: &str, table: &TableDescriptor) -> Vec<FromColumn> {
        let live = table.live_columns().map(|c| FromColumn {
            name: c.name.clone(),
            ty: self.base_type(c.ty),
            number: c.number,
        });
        match self.stored_relation(name) {
            Some(as_then) => renamed(live.collect(), as_then),
            None => live.collect(),
        }
    }

    pub(super) fn stored_query(&self) -> Option<&'a StoredQuery> {
        match self.names {
            Naming::Stored(stored) | Naming::Traced(TextKind::Query(stored, _), _) => Some(stored),
            _ => None,
        }
    }

    pub(super) fn stored_relations(&self) -> &'a [StoredRelation] {
        match self.names {
            Naming::StoredExpr(relations) | Naming::Traced(TextKind::Policy(_, relations), _) => relations,
            _ => self.stored_query().map_or(&[], |query| &query.relations),
        }
    }

    fn stored_relation(&self, name: &str) -> Option<&'a StoredRelation> {
        self.stored_relations().iter().find(|relation| relation.name == name)
    }

    /// The recorded binding of a relation name.
    pub(super) fn stored_relation_oid(&self, name: &str) -> Option<Oid> {
        self.stored_relation(name).map(|relation| relation.oid)
    }

    /// Records the binding of a relation's name, if recording is on.
    pub(super) fn note_relation(&self, name: &str, descriptor: &Descriptor) {
        let Naming::Noted(noted) = &self.names else { return };
        let columns = match descriptor {
            Descriptor::Table(table) => table.live_columns().map(|c| (c.number, c.name.clone())).collect(),
            Descriptor::View(view) => view.columns.iter().map(|c| (c.number, c.name.clone())).collect(),
            _ => vec![],
        };
        let mut noted = noted.borrow_mut();
        if !noted.relations.iter().any(|r| r.name == name) {
            let (name, oid) = (name.to_owned(), descriptor.oid());
            noted.relations.push(StoredRelation { name, oid, columns, used: vec![] });
        }
    }

    /// The recorded function of the call at a position.
    pub(super) fn stored_function(&self, at: Offset) -> Option<&'a FunctionDescriptor> {
        let stored = self.stored_query()?;
        let (_, oid) = stored.functions.iter().find(|(place, _)| Some(*place) == at)?;
        self.catalog.function(*oid)
    }

    /// The function that a stored expression names by its OID.
    pub(super) fn function_by_oid(&self, name: &str) -> Option<&'a FunctionDescriptor> {
        let oid = name
            .strip_prefix(FUNCTION_OID_PREFIX)
            .filter(|_| self.is_stored() && self.stored_query().is_none())?;
        self.catalog.function(Oid(oid.parse().ok()?))
    }

    /// Whether the text comes from the catalog. See `search` for what its names mean.
    pub(super) fn is_stored(&self) -> bool {
        matches!(self.names, Naming::Stored(_) | Naming::StoredExpr(_) | Naming::Shown | Naming::Traced(..))
    }

    pub(super) fn note_function(&self, at: Offset, oid: Oid) {
        match (&self.names, at) {
            (Naming::Noted(noted), Some(at)) => noted.borrow_mut().functions.push((at, oid)),
            (Naming::Traced(_, found), Some(at)) => found.borrow_mut().functions.push((at, oid)),
            _ => {}
        }
    }

    /// The user-defined cast between two types. A definition uses only the casts recorded at its creation. An expression lists
    /// those of user-defined types, which any role may own.
    pub(super) fn user_cast(&self, from: Oid, to: Oid) -> Option<&'a UserCast> {
        let has_user_type = from.max(to) >= Oid::FIRST_USER;
        if self.traces_new_text && has_user_type {
            self.note_type(Bindings::CASTS_KEY, Oid::NONE);
        }
        self.catalog.cast(from, to).filter(|cast| {
            let has_list = self.stored_query().is_some()
                || has_user_type && self.stored_type(Bindings::CASTS_KEY).is_some();
            !has_list || self.stored_objects().iter().any(|(_, noted)| *noted == cast.oid)
        })
    }

    pub(super) fn note_cast(&self, from: Oid, to: Oid) {
        let base = |array| Some(self.base_type(TypeRef::of(self.element_of(array)?)).oid);
        let of_elements = || self.catalog.cast(base(from)?, base(to)?);
        if (matches!(self.names, Naming::Noted(_)) || self.traces_new_text && from.max(to) >= Oid::FIRST_USER)
            && let Some(cast) = self.catalog.cast(from, to).or_else(of_elements)
        {
            self.note_type(&format!("CAST {}", cast.oid), cast.oid);
        }
    }
}

/// The columns and column names that a relation had when the query was stored.
fn renamed(columns: Vec<FromColumn>, as_then: &StoredRelation) -> Vec<FromColumn> {
    let then = |column: FromColumn| {
        let (_, name) = as_then.columns.iter().find(|(number, _)| *number == column.number)?;
        Some(FromColumn { name: name.clone(), ..column })
    };
    columns.into_iter().filter_map(then).collect()
}

/// 42P01 for a relation that a stored query names and that is gone.
pub(super) fn gone(name: &str) -> SqlError {
    SqlError::new(SqlState::UNDEFINED_TABLE, format!("relation \"{name}\" does not exist"))
}
