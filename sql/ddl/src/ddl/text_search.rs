//! CREATE and ALTER of text search configurations and dictionaries. `options`: what a dictionary's template takes.

mod options;

use super::names::{self, fold, parts};
use super::{change, drop, owner};
use sql_bind::bind::Names;
use sql_catalog::catalog::{
    CatalogSnapshot, Descriptor, TextSearchConfiguration, TextSearchDictionary, TextSearchKind as Kind,
    builtin,
};
use sql_runtime::access::ExecContext;
use sql_syntax::ddl::{AlterAction, CreateTextSearch, MappingChange, ObjectKind};
use sql_system::pgcatalog::token_type;
use sql_types::types::Datum;
use sql_types::{Oid, Result, SqlError, SqlState};
use sqlparser::ast::ObjectName;
use std::collections::BTreeMap;
use std::sync::Arc;

type Mappings = BTreeMap<i32, Vec<Oid>>;

fn named(kind: Kind, name: &ObjectName, cx: &ExecContext<'_>) -> Result<Oid> {
    let parts = parts(name)?;
    if let (Some(schema), _) = names::qualified(parts.clone(), cx)? {
        names::usable_schema(&schema, cx)?;
    }
    Names { catalog: cx.txn.catalog().snapshot(), session: cx.info }.text_search_meant(kind, &parts)
}

fn kind_of(kind: ObjectKind) -> Kind {
    if kind == ObjectKind::TextSearchDictionary { Kind::Dictionary } else { Kind::Configuration }
}

/// The configuration or dictionary that a statement changes or drops.
pub(super) fn find(
    kind: ObjectKind,
    name: &ObjectName,
    cx: &ExecContext<'_>,
) -> Result<Option<Arc<Descriptor>>> {
    match named(kind_of(kind), name, cx) {
        Err(missing) if missing.code() == SqlState::UNDEFINED_OBJECT => Ok(None),
        found => own(kind, found?, cx).map(Some),
    }
}

fn own(kind: ObjectKind, object: Oid, cx: &ExecContext<'_>) -> Result<Arc<Descriptor>> {
    let found = cx.txn.catalog().snapshot().get(object).cloned();
    found.ok_or_else(|| SqlError::not_built(format!("changing a built-in {}", kind.word())))
}

fn required(what: Kind) -> SqlError {
    SqlError::new(SqlState::INVALID_OBJECT_DEFINITION, format!("{} is required", what.word()))
}

pub(super) async fn create(create: &CreateTextSearch, cx: &mut ExecContext<'_>) -> Result<&'static str> {
    let (CreateTextSearch::Configuration { name, .. } | CreateTextSearch::Dictionary { name, .. }) = create;
    let (schema, name) = names::target(name, cx)?;
    let (oid, database, owner, comment) = (cx.node.next_oid().await?, cx.info.database, cx.info.role, None);
    let (new, tag) = match create {
        CreateTextSearch::Configuration { parser, copy, .. } => {
            let mappings = first_mappings(parser.as_ref(), copy.as_ref(), cx)?.into_iter().collect();
            let new = TextSearchConfiguration { oid, database, name, schema, owner, mappings, comment };
            (Descriptor::TextSearchConfiguration(new), "CREATE TEXT SEARCH CONFIGURATION")
        }
        CreateTextSearch::Dictionary { template, options, .. } => {
            let template =
                named(Kind::Template, template.as_ref().ok_or_else(|| required(Kind::Template))?, cx)?;
            let options = options::checked(template, options, cx.txn.catalog().snapshot())?;
            let new = TextSearchDictionary { oid, database, name, schema, owner, template, options, comment };
            (Descriptor::TextSearchDictionary(new), "CREATE TEXT SEARCH DICTIONARY")
        }
    };
    if is_taken(&new, cx.txn.catalog().snapshot()) {
        // Migrations that may run twice catch this code.
        return Err(SqlError::new(SqlState::UNIQUE_VIOLATION, change::taken(&new).message()));
    }
    change::create(cx, new).await.map(|()| tag)
}

/// Also by a built-in object, which has no row of its name.
fn is_taken(object: &Descriptor, catalog: &CatalogSnapshot) -> bool {
    let kind = if matches!(object, Descriptor::TextSearchDictionary(_)) {
        Kind::Dictionary
    } else {
        Kind::Configuration
    };
    let found = object.schema().and_then(|schema| catalog.text_search_in(kind, schema, object.name()));
    found.is_some_and(|found| found != object.oid())
}

fn first_mappings(
    parser: Option<&ObjectName>,
    copy: Option<&ObjectName>,
    cx: &ExecContext<'_>,
) -> Result<Mappings> {
    let source = match (parser, copy) {
        (Some(_), Some(_)) => {
            return Err(SqlError::new(SqlState::SYNTAX_ERROR, "cannot specify both PARSER and COPY options"));
        }
        (None, None) => return Err(required(Kind::Parser)),
        (Some(parser), None) => return named(Kind::Parser, parser, cx).map(|_| Mappings::new()),
        (None, Some(source)) => named(Kind::Configuration, source, cx)?,
    };
    let own = cx.txn.catalog().snapshot().text_search_configuration(source);
    let mut mappings: Mappings = own.into_iter().flat_map(|own| own.mappings.clone()).collect();
    for row in builtin::rows_of("pg_ts_config_map", 0, source) {
        if let [_, Datum::Int4(token_type), _, Datum::Oid(dictionary)] = row[..] {
            mappings.entry(token_type).or_default().push(dictionary);
        }
    }
    Ok(mappings)
}

pub(super) async fn alter(
    kind: ObjectKind,
    name: &ObjectName,
    action: &AlterAction,
    cx: &mut ExecContext<'_>,
) -> Result<()> {
    let mut object = Descriptor::clone(&*own(kind, named(kind_of(kind), name, cx)?, cx)?);
    change::require_owner(
        cx,
        kind.word(),
        object.name(),
        drop::owner_of(&object, cx.txn.catalog().snapshot()),
    )?;
    use Descriptor::{TextSearchConfiguration as Configuration, TextSearchDictionary as Dictionary};
    match (&mut object, action) {
        (_, AlterAction::OwnerTo(role)) => return owner::hand_over(object, role, cx).await,
        (Configuration(it), AlterAction::Rename(to)) => it.name = fold(to),
        (Dictionary(it), AlterAction::Rename(to)) => it.name = fold(to),
        (Configuration(it), AlterAction::SetSchema(to)) => it.schema = names::new_schema(to, cx)?,
        (Dictionary(it), AlterAction::SetSchema(to)) => it.schema = names::new_schema(to, cx)?,
        (Configuration(it), AlterAction::Mapping { token_types, change }) => {
            let mut mappings = std::mem::take(&mut it.mappings).into_iter().collect();
            change_mappings(&mut mappings, token_types, change, cx)?;
            it.mappings = mappings.into_iter().collect();
        }
        (Dictionary(it), AlterAction::DictionaryOptions(changes)) => {
            let mut all: Vec<_> = it.options.drain(..).map(|(name, value)| (name, Some(value))).collect();
            for change in changes {
                all.retain(|(name, _)| *name != change.0);
                all.extend(change.1.is_some().then(|| change.clone()));
            }
            it.options = options::checked(it.template, &all, cx.txn.catalog().snapshot())?;
        }
        _ => {
            return Err(SqlError::new(
                SqlState::SYNTAX_ERROR,
                format!("a {} has no parts to rename", kind.word()),
            ));
        }
    }
    if is_taken(&object, cx.txn.catalog().snapshot()) {
        return Err(change::taken(&object));
    }
    change::replace(cx, object).await
}

fn change_mappings(
    mappings: &mut Mappings,
    aliases: &[String],
    change: &MappingChange,
    cx: &mut ExecContext<'_>,
) -> Result<()> {
    let number = |alias: &String| {
        let missing = || {
            SqlError::new(SqlState::INVALID_PARAMETER_VALUE, format!("token type \"{alias}\" does not exist"))
        };
        token_type::all()
            .find(|(_, own, _)| own == alias)
            .map(|(number, alias, _)| (number, alias))
            .ok_or_else(missing)
    };
    let token_types: BTreeMap<i32, &str> = aliases.iter().map(number).collect::<Result<_>>()?;
    match change {
        MappingChange::Add(names) | MappingChange::Alter(names) => {
            let dictionaries: Vec<Oid> =
                names.iter().map(|name| named(Kind::Dictionary, name, cx)).collect::<Result<_>>()?;
            for (number, alias) in token_types {
                if mappings.insert(number, dictionaries.clone()).is_some()
                    && matches!(change, MappingChange::Add(_))
                {
                    let message = format!("mapping for token type \"{alias}\" already exists");
                    return Err(SqlError::new(SqlState::UNIQUE_VIOLATION, message));
                }
            }
        }
        MappingChange::Replace { old, new } => {
            let (old, new) = (named(Kind::Dictionary, old, cx)?, named(Kind::Dictionary, new, cx)?);
            let meant = mappings
                .iter_mut()
                .filter(|(number, _)| token_types.is_empty() || token_types.contains_key(number));
            meant
                .flat_map(|(_, dictionaries)| dictionaries)
                .filter(|it| **it == old)
                .for_each(|it| *it = new);
        }
        MappingChange::Drop { if_exists } => {
            for (_, alias) in token_types.into_iter().filter(|(number, _)| mappings.remove(number).is_none())
            {
                let message = format!("mapping for token type \"{alias}\" does not exist");
                names::missing(SqlError::new(SqlState::UNDEFINED_OBJECT, message), *if_exists, cx)?;
            }
        }
    }
    Ok(())
}
