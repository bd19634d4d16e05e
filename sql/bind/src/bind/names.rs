//! Names of objects as a session sees them: in and out of the `reg…` types, search path, visibility.

mod collation;
pub mod function;
mod lookup;
mod operator;
mod reg;
mod saga;
mod text_search;

use sql_catalog::catalog::builtin::definition::File;
use sql_catalog::catalog::{CatalogSnapshot, Descriptor, virtual_table_by_oid, virtual_table_in};
use sql_catalog::privilege::item::{item_text, read_item};
use sql_catalog::privilege::object::require_schema;
use sql_state::info::{SessionInfo, with_pg_catalog};
use sql_syntax::words::Privileges;
use sql_types::oid::derived;
use sql_types::quote::quote_identifier;
use sql_types::registry::{OperatorRow, ProcRow, Registry};
use sql_types::types::{self, EnumLabels, RowShape, TypeLookup, TypeRef};
use sql_types::{Oid, Result, SqlError, SqlState};
use std::sync::{Arc, OnceLock};

/// Looks names up and prints them.
#[derive(Clone, Copy)]
pub struct Names<'a> {
    pub catalog: &'a CatalogSnapshot,
    pub session: &'a SessionInfo,
}

/// An index of the built-in catalogs: a relation without rows of its own.
#[derive(Clone, Copy, Debug)]
pub struct BuiltinIndex {
    pub oid: Oid,
    pub schema: Oid,
    pub name: &'static str,
    pub shared: bool,
}

pub fn builtin_indexes() -> &'static [BuiltinIndex] {
    static INDEXES: OnceLock<Vec<BuiltinIndex>> = OnceLock::new();
    INDEXES.get_or_init(|| {
        let file = File::open("pg_class");
        let indexes = file.rows().filter(|row| file.text(row, "relkind") == "i");
        indexes
            .map(|row| BuiltinIndex {
                oid: file.oid(&row, "oid"),
                schema: file.oid(&row, "relnamespace"),
                name: file.text(&row, "relname"),
                shared: file.text(&row, "relisshared") == "t",
            })
            .collect()
    })
}

pub fn builtin_index(oid: Oid) -> Option<&'static BuiltinIndex> {
    builtin_indexes().iter().find(|index| index.oid == oid)
}

/// The schema of a relation's descriptor; `None` for anything else.
pub(super) fn schema_of(descriptor: &Descriptor) -> Option<Oid> {
    match descriptor {
        Descriptor::Table(d) => Some(d.schema),
        Descriptor::Index(d) => Some(d.schema),
        Descriptor::Sequence(d) => Some(d.schema),
        Descriptor::View(d) => Some(d.schema),
        Descriptor::Composite(d) => Some(d.schema),
        _ => None,
    }
}

impl Names<'_> {
    /// The schemas that unqualified names are looked for in, `pg_catalog` included.
    pub fn path(&self) -> Vec<Oid> {
        let mut path = self.session.schemas(&self.session.search_path, self.catalog);
        if !path.contains(&Oid::PG_CATALOG) {
            path.insert(0, Oid::PG_CATALOG);
        }
        // Temporary relations hide all others, unless the path says where they come.
        let own = self.session.temporary_schema(self.catalog).filter(|own| !path.contains(own));
        path.splice(0..0, own);
        path
    }

    pub fn schema(&self, oid: Oid) -> Option<&str> {
        match self.catalog.get(oid).map(|d| &**d) {
            Some(Descriptor::Schema(schema)) => Some(&schema.name),
            _ => (oid == Oid(99)).then_some("pg_toast"),
        }
    }

    pub fn role(&self, oid: Oid) -> Option<&str> {
        self.catalog.role_by_oid(oid).map(|role| role.name.as_str())
    }

    pub fn role_named(&self, name: &str) -> Option<Oid> {
        self.catalog.role(name).map(|role| role.oid)
    }

    /// Schema and name of a relation: the user's, a virtual table, or an index of one.
    pub fn relation(&self, oid: Oid) -> Option<(Oid, &str)> {
        if let Some(descriptor) = self.catalog.get(oid) {
            return Some((schema_of(descriptor)?, descriptor.name()));
        }
        if let Some(table) = virtual_table_by_oid(oid) {
            return Some((table.schema, table.name));
        }
        builtin_index(oid).map(|index| (index.schema, index.name))
    }

    /// The relation of that name in a schema.
    pub fn relation_in(&self, schema: Oid, name: &str) -> Option<Oid> {
        let own = || self.catalog.relation(schema, name).map(|found| found.oid());
        match self.schema(schema)? {
            builtin @ ("pg_catalog" | "information_schema") => {
                virtual_table_in(self.session.postgres_version(), builtin, name)
                    .map(|table| table.oid)
                    .or_else(|| {
                        builtin_indexes().iter().find(|i| i.schema == schema && i.name == name).map(|i| i.oid)
                    })
                    .or_else(own)
            }
            _ => own(),
        }
    }

    /// The relation that an unqualified name finds.
    pub fn visible_relation(&self, name: &str) -> Option<Oid> {
        self.path().into_iter().find_map(|schema| self.relation_in(schema, name))
    }

    /// The relation that a possibly qualified name in SQL's spelling means. `None`: there is none; 42602 for a text that is not
    /// a name.
    pub fn find_relation(&self, text: &str) -> Result<Option<Oid>> {
        let parts = split(text)?;
        if parts.len() > 3 {
            let message = format!("improper relation name (too many dotted names): {}", parts.join("."));
            return Err(SqlError::new(SqlState::SYNTAX_ERROR, message));
        }
        Ok(match &parts[..] {
            [name] => self.visible_relation(name),
            [schema, name] if schema == "pg_temp" => {
                self.session.temporary_schema(self.catalog).and_then(|s| self.relation_in(s, name))
            }
            [schema, name] => self.catalog.schema(schema).and_then(|s| self.relation_in(s, name)),
            [database, schema, name] if **database == *self.session.database_name => {
                self.catalog.schema(schema).and_then(|s| self.relation_in(s, name))
            }
            _ => None,
        })
    }

    /// 42501 if the text is the qualified name of an object, and the role has no USAGE on its schema.
    pub fn require_schema_of(&self, text: &str) -> Result<()> {
        let (catalog, session) = (self.catalog, self.session);
        if session.superuser || session.role == Oid::NONE {
            return Ok(());
        }
        match self.qualifier(text).filter(|schema| Some(*schema) != session.temporary_schema(catalog)) {
            Some(schema) => require_schema(catalog, session.role, schema, Privileges::USAGE),
            None => Ok(()),
        }
    }

    /// The schema in `schema.name` or `schema.name(arguments)`.
    pub(super) fn qualifier(&self, text: &str) -> Option<Oid> {
        if !text.contains('.') {
            return None;
        }
        let end = lookup::outside_quotes(text, |c, _| c == '(').first().copied().unwrap_or(text.len());
        let parts = split(&text[..end]).or_else(|_| split(text)).ok()?;
        let [.., schema, _] = &parts[..] else { return None };
        self.catalog.schema(schema)
    }

    /// A relation's name, qualified unless the search path finds it.
    pub fn relation_shown(&self, oid: Oid) -> Option<String> {
        let (schema, name) = self.relation(oid)?;
        let quoted = quote_identifier(name);
        if self.visible_relation(name) == Some(oid) {
            return Some(quoted);
        }
        Some(format!("{}.{quoted}", quote_identifier(self.schema(schema)?)))
    }

    /// A relation's name with its schema.
    pub fn relation_qualified(&self, oid: Oid) -> Option<String> {
        let (schema, name) = self.relation(oid)?;
        Some(format!("{}.{}", quote_identifier(self.schema(schema)?), quote_identifier(name)))
    }

    /// Schema and name of a type that is not built in: an enum, a row type, or an array of them.
    pub fn user_type(&self, oid: Oid) -> Option<(Oid, String)> {
        if let Some(schema) = self.catalog.schema_by_extension(oid) {
            return Some((schema, Registry::get().type_by_oid(oid)?.name.to_owned()));
        }
        if let Some(relation) = derived::relation_of_row_type(oid) {
            let (schema, name) = self.relation(relation)?;
            return Some((schema, name.to_owned()));
        }
        if let Some(relation) = derived::relation_of_row_array(oid) {
            let (schema, name) = self.relation(relation)?;
            return Some((schema, format!("_{name}")));
        }
        if let Some(Descriptor::Type(ty)) = self.catalog.get(oid).map(|d| &**d) {
            return Some((ty.schema, ty.name.clone()));
        }
        let element = self.element_descriptor(oid)?;
        Some((element.schema, format!("_{}", element.name)))
    }

    fn element_descriptor(&self, array: Oid) -> Option<&sql_catalog::catalog::TypeDescriptor> {
        self.catalog.type_by_oid(self.catalog.user_array_element(array)?)
    }

    /// The type that an unqualified catalog name finds.
    pub fn visible_type(&self, name: &str) -> Option<Oid> {
        self.path().into_iter().find_map(|schema| match schema {
            Oid::PG_CATALOG => Registry::get().type_by_name(name).map(|row| row.oid),
            schema => self.catalog.type_named(schema, name),
        })
    }

    /// Whether a type that is not built in is found by its name alone; `None`: there is no such type.
    pub fn type_is_visible(&self, oid: Oid) -> Option<bool> {
        let oid = self.catalog.user_array_element(oid).unwrap_or(oid);
        let (_, name) = self.user_type(oid)?;
        Some(self.visible_type(&name) == Some(oid))
    }

    /// A type's name as `format_type` prints it.
    pub fn format_type(&self, oid: Oid, typmod: i32) -> String {
        let Some(name) = self.type_name(oid) else { return types::format_type(oid, typmod) };
        match name.strip_suffix("[]").zip(Registry::get().array_element(oid)) {
            Some((name, element)) => format!("{name}{}[]", types::typmod_out(element, typmod)),
            None => name + &types::typmod_out(oid, typmod),
        }
    }

    /// A type's name where no modifier is meant: `character`, where `format_type` says `bpchar`.
    pub fn type_shown(&self, oid: Oid) -> String {
        self.type_name(oid).unwrap_or_else(|| types::format_type_be(oid))
    }

    /// The schema of a built-in or extension function. `None` if its extension is not installed.
    pub fn schema_of_proc(&self, row: &ProcRow) -> Option<&str> {
        match row.namespace {
            Oid::NONE => self.schema(self.catalog.schema_by_extension(row.oid)?),
            schema => self.schema(schema),
        }
    }

    /// The same functions, restricted to those available in the database.
    pub fn procs(&self) -> impl Iterator<Item = &'static ProcRow> {
        let procs =
            Registry::get().procs().iter().filter(move |row| row.since <= self.session.postgres_version());
        procs.filter(move |row| {
            row.namespace != Oid::NONE || self.catalog.schema_by_extension(row.oid).is_some()
        })
    }

    /// Whether the search path finds an object of an extension.
    pub fn is_in_path(&self, object: Oid) -> bool {
        self.catalog.schema_by_extension(object).is_some_and(|schema| self.path().contains(&schema))
    }

    /// The name of an object that PostgreSQL or an extension brings, qualified unless the search path finds it.
    pub fn shown(&self, object: Oid, name: &str) -> String {
        let name = quote_identifier(name);
        match self.catalog.schema_by_extension(object) {
            Some(schema) if !self.path().contains(&schema) => {
                format!("{}.{name}", self.schema(schema).map(quote_identifier).unwrap_or_default())
            }
            _ => name,
        }
    }

    /// Whether a schema that comes before `pg_catalog` has a type of that name.
    fn hides_type(&self, name: &str) -> bool {
        let schemas = self.session.before_pg_catalog(&self.session.search_path, self.catalog);
        schemas.into_iter().any(|schema| self.catalog.type_named(schema, name).is_some())
    }

    /// The qualified name of a built-in type or its array, if another type hides it. None hides those that have keywords.
    fn hidden_type_name(&self, ty: Oid) -> Option<String> {
        let (registry, element) = (Registry::get(), Registry::get().array_element(ty));
        let row = registry.type_by_oid(element.unwrap_or(ty)).filter(|row| self.hides_type(row.name))?;
        let is_keyword = types::format_type_be(row.oid) != row.name
            || matches!(row.oid, Oid::NUMERIC | Oid::INTERVAL | Oid::BIT | Oid::JSON);
        (!is_keyword).then(|| format!("pg_catalog.{}{}", row.name, if element.is_some() { "[]" } else { "" }))
    }

    /// The schema that the name of a built-in or extension object needs, because the search path lacks it or has a
    /// namesake before it.
    fn needed_schema(&self, object: Oid, has_namesake: impl Fn(Oid) -> bool) -> Option<String> {
        let schema = self.catalog.schema_by_extension(object).unwrap_or(Oid::PG_CATALOG);
        let first = with_pg_catalog(&self.session.search_path).find(|it| *it == schema || has_namesake(*it));
        (first != Some(schema)).then(|| self.schema(schema).map(quote_identifier).unwrap_or_default())
    }

    /// An operator as expressions show it.
    pub fn operator_shown(&self, row: &OperatorRow) -> String {
        let has_namesake = |schema| {
            let mut all = self.catalog.operators_named(row.name);
            all.any(|it| (it.schema, it.left, it.right) == (schema, row.left, row.right))
        };
        let schema = self.needed_schema(row.oid, has_namesake);
        schema.map_or_else(|| row.name.to_owned(), |schema| format!("OPERATOR({schema}.{})", row.name))
    }

    /// A function's name, qualified unless the search path finds it.
    pub fn function_shown(&self, row: &ProcRow) -> String {
        let name = quote_identifier(row.name);
        let has_namesake =
            |schema| self.catalog.functions_named(schema, row.name).any(|it| it.arg_types()[..] == *row.args);
        let schema = match row.namespace {
            Oid::PG_CATALOG | Oid::NONE => self.needed_schema(row.oid, has_namesake),
            _ => Some("information_schema".to_owned()),
        };
        schema.map_or_else(|| name.clone(), |schema| format!("{schema}.{name}"))
    }
}

/// Checks no domains: values that come from outside are read through `expr::CallContext`.
impl TypeLookup for Names<'_> {
    fn acl_item(&self, text: &str) -> Result<String> {
        Ok(item_text(&read_item(text, self.catalog)?, self.catalog))
    }

    fn enum_labels(&self, ty: Oid) -> Option<EnumLabels<'_>> {
        self.catalog.type_by_oid(ty)?.enum_labels()
    }

    fn array_element(&self, ty: Oid) -> Option<Oid> {
        self.catalog.user_array_element(ty)
    }

    fn row_shape(&self, ty: Oid) -> Option<Arc<RowShape>> {
        self.catalog.row_shape(ty)
    }

    fn domain_base(&self, ty: Oid) -> Option<TypeRef> {
        self.catalog.domain_base(ty)
    }

    fn type_name(&self, ty: Oid) -> Option<String> {
        if ty < Oid::FIRST_USER && self.catalog.schema_by_extension(ty).is_none() {
            return self.hidden_type_name(ty);
        }
        if let Some(element) = self.array_element(ty) {
            return self.type_name(element).map(|name| name + "[]");
        }
        let (schema, name) = self.user_type(ty)?;
        let quoted = quote_identifier(&name);
        if self.visible_type(&name) == Some(ty) {
            return Some(quoted);
        }
        Some(format!("{}.{quoted}", quote_identifier(self.schema(schema)?)))
    }

    fn reg_input(&self, ty: Oid, name: &str) -> Result<Option<Oid>> {
        self.require_schema_of(name)?;
        match ty {
            Oid::REGCLASS => self.find_relation(name)?.map(Some).ok_or_else(|| {
                let parts = split(name).unwrap_or_else(|_| vec![name.to_owned()]);
                if let [.., schema, _] = &parts[..]
                    && self.catalog.schema(schema).is_none()
                {
                    let message = format!("schema \"{schema}\" does not exist");
                    return SqlError::new(SqlState::INVALID_SCHEMA_NAME, message);
                }
                let message = format!("relation \"{}\" does not exist", parts.join("."));
                SqlError::new(SqlState::UNDEFINED_TABLE, message)
            }),
            Oid::REGTYPE => self.type_meant(name).map(Some),
            Oid::REGNAMESPACE => {
                let schema = self.single(name)?;
                let missing = || {
                    let message = format!("schema \"{schema}\" does not exist");
                    SqlError::new(SqlState::INVALID_SCHEMA_NAME, message)
                };
                self.catalog.schema(&schema).map(Some).ok_or_else(missing)
            }
            Oid::REGROLE => {
                let role = self.single(name)?;
                let missing =
                    || SqlError::new(SqlState::UNDEFINED_OBJECT, format!("role \"{role}\" does not exist"));
                self.role_named(&role).map(Some).ok_or_else(missing)
            }
            Oid::REGPROCEDURE => self.procedure_meant(name).map(Some),
            Oid::REGPROC => self.function_meant(name).map(Some),
            ty => reg::input(self, ty, name),
        }
    }

    fn reg_output(&self, ty: Oid, value: Oid) -> Option<String> {
        match ty {
            Oid::REGCLASS => self.relation_shown(value),
            Oid::REGTYPE => self.type_name(value),
            Oid::REGNAMESPACE => self.schema(value).map(quote_identifier),
            Oid::REGROLE => self.role(value).map(quote_identifier),
            ty => reg::output(self, ty, value),
        }
    }
}

impl Names<'_> {
    /// A user-defined type by the name that SQL writes; `None` leaves it to the built-in ones.
    pub fn find_type(&self, text: &str) -> Option<Oid> {
        let (element, is_array) = match text.trim().strip_suffix("[]") {
            Some(element) => (element, true),
            None => (text, false),
        };
        if types::builtin_type_named(element).is_some() {
            return None;
        }
        let parts = split(element).ok()?;
        let found = match &parts[..] {
            [name] => self.path().into_iter().find_map(|schema| self.catalog.type_named(schema, name)),
            [schema, name] => {
                self.catalog.schema(schema).and_then(|schema| self.catalog.type_named(schema, name))
            }
            _ => None,
        }?;
        if !is_array {
            return Some(found);
        }
        self.catalog.user_array_of(found)
    }
}

/// The parts of a dotted name in SQL's spelling: folded unless quoted. 42602 for no name.
pub fn split(text: &str) -> Result<Vec<String>> {
    let invalid = || SqlError::new(SqlState::INVALID_NAME, "invalid name syntax");
    let mut parts = Vec::new();
    let mut rest = text.trim();
    loop {
        let (part, tail) = match rest.strip_prefix('"') {
            Some(quoted) => quoted_part(quoted).ok_or_else(invalid)?,
            None => {
                let end = rest.find(|c: char| c == '.' || c.is_whitespace()).unwrap_or(rest.len());
                (rest[..end].to_lowercase(), &rest[end..])
            }
        };
        if part.is_empty() {
            return Err(invalid());
        }
        parts.push(part);
        let tail = tail.trim_start();
        match tail.strip_prefix('.') {
            Some(tail) => rest = tail.trim_start(),
            None if tail.is_empty() => return Ok(parts),
            None => return Err(invalid()),
        }
    }
}

/// A quoted identifier after its opening quote, and what follows the closing one.
fn quoted_part(text: &str) -> Option<(String, &str)> {
    let (mut part, mut rest) = (String::new(), text);
    loop {
        let end = rest.find('"')?;
        part.push_str(&rest[..end]);
        rest = &rest[end + 1..];
        match rest.strip_prefix('"') {
            Some(more) => {
                part.push('"');
                rest = more;
            }
            None => return Some((part, rest)),
        }
    }
}
