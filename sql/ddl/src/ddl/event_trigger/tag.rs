//! The command tags that event triggers fire for.

use sql_syntax::access::{AccessStatement, Targets};
use sql_syntax::ddl::{CommentOn, CreateTextSearch, LargeObjectChange, ObjectKind, OperatorStatement};
use sql_syntax::words;
use sql_syntax::{Body, DdlStatement, Statement};
use sql_types::{Result, SqlError, SqlState};
use sqlparser::ast::Statement as Ast;

/// What follows CREATE, ALTER or DROP in PostgreSQL's tags, whether it can be created here or not.
const KINDS: &str = "ACCESS METHOD,AGGREGATE,CAST,COLLATION,CONVERSION,DOMAIN,EXTENSION,FOREIGN DATA WRAPPER,\
    FOREIGN TABLE,FUNCTION,INDEX,LANGUAGE,MATERIALIZED VIEW,OPERATOR,OPERATOR CLASS,OPERATOR FAMILY,POLICY,PROCEDURE,\
    PUBLICATION,ROUTINE,RULE,SCHEMA,SEQUENCE,SERVER,STATISTICS,SUBSCRIPTION,TABLE,TEXT SEARCH CONFIGURATION,\
    TEXT SEARCH DICTIONARY,TEXT SEARCH PARSER,TEXT SEARCH TEMPLATE,TRANSFORM,TRIGGER,TYPE,USER MAPPING,VIEW";
const OTHER_TAGS: &str = "ALTER DEFAULT PRIVILEGES,ALTER LARGE OBJECT,COMMENT,CREATE TABLE AS,DROP OWNED,GRANT,\
    IMPORT FOREIGN SCHEMA,REFRESH MATERIALIZED VIEW,REVOKE,SECURITY LABEL,SELECT INTO";
/// Objects that all databases share, and event triggers themselves.
const SILENT_KINDS: &str = "DATABASE,EVENT TRIGGER,ROLE,TABLESPACE";
const SILENT_TAGS: &str = "ALTER SYSTEM,ANALYZE,CALL,CLUSTER,COPY,DELETE,DO,GRANT ROLE,INSERT,MERGE,REASSIGN OWNED,\
    REINDEX,REVOKE ROLE,SELECT,TRUNCATE TABLE,UPDATE,VACUUM";

fn is_among(tag: &str, kinds: &str, tags: &str) -> bool {
    let kind = ["CREATE ", "ALTER ", "DROP "].into_iter().find_map(|verb| tag.strip_prefix(verb));
    kinds.split(',').any(|known| Some(known) == kind) || tags.split(',').any(|known| known == tag)
}

/// A value of `WHEN TAG IN` in upper case.
pub(super) fn checked(value: &str) -> Result<String> {
    let tag = value.to_ascii_uppercase();
    if is_among(&tag, KINDS, OTHER_TAGS) {
        return Ok(tag);
    }
    Err(match is_among(&tag, SILENT_KINDS, SILENT_TAGS) {
        true => SqlError::new(
            SqlState::FEATURE_NOT_SUPPORTED,
            format!("event triggers are not supported for {value}"),
        ),
        false => SqlError::new(
            SqlState::SYNTAX_ERROR,
            format!("filter value \"{value}\" not recognized for filter variable \"tag\""),
        ),
    })
}

/// `None`: the statement fires no event trigger.
pub fn tag_of(statement: &Statement) -> Option<String> {
    let tag = match &statement.body {
        Body::Ddl(ast) => match **ast {
            Ast::CreateIndex(_) => "CREATE INDEX".to_owned(),
            Ast::CreateSchema { .. } => "CREATE SCHEMA".to_owned(),
            _ => return None,
        },
        Body::OwnDdl(definition) => of_definition(definition, &statement.text[statement.range.clone()])?,
        Body::Access(access) => match &**access {
            AccessStatement::Grant(grant) => match grant.targets {
                Targets::Named {
                    kind: words::ObjectKind::Database | words::ObjectKind::Tablespace, ..
                } => return None,
                _ => if grant.revoke { "REVOKE" } else { "GRANT" }.to_owned(),
            },
            AccessStatement::DefaultPrivileges { .. } => "ALTER DEFAULT PRIVILEGES".to_owned(),
            AccessStatement::DropOwned { .. } => "DROP OWNED".to_owned(),
            _ => return None,
        },
        _ => return None,
    };
    Some(tag).filter(|tag| is_among(tag, KINDS, OTHER_TAGS))
}

fn of_definition(definition: &DdlStatement, text: &str) -> Option<String> {
    use DdlStatement as S;
    let tag = match definition {
        S::Alter { kind, .. } => return Some(format!("ALTER {}", kind.tag())),
        S::Drop { kind, .. } => return Some(format!("DROP {}", kind.tag())),
        S::AlterRoutine { kind, .. } => return Some(format!("ALTER {}", kind.word().to_uppercase())),
        S::DropRoutine { kind, .. } => return Some(format!("DROP {}", kind.word().to_uppercase())),
        S::DropAbsent(drop) => return Some(format!("DROP {}", drop.kind.tag())),
        S::CreateView(_) => "CREATE VIEW",
        S::CreateTable(create) => create.tag(),
        S::CreateForeign(create) => create.tag(),
        S::CreateTableAs(create) if create.materialized => "CREATE MATERIALIZED VIEW",
        S::CreateTableAs(_) if text.starts_with(['c', 'C']) => "CREATE TABLE AS",
        S::CreateTableAs(_) => "SELECT INTO",
        S::CreateSchema { .. } => "CREATE SCHEMA",
        S::CreateSequence { .. } => "CREATE SEQUENCE",
        S::CreateEnum { .. } | S::CreateComposite { .. } | S::CreateRange { .. } => "CREATE TYPE",
        S::CreateDomain(_) => "CREATE DOMAIN",
        S::CreateSubscription(_) => "CREATE SUBSCRIPTION",
        S::CreateAggregate(_) => "CREATE AGGREGATE",
        S::CreateCollation { .. } => "CREATE COLLATION",
        S::Comment {
            on:
                CommentOn::Object {
                    kind:
                        ObjectKind::Database
                        | ObjectKind::Role
                        | ObjectKind::Tablespace
                        | ObjectKind::EventTrigger,
                    ..
                },
            ..
        } => return None,
        S::Comment { .. } | S::LargeObject { change: LargeObjectChange::Comment(_), .. } => "COMMENT",
        S::LargeObject { .. } => "ALTER LARGE OBJECT",
        S::CreateTextSearch(CreateTextSearch::Configuration { .. }) => "CREATE TEXT SEARCH CONFIGURATION",
        S::CreateTextSearch(CreateTextSearch::Dictionary { .. }) => "CREATE TEXT SEARCH DICTIONARY",
        S::CreateCast(_) => "CREATE CAST",
        S::DropCast { .. } => "DROP CAST",
        S::Operator(statement) => match **statement {
            OperatorStatement::Create(..) => "CREATE OPERATOR",
            OperatorStatement::Alter(..) | OperatorStatement::Set(..) => "ALTER OPERATOR",
            OperatorStatement::Drop { .. } => "DROP OPERATOR",
        },
        S::OperatorFamily(name, action) => action.tag(name.kind),
        S::CreateExtension(_) => "CREATE EXTENSION",
        S::CreateFunction(create) if create.is_procedure => "CREATE PROCEDURE",
        S::CreateFunction(_) => "CREATE FUNCTION",
        S::CreateTrigger(_) => "CREATE TRIGGER",
        S::RenameTrigger { .. } => "ALTER TRIGGER",
        S::DropTrigger { .. } => "DROP TRIGGER",
        S::Rule(statement) => statement.tag(),
        S::CreatePublication(_) => "CREATE PUBLICATION",
        S::CreatePolicy(_) => "CREATE POLICY",
        S::AlterPolicy { .. } => "ALTER POLICY",
        S::DropPolicy { .. } => "DROP POLICY",
        S::CreateStatistics(_) => "CREATE STATISTICS",
        S::AlterStatistics { .. } => "ALTER STATISTICS",
        S::DropStatistics { .. } => "DROP STATISTICS",
        S::Refresh { .. } => "REFRESH MATERIALIZED VIEW",
        S::CreateDatabase { .. }
        | S::CreateTablespace(_)
        | S::Restore(_)
        | S::CreateEventTrigger(_)
        | S::CreateSaga(_)
        | S::Do(_)
        | S::Cluster { .. }
        | S::Reindex { .. } => return None,
    };
    Some(tag.to_owned())
}
