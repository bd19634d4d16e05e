//! Plans of the statements in the bodies of functions.

use super::Plans;
use super::inner::{Planned, planned};
use crate::expr::routine::BoundSql;
use parking_lot::Mutex;
use rustc_hash::FxHashMap;
use sql_bind::bind::ParamTypes;
use sql_catalog::catalog::CatalogSnapshot;
use sql_state::info::SessionInfo;
use sql_syntax::Fragment;
use sql_types::{Oid, Result};
use std::any::Any;
use std::sync::{Arc, Weak};

/// Bodies whose plans are cached; a new one beyond them empties the store.
const MAX_BODIES: usize = 1000;

/// By function; those of all DO blocks are together. They cannot stay with the catalog snapshot, which they hold.
#[derive(Default)]
pub struct Bodies(Mutex<FxHashMap<Option<Oid>, Arc<Plans>>>);

impl Bodies {
    /// The plan of a text that a body has put together.
    pub fn of_text(
        &self,
        function: Option<Oid>,
        (text, params): (&Fragment, ParamTypes),
        catalog: &Arc<CatalogSnapshot>,
        info: &Arc<SessionInfo>,
    ) -> Result<Arc<Planned>> {
        let plans = {
            let mut all = self.0.lock();
            if all.len() >= MAX_BODIES && !all.contains_key(&function) {
                all.clear();
            }
            all.entry(function).or_default().clone()
        };
        planned(&plans, text, params, catalog, info)
    }

    /// The plan of a fragment that has been bound with this catalog and this session's plan cache key.
    pub fn of_fragment(
        &self,
        function: Option<Oid>,
        (text, bound): (&Fragment, &BoundSql),
        catalog: &Arc<CatalogSnapshot>,
        info: &Arc<SessionInfo>,
    ) -> Result<Arc<Planned>> {
        let cached = bound.plan.lock().as_ref().and_then(Weak::upgrade);
        let cached = cached.and_then(|cached| cached.downcast::<Planned>().ok());
        if let Some(planned) = cached.filter(|cached| cached.plan.fits(catalog, info.role)) {
            return Ok(planned);
        }
        let planned = self.of_text(function, (text, bound.params.clone()), catalog, info)?;
        let cached: Arc<dyn Any + Send + Sync> = planned.clone();
        *bound.plan.lock() = Some(Arc::downgrade(&cached));
        Ok(planned)
    }
}
