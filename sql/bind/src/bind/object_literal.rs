//! Literals that name objects: those of the `reg…` types, also inside arrays and rows. They are read when the statement runs,
//! under the search path of whoever runs it, so a definition has OIDs in their places.

use super::Binder;
use super::mention::TextKind;
use super::names::Names;
use super::scope::Clause;
use super::stored::Naming;
use sql_catalog::catalog::{Bindings, literal_key, role_key, role_of_key};
use sql_state::info::SessionInfo;
use sql_types::quote::quote_identifier;
use sql_types::types::scalar::is_reg;
use sql_types::types::{Datum, EnumLabels, Io, RowShape, TypeLookup, TypeRef};
use sql_types::version::PostgresVersion;
use sql_types::{Oid, Result, SqlError, SqlState};
use std::sync::{Arc, Mutex, PoisonError};

/// Fails with 0A000 if the bindings of a new definition have a role: nothing would keep that role from being dropped.
pub fn reject_role_literals(bindings: &[(String, Oid)]) -> Result<()> {
    if bindings.iter().all(|(key, _)| role_of_key(key).is_none() || Bindings::is_inside(key)) {
        return Ok(());
    }
    Err(SqlError::new(SqlState::FEATURE_NOT_SUPPORTED, "constant of the type regrole cannot be used here"))
}

impl Binder<'_> {
    /// The text to read in place of a literal of a `reg…` type. The role that writes a qualified name needs USAGE on its
    /// schema; the users of a definition do not.
    pub(super) fn object_text(&self, ty: Oid, name: &str) -> Result<String> {
        self.text_of(ty, name, name)
    }

    /// `literal` stands for the name in the key of its binding.
    fn text_of(&self, ty: Oid, name: &str, literal: &str) -> Result<String> {
        let names = Names { catalog: self.catalog, session: self.session };
        if self.is_new() {
            names.require_schema_of(name)?;
        }
        let found = match &self.names {
            _ if name == "-" || name.bytes().all(|b| b.is_ascii_digit()) => None,
            // The expression of an index has the OID of its configuration, so a query needs it to match.
            Naming::Current if ty == Oid::REGCONFIG => names.reg_input(ty, name).ok().flatten(),
            Naming::Current => None,
            _ => match self.definition_object(ty, name, literal)? {
                None => return Ok(self.missing_object(ty, name)),
                found => found,
            },
        };
        Ok(found.map_or_else(|| name.to_owned(), |oid| oid.to_string()))
    }

    /// The object of a literal in a definition, which is recorded if it has no binding yet.
    fn definition_object(&self, ty: Oid, name: &str, literal: &str) -> Result<Option<Oid>> {
        let key = literal_key(ty, literal);
        let mut roles = self.stored_objects().iter().filter_map(|(key, _)| role_of_key(key));
        let role = roles.find(|(_, own)| ty == Oid::REGROLE && *own == literal).map(|(role, _)| role);
        if let Some(oid) = role.or_else(|| self.stored_type(&key).filter(|oid| *oid != Oid::NONE)) {
            return Ok(Some(oid));
        }
        let found = match self.is_new() {
            true => match (Names { catalog: self.catalog, session: self.session }).reg_input(ty, name) {
                Err(_) if ty == Oid::REGCLASS && self.may_name_new_relation() => None,
                found => found?,
            },
            false => self.unbound_object(ty, name),
        };
        match found {
            Some(role) if ty == Oid::REGROLE => self.note_type(&role_key(role, literal), Oid::NONE),
            Some(oid) if oid >= Oid::FIRST_USER => self.note_type(&key, oid),
            _ => {}
        }
        Ok(found)
    }

    /// Whether the text may belong to a column of a table that its statement has yet to create.
    fn may_name_new_relation(&self) -> bool {
        let is_value = matches!(self.names, Naming::Traced(TextKind::Value(..), _));
        self.home.is_none() && (is_value || self.clause == Clause::Default)
    }

    /// The object of a stored literal without a binding, by the rules in `search`.
    fn unbound_object(&self, ty: Oid, name: &str) -> Option<Oid> {
        let find = |path: &[Oid], version| {
            let database_name = self.session.database_name.clone();
            let mut session =
                SessionInfo { search_path: path.into(), database_name, ..SessionInfo::neutral() };
            session.format.postgres_version = version;
            Names { catalog: self.catalog, session: &session }.reg_input(ty, name).ok().flatten()
        };
        let of_extension =
            |schema| find(&[schema], PostgresVersion::V15).filter(|oid| *oid < Oid::FIRST_USER);
        (PostgresVersion::ALL.into_iter().find_map(|version| find(&[], version)))
            .or_else(|| self.catalog.extensions().find_map(|it| of_extension(it.schema)))
            .or_else(|| self.unbound(|schema| find(&[schema], PostgresVersion::V15)))
    }

    /// The text of a stored literal whose object does not exist. Reading it fails, whatever the search path is then.
    fn missing_object(&self, ty: Oid, name: &str) -> String {
        let has_no_schema = matches!(ty, Oid::REGROLE | Oid::REGNAMESPACE);
        if self.as_written || has_no_schema || name.contains('.') || self.may_name_new_relation() {
            return name.to_owned();
        }
        let names = Names { catalog: self.catalog, session: self.session };
        let home = self.home.and_then(|schema| names.schema(schema)).unwrap_or("pg_catalog");
        format!("{}.{name}", quote_identifier(home))
    }

    /// Whether the values of an array or row type hold those of a `reg…` type.
    pub(super) fn holds_objects(&self, ty: Oid) -> bool {
        let holds = |inner: Oid| {
            let inner = self.base_type(TypeRef::of(inner)).oid;
            is_reg(inner) || self.holds_objects(inner)
        };
        match self.element_of(ty) {
            Some(element) => holds(element),
            None => {
                self.catalog.row_shape(ty).is_some_and(|row| row.fields.iter().any(|it| holds(it.base.oid)))
            }
        }
    }

    /// As `object_text`, for a literal of such a type. One that is to be shown gets the current names of its objects.
    pub(super) fn objects_text(&self, ty: TypeRef, text: &str) -> Result<String> {
        let names = Names { catalog: self.catalog, session: self.session };
        let lookup = Placeholders { names, texts: Mutex::default() };
        let io = Io { fmt: &self.session.format, lookup: &lookup, now: Some(self.session.transaction_start) };
        // Invalid input is reported when the literal is read.
        let Ok(value) = io.input(ty, text) else { return Ok(text.to_owned()) };
        for (ty, name) in lookup.texts.lock().unwrap_or_else(PoisonError::into_inner).iter_mut() {
            *name = self.text_of(*ty, name, &format!("{}{name}", Bindings::INSIDE))?;
            if let Some(oid) = name.parse().ok().filter(|_| self.as_written) {
                let io = Io { lookup: &names, ..io };
                *name = io.to_text(*ty, &Datum::Oid(Oid(oid))).unwrap_or_default();
            }
        }
        Ok(io.to_text(ty.oid, &value).unwrap_or_else(|| text.to_owned()))
    }
}

/// Reads each name in a value as a placeholder, and prints the placeholder as the text that it has by then. The placeholders
/// count down from the largest OID.
struct Placeholders<'a> {
    names: Names<'a>,
    /// The `reg…` type and the text of each.
    texts: Mutex<Vec<(Oid, String)>>,
}

impl TypeLookup for Placeholders<'_> {
    fn enum_labels(&self, ty: Oid) -> Option<EnumLabels<'_>> {
        self.names.enum_labels(ty)
    }

    fn array_element(&self, ty: Oid) -> Option<Oid> {
        self.names.array_element(ty)
    }

    fn row_shape(&self, ty: Oid) -> Option<Arc<RowShape>> {
        self.names.row_shape(ty)
    }

    fn domain_base(&self, ty: Oid) -> Option<TypeRef> {
        self.names.domain_base(ty)
    }

    fn reg_input(&self, ty: Oid, name: &str) -> Result<Option<Oid>> {
        let mut texts = self.texts.lock().unwrap_or_else(PoisonError::into_inner);
        let placeholder = Oid(u32::MAX - texts.len() as u32);
        texts.push((ty, name.to_owned()));
        Ok(Some(placeholder))
    }

    fn reg_output(&self, _: Oid, value: Oid) -> Option<String> {
        let texts = self.texts.lock().unwrap_or_else(PoisonError::into_inner);
        let text = texts.get((u32::MAX - value.0) as usize).map(|(_, text)| text.clone());
        Some(text.unwrap_or_else(|| value.to_string()))
    }
}
