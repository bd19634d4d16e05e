//! Unquoted function bodies are bound when they are created, as views are.

use sql_bind::bind::{BindContext, ParamTypes, bind_body_statement, is_polymorphic};
use sql_catalog::catalog::{FunctionDescriptor, StoredQuery, UnquotedBody};
use sql_catalog::ir::{CteBody, Query};
use sql_runtime::access::ExecContext;
use sql_syntax::ddl::FunctionBody;
use sql_syntax::{Body, Statement};
use sql_types::{Result, SqlError, SqlState};

use crate::ddl::{respell, view};

/// `None`: the body is a string.
pub(super) fn bound(
    body: &FunctionBody,
    function: &FunctionDescriptor,
    cx: &ExecContext<'_>,
) -> Result<Option<UnquotedBody>> {
    let (statements, is_return) = match body {
        FunctionBody::Quoted(_) => return Ok(None),
        FunctionBody::Return(only) => (std::slice::from_ref(&**only), true),
        FunctionBody::Atomic(all) => (&all[..], false),
    };
    if function.args.iter().any(|arg| is_polymorphic(arg.ty.oid)) {
        let message = "SQL function with unquoted function body cannot have polymorphic arguments";
        return Err(SqlError::new(SqlState::INVALID_FUNCTION_DEFINITION, message));
    }
    let mut queries = vec![];
    for statement in statements {
        let (query, stored) = stored(statement, function, cx)?;
        if is_return && !is_one_value(&query) {
            return Err(SqlError::new(SqlState::SYNTAX_ERROR, "RETURN takes one expression")
                .at(statement.range.start));
        }
        queries.push(stored);
    }
    Ok(Some(UnquotedBody { is_return, queries }))
}

fn stored(
    statement: &Statement,
    function: &FunctionDescriptor,
    cx: &ExecContext<'_>,
) -> Result<(Query, StoredQuery)> {
    let not_built = |what| Err(SqlError::not_built(format!("{what} in an unquoted function body")));
    if !matches!(&statement.body, Body::Bindable(tree) if !matches!(**tree, sqlparser::ast::Statement::Call(_)))
    {
        return not_built("a utility statement");
    }
    let (catalog, search_path) = (cx.txn.catalog().snapshot(), &cx.info.search_path);
    let params = &mut ParamTypes::of_function(catalog, function);
    let (query, mut stored) =
        bind_body_statement(&mut BindContext { catalog, search_path, session: cx.info, params }, statement)?;
    if params.types().len() > function.args.len() {
        let message = format!("there is no parameter ${}", params.types().len());
        return Err(SqlError::new(SqlState::UNDEFINED_PARAMETER, message));
    }
    if query.ctes.iter().any(|cte| matches!(cte.body, CteBody::Modify(_))) {
        return not_built("a data-modifying WITH query");
    }
    if view::reads_temporary(cx, &stored) {
        return not_built("a temporary table");
    }
    sql_bind::bind::reject_role_literals(&stored.types)?;
    respell::fix_times(cx, &mut stored, Some(function));
    Ok((query, stored))
}

fn is_one_value(query: &Query) -> bool {
    query.targets.len() == 1
        && query.ranges.is_empty()
        && query.set_op.is_none()
        && query.group_by.is_empty()
        && [&query.filter, &query.having, &query.limit, &query.offset].iter().all(|part| part.is_none())
}
