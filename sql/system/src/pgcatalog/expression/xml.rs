//! The forms of SQL/XML, from the internal calls that `bind::xml` makes of them.

use sql_catalog::ir::{Expr, ExprKind};
use sql_types::Oid;
use sql_types::quote::quote_identifier;
use sql_types::registry::Registry;
use sql_types::types::Datum;

use super::Printer;

impl<'a> Printer<'a> {
    /// Prints a call if it is one of these forms.
    pub(super) fn xml(&mut self, function: Oid, args: &'a [Expr]) -> bool {
        let Some(row) = Registry::get().proc(function) else { return false };
        match (row.name, args) {
            ("xml_element", [name, Expr { kind: ExprKind::Const(Datum::Int4(count)), .. }, rest @ ..]) => {
                let Some((attributes, content)) = rest.split_at_checked(2 * count.unsigned_abs() as usize)
                else {
                    return false;
                };
                self.xml_node("XMLELEMENT", name, attributes, content);
            }
            ("xml_instruction", [name, content @ ..]) => self.xml_node("XMLPI", name, &[], content),
            ("xml_forest", items) => self.xml_items("XMLFOREST(", items),
            ("xml_concat", items) => self.function("XMLCONCAT", items),
            ("xml_parse", [kind, value]) => {
                self.enclosed(
                    &format!("XMLPARSE({} ", word(kind).to_uppercase()),
                    value,
                    " STRIP WHITESPACE)",
                );
            }
            ("xml_text", [kind, value]) => {
                self.enclosed(&format!("XMLSERIALIZE({} ", word(kind).to_uppercase()), value, " AS text)");
            }
            ("xmlexists", [path, document]) => {
                self.enclosed("XMLEXISTS((", path, ")");
                self.enclosed(" PASSING (", document, "))");
            }
            (
                "xml_table",
                [path, document, Expr { kind: ExprKind::Const(Datum::Int4(count)), .. }, rest @ ..],
            ) => {
                let Some((namespaces, columns)) = rest.split_at_checked(2 * count.unsigned_abs() as usize)
                else {
                    return false;
                };
                self.xml_table(path, document, namespaces, columns);
            }
            ("xml_is_document", [value]) => self.enclosed("(", value, " IS DOCUMENT)"),
            ("xml_root", [value, version, standalone]) => {
                self.enclosed("XMLROOT(", value, ", VERSION ");
                match version.kind {
                    ExprKind::Const(Datum::Null) => self.text("NO VALUE"),
                    _ => self.expr(version, false),
                }
                if !word(standalone).is_empty() {
                    self.text(&format!(", STANDALONE {}", word(standalone).to_uppercase()));
                }
                self.text(")");
            }
            _ => return false,
        }
        true
    }

    pub(super) fn enclosed(&mut self, before: &str, value: &'a Expr, after: &str) {
        self.text(before);
        self.expr(value, true);
        self.text(after);
    }

    fn xml_table(&mut self, path: &'a Expr, document: &'a Expr, namespaces: &'a [Expr], columns: &'a [Expr]) {
        self.text("XMLTABLE(");
        if !namespaces.is_empty() {
            self.xml_items("XMLNAMESPACES (", namespaces);
            self.text(", ");
        }
        self.enclosed("(", path, ")");
        self.enclosed(" PASSING (", document, ")");
        for (at, column) in columns.as_chunks().0.iter().enumerate() {
            self.text(if at > 0 { ", " } else { " COLUMNS " });
            self.xml_column(column);
        }
        self.text(")");
    }

    fn xml_column(&mut self, [name, ty, typmod, not_null, path, default]: &'a [Expr; 6]) {
        self.text(&quote_identifier(word(name)));
        match (&ty.kind, &typmod.kind) {
            (ExprKind::Const(Datum::Oid(ty)), ExprKind::Const(Datum::Int4(typmod))) if *ty != Oid::NONE => {
                self.text(&format!(" {}", self.names.format_type(*ty, *typmod)));
            }
            _ => return self.text(" FOR ORDINALITY"),
        }
        if !matches!(default.kind, ExprKind::Const(Datum::Null)) {
            self.enclosed(" DEFAULT (", default, ")");
        }
        if path.ty.oid != Oid::NAME {
            self.enclosed(" PATH (", path, ")");
        }
        if matches!(not_null.kind, ExprKind::Const(Datum::Bool(true))) {
            self.text(" NOT NULL");
        }
    }

    fn xml_node(&mut self, form: &str, name: &Expr, attributes: &'a [Expr], content: &'a [Expr]) {
        self.text(&format!("{form}(NAME {}", sql_name(word(name))));
        if !attributes.is_empty() {
            self.xml_items(", XMLATTRIBUTES(", attributes);
        }
        content.iter().for_each(|value| self.enclosed(", ", value, ""));
        self.text(")");
    }

    /// `items` alternates names and values.
    fn xml_items(&mut self, start: &str, items: &'a [Expr]) {
        for (at, pair) in items.as_chunks::<2>().0.iter().enumerate() {
            self.enclosed(
                if at > 0 { ", " } else { start },
                &pair[1],
                &format!(" AS {}", sql_name(word(&pair[0]))),
            );
        }
        self.text(")");
    }
}

/// A name or keyword that the binder has made an argument.
fn word(constant: &Expr) -> &str {
    match &constant.kind {
        ExprKind::Const(Datum::Text(text)) => text,
        _ => "",
    }
}

/// The identifier for an XML name, in which `_x0020_` stands for a character.
fn sql_name(mut xml: &str) -> String {
    let mut name = String::new();
    while let Some((before, rest)) = xml.split_once("_x")
        && let Some((digits, rest)) = rest.split_once('_')
        && let Some(escaped) = u32::from_str_radix(digits, 16).ok().and_then(char::from_u32)
    {
        name.push_str(before);
        name.push(escaped);
        xml = rest;
    }
    quote_identifier(&(name + xml))
}
