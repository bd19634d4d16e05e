//! The tables and schemas of a publication. As in PostgreSQL, a change of them blocks neither readers nor writers.

use super::{filter, has_schema, syntax_error};
use crate::ddl::names::{self, fold};
use crate::ddl::storage_parameter::invalid;
use crate::ddl::{change, dependency, drop, partition_tree, role};
use sql_bind::bind::system_column_name;
use sql_catalog::catalog::sagas::SAGA_SCHEMA;
use sql_catalog::catalog::{
    Descriptor, Persistence, PublicationDescriptor, PublicationMember, TableDescriptor, schema_name,
};
use sql_catalog::ir::TABLE_OID;
use sql_runtime::access::ExecContext;
use sql_runtime::node::require_format;
use sql_syntax::ddl::{PublicationChange, PublicationObjects, PublicationTable};
use sql_types::{Oid, Result, SqlError, SqlState};
use sqlparser::ast::Ident;
use std::sync::Arc;

/// A relation with the clause that names it, or a schema.
type Named<'s> = (Arc<Descriptor>, Option<&'s PublicationTable>);

pub(super) async fn alter(
    publication: &PublicationDescriptor,
    how: PublicationChange,
    objects: &PublicationObjects,
    cx: &mut ExecContext<'_>,
) -> Result<()> {
    let mut named = schemas(&objects.schemas, cx)?;
    check_statement(publication, how, objects, cx)?;
    named.splice(0..0, relations(&objects.tables, cx)?);
    let before = cx.txn.catalog().shared().clone();
    if how == PublicationChange::Set {
        for (holder, member) in before.publication_members(publication.oid) {
            remove(holder.oid(), member.oid, cx).await?;
        }
    }
    let with_schema = !objects.schemas.is_empty() || has_schema(publication, cx.txn.catalog().snapshot());
    for (object, clause) in named {
        if how == PublicationChange::Drop {
            remove(object.oid(), dropped(publication, &object, clause)?, cx).await?;
            continue;
        }
        let mut member = match clause {
            Some(clause) => table_member(publication, &object, clause, with_schema, cx)?,
            None => schema_member(publication, &object, cx)?,
        };
        member.oid = match object.membership(publication.oid) {
            Some(_) if how == PublicationChange::Add => {
                let (kind, name) = (if clause.is_some() { "relation" } else { "schema" }, object.name());
                let message =
                    format!("{kind} \"{name}\" is already member of publication \"{}\"", publication.name);
                return Err(SqlError::new(SqlState::DUPLICATE_OBJECT, message));
            }
            Some(old) if (&old.columns, &old.filter) == (&member.columns, &member.filter) => old.oid,
            _ => cx.node.next_oid().await?,
        };
        edit(object.oid(), cx, |members| members.push(member)).await?;
    }
    Ok(())
}

/// Removes a membership, unless its table or schema is gone.
pub(in crate::ddl) async fn remove(holder: Oid, member: Oid, cx: &mut ExecContext<'_>) -> Result<()> {
    edit(holder, cx, |members| members.retain(|it| it.oid != member)).await
}

async fn edit(
    holder: Oid,
    cx: &mut ExecContext<'_>,
    apply: impl FnOnce(&mut Vec<PublicationMember>),
) -> Result<()> {
    let Some(mut object) = cx.txn.catalog().snapshot().get(holder).map(|it| Descriptor::clone(it)) else {
        return Ok(());
    };
    match &mut object {
        Descriptor::Table(table) => apply(&mut table.publications),
        Descriptor::Schema(schema) => apply(&mut schema.publications),
        _ => return Err(SqlError::internal("a publication has only tables and schemas")),
    }
    change::annotate(cx, object).await
}

fn check_statement(
    publication: &PublicationDescriptor,
    how: PublicationChange,
    objects: &PublicationObjects,
    cx: &ExecContext<'_>,
) -> Result<()> {
    let names_schema = !objects.schemas.is_empty();
    if names_schema && how != PublicationChange::Drop && !cx.info.superuser {
        return Err(role::denied("must be superuser to add or set schemas"));
    }
    if publication.all_tables && (names_schema || !objects.tables.is_empty()) {
        let message = format!("publication \"{}\" is defined as FOR ALL TABLES", publication.name);
        let kind = if names_schema { "Schemas" } else { "Tables" };
        return Err(SqlError::new(SqlState::OBJECT_NOT_IN_PREREQUISITE_STATE, message)
            .with_detail(format!("{kind} cannot be added to or dropped from FOR ALL TABLES publications.")));
    }
    Ok(())
}

fn schemas<'s>(listed: &[Option<Ident>], cx: &ExecContext<'_>) -> Result<Vec<Named<'s>>> {
    let (catalog, mut all) = (cx.txn.catalog().snapshot(), Vec::<Named<'s>>::new());
    for name in listed {
        let oid = match name {
            Some(name) => Some(names::schema_named(&fold(name), cx)?),
            None => cx.info.schemas(&cx.info.search_path, catalog).first().copied(),
        };
        let schema = oid.and_then(|oid| catalog.get(oid)).ok_or_else(|| {
            SqlError::new(SqlState::INVALID_SCHEMA_NAME, "no schema has been selected for CURRENT_SCHEMA")
        })?;
        if all.iter().all(|(known, _)| known.oid() != schema.oid()) {
            all.push((schema.clone(), None));
        }
    }
    Ok(all)
}

/// The named relations with their inheritance children, each once. Partitions follow their table without being members.
fn relations<'s>(listed: &'s [PublicationTable], cx: &ExecContext<'_>) -> Result<Vec<Named<'s>>> {
    let (catalog, mut all) = (cx.txn.catalog().snapshot(), Vec::<Named<'s>>::new());
    for clause in listed {
        let Some(found) = names::find(&clause.name, cx)? else {
            return Err(match names::system_catalog(&clause.name, cx) {
                Some(_) => {
                    unpublishable(&names::parts(&clause.name)?.pop().unwrap_or_default(), "system table")
                }
                None => names::no_relation(&clause.name, cx),
            });
        };
        let is_alone = clause.only || catalog.table(found.oid()).is_none_or(|it| it.partitioned.is_some());
        let tree =
            if is_alone { vec![found.oid()] } else { partition_tree::relations(cx, found.oid(), false) };
        for relation in tree.into_iter().filter_map(|oid| catalog.get(oid)) {
            let earlier = all.iter().find(|(known, _)| known.oid() == relation.oid()).and_then(|(_, it)| *it);
            let parts = match earlier {
                Some(it) if it.filter.is_some() || clause.filter.is_some() => "WHERE clauses",
                Some(it) if it.columns.is_some() || clause.columns.is_some() => "column lists",
                Some(_) => continue,
                None => {
                    all.push((relation.clone(), Some(clause)));
                    continue;
                }
            };
            let message = format!("conflicting or redundant {parts} for table \"{}\"", relation.name());
            return Err(SqlError::new(SqlState::DUPLICATE_OBJECT, message));
        }
    }
    Ok(all)
}

/// The membership that ALTER PUBLICATION DROP means.
fn dropped(
    publication: &PublicationDescriptor,
    object: &Descriptor,
    clause: Option<&PublicationTable>,
) -> Result<Oid> {
    if clause.is_some_and(|it| it.columns.is_some()) {
        return Err(syntax_error("column list must not be specified in ALTER PUBLICATION ... DROP"));
    }
    let member = object.membership(publication.oid).ok_or_else(|| {
        let (kind, verb) = if clause.is_some() { ("relation", "is") } else { ("tables from schema", "are") };
        let message = format!("{kind} \"{}\" {verb} not part of the publication", object.name());
        SqlError::new(SqlState::UNDEFINED_OBJECT, message)
    })?;
    if clause.is_some_and(|it| it.filter.is_some()) {
        return Err(syntax_error("cannot use a WHERE clause when removing a table from a publication"));
    }
    Ok(member.oid)
}

const NO_LISTS_WITH_SCHEMAS: &str =
    "Column lists cannot be specified in publications containing FOR TABLES IN SCHEMA elements.";
const NO_SCHEMAS_WITH_LISTS: &str =
    "Schemas cannot be added if any tables that specify a column list are already part of the publication.";

fn schema_member(
    publication: &PublicationDescriptor,
    schema: &Descriptor,
    cx: &ExecContext<'_>,
) -> Result<PublicationMember> {
    let catalog = cx.txn.catalog().snapshot();
    if catalog.publication_members(publication.oid).iter().any(|(_, member)| member.columns.is_some()) {
        let message = format!("cannot add schema to publication \"{}\"", publication.name);
        return Err(invalid(message).with_detail(NO_SCHEMAS_WITH_LISTS));
    }
    let detail = match schema.name() {
        "pg_catalog" | "pg_toast" | SAGA_SCHEMA => "This operation is not supported for system schemas.",
        _ if catalog.is_temporary(schema.oid()) => "Temporary schemas cannot be replicated.",
        _ => return Ok(PublicationMember { publication: publication.oid, ..PublicationMember::default() }),
    };
    Err(invalid(format!("cannot add schema \"{}\" to publication", schema.name())).with_detail(detail))
}

fn table_member(
    publication: &PublicationDescriptor,
    relation: &Descriptor,
    clause: &PublicationTable,
    with_schema: bool,
    cx: &ExecContext<'_>,
) -> Result<PublicationMember> {
    let table = publishable(relation, cx)?;
    let (name, lacks_root) = (&table.name, table.partitioned.is_some() && !publication.via_root);
    let when = "when publish_via_partition_root is false.";
    if clause.filter.is_some() && lacks_root {
        return Err(invalid(format!("cannot use publication WHERE clause for relation \"{name}\""))
            .with_detail(format!("WHERE clause cannot be used for a partitioned table {when}")));
    }
    if clause.columns.is_some() && (with_schema || lacks_root) {
        let (schema, of) = (schema_name(cx.txn.catalog().snapshot(), table.schema), &publication.name);
        let message =
            format!("cannot use column list for relation \"{schema}.{name}\" in publication \"{of}\"");
        return Err(invalid(message).with_detail(match with_schema {
            true => NO_LISTS_WITH_SCHEMAS.to_owned(),
            false => format!("Column lists cannot be specified for partitioned tables {when}"),
        }));
    }
    let filter = clause.filter.as_ref().map(|it| filter::stored(it, table, cx)).transpose()?;
    let columns = clause.columns.as_ref().map(|it| column_list(it, table, cx)).transpose()?;
    Ok(PublicationMember { oid: Oid::NONE, publication: publication.oid, columns, filter })
}

fn publishable<'r>(relation: &'r Descriptor, cx: &ExecContext<'_>) -> Result<&'r TableDescriptor> {
    let (catalog, name, kind) =
        (cx.txn.catalog().snapshot(), relation.name(), dependency::kind_word(relation));
    change::require_owner(cx, kind, name, drop::owner_of(relation, catalog))?;
    let kind = match relation {
        Descriptor::Table(table) if catalog.is_publishable(table) => return Ok(table),
        Descriptor::Table(table) if table.is_base_table() => match table.persistence {
            Persistence::Permanent => "system table",
            Persistence::Unlogged => "unlogged table",
            Persistence::Temporary => "temporary table",
        },
        Descriptor::Index(_) => return Err(partition_tree::unfit(format!("\"{name}\" is an index"))),
        Descriptor::Composite(_) => {
            return Err(partition_tree::unfit(format!("\"{name}\" is a composite type")));
        }
        _ => kind,
    };
    Err(unpublishable(name, kind))
}

fn unpublishable(name: &str, kind: &str) -> SqlError {
    invalid(format!("cannot add relation \"{name}\" to publication"))
        .with_detail(format!("This operation is not supported for {kind}s."))
}

fn column_list(listed: &[Ident], table: &TableDescriptor, cx: &ExecContext<'_>) -> Result<Vec<i16>> {
    let mut numbers = vec![];
    for name in listed.iter().map(fold) {
        let (code, problem) = match table.column_named(&name) {
            Some(column) if column.generated.is_some() && !cx.info.behavior().publishes_generated_columns => {
                (SqlState::INVALID_COLUMN_REFERENCE, "cannot use generated")
            }
            Some(column) if column.generated.is_some() && column.is_virtual => {
                (SqlState::INVALID_COLUMN_REFERENCE, "cannot use virtual generated")
            }
            Some(column) if numbers.contains(&column.number) => (SqlState::DUPLICATE_OBJECT, "duplicate"),
            Some(column) => {
                if column.generated.is_some() {
                    require_format(&cx.node.db, "a published generated column")?;
                }
                numbers.push(column.number);
                continue;
            }
            None if (TABLE_OID..0).any(|number| system_column_name(number) == Some(&name[..])) => {
                (SqlState::INVALID_COLUMN_REFERENCE, "cannot use system")
            }
            None => {
                let message = format!("column \"{name}\" of relation \"{}\" does not exist", table.name);
                return Err(SqlError::new(SqlState::UNDEFINED_COLUMN, message));
            }
        };
        return Err(SqlError::new(code, format!("{problem} column \"{name}\" in publication column list")));
    }
    numbers.sort_unstable();
    Ok(numbers)
}
