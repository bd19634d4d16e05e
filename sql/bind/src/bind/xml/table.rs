//! XMLTABLE, as a function in FROM. The arguments of its call are:
//!
//! 1. the path of the rows, the document, and the number of namespaces;
//! 2. for each namespace its prefix and URI;
//! 3. for each column its name, type (none for FOR ORDINALITY), type modifier, NOT NULL, path and default. An omitted path is
//!    the column's name, with the type `name`.

use super::{operands, string};
use crate::bind::Binder;
use crate::bind::budget::check_function_columns;
use crate::bind::from::numbered;
use crate::bind::scope::Clause;
use sql_catalog::ir::{Expr, ExprKind, FromEntry, FromItem, FromKind, TableFunction};
use sql_types::types::{Datum, TypeRef};
use sql_types::{Oid, Result, SqlError, SqlState};
use sqlparser::ast::{self, TableAlias};

fn syntax(message: impl Into<String>) -> SqlError {
    SqlError::new(SqlState::SYNTAX_ERROR, message)
}

/// Returns the items of the namespaces or of a column, which `syntax::xml` has made calls.
fn items(list: &ast::Expr) -> Vec<&ast::Expr> {
    if let ast::Expr::Function(call) = list { operands(call) } else { vec![] }
}

impl Binder<'_> {
    pub(in crate::bind) fn xml_table(
        &mut self,
        call: &ast::Function,
        alias: Option<&TableAlias>,
    ) -> Result<FromItem> {
        let around = std::mem::replace(&mut self.clause, Clause::From);
        let function = self.xml_table_function(&operands(call));
        self.clause = around;
        let function = function?;
        let entry = FromEntry {
            columns: numbered(&function.columns),
            alias: alias.map_or("xmltable", |alias| &alias.name.value).to_owned(),
            kind: FromKind::Functions { calls: vec![function], ordinality: false },
        };
        self.named_range(entry, None, alias)
    }

    fn xml_table_function(&mut self, parts: &[&ast::Expr]) -> Result<TableFunction> {
        let [namespaces, path, document, written @ ..] = parts else {
            return Err(syntax("XMLTABLE needs COLUMNS"));
        };
        check_function_columns(written.len())?;
        if written.iter().filter(|column| items(column).len() == 1).count() > 1 {
            return Err(syntax("only one FOR ORDINALITY column is allowed"));
        }
        let mut args = vec![self.operand(path, Oid::TEXT)?, self.operand(document, Oid::XML)?];
        self.xml_namespaces(&items(namespaces), &mut args)?;
        let mut columns: Vec<(String, TypeRef)> = vec![];
        for column in written {
            let (name, ty) = self.xml_column(&items(column), &mut args)?;
            if columns.iter().any(|(known, _)| *known == name) {
                return Err(syntax(format!("column name \"{name}\" is not unique")));
            }
            columns.push((name, ty));
        }
        let call = Expr::new(ExprKind::SetCall { function: Oid::XML_TABLE, args }, self.ty(Oid::RECORD));
        Ok(TableFunction { call, columns, spread: true, domain: None })
    }

    fn xml_namespaces(&mut self, items: &[&ast::Expr], args: &mut Vec<Expr>) -> Result<()> {
        args.push(Expr::constant(Datum::Int4((items.len() / 2) as i32), self.ty(Oid::INT4)));
        let mut prefixes = vec![];
        for pair in items.as_chunks::<2>().0 {
            let unnamed =
                || SqlError::new(SqlState::FEATURE_NOT_SUPPORTED, "DEFAULT namespace is not supported");
            let prefix = string(pair[0]).ok_or_else(unnamed)?;
            if prefixes.contains(&prefix) {
                return Err(syntax(format!("namespace name \"{prefix}\" is not unique")));
            }
            prefixes.push(prefix);
            args.extend([self.constant(prefix), self.operand(pair[1], Oid::TEXT)?]);
        }
        Ok(())
    }

    fn xml_column(&mut self, items: &[&ast::Expr], args: &mut Vec<Expr>) -> Result<(String, TypeRef)> {
        let name =
            items.first().and_then(|name| string(name)).ok_or_else(|| syntax("XMLTABLE needs COLUMNS"))?;
        let (ty, options) = match items {
            [_, ast::Expr::Cast { data_type, .. }, options @ ..] => (self.type_name(data_type)?, options),
            _ => (TypeRef::of(Oid::NONE), &[][..]),
        };
        let (mut path, mut default, mut not_null) = (None, None, None);
        for option in options.as_chunks::<2>().0 {
            let word = string(option[0]).unwrap_or_default();
            let is_repeated = match word {
                "path" => path.replace(self.operand(option[1], Oid::TEXT)?).is_some(),
                "default" => default.replace(self.xml_default(option[1], ty)?).is_some(),
                _ if not_null.replace(word == "not").is_none() => false,
                _ => {
                    return Err(syntax(format!(
                        "conflicting or redundant NULL / NOT NULL declarations for column \"{name}\""
                    )));
                }
            };
            if is_repeated {
                return Err(syntax(format!("only one {} value per column is allowed", word.to_uppercase())));
            }
        }
        let constant = |value: Datum, ty: Oid| Expr::constant(value, self.ty(ty));
        args.extend([
            self.constant(name),
            constant(Datum::Oid(ty.oid), Oid::OID),
            constant(Datum::Int4(ty.typmod), Oid::INT4),
            constant(Datum::Bool(not_null.unwrap_or(false)), Oid::BOOL),
            path.unwrap_or_else(|| constant(Datum::text(name), Oid::NAME)),
            default.unwrap_or_else(|| constant(Datum::Null, Oid::TEXT)),
        ]);
        Ok((name.to_owned(), if ty.oid == Oid::NONE { self.ty(Oid::INT4) } else { self.base_type(ty) }))
    }

    /// A default is evaluated once for each document, so it must not be volatile.
    fn xml_default(&mut self, written: &ast::Expr, ty: TypeRef) -> Result<Expr> {
        let value = self.expr(written)?;
        if value.properties(Some(self.catalog)).is_volatile {
            return Err(SqlError::not_built("a volatile DEFAULT in XMLTABLE"));
        }
        self.assign(value, ty, None)
    }
}
