//! EXECUTE of a prepared statement, as far as a session and a function share it.

use super::{PlanContext, prepare};
use crate::expr::{CallContext, EvalContext, compile};
use sql_bind::bind::{self, BindContext, ParamTypes, assignment_text};
use sql_catalog::catalog::CatalogSnapshot;
use sql_catalog::ir::OutputColumn;
use sql_state::info::SessionInfo;
use sql_state::info::objects::StatementEntry;
use sql_syntax::lexer::{end_of, offset_of, tokens};
use sql_syntax::{Body, DdlStatement, Explain, SessionStatement, Statement};
use sql_types::quote::quote_literal;
use sql_types::types::format::OutputFormat;
use sql_types::types::{Datum, Io};
use sql_types::{Oid, Result, SqlError, SqlState};
use sqlparser::ast::{Ident, Statement as Tree};
use sqlparser::tokenizer::Token;
use std::sync::Arc;

/// Replaces the EXECUTE or DECLARE inside EXPLAIN or CREATE TABLE AS with the statement behind it, with the arguments in the
/// places of its parameters. Returns `None` for any other statement.
pub fn inlined(cx: &PlanContext, statement: &Statement) -> Result<Option<Statement>> {
    let Body::Explain(explain) = &statement.body else { return created_from(cx, statement) };
    let around = |inner: Statement| {
        let explain = Explain { statement: inner, ..Explain::clone(explain) };
        Statement { body: Body::Explain(Box::new(explain)), ..statement.clone() }
    };
    let Body::Session(session) = &explain.statement.body else {
        return Ok(created_from(cx, &explain.statement)?.map(around));
    };
    let inner = match &**session {
        SessionStatement::Declare { statement, .. } => Statement::clone(statement),
        SessionStatement::Execute { name, args } => {
            let (prepared, Some(_)) = revalidated(cx, name, args)? else { return Ok(None) };
            // Inside the statement, an argument could read its columns.
            let arguments = parse_one(&arguments_query(args, &prepared.params));
            arguments.and_then(|query| prepare(cx, &query, &[])).map_err(SqlError::unplaced)?;
            parse_one(&with_values(prepared.source(), &argument_texts(args, &prepared.params))?)?
        }
        _ => return Ok(None),
    };
    Ok(Some(around(inner)))
}

/// Inlines the query of CREATE TABLE AS EXECUTE, whose arguments are computed once.
fn created_from(cx: &PlanContext, statement: &Statement) -> Result<Option<Statement>> {
    let Body::OwnDdl(definition) = &statement.body else { return Ok(None) };
    let DdlStatement::CreateTableAs(create) = &**definition else { return Ok(None) };
    let Body::Session(session) = &create.query.body else { return Ok(None) };
    let SessionStatement::Execute { name, args } = &**session else { return Ok(None) };
    if create.materialized {
        return Err(SqlError::new(SqlState::SYNTAX_ERROR, "syntax error at or near \"EXECUTE\"")
            .at(create.query.range.start));
    }
    let (prepared, query) = revalidated(cx, name, args)?;
    let is_query =
        query.is_some_and(|it| matches!(&it.body, Body::Bindable(tree) if matches!(**tree, Tree::Query(_))));
    let Some(columns) = prepared.columns.as_ref().filter(|_| is_query) else {
        return Err(SqlError::new(SqlState::WRONG_OBJECT_TYPE, "prepared statement is not a SELECT"));
    };
    let literal = |(arg, ty): (&String, &Oid)| -> Result<String> {
        let (base, value) = constant(&cx.catalog, &cx.info, arg).map_err(SqlError::unplaced)?;
        // The session's format may lose digits and time zones.
        let call = CallContext::new(&cx.info, &cx.catalog);
        let text = Io { fmt: &OutputFormat::default(), ..call.io() }.to_text(base, &value);
        let text = text.map_or_else(|| "NULL".to_owned(), |text| quote_literal(&text));
        Ok(assignment_text(&text, *ty, None))
    };
    let args = argument_texts(args, &prepared.params);
    let values = args.iter().zip(&prepared.params).map(literal).collect::<Result<Vec<_>>>()?;
    let mut create = create.clone();
    *create.query = parse_one(&with_values(prepared.source(), &values)?)?;
    let unnamed = columns.iter().skip(create.columns.len());
    create.columns.extend(unnamed.map(|column| Ident::with_quote('"', column.name.clone())));
    Ok(Some(Statement {
        body: Body::OwnDdl(Box::new(DdlStatement::CreateTableAs(create))),
        ..statement.clone()
    }))
}

/// Looks up a statement, and checks that it takes these arguments and still has its result type.
fn revalidated(cx: &PlanContext, name: &str, args: &[String]) -> Result<(StatementEntry, Option<Statement>)> {
    let entry = cx.info.objects.statement(name)?;
    check_count(name, args.len(), entry.params.len())?;
    let statement = sql_syntax::parse(entry.source())?.pop();
    if let Some(statement @ Statement { body: Body::Bindable(_), .. }) = &statement {
        let plan = prepare(cx, statement, &entry.params).map_err(SqlError::unplaced)?;
        check_result_type(entry.columns.as_deref(), plan.columns.as_deref())?;
    }
    Ok((entry, statement))
}

fn parse_one(text: &str) -> Result<Statement> {
    sql_syntax::parse(text)?.pop().ok_or_else(|| SqlError::internal("no statement"))
}

/// Fails with 0A000 if a replanned statement has other columns.
pub fn check_result_type(old: Option<&[OutputColumn]>, new: Option<&[OutputColumn]>) -> Result<()> {
    let shape = |columns: &[OutputColumn]| Vec::from_iter(columns.iter().map(|it| (it.name.clone(), it.ty)));
    if old.map(shape) == new.map(shape) {
        return Ok(());
    }
    Err(SqlError::new(SqlState::FEATURE_NOT_SUPPORTED, "cached plan must not change result type"))
}

/// Returns the query that computes the arguments of EXECUTE.
pub fn arguments_query(args: &[String], types: &[Oid]) -> String {
    format!("SELECT {}", argument_texts(args, types).join(", "))
}

/// 42601 for another number of values than a statement has parameters.
pub fn check_count(name: &str, given: usize, wanted: usize) -> Result<()> {
    if given == wanted {
        return Ok(());
    }
    let message = format!("wrong number of parameters for prepared statement \"{name}\"");
    Err(SqlError::new(SqlState::SYNTAX_ERROR, message)
        .with_detail(format!("Expected {wanted} parameters but got {given}.")))
}

/// Returns the arguments of EXECUTE as expressions of their parameters' types.
fn argument_texts(args: &[String], types: &[Oid]) -> Vec<String> {
    let numbered = (1..).zip(args.iter().zip(types));
    numbered.map(|(number, (arg, ty))| assignment_text(arg, *ty, Some(number))).collect()
}

/// A statement's text with values in the places of `$n`.
fn with_values(text: &str, values: &[String]) -> Result<String> {
    let (mut out, mut from) = (String::new(), 0);
    for token in tokens(text)? {
        let Token::Placeholder(name) = &token.token else { continue };
        let value = name[1..].parse::<usize>().ok().and_then(|n| values.get(n.checked_sub(1)?));
        if let (Some(value), Some(start), Some(end)) = (value, offset_of(token.span), end_of(token.span)) {
            out += &text[from..start];
            out += value;
            from = end;
        }
    }
    out += &text[from..];
    Ok(out)
}

/// An expression's type and value; it reads no table.
pub fn constant(catalog: &CatalogSnapshot, info: &Arc<SessionInfo>, text: &str) -> Result<(Oid, Datum)> {
    let mut params = ParamTypes::default();
    let search_path = &info.search_path;
    let mut cx = BindContext { catalog, search_path, session: info, params: &mut params };
    let expr = bind::bind_expr(&mut cx, text, &sql_syntax::expression(text)?, None, None)?;
    let eval = EvalContext { call: CallContext::new(info, catalog), params: &[] };
    Ok((expr.ty.oid, compile(&expr, &|_| None)?.eval(&eval, &[])?))
}
