//! The context that a function call gets in addition to its arguments.

use super::DomainRules;
use super::routine::{BoundSql, Calls, Rows};
use crate::expr::EvalContext;
use sql_bind::bind::Names;
use sql_catalog::cancel::CancelToken;
use sql_catalog::catalog::CatalogSnapshot;
use sql_functions::Caller;
use sql_functions::KernelContext;
use sql_functions::random::Random;
use sql_functions::set::Rows as Values;
use sql_state::info::SessionInfo;
use sql_state::info::effects::{Effect, SettingChange};
use sql_syntax::Fragment;
use sql_types::error::Notice;
use sql_types::types::format::OutputFormat;
use sql_types::types::locale::{Collation, Ctype};
use sql_types::types::{Datum, EnumLabels, Io, RowShape, TypeLookup, TypeRef};
use sql_types::version::PostgresVersion;
use sql_types::{Oid, Result, SqlError, SqlState};
use std::sync::Arc;

/// What a call may know beside its arguments.
#[derive(Clone, Copy, Debug)]
pub struct CallContext<'a> {
    pub session: &'a SessionInfo,
    pub fmt: &'a OutputFormat,
    pub catalog: &'a CatalogSnapshot,
    /// Where the expression may call user-defined functions.
    pub users: Option<&'a dyn UserFunctions>,
    /// Where the expression is in the body of one.
    pub around: Option<&'a Calls<'a>>,
}

/// Runs the statements of user-defined functions for an expression.
pub trait UserFunctions: std::fmt::Debug + Sync {
    /// The results for arguments of the declared types: one, unless the function returns a set. Fails as it does. `types` is
    /// what `bind::call_types` gives.
    fn call(&self, function: Oid, types: &[Oid], args: &[Datum]) -> Result<Values>;

    /// The first `max` rows of a query in a function, at the snapshot of the calling one; `None`: it takes the session.
    fn read(
        &self,
        function: Oid,
        text: &Fragment,
        bound: &BoundSql,
        params: &[Datum],
        max: usize,
    ) -> Result<Option<Rows>>;

    fn cancel(&self) -> &CancelToken;
}

impl<'a> CallContext<'a> {
    pub fn new(session: &'a SessionInfo, catalog: &'a CatalogSnapshot) -> CallContext<'a> {
        CallContext { session, fmt: &session.format, catalog, users: None, around: None }
    }

    /// Runs `work` under the settings and the role that earlier calls of the statement have left.
    #[inline]
    pub fn with_current<T>(&self, work: impl FnOnce(&CallContext<'_>) -> T) -> T {
        match self.session.updated(self.catalog) {
            None => work(self),
            Some(session) => work(&CallContext { session: &session, fmt: &session.format, ..*self }),
        }
    }

    /// Lets the session call a user-defined function.
    pub fn results(&self, function: Oid, types: &[Oid], args: &[Datum]) -> Result<Values> {
        let users = self.users;
        let users =
            users.ok_or_else(|| SqlError::not_built("calling a user-defined function in this context"))?;
        users.call(function, types, args)
    }

    /// Reads and prints values under the call's settings and catalog.
    pub fn io(&self) -> Io<'_> {
        Io { fmt: self.fmt, lookup: self, now: Some(self.session.transaction_start) }
    }

    /// For a call with arguments and a result of these types.
    pub fn kernel<'c>(&'c self, args: &'c [Oid], result: Oid) -> KernelContext<'c> {
        KernelContext { caller: self, fmt: self.fmt, args, result, columns: &[], collation: None }
    }

    pub fn names(&self) -> Names<'a> {
        Names { catalog: self.catalog, session: self.session }
    }
}

impl TypeLookup for CallContext<'_> {
    fn enum_labels(&self, ty: Oid) -> Option<EnumLabels<'_>> {
        self.catalog.enum_labels(ty)
    }

    fn array_element(&self, ty: Oid) -> Option<Oid> {
        self.catalog.array_element(ty)
    }

    fn row_shape(&self, ty: Oid) -> Option<Arc<RowShape>> {
        self.catalog.row_shape(ty)
    }

    fn domain_base(&self, ty: Oid) -> Option<TypeRef> {
        self.catalog.domain_base(ty)
    }

    fn check_domain(&self, ty: Oid, value: &Datum) -> Result<()> {
        DomainRules::of(self.catalog, ty)?.check(&EvalContext { call: *self, params: &[] }, value)
    }

    fn type_name(&self, ty: Oid) -> Option<String> {
        self.names().type_name(ty)
    }

    fn reg_input(&self, ty: Oid, name: &str) -> Result<Option<Oid>> {
        self.names().reg_input(ty, name)
    }

    fn reg_output(&self, ty: Oid, value: Oid) -> Option<String> {
        self.names().reg_output(ty, value)
    }

    fn acl_item(&self, text: &str) -> Result<String> {
        self.names().acl_item(text)
    }
}

impl Caller for CallContext<'_> {
    fn transaction_start(&self) -> i64 {
        self.session.transaction_start
    }

    fn statement_start(&self) -> i64 {
        self.session.statement_start
    }

    fn setting(&self, name: &str) -> Option<&str> {
        self.session.settings.get(name).map(String::as_str)
    }

    fn notice(&self, message: String) {
        let error = SqlError::new(SqlState::SUCCESSFUL_COMPLETION, message);
        self.session.effects.add_notice_once(Notice { severity: "NOTICE", error });
    }

    fn set(&self, name: &str, value: String) {
        self.session.effects.request(Effect::Setting(SettingChange {
            name: name.to_owned(),
            value,
            local: false,
            resets: false,
        }));
    }

    fn random(&self) -> &Random {
        &self.session.random
    }

    fn collation(&self, collation: Oid) -> Option<Collation<'_>> {
        self.catalog.collation(collation)
    }

    fn ctype(&self) -> Ctype {
        self.catalog.locale().ctype()
    }

    fn stemmers(&self) -> PostgresVersion {
        self.catalog.stemmers().unwrap_or(self.fmt.postgres_version)
    }

    fn text_search_mappings(&self, configuration: Oid) -> Option<&[(i32, Vec<Oid>)]> {
        Some(&self.catalog.text_search_configuration(configuration)?.mappings)
    }

    fn text_search_dictionary(&self, dictionary: Oid) -> Option<(Oid, &[(String, String)])> {
        self.catalog.text_search_dictionary(dictionary).map(|it| (it.template, &it.options[..]))
    }

    fn query(&self, text: &str) -> Result<Vec<Datum>> {
        let users =
            self.users.ok_or_else(|| SqlError::not_built("a function that runs a query in this place"))?;
        users.call(Oid::RUN_QUERY, &[Oid::TEXT], &[Datum::text(text)])?.collect()
    }
}
