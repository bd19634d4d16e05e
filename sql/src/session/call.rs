//! The function call protocol: a client names a function by its OID, and gets one value. It runs as the query that calls it,
//! with that query's privileges and plan.

use super::lifecycle::Session;
use super::plan_cache::Known;
use super::portals::{Formats, Portal};
use super::statements::Prepared;
use sql_catalog::catalog::{CatalogSnapshot, schema_name};
use sql_types::quote::quote_identifier;
use sql_types::registry::{ProcKind, Registry};
use sql_types::types::Datum;
use sql_types::{Oid, Result, SqlError, SqlState};
use std::sync::Arc;

/// What a call has to know of its function.
struct Signature {
    schema: String,
    name: String,
    args: Vec<Oid>,
    is_variadic: bool,
    /// Whether it gives one value and changes no transaction.
    is_plain: bool,
}

impl Signature {
    fn of(function: Oid, catalog: &CatalogSnapshot) -> Result<Signature> {
        if let Some(own) = Registry::get().proc(function) {
            return Ok(Signature {
                schema: "pg_catalog".to_owned(),
                name: own.name.to_owned(),
                args: own.args.to_vec(),
                is_variadic: own.variadic != Oid::NONE,
                is_plain: own.kind == ProcKind::Function && !own.returns_set,
            });
        }
        let found = catalog.function(function).ok_or_else(|| {
            let message = format!("function with OID {function} does not exist");
            SqlError::new(SqlState::UNDEFINED_FUNCTION, message)
        })?;
        Ok(Signature {
            schema: schema_name(catalog, found.schema),
            name: found.name.clone(),
            args: found.arg_types(),
            is_variadic: found.variadic,
            is_plain: !found.is_procedure && !found.returns_set,
        })
    }

    fn query(&self) -> String {
        let mut places: Vec<String> = (1..=self.args.len()).map(|number| format!("${number}")).collect();
        if let Some(last) = places.last_mut().filter(|_| self.is_variadic) {
            last.insert_str(0, "VARIADIC ");
        }
        let (schema, name) = (quote_identifier(&self.schema), quote_identifier(&self.name));
        format!("SELECT {schema}.{name}({})", places.join(", "))
    }
}

impl Session {
    /// The query that calls a function with this many arguments.
    pub fn function_call(&mut self, function: Oid, given: usize) -> Result<Arc<Prepared>> {
        self.begin_command();
        self.txn.check_not_failed()?;
        self.ensure_handle()?;
        let info = self.info()?;
        let signature = Signature::of(function, &info.catalog)?;
        if !signature.is_plain {
            let message = format!("cannot call function \"{}\" via fastpath interface", signature.name);
            return Err(SqlError::new(SqlState::FEATURE_NOT_SUPPORTED, message));
        }
        let wanted = signature.args.len();
        if given != wanted {
            let message =
                format!("function call message contains {given} arguments but function requires {wanted}");
            return Err(SqlError::new(SqlState::PROTOCOL_VIOLATION, message));
        }
        let text = signature.query();
        self.show_text(&text);
        if let Some(known) = self.known(&text, &signature.args) {
            return Ok(known);
        }
        let statement = sql_syntax::parse(&text)?.pop();
        let prepared = Arc::new(self.analyse_shared(statement, signature.args.clone())?);
        self.analysed.put(&text, signature.args.iter().copied(), Known::Prepared(prepared.clone()));
        Ok(prepared)
    }

    /// A portal that nobody can name.
    pub fn open_call(
        &mut self,
        prepared: Arc<Prepared>,
        values: Vec<Datum>,
        formats: Formats,
    ) -> Result<Portal> {
        self.portal(prepared, values, formats)
    }
}
