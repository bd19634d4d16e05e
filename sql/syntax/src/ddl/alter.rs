//! ALTER of relations, types, domains, schemas, databases and tablespaces.

use super::{
    AlterAction, ColumnHint, DdlStatement, NotNullClause, ObjectKind, Triggers, ValuePlace, attribute,
    function, kind, options, partition, policy, sequence_options, table,
};
use crate::access::role_name;
use crate::cursor::Cursor;
use crate::words::{Deferral, Fires, ReplicaIdentity};
use sql_types::{Result, SqlError};
use sqlparser::ast::Ident;
use sqlparser::tokenizer::Token;

/// Parses the ALTER statements of this module; `None` for any other.
pub(super) fn alter(c: &mut Cursor<'_>) -> Result<Option<DdlStatement>> {
    c.expect(&["alter"])?;
    if c.take(&["statistics"]) {
        return super::statistics::alter(c).map(Some);
    }
    if c.take(&["rule"]) {
        return super::rule::alter(c).map(Some);
    }
    if let Some(altered) = policy::alter(c)? {
        return Ok(Some(altered));
    }
    if let Some(altered) = super::trigger::alter(c)? {
        return Ok(Some(altered));
    }
    if c.take(&["large", "object"]) {
        let number = c.number()?;
        c.expect(&["owner", "to"])?;
        let change = super::LargeObjectChange::Owner(role_name(c)?);
        return Ok(Some(DdlStatement::LargeObject { number, change }));
    }
    super::absent::reject(c, "ALTER")?;
    if let Some(kind) = super::operator_family::kind(c) {
        return super::operator_family::alter(c, kind).map(Some);
    }
    if c.take(&["operator"]) {
        return super::operator::alter(c).map(Some);
    }
    let Some(kind) = kind(c) else { return function::alter(c) };
    if c.take(&["all", "in", "tablespace"]) {
        return Err(SqlError::not_built(format!("ALTER {} ALL IN TABLESPACE", kind.tag())));
    }
    let if_exists = c.take(&["if", "exists"]);
    let mut only = c.take(&["only"]);
    let is_enclosed = only && c.take_token(&Token::LParen);
    let name = c.object_name()?;
    if is_enclosed {
        c.expect_token(&Token::RParen)?;
    } else if !only {
        c.take_token(&Token::Mul);
    }
    if kind == ObjectKind::Table
        && let Some(action) = partition::action(c)?
    {
        return Ok(Some(DdlStatement::Alter { kind, name, if_exists, only, actions: vec![action] }));
    }
    let actions = match shared(c)? {
        Some(action @ AlterAction::RenameColumn { .. }) if kind == ObjectKind::Type => {
            only = !c.cascade();
            vec![action]
        }
        Some(action) => vec![action],
        None => match kind {
            ObjectKind::Index if c.take(&["attach", "partition"]) => {
                vec![AlterAction::AttachIndex(c.object_name()?)]
            }
            ObjectKind::Table | ObjectKind::View | ObjectKind::MaterializedView | ObjectKind::Index => {
                c.list(table_action)?
            }
            ObjectKind::Sequence if c.take(&["set", "logged"]) => vec![AlterAction::Logged(true)],
            ObjectKind::Sequence if c.take(&["set", "unlogged"]) => vec![AlterAction::Logged(false)],
            ObjectKind::Sequence => vec![AlterAction::Sequence(sequence_options(c)?)],
            ObjectKind::Type if c.take(&["add", "value"]) => vec![add_value(c)?],
            ObjectKind::Type => c.list(|c| {
                let action = attribute_action(c)?;
                only |= !c.cascade();
                Ok(action)
            })?,
            ObjectKind::Publication => vec![super::publication::action(c)?],
            ObjectKind::Domain => vec![domain_action(c)?],
            ObjectKind::Database => vec![database_options(c)?],
            ObjectKind::Tablespace if c.take(&["set"]) => vec![AlterAction::SetOptions(options(c)?)],
            ObjectKind::Tablespace => {
                c.expect(&["reset"])?;
                vec![AlterAction::ResetOptions(c.list_in_parentheses(Cursor::label)?)]
            }
            ObjectKind::Extension if c.take(&["update"]) => {
                let version = if c.take(&["to"]) { Some(version(c)?) } else { None };
                vec![AlterAction::Update(version)]
            }
            ObjectKind::Extension if c.take(&["add"]) => {
                vec![AlterAction::AddMember(Box::new(super::named_object(c, "ALTER EXTENSION ADD")?))]
            }
            ObjectKind::Extension if c.take(&["drop"]) => {
                vec![AlterAction::DropMember(Box::new(super::named_object(c, "ALTER EXTENSION DROP")?))]
            }
            ObjectKind::ForeignDataWrapper | ObjectKind::ForeignServer => vec![super::foreign::action(c)?],
            ObjectKind::ForeignTable => {
                c.list(
                    |c| if c.word() == Some("options") { super::foreign::action(c) } else { table_action(c) },
                )?
            }
            ObjectKind::EventTrigger => vec![super::event_trigger::action(c)?],
            ObjectKind::Subscription => vec![AlterAction::Subscription(super::subscription::change(c)?)],
            ObjectKind::TextSearchConfiguration => vec![super::text_search::configuration_action(c)?],
            ObjectKind::TextSearchDictionary => vec![super::text_search::dictionary_action(c)?],
            ObjectKind::Collation => {
                c.expect(&["refresh", "version"])?;
                vec![AlterAction::Update(None)]
            }
            ObjectKind::Schema
            | ObjectKind::Role
            | ObjectKind::Function
            | ObjectKind::Extension
            | ObjectKind::Operator
            | ObjectKind::Saga => {
                return Err(c.error());
            }
        },
    };
    Ok(Some(DdlStatement::Alter { kind, name, if_exists, only, actions }))
}

/// `SET TABLESPACE name`, or `[WITH] option [=] value …`.
fn database_options(c: &mut Cursor<'_>) -> Result<AlterAction> {
    if c.take(&["set", "tablespace"]) {
        return c.name().map(AlterAction::SetTablespace);
    }
    if matches!(c.word(), Some("set" | "refresh")) {
        return Err(SqlError::not_built("this form of ALTER DATABASE"));
    }
    c.take(&["with"]);
    let mut options = vec![];
    while !c.at_end() {
        let option = database_option(c)?;
        options.push((option, super::option_value(c)?));
    }
    Ok(match &options[..] {
        [(option, name)] if option == "tablespace" => AlterAction::SetTablespace(name.clone()),
        _ => AlterAction::SetOptions(options),
    })
}

/// The name of an option of a database, up to its value.
pub(super) fn database_option(c: &mut Cursor<'_>) -> Result<String> {
    let option = if c.take(&["connection", "limit"]) { "connection_limit".to_owned() } else { c.label()? };
    c.take_token(&Token::Eq);
    Ok(option)
}

/// An extension's version: a word or a string.
pub(super) fn version(c: &mut Cursor<'_>) -> Result<String> {
    match c.peek() {
        Some(Token::SingleQuotedString(_)) => c.string(),
        _ => c.label(),
    }
}

/// The actions that stand alone in their statement: RENAME and SET SCHEMA; OWNER TO may have others
/// beside it for tables.
pub(super) fn shared(c: &mut Cursor<'_>) -> Result<Option<AlterAction>> {
    if c.take(&["rename"]) {
        return rename(c).map(Some);
    }
    if c.take(&["set", "schema"]) {
        return Ok(Some(AlterAction::SetSchema(c.ident()?)));
    }
    if c.word() == Some("owner") {
        let start = c.at;
        let action = owner(c)?;
        if c.at_end() {
            return Ok(Some(action));
        }
        c.at = start;
    }
    Ok(None)
}

fn rename(c: &mut Cursor<'_>) -> Result<AlterAction> {
    if c.take(&["to"]) {
        return Ok(AlterAction::Rename(c.ident()?));
    }
    if c.take(&["constraint"]) {
        let name = c.ident()?;
        c.expect(&["to"])?;
        return Ok(AlterAction::RenameConstraint { name, to: c.ident()? });
    }
    // A column may be called so.
    if c.word_at(1) != Some("to") && c.take(&["value"]) {
        let label = c.string()?;
        c.expect(&["to"])?;
        return Ok(AlterAction::RenameValue { label, to: c.string()? });
    }
    if !c.take(&["column"]) && c.word_at(1) != Some("to") {
        c.take(&["attribute"]);
    }
    let name = c.ident()?;
    c.expect(&["to"])?;
    let to = c.ident()?;
    Ok(AlterAction::RenameColumn { name, to })
}

fn owner(c: &mut Cursor<'_>) -> Result<AlterAction> {
    c.expect(&["owner", "to"])?;
    role_name(c).map(AlterAction::OwnerTo)
}

fn table_action(c: &mut Cursor<'_>) -> Result<AlterAction> {
    match c.word() {
        Some("add") => add(c),
        Some("drop") => drop(c),
        Some("alter") if c.word_at(1) == Some("constraint") => alter_constraint(c),
        Some("alter") => {
            c.at += 1;
            c.take(&["column"]);
            column_action(c)
        }
        Some("validate") => {
            c.expect(&["validate", "constraint"])?;
            Ok(AlterAction::ValidateConstraint(c.ident()?))
        }
        Some("owner") => owner(c),
        Some("cluster") => {
            c.expect(&["cluster", "on"])?;
            Ok(AlterAction::ClusterOn(Some(c.ident()?)))
        }
        Some("set") if c.take(&["set", "without", "cluster"]) => Ok(AlterAction::ClusterOn(None)),
        Some("set") if c.take(&["set", "without", "oids"]) => Ok(AlterAction::SetOptions(vec![])),
        Some("set") if c.take(&["set", "with"]) => {
            c.at -= 1;
            Err(c.error())
        }
        Some("set") if c.take(&["set", "logged"]) => Ok(AlterAction::Logged(true)),
        Some("set") if c.take(&["set", "unlogged"]) => Ok(AlterAction::Logged(false)),
        Some("set") if c.take(&["set", "access", "method", "default"]) => {
            Ok(AlterAction::SetAccessMethod(None))
        }
        Some("set") if c.take(&["set", "access", "method"]) => {
            crate::words::TableMethod::named(&c.name()?).map(Some).map(AlterAction::SetAccessMethod)
        }
        Some("inherit") if c.take(&["inherit"]) => Ok(AlterAction::Inherit(c.object_name()?)),
        Some("no") if c.take(&["no", "inherit"]) => Ok(AlterAction::NoInherit(c.object_name()?)),
        Some("set") if c.take(&["set", "tablespace"]) => c.name().map(AlterAction::SetTablespace),
        Some("set") if c.word_at(1).is_none() => {
            c.at += 1;
            Ok(AlterAction::SetOptions(options(c)?))
        }
        Some("reset") => {
            c.at += 1;
            c.expect_token(&Token::LParen)?;
            let names = c.list(Cursor::label)?;
            c.expect_token(&Token::RParen)?;
            Ok(AlterAction::ResetOptions(names))
        }
        Some("of") => {
            c.at += 1;
            Ok(AlterAction::OfType(Some(c.object_name()?)))
        }
        Some("not") if c.take(&["not", "of"]) => Ok(AlterAction::OfType(None)),
        Some("replica") if c.word_at(1) == Some("identity") => replica_identity(c),
        Some("enable" | "disable" | "force" | "no") => match row_security(c) {
            Some(action) => Ok(action),
            None if let Some(action) = super::rule::switch(c)? => Ok(action),
            None => triggers(c)?.ok_or_else(|| unbuilt(c)),
        },
        Some(_) => Err(unbuilt(c)),
        None => Err(c.error()),
    }
}

fn replica_identity(c: &mut Cursor<'_>) -> Result<AlterAction> {
    c.expect(&["replica", "identity"])?;
    let (identity, index) = match () {
        () if c.take(&["default"]) => (ReplicaIdentity::PrimaryKey, None),
        () if c.take(&["full"]) => (ReplicaIdentity::Full, None),
        () if c.take(&["nothing"]) => (ReplicaIdentity::Nothing, None),
        () => {
            c.expect(&["using", "index"])?;
            (ReplicaIdentity::Index, Some(c.ident()?))
        }
    };
    Ok(AlterAction::ReplicaIdentity { identity, index })
}

fn row_security(c: &mut Cursor<'_>) -> Option<AlterAction> {
    const FORMS: [(&[&str], bool, bool); 4] = [
        (&["enable"], false, true),
        (&["disable"], false, false),
        (&["force"], true, true),
        (&["no", "force"], true, false),
    ];
    let form = |(words, ..): &&(&[&str], bool, bool)| {
        let all: Vec<&str> = words.iter().copied().chain(["row", "level", "security"]).collect();
        c.take(&all)
    };
    FORMS.iter().find(form).map(|(_, force, on)| AlterAction::RowSecurity { force: *force, on: *on })
}

/// `{DISABLE | ENABLE [REPLICA | ALWAYS]} TRIGGER …`; `None`: another action.
fn triggers(c: &mut Cursor<'_>) -> Result<Option<AlterAction>> {
    const FORMS: [(&[&str], Option<Fires>); 4] = [
        (&["disable", "trigger"], None),
        (&["enable", "trigger"], Some(Fires::Origin)),
        (&["enable", "replica", "trigger"], Some(Fires::Replica)),
        (&["enable", "always", "trigger"], Some(Fires::Always)),
    ];
    let Some((_, fires)) = FORMS.iter().find(|(words, _)| c.take(words)) else { return Ok(None) };
    let takes_several = matches!(fires, None | Some(Fires::Origin));
    let which = match () {
        () if takes_several && c.take(&["all"]) => Triggers::All,
        () if takes_several && c.take(&["user"]) => Triggers::User,
        () => Triggers::Named(c.ident()?),
    };
    Ok(Some(AlterAction::Triggers { fires: *fires, which }))
}

/// 0A000 for an action that PostgreSQL has; a syntax error for one that it has not.
fn unbuilt(c: &Cursor<'_>) -> SqlError {
    const KNOWN: [&str; 8] = ["set", "enable", "disable", "force", "no", "not", "replica", "depends"];
    match c.word() {
        Some(word) if KNOWN.contains(&word) => {
            let words: Vec<String> = (0..3).map_while(|n| c.word_at(n)).map(str::to_uppercase).collect();
            SqlError::not_built(format!("ALTER TABLE ... {}", words.join(" ")))
        }
        _ => c.error(),
    }
}

fn add(c: &mut Cursor<'_>) -> Result<AlterAction> {
    c.expect(&["add"])?;
    if let Some(clause) = table::not_null(c)? {
        return Ok(AlterAction::AddNotNull(clause));
    }
    if table::begins_constraint(c) {
        let (constraint, not_valid) = table::constraint(c)?;
        return Ok(AlterAction::AddConstraint { constraint: Box::new(constraint), not_valid });
    }
    c.take(&["column"]);
    let if_not_exists = c.take(&["if", "not", "exists"]);
    let column = Box::new(c.part(|p| p.parse_column_def())?);
    Ok(AlterAction::AddColumn { if_not_exists, column })
}

fn drop(c: &mut Cursor<'_>) -> Result<AlterAction> {
    c.expect(&["drop"])?;
    let constraint = c.take(&["constraint"]);
    if !constraint {
        c.take(&["column"]);
    }
    let if_exists = c.take(&["if", "exists"]);
    let name = c.ident()?;
    let cascade = c.cascade();
    Ok(if constraint {
        AlterAction::DropConstraint { name, if_exists, cascade }
    } else {
        AlterAction::DropColumn { name, if_exists, cascade }
    })
}

fn alter_constraint(c: &mut Cursor<'_>) -> Result<AlterAction> {
    c.expect(&["alter", "constraint"])?;
    let name = c.ident()?;
    let no_inherit = c.take(&["no", "inherit"]);
    if no_inherit || c.take(&["inherit"]) {
        return Ok(AlterAction::InheritConstraint { name, no_inherit });
    }
    let given = c.part(|p| p.parse_constraint_characteristics())?.unwrap_or_default();
    let initially_deferred = given.initially == Some(sqlparser::ast::DeferrableInitial::Deferred);
    let deferrable = given.deferrable.unwrap_or(initially_deferred);
    if initially_deferred && !deferrable {
        let message = "constraint declared INITIALLY DEFERRED must be DEFERRABLE";
        return Err(SqlError::new(sql_types::SqlState::SYNTAX_ERROR, message));
    }
    if let Some(words) = [["no", "inherit"], ["not", "valid"]].iter().find(|words| c.take(&words[..])) {
        let message = format!("FOREIGN KEY constraints cannot be marked {}", words.join(" ").to_uppercase());
        return Err(SqlError::new(sql_types::SqlState::FEATURE_NOT_SUPPORTED, message));
    }
    let deferral = match (deferrable, initially_deferred) {
        _ if given.enforced.is_some() && given.deferrable.is_none() && given.initially.is_none() => None,
        (false, _) => Some(Deferral::Never),
        (true, false) => Some(Deferral::OnRequest),
        (true, true) => Some(Deferral::Initially),
    };
    Ok(AlterAction::AlterConstraint { name, deferral, enforced: given.enforced })
}

/// `number SET STATISTICS target`.
fn index_statistics(c: &mut Cursor<'_>) -> Result<AlterAction> {
    let at = c.offset();
    let place = c.integer()?.and_then(|place| i16::try_from(place).ok()).filter(|place| *place > 0);
    c.expect(&["set", "statistics"])?;
    let target = c.integer()?.ok_or_else(|| c.error())?;
    let message = "column number must be in range from 1 to 32767";
    let place =
        place.ok_or_else(|| SqlError::new(sql_types::SqlState::INVALID_PARAMETER_VALUE, message).at(at))?;
    Ok(AlterAction::IndexStatistics { place, target })
}

fn column_action(c: &mut Cursor<'_>) -> Result<AlterAction> {
    if matches!(c.peek(), Some(Token::Number(..))) {
        return index_statistics(c);
    }
    let column = c.ident()?;
    if c.take(&["type"]) || c.take(&["set", "data", "type"]) {
        return set_type(c, column);
    }
    if c.take(&["add", "generated"]) {
        let always = identity_kind(c)?;
        c.expect(&["as", "identity"])?;
        return Ok(AlterAction::AddIdentity { column, always, options: in_parentheses(c)? });
    }
    if matches!((c.word(), c.word_at(1)), (Some("restart"), _) | (Some("set"), Some("generated")))
        || sets_sequence(c)
    {
        return set_identity(c, column);
    }
    if c.take(&["drop", "identity"]) {
        return Ok(AlterAction::DropIdentity { column, if_exists: c.take(&["if", "exists"]) });
    }
    if c.take(&["set", "expression", "as"]) {
        c.expect_token(&Token::LParen)?;
        let value = c.part(|p| p.parse_expr())?;
        c.expect_token(&Token::RParen)?;
        return Ok(AlterAction::SetExpression { column, value });
    }
    if c.take(&["drop", "expression"]) {
        return Ok(AlterAction::DropExpression { column, if_exists: c.take(&["if", "exists"]) });
    }
    match hint(c)? {
        Some(hint) => Ok(AlterAction::Hint { column, hint }),
        None => default_or_null(c, Some(column)),
    }
}

fn hint(c: &mut Cursor<'_>) -> Result<Option<ColumnHint>> {
    Ok(Some(match () {
        () if c.take(&["set", "statistics", "default"]) => ColumnHint::Statistics(-1),
        () if c.take(&["set", "statistics"]) => {
            ColumnHint::Statistics(c.integer()?.ok_or_else(|| c.error())?)
        }
        () if c.take(&["set", "storage"]) => ColumnHint::Storage(c.label()?),
        () if c.take(&["set", "compression"]) => ColumnHint::Compression(c.label()?),
        () if c.word_at(1).is_none() && c.take(&["set"]) => ColumnHint::Options(options(c)?),
        () if c.take(&["reset"]) => ColumnHint::Reset(c.list_in_parentheses(Cursor::label)?),
        () => return Ok(None),
    }))
}

fn default_or_null(c: &mut Cursor<'_>, column: Option<Ident>) -> Result<AlterAction> {
    if c.take(&["set", "default"]) {
        return Ok(AlterAction::Default { column, value: Some(c.part(|p| p.parse_expr())?) });
    }
    if c.take(&["drop", "default"]) {
        return Ok(AlterAction::Default { column, value: None });
    }
    if c.take(&["set", "not", "null"]) {
        return Ok(AlterAction::NotNull { column, on: true });
    }
    if c.take(&["drop", "not", "null"]) {
        return Ok(AlterAction::NotNull { column, on: false });
    }
    Err(c.error())
}

fn set_type(c: &mut Cursor<'_>, column: Ident) -> Result<AlterAction> {
    let ty = c.part(|p| p.parse_data_type())?;
    let collation = if c.take(&["collate"]) { Some(c.object_name()?) } else { None };
    let using = if c.take(&["using"]) { Some(c.part(|p| p.parse_expr())?) } else { None };
    Ok(AlterAction::SetType { column, ty, collation, using })
}

/// `ALWAYS | BY DEFAULT`.
fn identity_kind(c: &mut Cursor<'_>) -> Result<bool> {
    if c.take(&["always"]) {
        return Ok(true);
    }
    c.expect(&["by", "default"])?;
    Ok(false)
}

fn in_parentheses(c: &mut Cursor<'_>) -> Result<Vec<super::SequenceOption>> {
    if !c.take_token(&Token::LParen) {
        return Ok(vec![]);
    }
    let options = sequence_options(c)?;
    c.expect_token(&Token::RParen)?;
    Ok(options)
}

/// `SET` before an option of a sequence.
fn sets_sequence(c: &Cursor<'_>) -> bool {
    c.word() == Some("set")
        && matches!(
            c.word_at(1),
            Some("increment" | "minvalue" | "maxvalue" | "start" | "cache" | "cycle" | "no" | "restart")
        )
}

/// `{ SET GENERATED … | SET sequence_option | RESTART … } …`.
fn set_identity(c: &mut Cursor<'_>, column: Ident) -> Result<AlterAction> {
    let (mut always, mut all) = (None, vec![]);
    loop {
        if c.take(&["set", "generated"]) {
            always = Some(identity_kind(c)?);
        } else if c.word() == Some("restart") || sets_sequence(c) {
            c.take(&["set"]);
            all.extend(super::sequence_option(c)?);
        } else {
            return Ok(AlterAction::SetIdentity { column, always, options: all });
        }
    }
}

/// An action on an attribute of a composite type.
fn attribute_action(c: &mut Cursor<'_>) -> Result<AlterAction> {
    Ok(if c.take(&["add", "attribute"]) {
        AlterAction::AddColumn { if_not_exists: false, column: Box::new(attribute(c)?) }
    } else if c.take(&["drop", "attribute"]) {
        let if_exists = c.take(&["if", "exists"]);
        AlterAction::DropColumn { name: c.ident()?, if_exists, cascade: false }
    } else {
        c.expect(&["alter", "attribute"])?;
        let column = c.ident()?;
        if !c.take(&["set", "data", "type"]) {
            c.expect(&["type"])?;
        }
        set_type(c, column)?
    })
}

/// Parses what follows ADD VALUE.
fn add_value(c: &mut Cursor<'_>) -> Result<AlterAction> {
    let if_not_exists = c.take(&["if", "not", "exists"]);
    let label = c.string()?;
    let place = if c.take(&["before"]) {
        Some((ValuePlace::Before, c.string()?))
    } else if c.take(&["after"]) {
        Some((ValuePlace::After, c.string()?))
    } else {
        None
    };
    Ok(AlterAction::AddValue { label, if_not_exists, place })
}

fn domain_action(c: &mut Cursor<'_>) -> Result<AlterAction> {
    match (c.word(), c.word_at(1)) {
        (Some("add"), Some("not")) if c.take(&["add", "not", "null"]) => {
            Ok(AlterAction::NotNull { column: None, on: true })
        }
        (Some("add"), Some("constraint")) if c.word_at(3) == Some("not") => {
            c.at += 2;
            let name = Some(c.ident()?);
            c.expect(&["not", "null"])?;
            Ok(AlterAction::AddNotNull(NotNullClause { name, ..NotNullClause::of("value") }))
        }
        (Some("add"), _) => add(c),
        (Some("drop"), Some("constraint")) => drop(c),
        (Some("validate"), _) => {
            c.expect(&["validate", "constraint"])?;
            Ok(AlterAction::ValidateConstraint(c.ident()?))
        }
        _ => default_or_null(c, None),
    }
}
