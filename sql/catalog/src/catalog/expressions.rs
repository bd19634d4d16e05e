//! Where descriptors have stored expressions and queries.

use sql_types::Oid;

use super::{Column, Descriptor, StoredQuery, TableDescriptor, TypeDefinition, TypeDescriptor};

/// The part of an object that an expression belongs to.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ExpressionOwner {
    /// The object itself: an index, a partition key, the default of a domain or of an argument.
    Object,
    Default(i16),
    Generated(i16),
    Check(Oid),
    Policy(Oid),
    Trigger(Oid),
    Statistics(Oid),
}

type Visit<'v> = &'v mut dyn FnMut(ExpressionOwner, &str);

impl Descriptor {
    /// The query of a view or a materialized view, and the statements of an unquoted function body or a rule.
    pub fn stored_queries(&self) -> &[StoredQuery] {
        match self {
            Descriptor::View(view) => std::slice::from_ref(&view.query),
            Descriptor::Table(TableDescriptor { materialized: Some(view), .. }) => {
                std::slice::from_ref(&view.query)
            }
            Descriptor::Function(function) => function.stored_queries(),
            Descriptor::Rule(rule) => &rule.queries,
            _ => &[],
        }
    }

    pub fn for_each_expression(&self, visit: Visit<'_>) {
        let own = |text: &String| visit(ExpressionOwner::Object, text);
        match self {
            Descriptor::Table(table) => of_table(table, visit),
            Descriptor::View(view) => of_columns(&view.columns, visit),
            Descriptor::Index(index) => {
                index.columns.iter().flat_map(|column| &column.expr).chain(&index.predicate).for_each(own);
            }
            Descriptor::Function(function) => function.args.iter().flat_map(|arg| &arg.default).for_each(own),
            Descriptor::Type(TypeDescriptor { definition: TypeDefinition::Domain(domain), .. }) => {
                domain.default.iter().for_each(own);
                domain.checks.iter().for_each(|check| visit(ExpressionOwner::Check(check.oid), &check.expr));
            }
            _ => {}
        }
        for trigger in self.triggers() {
            trigger.condition.iter().for_each(|text| visit(ExpressionOwner::Trigger(trigger.oid), text));
        }
    }

    pub fn any_expression(&self, test: impl Fn(&str) -> bool) -> bool {
        let mut found = false;
        self.for_each_expression(&mut |_, text| found = found || test(text));
        found
    }
}

fn of_columns(columns: &[Column], visit: Visit<'_>) {
    for column in columns {
        column.default.iter().for_each(|text| visit(ExpressionOwner::Default(column.number), text));
        column.generated.iter().for_each(|text| visit(ExpressionOwner::Generated(column.number), text));
    }
}

fn of_table(table: &TableDescriptor, visit: Visit<'_>) {
    of_columns(&table.columns, visit);
    let key = table.partitioned.iter().flat_map(|key| &key.columns).flat_map(|part| &part.expr);
    key.for_each(|text| visit(ExpressionOwner::Object, text));
    table.checks.iter().for_each(|check| visit(ExpressionOwner::Check(check.oid), &check.expr));
    for statistics in &table.statistics {
        statistics
            .expressions
            .iter()
            .for_each(|text| visit(ExpressionOwner::Statistics(statistics.oid), text));
    }
    for policy in &table.row_security.policies {
        policy
            .using
            .iter()
            .chain(&policy.check)
            .for_each(|text| visit(ExpressionOwner::Policy(policy.oid), text));
    }
}
