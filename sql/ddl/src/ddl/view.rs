//! CREATE VIEW, and what ALTER does to views alone: options and defaults.

use super::binding::{require_usage, with_binder};
use super::names::fold;
use super::{change, composite, respell, stored, temporary};
use sql_bind::bind::{Layer, Names, bind_stored, bind_unread};
use sql_catalog::catalog::{Column, Descriptor, StoredQuery, ViewDescriptor};
use sql_catalog::ir::Query;
use sql_catalog::settings;
use sql_runtime::access::ExecContext;
use sql_syntax::Statement;
use sql_syntax::ddl::CreateView;
use sql_system::pgcatalog::bound_view;
use sql_types::oid::derived::row_type;
use sql_types::types::TypeRef;
use sql_types::{Oid, Result, SqlError, SqlState};
use sqlparser::ast::{Expr, Ident};

pub(super) async fn create(create: &CreateView, cx: &mut ExecContext<'_>) -> Result<()> {
    check_options(&create.options)?;
    let (query, stored) = unread(cx, &create.query)?;
    reject_unchecked(&create.options, &query)?;
    let mut columns =
        columns(cx, &query, &create.columns, "CREATE VIEW specifies more column names than columns")?;
    let is_temporary = create.temporary || reads_temporary(cx, &stored);
    let (schema, name) = temporary::target(&create.name, is_temporary, cx).await?;
    if is_temporary && !create.temporary {
        let message = format!("view \"{name}\" will be a temporary view");
        cx.notice(SqlError::new(SqlState::SUCCESSFUL_COMPLETION, message));
    }
    let existing = cx.txn.catalog().snapshot().relation(schema, &name).cloned();
    if let (Some(existing), true) = (existing, create.or_replace) {
        let Descriptor::View(old) = &*existing else {
            return Err(SqlError::new(SqlState::WRONG_OBJECT_TYPE, format!("\"{name}\" is not a view")));
        };
        change::require_owner(cx, "view", &name, old.owner)?;
        super::extension::member::reject_foreign(old.oid, cx)?;
        change::exclude_users(cx, &old.as_table()).await?;
        // An older build may have derived a modifier from the same query where this one derives none.
        let mut expected = old.columns.clone();
        for (column, before) in columns.iter().zip(&mut expected) {
            if stored.text == old.query.text && column.ty == before.ty.with_typmod(-1) {
                before.ty = column.ty;
            }
        }
        reject_other_columns(cx, &expected, &columns)?;
        for added in &columns[expected.len()..] {
            composite::reject_cycle(cx.txn.catalog().snapshot(), added.ty.oid, row_type(old.oid))?;
        }
        for (column, old) in columns.iter_mut().zip(&old.columns) {
            (column.acl, column.comment) = (old.acl.clone(), old.comment.clone());
            column.default.clone_from(&old.default);
        }
        let view = ViewDescriptor { columns, query: stored, options: create.options.clone(), ..old.clone() };
        return change::replace(cx, Descriptor::View(view)).await;
    }
    let view = ViewDescriptor {
        oid: cx.node.next_oid().await?,
        database: cx.info.database,
        name,
        schema,
        owner: cx.info.role,
        columns,
        query: stored,
        options: create.options.clone(),
        ..Default::default()
    };
    change::create(cx, Descriptor::View(view)).await
}

/// Reports 22023 for what is no option of a view, or no value of it.
fn check_options(options: &[(String, String)]) -> Result<()> {
    let invalid = |message: String| SqlError::new(SqlState::INVALID_PARAMETER_VALUE, message);
    for (at, (name, value)) in options.iter().enumerate() {
        if options[..at].iter().any(|(earlier, _)| earlier == name) {
            return Err(invalid(format!("parameter \"{name}\" specified more than once")));
        }
        match name.as_str() {
            "security_barrier" | "security_invoker" if settings::boolean(value).is_some() => {}
            "security_barrier" | "security_invoker" => {
                return Err(invalid(format!("invalid value for boolean option \"{name}\": {value}")));
            }
            "check_option" if matches!(&*value.to_ascii_lowercase(), "local" | "cascaded") => {}
            "check_option" => {
                return Err(invalid(format!("invalid value for enum option \"{name}\": {value}"))
                    .with_detail("Valid values are \"local\" and \"cascaded\"."));
            }
            _ => return Err(invalid(format!("unrecognized parameter \"{name}\""))),
        }
    }
    Ok(())
}

/// Reports 0A000 for a check option of a view that no row is written through.
fn reject_unchecked(options: &[(String, String)], query: &Query) -> Result<()> {
    if !options.iter().any(|(name, _)| name == "check_option") {
        return Ok(());
    }
    let Some(why) = Layer::of(query.clone())?.map_or_else(Some, |layer| layer.unwritable()) else {
        return Ok(());
    };
    let message = "WITH CHECK OPTION is supported only on automatically updatable views";
    Err(SqlError::new(SqlState::FEATURE_NOT_SUPPORTED, message).with_hint(why.sentence()))
}

/// Whether ALTER VIEW may set these options.
pub(super) fn check_new_options(
    view: &ViewDescriptor,
    options: &[(String, String)],
    cx: &ExecContext<'_>,
) -> Result<()> {
    check_options(options)?;
    let names = Names { catalog: cx.txn.catalog().snapshot(), session: cx.info };
    reject_unchecked(options, &bound_view(&names, view)?)
}

/// SET and DROP DEFAULT.
pub(super) async fn set_default(
    mut view: ViewDescriptor,
    name: &str,
    value: Option<&Expr>,
    cx: &mut ExecContext<'_>,
) -> Result<()> {
    let Some(column) = view.columns.iter_mut().find(|column| column.name == name) else {
        let message = format!("column \"{name}\" of relation \"{}\" does not exist", view.name);
        return Err(SqlError::new(SqlState::UNDEFINED_COLUMN, message));
    };
    let ty = column.ty;
    column.default = value.map(|value| stored::default_text(cx, value, ty)).transpose()?.flatten();
    change::replace(cx, Descriptor::View(view)).await
}

/// The query of a new view or table, and what to keep of it. Parameters have no place there.
pub(super) fn bound(cx: &ExecContext<'_>, query: &Statement) -> Result<(Query, StoredQuery)> {
    for_view(cx, with_binder(cx, |bind_cx| bind_stored(bind_cx, query))?)
}

/// The same for a query that does not run now.
pub(super) fn unread(cx: &ExecContext<'_>, query: &Statement) -> Result<(Query, StoredQuery)> {
    for_view(cx, with_binder(cx, |bind_cx| bind_unread(bind_cx, query))?)
}

pub(super) fn for_view(cx: &ExecContext<'_>, bound: (Query, StoredQuery)) -> Result<(Query, StoredQuery)> {
    sql_bind::bind::reject_role_literals(&bound.1.types)?;
    for_storage(cx, bound)
}

pub(super) fn for_storage(
    cx: &ExecContext<'_>,
    (query, mut stored): (Query, StoredQuery),
) -> Result<(Query, StoredQuery)> {
    if query.ctes.iter().any(|cte| matches!(cte.body, sql_catalog::ir::CteBody::Modify(_))) {
        let message = "views must not contain data-modifying statements in WITH";
        return Err(SqlError::new(SqlState::FEATURE_NOT_SUPPORTED, message));
    }
    for target in &query.targets {
        require_usage(
            cx,
            sql_bind::bind::declared_type(&query, &target.expr, cx.txn.catalog().snapshot()).oid,
        )?;
    }
    respell::fix_times(cx, &mut stored, None);
    Ok((query, stored))
}

pub(super) fn reads_temporary(cx: &ExecContext<'_>, query: &StoredQuery) -> bool {
    let catalog = cx.txn.catalog().snapshot();
    let own = cx.info.temporary_schema(catalog);
    let schema = |relation: Oid| catalog.get(relation).and_then(|found| found.schema());
    own.is_some() && query.relations.iter().any(|r| schema(r.oid) == own)
}

/// The columns that a query gives, under the names of a list that may be shorter.
pub(super) fn columns(
    cx: &ExecContext<'_>,
    query: &Query,
    names: &[Ident],
    too_many: &str,
) -> Result<Vec<Column>> {
    let targets: Vec<_> = query.targets.iter().filter(|t| !t.junk).collect();
    if names.len() > targets.len() {
        return Err(SqlError::new(SqlState::SYNTAX_ERROR, too_many));
    }
    super::column::check_count(targets.len())?;
    let mut columns: Vec<Column> = vec![];
    for (at, target) in targets.iter().enumerate() {
        let name = names.get(at).map_or_else(|| target.name.clone(), fold);
        if columns.iter().any(|c| c.name == name) {
            let message = format!("column \"{name}\" specified more than once");
            return Err(SqlError::new(SqlState::DUPLICATE_COLUMN, message));
        }
        if !sql_plan::table::storable(target.expr.ty.oid) {
            let ty = sql_types::types::format_type(target.expr.ty.oid, -1);
            let message = format!("column \"{name}\" has pseudo-type {ty}");
            return Err(SqlError::new(SqlState::INVALID_TABLE_DEFINITION, message));
        }
        columns.push(Column::new(
            at as i16 + 1,
            name,
            sql_bind::bind::declared_type(query, &target.expr, cx.txn.catalog().snapshot()),
        ));
    }
    Ok(columns)
}

/// CREATE OR REPLACE VIEW may add columns at the end, and nothing else.
fn reject_other_columns(cx: &ExecContext<'_>, old: &[Column], new: &[Column]) -> Result<()> {
    let rejected = |message| SqlError::new(SqlState::INVALID_TABLE_DEFINITION, message);
    if new.len() < old.len() {
        return Err(rejected("cannot drop columns from view".to_owned()));
    }
    let names = Names { catalog: cx.txn.catalog().snapshot(), session: cx.info };
    for (old, new) in old.iter().zip(new) {
        if old.name != new.name {
            let message = format!("cannot change name of view column \"{}\" to \"{}\"", old.name, new.name);
            return Err(rejected(message)
                .with_hint("Use ALTER VIEW ... RENAME COLUMN ... to change name of view column instead."));
        }
        // A view that an earlier build created has the base types of domains.
        let collations = [old.ty, new.ty].map(|ty| names.catalog.base_type(ty).collation);
        let is_named = |it: &Oid| ![Oid::NONE, Oid::DEFAULT_COLLATION].contains(it);
        if old.ty.oid == new.ty.oid && collations[0] != collations[1] && collations.iter().all(is_named) {
            let [from, to] =
                collations.map(|it| names.catalog.collation_name(it).map_or("", |(_, name)| name));
            return Err(rejected(format!(
                "cannot change collation of view column \"{}\" from \"{from}\" to \"{to}\"",
                old.name
            )));
        }
        let accepted = [new.ty, names.catalog.base_type(new.ty)];
        if !accepted.iter().any(|ty| (ty.oid, ty.typmod) == (old.ty.oid, old.ty.typmod)) {
            let name = |ty: TypeRef| names.format_type(ty.oid, ty.typmod);
            return Err(rejected(format!(
                "cannot change data type of view column \"{}\" from {} to {}",
                old.name,
                name(old.ty),
                name(new.ty)
            )));
        }
    }
    Ok(())
}
