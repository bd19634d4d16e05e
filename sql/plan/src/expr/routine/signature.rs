//! A function's arguments and result, as variables of its body.

use super::Typed;
use sql_bind::bind::body::{gives, parameters};
use sql_bind::bind::{concrete_function, is_polymorphic};
use sql_catalog::catalog::{CatalogSnapshot, FunctionDescriptor, StoredQuery};
use sql_syntax::parse_function;
use sql_syntax::plpgsql::program::{Declared, Header, Program, Reading, ReturnKind, Slot};
use sql_syntax::words::FunctionLanguage;
use sql_types::types::TypeRef;
use sql_types::{Oid, Result};
use std::sync::Arc;

#[derive(Debug)]
pub struct Signature {
    /// `None`: a DO.
    pub function: Option<Oid>,
    pub(super) strict: bool,
    /// It is written in SQL, where the result of a void function is null.
    pub(super) is_sql: bool,
    /// Each of its statements has a snapshot of its own, and may change something.
    pub is_volatile: bool,
    /// It gives one value, and runs in its caller's view of the session.
    pub(super) may_run_in_place: bool,
    /// The types that the variables begin with.
    pub(super) variables: Vec<Typed>,
    /// Those that a call gives.
    pub(super) inputs: Vec<Slot>,
    pub result: ResultSpec,
    /// The linguistic collation of the call, which its collatable variables take.
    pub(super) collation: Option<Oid>,
    /// By fragment, for an unquoted body.
    pub(super) stored: Vec<Arc<StoredQuery>>,
}

#[derive(Debug)]
pub struct ResultSpec {
    pub(super) typed: Typed,
    /// The variables that make it: OUT arguments and the columns of TABLE.
    pub(super) variables: Vec<Slot>,
    pub gives: ReturnKind,
}

/// The variables of a program, as far as their declarations need no catalog.
fn undeclared(program: &Program) -> Vec<Typed> {
    let typed = |ty: &Declared| match ty {
        Declared::Builtin(oid) => Typed::plain(TypeRef::of(*oid)),
        _ => Typed::plain(TypeRef::of(Oid::TEXT)),
    };
    program.variables.iter().map(|variable| typed(&variable.ty)).collect()
}

impl Signature {
    /// That of a function which is called with values of these types, as `bind::call_types` lists them.
    pub(super) fn of(
        function: &FunctionDescriptor,
        types: &[Oid],
        program: &Program,
        catalog: &CatalogSnapshot,
    ) -> Result<Signature> {
        let concrete = concrete_function(catalog, function, types)?;
        let has_zero = is_polymorphic(function.returns.oid);
        let function = concrete.as_ref().unwrap_or(function);
        let (mut variables, mut inputs, mut outputs) = (undeclared(program), vec![], vec![]);
        for (slot, (mode, _, ty)) in parameters(function).into_iter().enumerate() {
            variables[slot] = Typed::of(catalog, ty);
            inputs.extend(matches!(mode, 'i' | 'b' | 'v').then_some(slot));
            outputs.extend(matches!(mode, 'o' | 'b' | 't').then_some(slot));
        }
        for (slot, given) in inputs.iter().zip(types) {
            if variables[*slot].is_record && catalog.is_row_type(*given) {
                variables[*slot] = Typed::of(catalog, TypeRef::of(*given));
            }
        }
        let mut typed = match &function.columns[..] {
            // It returns a row of one column, which is handed on as its value.
            [only] if function.is_procedure => Typed::of(catalog, only.ty),
            _ => Typed::of(catalog, function.returns),
        };
        if let Some(row) = function.row(|ty| catalog.base_type(ty)) {
            (typed.row, typed.is_record) = (Some(Arc::new(row)), false);
        }
        if has_zero {
            variables[program.numbered] = typed.clone();
        }
        Ok(Signature {
            function: Some(function.oid),
            strict: function.strict,
            is_sql: matches!(function.language, FunctionLanguage::Sql),
            is_volatile: function.volatility == 'v',
            may_run_in_place: !function.returns_set && !function.has_own_session(),
            variables,
            inputs,
            collation: types.get(function.args.len()).copied().filter(|_| function.unquoted.is_none()),
            stored: function.stored_queries().iter().cloned().map(Arc::new).collect(),
            result: ResultSpec { typed, variables: outputs, gives: gives(function) },
        })
    }

    /// The program of a DO, and its signature.
    pub(super) fn of_block(body: &str) -> Result<(Program, Signature)> {
        let header = Header {
            name: "inline_code_block",
            given: vec![],
            numbered: 0,
            gives: ReturnKind::Void,
            reading: Reading::ToCheck,
        };
        let program =
            sql_types::interrupt::abortable(|| parse_function(FunctionLanguage::PlPgSql, body, &header))?;
        let result = ResultSpec {
            typed: Typed::plain(TypeRef::of(Oid::VOID)),
            variables: vec![],
            gives: ReturnKind::Void,
        };
        let signature = Signature {
            function: None,
            strict: false,
            is_sql: false,
            is_volatile: true,
            may_run_in_place: false,
            variables: undeclared(&program),
            inputs: vec![],
            collation: None,
            stored: vec![],
            result,
        };
        Ok((program, signature))
    }
}
