//! Which statements compute for long though they touch few rows: those with calls whose time their arguments do not bound.

use sql_catalog::ir::{Bound, Expr, ExprKind};
use sql_types::registry::{Registry, extension};

/// `prosrc` of such functions, or how it begins: hashes of passwords, patterns, texts and arrays of any length,
/// numbers of any precision.
const LONG: [&str; 33] = [
    "bytealike",
    "byteanlike",
    "texticlike",
    "texticnlike",
    "textlike",
    "textnlike",
    "array_fill",
    "jsonb_path_",
    "jsonb_pretty",
    "lpad",
    "nameicregex",
    "nameregex",
    "numeric_exp",
    "numeric_fac",
    "numeric_gcd",
    "numeric_lcm",
    "numeric_ln",
    "numeric_log",
    "numeric_power",
    "password_",
    "path_inter",
    "poly_contain",
    "poly_overlap",
    "regexp_",
    "repeat",
    "rpad",
    "text_format",
    "texticregex",
    "textregex",
    "to_tsvector",
    "translate",
    "ts_headline",
    "ts_rank",
];

/// How long the expressions of a statement may take for one row.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum CostClass {
    #[default]
    Little,
    Any,
}

impl CostClass {
    pub(super) fn of(bound: &Bound) -> CostClass {
        if bound.any_expr(&is_long) { CostClass::Any } else { CostClass::Little }
    }
}

fn is_long(expr: &Expr) -> bool {
    let ExprKind::Call { function, .. } = &expr.kind else { return false };
    let source = Registry::get().proc(*function).map_or("", |row| row.src);
    // Extensions have ciphers and distances of texts. Comparisons of citext and isn stay cheap: they find rows by key.
    let is_brought =
        extension::bringing(*function).is_some_and(|known| !matches!(known.name, "citext" | "isn"));
    is_brought || function.runs_statements() || LONG.iter().any(|long| source.starts_with(long))
}
