//! Text to syntax: the `sqlparser` crate under our own dialect, and the statements it does not know.
//!
//! - `lexer`: PostgreSQL's lexical rules; names arrive folded, spans are byte offsets.
//! - `split`: cuts a query string into statements and sends each to its parser. `cancel` has their checkpoints.
//! - `height`: refuses tokens whose tree would not fit the stack.
//! - `rewrite`: clauses that `sqlparser` does not read, in a form that it does; `only`: ONLY; `locking`: FOR UPDATE and
//!   its relatives among them.
//! - `xml`: the same for the functions of SQL/XML; `traversal`: for SEARCH and CYCLE. `json`: the forms of SQL/JSON.
//! - `newer`: the same for clauses that came after PostgreSQL 15.
//! - `verbatim`: the parts of DDL that are kept as written, because their trees do not print as SQL.
//! - `as_of`: AS OF SYSTEM TIME. `tablespace`: that of an index. `keys`: what it does not read of indexes and keys.
//! - `shape`: rejects what only `sqlparser` takes; `form`: what PostgreSQL requires of its own forms.
//! - `dialect`: precedence, reserved words and expression forms for `sqlparser`.
//! - `session`, `explain`, `copy`, `access`, `backup`, `ddl`: the statements read by hand, over a `cursor`.
//! - `plpgsql`: bodies of functions. `alone`: statements that no transaction block may hold.
//! - `secrets`: statements as a log may show them. `normal`: statements without their constants.
//! - `words`: the small enums that statements and the catalog have in common.
//!
//! A `Statement` is classified once, here: what the binder binds, what changes the catalog, what the session executes itself,
//! COPY. Session statements and COPY are parsed into the small enums below.

pub mod access;
pub mod alone;
mod as_of;
pub mod backup;
mod cancel;
mod conflict;
mod copy;
mod cursor;
pub mod ddl;
mod dialect;
mod element;
mod errors;
pub mod escapes;
mod explain;
pub mod fingerprint;
mod form;
mod height;
mod identity;
pub mod json;
pub mod keys;
pub mod keywords;
pub mod lexer;
mod locking;
pub mod newer;
pub mod normal;
pub mod only;
pub mod plpgsql;
pub mod rewrite;
pub mod sample;
pub mod secrets;
mod session;
mod shape;
mod split;
pub mod tablespace;
pub mod traversal;
pub mod verbatim;
pub mod words;
pub mod xml;

pub use conflict::{ConflictElement, conflict_element};
pub use cursor::Cursor;
pub use ddl::DdlStatement;
pub use element::subscripts_of;
pub use identity::sequence_name;
pub use locking::{LockName, read as read_locking};
pub use plpgsql::program::Fragment;
pub use plpgsql::{only_value, parse_function};
pub use split::{data_type, expression, parse};
use split::{innermost, statement, with_parser};
use std::sync::Arc;

/// One statement of a query string.
#[derive(Clone, Debug)]
pub struct Statement {
    pub body: Body,
    /// The whole query string that it came in: error positions are offsets into it.
    pub text: Arc<str>,
    /// Where the statement is in `text`, without the semicolon.
    pub range: std::ops::Range<usize>,
    /// The timestamp of AS OF SYSTEM TIME, as an expression. `None`: now.
    pub as_of: Option<String>,
}

impl Statement {
    /// Whether it may have parameters.
    pub fn has_params(&self) -> bool {
        self.text[self.range.clone()].contains('$')
    }
}

#[derive(Clone, Debug)]
pub enum Body {
    /// SELECT, VALUES, TABLE, INSERT, UPDATE, DELETE, MERGE (with WITH), CALL: goes to the binder.
    Bindable(Box<sqlparser::ast::Statement>),
    /// DDL that `sqlparser` parses: CREATE INDEX, TRUNCATE, …
    Ddl(Box<sqlparser::ast::Statement>),
    /// DDL that our own parser handles.
    OwnDdl(Box<DdlStatement>),
    /// GRANT, REVOKE, roles.
    Access(Box<access::AccessStatement>),
    Explain(Box<Explain>),
    Session(Box<SessionStatement>),
    Copy(Box<Copy>),
}

#[derive(Clone, Debug)]
pub struct Explain {
    pub options: ExplainOptions,
    /// FOLLOW: the predicate of the rows to follow.
    pub follow: Option<String>,
    pub statement: Statement,
}

#[derive(Clone, Copy, Debug)]
pub struct ExplainOptions {
    pub analyze: bool,
    pub verbose: bool,
    pub costs: bool,
    pub timing: bool,
    /// Whether planning and execution times are shown.
    pub summary: bool,
    pub format: ExplainFormat,
    /// GENERIC_PLAN: the parameters have no values.
    pub generic: bool,
    /// SAMPLE: the rows to keep of each step.
    pub sample: Option<usize>,
    pub functions: bool,
    pub trace: bool,
    /// MEMORY: what planning has allocated is shown.
    pub memory: bool,
    /// SERIALIZE: the rows are converted as for a client.
    pub serialize: Option<Serialization>,
}

/// A format in which EXPLAIN converts rows.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Serialization {
    Text,
    Binary,
}

impl ExplainOptions {
    /// Those of EXPLAIN alone.
    pub const PLAIN: ExplainOptions = ExplainOptions {
        analyze: false,
        verbose: false,
        costs: true,
        timing: false,
        summary: false,
        format: ExplainFormat::Text,
        generic: false,
        sample: None,
        functions: false,
        trace: false,
        memory: false,
        serialize: None,
    };
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ExplainFormat {
    Text,
    Json,
    Yaml,
    Xml,
}

/// Statements that the session executes itself.
#[derive(Clone, Debug)]
pub enum SessionStatement {
    Begin {
        modes: TransactionModes,
        start: bool,
    },
    Commit {
        chain: bool,
    },
    Rollback {
        chain: bool,
    },
    Savepoint(String),
    Release(String),
    RollbackTo(String),
    SetTransaction {
        modes: TransactionModes,
        session: bool,
    },
    PrepareTransaction(String),
    CommitPrepared(String),
    RollbackPrepared(String),
    SetSnapshot(String),
    /// A known but unsupported statement, which fails with 0A000 under this name.
    NotBuilt(&'static str),
    SetConstraints {
        /// Possibly qualified names; `None`: ALL.
        names: Option<Vec<Vec<String>>>,
        deferred: bool,
    },
    /// `values` is `None` for DEFAULT.
    Set {
        scope: SetScope,
        name: String,
        values: Option<Vec<String>>,
    },
    Reset {
        name: Option<String>,
    },
    Show {
        name: Option<String>,
    },
    AlterSystem(AlterSystem),
    Prepare {
        name: String,
        types: Vec<sqlparser::ast::DataType>,
        statement: Box<Statement>,
    },
    Execute {
        name: String,
        /// The expressions as they are written.
        args: Vec<String>,
    },
    Deallocate {
        name: Option<String>,
    },
    Declare {
        name: String,
        binary: bool,
        scroll: Option<bool>,
        hold: bool,
        statement: Box<Statement>,
    },
    Fetch {
        name: String,
        direction: FetchDirection,
        move_only: bool,
    },
    Close {
        name: Option<String>,
    },
    Discard(Discard),
    Listen(String),
    Unlisten(Option<String>),
    Notify {
        channel: String,
        payload: String,
    },
    LockTable(LockTable),
    Backup(backup::BackupStatement),
    /// CHECKPOINT, VACUUM, ANALYZE, …: accepted where they can do what they say.
    Checkpoint,
    Vacuum {
        vacuum: bool,
        analyze: bool,
        tables: Vec<VacuumTarget>,
    },
    /// Of a library whose code is always there.
    Load,
}

#[derive(Clone, Debug)]
pub struct VacuumTarget {
    /// ONLY: its partitions are left out.
    pub only: bool,
    pub name: Vec<String>,
    pub columns: Vec<String>,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub enum AlterSystem {
    /// `values` is `None` for RESET and DEFAULT.
    One {
        name: String,
        values: Option<Vec<String>>,
    },
    ResetAll,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct LockTable {
    /// Each with whether ONLY comes before it.
    pub tables: Vec<(Vec<String>, bool)>,
    pub mode: lock_modes::TableMode,
    pub nowait: bool,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct TransactionModes {
    pub isolation: Option<Isolation>,
    pub read_only: Option<bool>,
    pub deferrable: Option<bool>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Isolation {
    ReadUncommitted,
    ReadCommitted,
    RepeatableRead,
    Serializable,
}

impl Isolation {
    /// As settings and SHOW write it.
    pub fn name(self) -> &'static str {
        match self {
            Isolation::ReadUncommitted => "read uncommitted",
            Isolation::ReadCommitted => "read committed",
            Isolation::RepeatableRead => "repeatable read",
            Isolation::Serializable => "serializable",
        }
    }

    /// Whether all statements of a transaction read one snapshot.
    pub fn keeps_snapshot(self) -> bool {
        matches!(self, Isolation::RepeatableRead | Isolation::Serializable)
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum SetScope {
    Session,
    Local,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Discard {
    All,
    Plans,
    Sequences,
    Temp,
}

/// How far FETCH and MOVE go.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum FetchDirection {
    /// NEXT is `Forward(Some(1))`, FORWARD ALL `Forward(None)`.
    Forward(Option<i64>),
    Backward(Option<i64>),
    Absolute(i64),
    Relative(i64),
}

/// COPY FROM and COPY TO.
#[derive(Clone, Debug)]
pub struct Copy {
    pub target: CopyTarget,
    pub from: bool,
    pub endpoint: CopyEndpoint,
    pub options: CopyOptions,
    /// COPY … FROM … WHERE.
    pub filter: Option<sqlparser::ast::Expr>,
}

#[derive(Clone, Debug)]
pub enum CopyTarget {
    Table { name: Vec<String>, at: usize, columns: Vec<String> },
    Query(Box<Statement>),
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub enum CopyEndpoint {
    Client,
    File(String),
    Program(String),
}

/// Options as written; the defaults depend on the format.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct CopyOptions {
    pub format: CopyFormat,
    pub freeze: bool,
    pub delimiter: Option<String>,
    pub null: Option<String>,
    pub header: CopyHeader,
    pub quote: Option<String>,
    pub escape: Option<String>,
    /// In these three, `None`: not given; empty: `*`.
    pub force_quote: Option<Vec<String>>,
    pub force_not_null: Option<Vec<String>>,
    pub force_null: Option<Vec<String>>,
    pub encoding: Option<String>,
    /// A field with this text gets its column's default.
    pub default: Option<String>,
    pub on_error: Option<CopyOnError>,
    pub reject_limit: Option<u64>,
    pub log_verbosity: CopyVerbosity,
}

/// What happens to a row with a value that its column's type rejects.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum CopyOnError {
    Stop,
    Ignore,
}

/// Which notices tell of skipped rows.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum CopyVerbosity {
    Silent,
    #[default]
    Default,
    Verbose,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum CopyFormat {
    #[default]
    Text,
    Csv,
    Binary,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum CopyHeader {
    #[default]
    No,
    Yes,
    Match,
}
