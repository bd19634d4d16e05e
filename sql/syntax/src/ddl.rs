//! DDL statements whose PostgreSQL syntax the trees of `sqlparser` cannot represent. Expressions, types, columns and
//! constraints inside them are still parsed by `sqlparser`.
//!
//! - `create`: databases, views, tables from a query, sequences, types, domains.
//! - `table`: CREATE TABLE; `partition`: keys and bounds of partitions.
//! - `alter`: ALTER of relations, types, domains, schemas and databases.
//! - `function`: functions, DO; `trigger`, `event_trigger`; `options`: function attributes.
//! - `parameters`: aggregates, collations, range types. `cast`, `operator`, `operator_family`, `text_search`.
//! - `policy`: policies of tables, `rule`: rules, `statistics`: extended statistics. `saga`: sagas.
//! - `publication`: publications.
//! - `schema`: a schema with its first objects. `tablespace`: tablespaces. `foreign`: foreign-data wrappers and servers.
//! - `subscription`: subscriptions.
//! - `absent`: kinds of objects that users cannot create.
//! - here: DROP, COMMENT, REINDEX, REFRESH, and what all parsers share.

mod absent;
mod alter;
mod cast;
mod create;
mod event_trigger;
mod foreign;
mod function;
mod operator;
mod operator_family;
mod options;
mod parameters;
mod partition;
mod policy;
mod publication;
mod rule;
pub(super) mod saga;
mod schema;
mod statistics;
mod subscription;
mod table;
mod tablespace;
mod text_search;
mod trigger;
pub(crate) mod unquoted;

use super::Statement;
use super::access::RoleName;
use super::cursor::Cursor;
use crate::words::{Fires, ReplicaIdentity};
use sql_types::{Result, SqlError, SqlState};
use sqlparser::ast::{ColumnDef, ColumnOption, DataType, Expr, Ident, ObjectName, TableConstraint};
use sqlparser::tokenizer::Token;

pub use absent::{AbsentKind, DropAbsent};
pub use cast::{CastBy, CreateCast};
pub(super) use create::select_into;
pub use event_trigger::CreateEventTrigger;
pub use foreign::{CreateForeign, OptionChange, ServerClause};
pub use function::{
    Argument, ArgumentMode, CreateFunction, FunctionBody, Returned, RoutineAction, RoutineKind, RoutineName,
};
pub(super) use function::{routine_kind, routine_name};
pub use operator::{OperatorName, OperatorSignature, OperatorStatement};
pub use operator_family::{ClassItem, CreateClass, FamilyAction, FamilyName, MemberSlot};
pub use options::{RoutineOptions, SettingClause};
pub use parameters::{CreateAggregate, Parameters};
pub use partition::{BoundValues, Detaching, ForValues, KeyElement, PartitionBy, Placed};
pub use policy::{CreatePolicy, PolicyTerms};
pub use publication::{CreatePublication, PublicationChange, PublicationObjects, PublicationTable};
pub use rule::{CreateRule, RuleName, RuleStatement};
pub use saga::{CreateSaga, Retry, SagaStep, Work};
pub use statistics::{CreateStatistics, StatisticsChange};
pub use subscription::{CreateSubscription, PublicationsChange, SubscriptionChange};
pub use table::{CreateTable, LikePart, NotNullClause, TableElement, TableOrigin};
pub use tablespace::CreateTablespace;
pub use text_search::{CreateTextSearch, DictionaryOptions, MappingChange};
pub use trigger::CreateTrigger;

#[derive(Clone, Debug)]
pub enum DdlStatement {
    /// Without an owner it belongs to its creator. The other options by name; `DEFAULT` is not kept.
    CreateDatabase {
        name: ObjectName,
        owner: Option<RoleName>,
        options: Vec<(String, String)>,
    },
    Restore(super::backup::Restore),
    CreateTablespace(CreateTablespace),
    CreateForeign(CreateForeign),
    CreateView(CreateView),
    CreateTable(CreateTable),
    CreateTableAs(CreateTableAs),
    /// A schema, and the statements that fill it in the order in which they run.
    CreateSchema {
        schema: Box<Statement>,
        elements: Vec<Statement>,
    },
    CreateSequence {
        name: ObjectName,
        temporary: bool,
        unlogged: bool,
        if_not_exists: bool,
        options: Vec<SequenceOption>,
    },
    /// CREATE TYPE AS ENUM (…).
    CreateEnum {
        name: ObjectName,
        labels: Vec<String>,
    },
    /// CREATE TYPE AS (…).
    CreateComposite {
        name: ObjectName,
        attributes: Vec<ColumnDef>,
    },
    CreateDomain(CreateDomain),
    /// CREATE TYPE AS RANGE (…).
    CreateRange {
        name: ObjectName,
        parameters: Parameters,
    },
    CreateAggregate(CreateAggregate),
    CreateCollation {
        name: ObjectName,
        if_not_exists: bool,
        parameters: Parameters,
    },
    Alter {
        kind: ObjectKind,
        name: ObjectName,
        if_exists: bool,
        /// Does not recurse: ONLY of a table, no CASCADE of a type.
        only: bool,
        actions: Vec<AlterAction>,
    },
    Drop {
        kind: ObjectKind,
        concurrently: bool,
        if_exists: bool,
        names: Vec<ObjectName>,
        cascade: bool,
        /// DROP DATABASE … WITH (FORCE): sessions in it end.
        force: bool,
    },
    Comment {
        on: CommentOn,
        text: Option<String>,
    },
    CreatePublication(CreatePublication),
    CreateCast(CreateCast),
    DropCast {
        source: DataType,
        target: DataType,
        if_exists: bool,
        cascade: bool,
    },
    CreateEventTrigger(CreateEventTrigger),
    CreateSubscription(CreateSubscription),
    CreateTextSearch(CreateTextSearch),
    DropAbsent(DropAbsent),
    Operator(Box<OperatorStatement>),
    OperatorFamily(FamilyName, FamilyAction),
    CreateExtension(CreateExtension),
    CreateFunction(CreateFunction),
    AlterRoutine {
        kind: RoutineKind,
        name: RoutineName,
        action: RoutineAction,
    },
    DropRoutine {
        kind: RoutineKind,
        routines: Vec<RoutineName>,
        if_exists: bool,
        cascade: bool,
    },
    CreateTrigger(CreateTrigger),
    RenameTrigger {
        name: Ident,
        table: ObjectName,
        to: Ident,
    },
    DropTrigger {
        name: Ident,
        table: ObjectName,
        if_exists: bool,
    },
    Rule(RuleStatement),
    CreatePolicy(CreatePolicy),
    AlterPolicy {
        name: Ident,
        table: ObjectName,
        rename: Option<Ident>,
        terms: PolicyTerms,
    },
    DropPolicy {
        name: Ident,
        table: ObjectName,
        if_exists: bool,
    },
    CreateStatistics(CreateStatistics),
    AlterStatistics {
        name: ObjectName,
        if_exists: bool,
        change: StatisticsChange,
    },
    DropStatistics {
        names: Vec<ObjectName>,
        if_exists: bool,
    },
    CreateSaga(CreateSaga),
    /// By its number, as it is written.
    LargeObject {
        number: String,
        change: LargeObjectChange,
    },
    /// The body of a DO.
    Do(String),
    /// Without a table: all that have been clustered.
    Cluster {
        table: Option<ObjectName>,
        index: Option<Ident>,
    },
    Reindex {
        what: Reindexed,
        name: ObjectName,
        concurrently: bool,
        /// Where the indexes move.
        tablespace: Option<String>,
    },
    Refresh {
        name: ObjectName,
        concurrently: bool,
        with_data: bool,
    },
}

/// What REINDEX goes through.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Reindexed {
    Index,
    Table,
    Schema,
    Database,
    /// The catalogs of the database.
    System,
}

/// What kind of object a statement names.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ObjectKind {
    Table,
    View,
    MaterializedView,
    Index,
    Sequence,
    Schema,
    Type,
    Domain,
    Database,
    Role,
    Function,
    Extension,
    Collation,
    Operator,
    EventTrigger,
    Subscription,
    TextSearchConfiguration,
    TextSearchDictionary,
    Saga,
    Publication,
    Tablespace,
    ForeignDataWrapper,
    ForeignServer,
    ForeignTable,
}

impl ObjectKind {
    /// As command tags name it.
    pub fn tag(self) -> &'static str {
        match self {
            ObjectKind::Table => "TABLE",
            ObjectKind::View => "VIEW",
            ObjectKind::MaterializedView => "MATERIALIZED VIEW",
            ObjectKind::Index => "INDEX",
            ObjectKind::Sequence => "SEQUENCE",
            ObjectKind::Schema => "SCHEMA",
            ObjectKind::Type => "TYPE",
            ObjectKind::Domain => "DOMAIN",
            ObjectKind::Database => "DATABASE",
            ObjectKind::Role => "ROLE",
            ObjectKind::Function => "FUNCTION",
            ObjectKind::Extension => "EXTENSION",
            ObjectKind::Collation => "COLLATION",
            ObjectKind::Operator => "OPERATOR",
            ObjectKind::EventTrigger => "EVENT TRIGGER",
            ObjectKind::Subscription => "SUBSCRIPTION",
            ObjectKind::TextSearchConfiguration => "TEXT SEARCH CONFIGURATION",
            ObjectKind::TextSearchDictionary => "TEXT SEARCH DICTIONARY",
            ObjectKind::Saga => "SAGA",
            ObjectKind::Publication => "PUBLICATION",
            ObjectKind::Tablespace => "TABLESPACE",
            ObjectKind::ForeignDataWrapper => "FOREIGN DATA WRAPPER",
            ObjectKind::ForeignServer => "SERVER",
            ObjectKind::ForeignTable => "FOREIGN TABLE",
        }
    }

    /// As messages name it.
    pub fn word(self) -> &'static str {
        match self {
            ObjectKind::Table => "table",
            ObjectKind::View => "view",
            ObjectKind::MaterializedView => "materialized view",
            ObjectKind::Index => "index",
            ObjectKind::Sequence => "sequence",
            ObjectKind::Schema => "schema",
            ObjectKind::Type | ObjectKind::Domain => "type",
            ObjectKind::Database => "database",
            ObjectKind::Role => "role",
            ObjectKind::Function => "function",
            ObjectKind::Extension => "extension",
            ObjectKind::Collation => "collation",
            ObjectKind::Operator => "operator",
            ObjectKind::EventTrigger => "event trigger",
            ObjectKind::Subscription => "subscription",
            ObjectKind::TextSearchConfiguration => "text search configuration",
            ObjectKind::TextSearchDictionary => "text search dictionary",
            ObjectKind::Saga => "saga",
            ObjectKind::Publication => "publication",
            ObjectKind::Tablespace => "tablespace",
            ObjectKind::ForeignDataWrapper => "foreign-data wrapper",
            ObjectKind::ForeignServer => "server",
            ObjectKind::ForeignTable => "foreign table",
        }
    }
}

#[derive(Clone, Debug)]
pub struct CreateView {
    pub name: ObjectName,
    pub or_replace: bool,
    pub temporary: bool,
    pub columns: Vec<Ident>,
    /// WITH CHECK OPTION is among them as `check_option`.
    pub options: Vec<(String, String)>,
    pub query: Box<Statement>,
}

/// CREATE TABLE AS, CREATE MATERIALIZED VIEW, SELECT INTO.
#[derive(Clone, Debug)]
pub struct CreateTableAs {
    pub name: ObjectName,
    pub if_not_exists: bool,
    pub temporary: bool,
    pub unlogged: bool,
    pub materialized: bool,
    pub columns: Vec<Ident>,
    pub using: Option<crate::words::TableMethod>,
    pub options: Vec<(String, String)>,
    pub on_commit: crate::words::OnCommit,
    pub tablespace: Option<String>,
    pub query: Box<Statement>,
    pub with_data: bool,
}

/// ALTER LARGE OBJECT and COMMENT ON LARGE OBJECT.
#[derive(Clone, Debug)]
pub enum LargeObjectChange {
    Owner(RoleName),
    Comment(Option<String>),
}

#[derive(Clone, Debug)]
pub struct CreateExtension {
    pub name: Ident,
    pub if_not_exists: bool,
    pub schema: Option<Ident>,
    pub version: Option<String>,
    pub cascade: bool,
}

#[derive(Clone, Debug)]
pub struct CreateDomain {
    pub name: ObjectName,
    pub base: DataType,
    pub collation: Option<ObjectName>,
    pub default: Option<Expr>,
    pub not_null: bool,
    pub not_null_name: Option<Ident>,
    pub checks: Vec<(Option<Ident>, Expr)>,
}

/// An option of CREATE or ALTER SEQUENCE, or of an identity column.
#[derive(Clone, Debug)]
pub enum SequenceOption {
    As(DataType),
    IncrementBy(i64),
    /// `None`: NO MINVALUE.
    MinValue(Option<i64>),
    MaxValue(Option<i64>),
    StartWith(i64),
    /// `None`: at the start value.
    Restart(Option<i64>),
    Cache(i64),
    Cycle(bool),
    /// `None`: OWNED BY NONE.
    OwnedBy(Option<ObjectName>),
    /// The name of an identity column's sequence.
    Name(ObjectName),
    /// LOGGED or UNLOGGED, for an identity column's sequence that differs from its table.
    Logged(bool),
}

/// The triggers that ENABLE and DISABLE TRIGGER mean.
#[derive(Clone, Debug)]
pub enum Triggers {
    /// With those that check foreign keys.
    All,
    User,
    Named(Ident),
}

/// One change of ALTER; which ones an object takes is checked when it runs.
#[derive(Clone, Debug)]
pub enum AlterAction {
    AddColumn {
        if_not_exists: bool,
        column: Box<ColumnDef>,
    },
    DropColumn {
        name: Ident,
        if_exists: bool,
        cascade: bool,
    },
    AddConstraint {
        constraint: Box<TableConstraint>,
        not_valid: bool,
    },
    DropConstraint {
        name: Ident,
        if_exists: bool,
        cascade: bool,
    },
    ValidateConstraint(Ident),
    AlterConstraint {
        name: Ident,
        /// `None` leaves it as it is.
        deferral: Option<crate::words::Deferral>,
        enforced: Option<bool>,
    },
    RenameConstraint {
        name: Ident,
        to: Ident,
    },
    /// `None`: DROP DEFAULT. A domain has no column.
    Default {
        column: Option<Ident>,
        value: Option<Expr>,
    },
    NotNull {
        column: Option<Ident>,
        on: bool,
    },
    SetType {
        column: Ident,
        ty: DataType,
        collation: Option<ObjectName>,
        using: Option<Expr>,
    },
    AddIdentity {
        column: Ident,
        always: bool,
        options: Vec<SequenceOption>,
    },
    SetIdentity {
        column: Ident,
        always: Option<bool>,
        options: Vec<SequenceOption>,
    },
    DropIdentity {
        column: Ident,
        if_exists: bool,
    },
    SetExpression {
        column: Ident,
        value: Expr,
    },
    /// `ADD [CONSTRAINT name] NOT NULL column`.
    AddNotNull(NotNullClause),
    /// ALTER CONSTRAINT … [NO] INHERIT.
    InheritConstraint {
        name: Ident,
        no_inherit: bool,
    },
    DropExpression {
        column: Ident,
        if_exists: bool,
    },
    RenameColumn {
        name: Ident,
        to: Ident,
    },
    Rename(Ident),
    SetSchema(Ident),
    /// ALTER EXTENSION UPDATE [TO version], ALTER COLLATION REFRESH VERSION.
    Update(Option<String>),
    /// ALTER EXTENSION ADD and DROP.
    AddMember(Box<CommentOn>),
    DropMember(Box<CommentOn>),
    OwnerTo(RoleName),
    SetOptions(Vec<(String, String)>),
    ResetOptions(Vec<String>),
    Sequence(Vec<SequenceOption>),
    /// ENABLE and DISABLE, FORCE and NO FORCE ROW LEVEL SECURITY.
    RowSecurity {
        force: bool,
        on: bool,
    },
    /// ALTER COLUMN … SET STATISTICS, STORAGE, COMPRESSION and options.
    Hint {
        column: Ident,
        hint: ColumnHint,
    },
    ReplicaIdentity {
        identity: ReplicaIdentity,
        index: Option<Ident>,
    },
    /// OF a composite type; `None`: NOT OF.
    OfType(Option<ObjectName>),
    Inherit(ObjectName),
    NoInherit(ObjectName),
    Attach {
        table: ObjectName,
        bound: ForValues,
    },
    Detach {
        table: ObjectName,
        how: Detaching,
    },
    /// SET LOGGED; `false`: SET UNLOGGED.
    Logged(bool),
    /// `None`: DEFAULT.
    SetAccessMethod(Option<crate::words::TableMethod>),
    SetTablespace(String),
    /// CLUSTER ON an index; `None`: SET WITHOUT CLUSTER.
    ClusterOn(Option<Ident>),
    /// SET STATISTICS of a column of an index, by its position from 1.
    IndexStatistics {
        place: i16,
        target: i64,
    },
    /// ATTACH PARTITION of an index.
    AttachIndex(ObjectName),
    /// DISABLE and ENABLE RULE.
    Rule {
        name: Ident,
        /// `None`: it does not fire.
        fires: Option<Fires>,
    },
    /// DISABLE and ENABLE TRIGGER.
    Triggers {
        /// `None`: they do not run.
        fires: Option<Fires>,
        which: Triggers,
    },
    AddValue {
        label: String,
        if_not_exists: bool,
        place: Option<(ValuePlace, String)>,
    },
    Mapping {
        token_types: Vec<String>,
        change: MappingChange,
    },
    Publish(PublicationChange, PublicationObjects),
    DictionaryOptions(DictionaryOptions),
    Subscription(SubscriptionChange),
    ForeignOptions(Vec<OptionChange>),
    RenameValue {
        label: String,
        to: String,
    },
}

/// A column's storage option, as written.
#[derive(Clone, Debug)]
pub enum ColumnHint {
    Statistics(i64),
    Storage(String),
    Compression(String),
    /// SET (…) and RESET (…).
    Options(Vec<(String, String)>),
    Reset(Vec<String>),
}

/// Where a new label goes among an enum's.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ValuePlace {
    Before,
    After,
}

#[derive(Clone, Debug)]
pub enum CommentOn {
    Object { kind: ObjectKind, name: ObjectName },
    Column { table: ObjectName, column: Ident },
    Constraint { name: Ident, on: ObjectName, domain: bool },
    Routine { kind: RoutineKind, name: RoutineName },
    Trigger { name: Ident, on: ObjectName },
    Policy { name: Ident, on: ObjectName },
    Rule(RuleName),
    Cast { source: DataType, target: DataType },
    Statistics(ObjectName),
    Operator(OperatorSignature),
    OperatorFamily(FamilyName),
}

/// Parses a DDL statement; `None` leaves it to the `sqlparser` crate.
pub(super) fn statement(c: &mut Cursor<'_>) -> Result<Option<DdlStatement>> {
    let start = c.at;
    let read = match c.word() {
        Some("create") => create::create(c)?,
        Some("alter") => alter::alter(c)?,
        Some("drop") => drop(c)?,
        Some("comment") => Some(comment(c)?),
        Some("cluster") => Some(cluster(c)?),
        Some("reindex") => reindex(c)?,
        Some("refresh") => Some(refresh(c)?),
        Some("do") => Some(function::block(c)?),
        _ => None,
    };
    match read {
        Some(_) => c.finish()?,
        None => c.at = start,
    }
    Ok(read)
}

/// The kind of object that is named next.
fn kind(c: &mut Cursor<'_>) -> Option<ObjectKind> {
    const WORDS: &[(&[&str], ObjectKind)] = &[
        (&["foreign", "data", "wrapper"], ObjectKind::ForeignDataWrapper),
        (&["foreign", "table"], ObjectKind::ForeignTable),
        (&["server"], ObjectKind::ForeignServer),
        (&["text", "search", "configuration"], ObjectKind::TextSearchConfiguration),
        (&["text", "search", "dictionary"], ObjectKind::TextSearchDictionary),
        (&["event", "trigger"], ObjectKind::EventTrigger),
        (&["subscription"], ObjectKind::Subscription),
        (&["saga"], ObjectKind::Saga),
        (&["collation"], ObjectKind::Collation),
        (&["table"], ObjectKind::Table),
        (&["view"], ObjectKind::View),
        (&["materialized", "view"], ObjectKind::MaterializedView),
        (&["index"], ObjectKind::Index),
        (&["sequence"], ObjectKind::Sequence),
        (&["schema"], ObjectKind::Schema),
        (&["type"], ObjectKind::Type),
        (&["domain"], ObjectKind::Domain),
        (&["database"], ObjectKind::Database),
        (&["publication"], ObjectKind::Publication),
        (&["tablespace"], ObjectKind::Tablespace),
        (&["extension"], ObjectKind::Extension),
        (&["role"], ObjectKind::Role),
        (&["user"], ObjectKind::Role),
        (&["group"], ObjectKind::Role),
    ];
    let user_mapping = c.word() == Some("user") && c.word_at(1) == Some("mapping");
    if user_mapping {
        return None;
    }
    WORDS.iter().find(|(words, _)| c.take(words)).map(|(_, kind)| *kind)
}

fn drop(c: &mut Cursor<'_>) -> Result<Option<DdlStatement>> {
    c.expect(&["drop"])?;
    if c.take(&["statistics"]) {
        return statistics::drop(c).map(Some);
    }
    if c.take(&["rule"]) {
        return rule::drop(c).map(Some);
    }
    if let Some(dropped) = policy::drop(c)? {
        return Ok(Some(dropped));
    }
    if let Some(dropped) = cast::drop(c)? {
        return Ok(Some(dropped));
    }
    if let Some(dropped) = absent::drop(c)? {
        return Ok(Some(dropped));
    }
    if let Some(kind) = operator_family::kind(c) {
        return operator_family::drop(c, kind).map(Some);
    }
    if c.take(&["operator"]) {
        return operator::drop(c).map(Some);
    }
    let Some(kind) = kind(c) else { return function::drop(c) };
    let concurrently = kind == ObjectKind::Index && c.take(&["concurrently"]);
    let if_exists = c.take(&["if", "exists"]);
    let mut force = false;
    if kind == ObjectKind::Tablespace {
        let names = vec![ObjectName::from(vec![c.ident()?])];
        return Ok(Some(DdlStatement::Drop { kind, concurrently, if_exists, names, cascade: false, force }));
    }
    let names = match kind {
        ObjectKind::Subscription => vec![ObjectName::from(vec![c.ident()?])],
        _ => c.list(Cursor::object_name)?,
    };
    if kind == ObjectKind::Database {
        let with = c.take(&["with"]);
        if with || c.peek() == Some(&Token::LParen) {
            c.expect_token(&Token::LParen)?;
            c.list(|c| c.expect(&["force"]))?;
            c.expect_token(&Token::RParen)?;
            force = true;
        }
        return Ok(Some(DdlStatement::Drop { kind, concurrently, if_exists, names, cascade: false, force }));
    }
    let cascade = c.cascade();
    Ok(Some(DdlStatement::Drop { kind, concurrently, if_exists, names, cascade, force }))
}

/// `name type [COLLATE …]`, an attribute of a composite type.
fn attribute(c: &mut Cursor<'_>) -> Result<ColumnDef> {
    let column = c.part(|p| p.parse_column_def())?;
    match column.options.iter().find(|o| !matches!(o.option, ColumnOption::Collation(_))) {
        None => Ok(column),
        Some(_) => Err(c.error()),
    }
}

fn comment(c: &mut Cursor<'_>) -> Result<DdlStatement> {
    c.expect(&["comment", "on"])?;
    if c.take(&["large", "object"]) {
        let number = c.number()?;
        let change = LargeObjectChange::Comment(comment_text(c)?);
        return Ok(DdlStatement::LargeObject { number, change });
    }
    let on = named_object(c, "COMMENT ON")?;
    Ok(DdlStatement::Comment { on, text: comment_text(c)? })
}

/// Reads the kind and the name of an object. `command` is for errors.
fn named_object(c: &mut Cursor<'_>, command: &str) -> Result<CommentOn> {
    let on = if c.take(&["column"]) {
        let mut table = c.object_name()?;
        let column = table.0.pop().and_then(|part| part.as_ident().cloned());
        let column = column.filter(|_| !table.0.is_empty()).ok_or_else(|| c.error())?;
        CommentOn::Column { table, column }
    } else if c.take(&["constraint"]) {
        let name = c.ident()?;
        c.expect(&["on"])?;
        let domain = c.take(&["domain"]);
        CommentOn::Constraint { name, on: c.object_name()?, domain }
    } else if c.take(&["trigger"]) {
        let name = c.ident()?;
        c.expect(&["on"])?;
        CommentOn::Trigger { name, on: c.object_name()? }
    } else if c.take(&["rule"]) {
        CommentOn::Rule(rule::name(c)?)
    } else if c.take(&["policy"]) {
        let name = c.ident()?;
        c.expect(&["on"])?;
        CommentOn::Policy { name, on: c.object_name()? }
    } else if c.take(&["statistics"]) {
        CommentOn::Statistics(c.object_name()?)
    } else if c.take(&["cast"]) {
        let (source, target) = cast::types(c)?;
        CommentOn::Cast { source, target }
    } else if let Some(kind) = operator_family::kind(c) {
        CommentOn::OperatorFamily(operator_family::name(c, kind)?)
    } else if let Some(kind) = routine_kind(c) {
        CommentOn::Routine { kind, name: routine_name(c)? }
    } else {
        absent::reject(c, command)?;
        match kind(c) {
            Some(kind) => CommentOn::Object { kind, name: c.object_name()? },
            None if c.take(&["operator"]) => CommentOn::Operator(operator::signature(c)?),
            None => {
                let what = c.word().unwrap_or_default().to_uppercase();
                return Err(sql_types::SqlError::not_built(format!("{command} {what}")));
            }
        }
    };
    Ok(on)
}

fn comment_text(c: &mut Cursor<'_>) -> Result<Option<String>> {
    c.expect(&["is"])?;
    let text = if c.take(&["null"]) { None } else { Some(c.string()?) };
    Ok(text.filter(|text| !text.is_empty()))
}

fn reindex(c: &mut Cursor<'_>) -> Result<Option<DdlStatement>> {
    c.expect(&["reindex"])?;
    let options = utility_options(c, "REINDEX", &["verbose", "concurrently", "tablespace"])?;
    let is_on = |value: &str| matches!(value, "true" | "on" | "1");
    let tablespace = options.iter().rfind(|(name, _)| name == "tablespace").map(|(_, value)| value.clone());
    let what = match kind(c) {
        Some(ObjectKind::Index) => Reindexed::Index,
        Some(ObjectKind::Table) => Reindexed::Table,
        Some(ObjectKind::Schema) => Reindexed::Schema,
        Some(ObjectKind::Database) => Reindexed::Database,
        None if c.take(&["system"]) => Reindexed::System,
        _ => return Err(c.error()),
    };
    let concurrently = c.take(&["concurrently"])
        || options.iter().any(|(name, value)| name == "concurrently" && is_on(value));
    // An empty name stands for the current database.
    let is_unnamed = c.at_end() && matches!(what, Reindexed::Database | Reindexed::System);
    let name = if is_unnamed { ObjectName(vec![]) } else { c.object_name()? };
    Ok(Some(DdlStatement::Reindex { what, name, concurrently, tablespace }))
}

/// `(name [value], …)` after the first word of a command; nothing where no parenthesis is.
fn utility_options(c: &mut Cursor<'_>, command: &str, known: &[&str]) -> Result<Vec<(String, String)>> {
    if !c.take_token(&Token::LParen) {
        return Ok(vec![]);
    }
    let options = c.list(|c| {
        let at = c.offset();
        let name = c.label()?;
        if !known.contains(&&*name) {
            let message = format!("unrecognized {command} option \"{name}\"");
            return Err(SqlError::new(SqlState::SYNTAX_ERROR, message).at(at));
        }
        let is_bare = matches!(c.peek(), Some(Token::Comma | Token::RParen));
        Ok((name, if is_bare { "true".to_owned() } else { option_value(c)? }))
    })?;
    c.expect_token(&Token::RParen)?;
    Ok(options)
}

fn cluster(c: &mut Cursor<'_>) -> Result<DdlStatement> {
    c.expect(&["cluster"])?;
    utility_options(c, "CLUSTER", &["verbose"])?;
    c.take(&["verbose"]);
    if c.at_end() {
        return Ok(DdlStatement::Cluster { table: None, index: None });
    }
    let mut name = c.object_name()?;
    if c.take(&["on"]) {
        // The older form names the index first.
        let index = name.0.pop().and_then(|part| part.as_ident().cloned());
        return Ok(DdlStatement::Cluster { table: Some(c.object_name()?), index });
    }
    let index = if c.take(&["using"]) { Some(c.ident()?) } else { None };
    Ok(DdlStatement::Cluster { table: Some(name), index })
}

fn refresh(c: &mut Cursor<'_>) -> Result<DdlStatement> {
    c.expect(&["refresh", "materialized", "view"])?;
    let concurrently = c.take(&["concurrently"]);
    let name = c.object_name()?;
    let no_data = c.take(&["with", "no", "data"]);
    if !no_data {
        c.take(&["with", "data"]);
    }
    Ok(DdlStatement::Refresh { name, concurrently, with_data: !no_data })
}

/// `( name [= value], … )`: storage parameters and the like.
fn options(c: &mut Cursor<'_>) -> Result<Vec<(String, String)>> {
    c.expect_token(&Token::LParen)?;
    let options = c.list(|c| {
        let mut name = c.label()?;
        while c.take_token(&Token::Period) {
            name = format!("{name}.{}", c.label()?);
        }
        let value = if c.take_token(&Token::Eq) { option_value(c)? } else { "true".to_owned() };
        Ok((name, value))
    })?;
    c.expect_token(&Token::RParen)?;
    Ok(options)
}

fn option_value(c: &mut Cursor<'_>) -> Result<String> {
    match c.peek() {
        Some(Token::Word(_)) => c.label(),
        Some(Token::SingleQuotedString(_)) => c.string(),
        Some(Token::Number(digits, _)) => {
            c.at += 1;
            Ok(digits.clone())
        }
        Some(Token::Minus) => {
            c.at += 1;
            option_value(c).map(|digits| format!("-{digits}"))
        }
        _ => Err(c.error()),
    }
}

/// Options of a sequence, in any order.
fn sequence_options(c: &mut Cursor<'_>) -> Result<Vec<SequenceOption>> {
    let mut options = vec![];
    while let Some(option) = sequence_option(c)? {
        options.push(option);
    }
    Ok(options)
}

fn sequence_option(c: &mut Cursor<'_>) -> Result<Option<SequenceOption>> {
    let number = |c: &mut Cursor<'_>| c.integer()?.ok_or_else(|| c.error());
    Ok(Some(if c.take(&["as"]) {
        SequenceOption::As(c.part(|p| p.parse_data_type())?)
    } else if c.take(&["increment"]) {
        c.take(&["by"]);
        SequenceOption::IncrementBy(number(c)?)
    } else if c.take(&["minvalue"]) {
        SequenceOption::MinValue(Some(number(c)?))
    } else if c.take(&["no", "minvalue"]) {
        SequenceOption::MinValue(None)
    } else if c.take(&["maxvalue"]) {
        SequenceOption::MaxValue(Some(number(c)?))
    } else if c.take(&["no", "maxvalue"]) {
        SequenceOption::MaxValue(None)
    } else if c.take(&["start"]) {
        c.take(&["with"]);
        SequenceOption::StartWith(number(c)?)
    } else if c.take(&["restart"]) {
        c.take(&["with"]);
        SequenceOption::Restart(c.integer()?)
    } else if c.take(&["cache"]) {
        SequenceOption::Cache(number(c)?)
    } else if c.take(&["cycle"]) {
        SequenceOption::Cycle(true)
    } else if c.take(&["no", "cycle"]) {
        SequenceOption::Cycle(false)
    } else if c.take(&["owned", "by", "none"]) {
        SequenceOption::OwnedBy(None)
    } else if c.take(&["owned", "by"]) {
        SequenceOption::OwnedBy(Some(c.object_name()?))
    } else if c.take(&["sequence", "name"]) {
        SequenceOption::Name(c.object_name()?)
    } else if c.take(&["logged"]) {
        SequenceOption::Logged(true)
    } else if c.take(&["unlogged"]) {
        SequenceOption::Logged(false)
    } else {
        return Ok(None);
    }))
}
