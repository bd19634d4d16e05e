//! `pg_identify_object`: an object's kind, schema, name and identity, whatever the search path is.

use sql_bind::bind::Names;
use sql_catalog::catalog::TextSearchKind;
use sql_catalog::catalog::builtin::value::optional;
use sql_types::quote::quote_identifier;
use sql_types::registry::{ProcKind, Registry};
use sql_types::types::Datum;
use sql_types::{Oid, Result, SqlError};

use super::objects::{columns, describe, part_of, statistics_name};
use super::{SystemContext, int4, oid};
use crate::pgcatalog::cast::PG_CAST;
use crate::pgcatalog::collation::PG_COLLATION;
use crate::pgcatalog::comment::{PG_AUTHID, PG_CONSTRAINT, PG_DATABASE, PG_NAMESPACE, PG_PROC, PG_TYPE};
use crate::pgcatalog::depend::{PG_ATTRDEF, PG_STATISTIC_EXT};
use crate::pgcatalog::event_trigger::PG_EVENT_TRIGGER;
use crate::pgcatalog::extension::PG_EXTENSION;
use crate::pgcatalog::foreign_data::{PG_FOREIGN_DATA_WRAPPER, PG_FOREIGN_SERVER};
use crate::pgcatalog::operator::PG_OPERATOR;
use crate::pgcatalog::operator_family::{PG_OPCLASS, PG_OPFAMILY};
use crate::pgcatalog::publication::{
    PG_PUBLICATION, PG_PUBLICATION_NAMESPACE, PG_PUBLICATION_REL, membership,
};
use crate::pgcatalog::relation::PG_CLASS;
use crate::pgcatalog::text_search::{PG_TS_CONFIG, PG_TS_DICT};
use crate::pgcatalog::types;

pub(super) struct Identified {
    pub(super) kind: String,
    pub(super) schema: Option<String>,
    /// Only where it is enough to find the object in its schema.
    pub(super) name: Option<String>,
    pub(super) identity: String,
}

pub(super) fn identify_object(cx: &SystemContext<'_>, args: &[Datum]) -> Result<Datum> {
    let mut session = cx.session.clone();
    session.search_path = [].into();
    let names = Names { catalog: cx.catalog, session: &session };
    let (class, object, column) = (oid(args, 0)?, oid(args, 1)?, int4(args, 2)?);
    let Some(described) = describe(&names, class, object, column) else {
        return Ok(Datum::record(vec![(Oid::TEXT, Datum::Null); 4]));
    };
    let found = identify(&names, class, object, column);
    let found = found.ok_or_else(|| SqlError::not_built(format!("pg_identify_object of {described}")))?;
    let [schema, name] = [found.schema, found.name].map(|name| name.as_deref().map(quote_identifier));
    let fields = [Some(found.kind), schema, name, Some(found.identity)];
    Ok(Datum::record(fields.map(|field| (Oid::TEXT, optional(field))).to_vec()))
}

/// `names` has no search path.
pub(super) fn identify(names: &Names<'_>, class: Oid, object: Oid, column: i32) -> Option<Identified> {
    whole(names, class, object, column).or_else(|| part(names, class, object))
}

fn whole(names: &Names<'_>, class: Oid, object: Oid, column: i32) -> Option<Identified> {
    let described = describe(names, class, object, 0)?;
    let (word, shown) = described.split_once(' ')?;
    let new = |kind: &str, schema: Option<&str>, name: Option<&str>, identity: &str| {
        let [schema, name] = [schema, name].map(|text| text.map(str::to_owned));
        Some(Identified { kind: kind.to_owned(), schema, name, identity: identity.to_owned() })
    };
    match class {
        PG_CLASS => {
            let (schema, name) = names.relation(object)?;
            let mut kind = described.strip_suffix(&names.relation_shown(object)?)?.trim_end().to_owned();
            let mut identity = names.relation_qualified(object)?;
            if column != 0 {
                let (_, name) = columns(names, object).into_iter().find(|(number, _)| *number == column)?;
                kind += " column";
                identity += &format!(".{}", quote_identifier(name));
            }
            new(&kind, names.schema(schema), Some(name), &identity)
        }
        PG_TYPE => {
            let (schema, name) = types::schema_and_name(names, object);
            new(word, Some(&schema), Some(&name), &qualified_type(names, object))
        }
        PG_PROC => {
            let (kind, schema, name, args) = routine(names, object)?;
            let kind = match kind {
                'a' => "aggregate",
                'p' => "procedure",
                _ => word,
            };
            let args: Vec<String> = args.into_iter().map(|ty| qualified_type(names, ty)).collect();
            new(kind, Some(schema), None, &format!("{}({})", qualified(schema, name), args.join(",")))
        }
        PG_COLLATION => {
            let (schema, name) = names.catalog.collation_name(object)?;
            new(word, names.schema(schema), Some(name), &qualified(names.schema(schema)?, name))
        }
        PG_OPERATOR => {
            let (schema, name, left, right) =
                match (names.catalog.operator(object), Registry::get().operator(object)) {
                    (Some(own), _) => (own.schema, &own.name[..], own.left, own.right),
                    (_, row) => row.map(|row| (row.namespace, row.name, row.left, row.right))?,
                };
            let schema = names.schema(names.catalog.schema_by_extension(object).unwrap_or(schema))?;
            let [left, right] = [left, right]
                .map(|ty| if ty == Oid::NONE { "NONE".into() } else { qualified_type(names, ty) });
            new(word, Some(schema), None, &format!("{}.{name}({left},{right})", quote_identifier(schema)))
        }
        PG_STATISTIC_EXT => {
            let (schema, name) = statistics_name(names.catalog, object)?;
            new(
                "statistics object",
                names.schema(schema),
                Some(name),
                &qualified(names.schema(schema)?, name),
            )
        }
        PG_OPCLASS | PG_OPFAMILY if object >= Oid::FIRST_USER => {
            let it = names.catalog.operator_family(object)?;
            let identity =
                format!("{} USING {}", qualified(names.schema(it.schema)?, &it.name), it.method.name());
            new(it.kind().word(), names.schema(it.schema), Some(&it.name), &identity)
        }
        PG_FOREIGN_DATA_WRAPPER | PG_FOREIGN_SERVER => {
            let it = names.catalog.foreign(object)?;
            new(it.word(), None, Some(&it.name), &quote_identifier(&it.name))
        }
        sql_catalog::catalog::PG_SUBSCRIPTION => {
            let name = names.catalog.subscription(object)?.name.as_str();
            new("subscription", None, Some(name), &quote_identifier(name))
        }
        PG_EVENT_TRIGGER => {
            let name = names.catalog.get(object)?.name();
            new("event trigger", None, Some(name), &quote_identifier(name))
        }
        PG_TS_CONFIG | PG_TS_DICT => {
            let kind = if class == PG_TS_CONFIG {
                TextSearchKind::Configuration
            } else {
                TextSearchKind::Dictionary
            };
            let (schema, name) = names.catalog.text_search_name(kind, object)?;
            new(kind.word(), names.schema(schema), Some(name), &qualified(names.schema(schema)?, name))
        }
        PG_CAST => {
            let cast = names.catalog.casts().iter().find(|cast| cast.oid == object)?;
            let [source, target] = [cast.source, cast.target].map(|ty| qualified_type(names, ty));
            new(word, None, None, &format!("({source} AS {target})"))
        }
        PG_PUBLICATION_REL | PG_PUBLICATION_NAMESPACE => {
            let (holder, publication) = membership(names.catalog, class, object)?;
            let (kind, holder) = match class {
                PG_PUBLICATION_REL => ("publication relation", names.relation_qualified(holder)?),
                _ => ("publication namespace", names.schema(holder)?.to_owned()),
            };
            new(kind, None, None, &format!("{holder} in publication {publication}"))
        }
        PG_PUBLICATION | PG_NAMESPACE | PG_AUTHID | PG_DATABASE | PG_EXTENSION => {
            new(word, None, Some(shown), &quote_identifier(shown))
        }
        _ if word == "language" => new(word, None, Some(shown), shown),
        _ if described.starts_with("text search ") => {
            let (kind, name) = described.rsplit_once(' ')?;
            let schema =
                names.schema(names.catalog.schema_by_extension(object).unwrap_or(Oid::PG_CATALOG))?;
            new(kind, Some(schema), Some(name), &qualified(schema, name))
        }
        _ => None,
    }
}

/// Returns a routine's `prokind`, its schema, its name and the types of its arguments.
pub(super) fn routine<'n>(names: &'n Names<'_>, object: Oid) -> Option<(char, &'n str, &'n str, Vec<Oid>)> {
    if let Some(row) = Registry::get().proc(object) {
        let kind = if row.kind == ProcKind::Aggregate { 'a' } else { 'f' };
        return Some((kind, names.schema_of_proc(row)?, row.name, row.args.to_vec()));
    }
    let own = names.catalog.function(object)?;
    Some((own.kind(), names.schema(own.schema)?, &own.name, own.arg_types()))
}

fn part(names: &Names<'_>, class: Oid, object: Oid) -> Option<Identified> {
    let (what, name, of) = part_of(names.catalog, class, object)?;
    let (holder, of_class) =
        if names.catalog.domain(of).is_some() { ("domain", PG_TYPE) } else { ("table", PG_CLASS) };
    let (name, Identified { schema, identity: of, .. }) =
        (quote_identifier(&name), whole(names, of_class, of, 0)?);
    let (kind, schema, identity) = match class {
        PG_CONSTRAINT => (format!("{holder} {what}"), schema, format!("{name} on {of}")),
        PG_ATTRDEF => (what.to_owned(), None, format!("for {of}.{name}")),
        _ => (what.to_owned(), None, format!("{name} on {of}")),
    };
    Some(Identified { kind, schema, name: None, identity })
}

/// With its schema, unless the grammar has words for it.
pub(super) fn qualified_type(names: &Names<'_>, ty: Oid) -> String {
    let (element, brackets) =
        names.catalog.user_array_element(ty).map_or((ty, ""), |element| (element, "[]"));
    if let Some((schema, name)) = names.user_type(element).filter(|_| element >= Oid::FIRST_USER) {
        return qualified(names.schema(schema).unwrap_or_default(), &name) + brackets;
    }
    let shown = names.type_shown(ty);
    let element = shown.trim_end_matches("[]");
    let is_plain =
        Registry::get().type_by_name(element).is_some() && !matches!(element, "numeric" | "interval" | "bit");
    if is_plain { format!("pg_catalog.{shown}") } else { shown }
}

fn qualified(schema: &str, name: &str) -> String {
    format!("{}.{}", quote_identifier(schema), quote_identifier(name))
}
