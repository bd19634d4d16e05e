//! Values of domains: the constraints that they have to meet, compiled once per catalog snapshot.

use super::{Compiled, EvalContext, StoredCalls, compile};
use sql_bind::bind::{PredicateKind, bind_stored_predicate};
use sql_catalog::catalog::{CatalogSnapshot, domain_row, schema_name};
use sql_catalog::ir::Expr;
use sql_types::types::{Datum, TypeRef};
use sql_types::{Oid, Result, SqlError, SqlState};
use std::sync::Arc;

/// A CHECK of a domain, over the value alone.
#[derive(Debug)]
pub struct DomainCheck(Compiled, StoredCalls);

impl DomainCheck {
    /// Whether a value passes: the constraint is true or null.
    pub fn holds(&self, eval: &EvalContext<'_>, value: &Datum) -> Result<bool> {
        // A function in a check may make a value of the same domain.
        sql_types::stack::check_call()?;
        self.1.require(eval)?;
        let check = || self.0.eval(eval, std::slice::from_ref(value));
        let verdict = eval.call.around.map_or_else(check, |calls| calls.without_session(check))?;
        Ok(!matches!(verdict, Datum::Bool(false)))
    }
}

/// Binds the text of a domain's check; in it, `value` is the value.
pub fn bind_domain_check(catalog: &CatalogSnapshot, base: TypeRef, text: &str) -> Result<DomainCheck> {
    let predicate = domain_predicate(catalog, base, text)?;
    Ok(DomainCheck(compile(&predicate, &|_| Some(0))?, StoredCalls::of(&predicate, catalog)))
}

pub(crate) fn domain_predicate(catalog: &CatalogSnapshot, base: TypeRef, text: &str) -> Result<Expr> {
    bind_stored_predicate(catalog, text, &domain_row(base), PredicateKind::Check)
}

/// Everything that a domain requires of a value, its base domains' constraints first.
#[derive(Debug)]
pub struct DomainRules {
    oid: Oid,
    name: String,
    levels: Vec<Level>,
}

#[derive(Debug)]
struct Level {
    not_null: bool,
    checks: Vec<(String, DomainCheck)>,
}

impl DomainRules {
    /// The constraints of a domain, compiled once per snapshot.
    pub fn of(catalog: &CatalogSnapshot, domain: Oid) -> Result<Arc<DomainRules>> {
        catalog.compiled.get_or_make(domain, || DomainRules::new(catalog, domain).map(Arc::new))
    }

    fn new(catalog: &CatalogSnapshot, domain: Oid) -> Result<DomainRules> {
        let mut levels = vec![];
        let mut oid = domain;
        while let Some(domain) = catalog.domain(oid) {
            // Binding a check follows the whole chain of domains below it.
            sql_types::interrupt::check(levels.len())?;
            let check = |c: &sql_catalog::catalog::CheckConstraint| {
                Ok((c.name.clone(), bind_domain_check(catalog, domain.base, &c.expr)?))
            };
            levels.push(Level {
                not_null: domain.not_null,
                checks: domain.checks.iter().map(check).collect::<Result<_>>()?,
            });
            oid = domain.base.oid;
        }
        levels.reverse();
        let name = catalog.get(domain).map_or_else(String::new, |d| d.name().to_owned());
        Ok(DomainRules { oid: domain, name, levels })
    }

    /// Reports 23502 or 23514 for a value that the domain does not have.
    pub fn check(&self, eval: &EvalContext<'_>, value: &Datum) -> Result<()> {
        for level in &self.levels {
            let rejected = |code, message| {
                let ty = eval.call.catalog.type_by_oid(self.oid);
                let schema = ty.map_or_else(String::new, |ty| schema_name(eval.call.catalog, ty.schema));
                SqlError::new(code, message).with_schema(schema).with_data_type(self.name.clone())
            };
            if level.not_null && value.is_null() {
                let message = format!("domain {} does not allow null values", self.name);
                return Err(rejected(SqlState::NOT_NULL_VIOLATION, message));
            }
            for (name, check) in &level.checks {
                if !check.holds(eval, value)? {
                    let message =
                        format!("value for domain {} violates check constraint \"{name}\"", self.name);
                    return Err(rejected(SqlState::CHECK_VIOLATION, message).with_constraint(name.clone()));
                }
            }
        }
        Ok(())
    }
}
