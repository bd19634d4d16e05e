//! CREATE, ALTER and DROP of functions and procedures, DROP TRIGGER, DO.

use super::alter::shared;
use super::options::{RoutineOptions, conflicting};
use super::{AlterAction, DdlStatement, trigger, unquoted};
use crate::Statement;
use crate::cursor::Cursor;
use crate::words::FunctionLanguage;
use sql_types::{Result, SqlError, SqlState};
use sqlparser::ast::{DataType, Expr, Ident, ObjectName};
use sqlparser::tokenizer::Token;

#[derive(Clone, Debug)]
pub struct CreateFunction {
    pub name: ObjectName,
    pub is_procedure: bool,
    pub or_replace: bool,
    pub args: Vec<Argument>,
    /// `None`: what the OUT arguments say.
    pub returns: Option<Returned>,
    pub language: FunctionLanguage,
    pub body: FunctionBody,
    pub options: RoutineOptions,
}

#[derive(Clone, Debug)]
pub enum FunctionBody {
    Quoted(String),
    /// `RETURN expression`, as the query that computes it.
    Return(Box<Statement>),
    /// `BEGIN ATOMIC … END`.
    Atomic(Vec<Statement>),
}

/// What a statement about functions and procedures names.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum RoutineKind {
    Function,
    Procedure,
    Aggregate,
    Any,
}

impl RoutineKind {
    pub fn word(self) -> &'static str {
        match self {
            RoutineKind::Function => "function",
            RoutineKind::Procedure => "procedure",
            RoutineKind::Aggregate => "aggregate",
            RoutineKind::Any => "routine",
        }
    }
}

/// A function or procedure as statements name it; without arguments it is the only one of its name.
#[derive(Clone, Debug)]
pub struct RoutineName {
    pub name: ObjectName,
    pub args: Option<Vec<DataType>>,
}

/// What ALTER does to a function or procedure.
#[derive(Clone, Debug)]
pub enum RoutineAction {
    /// What it does to other objects too: a new name, owner or schema.
    Shared(AlterAction),
    Options(RoutineOptions),
    DependsOn {
        extension: Ident,
        depends: bool,
    },
}

#[derive(Clone, Debug)]
pub enum Returned {
    Void,
    Value(DataType),
    SetOf(DataType),
    Table(Vec<Argument>),
}

#[derive(Clone, Debug)]
pub struct Argument {
    pub mode: ArgumentMode,
    pub name: Option<Ident>,
    pub ty: DataType,
    pub default: Option<Expr>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ArgumentMode {
    In,
    Out,
    InOut,
    /// An array, of which calls give the elements.
    Variadic,
}

/// Parses what follows CREATE [OR REPLACE]; `None`: another object is created.
pub(super) fn create(c: &mut Cursor<'_>, or_replace: bool) -> Result<Option<DdlStatement>> {
    let is_procedure = c.take(&["procedure"]);
    if is_procedure || c.take(&["function"]) {
        let create = function(c, is_procedure, or_replace)?;
        return Ok(Some(DdlStatement::CreateFunction(create)));
    }
    trigger::create(c, or_replace)
}

fn function(c: &mut Cursor<'_>, is_procedure: bool, or_replace: bool) -> Result<CreateFunction> {
    let name = c.function_name()?;
    let args = arguments(c)?;
    let returns = if !is_procedure && c.take(&["returns"]) { Some(returned(c)?) } else { None };
    let (mut language, mut body, mut options) = (None, None, RoutineOptions::default());
    while !c.at_end() {
        let at = c.offset();
        if c.take(&["language"]) {
            if language.replace(self::language(c)?).is_some() {
                return Err(conflicting(at));
            }
        } else if c.take(&["as"]) {
            if body.replace(FunctionBody::Quoted(c.string()?)).is_some() {
                return Err(conflicting(at));
            }
        } else if let Some(unquoted) = unquoted::body(c)? {
            let invalid = |message| Err(SqlError::new(SqlState::INVALID_FUNCTION_DEFINITION, message));
            if body.replace(unquoted).is_some() {
                return invalid("duplicate function body specified");
            }
            if *language.get_or_insert(FunctionLanguage::Sql) != FunctionLanguage::Sql {
                return invalid("inline SQL function body only valid for language SQL");
            }
            c.finish()?;
        } else if !options.take(c)? {
            // Of RETURNS NULL ON NULL INPUT: what follows is wrong.
            c.take(&["returns"]);
            return Err(match c.word() {
                Some(word @ ("window" | "support" | "transform")) => {
                    SqlError::not_built(format!("CREATE FUNCTION ... {}", word.to_uppercase()))
                }
                _ => c.error(),
            });
        }
    }
    if is_procedure {
        options.require_of_procedure()?;
    }
    let missing = |what| SqlError::new(SqlState::INVALID_FUNCTION_DEFINITION, what);
    Ok(CreateFunction {
        name,
        is_procedure,
        or_replace,
        args,
        returns,
        language: language.ok_or_else(|| missing("no language specified"))?,
        body: body.ok_or_else(|| missing("no function body specified"))?,
        options,
    })
}

fn language(c: &mut Cursor<'_>) -> Result<FunctionLanguage> {
    let name = match c.peek() {
        Some(Token::SingleQuotedString(_)) => c.string()?.to_lowercase(),
        _ => c.label()?.to_lowercase(),
    };
    match &name[..] {
        "plpgsql" => Ok(FunctionLanguage::PlPgSql),
        "sql" => Ok(FunctionLanguage::Sql),
        "internal" => Ok(FunctionLanguage::Internal),
        "c" => Err(SqlError::not_built(format!("functions in language {name}"))),
        _ => Err(SqlError::new(SqlState::UNDEFINED_OBJECT, format!("language \"{name}\" does not exist"))),
    }
}

fn returned(c: &mut Cursor<'_>) -> Result<Returned> {
    if c.take(&["void"]) {
        return Ok(Returned::Void);
    }
    if c.take(&["table"]) {
        return c.items_in_parentheses(argument).map(Returned::Table);
    }
    let is_set = c.take(&["setof"]);
    let ty = data_type(c)?;
    Ok(if is_set { Returned::SetOf(ty) } else { Returned::Value(ty) })
}

/// `( [[mode] name] type [DEFAULT value], … )`.
fn arguments(c: &mut Cursor<'_>) -> Result<Vec<Argument>> {
    c.items_in_parentheses(argument)
}

/// The same, or `(*)` for none.
pub(super) fn aggregate_arguments(c: &mut Cursor<'_>) -> Result<Vec<Argument>> {
    c.expect_token(&Token::LParen)?;
    let is_empty = c.take_token(&Token::Mul) || c.peek() == Some(&Token::RParen) || c.word() == Some("order");
    let args = if is_empty { vec![] } else { c.list(argument)? };
    if c.word() == Some("order") {
        return Err(SqlError::not_built("a user-defined ordered-set aggregate"));
    }
    c.expect_token(&Token::RParen)?;
    Ok(args)
}

fn argument(c: &mut Cursor<'_>) -> Result<Argument> {
    let before = mode(c)?;
    let start = c.at;
    let ends = |c: &Cursor<'_>| {
        matches!(c.peek(), Some(Token::Comma | Token::RParen | Token::Eq) | None)
            || matches!(c.word(), Some("default" | "order"))
    };
    let mut behind = None;
    let alone = data_type(c).ok().filter(|_| ends(c));
    let (name, ty) = match alone {
        Some(ty) => (None, ty),
        None => {
            c.at = start;
            let name = c.ident()?;
            behind = mode(c)?;
            (Some(name), data_type(c)?)
        }
    };
    let has_default = c.take(&["default"]) || c.take_token(&Token::Eq);
    let default = if has_default { Some(c.part(|p| p.parse_expr())?) } else { None };
    Ok(Argument { mode: before.or(behind).unwrap_or(ArgumentMode::In), name, ty, default })
}

/// A type's name, or `table.column%TYPE` as the name of the column with the modifier `OF_COLUMN`.
fn data_type(c: &mut Cursor<'_>) -> Result<DataType> {
    let start = c.at;
    if let Ok(name) = c.object_name()
        && c.take_token(&Token::Mod)
        && c.take(&["type"])
    {
        return Ok(DataType::Custom(
            name,
            vec![sqlparser::ast::TypeModifier::Identifier(crate::rewrite::OF_COLUMN.into())],
        ));
    }
    c.at = start;
    c.part(|p| p.parse_data_type())
}

/// The mode of an argument, before or after its name.
fn mode(c: &mut Cursor<'_>) -> Result<Option<ArgumentMode>> {
    Ok(if c.take(&["variadic"]) {
        Some(ArgumentMode::Variadic)
    } else if c.take(&["inout"]) || c.take(&["in", "out"]) {
        Some(ArgumentMode::InOut)
    } else if c.take(&["in"]) {
        Some(ArgumentMode::In)
    } else if c.take(&["out"]) {
        Some(ArgumentMode::Out)
    } else {
        None
    })
}

/// Parses what follows DROP; `None`: another object is dropped.
pub(super) fn drop(c: &mut Cursor<'_>) -> Result<Option<DdlStatement>> {
    if let Some(kind) = routine_kind(c) {
        let if_exists = c.take(&["if", "exists"]);
        let routines = c.list(routine_name)?;
        return Ok(Some(DdlStatement::DropRoutine { kind, routines, if_exists, cascade: c.cascade() }));
    }
    if c.take(&["trigger"]) {
        let if_exists = c.take(&["if", "exists"]);
        let name = c.ident()?;
        c.expect(&["on"])?;
        let table = c.object_name()?;
        c.cascade();
        return Ok(Some(DdlStatement::DropTrigger { name, table, if_exists }));
    }
    Ok(None)
}

/// ALTER of a function or procedure; `None`: of something else.
pub(super) fn alter(c: &mut Cursor<'_>) -> Result<Option<DdlStatement>> {
    let Some(kind) = routine_kind(c) else { return Ok(None) };
    let name = routine_name(c)?;
    let action = match shared(c)? {
        Some(action @ (AlterAction::Rename(_) | AlterAction::OwnerTo(_) | AlterAction::SetSchema(_))) => {
            RoutineAction::Shared(action)
        }
        Some(_) => return Err(c.error()),
        None => own_action(c)?,
    };
    Ok(Some(DdlStatement::AlterRoutine { kind, name, action }))
}

fn own_action(c: &mut Cursor<'_>) -> Result<RoutineAction> {
    let depends = !c.take(&["no"]);
    if c.take(&["depends", "on", "extension"]) {
        return Ok(RoutineAction::DependsOn { extension: c.ident()?, depends });
    }
    let mut options = RoutineOptions::default();
    if !depends || !options.take(c)? {
        return Err(c.error());
    }
    while options.take(c)? {}
    c.take(&["restrict"]);
    Ok(RoutineAction::Options(options))
}

pub(crate) fn routine_kind(c: &mut Cursor<'_>) -> Option<RoutineKind> {
    let kinds = [
        ("function", RoutineKind::Function),
        ("procedure", RoutineKind::Procedure),
        ("aggregate", RoutineKind::Aggregate),
        ("routine", RoutineKind::Any),
    ];
    kinds.iter().find(|(word, _)| c.take(&[word])).map(|(_, kind)| *kind)
}

pub(crate) fn routine_name(c: &mut Cursor<'_>) -> Result<RoutineName> {
    let name = c.function_name()?;
    let args = if c.peek() == Some(&Token::LParen) { Some(aggregate_arguments(c)?) } else { None };
    let given = |arg: &Argument| arg.mode != ArgumentMode::Out;
    Ok(RoutineName {
        name,
        args: args.map(|args| args.into_iter().filter(given).map(|arg| arg.ty).collect()),
    })
}

/// `DO [LANGUAGE plpgsql] 'body'`.
pub(super) fn block(c: &mut Cursor<'_>) -> Result<DdlStatement> {
    c.expect(&["do"])?;
    let mut named = None;
    if c.take(&["language"]) {
        named = Some(language(c)?);
    }
    let body = c.string()?;
    if c.take(&["language"]) {
        named = Some(language(c)?);
    }
    match named {
        None | Some(FunctionLanguage::PlPgSql) => Ok(DdlStatement::Do(body)),
        Some(_) => Err(SqlError::new(
            SqlState::FEATURE_NOT_SUPPORTED,
            "language \"sql\" does not support inline code execution",
        )),
    }
}
