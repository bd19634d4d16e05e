//! The simple query protocol: a text of statements, or one that was analysed before.

use super::lifecycle::Session;
use super::plan_cache::{Known, is_lasting};
use super::portals::Portal;
use super::run;
use super::statements::Prepared;
use super::transaction::Sent;
use sql_plan::plan::{PlanContext, QueryPlan, has_failing_constant};
use sql_state::info::SessionInfo;
use sql_state::shared::Phase;
use sql_syntax::Statement;
use sql_syntax::escapes::with_marks;
use sql_syntax::fingerprint::{Fingerprint, Literal, fingerprint};
use sql_syntax::normal::Parameters;
use sql_types::error::Notice;
use sql_types::registry::Registry;
use sql_types::types::{Datum, TypeRef};
use sql_types::{Result, SqlError, SqlState};
use sqlparser::tokenizer::Token;
use std::sync::Arc;

impl Session {
    /// Splits a query string; syntax errors concern the whole of it.
    pub fn batch(&mut self, text: &str) -> Result<Vec<Statement>> {
        self.show_text(text);
        self.info.objects.set_in_portal(false);
        let statements = self.read(text);
        if let Err(error) = &statements
            && self.txn.phase == Phase::Failed
            && error.code() != SqlState::SYNTAX_ERROR
        {
            self.txn.check_not_failed()?;
        }
        self.portals.remove("");
        let has_several = statements.as_ref().is_ok_and(|statements| statements.len() > 1);
        self.txn.sent = if has_several { Sent::WithOthers } else { Sent::Last };
        statements
    }

    /// The statements of a text, by the rules for strings that the session has set.
    pub(super) fn read(&mut self, text: &str) -> Result<Vec<Statement>> {
        let parse = |text: &str| sql_types::interrupt::abortable(|| sql_syntax::parse(text));
        if self.settings.live().conforming_strings || !text.contains('\\') {
            return parse(text);
        }
        let (marked, warnings) = with_marks(text)?;
        if self.settings.show("escape_string_warning")? == "on" {
            self.notices.extend(warnings.into_iter().map(|error| Notice { severity: "WARNING", error }));
        }
        parse(&marked)
    }

    /// A portal for a text whose statement is cached, possibly with other literals. `None`: it takes the slow path, which also
    /// reports its errors.
    pub fn open_known(&mut self, text: &str) -> Option<Portal> {
        let (prepared, literals) = match self.alike(text) {
            Some(alike) => alike,
            None => (self.known(text, &[]).filter(|prepared| prepared.params.is_empty())?, vec![]),
        };
        self.show_text(text);
        let portal = self.open_with_literals(prepared, &literals)?;
        self.portals.remove("");
        self.info.objects.set_in_portal(false);
        self.txn.sent = Sent::Last;
        Some(portal)
    }

    /// As `open_known`, for one of several statements of a `batch`. Only one with literals is looked for.
    pub fn open_alike(&mut self, statement: &Statement) -> Option<Portal> {
        let (prepared, literals) = self.alike(statement.text[statement.range.clone()].trim_start())?;
        let portal = self.open_with_literals(prepared, &literals);
        // The slow path queues the transaction by itself.
        self.txn.was_refused = false;
        portal
    }

    fn open_with_literals(&mut self, prepared: Arc<Prepared>, literals: &[Literal]) -> Option<Portal> {
        if !self.try_lock_analysed(&prepared) {
            return None;
        }
        let params = self.literal_values(literals, &prepared)?;
        self.simple_portal(prepared, params).ok()
    }

    fn alike(&mut self, text: &str) -> Option<(Arc<Prepared>, Vec<Literal>)> {
        let found = fingerprint(text).filter(|found| !found.literals.is_empty())?;
        Some((self.known_alike(&found)?, found.literals))
    }

    /// The statement with its literals replaced by parameters, if that plan finds the rows as fast. For table scans the planner
    /// needs the literal values.
    fn known_alike(&mut self, found: &Fingerprint) -> Option<Arc<Prepared>> {
        let types = || found.literals.iter().map(Literal::declared);
        match self.analysed.get(&found.text, types(), self.settings.live().version) {
            Some(Known::Prepared(prepared)) if self.is_current(&prepared) => return Some(prepared),
            Some(Known::NotAlike(version)) if version == self.newest_catalog().ok()?.version => return None,
            Some(Known::NotPlain) => return None,
            _ if !found.is_plain() => {
                self.analysed.put(&found.text, types(), Known::NotPlain);
                return None;
            }
            _ => {}
        }
        self.txn.check_not_failed().ok()?;
        let version = self.newest_catalog().ok()?.version;
        let alike = self.prepare_alike(found);
        let known = alike.clone().map_or(Known::NotAlike(version), Known::Prepared);
        self.analysed.put(&found.text, types(), known);
        alike
    }

    fn prepare_alike(&mut self, found: &Fingerprint) -> Option<Arc<Prepared>> {
        let info = self.info().ok()?;
        if casts_string(found, &info) {
            return None;
        }
        let mut statements = sql_syntax::parse(&found.text).ok()?;
        let statement = statements.pop().filter(|s| statements.is_empty() && s.as_of.is_none())?;
        let types = found.literals.iter().map(Literal::declared).collect();
        let mut prepared = self.analyse_shared(Some(statement), types).ok()?;
        prepared.counted.get_mut().parameters = Parameters::OfLiterals;
        let plan = prepared.plan.as_ref()?;
        plan.plan_shape(&info).ok()?;
        let same_access_path = plan.finds_its_rows()
            || plan.reads_a_range()
            || plan.query().is_some_and(QueryPlan::is_vector_search);
        (same_access_path && prepared.params.len() == found.literals.len()).then(|| Arc::new(prepared))
    }

    fn literal_values(&mut self, literals: &[Literal], prepared: &Prepared) -> Option<Vec<Datum>> {
        if literals.is_empty() {
            return Some(vec![]);
        }
        let info = self.info().ok()?;
        let value = |(literal, ty): (&Literal, &sql_types::Oid)| match literal {
            Literal::Int4(value) => Some(Datum::Int4(*value)),
            Literal::Int8(value) => Some(Datum::Int8(*value)),
            // Only the interval's fields determine the unit of a bare number.
            Literal::Text(text)
                if *ty == sql_types::Oid::INTERVAL && !text.ends_with(char::is_alphabetic) =>
            {
                None
            }
            Literal::Numeric(text) | Literal::Text(text) => run::input(*ty, text, &info).ok(),
        };
        literals.iter().zip(&prepared.params).map(value).collect()
    }

    /// Makes the portal of one statement of a query string.
    pub fn open(&mut self, statement: Statement) -> Result<Portal> {
        let prepared = self.analyse_simple(statement)?;
        self.open_analysed(prepared)
    }

    /// The first half of `open`, for a caller that locks the statement's tables in between.
    pub fn analyse_simple(&mut self, statement: Statement) -> Result<Arc<Prepared>> {
        self.check_allowed(&statement)?;
        let alone = is_alone(&statement).then(|| statement.text.clone());
        let prepared = Arc::new(match alone {
            Some(_) => self.analyse_shared(Some(statement), Vec::new())?,
            None => self.analyse(Some(statement), Vec::new())?,
        });
        if let Some(text) = alone
            && is_lasting(&text, &prepared)
        {
            self.analysed.put(&text, [].into_iter(), Known::Prepared(prepared.clone()));
        }
        Ok(prepared)
    }

    /// The second half of `open`.
    pub fn open_analysed(&mut self, prepared: Arc<Prepared>) -> Result<Portal> {
        self.simple_portal(prepared, Vec::new())
    }

    /// Whether PostgreSQL would have reported a query's error before it described the rows.
    pub fn fails_as_constant(&mut self, text: &str, error: &SqlError) -> bool {
        if error.code().class() != SqlState::DATA_EXCEPTION.class() {
            return false;
        }
        let (Ok(mut statements), Ok(info)) = (sql_syntax::parse(text), self.info()) else { return false };
        match (statements.pop(), &self.txn.handle) {
            (Some(statement), Some(handle)) => {
                let catalog = run::snapshot(handle).clone();
                has_failing_constant(&PlanContext { catalog, info }, &statement)
            }
            _ => false,
        }
    }
}

/// Whether a statement may have a cast that treats a string literal unlike a parameter. `date('…')` is a cast where `date($1)`
/// calls a function, and a cast to a domain with a length, also in a row, cuts a literal but rejects a parameter.
fn casts_string(found: &Fingerprint, info: &SessionInfo) -> bool {
    if !found.literals.iter().any(|literal| matches!(literal, Literal::Text(_))) {
        return false;
    }
    let catalog = &*info.catalog;
    let all = sql_syntax::lexer::tokens(&found.text).unwrap_or_default();
    let tokens: Vec<&Token> = all.iter().map(|it| &it.token).collect();
    (0..tokens.len()).any(|at| {
        let Token::Word(name) = tokens[at] else { return false };
        let (before, schema) = match &tokens[..at] {
            [before @ .., Token::Word(schema), Token::Period] => (before, catalog.schema(&schema.value)),
            before => (before, None),
        };
        let user_type = || {
            let mut schemas = schema.into_iter().chain(info.searched(&info.search_path, catalog));
            schemas.find_map(|schema| catalog.type_named(schema, &name.value))
        };
        if let [.., Token::DoubleColon] = before {
            let base = user_type().map(|ty| catalog.base_type(TypeRef::of(ty)));
            return base.is_some_and(|base| base.typmod >= 0 || catalog.is_row_type(base.oid));
        }
        let open = tokens[at + 1..].iter().take_while(|it| matches!(it, Token::LParen)).count();
        open > 0
            && matches!(&tokens[at + 1 + open..], [Token::Placeholder(_), Token::RParen, ..])
            && (Registry::get().type_by_name(&name.value).is_some() || user_type().is_some())
    })
}

/// Whether nothing but the statement is in its query string.
pub(super) fn is_alone(statement: &Statement) -> bool {
    let (before, after) = (&statement.text[..statement.range.start], &statement.text[statement.range.end..]);
    let nothing = |c: char| c == ';' || c.is_whitespace();
    before.chars().all(nothing) && after.chars().all(nothing)
}
