//! `xpath`, `xpath_exists`, XMLEXISTS and XMLTABLE.

use super::escaped;
use super::evaluate::{Evaluator, Value};
use super::path::XPath;
use super::tree::{Document, NodeId, ROOT};
use crate::KernelContext;
use crate::args::{self, text};
use crate::set::{Rows, rows};
use sql_types::registry::Registry;
use sql_types::types::{ArrayValue, Datum, TypeRef};
use sql_types::{Oid, Result, SqlError, SqlState, memory};
use std::sync::Arc;

/// A parsed expression takes up to a hundred times the memory of its text.
const MAX_PATH_BYTES: usize = 256 << 10;

pub(crate) fn xpath(cx: &KernelContext<'_>, args: &[Datum]) -> Result<Datum> {
    let items = match evaluated(args)? {
        (evaluator, Value::Nodes(nodes)) => {
            memory::collect(nodes.into_iter().map(|id| Ok(Datum::text(evaluator.document.serialized(id)))))?
        }
        (_, Value::Number(number)) => {
            Vec::from_iter(cx.io().to_text(Oid::FLOAT8, &Datum::Float8(number)).map(Datum::text))
        }
        (evaluator, other) => vec![Datum::text(escaped(&evaluator.text(&other)))],
    };
    Ok(Datum::Array(Arc::new(ArrayValue::of(Oid::XML, items))))
}

/// Any result exists but an empty node-set, even `false`.
pub(crate) fn xpath_exists(_: &KernelContext<'_>, args: &[Datum]) -> Result<Datum> {
    Ok(Datum::Bool(!matches!(evaluated(args)?.1, Value::Nodes(nodes) if nodes.is_empty())))
}

/// The arguments are a path, a document, and perhaps an array of namespaces.
fn evaluated(args: &[Datum]) -> Result<(Evaluator<'_>, Value)> {
    let mappings = args.get(2).map(args::array).transpose()?;
    let namespaces = mappings.as_ref().map(|array| namespaces_of(array)).transpose()?.unwrap_or_default();
    if text(&args[0])?.is_empty() {
        return Err(SqlError::new(SqlState::DATA_EXCEPTION, "empty XPath expression"));
    }
    let path = compiled(text(&args[0])?, &namespaces, SqlState::INTERNAL_ERROR)?;
    let evaluator = Evaluator::new(Document::parse(text(&args[1])?, path.uses_namespace_axis)?);
    let value = evaluator.run(&path, ROOT)?;
    Ok((evaluator, value))
}

fn namespaces_of(array: &ArrayValue) -> Result<Vec<(&str, &str)>> {
    if !array.items.is_empty() && !matches!(&array.dims[..], [_, pair] if pair.len == 2) {
        return Err(SqlError::new(SqlState::DATA_EXCEPTION, "invalid array for XML namespace mapping")
            .with_detail("The array must be two-dimensional with length of the second axis equal to 2."));
    }
    pairs(&array.items, "neither namespace name nor URI may be null")
}

fn pairs<'d>(items: &'d [Datum], if_null: &str) -> Result<Vec<(&'d str, &'d str)>> {
    if items.iter().any(Datum::is_null) {
        return Err(SqlError::new(SqlState::NULL_VALUE_NOT_ALLOWED, if_null));
    }
    items.as_chunks::<2>().0.iter().map(|pair| Ok((text(&pair[0])?, text(&pair[1])?))).collect()
}

/// PostgreSQL 15 reports a syntax error with another `code` in each place.
fn compiled(path: &str, namespaces: &[(&str, &str)], code: SqlState) -> Result<XPath> {
    if path.len() > MAX_PATH_BYTES {
        let message = format!("XPath expression is longer than {MAX_PATH_BYTES} bytes");
        return Err(SqlError::new(SqlState::PROGRAM_LIMIT_EXCEEDED, message));
    }
    XPath::parse(path, namespaces)
        .map_err(|detail| SqlError::new(code, "invalid XPath expression").with_detail(detail))
}

/// Compiles the path of the rows or of a column, as `what` says.
fn table_path(path: &Datum, what: &str, namespaces: &[(&str, &str)], code: SqlState) -> Result<XPath> {
    if path.is_null() {
        let message = format!("{what} filter expression must not be null");
        return Err(SqlError::new(SqlState::NULL_VALUE_NOT_ALLOWED, message));
    }
    match text(path)? {
        "" => Err(SqlError::new(
            SqlState::DATA_EXCEPTION,
            format!("{what} path filter must not be empty string"),
        )),
        path => compiled(path, namespaces, code),
    }
}

/// XMLTABLE, with the arguments that `bind::xml::table` describes.
pub(super) fn table(cx: &KernelContext<'_>, args: &[Datum]) -> Result<Rows> {
    let malformed = || SqlError::internal("XMLTABLE without its arguments");
    let [path, document, Datum::Int4(count), rest @ ..] = args else { return Err(malformed()) };
    let (namespaces, columns) =
        rest.split_at_checked(2 * count.unsigned_abs() as usize).ok_or_else(malformed)?;
    if document.is_null() {
        return Ok(rows(vec![]));
    }
    let namespaces = pairs(namespaces, "namespace URI must not be null")?;
    let path = table_path(path, "row", &namespaces, SqlState::SYNTAX_ERROR)?;
    let columns = columns
        .as_chunks()
        .0
        .iter()
        .map(|column| Column::new(column, &namespaces))
        .collect::<Result<Vec<_>>>()?;
    let mut paths = columns.iter().filter_map(|column| column.path.as_ref()).chain([&path]);
    let evaluator = Evaluator::new(Document::parse(text(document)?, paths.any(|it| it.uses_namespace_axis))?);
    let Value::Nodes(nodes) = evaluator.run(&path, ROOT)? else { return Ok(rows(vec![])) };
    let row = |(ordinal, node): (i32, NodeId)| {
        let field = |column: &Column<'_>| match &column.path {
            Some(path) => Ok((
                cx.io().base_of(column.ty.oid),
                column.value(cx, &evaluator, evaluator.run(path, node)?)?,
            )),
            None => Ok((Oid::INT4, Datum::Int4(ordinal))),
        };
        columns.iter().map(field).collect::<Result<Vec<_>>>().map(Datum::record)
    };
    memory::collect((1..).zip(nodes).map(row)).map(rows)
}

struct Column<'d> {
    name: &'d str,
    ty: TypeRef,
    is_not_null: bool,
    /// `None` stands for FOR ORDINALITY.
    path: Option<XPath>,
    default: &'d Datum,
}

impl<'d> Column<'d> {
    fn new(
        [name, ty, typmod, not_null, path, default]: &'d [Datum; 6],
        namespaces: &[(&str, &str)],
    ) -> Result<Column<'d>> {
        let ty = TypeRef::of(args::oid(ty)?).with_typmod(args::int4(typmod)?);
        let path =
            (ty.oid != Oid::NONE).then(|| table_path(path, "column", namespaces, SqlState::DATA_EXCEPTION));
        Ok(Column {
            name: text(name)?,
            ty,
            is_not_null: args::boolean(not_null)?,
            path: path.transpose()?,
            default,
        })
    }

    fn value(&self, cx: &KernelContext<'_>, evaluator: &Evaluator<'_>, found: Value) -> Result<Datum> {
        let is_xml = self.ty.oid == Oid::XML;
        let is_number =
            || Registry::get().type_by_oid(cx.io().base_of(self.ty.oid)).is_some_and(|it| it.category == 'N');
        let input: String = match found {
            Value::Nodes(nodes) if nodes.is_empty() => return self.missing(),
            Value::Nodes(nodes) if is_xml => {
                memory::collect(nodes.into_iter().map(|id| Ok(evaluator.document.serialized(id))))?.concat()
            }
            Value::Nodes(nodes) if nodes.len() > 1 => {
                let message = "more than one value returned by column XPath expression";
                return Err(SqlError::new(SqlState::CARDINALITY_VIOLATION, message));
            }
            Value::Text(text) if is_xml => escaped(&text),
            Value::Boolean(value) if is_number() => u8::from(value).to_string(),
            other => evaluator.text(&other),
        };
        cx.io().input(self.ty, &input)
    }

    fn missing(&self) -> Result<Datum> {
        if self.is_not_null && self.default.is_null() {
            let message = format!("null is not allowed in column \"{}\"", self.name);
            return Err(SqlError::new(SqlState::NULL_VALUE_NOT_ALLOWED, message));
        }
        Ok(self.default.clone())
    }
}
