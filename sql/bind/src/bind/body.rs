//! Compiles the bodies of user-defined functions and finds those that need no table. Only these may appear in stored
//! expressions, which are evaluated without a session.

use super::{BindContext, bind_expr_text, bind_stored_expr, bind_with_calls, is_polymorphic};
use sql_catalog::catalog::stored_text::FUNCTION_OID_PREFIX;
use sql_catalog::catalog::{CatalogSnapshot, FunctionDescriptor, TableDescriptor};
use sql_catalog::ir::{Expr, ExprKind, Properties, rewrite};
use sql_catalog::privilege::member::has_privileges_of;
use sql_state::info::SessionInfo;
use sql_syntax::escapes::with_marks;
use sql_syntax::lexer::tokens;
use sql_syntax::parse_function;
use sql_syntax::plpgsql::program::{Command, Header, Op, Program, QuerySource, Reading, ReturnKind};
use sql_syntax::words::FunctionLanguage;
use sql_types::registry::{ProcRow, Registry};
use sql_types::types::TypeRef;
use sql_types::version::PostgresVersion;
use sql_types::{Oid, Result, SqlError, SqlState};
use sqlparser::tokenizer::Token;
use std::borrow::Cow;

/// The implicit variables of a trigger function.
const OF_TRIGGERS: [&str; 12] = [
    "new",
    "old",
    "tg_name",
    "tg_when",
    "tg_level",
    "tg_op",
    "tg_relid",
    "tg_relname",
    "tg_table_name",
    "tg_table_schema",
    "tg_nargs",
    "tg_argv",
];

/// Keywords, after the first word, that make a query more than a simple expression.
const OF_QUERIES: [&str; 9] =
    ["select", "values", "table", "where", "group", "having", "limit", "union", "over"];

/// PostgreSQL's code of the mode, the name and the type of each variable that `$n` finds.
pub fn parameters(function: &FunctionDescriptor) -> Vec<(char, &str, TypeRef)> {
    match function.language {
        FunctionLanguage::PlPgSql => {
            function.parameters().into_iter().map(|(mode, name, ty, _)| (mode, name, ty)).collect()
        }
        _ => function.args.iter().map(|arg| ('i', arg.name.as_str(), arg.ty)).collect(),
    }
}

pub fn gives(function: &FunctionDescriptor) -> ReturnKind {
    match (function.returns_set, function.columns.is_empty()) {
        (true, true) => ReturnKind::Set,
        (true, false) => ReturnKind::SetOfOuts,
        (false, false) => ReturnKind::Outs,
        _ if function.is_procedure => ReturnKind::Procedure,
        _ if matches!(function.returns.oid, Oid::VOID | Oid::EVENT_TRIGGER) => ReturnKind::Void,
        _ if function.returns.oid == Oid::TRIGGER => ReturnKind::Trigger,
        _ => ReturnKind::Value,
    }
}

/// A text of SQL in which each string has an `E` if the session reads its backslashes as escapes.
pub fn with_escapes<'t>(text: &'t str, session: &SessionInfo) -> Result<Cow<'t, str>> {
    let is_conforming = || session.settings.get("standard_conforming_strings").is_none_or(|it| it == "on");
    if !text.contains('\\') || is_conforming() {
        return Ok(Cow::Borrowed(text));
    }
    Ok(Cow::Owned(with_marks(text)?.0))
}

/// A function with its body as `with_escapes` gives it. `session` has the function's own settings.
pub fn as_read<'f>(
    function: &'f FunctionDescriptor,
    session: &SessionInfo,
) -> Result<Cow<'f, FunctionDescriptor>> {
    Ok(match with_escapes(&function.body, session)? {
        Cow::Borrowed(_) => Cow::Borrowed(function),
        Cow::Owned(body) => Cow::Owned(FunctionDescriptor { body, ..function.clone() }),
    })
}

/// Reads the body of a function.
pub fn program_of(function: &FunctionDescriptor, reading: Reading) -> Result<Program> {
    let mut given: Vec<&str> = parameters(function).into_iter().map(|(_, name, _)| name).collect();
    let (numbered, gives) = (given.len(), gives(function));
    if gives == ReturnKind::Trigger {
        given.extend(OF_TRIGGERS);
    } else if function.returns.oid == Oid::EVENT_TRIGGER {
        given.extend(["tg_event", "tg_tag"]);
    } else if is_polymorphic(function.returns.oid) {
        given.push("$0");
    }
    parse_function(
        function.language,
        &function.source(),
        &Header { name: &function.name, given, numbered, gives, reading },
    )
}

/// Whether a built-in function needs its statement.
pub fn leaves_trace(row: &ProcRow) -> bool {
    row.oid.runs_statements() || Properties::of_function(row.oid, None).uses_session
}

/// Binds a column's default, or a check of `table`. Unlike other stored expressions these may run statements; their functions
/// are then not inlined.
pub fn bind_calling_text(
    cx: &mut BindContext<'_>,
    text: &str,
    table: Option<&TableDescriptor>,
    ty: TypeRef,
) -> Result<Expr> {
    match bind_expr_text(cx, text, table, Some(ty)) {
        Err(error) if prevents_inlining(&error) => bind_with_calls(cx, text, table, Some(ty)),
        inlined => inlined,
    }
}

/// As `bind_stored_expr`, but the functions are called if one of them cannot be inlined.
pub fn bind_stored_calling(
    catalog: &CatalogSnapshot,
    text: &str,
    table: &TableDescriptor,
    want: Option<TypeRef>,
) -> Result<Expr> {
    bind_stored_expr(catalog, text, Some(table), want).or_else(|_| {
        super::neutrally(catalog, Some(table), |cx| bind_with_calls(cx, text, Some(table), want))
    })
}

/// Whether a call may be possible though its body cannot be bound in its place. A restore creates a table before the objects
/// that the bodies of its functions name; if they stay missing, the call fails.
pub fn prevents_inlining(error: &SqlError) -> bool {
    const CODES: [SqlState; 4] = [
        SqlState::FEATURE_NOT_SUPPORTED,
        SqlState::UNDEFINED_TABLE,
        SqlState::UNDEFINED_FUNCTION,
        SqlState::UNDEFINED_OBJECT,
    ];
    CODES.contains(&error.code())
}

/// Whether only a session can evaluate one of a table's checks.
pub fn has_calling_check(catalog: &CatalogSnapshot, table: &TableDescriptor) -> bool {
    let mut with_calls = table.checks.iter().filter(|check| check.expr.contains(FUNCTION_OID_PREFIX));
    with_calls.any(|check| {
        bind_stored_expr(catalog, &check.expr, Some(table), None)
            .ok()
            .is_none_or(|it| needs_session(catalog, &it))
    })
}

/// Whether an expression, including the functions it calls, needs more than expression evaluation.
pub fn needs_session(catalog: &CatalogSnapshot, value: &Expr) -> bool {
    rewrite::any(value, &|e| match &e.kind {
        ExprKind::Subquery(_) => true,
        ExprKind::Call { function, .. } => match catalog.function(*function) {
            Some(function) => !only_computes(catalog, function),
            None => function.runs_statements(),
        },
        _ => false,
    })
}

/// Whether the words of a body show that it runs no statement and has its caller's role and settings, as does any function of a
/// name that it calls.
pub(super) fn only_computes(catalog: &CatalogSnapshot, function: &FunctionDescriptor) -> bool {
    let all = reached(Queries::Expressions, catalog, function, &|_| true);
    all.is_some_and(|all| !all.iter().any(|it| it.has_own_session()))
}

/// Whether a stored expression may call a function. An immutable one may have queries that read no table.
pub(super) fn runs_without_session(catalog: &CatalogSnapshot, function: &FunctionDescriptor) -> bool {
    // A role must not disable another's table by creating a namesake of what the body calls. If a search path does lead to
    // that namesake, the call fails when it runs.
    let may_be_meant = &|other: &FunctionDescriptor| {
        [function.schema, Oid::PUBLIC].contains(&other.schema)
            || has_privileges_of(catalog, other.owner, function.owner)
    };
    let has_only = |queries| reached(queries, catalog, function, may_be_meant).is_some();
    has_only(Queries::Expressions) || (function.volatility == 'i' && has_only(Queries::Tableless))
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Queries {
    Expressions,
    Tableless,
}

/// A function and all that it may call, if they have only such queries. `may_be_meant` selects among the functions that have a name
/// which a body calls.
fn reached<'c>(
    queries: Queries,
    catalog: &'c CatalogSnapshot,
    function: &'c FunctionDescriptor,
    may_be_meant: &dyn Fn(&FunctionDescriptor) -> bool,
) -> Option<Vec<&'c FunctionDescriptor>> {
    let (mut seen, mut next) = (vec![function], 0);
    while let Some(function) = seen.get(next) {
        for name in names_called(function, queries)? {
            if Registry::get()
                .procs_named_in(PostgresVersion::LATEST, &name)
                .any(|row| leaves_trace(row) || (row.returns_set && queries == Queries::Expressions))
            {
                return None;
            }
            for other in catalog
                .functions_of_name(&name)
                .into_iter()
                .filter(|other| other.constructor_of.is_none() && may_be_meant(other))
            {
                if seen.iter().all(|known| known.oid != other.oid) {
                    seen.push(other);
                }
            }
        }
        next += 1;
    }
    Some(seen)
}

/// The names before parentheses in a body that has nothing but such queries.
fn names_called(function: &FunctionDescriptor, queries: Queries) -> Option<Vec<String>> {
    let program = program_of(function, Reading::ToRun)
        .ok()
        .filter(|_| !function.returns_set && function.aggregate.is_none())?;
    let is_value = |op: &Op| match op {
        Op::Command(Command::Run { source: QuerySource::Query(_), into: Some(_) }) => true,
        Op::Command(Command::Rows(QuerySource::Query(_))) => queries == Queries::Tableless,
        Op::Command(command) => matches!(command, Command::Perform(_) | Command::ReturnRow(_)),
        _ => true,
    };
    if !program.code.iter().all(|instruction| is_value(&instruction.op)) {
        return None;
    }
    let mut called = vec![];
    for fragment in &program.fragments {
        let tokens = tokens(&fragment.text).ok()?;
        let words = Vec::from_iter(tokens.iter().map(|token| match &token.token {
            Token::Word(word) => word.value.as_str(),
            Token::LParen => "(",
            Token::RParen => ")",
            Token::Comma => ",",
            Token::Period => ".",
            _ => "",
        }));
        let fits = if queries == Queries::Tableless { is_tableless(&words) } else { is_expression(&words) };
        if !fits {
            return None;
        }
        called.extend(words.windows(2).filter(|pair| pair[1] == "(").map(|pair| pair[0].to_owned()));
    }
    Some(called)
}

fn is_expression(words: &[&str]) -> bool {
    let mut depth = 0;
    words.first().is_none_or(|first| *first == "select")
        && words.windows(2).all(|pair| {
            depth += i32::from(pair[1] == "(") - i32::from(pair[1] == ")");
            let has_from = pair[1] == "from" && depth == 0 && pair[0] != "distinct";
            !has_from && !OF_QUERIES.contains(&pair[1])
        })
}

/// Whether a query has only functions, subqueries and WITH queries in FROM, and no clause that `expr::tableless` lacks. That
/// module checks the bound query again, because the types of a body's variables are known only when it runs.
fn is_tableless(words: &[&str]) -> bool {
    #[derive(Clone, Copy, PartialEq, Eq)]
    enum Place {
        Expression,
        Query,
        With,
        From,
        BeforeItem,
    }
    let (mut place, mut outer, mut ctes, mut before) = (Place::Expression, vec![], vec![], "");
    for (at, word) in words.iter().copied().enumerate() {
        place = match (place, &words[at..]) {
            (_, ["table" | "into" | "update" | "grouping" | "rollup", ..] | ["delete", "from", ..]) => {
                return false;
            }
            (_, [")", "over" | "within", ..] | ["by", "cube", ..] | ["with", "ties", ..]) => return false,
            (_, ["(", ..]) => {
                outer.push(if place == Place::BeforeItem { Place::From } else { place });
                if place == Place::BeforeItem { place } else { Place::Expression }
            }
            (_, [")", ..]) => outer.pop().unwrap_or(place),
            (_, ["with", ..]) if at == 0 || before == "(" => Place::With,
            (_, ["select", ..] | ["values", "(", ..]) | (Place::From, [_, "by", ..]) => Place::Query,
            (Place::With, _) => {
                ctes.push(word);
                place
            }
            (Place::Query, ["from", ..]) if before != "distinct" => Place::BeforeItem,
            (Place::From, ["," | "join", ..]) => Place::BeforeItem,
            (Place::BeforeItem, ["lateral" | ".", ..] | [_, ".", ..]) => place,
            (Place::BeforeItem, [_, "(", ..] | ["rows", "from", ..]) => Place::From,
            (Place::BeforeItem, _) if before != "." && ctes.contains(&word) => Place::From,
            (Place::BeforeItem, _) => return false,
            _ => place,
        };
        before = word;
    }
    matches!(words, ["select" | "with" | "values" | "(", ..])
}
