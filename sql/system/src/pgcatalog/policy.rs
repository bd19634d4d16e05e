//! `pg_policy`, `pg_policies`, `pg_statistic_ext`.

use sql_bind::bind::{Names, bind_policy_shown};
use sql_catalog::catalog::builtin::Row;
use sql_catalog::catalog::builtin::value::{flag, int2vector, letter, name, named, oid, oids, optional};
use sql_catalog::catalog::{ExtendedStatistics, Policy, PolicyPredicate, TableDescriptor, VirtualTable};
use sql_types::quote::quote_identifier;
use sql_types::types::Datum;
use sql_types::{Oid, Result};

use super::CatalogCx;
use super::constraint::tables;
use super::expression::{self, StoredExprKind, Style};

fn predicate(names: &Names<'_>, table: &TableDescriptor, policy: Option<PolicyPredicate<'_>>) -> Datum {
    let shown = policy.map(|policy| match bind_policy_shown(names.catalog, names.session, table, policy) {
        Ok(expr) => expression::print_policy(names, table, &expr, policy.relations),
        Err(_) => policy.text.to_owned(),
    });
    optional(shown)
}

fn policies<'a>(cx: &CatalogCx<'a>) -> impl Iterator<Item = (&'a TableDescriptor, &'a Policy)> {
    tables(cx).into_iter().flat_map(|table| table.row_security.policies.iter().map(move |p| (table, p)))
}

pub(super) fn rows(view: &VirtualTable, cx: &CatalogCx<'_>) -> Result<Vec<Row>> {
    let names = cx.names();
    let row = |(table, policy): (&TableDescriptor, &Policy)| {
        let known = [
            ("oid", oid(policy.oid)),
            ("polname", name(&policy.name)),
            ("polrelid", oid(table.oid)),
            ("polcmd", letter(policy.command.word_and_letter().1)),
            ("polpermissive", flag(policy.permissive)),
            ("polroles", oids(policy.roles.iter().copied())),
            ("polqual", predicate(&names, table, policy.using())),
            ("polwithcheck", predicate(&names, table, policy.check())),
        ];
        named(view, &known)
    };
    Ok(policies(cx).map(row).collect())
}

/// `pg_policies`.
pub(super) fn shown(view: &VirtualTable, cx: &CatalogCx<'_>) -> Result<Vec<Row>> {
    let names = cx.names();
    let row = |(table, policy): (&TableDescriptor, &Policy)| {
        let role = |role: &Oid| if *role == Oid::NONE { Some("public") } else { names.role(*role) };
        let roles = policy.roles.iter().filter_map(role).map(Datum::text).collect();
        let known = [
            ("schemaname", optional(names.schema(table.schema))),
            ("tablename", name(&table.name)),
            ("policyname", name(&policy.name)),
            ("permissive", name(if policy.permissive { "PERMISSIVE" } else { "RESTRICTIVE" })),
            ("roles", Datum::array(Oid::NAME, roles)),
            ("cmd", name(policy.command.word_and_letter().0)),
            ("qual", predicate(&names, table, policy.using())),
            ("with_check", predicate(&names, table, policy.check())),
        ];
        named(view, &known)
    };
    Ok(policies(cx).map(row).collect())
}

/// `pg_statistic_ext`.
pub(super) fn statistics(view: &VirtualTable, cx: &CatalogCx<'_>) -> Result<Vec<Row>> {
    let names = cx.names();
    let mut rows = vec![];
    for table in tables(cx) {
        for s in &table.statistics {
            let own_kind = (!s.expressions.is_empty()).then_some('e');
            let kinds = s.kinds.iter().copied().chain(own_kind).map(letter).collect();
            let expressions = expressions(&names, table, s, Style::Plain).join(", ");
            let known = [
                ("oid", oid(s.oid)),
                ("stxrelid", oid(table.oid)),
                ("stxname", name(&s.name)),
                ("stxnamespace", oid(s.schema)),
                ("stxowner", oid(s.owner)),
                ("stxstattarget", Datum::Int4(-1)),
                ("stxkeys", int2vector(s.columns.iter().copied())),
                ("stxkind", Datum::array(Oid::CHAR, kinds)),
                ("stxexprs", optional(Some(expressions).filter(|text| !text.is_empty()))),
            ];
            rows.push(named(view, &known));
        }
    }
    Ok(rows)
}

pub(super) fn expressions(
    names: &Names<'_>,
    table: &TableDescriptor,
    s: &ExtendedStatistics,
    style: Style,
) -> Vec<String> {
    let shown = |text: &String| {
        let bound = expression::bound(names, table, StoredExprKind::Expression, text);
        let is_call = bound.as_ref().is_ok_and(expression::is_call);
        let shown = expression::shown(names, table, StoredExprKind::Expression, text, style);
        if is_call || shown.starts_with('(') { shown } else { format!("({shown})") }
    };
    s.expressions.iter().map(shown).collect()
}

/// The statistics object of that OID, with its table.
fn find<'a>(names: &Names<'a>, wanted: Oid) -> Option<(&'a TableDescriptor, &'a ExtendedStatistics)> {
    names.catalog.objects().find_map(|d| match &**d {
        sql_catalog::catalog::Descriptor::Table(table) => {
            Some((table, table.statistics.iter().find(|s| s.oid == wanted)?))
        }
        _ => None,
    })
}

/// `a, b, (a + b)`.
pub(crate) fn statistics_columns(names: &Names<'_>, wanted: Oid) -> Option<String> {
    let (table, s) = find(names, wanted)?;
    let columns =
        s.columns.iter().filter_map(|number| table.column(*number)).map(|c| quote_identifier(&c.name));
    Some(columns.chain(expressions(names, table, s, Style::Plain)).collect::<Vec<_>>().join(", "))
}

/// `pg_get_statisticsobjdef`.
pub(crate) fn statistics_definition(names: &Names<'_>, wanted: Oid) -> Option<String> {
    let (table, s) = find(names, wanted)?;
    let words = [('d', "ndistinct"), ('f', "dependencies"), ('m', "mcv")];
    let kinds: Vec<&str> = words.iter().filter(|(l, _)| s.kinds.contains(l)).map(|(_, word)| *word).collect();
    let kinds = if matches!(kinds.len(), 0 | 3) { String::new() } else { format!(" ({})", kinds.join(", ")) };
    let schema = names.schema(s.schema).map(quote_identifier).unwrap_or_default();
    let on = names.relation_shown(table.oid).unwrap_or_default();
    let columns = statistics_columns(names, wanted)?;
    Some(format!("CREATE STATISTICS {schema}.{}{kinds} ON {columns} FROM {on}", quote_identifier(&s.name)))
}

/// Whether the search path finds it by its name.
pub(crate) fn statistics_visible(names: &Names<'_>, wanted: Oid) -> Option<bool> {
    find(names, wanted).map(|(_, s)| names.path().contains(&s.schema))
}
