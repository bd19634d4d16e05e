//! Definitions of constraints and indexes as SQL text, as PostgreSQL prints them.

use sql_bind::bind::Names;
use sql_catalog::catalog::{
    AccessMethod, CatalogSnapshot, CheckConstraint, Column, Descriptor, Domain, ForeignKey, IndexColumn,
    IndexDescriptor, ReferentialAction, TableDescriptor, TypeDefinition,
};
use sql_state::info::SessionInfo;
use sql_syntax::words::Deferral;
use sql_types::Oid;
use sql_types::quote::{quote_identifier, quote_standard};
use sql_types::registry::Registry;

use super::comment::PG_CONSTRAINT;
use super::expression::{self, StoredExprKind, Style};
use super::index::class_name;
use super::{class_of, parts};

/// A constraint of a table, found by OID.
pub enum Constraint<'a> {
    Check(&'a TableDescriptor, &'a CheckConstraint),
    ForeignKey(&'a TableDescriptor, &'a ForeignKey),
    /// What stands for a foreign key at a referenced partition.
    Derived(&'a TableDescriptor, ForeignKey),
    Index(&'a TableDescriptor, &'a IndexDescriptor),
    Domain(&'a Domain, &'a CheckConstraint),
    Trigger(Deferral),
    NotNull(&'a Column),
    DomainNotNull,
}

pub fn find<'a>(names: &Names<'a>, oid: Oid) -> Option<Constraint<'a>> {
    let catalog = names.catalog;
    match parts::holder(catalog, PG_CONSTRAINT, oid)? {
        Descriptor::Table(t) => {
            let check = t.checks.iter().find(|c| c.oid == oid).map(|c| Constraint::Check(t, c));
            let key = || t.foreign_keys.iter().find(|k| k.oid == oid).map(|k| Constraint::ForeignKey(t, k));
            let mut triggers = t.triggers.iter().filter_map(|trigger| trigger.constraint.as_ref());
            let trigger = || triggers.find(|it| it.oid == oid).map(|it| Constraint::Trigger(it.deferral));
            let not_null = || {
                t.live_columns()
                    .find(|it| {
                        it.rejects_nulls() && sql_types::oid::derived::not_null(t.oid, it.number) == oid
                    })
                    .map(Constraint::NotNull)
            };
            let is_derived = sql_types::oid::derived::is_member(oid);
            check.or_else(key).or_else(trigger).or_else(|| is_derived.then(not_null).flatten()).or_else(
                || {
                    let derived = catalog.derived_keys(t);
                    derived.iter().find(|k| k.oid == oid).map(|k| Constraint::Derived(t, k.clone()))
                },
            )
        }
        Descriptor::Type(ty) => match &ty.definition {
            TypeDefinition::Domain(domain)
                if domain.not_null && sql_types::oid::derived::not_null(ty.oid, 1) == oid =>
            {
                Some(Constraint::DomainNotNull)
            }
            TypeDefinition::Domain(domain) => {
                domain.checks.iter().find(|c| c.oid == oid).map(|c| Constraint::Domain(domain, c))
            }
            _ => None,
        },
        Descriptor::Index(i) if i.constraint == oid => {
            catalog.table(i.table).map(|t| Constraint::Index(t, i))
        }
        _ => None,
    }
}

/// Column names in parentheses.
fn columns(table: &TableDescriptor, numbers: impl IntoIterator<Item = i16>) -> String {
    let name = |number| table.column(number).map_or_else(String::new, |c| quote_identifier(&c.name));
    let names: Vec<_> = numbers.into_iter().map(name).collect();
    format!("({})", names.join(", "))
}

/// `pg_get_constraintdef`.
pub fn constraint(names: &Names<'_>, found: &Constraint<'_>, style: Style) -> String {
    match found {
        Constraint::Check(table, check) => {
            checked(expression::shown(names, table, StoredExprKind::Predicate, &check.expr, style), check)
        }
        Constraint::Domain(domain, check) => {
            checked(expression::domain_check(names, domain, &check.expr, style), check)
        }
        Constraint::Index(table, index) if !index.exclusion.is_empty() && !index.without_overlaps => {
            excluded(names, table, index, style) + deferral(index.deferral)
        }
        Constraint::Index(table, index) => {
            let word = match (index.primary, index.nulls_not_distinct) {
                (true, _) => "PRIMARY KEY",
                (false, false) => "UNIQUE",
                (false, true) => "UNIQUE NULLS NOT DISTINCT",
            };
            let mut keys = columns(table, index.columns.iter().map(|c| c.column));
            if index.without_overlaps {
                keys.insert_str(keys.len() - 1, " WITHOUT OVERLAPS");
            }
            let include = match &index.include[..] {
                [] => String::new(),
                include => format!(" INCLUDE {}", columns(table, include.iter().copied())),
            };
            format!("{word} {keys}{include}{}", deferral(index.deferral))
        }
        Constraint::NotNull(column) => {
            let no_inherit = if column.not_null_options.no_inherit { " NO INHERIT" } else { "" };
            format!(
                "NOT NULL {}{no_inherit}{}",
                quote_identifier(&column.name),
                validity(false, !column.not_null)
            )
        }
        Constraint::DomainNotNull => "NOT NULL".to_owned(),
        Constraint::Trigger(when) => format!("TRIGGER{}", deferral(*when)),
        Constraint::ForeignKey(table, key) => foreign_key(names, table, key),
        Constraint::Derived(table, key) => foreign_key(names, table, key),
    }
}

pub(super) fn checked(condition: String, check: &CheckConstraint) -> String {
    let no_inherit = if check.no_inherit { " NO INHERIT" } else { "" };
    format!("CHECK ({condition}){no_inherit}{}", validity(check.not_enforced, check.not_valid))
}

fn validity(not_enforced: bool, not_valid: bool) -> &'static str {
    match (not_enforced, not_valid) {
        (true, _) => " NOT ENFORCED",
        (false, true) => " NOT VALID",
        (false, false) => "",
    }
}

/// The columns of one side of a foreign key.
fn key_columns(table: &TableDescriptor, numbers: &[i16], key: &ForeignKey) -> String {
    let mut text = columns(table, numbers.iter().copied());
    if let Some(period) = numbers.last().and_then(|last| table.column(*last)).filter(|_| key.has_period) {
        text.insert_str(text.len() - 1 - quote_identifier(&period.name).len(), "PERIOD ");
    }
    text
}

fn foreign_key(names: &Names<'_>, table: &TableDescriptor, key: &ForeignKey) -> String {
    let own = key_columns(table, &key.columns, key);
    let parent = names.relation_shown(key.referenced_table).unwrap_or_default();
    let referenced = names
        .catalog
        .table(key.referenced_table)
        .map_or_else(String::new, |t| key_columns(t, &key.referenced_columns, key));
    let mut text = format!("FOREIGN KEY {own} REFERENCES {parent}{referenced}");
    if key.match_full {
        text += " MATCH FULL";
    }
    for (word, action) in [("UPDATE", key.on_update), ("DELETE", key.on_delete)] {
        if let Some(name) = action_words(action) {
            text += &format!(" ON {word} {name}");
        }
    }
    if !key.set_columns.is_empty() {
        text += &format!(" {}", columns(table, key.set_columns.iter().copied()));
    }
    text += deferral(key.deferral());
    text + validity(key.not_enforced, key.not_valid)
}

fn deferral(deferral: Deferral) -> &'static str {
    match deferral {
        Deferral::Never => "",
        Deferral::OnRequest => " DEFERRABLE",
        Deferral::Initially => " DEFERRABLE INITIALLY DEFERRED",
    }
}

/// `EXCLUDE USING gist (room WITH =, during WITH &&) WHERE ((room > 0))`.
fn excluded(names: &Names<'_>, table: &TableDescriptor, index: &IndexDescriptor, style: Style) -> String {
    let element = |(column, operator): (&IndexColumn, &Oid)| {
        let operator = Registry::get().operator(*operator);
        let operator = operator.map_or_else(String::new, |row| names.operator_shown(row));
        format!("{} WITH {operator}", index_column(names, table, index.method, column, style))
    };
    let elements: Vec<String> = index.columns.iter().zip(&index.exclusion).map(element).collect();
    let mut text = format!("EXCLUDE USING {} ({})", index.method.name(), elements.join(", "));
    if !index.include.is_empty() {
        text += &format!(" INCLUDE {}", columns(table, index.include.iter().copied()));
    }
    text += &options(index);
    if let Some(predicate) = &index.predicate {
        text += &format!(
            " WHERE ({})",
            expression::shown(names, table, StoredExprKind::Predicate, predicate, style)
        );
    }
    text
}

/// The columns of an index as error messages list them.
pub fn index_columns(catalog: &CatalogSnapshot, session: &SessionInfo, index: Oid) -> String {
    let (names, index) = (Names { catalog, session }, catalog.index(index));
    let Some((table, index)) = index.and_then(|index| Some((catalog.table(index.table)?, index))) else {
        return String::new();
    };
    let columns = index.columns.iter().map(|c| index_key(&names, table, c, Style::Pretty));
    columns.collect::<Vec<_>>().join(", ")
}

/// The words of an action; `None` for the one that is not written.
fn action_words(action: ReferentialAction) -> Option<&'static str> {
    match action {
        ReferentialAction::NoAction => None,
        ReferentialAction::Restrict => Some("RESTRICT"),
        ReferentialAction::Cascade => Some("CASCADE"),
        ReferentialAction::SetNull => Some("SET NULL"),
        ReferentialAction::SetDefault => Some("SET DEFAULT"),
    }
}

/// `pg_get_indexdef(index)`: the plain style qualifies the table's name always, the pretty one only
/// where the search path does not find it.
pub fn index(names: &Names<'_>, index: &IndexDescriptor, table: &TableDescriptor, style: Style) -> String {
    let on = match style {
        Style::Plain => names.relation_qualified(table.oid),
        Style::Pretty => names.relation_shown(table.oid),
    };
    let keys: Vec<_> =
        index.columns.iter().map(|c| index_column(names, table, index.method, c, style)).collect();
    let mut text = format!(
        "CREATE {}INDEX {} ON {}{} USING {} ({})",
        if index.unique || index.without_overlaps { "UNIQUE " } else { "" },
        quote_identifier(&index.name),
        if table.partitioned.is_some() { "ONLY " } else { "" },
        on.unwrap_or_default(),
        index.method.name(),
        keys.join(", ")
    );
    if !index.include.is_empty() {
        text += &format!(" INCLUDE {}", columns(table, index.include.iter().copied()));
    }
    if index.nulls_not_distinct {
        text += " NULLS NOT DISTINCT";
    }
    text += &options(index);
    if let Some(predicate) = &index.predicate {
        text += &format!(
            " WHERE {}",
            expression::shown(names, table, StoredExprKind::Predicate, predicate, style)
        );
    }
    text
}

fn options(index: &IndexDescriptor) -> String {
    let option = |(name, value): &(String, String)| match quote_identifier(value) == *value {
        true => format!("{name}={value}"),
        false => format!("{name}={}", quote_standard(value)),
    };
    match &index.options[..] {
        [] => String::new(),
        options => format!(" WITH ({})", options.iter().map(option).collect::<Vec<_>>().join(", ")),
    }
}

fn index_column(
    names: &Names<'_>,
    table: &TableDescriptor,
    method: AccessMethod,
    column: &IndexColumn,
    style: Style,
) -> String {
    let order = match (column.descending, column.nulls_first) {
        (false, false) => "",
        (false, true) => " NULLS FIRST",
        (true, true) => " DESC",
        (true, false) => " DESC NULLS LAST",
    };
    let options: Vec<String> =
        column.class_options.iter().map(|option| option.replacen('=', "='", 1) + "'").collect();
    let (class, options) = match &options[..] {
        [] => (column.class, String::new()),
        given => (
            class_of(names.catalog, method, column, table).unwrap_or_default(),
            format!(" ({})", given.join(", ")),
        ),
    };
    let class =
        class_name(class).map_or_else(String::new, |name| format!(" {}{options}", names.shown(class, &name)));
    index_key(names, table, column, style) + &collate(names, table, column) + &class + order
}

/// The collation of an index's column, where it is not that of the table's.
fn collate(names: &Names<'_>, table: &TableDescriptor, column: &IndexColumn) -> String {
    let own = column.type_in(table);
    let other = names
        .collation_shown(column.collation)
        .filter(|_| Some(column.collation) != own.map(|ty| ty.collation));
    other.map_or_else(String::new, |name| format!(" COLLATE {name}"))
}

/// `pg_get_indexdef(index, column, …)`: the column or expression alone.
pub(crate) fn index_key(
    names: &Names<'_>,
    table: &TableDescriptor,
    column: &IndexColumn,
    style: Style,
) -> String {
    if let Some(found) = table.column(column.column) {
        return quote_identifier(&found.name);
    }
    let text = column.expr.as_deref().unwrap_or_default();
    match expression::bound(names, table, StoredExprKind::Expression, text) {
        Ok(expr) => {
            let shown = expression::print(names, table, &expr, style);
            if expression::is_call(&expr) { shown } else { format!("({shown})") }
        }
        Err(_) => format!("({text})"),
    }
}
