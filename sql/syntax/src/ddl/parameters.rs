//! Objects that are defined by a list of `name = value`: aggregates, collations, operators and range types.

use super::function::{Argument, ArgumentMode, aggregate_arguments};
use super::{DdlStatement, OperatorName, operator, option_value};
use crate::cursor::Cursor;
use sql_types::{Result, SqlError, SqlState};
use sqlparser::ast::{DataType, Ident, ObjectName};
use sqlparser::tokenizer::Token;

#[derive(Clone, Debug)]
pub struct CreateAggregate {
    pub name: ObjectName,
    pub or_replace: bool,
    pub args: Vec<Argument>,
    pub parameters: Parameters,
}

#[derive(Clone, Debug, Default)]
pub struct Parameters(Vec<Parameter>);

#[derive(Clone, Debug)]
pub struct Parameter {
    pub name: String,
    /// Byte offset of the name.
    pub at: usize,
    value: Value,
}

/// The parameter's name determines the kind of its value.
#[derive(Clone, Debug)]
enum Value {
    Type(DataType),
    Object(ObjectName),
    Operator(OperatorName),
    Text(String),
}

impl Parameters {
    fn get(&self, name: &str) -> Option<&Value> {
        self.0.iter().rfind(|parameter| parameter.name == name).map(|parameter| &parameter.value)
    }

    pub fn has(&self, name: &str) -> bool {
        self.get(name).is_some()
    }

    pub fn ty(&self, name: &str) -> Option<&DataType> {
        if let Value::Type(ty) = self.get(name)? { Some(ty) } else { None }
    }

    pub fn object(&self, name: &str) -> Option<&ObjectName> {
        if let Value::Object(object) = self.get(name)? { Some(object) } else { None }
    }

    pub fn operator(&self, name: &str) -> Option<&OperatorName> {
        if let Value::Operator(operator) = self.get(name)? { Some(operator) } else { None }
    }

    pub fn text(&self, name: &str) -> Option<&str> {
        if let Value::Text(text) = self.get(name)? { Some(text) } else { None }
    }

    pub fn flag(&self, name: &str) -> Result<Option<bool>> {
        match self.text(name).map(str::to_ascii_lowercase).as_deref() {
            None => Ok(None),
            Some("true" | "on" | "1") => Ok(Some(true)),
            Some("false" | "off" | "0") => Ok(Some(false)),
            Some(_) => Err(SqlError::new(SqlState::SYNTAX_ERROR, format!("{name} requires a Boolean value"))),
        }
    }

    /// Those that have none of the names.
    pub fn beside(&self, known: &[&str]) -> impl Iterator<Item = &Parameter> {
        self.0.iter().filter(move |parameter| !known.contains(&&*parameter.name))
    }

    /// 42601 for a parameter that an object of that kind does not have, or that appears twice.
    pub fn require_known(&self, kind: &str, known: &[&str]) -> Result<()> {
        if let Some(other) = self.beside(known).next() {
            return Err(other.unknown(kind));
        }
        let mut all = self.0.iter().enumerate();
        let duplicate = all.find(|(at, one)| self.0[..*at].iter().any(|before| before.name == one.name));
        duplicate.map_or(Ok(()), |(_, duplicate)| Err(super::options::conflicting(duplicate.at)))
    }
}

impl Parameter {
    pub fn unknown(&self, kind: &str) -> SqlError {
        SqlError::new(SqlState::SYNTAX_ERROR, format!("{kind} attribute \"{}\" not recognized", self.name))
    }
}

pub(super) fn list(c: &mut Cursor<'_>) -> Result<Parameters> {
    c.expect_token(&Token::LParen)?;
    let all = c.list(|c| {
        let (at, mut name) = (c.offset(), c.label()?);
        if matches!(&*name, "sfunc1" | "stype1" | "initcond1") {
            name.pop();
        }
        let value = value(c, &name)?;
        Ok(Parameter { name, at, value })
    })?;
    c.expect_token(&Token::RParen)?;
    Ok(Parameters(all))
}

fn value(c: &mut Cursor<'_>, name: &str) -> Result<Value> {
    const OPERATORS: [&str; 6] = ["commutator", "negator", "sort1", "sort2", "ltcmp", "gtcmp"];
    const OBJECTS: [&str; 10] = [
        "function",
        "procedure",
        "restrict",
        "join",
        "from",
        "collation",
        "canonical",
        "subtype_diff",
        "subtype_opclass",
        "multirange_type_name",
    ];
    let (is_type, is_object) = (name.ends_with("type"), name.ends_with("func") || OBJECTS.contains(&name));
    let is_type = is_type && name != "lc_ctype" || matches!(name, "leftarg" | "rightarg");
    if !c.take_token(&Token::Eq) {
        return match is_type || is_object {
            true => Err(SqlError::new(SqlState::SYNTAX_ERROR, format!("{name} requires a parameter"))),
            false => Ok(Value::Text("true".into())),
        };
    }
    let is_string = matches!(c.peek(), Some(Token::SingleQuotedString(_)));
    let quoted =
        |c: &mut Cursor<'_>| c.string().map(|text| ObjectName::from(vec![Ident::with_quote('"', text)]));
    Ok(match is_string {
        _ if OPERATORS.contains(&name) => Value::Operator(operator::as_value(c)?),
        true if is_type => Value::Type(DataType::Custom(quoted(c)?, vec![])),
        true if is_object => Value::Object(quoted(c)?),
        false if is_type && name.ends_with("arg") && c.word() == Some("setof") => {
            let message = "SETOF type not allowed for operator argument";
            return Err(SqlError::new(SqlState::INVALID_FUNCTION_DEFINITION, message));
        }
        false if is_type => Value::Type(c.part(|p| p.parse_data_type())?),
        // PostgreSQL ignores a function's argument types here.
        false if is_object => Value::Object(super::routine_name(c)?.name),
        false if name == "sortop" => Value::Text(sort_operator(c)?),
        _ => Value::Text(option_value(c)?),
    })
}

/// `<` or `OPERATOR(pg_catalog.<)`.
fn sort_operator(c: &mut Cursor<'_>) -> Result<String> {
    let OperatorName { schema, symbol } = operator::as_value(c)?;
    let schema = schema.filter(|schema| schema.value != "pg_catalog");
    Ok(schema.map_or_else(|| symbol.clone(), |schema| format!("{}.{symbol}", schema.value)))
}

/// Parses what follows CREATE AGGREGATE. The older form has its one argument among the parameters.
pub(super) fn aggregate(c: &mut Cursor<'_>, or_replace: bool) -> Result<DdlStatement> {
    let name = c.object_name()?;
    let is_older = c.tokens.get(c.at + 2).is_some_and(|third| third.token == Token::Eq);
    let listed = if is_older { None } else { Some(aggregate_arguments(c)?) };
    let parameters = list(c)?;
    let wrong = |message| Err(SqlError::new(SqlState::INVALID_FUNCTION_DEFINITION, message));
    let args = match (listed, parameters.ty("basetype")) {
        (Some(args), None) => args,
        (None, Some(ty)) if ty.to_string().trim_matches('"').eq_ignore_ascii_case("any") => vec![],
        (None, Some(ty)) => {
            vec![Argument { mode: ArgumentMode::In, name: None, ty: ty.clone(), default: None }]
        }
        (None, None) => return wrong("aggregate input type must be specified"),
        (Some(_), Some(_)) => return wrong("basetype is redundant with aggregate input type specification"),
    };
    Ok(DdlStatement::CreateAggregate(CreateAggregate { name, or_replace, args, parameters }))
}

/// Parses what follows CREATE COLLATION.
pub(super) fn collation(c: &mut Cursor<'_>) -> Result<DdlStatement> {
    let if_not_exists = c.take(&["if", "not", "exists"]);
    let (name, at) = (c.object_name()?, c.offset());
    let parameters = match c.take(&["from"]) {
        true => {
            Parameters(vec![Parameter { name: "from".into(), at, value: Value::Object(c.object_name()?) }])
        }
        false => list(c)?,
    };
    Ok(DdlStatement::CreateCollation { name, if_not_exists, parameters })
}
