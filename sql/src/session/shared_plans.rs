//! A session's use of the node's `SharedPlans`, behind its own `plan_cache`.

use super::lifecycle::Session;
use super::plan_cache::{MAX_LENGTH, is_lasting};
use super::simple::is_alone;
use super::statements::Prepared;
use sql_runtime::node::AnalysisKey;
use sql_syntax::{Body, Statement};
use sql_types::{Oid, Result};
use std::ops::Range;

impl Session {
    fn analysis_key(
        &mut self,
        text: &str,
        range: Option<Range<usize>>,
        declared: &[Oid],
    ) -> Option<AnalysisKey> {
        if text.len() > MAX_LENGTH {
            return None;
        }
        // It fails if the database was dropped, which the statement's own analysis reports.
        self.refresh_names().ok()?;
        AnalysisKey::new(text, range, declared, &self.info)
    }

    /// The only statement of a text, as another session has analysed it.
    pub(super) fn find_shared(&mut self, text: &str, declared: &[Oid]) -> Option<Prepared> {
        let key = self.analysis_key(text, None, declared)?;
        self.node.plans.get(&key).map(Prepared::of)
    }

    /// `analyse` for a statement that its text and range identify: one of a query string, or the one behind PREPARE.
    pub(super) fn analyse_shared(
        &mut self,
        statement: Option<Statement>,
        declared: Vec<Oid>,
    ) -> Result<Prepared> {
        let Some(written) = statement.as_ref().filter(|statement| statement.as_of.is_none()) else {
            return self.analyse(statement, declared);
        };
        match written.body {
            // The key must have the catalog that the analysis gets.
            Body::Bindable(_) => self.ensure_handle()?,
            Body::Session(_) => {}
            _ => return self.analyse(statement, declared),
        }
        let range = (!is_alone(written)).then(|| written.range.clone());
        let Some(key) = self.analysis_key(&written.text, range, &declared) else {
            return self.analyse(statement, declared);
        };
        if let Some(analysis) = self.node.plans.get(&key) {
            return Ok(Prepared::of(analysis));
        }
        let prepared = self.analyse(statement, declared)?;
        if is_lasting(&prepared.text(), &prepared) {
            self.node.plans.put(key, prepared.analysis.clone(), &self.node.catalog);
        }
        Ok(prepared)
    }
}
