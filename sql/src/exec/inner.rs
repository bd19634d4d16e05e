//! Statements inside of a statement: those of functions, and those that the server runs for itself. Their texts stay the
//! same, so whoever has them keeps their plans.

use super::{AllRows, ExecContext, Progress, lock, start};
use crate::bind::ParamTypes;
use crate::catalog::CatalogSnapshot;
use crate::parse::{self, Body, SessionStatement, SetScope, Statement};
use crate::plan::{self, OutputColumn, Plan, PlanContext};
use crate::quote::quote_literal;
use crate::session::{SessionInfo, joined};
use crate::types::Datum;
use crate::{Oid, Result, SqlError, SqlState};
use parking_lot::Mutex;
use std::collections::HashMap;
use std::sync::Arc;
use txn::{Access, TxnOptions};

/// Texts whose plans are kept in one place: EXECUTE may bring any number of them.
const MOST_PLANS: usize = 1000;

/// Plans of one text: there are roles, search paths and types of parameters.
const MOST_VIEWS: usize = 16;

/// A piece of SQL: an expression, or a whole statement.
pub(crate) type Piece = Arc<str>;

/// Plans of pieces by their text, each for the parameters that were in sight and the session that it was made for.
pub(crate) type Plans = Mutex<HashMap<Piece, Vec<Planned>>>;

#[derive(Debug)]
pub(crate) struct Planned {
    params: ParamTypes,
    view: View,
    plan: Arc<Plan>,
}

/// What a text means besides to the role: all sessions share the plans.
#[derive(Debug)]
struct View {
    search_path: Arc<[Oid]>,
    /// The session's own tables come before those of the search path.
    temporary: Option<Oid>,
    settings: [Option<String>; SETTINGS.len()],
}

/// Those by which constants are read, and those that the planner asks.
const SETTINGS: [&str; 6] = [
    "timezone",
    "datestyle",
    "intervalstyle",
    "row_security",
    "session_replication_role",
    "phantom.executor",
];

impl View {
    fn of(session: &SessionInfo, catalog: &CatalogSnapshot) -> View {
        View {
            search_path: session.search_path.clone(),
            temporary: session.temporary_schema(catalog),
            settings: SETTINGS.map(|name| session.settings.get(name).cloned()),
        }
    }

    fn is_that_of(&self, session: &SessionInfo, catalog: &CatalogSnapshot) -> bool {
        self.search_path == session.search_path
            && self.temporary == session.temporary_schema(catalog)
            && SETTINGS
                .iter()
                .zip(&self.settings)
                .all(|(name, value)| session.settings.get(*name) == value.as_ref())
    }
}

/// What a statement gave.
pub(crate) struct Answered {
    /// `None`: it is none that gives rows.
    pub(crate) columns: Option<Vec<OutputColumn>>,
    pub(crate) rows: Vec<Vec<Datum>>,
    /// Rows that it gave or changed.
    pub(crate) count: u64,
}

/// Runs one statement in the transaction of `cx`, with a snapshot of its own under READ COMMITTED.
pub(crate) async fn run_inner(
    plans: &Plans,
    text: &Piece,
    params: ParamTypes,
    values: Vec<Datum>,
    cx: &mut ExecContext<'_>,
) -> Result<Answered> {
    let plan = plan_inner(plans, text, params, cx)?;
    lock::lock_tables(cx, &plan).await?;
    cx.txn.start_statement();
    let mut rows = AllRows::default();
    let mut execution = start(&plan, values);
    let ran = execution.run(cx, None, &mut rows).await.map_err(SqlError::past_replanning);
    let tag = match ran? {
        Progress::Done(tag) => tag,
        Progress::Paused | Progress::Suspended => return Err(SqlError::internal("a statement paused")),
    };
    // Tags of statements with rows end in their number.
    let count = tag.rsplit(' ').next().and_then(|n| n.parse().ok()).unwrap_or(0);
    Ok(Answered { columns: plan.columns.clone(), rows: rows.0, count })
}

/// The rows of a query that a function got as text, each a record. It may change nothing.
pub(crate) async fn queried(text: &str, cx: &mut ExecContext<'_>) -> Result<Vec<Datum>> {
    let (outer, options) = (cx.txn.outer_statement(), cx.txn.options());
    cx.txn.set_options(TxnOptions { access: Access::ReadOnly, ..options })?;
    let ran = run_inner(&Plans::default(), &text.into(), ParamTypes::default(), vec![], cx).await;
    cx.txn.set_options(options)?;
    cx.txn.resume(outer);
    let answered = ran?;
    let columns = answered.columns.ok_or_else(|| SqlError::not_built("a function over what is no query"))?;
    let row = |row: Vec<Datum>| Datum::record(columns.iter().map(|column| column.ty.oid).zip(row).collect());
    Ok(answered.rows.into_iter().map(row).collect())
}

/// SET as the function that does the same: only the session itself changes its settings.
fn as_call(statement: &Statement) -> Result<Option<Statement>> {
    let Body::Session(session) = &statement.body else { return Ok(None) };
    let SessionStatement::Set { scope, name, values: Some(values) } = &**session else { return Ok(None) };
    let value = joined(name, values)?;
    let (name, value, local) = (quote_literal(name), quote_literal(&value), *scope == SetScope::Local);
    let call = format!("SELECT pg_catalog.set_config({name}, {value}, {local})");
    Ok(parse::parse(&call)?.pop())
}

/// The plan of a statement, kept or new.
pub(crate) fn plan_inner(
    plans: &Plans,
    text: &Piece,
    params: ParamTypes,
    cx: &ExecContext<'_>,
) -> Result<Arc<Plan>> {
    let catalog = cx.txn.catalog().shared().clone();
    let known = plans.lock().get(text).and_then(|plans| {
        let fits = |known: &&Planned| {
            known.params == params
                && known.plan.fits(&catalog, cx.info.role)
                && known.view.is_that_of(cx.info, &catalog)
        };
        plans.iter().find(fits).map(|known| known.plan.clone())
    });
    if let Some(plan) = known {
        return Ok(plan);
    }
    let mut statements = parse::parse(text)?;
    let (Some(given), true) = (statements.pop(), statements.is_empty()) else {
        return Err(SqlError::not_built("several statements in one of PL/pgSQL"));
    };
    let setting = as_call(&given)?;
    let is_set = setting.is_some();
    let statement = setting.unwrap_or(given);
    if !matches!(
        statement.body,
        Body::Bindable(_) | Body::Ddl(_) | Body::Definition(_) | Body::Access(_) | Body::Explain(_)
    ) {
        return Err(SqlError::not_built("this statement in PL/pgSQL"));
    }
    if let Some(what) = crate::ddl::runs_alone(&statement) {
        let message = format!("{what} cannot be executed from a function");
        return Err(SqlError::new(SqlState::ACTIVE_SQL_TRANSACTION, message));
    }
    let view = View::of(cx.info, &catalog);
    let cx = PlanContext { catalog, info: cx.info.clone() };
    let mut plan = plan::prepare_with(&cx, &statement, params.clone())?;
    if let (true, Some(plan)) = (is_set, Arc::get_mut(&mut plan)) {
        plan.columns = None;
    }
    let mut all = plans.lock();
    if all.len() >= MOST_PLANS {
        all.clear();
    }
    let plans = all.entry(text.clone()).or_default();
    // What no statement can use any more goes, and so does the oldest of too many.
    plans.retain(|known| known.plan.catalog.version >= plan.catalog.version);
    if plans.len() >= MOST_VIEWS {
        plans.remove(0);
    }
    plans.push(Planned { params, view, plan: plan.clone() });
    Ok(plan)
}
