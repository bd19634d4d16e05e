//! Functions of xml. Those with a grammar of their own (`XMLELEMENT`, …) get their arguments in the order that
//! `bind::xml` gives them.
//!
//! `query` has the functions with XPath: `tree` reads their document, `path` their expression, and `evaluate` runs it.

mod evaluate;
mod path;
pub(crate) mod query;
mod tree;

use super::args::{self, text};
use super::{KernelContext, Table, json};
use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use sql_types::types::Datum;
use sql_types::types::format::XmlBinary;
use sql_types::types::xml::{self, Declaration, XmlOption, check, declaration, printed, xml_name};
use sql_types::{Oid, Result, SqlError, SqlState};
use std::fmt::Write;

pub(crate) const TABLE: Table = &[
    ("texttoxml", |cx, args| xml::input(text(&args[0])?, cx.fmt.xml_option)),
    ("xmltotext", |_, args| Ok(args[0].clone())),
    ("xmlcomment", comment),
    ("xmlconcat2", |_, args| concat(args)),
    ("xml_is_well_formed", |cx, args| is_well_formed(&args[0], cx.fmt.xml_option)),
    ("xml_is_well_formed_document", |_, args| is_well_formed(&args[0], XmlOption::Document)),
    ("xml_is_well_formed_content", |_, args| is_well_formed(&args[0], XmlOption::Content)),
    ("xml_is_document", |_, args| is_well_formed(&args[0], XmlOption::Document)),
    ("xml_element", element),
    ("xml_forest", forest),
    ("xml_parse", parse),
    ("xml_text", as_text),
    ("xmltext", |_, args| {
        Ok(Datum::text(escaped(text(&args[0])?).replace('"', "&quot;").replace("&#x0d;", "&#13;")))
    }),
    ("xml_root", root),
    ("xml_instruction", instruction),
    ("xml_concat", |_, args| concat(args)),
    ("xpath", query::xpath),
    ("xpath_exists", query::xpath_exists),
    ("xmlexists", query::xpath_exists),
];

pub(crate) const SETS: super::set::SetTable = &[("xml_table", query::table)];

fn is_well_formed(value: &Datum, option: XmlOption) -> Result<Datum> {
    Ok(Datum::Bool(check(text(value)?, option).is_ok()))
}

fn comment(_: &KernelContext<'_>, args: &[Datum]) -> Result<Datum> {
    let text = text(&args[0])?;
    if text.contains("--") || text.ends_with('-') {
        return Err(SqlError::new(SqlState::INVALID_XML_COMMENT, "invalid XML comment"));
    }
    Ok(Datum::text(format!("<!--{text}-->")))
}

/// One text of several, without those that are null. It has a declaration as far as theirs agree.
pub(crate) fn concat(values: &[Datum]) -> Result<Datum> {
    let mut all = String::new();
    let mut declared: Option<Declaration> = None;
    for value in values.iter().filter(|value| !value.is_null()) {
        let text = text(value)?;
        let own = declaration(text).unwrap_or_default();
        all.push_str(&text[own.end..]);
        declared = Some(match declared {
            None => own,
            Some(known) => Declaration {
                version: known.version.filter(|version| own.version.as_ref() == Some(version)),
                // `no` wins over `yes`, and nothing over both.
                standalone: known.standalone.zip(own.standalone).map(|(one, other)| one && other),
                end: 0,
            },
        });
    }
    Ok(declared.map_or(Datum::Null, |declared| Datum::text(declared.printed() + &all)))
}

/// A value as the content of an element. Texts are escaped unless they become attributes, which have rules of their own.
fn shown(cx: &KernelContext<'_>, ty: Oid, value: &Datum, escapes: bool) -> Result<String> {
    if let Datum::Array(array) = value {
        let mut out = String::new();
        for item in array.items.iter().filter(|item| !item.is_null()) {
            let _ =
                write!(out, "<element>{}</element>", shown(cx, cx.io().base_of(array.element), item, true)?);
        }
        return Ok(out);
    }
    Ok(match (ty, value) {
        (_, Datum::Bool(value)) => value.to_string(),
        (Oid::DATE | Oid::TIMESTAMP | Oid::TIMESTAMPTZ, _) => datetime_text(cx, ty, value)?,
        (Oid::BYTEA, Datum::Bytes(bytes)) => binary(bytes, cx.fmt.xml_binary),
        (Oid::XML, value) => printed(text(value)?).into_owned(),
        _ => {
            let shown = cx.io().try_to_text(ty, value)?.unwrap_or_default();
            if escapes { escaped(&shown) } else { shown }
        }
    })
}

fn datetime_text(cx: &KernelContext<'_>, ty: Oid, value: &Datum) -> Result<String> {
    let shown = json::iso(cx, ty, value);
    if !shown.ends_with("infinity") {
        return Ok(shown);
    }
    let what = if ty == Oid::DATE { "date" } else { "timestamp" };
    Err(SqlError::new(SqlState::DATETIME_FIELD_OVERFLOW, format!("{what} out of range"))
        .with_detail(format!("XML does not support infinite {what} values.")))
}

fn binary(bytes: &[u8], form: XmlBinary) -> String {
    /// Characters of a line.
    const LINE: usize = 72;
    match form {
        XmlBinary::Hex => bytes.iter().fold(String::new(), |mut out, byte| {
            let _ = write!(out, "{byte:02X}");
            out
        }),
        XmlBinary::Base64 => {
            let lines = bytes.chunks(LINE / 4 * 3).map(|line| STANDARD.encode(line));
            lines.collect::<Vec<_>>().join("\r\n")
        }
    }
}

fn escaped(text: &str) -> String {
    let mut out = String::with_capacity(text.len());
    for c in text.chars() {
        match c {
            '&' => out.push_str("&amp;"),
            '<' => out.push_str("&lt;"),
            '>' => out.push_str("&gt;"),
            '\r' => out.push_str("&#x0d;"),
            c => out.push(c),
        }
    }
    out
}

/// ` name="value"`.
fn attribute(out: &mut String, name: &str, value: &str) {
    let _ = write!(out, " {name}=\"");
    for c in value.chars() {
        let _ = match c {
            '&' => write!(out, "&amp;"),
            '<' => write!(out, "&lt;"),
            '>' => write!(out, "&gt;"),
            '"' => write!(out, "&quot;"),
            '\n' | '\r' | '\t' => write!(out, "&#{};", u32::from(c)),
            c if !c.is_ascii() => write!(out, "&#x{:X};", u32::from(c)),
            c => write!(out, "{c}"),
        };
    }
    out.push('"');
}

/// The name, how many attributes there are, their names and values, and what is inside.
fn element(cx: &KernelContext<'_>, args: &[Datum]) -> Result<Datum> {
    let [name, count, rest @ ..] = args else { return Err(SqlError::internal("an element without a name")) };
    let name = text(name)?;
    let attributes = usize::try_from(args::int4(count)?).unwrap_or(0) * 2;
    let mut out = format!("<{name}");
    for (at, pair) in rest[..attributes.min(rest.len())].as_chunks::<2>().0.iter().enumerate() {
        if !pair[1].is_null() {
            let value = shown(cx, cx.arg_type(at * 2 + 3), &pair[1], false)?;
            attribute(&mut out, text(&pair[0])?, &value);
        }
    }
    let mut is_empty = true;
    for (at, value) in rest.iter().enumerate().skip(attributes).filter(|(_, value)| !value.is_null()) {
        if std::mem::take(&mut is_empty) {
            out.push('>');
        }
        out.push_str(&shown(cx, cx.arg_type(at + 2), value, true)?);
    }
    if is_empty {
        out.push_str("/>");
    } else {
        let _ = write!(out, "</{name}>");
    }
    Ok(Datum::text(out))
}

/// An element for each name and value; null when all values are.
fn forest(cx: &KernelContext<'_>, args: &[Datum]) -> Result<Datum> {
    let mut out = String::new();
    for (at, pair) in args.as_chunks::<2>().0.iter().enumerate().filter(|(_, pair)| !pair[1].is_null()) {
        let name = text(&pair[0])?;
        let _ = write!(out, "<{name}>{}</{name}>", shown(cx, cx.arg_type(at * 2 + 1), &pair[1], true)?);
    }
    Ok(if out.is_empty() { Datum::Null } else { Datum::text(out) })
}

fn option(value: &Datum) -> Result<XmlOption> {
    Ok(if text(value)? == "document" { XmlOption::Document } else { XmlOption::Content })
}

fn parse(_: &KernelContext<'_>, args: &[Datum]) -> Result<Datum> {
    xml::input(text(&args[1])?, option(&args[0])?)
}

/// XMLSERIALIZE: 2200L for a value that is not a document.
fn as_text(_: &KernelContext<'_>, args: &[Datum]) -> Result<Datum> {
    if option(&args[0])? == XmlOption::Document && check(text(&args[1])?, XmlOption::Document).is_err() {
        return Err(SqlError::new(SqlState::NOT_AN_XML_DOCUMENT, "not an XML document"));
    }
    Ok(args[1].clone())
}

/// A value with another declaration: its version, and `yes`, `no`, `no value` or nothing.
fn root(_: &KernelContext<'_>, args: &[Datum]) -> Result<Datum> {
    let [value, version, standalone] = args else { return Err(SqlError::internal("XMLROOT of three")) };
    if value.is_null() {
        return Ok(Datum::Null);
    }
    let value = text(value)?;
    let own = declaration(value).unwrap_or_default();
    let version = if version.is_null() { None } else { Some(text(version)?.to_owned()) };
    let standalone = match text(standalone)? {
        "yes" => Some(true),
        "no" => Some(false),
        "no value" => None,
        _ => own.standalone,
    };
    let declared = Declaration { version, standalone, end: 0 };
    Ok(Datum::text(declared.printed() + &value[own.end..]))
}

fn instruction(_: &KernelContext<'_>, args: &[Datum]) -> Result<Datum> {
    let target = text(&args[0])?;
    let rejected = |code, detail: &str| {
        Err(SqlError::new(code, "invalid XML processing instruction").with_detail(detail))
    };
    if target.eq_ignore_ascii_case("xml") {
        let detail = format!("XML processing instruction target name cannot be \"{target}\".");
        return rejected(SqlState::SYNTAX_ERROR, &detail);
    }
    Ok(match args.get(1) {
        Some(Datum::Null) => Datum::Null,
        Some(content) => {
            let content = text(content)?;
            if content.contains("?>") {
                let detail = "XML processing instruction cannot contain \"?>\".";
                return rejected(SqlState::INVALID_XML_PROCESSING_INSTRUCTION, detail);
            }
            Datum::text(format!("<?{target} {}?>", content.trim_start_matches(' ')))
        }
        None => Datum::text(format!("<?{target}?>")),
    })
}

/// Maps records to XML for `query_to_xml`, or with the name of their table for `table_to_xml`. `options` are the arguments
/// `nulls`, `tableforest` and `targetns`.
pub fn rows_to_xml(
    cx: &KernelContext<'_>,
    rows: &[Datum],
    table: Option<&str>,
    options: &[Datum],
) -> Result<Datum> {
    let [Datum::Bool(shows_nulls), Datum::Bool(is_forest), Datum::Text(target)] = options else {
        return Err(SqlError::internal("a mapping to XML without its options"));
    };
    let name = xml_name(table.unwrap_or(if *is_forest { "row" } else { "table" }), true);
    let mut start = format!("<{name} xmlns:xsi=\"http://www.w3.org/2001/XMLSchema-instance\"");
    if !target.is_empty() {
        attribute(&mut start, "xmlns", target);
    }
    let (row_start, row_name) = if *is_forest { (start.as_str(), name.as_str()) } else { ("<row", "row") };
    let mut out = String::new();
    for row in rows {
        let Datum::Record(row) = row else { return Err(SqlError::internal("a row that is no record")) };
        sql_types::memory::check()?;
        out.extend([row_start, ">\n"]);
        for (at, (ty, value)) in row.iter().enumerate() {
            let column = xml_name(&row.name(at), true);
            if !value.is_null() {
                let _ =
                    writeln!(out, "  <{column}>{}</{column}>", shown(cx, cx.io().base_of(*ty), value, true)?);
            } else if *shows_nulls {
                let _ = writeln!(out, "  <{column} xsi:nil=\"true\"/>");
            }
        }
        out.extend(["</", row_name, ">\n\n"]);
    }
    Ok(Datum::text(if *is_forest { out } else { format!("{start}>\n\n{out}</{name}>\n") }))
}
