//! Plans of statements inside of a statement. Their texts stay the same, so whoever has them keeps their plans.

use crate::bind::ParamTypes;
use crate::catalog::CatalogSnapshot;
use crate::info::SessionInfo;
use crate::parse::alone::runs_alone;
use crate::parse::{self, Body, Piece, SessionStatement, SetScope, Statement};
use crate::plan::{self, Plan, PlanContext};
use crate::quote::quote_literal;
use crate::settings::joined;
use crate::{Oid, Result, SqlError, SqlState};
use parking_lot::Mutex;
use std::collections::HashMap;
use std::sync::Arc;

/// Texts whose plans are kept in one place: EXECUTE may bring any number of them.
const MOST_PLANS: usize = 1000;

/// Plans of one text: there are roles, search paths and types of parameters.
const MOST_VIEWS: usize = 16;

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
    catalog: &Arc<CatalogSnapshot>,
    info: &Arc<SessionInfo>,
) -> Result<Arc<Plan>> {
    let known = plans.lock().get(text).and_then(|plans| {
        let fits = |known: &&Planned| {
            known.params == params
                && known.plan.fits(catalog, info.role)
                && known.view.is_that_of(info, catalog)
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
    if let Some(what) = runs_alone(&statement) {
        let message = format!("{what} cannot be executed from a function");
        return Err(SqlError::new(SqlState::ACTIVE_SQL_TRANSACTION, message));
    }
    if !matches!(
        statement.body,
        Body::Bindable(_) | Body::Ddl(_) | Body::Definition(_) | Body::Access(_) | Body::Explain(_)
    ) {
        return Err(SqlError::not_built("this statement in PL/pgSQL"));
    }
    let view = View::of(info, catalog);
    let cx = PlanContext { catalog: catalog.clone(), info: info.clone() };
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
