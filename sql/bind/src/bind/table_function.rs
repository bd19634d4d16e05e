//! Functions in FROM: one, or several side by side, with the columns that they give.

use super::Binder;
use super::budget::check_function_columns;
use super::coerce::place;
use super::collation::output_type;
use super::from::numbered;
use super::scope::Clause;
use sql_catalog::ir::{CastKind, Expr, ExprKind, FromEntry, FromItem, FromKind, TableFunction};
use sql_syntax::lexer::offset_of;
use sql_syntax::rewrite::{FUNCTION, ROWS_FROM, mark_of};
use sql_types::registry::Registry;
use sql_types::types::TypeRef;
use sql_types::{Oid, Result, SqlError, SqlState};
use sqlparser::ast::{self, FunctionArg, FunctionArgExpr, ObjectName, TableAlias};

impl Binder<'_> {
    /// `f(…) [WITH ORDINALITY] [AS …]`, `ROWS FROM (f(…), g(…)) …`, `unnest(a, b) …`.
    pub(super) fn function_range(
        &mut self,
        name: &ObjectName,
        args: &[FunctionArg],
        alias: Option<&TableAlias>,
        ordinality: bool,
    ) -> Result<FromItem> {
        let own = name.0.last().and_then(|p| p.as_ident());
        let calls = match own {
            Some(ident) if mark_of(ident) == Some("xmltable") && !ordinality => {
                return self.xml_table(&call(name, args), alias);
            }
            Some(ident) if mark_of(ident) == Some(ROWS_FROM) => {
                let calls = args.iter().map(separate_call).collect::<Result<Vec<_>>>()?;
                calls.into_iter().flat_map(each_array).collect()
            }
            _ => each_array(call(name, args)),
        };
        if let [only] = &calls[..]
            && own.is_some_and(|name| mark_of(name).is_none())
            && let Some(table) = self.json_table(only, alias, ordinality)?
        {
            return Ok(table);
        }
        let named = alias.filter(|a| mark_of(&a.name) != Some(FUNCTION));
        let several = calls.iter().filter(|call| !is_definition(call)).count() > 1;
        let mut functions = Vec::with_capacity(calls.len());
        let mut calls = calls.into_iter().peekable();
        while let Some(call) = calls.next() {
            let defined = match calls.next_if(is_definition) {
                Some(list) => self.listed_columns(&list)?,
                None => self.defined_columns(alias)?,
            };
            let called = call.name.0.last().and_then(|p| p.as_ident());
            let called = called.map(|i| self.written_name(&i.value)).unwrap_or_default();
            let shown = named.filter(|_| !several).map_or(called, |a| a.name.value.clone());
            let bound = self.expr_in(Clause::From, &ast::Expr::Function(call))?;
            functions.push(self.table_function(bound, &shown, defined)?);
        }
        let own = own.filter(|i| mark_of(i).is_none()).map(|i| self.written_name(&i.value));
        let shown = named.map_or_else(|| own.unwrap_or_default(), |a| a.name.value.clone());
        let mut columns: Vec<(String, TypeRef)> =
            functions.iter().flat_map(|f| f.columns.iter().cloned()).collect();
        if ordinality {
            columns.push(("ordinality".into(), self.ty(Oid::INT8)));
        }
        check_function_columns(columns.len())?;
        let kind = FromKind::Functions { calls: functions, ordinality };
        let entry = FromEntry { kind, alias: shown, columns: numbered(&columns) };
        self.named_range(entry, None, named)
    }

    /// `FROM current_date` and its like.
    pub(super) fn value_range(&mut self, word: &ast::Ident, alias: Option<&TableAlias>) -> Result<FromItem> {
        let shown = alias.map_or(word, |alias| &alias.name).value.clone();
        let value = self.expr_in(Clause::From, &ast::Expr::Identifier(word.clone()))?;
        let function = self.table_function(value, &shown, vec![])?;
        let columns = numbered(&function.columns);
        let kind = FromKind::Functions { calls: vec![function], ordinality: false };
        self.named_range(FromEntry { kind, alias: shown, columns }, None, alias)
    }

    /// The columns that a function gives: its OUT arguments, a row type's, those of a definition, or
    /// its value.
    fn table_function(
        &self,
        call: Expr,
        shown: &str,
        defined: Vec<(String, TypeRef)>,
    ) -> Result<TableFunction> {
        // A set-returning call has to be outermost.
        if let ExprKind::Cast { kind: CastKind::Domain(domain), arg, .. } = &call.kind
            && matches!(arg.kind, ExprKind::SetCall { .. })
        {
            return Ok(TableFunction {
                domain: Some(*domain),
                ..self.table_function((**arg).clone(), shown, defined)?
            });
        }
        let outs = self.out_columns(&call);
        if outs.len() > 1 && !defined.is_empty() {
            let message = "a column definition list is redundant for a function with OUT parameters";
            return Err(place(SqlError::new(SqlState::SYNTAX_ERROR, message), call.at));
        }
        if outs.len() > 1 {
            return Ok(TableFunction { call, columns: outs, spread: true, domain: None });
        }
        if call.ty.oid == Oid::RECORD {
            if defined.is_empty() {
                let message = "a column definition list is required for functions returning \"record\"";
                return Err(place(SqlError::new(SqlState::SYNTAX_ERROR, message), call.at));
            }
            return Ok(TableFunction { call, columns: defined, spread: true, domain: None });
        }
        if !defined.is_empty() {
            let message = "a column definition list is only allowed for functions returning \"record\"";
            return Err(place(SqlError::new(SqlState::SYNTAX_ERROR, message), call.at));
        }
        if let Some(columns) = self.bound_fields(call.ty.oid) {
            return Ok(TableFunction { call, columns, spread: true, domain: None });
        }
        let name = match outs.first() {
            Some((name, _)) if !name.is_empty() => name.clone(),
            _ => shown.to_owned(),
        };
        let columns = vec![(name, self.under_collation(call.ty, output_type(&call).collation))];
        Ok(TableFunction { call, columns, spread: false, domain: None })
    }

    /// `AS name (column type, …)`.
    fn defined_columns(&self, alias: Option<&TableAlias>) -> Result<Vec<(String, TypeRef)>> {
        let columns = alias.into_iter().flat_map(|a| &a.columns);
        let typed = columns.filter_map(|c| c.data_type.as_ref().map(|ty| (c.name.value.clone(), ty)));
        typed.map(|(name, ty)| Ok((name, self.type_name(ty)?))).collect()
    }

    /// `AS (column type, …)` after a call in ROWS FROM.
    fn listed_columns(&self, list: &ast::Function) -> Result<Vec<(String, TypeRef)>> {
        let ast::FunctionArguments::List(list) = &list.args else { return Ok(vec![]) };
        let column = |arg: &FunctionArg| match arg {
            FunctionArg::Unnamed(FunctionArgExpr::Expr(ast::Expr::Cast { expr, data_type, .. }))
                if let ast::Expr::Identifier(name) = &**expr =>
            {
                Ok((name.value.clone(), self.type_name(data_type)?))
            }
            _ => Err(SqlError::new(SqlState::SYNTAX_ERROR, "a column definition takes a name and a type")),
        };
        list.args.iter().map(column).collect()
    }

    /// The OUT arguments of the function that `call` calls.
    pub(super) fn out_columns(&self, call: &Expr) -> Vec<(String, TypeRef)> {
        let (ExprKind::SetCall { function, args } | ExprKind::Call { function, args, .. }) = &call.kind
        else {
            return Vec::new();
        };
        if let Some(function) = self.catalog.function(*function) {
            let have: Vec<Oid> = args.iter().map(|arg| arg.ty.oid).collect();
            let concrete = self.with_concrete_types(function, &have, None).ok().flatten();
            let function = concrete.as_ref().unwrap_or(function);
            return function.columns.iter().map(|c| (c.name.clone(), self.base_type(c.ty))).collect();
        }
        let row = Registry::get().proc(*function);
        let have: Vec<Oid> = args.iter().map(|arg| arg.ty.oid).collect();
        let bindings = row.and_then(|row| self.polymorphic(&have, &row.args)).unwrap_or_default();
        row.into_iter()
            .flat_map(|row| row.arg_modes.iter().zip(&row.all_arg_types).zip(&row.arg_names))
            .filter(|((mode, _), _)| matches!(mode, 'o' | 'b' | 't'))
            .map(|((_, ty), name)| {
                ((*name).to_owned(), self.ty(self.concrete(*ty, &bindings).unwrap_or(*ty)))
            })
            .collect()
    }

    /// The fields of a named row type; `None` for any other type.
    pub(super) fn row_columns(&self, ty: Oid) -> Option<Vec<(String, TypeRef)>> {
        let shape = self.catalog.row_shape(ty)?;
        let fields = shape.names.iter().zip(&shape.fields);
        Some(fields.map(|(name, field)| (name.to_string(), field.base)).collect())
    }
}

fn call(name: &ObjectName, args: &[FunctionArg]) -> ast::Function {
    ast::Function {
        name: name.clone(),
        uses_odbc_syntax: false,
        parameters: ast::FunctionArguments::None,
        args: ast::FunctionArguments::List(ast::FunctionArgumentList {
            duplicate_treatment: None,
            args: args.to_vec(),
            clauses: Vec::new(),
        }),
        within_group: Vec::new(),
        filter: None,
        null_treatment: None,
        over: None,
    }
}

/// Whether an item of ROWS FROM defines the columns of the one before it.
fn is_definition(call: &ast::Function) -> bool {
    call.name.0.last().and_then(|part| part.as_ident()).is_some_and(|name| mark_of(name) == Some(FUNCTION))
}

/// `unnest` of several arrays is one call for each.
fn each_array(whole: ast::Function) -> Vec<ast::Function> {
    let is_unnest = whole.name.0.last().and_then(|p| p.as_ident()).is_some_and(|i| i.value == "unnest");
    match &whole.args {
        ast::FunctionArguments::List(list) if is_unnest && list.args.len() > 1 => {
            list.args.iter().map(|arg| call(&whole.name, std::slice::from_ref(arg))).collect()
        }
        _ => vec![whole],
    }
}

/// An item of ROWS FROM: a call, nothing else.
fn separate_call(arg: &FunctionArg) -> Result<ast::Function> {
    match arg {
        FunctionArg::Unnamed(FunctionArgExpr::Expr(ast::Expr::Function(call))) => Ok(call.clone()),
        other => {
            let at = match other {
                FunctionArg::Unnamed(FunctionArgExpr::Expr(e)) => offset_of(ast::Spanned::span(e)),
                _ => None,
            };
            Err(place(SqlError::new(SqlState::SYNTAX_ERROR, "ROWS FROM takes function calls"), at))
        }
    }
}
