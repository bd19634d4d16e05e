//! The `reg…` types of operators, collations and text search.

use sql_catalog::catalog::TextSearchKind;
use sql_types::quote::quote_identifier;
use sql_types::registry::{OperatorRow, Registry};
use sql_types::{Oid, Result, SqlError, SqlState};

use super::{Names, function, split};

fn text_search_kind(ty: Oid) -> Option<TextSearchKind> {
    match ty {
        Oid::REGCONFIG => Some(TextSearchKind::Configuration),
        Oid::REGDICTIONARY => Some(TextSearchKind::Dictionary),
        _ => None,
    }
}

/// `None` for a type that is none of these.
pub(super) fn input(names: &Names<'_>, ty: Oid, text: &str) -> Result<Option<Oid>> {
    if let Some(kind) = text_search_kind(ty) {
        return names.text_search_meant(kind, &split(text)?).map(Some);
    }
    match ty {
        Oid::REGCOLLATION => names.collation_meant(text).map(Some),
        Oid::REGOPER => operator(names, text).map(Some),
        Oid::REGOPERATOR => operator_with_types(names, text).map(Some),
        _ => Ok(None),
    }
}

/// The operators that a name finds, which may be schema-qualified.
fn operators(names: &Names<'_>, name: &str) -> Vec<(Oid, [Oid; 2])> {
    let Some((schema, name)) = name.trim().rsplit_once('.') else {
        return names.operators_in(&names.path(), name.trim());
    };
    let schema = names.single(schema).ok().and_then(|schema| names.catalog.schema(&schema));
    names.operators_in(schema.as_slice(), name)
}

fn no_operator(text: &str) -> SqlError {
    SqlError::new(SqlState::UNDEFINED_FUNCTION, format!("operator does not exist: {text}"))
}

fn operator(names: &Names<'_>, text: &str) -> Result<Oid> {
    match operators(names, text)[..] {
        [] => Err(no_operator(text)),
        [(one, _)] => Ok(one),
        _ => Err(SqlError::new(SqlState::AMBIGUOUS_FUNCTION, format!("more than one operator named {text}"))),
    }
}

/// `+(integer,integer)`; `none` stands for the operand that a prefix operator does not have.
fn operator_with_types(names: &Names<'_>, text: &str) -> Result<Oid> {
    let Some((name, types)) = text.strip_suffix(')').and_then(|t| t.split_once('(')) else {
        let message = "expected a left parenthesis";
        return Err(SqlError::new(SqlState::INVALID_TEXT_REPRESENTATION, message));
    };
    let operand = |word: &str| match word.trim() {
        none if none.eq_ignore_ascii_case("none") => Ok(Oid::NONE),
        word => names.type_meant(word),
    };
    let operands = types.split(',').map(operand).collect::<Result<Vec<_>>>()?;
    let found = operators(names, name).into_iter().find(|(_, own)| operands == own);
    found.map(|(oid, _)| oid).ok_or_else(|| no_operator(text))
}

/// `None`: no object, or none of these types.
pub(super) fn output(names: &Names<'_>, ty: Oid, value: Oid) -> Option<String> {
    if let Some(kind) = text_search_kind(ty) {
        return names.text_search_shown(kind, value);
    }
    let registry = Registry::get();
    let shown = |ty: Oid| names.type_shown(ty);
    if let (Oid::REGPROC | Oid::REGPROCEDURE, Some(function)) = (ty, names.catalog.function(value)) {
        let name = function::shown(names, function);
        let args: Vec<_> = function.arg_types().into_iter().map(shown).collect();
        return Some(if ty == Oid::REGPROC { name } else { format!("{name}({})", args.join(",")) });
    }
    let with_operands = |name: String, left: Oid, right: Oid| {
        format!(
            "{name}({},{})",
            if left == Oid::NONE { "NONE".to_owned() } else { shown(left) },
            shown(right)
        )
    };
    if let (Oid::REGOPER | Oid::REGOPERATOR, Some(own)) = (ty, names.catalog.operator(value)) {
        let is_found = names.operator_is_visible(own)
            && (ty == Oid::REGOPERATOR || operators(names, &own.name).len() == 1);
        let name = if is_found { own.name.clone() } else { names.operator_qualified(own) };
        return Some(if ty == Oid::REGOPER { name } else { with_operands(name, own.left, own.right) });
    }
    let operator = |row: &OperatorRow| match names.catalog.schema_by_extension(row.oid) {
        Some(schema) if !names.is_in_path(row.oid) => {
            format!("{}.{}", names.schema(schema).map(quote_identifier).unwrap_or_default(), row.name)
        }
        _ => row.name.to_owned(),
    };
    match ty {
        Oid::REGCOLLATION => names.collation_shown(value),
        Oid::REGOPERATOR => {
            registry.operator(value).map(|row| with_operands(operator(row), row.left, row.right))
        }
        // `types::scalar` has those of PostgreSQL's own.
        Oid::REGOPER => registry.operator(value).filter(|row| row.namespace == Oid::NONE).map(operator),
        Oid::REGPROC => {
            // It does not quote them, which those with capitals need.
            let row = registry.proc(value);
            row.filter(|row| row.namespace == Oid::NONE || row.name.contains(char::is_uppercase))
                .map(|row| names.function_shown(row))
        }
        Oid::REGPROCEDURE => registry.proc(value).map(|row| {
            let args: Vec<_> = row.args.iter().map(|arg| shown(*arg)).collect();
            format!("{}({})", names.function_shown(row), args.join(","))
        }),
        _ => None,
    }
}
