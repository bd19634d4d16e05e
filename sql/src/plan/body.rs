//! Bodies of functions, read once, with the plans of their statements.

use super::Plans;
use crate::catalog::FunctionDescriptor;
use crate::parse::{Block, parse_function};
use crate::words::FunctionLanguage;
use crate::{Oid, Result};
use parking_lot::Mutex;
use rustc_hash::FxHashMap;
use std::sync::Arc;

/// Bodies that are kept; a new one beyond them empties the store.
const MOST_BODIES: usize = 1000;

/// The body of a function, a procedure or DO.
#[derive(Debug)]
pub(crate) struct RoutineBody {
    pub(crate) block: Block,
    pub(crate) plans: Plans,
}

impl RoutineBody {
    pub(crate) fn new(block: Block) -> RoutineBody {
        RoutineBody { block, plans: Plans::default() }
    }
}

/// The bodies that a node has read, by function.
#[derive(Default)]
pub(crate) struct Bodies(Mutex<FxHashMap<Oid, KeptBody>>);

struct KeptBody {
    language: FunctionLanguage,
    text: String,
    body: Arc<RoutineBody>,
}

impl Bodies {
    pub(crate) fn of(&self, function: &FunctionDescriptor) -> Result<Arc<RoutineBody>> {
        let is_its = |kept: &&KeptBody| kept.language == function.language && kept.text == function.body;
        if let Some(kept) = self.0.lock().get(&function.oid).filter(is_its) {
            return Ok(kept.body.clone());
        }
        let body = Arc::new(RoutineBody::new(parse_function(function.language, &function.body)?));
        let mut all = self.0.lock();
        if all.len() >= MOST_BODIES {
            all.clear();
        }
        all.insert(
            function.oid,
            KeptBody { language: function.language, text: function.body.clone(), body: body.clone() },
        );
        Ok(body)
    }
}
