//! Where an unqualified name is looked up.
//!
//! A new text follows the search path. A stored text never does, because it runs for other roles than its author. Each of its
//! names means, in this order:
//!
//! 1. the object that it was bound to when the definition was created (`catalog::bindings`);
//! 2. the object of PostgreSQL or of an extension that has the name, for which no binding is recorded;
//! 3. in a text that a release stored without its bindings, the object in the definition's own schema (`Binder::unbound`).

use sql_catalog::catalog::Bindings;
use sql_state::info::with_pg_catalog;
use sql_types::Oid;
use sql_types::registry::{CastContext, extension};

use super::stored::Naming;
use super::{Binder, ParamTypes};

impl ParamTypes {
    /// Names the schema of the object whose stored text is bound, where no table in scope shows it.
    pub fn with_home(self, schema: Oid) -> ParamTypes {
        ParamTypes { home: Some(schema), ..self }
    }
}

impl Binder<'_> {
    /// Whether the names of the text are resolved for the first time, by the search path.
    pub(super) fn is_new(&self) -> bool {
        !self.is_stored() || self.traces_new_text
    }

    /// The schemas in which a new text finds functions and operators, in order.
    pub(super) fn routine_path(&self) -> Vec<Oid> {
        with_pg_catalog(self.search_path).collect()
    }

    /// Finds what hides a built-in type or a system catalog from a new text: an object in a schema that the search path lists
    /// before `pg_catalog`.
    pub(super) fn hiding(&self, find: impl Fn(Oid) -> Option<Oid>) -> Option<Oid> {
        let schemas = self.session.before_pg_catalog(self.search_path, self.catalog);
        schemas.into_iter().filter(|_| self.is_new()).find_map(find)
    }

    /// The schemas that stand for the search path under which a stored text was written.
    pub(super) fn home_path(&self) -> Vec<Oid> {
        if matches!(self.names, Naming::Traced(..)) {
            return self.session.schemas(self.search_path, self.catalog);
        }
        let of_relations = self.stored_relations().iter().filter_map(|it| self.catalog.get(it.oid)?.schema());
        self.home.into_iter().chain(of_relations).chain([Oid::PUBLIC]).collect()
    }

    /// Resolves a name that a stored text has no binding for. Beyond the `home_path`, the session's search path may reach an
    /// object only if no other schema has one of that name, so a role cannot put its own in that place.
    pub(super) fn unbound(&self, find: impl Fn(Oid) -> Option<Oid>) -> Option<Oid> {
        if let Some(found) = self.home_path().into_iter().find_map(&find) {
            return Some(found);
        }
        let lasting = self.catalog.schemas().map(|(_, oid)| oid).filter(|it| !self.catalog.is_temporary(*it));
        let mut all = lasting.filter_map(|schema| Some((schema, find(schema)?)));
        let (schema, only) = all.next()?;
        let is_reached = self.session.database == Oid::NONE || self.session.search_path.contains(&schema);
        (is_reached && all.next().is_none()).then_some(only)
    }

    /// Whether an unqualified name can mean a function or an operator of an extension.
    pub(super) fn finds(&self, object: Oid) -> bool {
        let Some(schema) = self.catalog.schema_by_extension(object) else { return false };
        match self.is_new() {
            true => schema == Oid::PG_CATALOG || self.search_path.contains(&schema),
            false => without_key(object).is_some_and(|key| self.stored_type(&key).is_none()),
        }
    }

    /// Records in a new definition that it does not see an extension whose function or operator would take arguments of
    /// these types. Installing that extension then changes nothing in the definition.
    pub(super) fn note_unseen(&self, object: Oid, types: &[Oid], declared: &[Oid]) {
        let takes = |(have, want): (&Oid, &Oid)| self.can_coerce(*have, *want, CastContext::Implicit);
        if self.records_new_text()
            && !self.finds(object)
            && types.iter().zip(declared).all(takes)
            && let Some(key) = without_key(object)
        {
            self.note_type(&key, Oid::NONE);
        }
    }

    /// Whether the text is a new definition whose bindings are being recorded.
    pub(super) fn records_new_text(&self) -> bool {
        self.traces_new_text || matches!(self.names, Naming::Noted(_))
    }
}

fn without_key(object: Oid) -> Option<String> {
    extension::bringing(object).map(|known| format!("{}{}", Bindings::WITHOUT_KEY, known.name))
}
