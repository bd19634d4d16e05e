//! What the server's catalog says about the destination.

use super::convert::Class;
use super::name::TableName;
use super::plan::MAX_NAME_BYTES;
use crate::read::snake_case;
use crate::{Cause, Connection, Error, Input, Mode, Options, Result};
use postgres_protocol::escape::{escape_identifier, escape_literal};

#[derive(Clone, PartialEq, Eq)]
pub(super) struct SqlType {
    /// The name is safe to put into a statement.
    pub(super) name: String,
    pub(super) class: Class,
}

impl SqlType {
    pub(super) fn new(name: &str, class: Class) -> SqlType {
        SqlType { name: name.to_owned(), class }
    }

    /// Checks a name from a user or a file. Returns `None` unless it names a type of columns.
    pub(super) fn look_up(connection: &mut Connection, name: &str) -> Result<Option<SqlType>> {
        let (before, rest) = name.split_once('(').unwrap_or((name, ")"));
        let is_name = |text: &str| text.chars().all(|c| c.is_alphanumeric() || "_ .[]\"".contains(c));
        let is_modifier = |text: &str| {
            text.split(',').all(|number| number.is_empty() || number.trim().parse::<i32>().is_ok())
        };
        if !rest
            .split_once(')')
            .is_some_and(|(modifier, after)| is_name(before) && is_modifier(modifier) && is_name(after))
        {
            return Ok(None);
        }
        let sql = format!(
            "SELECT typoutput, typcategory FROM pg_catalog.pg_type WHERE oid = pg_catalog.to_regtype({}) AND typtype <> 'p'",
            escape_literal(name)
        );
        match connection.query(&sql) {
            Ok(rows) => {
                Ok(rows.texts().next().map(|[output, category]| SqlType::new(name, class(output, category))))
            }
            Err(error) if error.cause == Cause::Server && error.code.starts_with("42") => Ok(None),
            Err(error) => Err(error),
        }
    }
}

/// A domain has the output function and the category of its base type.
fn class(output: &str, category: &str) -> Class {
    match (output, category) {
        ("int2out" | "int4out" | "int8out", _) => Class::Integer,
        ("numeric_out" | "float4out" | "float8out" | "cash_out", _) => Class::Number,
        ("date_out", _) => Class::Date,
        ("timestamp_out", _) => Class::Timestamp,
        ("timestamptz_out", _) => Class::Timestamptz,
        ("uuid_out", _) => Class::Uuid,
        ("json_out" | "jsonb_out", _) => Class::Json,
        ("byteaout", _) => Class::Bytes,
        ("array_out", _) => Class::Array,
        (_, "B") => Class::Boolean,
        (_, "D" | "T") => Class::Time,
        _ => Class::Text,
    }
}

pub(super) struct TableColumn {
    pub(super) name: String,
    pub(super) sql_type: SqlType,
    pub(super) is_generated: bool,
    pub(super) is_always_identity: bool,
    pub(super) has_sequence: bool,
    pub(super) is_key: bool,
}

pub(super) struct Table {
    pub(super) schema: String,
    pub(super) name: String,
    pub(super) exists: bool,
    pub(super) columns: Vec<TableColumn>,
}

impl Table {
    pub(super) fn look_up(connection: &mut Connection, inputs: &[Input], options: &Options) -> Result<Table> {
        let table = table_name(connection, inputs, options)?;
        let Some(schema) = table.schema_if_exists(connection)? else {
            if options.mode != Mode::Create {
                check_no_similar(connection, &table)?;
            }
            let schema = schema_of_new(connection, &table)?;
            return Ok(Table { schema, name: table.name, exists: false, columns: vec![] });
        };
        if options.mode == Mode::Create {
            let hint = "Choose --append, --replace or --upsert, or another --table.";
            return Err(Error::input(format!("the table {} exists", table.quoted())).settled_by("mode", hint));
        }
        let columns = columns(connection, &table.oid())?;
        Ok(Table { schema, name: table.name, exists: true, columns })
    }

    /// Returns the quoted name of a relation in the table's schema.
    pub(super) fn qualify(&self, name: &str) -> String {
        format!("{}.{}", escape_identifier(&self.schema), escape_identifier(name))
    }
}

fn table_name(connection: &mut Connection, inputs: &[Input], options: &Options) -> Result<TableName> {
    let name = match (&options.table, inputs) {
        (Some(name), _) => name.clone(),
        (None, [input]) => snake_case(&input.stem_and_extension().0),
        (None, _) => String::new(),
    };
    let table = TableName::resolve(connection, options.schema.as_deref(), &name)?;
    if table.name.is_empty() || table.name.len() > MAX_NAME_BYTES {
        let message = format!("the table needs a name of at most {MAX_NAME_BYTES} bytes");
        return Err(Error::input(message).settled_by("table", "Set --table."));
    }
    Ok(table)
}

/// Fails if the user has probably meant a table whose name has another case, or that is outside the search path.
fn check_no_similar(connection: &mut Connection, table: &TableName) -> Result<()> {
    let schemas = match &table.schema {
        Some(schema) => format!("nspname = {}", escape_literal(schema)),
        None => "nspname !~ '^pg_' AND nspname <> 'information_schema' AND pg_catalog.has_schema_privilege(n.oid, 'USAGE')".to_owned(),
    };
    let similar = connection.query(&format!(
        "SELECT pg_catalog.format('%I.%I', nspname, relname)
         FROM pg_catalog.pg_class JOIN pg_catalog.pg_namespace n ON n.oid = relnamespace
         WHERE relkind IN ('r', 'p') AND pg_catalog.lower(relname::text) = pg_catalog.lower({}) AND {schemas} ORDER BY 1 LIMIT 1",
        escape_literal(&table.name)
    ))?;
    let Some(similar) = similar.scalar() else { return Ok(()) };
    let hint = "Set --table to that name. To create a new table, leave out --append, --replace and --upsert.";
    Err(Error::input(format!("the table {} does not exist, but {similar} does", table.quoted()))
        .settled_by("table", hint))
}

fn schema_of_new(connection: &mut Connection, table: &TableName) -> Result<String> {
    let wanted = table.schema.as_deref().map_or("pg_catalog.current_schema()".to_owned(), escape_literal);
    let found =
        connection.query(&format!("SELECT nspname FROM pg_catalog.pg_namespace WHERE nspname = {wanted}"))?;
    found.scalar().map(str::to_owned).ok_or_else(|| match &table.schema {
        Some(schema) => Error::input(format!("the schema {} does not exist", escape_identifier(schema)))
            .settled_by(
                "schema",
                "Create it, or set --schema. With --schema, a dot in --table is part of the name.",
            ),
        None => Error::input("the search path has no schema").settled_by("schema", "Set --schema."),
    })
}

fn columns(connection: &mut Connection, oid: &str) -> Result<Vec<TableColumn>> {
    let rows = connection.query(&format!(
        "SELECT attname, pg_catalog.format_type(atttypid, atttypmod), typoutput, typcategory, attgenerated, attidentity,
           (SELECT pg_catalog.pg_get_expr(adbin, adrelid) FROM pg_catalog.pg_attrdef WHERE adrelid = {oid} AND adnum = attnum),
           EXISTS (SELECT FROM pg_catalog.pg_constraint WHERE conrelid = {oid} AND contype = 'p' AND attnum = ANY (conkey))
         FROM pg_catalog.pg_attribute JOIN pg_catalog.pg_type t ON t.oid = atttypid
         WHERE attrelid = {oid} AND attnum > 0 AND NOT attisdropped ORDER BY attnum"
    ))?;
    let columns =
        rows.texts().map(|[name, type_name, output, category, generated, identity, default, is_key]| {
            TableColumn {
                name: name.to_owned(),
                sql_type: SqlType::new(type_name, class(output, category)),
                is_generated: !generated.is_empty(),
                is_always_identity: identity == "a",
                has_sequence: !identity.is_empty() || default.starts_with("nextval("),
                is_key: is_key == "t",
            }
        });
    Ok(columns.collect())
}
