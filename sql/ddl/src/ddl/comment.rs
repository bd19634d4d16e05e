//! COMMENT ON.

use super::names::{display, fold, parts};
use super::{
    cast, change, composite, dependency, drop, language, names, policy, role, routine, statistics, types,
};
use sql_catalog::catalog::{
    Column, Descriptor, OperatorDescriptor, OperatorFamilyDescriptor, Trigger, TypeDefinition,
};
use sql_runtime::access::ExecContext;
use sql_syntax::ddl::{CommentOn, ObjectKind};
use sql_types::{Oid, Result, SqlError, SqlState};
use sqlparser::ast::{Ident, ObjectName};

pub(super) async fn set(on: &CommentOn, text: Option<&String>, cx: &mut ExecContext<'_>) -> Result<()> {
    let text = text.cloned();
    if let CommentOn::Object { kind: ObjectKind::Database, name } = on
        && let Err(missing) = object(ObjectKind::Database, name, cx)
    {
        // A dump may be read into a database of another name.
        cx.warning(missing);
        return Ok(());
    }
    let descriptor = match on {
        CommentOn::Object { kind: ObjectKind::Extension, name }
            if language::is_plpgsql(&display(name), cx) =>
        {
            return language::comment_plpgsql(text, cx).await;
        }
        CommentOn::Rule(rule) => return super::rule::comment(rule, text, cx).await,
        CommentOn::Policy { name, on } => return policy::comment(name, on, text, cx).await,
        CommentOn::Object { kind, name } => {
            let mut descriptor = object(*kind, name, cx)?;
            // Without a comment of its own, `public` has the one that it ships with.
            *place(&mut descriptor) = text.or((descriptor.oid() == Oid::PUBLIC).then(String::new));
            descriptor
        }
        CommentOn::Column { table, column } => {
            let mut descriptor = relation(table, cx)?;
            let (name, shown) = (fold(column), descriptor.name().to_owned());
            let columns: &mut [Column] = match &mut descriptor {
                Descriptor::Table(table) => &mut table.columns,
                Descriptor::View(view) => &mut view.columns,
                Descriptor::Composite(ty) => &mut ty.columns,
                _ => {
                    let message = format!("cannot set comment on column of relation \"{shown}\"");
                    return Err(SqlError::new(SqlState::WRONG_OBJECT_TYPE, message));
                }
            };
            let column = columns.iter_mut().find(|c| !c.dropped && c.name == name).ok_or_else(|| {
                let message = format!("column \"{name}\" of relation \"{shown}\" does not exist");
                SqlError::new(SqlState::UNDEFINED_COLUMN, message)
            })?;
            column.comment = text;
            descriptor
        }
        CommentOn::Constraint { name, on, domain } => constraint(name, on, *domain, text, cx)?,
        CommentOn::Cast { source, target } => return cast::comment(source, target, text, cx).await,
        CommentOn::Statistics(name) => return statistics::comment(name, text, cx).await,
        CommentOn::OperatorFamily(name) => Descriptor::OperatorFamily(OperatorFamilyDescriptor {
            comment: text,
            ..super::operator_family::existing(name, cx)?
        }),
        CommentOn::Operator(signature) => Descriptor::Operator(OperatorDescriptor {
            comment: text,
            ..super::operator::existing(signature, cx)?
        }),
        CommentOn::Routine { kind, name } => {
            let mut function = routine::existing(*kind, name, cx)?;
            function.comment = text;
            Descriptor::Function(function)
        }
        CommentOn::Trigger { name, on } => {
            let (mut descriptor, name) = (relation(on, cx)?, fold(name));
            let triggers: &mut [Trigger] = match &mut descriptor {
                Descriptor::Table(table) => &mut table.triggers,
                Descriptor::View(view) => &mut view.triggers,
                _ => &mut [],
            };
            let trigger = triggers.iter_mut().find(|trigger| trigger.name == name).ok_or_else(|| {
                let message = format!("trigger \"{name}\" for table \"{}\" does not exist", display(on));
                SqlError::new(SqlState::UNDEFINED_OBJECT, message)
            })?;
            trigger.comment = text;
            descriptor
        }
    };
    if let Descriptor::Role(other) = &descriptor {
        role::authority::may_comment(other, cx)?;
        return change::replace(cx, descriptor).await;
    }
    let owner = drop::owner_of(&descriptor, cx.txn.catalog().snapshot());
    let word = match on {
        CommentOn::Column { .. } | CommentOn::Trigger { .. } => "relation",
        _ => dependency::kind_word(&descriptor),
    };
    change::require_owner(cx, word, &types::shown(&descriptor, cx), owner)?;
    change::annotate(cx, descriptor).await
}

fn relation(name: &ObjectName, cx: &ExecContext<'_>) -> Result<Descriptor> {
    names::relation(name, cx).map(|found| Descriptor::clone(&found))
}

pub(super) fn object(kind: ObjectKind, name: &ObjectName, cx: &ExecContext<'_>) -> Result<Descriptor> {
    let catalog = cx.txn.catalog().snapshot();
    let last = || parts(name).map(|mut p| p.pop().unwrap_or_default());
    let found = match kind {
        ObjectKind::Schema => catalog.schema(&last()?).and_then(|oid| catalog.get(oid)).cloned(),
        ObjectKind::Database => catalog.database(&last()?).and_then(|d| catalog.get(d.oid)).cloned(),
        ObjectKind::Extension => catalog.extension(&last()?).and_then(|e| catalog.get(e.oid)).cloned(),
        ObjectKind::Tablespace => {
            return super::tablespace::changeable(&parts(name)?.join("."), cx).map(Descriptor::Tablespace);
        }
        ObjectKind::Saga => super::saga::find(parts(name)?, cx)?,
        ObjectKind::Collation
        | ObjectKind::EventTrigger
        | ObjectKind::Subscription
        | ObjectKind::ForeignDataWrapper
        | ObjectKind::ForeignServer
        | ObjectKind::Publication
        | ObjectKind::TextSearchConfiguration
        | ObjectKind::TextSearchDictionary => drop::lookup(kind, name, cx)?,
        ObjectKind::Role
            if catalog.role(&last()?).is_some_and(|it| sql_catalog::catalog::is_newer_role(it.oid)) =>
        {
            return Err(SqlError::not_built("a comment on this predefined role"));
        }
        ObjectKind::Role => catalog.role(&last()?).and_then(|r| catalog.get(r.oid)).cloned(),
        ObjectKind::Type | ObjectKind::Domain => {
            let found = types::find(name, cx)?;
            found.as_deref().map_or(Ok(()), composite::reject_row_type)?;
            found
        }
        _ => {
            let found = names::relation(name, cx)?;
            Some(drop::of_kind(kind, found).map_err(|error| {
                // The hint is DROP's.
                SqlError::new(error.code(), error.message())
            })?)
        }
    };
    found.map(|found| Descriptor::clone(&found)).ok_or_else(|| {
        let code = match kind {
            ObjectKind::Schema => SqlState::INVALID_SCHEMA_NAME,
            ObjectKind::Database => SqlState::INVALID_CATALOG_NAME,
            _ => SqlState::UNDEFINED_OBJECT,
        };
        SqlError::new(code, format!("{} \"{}\" does not exist", kind.word(), display(name)))
    })
}

fn place(descriptor: &mut Descriptor) -> &mut Option<String> {
    match descriptor {
        Descriptor::Database(d) => &mut d.comment,
        Descriptor::Role(d) => &mut d.comment,
        Descriptor::Tablespace(d) => &mut d.comment,
        Descriptor::Publication(d) => &mut d.comment,
        Descriptor::Schema(d) => &mut d.comment,
        Descriptor::Table(d) => &mut d.comment,
        Descriptor::Index(d) => &mut d.comment,
        Descriptor::Sequence(d) => &mut d.comment,
        Descriptor::View(d) => &mut d.comment,
        Descriptor::Type(d) => &mut d.comment,
        Descriptor::Composite(d) => &mut d.comment,
        Descriptor::Function(d) => &mut d.comment,
        Descriptor::Collation(d) => &mut d.comment,
        Descriptor::Saga(d) => &mut d.comment,
        Descriptor::Extension(d) => &mut d.comment,
        Descriptor::Builtin(d) => &mut d.comment,
        Descriptor::TextSearchDictionary(d) => &mut d.comment,
        Descriptor::OperatorFamily(d) => &mut d.comment,
        Descriptor::TextSearchConfiguration(d) => &mut d.comment,
        Descriptor::EventTrigger(d) => &mut d.comment,
        Descriptor::Subscription(d) => &mut d.comment,
        Descriptor::Foreign(d) => &mut d.comment,
        Descriptor::Operator(d) => &mut d.comment,
        Descriptor::Rule(d) => &mut d.comment,
        Descriptor::ShadowTable(d) => &mut d.table.comment,
    }
}

/// The object that holds a constraint, with the new comment on it.
fn constraint(
    name: &Ident,
    on: &ObjectName,
    domain: bool,
    text: Option<String>,
    cx: &ExecContext<'_>,
) -> Result<Descriptor> {
    let name = fold(name);
    let missing = |what: &str, holder: &str| {
        let message = format!("constraint \"{name}\" for {what} \"{holder}\" does not exist");
        SqlError::new(SqlState::UNDEFINED_OBJECT, message)
    };
    if domain {
        let mut descriptor = object(ObjectKind::Domain, on, cx)?;
        let holder = descriptor.name().to_owned();
        let checks = match &mut descriptor {
            Descriptor::Type(ty) => match &mut ty.definition {
                TypeDefinition::Domain(domain) => Some(&mut domain.checks),
                _ => None,
            },
            _ => None,
        };
        let check = checks.into_iter().flatten().find(|check| check.name == name);
        check.ok_or_else(|| missing("domain", &holder))?.comment = text;
        return Ok(descriptor);
    }
    let mut descriptor = relation(on, cx)?;
    let holder = descriptor.name().to_owned();
    let Descriptor::Table(table) = &mut descriptor else { return Err(missing("table", &holder)) };
    let catalog = cx.txn.catalog().snapshot();
    let index = catalog.indexes_of(table.oid).find(|i| i.constraint != Oid::NONE && i.name == name);
    if let Some(index) = index {
        let mut index = index.clone();
        index.constraint_comment = text;
        return Ok(Descriptor::Index(index));
    }
    if let Some(number) = super::column::not_null::named(cx, table, &name).map(|it| it.column.number) {
        table.columns[number as usize - 1].not_null_options.comment = text;
        return Ok(descriptor);
    }
    let checks = table.checks.iter_mut().map(|c| (&c.name, &mut c.comment));
    let keys = table.foreign_keys.iter_mut().map(|k| (&k.name, &mut k.comment));
    let found = checks.chain(keys).find(|(n, _)| **n == name);
    *found.ok_or_else(|| missing("table", &holder))?.1 = text;
    Ok(descriptor)
}
