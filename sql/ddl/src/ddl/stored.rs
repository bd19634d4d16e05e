//! Expressions that descriptors keep as SQL text: defaults, checks, generated columns, index columns, policies,
//! conditions of triggers. Their column names follow a renaming, and their other names have bindings (`catalog::bindings`).

use super::binding::{ExprSite, bind_default, check_place, with_binder};
use super::respell::with_fixed_meaning;
use super::{change, index};
use sql_bind::bind::{
    Names, TextKind, bind_expr_text, bind_stored_expr, functions_called, mentions, new_mentions,
    stored_mentions,
};
use sql_catalog::catalog::stored_text::{nextval_text, stored_functions};
use sql_catalog::catalog::{
    Bindings, CatalogSnapshot, Descriptor, FunctionDescriptor, NEXTVAL, StoredQuery, StoredRelation,
    TableDescriptor, TypeDefinition, TypeDescriptor, domain_row, function_oid_name,
};
use sql_catalog::ir::{Expr, ExprKind};
use sql_catalog::privilege;
use sql_plan::expr::{EvalContext, compile};
use sql_runtime::access::ExecContext;
use sql_syntax::words::Privileges;
use sql_system::pgcatalog::expression::{StoredExprKind, Style, shown};
use sql_types::quote::quote_identifier;
use sql_types::types::{Datum, TypeRef};
use sql_types::{Oid, Result, SqlError, SqlState};
use std::collections::{BTreeMap, BTreeSet};
use std::ops::Deref;

/// The text of a stored expression.
pub(super) struct StoredText {
    text: String,
    over: Over,
}

/// The rows whose columns an expression names.
enum Over {
    Row,
    /// `old` and `new` of a trigger.
    Change,
    /// The row of a policy, whose subqueries read these relations.
    Policy(Vec<StoredRelation>),
}

impl Deref for StoredText {
    type Target = str;

    fn deref(&self) -> &str {
        &self.text
    }
}

impl StoredText {
    pub(super) fn new(text: &str) -> StoredText {
        StoredText { text: text.to_owned(), over: Over::Row }
    }

    /// The WHEN of a trigger.
    pub(super) fn of_trigger(text: &str) -> StoredText {
        StoredText { text: text.to_owned(), over: Over::Change }
    }

    pub(super) fn of_policy(text: &str, relations: &[StoredRelation]) -> StoredText {
        StoredText { text: text.to_owned(), over: Over::Policy(relations.to_vec()) }
    }

    /// The next value of a sequence.
    pub(super) fn nextval(sequence: Oid) -> StoredText {
        StoredText { text: nextval_text(sequence), over: Over::Row }
    }

    /// Byte offsets of a column's name in the text, each with whether it is in a subquery; nothing when it does not bind.
    fn places(
        &self,
        catalog: &CatalogSnapshot,
        table: &TableDescriptor,
        column: i16,
    ) -> BTreeMap<usize, bool> {
        let kind = match &self.over {
            Over::Row => TextKind::Value(Some(table), None),
            Over::Change => TextKind::Trigger(table),
            Over::Policy(relations) => TextKind::Policy(table, relations),
        };
        let all = stored_mentions(catalog, &self.text, kind).columns.into_iter();
        let own = all.filter(|used| used.is_outermost && used.column == column);
        own.filter_map(|used| Some((used.at?, used.in_subquery))).collect()
    }

    /// Whether the expression reads a column of its table.
    pub(super) fn reads(&self, catalog: &CatalogSnapshot, table: &TableDescriptor, column: i16) -> bool {
        !self.places(catalog, table, column).is_empty()
    }

    /// The text with another name for a column; `table` still has the old one.
    pub(super) fn renamed(
        &self,
        catalog: &CatalogSnapshot,
        table: &TableDescriptor,
        column: i16,
        new: &str,
    ) -> String {
        let mut text = self.text.clone();
        let alias = Bindings::of(&text).table.unwrap_or_else(|| table.name.clone());
        for (place, in_subquery) in self.places(catalog, table, column).into_iter().rev() {
            let (mut start, mut end) = (place, identifier_end(&text, place));
            while text[end..].starts_with('.') {
                // A qualified column begins with its table's name.
                start = end + 1;
                end = identifier_end(&text, start);
            }
            text.replace_range(start..end, &quote_identifier(new));
            if in_subquery && start == place {
                // A table of the subquery may have a column of the new name.
                text.insert_str(place, &format!("{}.", quote_identifier(&alias)));
            }
        }
        text
    }

    /// The text without the table's name before its columns: so it means the same in the tables below, and after a
    /// renaming.
    pub(super) fn unqualified(&self, catalog: &CatalogSnapshot, table: &TableDescriptor) -> String {
        let mut text = self.text.clone();
        if !text.contains('.') {
            return text;
        }
        let mut places = BTreeSet::new();
        if let Ok(expr) = bind_stored_expr(catalog, &text, Some(table), None) {
            expr.walk(&mut |e| match &e.kind {
                ExprKind::Column(c) if c.column != 0 => places.extend(e.at),
                _ => {}
            });
        }
        for place in places.into_iter().rev() {
            loop {
                let end = identifier_end(&text, place);
                if !text[end..].starts_with('.') || text[end..].starts_with(".*") {
                    break;
                }
                text.replace_range(place..=end, "");
            }
        }
        text
    }
}

/// Visits the stored expressions of an object, to change them. They are bound to its table as `catalog` has it.
pub(super) fn for_each_text(
    object: &mut Descriptor,
    catalog: &CatalogSnapshot,
    visit: &mut dyn FnMut(&mut String, TextKind<'_>),
) {
    match object {
        Descriptor::Table(table) => {
            let Some(old) = catalog.table(table.oid) else { return };
            for column in &mut table.columns {
                let texts = column.default.iter_mut().chain(&mut column.generated);
                texts.for_each(|text| visit(text, TextKind::Value(Some(old), Some(column.ty))));
            }
            let checks = table.checks.iter_mut().map(|check| &mut check.expr);
            let counted = table.statistics.iter_mut().flat_map(|statistics| &mut statistics.expressions);
            let key =
                table.partitioned.iter_mut().flat_map(|key| &mut key.columns).flat_map(|it| &mut it.expr);
            checks.chain(counted).chain(key).for_each(|text| visit(text, TextKind::Value(Some(old), None)));
            for it in &mut table.row_security.policies {
                it.using.iter_mut().for_each(|text| visit(text, TextKind::Policy(old, &it.using_relations)));
                it.check.iter_mut().for_each(|text| visit(text, TextKind::Policy(old, &it.check_relations)));
            }
            let conditions = table.triggers.iter_mut().flat_map(|trigger| &mut trigger.condition);
            conditions.for_each(|text| visit(text, TextKind::Trigger(old)));
        }
        Descriptor::View(view) => {
            let as_table = view.as_table();
            let conditions = view.triggers.iter_mut().flat_map(|trigger| &mut trigger.condition);
            conditions.for_each(|text| visit(text, TextKind::Trigger(&as_table)));
            for it in &mut view.columns {
                it.default.iter_mut().for_each(|text| visit(text, TextKind::Value(None, Some(it.ty))));
            }
        }
        Descriptor::Index(index) => {
            let kind = TextKind::Value(catalog.table(index.table), None);
            let keys = index.columns.iter_mut().flat_map(|column| &mut column.expr);
            keys.chain(&mut index.predicate).for_each(|text| visit(text, kind));
        }
        Descriptor::Type(TypeDescriptor { definition: TypeDefinition::Domain(domain), .. }) => {
            domain.default.iter_mut().for_each(|text| visit(text, TextKind::Value(None, Some(domain.base))));
            let row = domain_row(domain.base);
            domain.checks.iter_mut().for_each(|it| visit(&mut it.expr, TextKind::Value(Some(&row), None)));
        }
        Descriptor::Function(function) => {
            for it in &mut function.args {
                it.default.iter_mut().for_each(|text| visit(text, TextKind::Value(None, Some(it.ty))));
            }
        }
        _ => {}
    }
}

/// Returns the `stored_queries` of an object, to change them.
pub(super) fn queries_of(object: &mut Descriptor) -> &mut [StoredQuery] {
    match object {
        Descriptor::View(view) => std::slice::from_mut(&mut view.query),
        Descriptor::Table(TableDescriptor { materialized: Some(view), .. }) => {
            std::slice::from_mut(&mut view.query)
        }
        Descriptor::Function(FunctionDescriptor { unquoted: Some(body), .. }) => &mut body.queries,
        Descriptor::Rule(rule) => &mut rule.queries,
        _ => &mut [],
    }
}

/// An expression over a table as the tables below it keep it: 0A000 if it reads the whole row, whose type is another there.
pub(super) fn for_children(cx: &ExecContext<'_>, parent: &TableDescriptor, text: &str) -> Result<String> {
    let (catalog, text) = (cx.txn.catalog().snapshot(), StoredText::new(text));
    if text.reads(catalog, parent, 0) {
        return Err(SqlError::new(
            SqlState::FEATURE_NOT_SUPPORTED,
            "cannot convert whole-row table reference",
        ));
    }
    Ok(text.unqualified(catalog, parent))
}

/// An expression in PostgreSQL's spelling: two that are written differently and mean the same have the same.
pub(super) fn spelling(cx: &ExecContext<'_>, table: &TableDescriptor, text: &str) -> String {
    let names = Names { catalog: cx.txn.catalog().snapshot(), session: cx.info };
    shown(&names, table, StoredExprKind::Expression, text, Style::Plain)
}

/// Where the identifier that starts at `at` ends.
fn identifier_end(text: &str, at: usize) -> usize {
    let rest = &text[at..];
    let length = match rest.strip_prefix('"') {
        Some(quoted) => {
            let mut chars = quoted.char_indices().peekable();
            let mut end = quoted.len();
            while let Some((i, c)) = chars.next() {
                // A doubled quote represents one inside the name.
                if c == '"' && chars.next_if(|(_, next)| *next == '"').is_none() {
                    end = i + 1;
                    break;
                }
            }
            end + 1
        }
        None => rest.find(|c: char| !c.is_alphanumeric() && c != '_' && c != '$').unwrap_or(rest.len()),
    };
    at + length
}

/// The text to store for an expression over the columns of `table`: user-defined functions are named by OID, other names have
/// bindings, dates and times are fixed.
pub(super) fn stored_text(
    cx: &ExecContext<'_>,
    text: String,
    table: Option<&TableDescriptor>,
) -> Result<String> {
    with_fixed_meaning(cx, with_stored_calls(cx, text, table)?, TextKind::Value(table, None))
}

/// As `stored_text`, of an expression that is assigned to a type.
pub(super) fn stored_value_text(
    cx: &ExecContext<'_>,
    text: String,
    table: Option<&TableDescriptor>,
    ty: TypeRef,
) -> Result<String> {
    with_fixed_meaning(cx, with_stored_calls(cx, text, table)?, TextKind::Value(table, Some(ty)))
}

/// As `stored_text`, of the WHEN of a trigger.
pub(super) fn stored_trigger_when(
    cx: &ExecContext<'_>,
    text: String,
    table: &TableDescriptor,
) -> Result<String> {
    let kind = TextKind::Trigger(table);
    let found = new_mentions(cx.txn.catalog().snapshot(), cx.info, &text, kind);
    with_fixed_meaning(cx, named_by_oid(text, found.functions), kind)
}

fn with_stored_calls(cx: &ExecContext<'_>, text: String, table: Option<&TableDescriptor>) -> Result<String> {
    if !text.contains(['(', '.']) {
        return Ok(text);
    }
    let called = checked_calls(cx, &text, table)?;
    Ok(named_by_oid(text, called))
}

/// User-defined functions that a new expression calls. USAGE on the schemas that it names is checked only here. Other errors
/// are reported when the caller binds the stored text.
fn checked_calls(
    cx: &ExecContext<'_>,
    text: &str,
    table: Option<&TableDescriptor>,
) -> Result<Vec<(usize, Oid)>> {
    match unless_cancelled(cx, |bind_cx| functions_called(bind_cx, text, table))? {
        Err(denied) if denied.code() == SqlState::INSUFFICIENT_PRIVILEGE => Err(denied.unplaced()),
        // Only the server may name a function by its OID.
        Err(error) if stored_functions(text).next().is_some() => Err(error.unplaced()),
        called => Ok(called.unwrap_or_default()),
    }
}

/// As `with_binder`, for a caller that ignores some errors. The outer one is that of a cancel, which has cut the checks short.
fn unless_cancelled<T>(
    cx: &ExecContext<'_>,
    bind: impl FnOnce(&mut sql_bind::bind::BindContext<'_>) -> Result<T>,
) -> Result<Result<T>> {
    with_binder(cx, |bind_cx| Ok(bind(bind_cx)))
}

/// As `stored_text`, of an expression that is computed without rechecking who may call its functions.
pub(super) fn granted_text(
    cx: &ExecContext<'_>,
    text: String,
    table: Option<&TableDescriptor>,
) -> Result<String> {
    let catalog = cx.txn.catalog().snapshot();
    let called = checked_calls(cx, &text, table)?;
    for function in called.iter().filter_map(|(_, oid)| catalog.function(*oid)) {
        let object = privilege::Object::function(function);
        object.require(catalog, cx.info.role, Privileges::EXECUTE, &function.name)?;
    }
    let text = with_fixed_meaning(cx, named_by_oid(text, called), TextKind::Value(table, None))?;
    // Binding checks the privileges on what their bodies call.
    match unless_cancelled(cx, |bind_cx| bind_expr_text(bind_cx, &text, table, None))? {
        Err(denied) if denied.code() == SqlState::INSUFFICIENT_PRIVILEGE => Err(denied),
        _ => Ok(text),
    }
}

/// A text with other names for the functions that it calls, each with the place of its name.
pub(super) fn named_by_oid(mut text: String, called: Vec<(usize, Oid)>) -> String {
    for (place, function) in BTreeMap::from_iter(called).into_iter().rev() {
        let mut end = identifier_end(&text, place);
        while text[end..].starts_with('.') {
            end = identifier_end(&text, end + 1);
        }
        text.replace_range(place..end, &function_oid_name(function));
    }
    text
}

/// The text to store for a default; `None`: it is no more than NULL, as without one. A sequence is named by its OID: it may be
/// renamed.
pub(super) fn default_text(
    cx: &ExecContext<'_>,
    value: &sqlparser::ast::Expr,
    ty: TypeRef,
) -> Result<Option<String>> {
    let text = stored_value_text(cx, value.to_string(), None, ty)?;
    check_place(cx, ExprSite::Default, &text, None)?;
    let bound = bind_default(cx, &text, ty)?;
    if matches!(bound.kind, ExprKind::Const(Datum::Null)) {
        return Ok(None);
    }
    match next_of(&bound) {
        Some(argument) => {
            let eval = EvalContext { call: cx.call(), params: &[] };
            match compile(argument, &|_| None)?.eval(&eval, &[])? {
                Datum::Oid(sequence) => Ok(Some(StoredText::nextval(sequence).text)),
                _ => Ok(Some(text)),
            }
        }
        None => Ok(Some(text)),
    }
}

/// Binds the literals in which the columns of a new table name that table or its sequences: those exist only now.
pub(super) async fn bind_own_names(cx: &mut ExecContext<'_>, table: Oid) -> Result<()> {
    let old = index::current(cx, table)?;
    let (mut new, mut changed) = (old.clone(), false);
    for column in &mut new.columns {
        let kind = TextKind::Value(Some(&old), Some(column.ty));
        for text in
            column.default.iter_mut().chain(&mut column.generated).filter(|text| text.contains(&old.name))
        {
            let found = mentions(cx.txn.catalog().snapshot(), cx.info, &[old.schema], text, kind);
            changed |= found.bindings != Bindings::of(text);
            found.bindings.attach_to(text);
        }
    }
    if changed { change::replace(cx, Descriptor::Table(new)).await } else { Ok(()) }
}

/// The argument of `nextval` when an expression is nothing else, under implicit casts.
fn next_of(expr: &Expr) -> Option<&Expr> {
    match &expr.kind {
        ExprKind::Cast { arg, explicit: false, .. } => next_of(arg),
        ExprKind::Call { function, args, .. } if *function == NEXTVAL => args.first(),
        _ => None,
    }
}

#[cfg(test)]
mod tests {
    use super::identifier_end;

    #[test]
    fn finds_the_end_of_identifiers() {
        assert_eq!(identifier_end("a + b", 0), 1);
        assert_eq!(identifier_end("(a1.b)", 1), 3);
        assert_eq!(identifier_end("\"a \"\" b\" > 1", 0), 8);
        assert_eq!(identifier_end("x", 0), 1);
    }
}
