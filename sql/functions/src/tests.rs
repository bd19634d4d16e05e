//! Calls functions without a session and compares the results with `cases.txt`.

use super::lookup::{BY_OID, SET_FUNCTION_GROUPS, is_kernel, lines};
use super::random::Random;
use super::{Caller, KernelContext, scalar};
use sql_types::registry::Registry;
use sql_types::types::format::OutputFormat;
use sql_types::types::locale::{Collation, Ctype};
use sql_types::types::{Datum, TypeLookup, TypeRef};
use sql_types::{Oid, Result};
use std::sync::LazyLock;

/// A caller without settings and without a catalog.
#[derive(Default)]
struct NoSession {
    format: OutputFormat,
    random: Random,
}

impl TypeLookup for NoSession {}

impl Caller for NoSession {
    fn transaction_start(&self) -> i64 {
        0
    }

    fn statement_start(&self) -> i64 {
        0
    }

    fn setting(&self, _: &str) -> Option<&str> {
        None
    }

    fn set(&self, name: &str, _: String) {
        panic!("setting {name} needs a session: test it in a suite")
    }

    fn random(&self) -> &Random {
        &self.random
    }

    fn collation(&self, collation: Oid) -> Option<Collation<'_>> {
        sql_types::registry::Registry::get().collation(collation).map(|row| row.collation)
    }

    fn ctype(&self) -> Ctype {
        Ctype::Ascii
    }

    fn query(&self, text: &str) -> Result<Vec<Datum>> {
        panic!("{text} needs a session: test it in a suite")
    }
}

pub(crate) fn context(args: &[Oid], result: Oid) -> KernelContext<'_> {
    static NOBODY: LazyLock<NoSession> = LazyLock::new(NoSession::default);
    KernelContext { caller: &*NOBODY, fmt: &NOBODY.format, args, result, columns: &[], collation: None }
}

/// Calls a function by signature with arguments in text format; the result in text format, or the error's code and message.
fn call(signature: &str, args: &[&str]) -> String {
    let registry = Registry::get();
    let (name, types) = signature.trim_end_matches(')').split_once('(').unwrap();
    let types: Vec<Oid> = types
        .split(',')
        .filter(|ty| !ty.is_empty())
        .map(|ty| sql_types::types::builtin_type_named(ty).unwrap_or_else(|| panic!("type {ty}")))
        .collect();
    let matches = |p: &&&sql_types::registry::ProcRow| {
        p.args.len() == types.len()
            && p.args.iter().zip(&types).all(|(a, b)| a == b || registry.binary_coercible(*b, *a))
    };
    let exact = registry.procs_named(name).iter().find(|p| *p.args == types[..]);
    let row = exact.or_else(|| registry.procs_named(name).iter().find(matches));
    let variadic = || registry.procs_named(name).iter().find(|p| p.variadic != Oid::NONE);
    let row = row.or_else(variadic).unwrap_or_else(|| panic!("no {signature}"));
    let kernel = scalar(row.oid).unwrap_or_else(|| panic!("{signature} has no kernel"));
    let cx = context(&types, row.ret);
    let io = cx.io();
    let read = |(ty, text): (&Oid, &&str)| match *text {
        "NULL" => Datum::Null,
        text => io.input(TypeRef::of(*ty), text).unwrap(),
    };
    let values: Vec<_> = types.iter().zip(args).map(read).collect();
    match kernel(&cx, &values) {
        Ok(value) => {
            let ret = match row.ret {
                Oid::ANYELEMENT | Oid::ANYARRAY | Oid::ANYCOMPATIBLEARRAY => types[0],
                ret => ret,
            };
            io.to_text(ret, &value).unwrap_or_else(|| "NULL".to_owned())
        }
        Err(error) => format!("!{} {}", error.code().code(), error.message()),
    }
}

#[test]
fn every_table_line_names_a_function() {
    let registry = Registry::get();
    let sources: std::collections::HashSet<_> =
        registry.procs().iter().filter(|row| is_kernel(row)).map(|row| row.src).collect();
    let mut seen = std::collections::HashSet::new();
    for (name, _) in lines() {
        assert!(sources.contains(name), "{name} is no internal function of PostgreSQL 15");
        assert!(seen.insert(name), "{name} is in two tables");
    }
    for (name, _) in SET_FUNCTION_GROUPS.iter().copied().flatten() {
        assert!(sources.contains(name), "{name} is no internal function of PostgreSQL 15");
    }
    for (oid, _) in BY_OID {
        assert!(registry.proc(Oid(*oid)).is_some(), "{oid}");
    }
}

/// Each line of `cases.txt`: a call, `=>`, and PostgreSQL 15's result.
#[test]
fn results_match_postgres() {
    let mut wrong = Vec::new();
    for line in include_str!("cases.txt").lines().filter(|line| !line.is_empty()) {
        let (call_text, expected) = line.split_once(" => ").unwrap();
        let mut parts = call_text.split(" | ");
        let signature = parts.next().unwrap();
        let args: Vec<_> = parts.collect();
        let ours = call(signature, &args);
        if ours != expected {
            wrong.push(format!("{line}, not {ours}"));
        }
    }
    assert!(wrong.is_empty(), "{}", wrong.join("\n"));
}
