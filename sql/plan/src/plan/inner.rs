//! Plans of statements inside a statement. Their texts stay the same, so whoever has them keeps their plans.

use crate::expr::routine::shape_of_result;
use crate::plan::{self, Plan, PlanContext, PlanKind};
use parking_lot::Mutex;
use sql_bind::bind::ParamTypes;
use sql_catalog::catalog::CatalogSnapshot;
use sql_catalog::settings::{find, joined};
use sql_state::info::{PlanCacheKey, SessionInfo};
use sql_syntax::alone::{body_may_end, may_end, runs_alone};
use sql_syntax::{Body, Fragment, SessionStatement, SetScope, Statement};
use sql_types::quote::{quote_identifier, quote_literal};
use sql_types::types::RowShape;
use sql_types::{Oid, Result, SqlError, SqlState};
use std::collections::HashMap;
use std::sync::{Arc, OnceLock};

/// Texts whose plans are cached in one place: EXECUTE may bring any number of them.
const MAX_PLANS: usize = 1000;

/// Plans of one text: there are roles, search paths and types of parameters.
const MAX_VIEWS: usize = 16;

/// Plans of fragments by their text, each for the parameters that were in sight and the session that it was made for.
pub type Plans = Mutex<HashMap<Fragment, Vec<Arc<Planned>>>>;

#[derive(Debug)]
pub struct Planned {
    pub params: ParamTypes,
    plan_cache_key: PlanCacheKey,
    pub plan: Arc<Plan>,
    /// The fields of its rows, if it gives any.
    pub shape: Option<Arc<RowShape>>,
    /// It reads no table.
    pub only_computes: bool,
    keyed: OnceLock<(Arc<Plan>, Vec<Oid>)>,
}

impl Planned {
    /// Whether it is a CALL or a DO whose body may have a COMMIT or ROLLBACK.
    pub fn may_end_transaction(&self, catalog: &CatalogSnapshot) -> bool {
        match &self.plan.kind {
            PlanKind::Procedure(call) => {
                catalog.function(call.procedure).is_some_and(|it| body_may_end(&it.body))
            }
            PlanKind::Ddl(statement) => may_end(statement),
            _ => false,
        }
    }

    /// Its plan for a cursor, and the tables whose keys that adds to each row.
    pub fn keyed(&self, text: &str, info: &Arc<SessionInfo>) -> Result<(Arc<Plan>, Vec<Oid>)> {
        if let Some(keyed) = self.keyed.get() {
            return Ok(keyed.clone());
        }
        let cx = PlanContext { catalog: self.plan.catalog.clone(), info: info.clone() };
        let keyed = match (&self.plan.kind, sql_syntax::parse(text)?.pop()) {
            (PlanKind::Select(_) | PlanKind::PartitionTree(_) | PlanKind::Query(_), Some(statement)) => {
                plan::prepare_cursor(&cx, &statement, self.params.clone())?
            }
            _ => None,
        };
        Ok(self.keyed.get_or_init(|| keyed.unwrap_or_else(|| (self.plan.clone(), vec![]))).clone())
    }
}

/// Turns SET, RESET, SHOW and NOTIFY into the queries that do the same: only the session itself changes its settings, and
/// notifies others.
fn as_query(statement: &Statement) -> Result<Option<Statement>> {
    let Body::Session(session) = &statement.body else { return Ok(None) };
    let call = match &**session {
        SessionStatement::Set { scope, name, values } => {
            let value = values.as_ref().map(|values| joined(name, values)).transpose()?;
            let value = value.map_or_else(|| "NULL".to_owned(), |value| quote_literal(&value));
            format!("set_config({}, {value}, {})", quote_literal(name), *scope == SetScope::Local)
        }
        SessionStatement::Reset { name: Some(name) } => {
            format!("set_config({}, NULL, false)", quote_literal(name))
        }
        SessionStatement::Show { name: Some(name) } => {
            let column = find(name).map_or(name.as_str(), |id| id.definition().name);
            format!("current_setting({}) AS {}", quote_literal(name), quote_identifier(column))
        }
        SessionStatement::Show { name: None } => {
            let all = "SELECT name, pg_catalog.current_setting(name) AS setting, short_desc AS description \
                       FROM pg_catalog.pg_settings";
            return Ok(sql_syntax::parse(all)?.pop());
        }
        SessionStatement::Notify { channel, payload } => {
            format!("pg_notify({}, {})", quote_literal(channel), quote_literal(payload))
        }
        _ => return Ok(None),
    };
    Ok(sql_syntax::parse(&format!("SELECT pg_catalog.{call}"))?.pop())
}

/// Whether only the session itself can run a statement.
fn needs_session(statement: &Statement) -> bool {
    match &statement.body {
        Body::Session(session) => !matches!(
            **session,
            SessionStatement::Vacuum { .. }
                | SessionStatement::LockTable(_)
                | SessionStatement::Reset { .. }
                | SessionStatement::Prepare { .. }
                | SessionStatement::Execute { .. }
                | SessionStatement::Deallocate { .. }
                | SessionStatement::Listen(_)
                | SessionStatement::Unlisten(_)
                | SessionStatement::Discard(_)
                | SessionStatement::Checkpoint
                | SessionStatement::Load
                | SessionStatement::SetConstraints { .. }
        ),
        Body::Copy(_) => true,
        Body::Bindable(_) | Body::Ddl(_) | Body::OwnDdl(_) | Body::Access(_) | Body::Explain(_) => false,
    }
}

/// The plan of a statement, cached or new.
pub fn plan_inner(
    plans: &Plans,
    text: &Fragment,
    params: ParamTypes,
    catalog: &Arc<CatalogSnapshot>,
    info: &Arc<SessionInfo>,
) -> Result<Arc<Plan>> {
    Ok(planned(plans, text, params, catalog, info)?.plan.clone())
}

pub(super) fn planned(
    plans: &Plans,
    text: &Fragment,
    params: ParamTypes,
    catalog: &Arc<CatalogSnapshot>,
    info: &Arc<SessionInfo>,
) -> Result<Arc<Planned>> {
    let plan_cache_key = PlanCacheKey::of(info, catalog);
    let known = plans.lock().get(text).and_then(|plans| {
        let fits = |known: &&Arc<Planned>| {
            known.params == params
                && known.plan.fits(catalog, info.role)
                && known.plan_cache_key == plan_cache_key
        };
        plans.iter().find(fits).cloned()
    });
    if let Some(planned) = known {
        return Ok(planned);
    }
    let mut statements = sql_types::interrupt::abortable(|| sql_syntax::parse(text))?;
    let (Some(given), true) = (statements.pop(), statements.is_empty()) else {
        return Err(SqlError::not_built("several statements in one of PL/pgSQL"));
    };
    let setting = as_query(&given)?;
    let is_show = matches!(&given.body, Body::Session(it) if matches!(**it, SessionStatement::Show { .. }));
    let is_set = setting.is_some() && !is_show;
    let statement = setting.unwrap_or(given);
    if let Some(what) = runs_alone(&statement) {
        let message = format!("{what} cannot be executed from a function");
        return Err(SqlError::new(SqlState::ACTIVE_SQL_TRANSACTION, message));
    }
    if needs_session(&statement) {
        return Err(SqlError::not_built("this statement in PL/pgSQL"));
    }
    let cx = PlanContext { catalog: catalog.clone(), info: info.clone() };
    let inlined = plan::prepared::inlined(&cx, &statement)?;
    let mut plan = plan::prepare_with(&cx, inlined.as_ref().unwrap_or(&statement), params.clone())?;
    if let (true, Some(plan)) = (is_set, Arc::get_mut(&mut plan)) {
        plan.columns = None;
    }
    let shape = plan.columns.as_ref().map(|columns| shape_of_result(columns, catalog));
    let only_computes = plan.locks.tables.is_empty();
    let planned =
        Arc::new(Planned { params, plan_cache_key, plan, shape, only_computes, keyed: OnceLock::new() });
    // Another session has other prepared statements.
    if inlined.is_some() {
        return Ok(planned);
    }
    let mut all = plans.lock();
    if all.len() >= MAX_PLANS {
        all.clear();
    }
    let plans = all.entry(text.clone()).or_default();
    // What no statement can use any more goes, and so does the oldest of too many.
    plans.retain(|known| known.plan.catalog.version >= planned.plan.catalog.version);
    if plans.len() >= MAX_VIEWS {
        plans.remove(0);
    }
    plans.push(planned.clone());
    Ok(planned)
}
