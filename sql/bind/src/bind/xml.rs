//! The functions of SQL/XML, as `syntax::xml` hands them on. `table` has XMLTABLE.

mod table;

use super::Binder;
use super::coerce::place;
use sql_catalog::ir::{Expr, ExprKind, Offset};
use sql_syntax::lexer::offset_of;
use sql_syntax::rewrite::mark_of;
use sql_types::registry::{CastContext, Registry};
use sql_types::types::Datum;
use sql_types::types::xml::xml_name;
use sql_types::{Oid, Result, SqlError, SqlState};
use sqlparser::ast::{self, Function, FunctionArg, FunctionArgExpr, FunctionArguments, Spanned};

/// What a call of one of these has in its parentheses.
fn operands(call: &Function) -> Vec<&ast::Expr> {
    let FunctionArguments::List(list) = &call.args else { return vec![] };
    let operand = |arg| match arg {
        &FunctionArg::Unnamed(FunctionArgExpr::Expr(ref operand)) => Some(operand),
        _ => None,
    };
    list.args.iter().filter_map(operand).collect()
}

/// The string that `syntax::xml` made of a name or keyword.
fn string(tree: &ast::Expr) -> Option<&str> {
    match tree {
        ast::Expr::Value(value) => match &value.value {
            ast::Value::SingleQuotedString(text) => Some(text),
            _ => None,
        },
        _ => None,
    }
}

impl Binder<'_> {
    /// `form` is the marker that stands for the function's name.
    pub(super) fn xml_call(&mut self, form: &str, call: &Function, at: Offset) -> Result<Expr> {
        let operands = operands(call);
        let (first, rest) = operands.split_first().ok_or_else(|| {
            place(SqlError::new(SqlState::SYNTAX_ERROR, "syntax error at or near \")\""), at)
        })?;
        let word = string(first).unwrap_or_default();
        match form {
            "xmlelement" => self.xml_element(word, rest, at),
            "xmlforest" => {
                let args = self.named_items(&operands, "element")?;
                Ok(self.own_call("xml_forest", args, Oid::XML, at))
            }
            "xmlpi" => {
                let mut args = vec![self.constant(&xml_name(word, false))];
                for content in rest {
                    args.push(self.operand(content, Oid::TEXT)?);
                }
                Ok(self.own_call("xml_instruction", args, Oid::XML, at))
            }
            "xmlparse" | "xmlserialize" => {
                let [value] = rest else { return Err(SqlError::internal("XMLPARSE of one value")) };
                let (function, from, to) = match form {
                    "xmlparse" => ("xml_parse", Oid::TEXT, Oid::XML),
                    _ => ("xml_text", Oid::XML, Oid::TEXT),
                };
                let args = vec![self.constant(word), self.operand(value, from)?];
                Ok(self.own_call(function, args, to, at))
            }
            "xmlroot" => {
                let [version, standalone] = rest else {
                    return Err(place(SqlError::new(SqlState::SYNTAX_ERROR, "XMLROOT needs a version"), at));
                };
                let standalone = self.constant(string(standalone).unwrap_or_default());
                let args =
                    vec![self.operand(first, Oid::XML)?, self.operand(version, Oid::TEXT)?, standalone];
                Ok(self.own_call("xml_root", args, Oid::XML, at))
            }
            "xmlexists" if rest.len() == 1 => {
                let args = vec![self.operand(first, Oid::TEXT)?, self.operand(rest[0], Oid::XML)?];
                Ok(self.own_call("xmlexists", args, Oid::BOOL, at))
            }
            "xmlconcat" => {
                let args = operands.iter().map(|value| self.operand(value, Oid::XML));
                let args = args.collect::<Result<_>>()?;
                Ok(self.own_call("xml_concat", args, Oid::XML, at))
            }
            other => Err(place(SqlError::not_built(other.to_uppercase()), at)),
        }
    }

    /// `value IS [NOT] DOCUMENT`.
    pub(super) fn is_document(&mut self, value: &ast::Expr, negated: bool) -> Result<Expr> {
        let value = self.operand(value, Oid::XML)?;
        let at = value.at;
        let test = self.own_call("xml_is_document", vec![value], Oid::BOOL, at);
        Ok(if negated {
            Expr::new(ExprKind::Not(Box::new(test)), self.ty(Oid::BOOL)).with_at(at)
        } else {
            test
        })
    }

    fn xml_element(&mut self, name: &str, rest: &[&ast::Expr], at: Offset) -> Result<Expr> {
        let attributes = match rest.first() {
            Some(ast::Expr::Function(call)) if is_attributes(call) => operands(call),
            _ => vec![],
        };
        let inside = if attributes.is_empty() { rest } else { &rest[1..] };
        let attributes = self.named_items(&attributes, "attribute")?;
        let count = Datum::Int4(i32::try_from(attributes.len() / 2).unwrap_or(i32::MAX));
        let count = Expr::new(ExprKind::Const(count), self.ty(Oid::INT4));
        let mut args = vec![self.constant(&xml_name(name, false)), count];
        args.extend(attributes);
        for value in inside {
            let value = self.expr(value)?;
            args.push(self.unknown_to_text(value));
        }
        Ok(self.own_call("xml_element", args, Oid::XML, at))
    }

    /// Alternating names and values. A column gives its name to a value without one.
    fn named_items(&mut self, items: &[&ast::Expr], what: &str) -> Result<Vec<Expr>> {
        let mut args: Vec<Expr> = vec![];
        let mut names: Vec<String> = vec![];
        for pair in items.as_chunks::<2>().0 {
            let at = offset_of(pair[1].span());
            let rejected = |message| Err(place(SqlError::new(SqlState::SYNTAX_ERROR, message), at));
            let name = match (string(pair[0]), pair[1]) {
                (Some(name), _) => xml_name(name, false),
                (None, ast::Expr::Identifier(name)) => xml_name(&name.value, true),
                (None, ast::Expr::CompoundIdentifier(parts)) => {
                    xml_name(parts.last().map_or("", |name| &name.value), true)
                }
                _ => return rejected(format!("unnamed XML {what} value must be a column reference")),
            };
            if what == "attribute" && names.contains(&name) {
                return rejected(format!("XML attribute name \"{name}\" appears more than once"));
            }
            let value = self.expr(pair[1])?;
            args.extend([self.constant(&name), self.unknown_to_text(value)]);
            names.push(name);
        }
        Ok(args)
    }

    fn operand(&mut self, value: &ast::Expr, ty: Oid) -> Result<Expr> {
        let value = self.expr(value)?;
        self.coerce(value, ty, CastContext::Implicit)
    }

    fn constant(&self, text: &str) -> Expr {
        Expr::new(ExprKind::Const(Datum::text(text)), self.ty(Oid::TEXT))
    }

    /// A call of a function that only the server itself calls.
    fn own_call(&self, name: &str, args: Vec<Expr>, result: Oid, at: Offset) -> Expr {
        let function = Registry::get().procs_named(name).first().map_or(Oid::NONE, |row| row.oid);
        Expr::new(ExprKind::Call { function, operator: Oid::NONE, args }, self.ty(result)).with_at(at)
    }
}

fn is_attributes(call: &Function) -> bool {
    let name = call.name.0.first().and_then(|part| part.as_ident());
    name.and_then(mark_of) == Some("xmlattributes")
}
