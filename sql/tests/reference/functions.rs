//! `docs/reference/sql-reference.md`: types, functions and operators, from the registry and the kernels.

use std::collections::{BTreeMap, BTreeSet, HashMap};
use std::fmt::Write;

use sql::expr;
use sql::functions::{aggregate, hypothetical};
use sql::registry::table::catalog;
use sql::registry::{OperatorKind, OperatorRow, ProcKind, ProcRow, Registry, TypeKind};
use sql::types::format::OutputFormat;
use sql::types::{Io, TypeRef, format_type};
use sql::{Oid, SqlState};

use super::{check, listed};

const HEAD: &str = "\
# Types, functions and operators

What is listed here is supported and behaves as in PostgreSQL 15 or, if it is newer, [18](../using/versions.md), whose manual describes it. So are statements and clauses, except
those in [limits.md](../limits.md). A test makes this page from the server's own tables (`sql/tests/reference/functions.rs`).
";

/// How PostgreSQL describes the functions that nobody calls by name: parts of operators, casts, indexes, aggregates.
const PARTS: [&str; 24] = [
    "implementation of",
    "I/O",
    "internal",
    "(internal)",
    "less-equal-greater",
    "hash",
    "aggregate ",
    "convert ",
    "SP-GiST",
    "GiST",
    "GIN",
    "BRIN",
    "restriction selectivity",
    "join selectivity",
    "planner support",
    "sort support",
    "for use by",
    "window RANGE",
    "statistics:",
    "referential integrity",
    "historical alias",
    "larger of",
    "smaller of",
    "equal image",
];

/// PostgreSQL's own OIDs end below.
const FIRST_OWN: Oid = Oid(15_000);

#[test]
fn the_reference_is_up_to_date() {
    check("sql-reference.md", &page());
}

fn page() -> String {
    let registry = Registry::get();
    let mut out = HEAD.to_owned();
    section(&mut out, "Types", &[listed(types(registry), "")]);
    let described = descriptions();
    let (built, missing): (Vec<&ProcRow>, Vec<&ProcRow>) =
        registry.procs().iter().filter(|row| described.contains_key(&row.oid)).partition(|row| is_built(row));
    let (own, built): (Vec<&ProcRow>, Vec<&ProcRow>) =
        built.into_iter().partition(|row| row.oid >= FIRST_OWN);
    for (title, kind) in [
        ("Functions", ProcKind::Function),
        ("Aggregates", ProcKind::Aggregate),
        ("Window functions", ProcKind::Window),
    ] {
        section(&mut out, title, &lines(built.iter().filter(|row| row.kind == kind), &described));
    }
    section(&mut out, "Functions that PostgreSQL does not have", &lines(own.iter(), &described));
    section(&mut out, "Operators", &operators(registry));
    let some_form: BTreeSet<&str> = built.iter().map(|row| row.name).collect();
    let missing: BTreeSet<&str> = missing.iter().map(|row| row.name).collect();
    let missing = missing.difference(&some_form).map(|name| format!("`{name}`"));
    section(&mut out, "Functions of PostgreSQL that fail with 0A000", &[listed(missing, "")]);
    out
}

fn section(out: &mut String, title: &str, lines: &[String]) {
    let _ = write!(out, "\n## {title}\n\n{}\n", lines.join("\n"));
}

fn types(registry: &Registry) -> Vec<String> {
    let shown = |kind| matches!(kind, TypeKind::Base | TypeKind::Range | TypeKind::Multirange);
    let format = OutputFormat::default();
    let is_built = |ty| match Io::new(&format).input(TypeRef::of(ty), "") {
        Ok(_) => true,
        Err(error) => error.code() != SqlState::FEATURE_NOT_SUPPORTED,
    };
    // An array type belongs to its element's.
    let rows = registry.types().iter().filter(|row| {
        row.namespace == Oid::PG_CATALOG && shown(row.kind) && row.array != Oid::NONE && is_built(row.oid)
    });
    rows.map(|row| format!("`{}`", format_type(row.oid, -1))).collect::<BTreeSet<_>>().into_iter().collect()
}

fn is_built(row: &ProcRow) -> bool {
    /// `lo_import` and `lo_export` would read and write files of the server.
    const OF_FILES: [Oid; 3] = [Oid(764), Oid(765), Oid(767)];
    match row.kind {
        _ if row.oid >= FIRST_OWN => true,
        ProcKind::Aggregate => aggregate(row.oid).is_some() || hypothetical(row.oid).is_some(),
        ProcKind::Window => true,
        ProcKind::Function | ProcKind::Procedure => {
            let by_executor = row.oid.runs_statements() && !OF_FILES.contains(&row.oid);
            expr::is_built(row.oid) || by_executor
        }
    }
}

/// What PostgreSQL says of the functions that people call.
fn descriptions() -> HashMap<Oid, String> {
    const PG_PROC: &str = "1255";
    let table = catalog("pg_description").expect("the registry holds it");
    let rows = table.versioned_rows().filter_map(|(_, row)| {
        let [object, class, _, text] = [row.get(0)?, row.get(1)?, row.get(2)?, row.get(3)?];
        let is_part = PARTS.iter().any(|part| text.starts_with(part));
        (class == PG_PROC && !is_part).then_some((Oid(object.parse().ok()?), text.into_owned()))
    });
    rows.collect()
}

/// One line per name: all its signatures, then its description.
fn lines<'r>(rows: impl Iterator<Item = &'r &'r ProcRow>, described: &HashMap<Oid, String>) -> Vec<String> {
    let mut by_name: BTreeMap<&str, (Vec<String>, &str)> = BTreeMap::new();
    for row in rows {
        let entry = by_name.entry(row.name).or_insert_with(|| (Vec::new(), &described[&row.oid]));
        entry.0.push(signature(row));
    }
    by_name.into_values().map(|(forms, what)| format!("- {}: {what}", listed(forms, "  "))).collect()
}

fn signature(row: &ProcRow) -> String {
    let args: Vec<String> = row.args.iter().map(|ty| format_type(*ty, -1)).collect();
    let set = if row.returns_set { "setof " } else { "" };
    format!("`{}({}) → {set}{}`", row.name, args.join(", "), format_type(row.ret, -1))
}

fn operators(registry: &Registry) -> Vec<String> {
    let mut by_name: BTreeMap<&str, Vec<String>> = BTreeMap::new();
    for row in registry.operators().iter().filter(|row| is_builtin(row) && expr::is_built(row.function)) {
        by_name.entry(row.name).or_default().push(usage(row));
    }
    by_name.into_values().map(|forms| format!("- {}", listed(forms, "  "))).collect()
}

/// Those of extensions have the schema of their extension.
fn is_builtin(row: &OperatorRow) -> bool {
    row.namespace != Oid::NONE
}

fn usage(row: &OperatorRow) -> String {
    let (right, result) = (format_type(row.right, -1), format_type(row.result, -1));
    match row.kind {
        OperatorKind::Prefix => format!("`{} {right} → {result}`", row.name),
        OperatorKind::Infix => format!("`{} {} {right} → {result}`", format_type(row.left, -1), row.name),
    }
}
