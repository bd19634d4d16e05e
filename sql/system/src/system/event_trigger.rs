//! `pg_event_trigger_ddl_commands` and `pg_event_trigger_dropped_objects`.

use sql_bind::bind::Names;
use sql_catalog::catalog::builtin::value::{optional, texts};
use sql_catalog::catalog::{CatalogSnapshot, Descriptor};
use sql_functions::set::{Rows, rows};
use sql_state::info::SessionInfo;
use sql_state::info::event::{DdlCommand, DroppedObject, ObjectAddress};
use sql_types::oid::derived;
use sql_types::types::Datum;
use sql_types::{Oid, Result, SqlError, SqlState};

use super::identify::{Identified, identify, qualified_type};
use super::objects::part_of;
use super::{SetTable, SystemContext};
use crate::pgcatalog::comment::{PG_TRIGGER, PG_TYPE};
use crate::pgcatalog::depend::{PG_ATTRDEF, PG_POLICY};
use crate::pgcatalog::publication::{PG_PUBLICATION_NAMESPACE, PG_PUBLICATION_REL, membership};

pub(super) const SETS: SetTable =
    &[("pg_event_trigger_ddl_commands", ddl_commands), ("pg_event_trigger_dropped_objects", dropped_objects)];

const PG_DDL_COMMAND: Oid = Oid(32);

fn outside(function: &str, event: &str) -> SqlError {
    let message = format!("{function}() can only be called in {event} trigger function");
    SqlError::new(SqlState::EVENT_TRIGGER_PROTOCOL_VIOLATED, message)
}

/// Every name is qualified under it.
fn without_path(session: &SessionInfo) -> SessionInfo {
    SessionInfo { search_path: [].into(), ..session.clone() }
}

/// A temporary schema is called `pg_temp`.
fn identified(names: &Names<'_>, address: ObjectAddress) -> Option<Identified> {
    let mut found = identify(names, address.class, address.object, address.column.into())?;
    let temporary = names.session.temporary_schema(names.catalog).and_then(|schema| names.schema(schema));
    if let Some(temporary) = temporary {
        found.identity = found.identity.replace(&format!("{temporary}."), "pg_temp.");
        found.schema =
            found.schema.map(|schema| if schema == temporary { "pg_temp".to_owned() } else { schema });
    }
    Some(found)
}

fn place(address: Option<ObjectAddress>) -> Vec<(Oid, Datum)> {
    let values =
        address.map(|it| [Datum::Oid(it.class), Datum::Oid(it.object), Datum::Int4(it.column.into())]);
    [Oid::OID, Oid::OID, Oid::INT4].into_iter().zip(values.unwrap_or([const { Datum::Null }; 3])).collect()
}

fn ddl_commands(cx: &SystemContext<'_>, _: &[Datum]) -> Result<Rows> {
    let event = cx.session.trigger_depth.events.current();
    let event = event.ok_or_else(|| outside("pg_event_trigger_ddl_commands", "an event"))?;
    let names = Names { catalog: cx.catalog, session: &without_path(cx.session) };
    let row = |command: &DdlCommand| {
        let (address, words) = match command {
            DdlCommand::OnKind { tag, kind } => (None, [Some(tag.clone()), Some(kind.clone()), None, None]),
            DdlCommand::OnObject { tag, address } => {
                // An earlier trigger may have dropped it.
                let Identified { kind, schema, identity, .. } = identified(&names, *address)?;
                (Some(*address), [Some(tag.clone()), Some(kind), schema, Some(identity)])
            }
        };
        let mut fields = place(address);
        fields.extend(words.map(|word| (Oid::TEXT, optional(word))));
        fields.extend([(Oid::BOOL, Datum::Bool(false)), (PG_DDL_COMMAND, Datum::Null)]);
        Some(Datum::record(fields))
    };
    Ok(rows(event.commands.iter().filter_map(row).collect()))
}

fn dropped_objects(cx: &SystemContext<'_>, _: &[Datum]) -> Result<Rows> {
    let event = cx.session.trigger_depth.events.current();
    let dropped = event.as_ref().and_then(|event| event.dropped.as_ref());
    let (objects, catalog) =
        dropped.ok_or_else(|| outside("pg_event_trigger_dropped_objects", "a sql_drop event"))?;
    let names = Names { catalog, session: &without_path(cx.session) };
    let row = |&DroppedObject { address, original, normal }: &DroppedObject| {
        let found = identified(&names, address)?;
        let (address_names, address_args) = address_of(&names, address, &found);
        let Identified { kind, schema, name, identity } = found;
        let is_on_relation = matches!(address.class, PG_TRIGGER | PG_POLICY | PG_ATTRDEF);
        let schema = schema.or_else(|| address_names.first().filter(|_| is_on_relation).cloned());
        let mut fields = place(Some(address));
        let is_temporary = schema.as_deref() == Some("pg_temp");
        fields.extend([original, normal, is_temporary].map(|flag| (Oid::BOOL, Datum::Bool(flag))));
        let name = name.filter(|_| address.column == 0);
        fields.extend([Some(kind), schema, name, Some(identity)].map(|word| (Oid::TEXT, optional(word))));
        fields.extend([address_names, address_args].map(|words| (Oid::TEXT_ARRAY, texts(words))));
        Some(Datum::record(fields))
    };
    Ok(rows(objects.iter().filter_map(row).collect()))
}

/// The names and arguments that `pg_get_object_address` takes.
fn address_of(names: &Names<'_>, address: ObjectAddress, found: &Identified) -> (Vec<String>, Vec<String>) {
    let (catalog, ty) = (names.catalog, |ty: Oid| qualified_type(names, ty));
    let in_schema = |name: &str| found.schema.iter().cloned().chain([name.to_owned()]).collect();
    if address.class == PG_TYPE {
        return (vec![found.identity.clone()], vec![]);
    }
    if let Some(cast) = catalog.casts().iter().find(|cast| cast.oid == address.object) {
        return (vec![ty(cast.source)], vec![ty(cast.target)]);
    }
    if matches!(address.class, PG_PUBLICATION_REL | PG_PUBLICATION_NAMESPACE)
        && let Some((holder, publication)) = membership(catalog, address.class, address.object)
    {
        let (schema, table) =
            names.relation(holder).map_or((holder, None), |(schema, name)| (schema, Some(name)));
        let words = names.schema(schema).into_iter().chain(table).map(str::to_owned).collect();
        return (words, vec![publication.to_owned()]);
    }
    match (catalog.get(address.object).map(|it| &**it), part_of(catalog, address.class, address.object)) {
        (Some(Descriptor::Function(it)), _) => {
            (in_schema(&it.name), it.arg_types().into_iter().map(ty).collect())
        }
        (Some(Descriptor::Operator(it)), _) => {
            (in_schema(&it.name), it.operands().into_iter().map(ty).collect())
        }
        (None, Some((_, name, of))) if catalog.domain(of).is_some() => (vec![ty(of)], vec![name]),
        (None, Some((_, name, of))) => {
            let (schema, relation) = names.relation(of).unwrap_or_default();
            let schema = if catalog.is_temporary(schema) { Some("pg_temp") } else { names.schema(schema) };
            (vec![schema.unwrap_or_default().to_owned(), relation.to_owned(), name], vec![])
        }
        _ => {
            let mut words: Vec<String> = in_schema(found.name.as_deref().unwrap_or_default());
            words.extend(column_name(catalog, address));
            (words, vec![])
        }
    }
}

fn column_name(catalog: &CatalogSnapshot, address: ObjectAddress) -> Option<String> {
    let columns = catalog.row_columns(derived::row_type(address.object))?;
    columns.iter().find(|column| column.number == address.column).map(|column| column.name.clone())
}
