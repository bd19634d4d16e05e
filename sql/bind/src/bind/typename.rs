//! Type names as written, and types as messages name them.

use super::Binder;
use super::call::is_system;
use super::coerce::vector_element;
use super::names::Names;
use sql_catalog::catalog::{TypeDefinition, VirtualTable, virtual_named_in};
use sql_syntax::lexer::offset_of;
use sql_syntax::rewrite::OF_COLUMN;
use sql_types::registry::Registry;
use sql_types::types::{TypeRef, typmod_in};
use sql_types::{Oid, Result, SqlError, SqlState};
use sqlparser::ast::{
    ArrayElemTypeDef, CharacterLength, DataType, ExactNumberInfo, IntervalFields, ObjectName, TimezoneInfo,
    TypeModifier,
};

impl Binder<'_> {
    pub(super) fn type_name(&self, name: &DataType) -> Result<TypeRef> {
        sql_types::stack::check()?;
        let plain = |oid| Ok(self.ty(oid));
        if let Some(oid) = plain_name(name).and_then(|name| self.user_type(name, true)) {
            return plain(oid);
        }
        let time = |oid, precision: &Option<u64>| {
            let typmod = precision.map_or(-1, |p| p.min(6) as i32);
            Ok(self.ty(oid).with_typmod(typmod))
        };
        let with_zone = |zone: &TimezoneInfo| matches!(zone, TimezoneInfo::WithTimeZone | TimezoneInfo::Tz);
        match name {
            DataType::Bool | DataType::Boolean => plain(Oid::BOOL),
            DataType::Int2(_) | DataType::SmallInt(_) => plain(Oid::INT2),
            DataType::Int(_) | DataType::Int4(_) | DataType::Integer(_) => plain(Oid::INT4),
            DataType::Int8(_) | DataType::BigInt(_) => plain(Oid::INT8),
            DataType::Real | DataType::Float4 => plain(Oid::FLOAT4),
            DataType::Float8 | DataType::DoublePrecision | DataType::Double(_) => plain(Oid::FLOAT8),
            DataType::Float(info) => float(info).map(|oid| self.ty(oid)),
            DataType::Numeric(info) | DataType::Decimal(info) | DataType::Dec(info) => {
                Ok(self.ty(Oid::NUMERIC).with_typmod(numeric_typmod(info)?))
            }
            DataType::Text => plain(Oid::TEXT),
            DataType::Char(length) | DataType::Character(length) => {
                Ok(self.ty(Oid::BPCHAR).with_typmod(length_typmod(length, Some(1), "character")?))
            }
            DataType::Varchar(length)
            | DataType::CharVarying(length)
            | DataType::CharacterVarying(length)
            | DataType::Nvarchar(length) => {
                Ok(self.ty(Oid::VARCHAR).with_typmod(length_typmod(length, None, "varchar")?))
            }
            DataType::Uuid => plain(Oid::UUID),
            DataType::Bytea => plain(Oid::BYTEA),
            DataType::JSON => plain(Oid::JSON),
            DataType::JSONB => plain(Oid::JSONB),
            DataType::Regclass => plain(Oid::REGCLASS),
            DataType::Date => plain(Oid::DATE),
            DataType::Time(precision, zone) if with_zone(zone) => time(Oid::TIMETZ, precision),
            DataType::Time(precision, _) => time(Oid::TIME, precision),
            DataType::Timestamp(precision, zone) if with_zone(zone) => time(Oid::TIMESTAMPTZ, precision),
            DataType::Timestamp(precision, _) => time(Oid::TIMESTAMP, precision),
            DataType::Interval { fields, precision } => {
                Ok(self.ty(Oid::INTERVAL).with_typmod(interval_typmod(fields.as_ref(), *precision)))
            }
            DataType::Bit(length) => {
                Ok(self.ty(Oid::BIT).with_typmod(length.map_or(1, |l| l.min(i32::MAX as u64) as i32)))
            }
            DataType::BitVarying(length) | DataType::VarBit(length) => {
                Ok(self.ty(Oid::VARBIT).with_typmod(length.map_or(-1, |l| l.min(i32::MAX as u64) as i32)))
            }
            DataType::TsVector => self.named("tsvector", None),
            DataType::TsQuery => self.named("tsquery", None),
            DataType::Array(
                ArrayElemTypeDef::SquareBracket(element, _)
                | ArrayElemTypeDef::Qualified(element, _)
                | ArrayElemTypeDef::AngleBracket(element)
                | ArrayElemTypeDef::Parenthesis(element),
            ) => self.array_type(element),
            DataType::Custom(name, modifiers) if matches!(&modifiers[..], [TypeModifier::Identifier(it)] if it.value == OF_COLUMN) => {
                self.column_type(name).map(|ty| TypeRef { typmod: -1, ..ty })
            }
            DataType::Custom(name, modifiers) => self.custom_type(name, modifiers),
            other => self.named(&other.to_string().to_ascii_lowercase(), None),
        }
    }

    /// The type of `name 'literal'`, where plain `char` and `bit` imply no length.
    pub(super) fn literal_type(&self, name: &DataType) -> Result<TypeRef> {
        let ty = self.type_name(name)?;
        let is_plain = matches!(name, DataType::Char(None) | DataType::Character(None) | DataType::Bit(None));
        Ok(if is_plain { ty.with_typmod(-1) } else { ty })
    }

    /// `int[][]` is `int[]`.
    fn array_type(&self, element: &DataType) -> Result<TypeRef> {
        let element = self.type_name(element).map_err(|error| {
            let Some(start) =
                error.message().strip_suffix("\" does not exist").filter(|it| it.starts_with("type "))
            else {
                return error;
            };
            let missing =
                SqlError::new(error.code(), format!("{}[]\" does not exist", start.trim_end_matches("[]")));
            super::coerce::place(missing, error.fields().at)
        })?;
        if self.element_of(element.oid).is_some() {
            return Ok(element);
        }
        match self.array_of(element.oid) {
            Some(array) => Ok(TypeRef { oid: array, ..element }),
            None => Err(SqlError::new(
                SqlState::UNDEFINED_OBJECT,
                format!("could not find array type for data type {}", self.type_label(element.oid)),
            )),
        }
    }

    /// `table.column%TYPE`.
    pub(super) fn column_type(&self, column: &ObjectName) -> Result<TypeRef> {
        let mut table = column.clone();
        let name = table
            .0
            .pop()
            .and_then(|part| part.as_ident().map(|ident| ident.value.clone()))
            .unwrap_or_default();
        if table.0.is_empty() {
            let message = format!("improper %TYPE reference (too few dotted names): {name}");
            return Err(SqlError::new(SqlState::SYNTAX_ERROR, message));
        }
        let missing = |relation: &str| {
            let message = format!("column \"{name}\" of relation \"{relation}\" does not exist");
            SqlError::new(SqlState::UNDEFINED_COLUMN, message)
        };
        if let Some(catalog) = self.system_catalog(&table) {
            let column = catalog.columns_in(self.catalog_version()).iter().find(|it| it.name == name);
            return column.map(|it| it.ty).ok_or_else(|| missing(catalog.name));
        }
        let found = self.relation(&table)?;
        let shape = self.catalog.row_shape(sql_types::oid::derived::row_type(found.oid()));
        let field =
            shape.and_then(|shape| Some(shape.fields[shape.names.iter().position(|known| *known == name)?]));
        field.map(|field| field.ty).ok_or_else(|| missing(found.name()))
    }

    /// The system catalog or system view that a name means, unless a user's relation hides it.
    pub(super) fn system_catalog(&self, name: &ObjectName) -> Option<&'static VirtualTable> {
        let parts: Vec<&str> =
            name.0.iter().filter_map(|part| Some(part.as_ident()?.value.as_str())).collect();
        let table = virtual_named_in(self.catalog_version(), &parts)?;
        (parts.len() > 1 || !self.hides_catalog(table.name, None)).then_some(table)
    }

    fn custom_type(&self, name: &ObjectName, modifiers: &[TypeModifier]) -> Result<TypeRef> {
        let parts: Vec<(&str, bool, Option<usize>)> = name
            .0
            .iter()
            .filter_map(|p| p.as_ident())
            .map(|i| (i.value.as_str(), i.quote_style.is_some(), offset_of(i.span)))
            .collect();
        let at = parts.first().and_then(|p| p.2);
        let (schema, (last, quoted, _)) = match parts.as_slice() {
            [last] => (None, *last),
            [.., schema, last] => (Some(schema.0), *last),
            [] => return Err(SqlError::internal("a type name is empty")),
        };
        if let (None, false, "int" | "integer") = (schema, quoted, last) {
            return Ok(self.ty(Oid::INT4));
        }
        let alias = if schema.is_none() && !quoted { spelled(last) } else { None };
        let found = match alias {
            Some(oid) => Ok(self.ty(oid)),
            None => match schema {
                None => self.named(last, at),
                Some(schema) if is_system(schema) => match Registry::get().type_by_name(last) {
                    Some(row) => Ok(self.ty(row.oid)),
                    None if self.is_new() => self.user_type_in(schema, last, at),
                    // A stored text may have `pg_catalog` before a type of any schema.
                    None => self.user_type_in(schema, last, at).or_else(|_| self.named(last, at)),
                },
                Some(schema) => self.user_type_in(schema, last, at),
            },
        };
        let ty = found.map_err(|e| match at {
            Some(at) => e.at(at),
            None => e,
        })?;
        self.mention_type(name, ty.oid);
        let number = |modifier: &TypeModifier| match modifier {
            TypeModifier::Number(text, _) | TypeModifier::String(text) => text.trim().parse().ok(),
            TypeModifier::Identifier(_) => None,
        };
        let numbers: Vec<u64> = modifiers.iter().filter_map(number).collect();
        let typmod = match (ty.oid, numbers.as_slice()) {
            (_, []) => -1,
            (Oid::VARCHAR | Oid::BPCHAR, [n]) => *n as i32 + 4,
            (Oid::NUMERIC, [p]) => numeric_typmod(&ExactNumberInfo::Precision(*p))?,
            (Oid::NUMERIC, [p, s]) => numeric_typmod(&ExactNumberInfo::PrecisionAndScale(*p, *s as i64))?,
            (Oid::TIMESTAMP | Oid::TIMESTAMPTZ | Oid::TIME | Oid::TIMETZ, [p]) => (*p).min(6) as i32,
            (Oid::BIT | Oid::VARBIT, [n]) => *n as i32,
            (oid @ (Oid::VECTOR | Oid::HALFVEC | Oid::SPARSEVEC), numbers) => {
                let numbers = numbers.iter().map(|n| i32::try_from(*n).unwrap_or(i32::MAX));
                typmod_in(oid, &numbers.collect::<Vec<_>>())?
            }
            _ => {
                return Err(SqlError::new(
                    SqlState::SYNTAX_ERROR,
                    format!("type modifier is not allowed for type \"{last}\""),
                ));
            }
        };
        Ok(ty.with_typmod(typmod))
    }

    /// The type that an unqualified name means in place of a built-in one, or because there is none.
    fn user_type(&self, name: &str, is_builtin: bool) -> Option<Oid> {
        let find = |schema| self.catalog.type_named(schema, name);
        let found = self.stored_type(name).or_else(|| match is_builtin {
            true => self.hiding(find),
            false if self.is_new() => {
                self.session.searched(self.search_path, self.catalog).into_iter().find_map(find)
            }
            false => self.stored_extension_type(name).or_else(|| self.unbound(find)),
        });
        found.inspect(|oid| self.note_type(name, *oid))
    }

    /// A type by its unqualified catalog name.
    fn named(&self, name: &str, at: Option<usize>) -> Result<TypeRef> {
        let builtin = Registry::get().type_by_name(name).map(|row| row.oid);
        if let Some(oid) = self.user_type(name, builtin.is_some()).or(builtin) {
            return Ok(self.ty(oid));
        }
        let error = SqlError::new(SqlState::UNDEFINED_OBJECT, format!("type \"{name}\" does not exist"));
        Err(match at {
            Some(at) => error.at(at),
            None => error,
        })
    }

    /// A type of an extension that the text of a definition names, under whichever search path it was written.
    fn stored_extension_type(&self, name: &str) -> Option<Oid> {
        let mut found = self.catalog.extensions().filter_map(|it| self.catalog.user_type(it.schema, name));
        found.find(|oid| self.catalog.schema_by_extension(*oid).is_some())
    }

    fn user_type_in(&self, schema: &str, name: &str, at: Option<usize>) -> Result<TypeRef> {
        let place = |e: SqlError| match at {
            Some(at) => e.at(at),
            None => e,
        };
        let dotted = format!("{schema}.{name}");
        if let Some(oid) = self.stored_type(&dotted) {
            return Ok(self.ty(oid));
        }
        let Some(oid) = self.schema_named(schema) else {
            let message = format!("schema \"{schema}\" does not exist");
            return Err(place(SqlError::new(SqlState::INVALID_SCHEMA_NAME, message)));
        };
        if !self.is_stored() {
            self.require_usage(schema).map_err(place)?;
        }
        match self.catalog.type_named(oid, name) {
            Some(oid) => {
                self.note_type(&dotted, oid);
                Ok(self.ty(oid))
            }
            None => {
                let message = format!("type \"{schema}.{name}\" does not exist");
                Err(place(SqlError::new(SqlState::UNDEFINED_OBJECT, message)))
            }
        }
    }

    /// A type without modifier, with its collation.
    pub(super) fn ty(&self, oid: Oid) -> TypeRef {
        let collation = Registry::get().type_by_oid(oid).map_or(Oid::NONE, |row| row.collation);
        TypeRef { oid, typmod: -1, collation }
    }

    pub(super) fn element_of(&self, array: Oid) -> Option<Oid> {
        if array == Oid::RECORD_ARRAY {
            return Some(Oid::RECORD);
        }
        if let Some(element) = Registry::get().array_element(array).or_else(|| vector_element(array)) {
            return Some(element);
        }
        self.catalog.user_array_element(array)
    }

    pub(super) fn array_of(&self, element: Oid) -> Option<Oid> {
        if let Some(array) = Registry::get().array_of(element) {
            return Some(array);
        }
        self.catalog.user_array_of(element)
    }

    /// What expressions see of a type: a domain's values are those of its base type.
    pub(super) fn base_type(&self, ty: TypeRef) -> TypeRef {
        self.catalog.base_type(ty)
    }

    pub(super) fn is_enum(&self, oid: Oid) -> bool {
        let ty = self.catalog.type_by_oid(oid);
        ty.is_some_and(|ty| matches!(ty.definition, TypeDefinition::Enum { .. }))
    }

    /// An enum or an array of one.
    pub(super) fn is_user_defined(&self, oid: Oid) -> bool {
        oid >= Oid::FIRST_USER
    }

    /// Category and whether the type is preferred in it.
    pub(super) fn category(&self, oid: Oid) -> (char, bool) {
        match Registry::get().type_by_oid(oid) {
            Some(row) => (row.category, row.preferred),
            None if self.is_enum(oid) => ('E', false),
            None if self.element_of(oid).is_some() => ('A', false),
            None if self.catalog.is_row_type(oid) => ('C', false),
            None if Registry::get().range(oid).is_some() => ('R', false),
            None => ('U', false),
        }
    }

    /// The type's name as messages show it (`integer`, `character varying`, `text[]`).
    pub(super) fn type_label(&self, oid: Oid) -> String {
        let name = match oid {
            Oid::BOOL => "boolean",
            Oid::INT2 => "smallint",
            Oid::INT4 => "integer",
            Oid::INT8 => "bigint",
            Oid::FLOAT4 => "real",
            Oid::FLOAT8 => "double precision",
            Oid::VARCHAR => "character varying",
            Oid::BPCHAR => "character",
            Oid::CHAR => "\"char\"",
            Oid::TIME => "time without time zone",
            Oid::TIMETZ => "time with time zone",
            Oid::TIMESTAMP => "timestamp without time zone",
            Oid::TIMESTAMPTZ => "timestamp with time zone",
            Oid::VARBIT => "bit varying",
            Oid::ANY => "\"any\"",
            _ => {
                if let Some(element) = self.element_of(oid) {
                    return format!("{}[]", self.type_label(element));
                }
                if let Some(row) = Registry::get().type_by_oid(oid).filter(|row| !row.is_of_extension()) {
                    return row.name.to_owned();
                }
                return Names { catalog: self.catalog, session: self.session }.format_type(oid, -1);
            }
        };
        name.to_owned()
    }
}

/// The name of a type that the parser knows, but that is no keyword of PostgreSQL's grammar: another type can hide it.
fn plain_name(ty: &DataType) -> Option<&'static str> {
    Some(match ty {
        DataType::Bool => "bool",
        DataType::Int2(None) => "int2",
        DataType::Int4(None) => "int4",
        DataType::Int8(None) => "int8",
        DataType::Float4 => "float4",
        DataType::Float8 => "float8",
        DataType::Text => "text",
        DataType::Uuid => "uuid",
        DataType::Bytea => "bytea",
        DataType::JSONB => "jsonb",
        DataType::Regclass => "regclass",
        DataType::Date => "date",
        _ => return None,
    })
}

/// The grammar's own spellings that are not catalog names.
fn spelled(name: &str) -> Option<Oid> {
    Some(match name {
        "int" | "integer" => Oid::INT4,
        "bigint" => Oid::INT8,
        "smallint" => Oid::INT2,
        "real" => Oid::FLOAT4,
        "float" => Oid::FLOAT8,
        "boolean" => Oid::BOOL,
        "decimal" | "dec" => Oid::NUMERIC,
        "char" | "character" | "nchar" => Oid::BPCHAR,
        _ => return None,
    })
}

fn float(info: &ExactNumberInfo) -> Result<Oid> {
    match info {
        ExactNumberInfo::Precision(0) => Err(SqlError::new(
            SqlState::INVALID_PARAMETER_VALUE,
            "precision for type float must be at least 1 bit",
        )),
        ExactNumberInfo::Precision(1..=24) => Ok(Oid::FLOAT4),
        ExactNumberInfo::None | ExactNumberInfo::Precision(25..=53) => Ok(Oid::FLOAT8),
        _ => Err(SqlError::new(
            SqlState::INVALID_PARAMETER_VALUE,
            "precision for type float must be less than 54 bits",
        )),
    }
}

fn numeric_typmod(info: &ExactNumberInfo) -> Result<i32> {
    let (precision, scale) = match info {
        ExactNumberInfo::None => return Ok(-1),
        ExactNumberInfo::Precision(p) => (*p, 0),
        ExactNumberInfo::PrecisionAndScale(p, s) => (*p, *s),
    };
    if !(1..=1000).contains(&precision) {
        let message = format!("NUMERIC precision {precision} must be between 1 and 1000");
        return Err(SqlError::new(SqlState::INVALID_PARAMETER_VALUE, message));
    }
    if !(-1000..=1000).contains(&scale) {
        let message = format!("NUMERIC scale {scale} must be between -1000 and 1000");
        return Err(SqlError::new(SqlState::INVALID_PARAMETER_VALUE, message));
    }
    Ok((((precision as i32) << 16) | (scale as i32 & 0x7ff)) + 4)
}

fn length_typmod(length: &Option<CharacterLength>, default: Option<i32>, name: &str) -> Result<i32> {
    let length = match length {
        Some(CharacterLength::IntegerLength { length, .. }) => *length,
        Some(CharacterLength::Max) | None => return Ok(default.map_or(-1, |d| d + 4)),
    };
    let fail = |message: String| Err(SqlError::new(SqlState::INVALID_PARAMETER_VALUE, message));
    let name = if name == "character" { "char" } else { name };
    match length {
        0 => fail(format!("length for type {name} must be at least 1")),
        1..=10_485_760 => Ok(length as i32 + 4),
        _ => fail(format!("length for type {name} cannot exceed 10485760")),
    }
}

/// The field mask and precision as in PostgreSQL's `interval` typmod.
pub(super) fn interval_typmod(fields: Option<&IntervalFields>, precision: Option<u64>) -> i32 {
    const YEAR: i32 = 1 << 2;
    const MONTH: i32 = 1 << 1;
    const DAY: i32 = 1 << 3;
    const HOUR: i32 = 1 << 10;
    const MINUTE: i32 = 1 << 11;
    const SECOND: i32 = 1 << 12;
    const FULL_RANGE: i32 = 0x7fff;
    const FULL_PRECISION: i32 = 0xffff;
    let mask = match fields {
        None if precision.is_none() => return -1,
        None => FULL_RANGE,
        Some(IntervalFields::Year) => YEAR,
        Some(IntervalFields::Month) => MONTH,
        Some(IntervalFields::Day) => DAY,
        Some(IntervalFields::Hour) => HOUR,
        Some(IntervalFields::Minute) => MINUTE,
        Some(IntervalFields::Second) => SECOND,
        Some(IntervalFields::YearToMonth) => YEAR | MONTH,
        Some(IntervalFields::DayToHour) => DAY | HOUR,
        Some(IntervalFields::DayToMinute) => DAY | HOUR | MINUTE,
        Some(IntervalFields::DayToSecond) => DAY | HOUR | MINUTE | SECOND,
        Some(IntervalFields::HourToMinute) => HOUR | MINUTE,
        Some(IntervalFields::HourToSecond) => HOUR | MINUTE | SECOND,
        Some(IntervalFields::MinuteToSecond) => MINUTE | SECOND,
    };
    (mask << 16) | precision.map_or(FULL_PRECISION, |p| p.min(6) as i32)
}
