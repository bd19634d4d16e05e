//! `LANGUAGE internal`: another name for a built-in function. It is stored as an SQL function that calls that one.

use sql_catalog::catalog::FunctionDescriptor;
use sql_syntax::words::FunctionLanguage;
use sql_types::quote::quote_identifier;
use sql_types::registry::{ProcKind, Registry};
use sql_types::{Oid, Result, SqlError, SqlState};

/// Replaces the symbol in the body by the call.
pub(super) fn resolve(function: &mut FunctionDescriptor) -> Result<()> {
    let symbol = std::mem::take(&mut function.body);
    let mut named = Registry::get()
        .procs()
        .iter()
        .filter(|row| row.src == symbol && row.namespace == Oid::PG_CATALOG)
        .peekable();
    if named.peek().is_none() {
        return Err(SqlError::new(
            SqlState::UNDEFINED_FUNCTION,
            format!("there is no built-in function named \"{symbol}\""),
        ));
    }
    let types = function.arg_types();
    let builtin = named.find(|row| {
        (row.kind, row.ret, row.returns_set)
            == (ProcKind::Function, function.returns.oid, function.returns_set)
            && row.args.len() == types.len()
            && row.args.iter().zip(&types).all(|(own, given)| own == given || *own == Oid::ANY)
    });
    let builtin = builtin
        .ok_or_else(|| SqlError::not_built(format!("the built-in function {symbol} under other types")))?;
    let argument =
        |n: usize| format!("{}${n}", if function.variadic && n == types.len() { "VARIADIC " } else { "" });
    let arguments: Vec<String> = (1..=types.len()).map(argument).collect();
    function.body = format!("SELECT pg_catalog.{}({})", quote_identifier(builtin.name), arguments.join(", "));
    (function.language, function.symbol) = (FunctionLanguage::Sql, Some(symbol));
    function.cost.get_or_insert(1.0);
    Ok(())
}
