//! The names of user-defined functions.

use sql_catalog::catalog::FunctionDescriptor;
use sql_types::quote::quote_identifier;
use sql_types::registry::Registry;

use super::Names;

/// The function's name, qualified unless the search path finds it.
pub fn shown(names: &Names<'_>, function: &FunctionDescriptor) -> String {
    let types = function.arg_types();
    let mut visible = names.path().into_iter().filter(|schema| {
        let mut builtin = Registry::get().procs_named_in(names.session.postgres_version(), &function.name);
        let mut brought = Registry::get().extension_procs_named(&function.name).iter();
        builtin.any(|row| row.namespace == *schema && *row.args == types[..])
            || brought.any(|row| {
                names.catalog.schema_by_extension(row.oid) == Some(*schema) && *row.args == types[..]
            })
            || names.catalog.functions_named(*schema, &function.name).any(|f| f.arg_types() == types)
    });
    if visible.next() == Some(function.schema) {
        quote_identifier(&function.name)
    } else {
        qualified(names, function)
    }
}

/// The function's name with its schema.
pub fn qualified(names: &Names<'_>, function: &FunctionDescriptor) -> String {
    let schema = names.schema(function.schema).map(quote_identifier).unwrap_or_default();
    format!("{schema}.{}", quote_identifier(&function.name))
}
