//! Columns as CREATE TABLE and ADD COLUMN declare them.

use super::identity::require_integer;
use crate::ddl::binding::{self, ExprSite, bind_text, check_constants, check_place, usable_type};
use crate::ddl::names::{fold, made_up};
use crate::ddl::stored::{self, StoredText, for_children};
use crate::ddl::{composite, constraint, sequence, volatility};
use sql_bind::bind::system_column_number;
use sql_catalog::catalog::sequences::Purpose;
use sql_catalog::catalog::{Column, ColumnHints, Identity, Persistence, SequenceDescriptor, TableDescriptor};
use sql_runtime::access::ExecContext;
use sql_syntax::ddl::{NotNullClause, SequenceOption};
use sql_syntax::newer::{column_hint, is_not_null};
use sql_syntax::sequence_name;
use sql_system::pgcatalog::expression::columns_read;
use sql_types::types::TypeRef;
use sql_types::{Oid, Result, SqlError, SqlState};
use sqlparser::ast::{
    ColumnDef, ColumnOption, ColumnOptionDef, DataType, GeneratedAs, GeneratedExpressionMode, TableConstraint,
};

/// PostgreSQL's limit of columns, the dropped ones among them.
const MAX_COLUMNS: usize = 1600;

/// A table being defined: its descriptor, and what has to be made with it.
#[derive(Default)]
pub(in crate::ddl) struct Definition {
    pub(in crate::ddl) table: TableDescriptor,
    pub(in crate::ddl) constraints: Vec<TableConstraint>,
    pub(in crate::ddl) sequences: Vec<SequenceDescriptor>,
    /// These are declared once all columns are known.
    pub(in crate::ddl) not_nulls: Vec<NotNullClause>,
    /// The numbers of the columns that the statement names, in its order.
    pub(in crate::ddl) declared: Vec<i16>,
    /// Those that declare a default, even NULL.
    pub(in crate::ddl) with_default: Vec<i16>,
}

impl Definition {
    pub(in crate::ddl) fn of(table: TableDescriptor) -> Definition {
        Definition { table, ..Definition::default() }
    }

    /// Adds one column; its constraints join the table's, its sequence the definition's.
    pub(in crate::ddl) async fn add_column(
        &mut self,
        given: &ColumnDef,
        cx: &mut ExecContext<'_>,
    ) -> Result<()> {
        let serial = serial_type(&given.data_type);
        let ty = serial.map_or_else(|| usable_type(cx, &given.data_type), |oid| Ok(TypeRef::of(oid)))?;
        reject_contradictions(&self.table, given, serial.is_some())?;
        let number = self.declare(Column::new(0, fold(&given.name), ty), cx)?;
        if let Some(ty) = serial {
            let sequence = self.add_sequence(number, ty, &[], cx).await?;
            let column = self.column(number);
            (column.not_null, column.default) = (true, Some(StoredText::nextval(sequence).to_string()));
            self.with_default.push(number);
        }
        for option in &given.options {
            self.apply(number, option, cx).await?;
        }
        Ok(())
    }

    /// Takes a column as the table's own; its number. It takes the place of an inherited one of its name.
    pub(in crate::ddl) fn declare(&mut self, column: Column, cx: &ExecContext<'_>) -> Result<i16> {
        reject_system_name(&column.name)?;
        let own_row = sql_types::oid::derived::row_type(self.table.oid);
        composite::reject_column(cx.txn.catalog().snapshot(), &column.name, column.ty, own_row)?;
        let number = match self.table.column_named(&column.name).map(|known| (known.number, known.inherited))
        {
            Some((number, true)) => {
                *self.column(number) = Column { number, ..column };
                number
            }
            Some(_) => return Err(twice(&column.name)),
            None => push(&mut self.table, column)?,
        };
        self.declared.push(number);
        Ok(number)
    }

    /// Takes what is said of a column that the table has from elsewhere; `kind`: tables like it.
    pub(in crate::ddl) async fn add_options(
        &mut self,
        given: &ColumnDef,
        kind: &str,
        cx: &mut ExecContext<'_>,
    ) -> Result<()> {
        let name = fold(&given.name);
        let missing =
            || SqlError::new(SqlState::UNDEFINED_COLUMN, format!("column \"{name}\" does not exist"));
        let number = self.table.column_named(&name).ok_or_else(missing)?.number;
        if self.declared.contains(&number) {
            return Err(twice(&name));
        }
        self.declared.push(number);
        reject_contradictions(&self.table, given, false)?;
        for option in &given.options {
            let what = match source_of(&option.option) {
                Some(ValueSource::Identity) => "identity",
                Some(ValueSource::Generation)
                    if self.table.partition.is_some() && cx.info.behavior().children_override_generation =>
                {
                    let inherited = self.column(number).clone();
                    self.apply(number, option, cx).await?;
                    require_same_generation(
                        &inherited,
                        self.column(number),
                        SqlState::INVALID_COLUMN_DEFINITION,
                    )?;
                    continue;
                }
                Some(ValueSource::Generation) => "generated",
                // Its texts sort as they do where it comes from.
                _ if matches!(option.option, ColumnOption::Collation(_)) => continue,
                Some(ValueSource::Default) if self.column(number).generated.is_some() => {
                    let message =
                        format!("column \"{name}\" inherits from generated column but specifies default");
                    return Err(SqlError::new(SqlState::INVALID_COLUMN_DEFINITION, message));
                }
                _ => {
                    self.apply(number, option, cx).await?;
                    continue;
                }
            };
            let message = format!("{what} columns are not supported on {kind}");
            return Err(SqlError::new(SqlState::FEATURE_NOT_SUPPORTED, message));
        }
        Ok(())
    }

    fn column(&mut self, number: i16) -> &mut Column {
        &mut self.table.columns[number as usize - 1]
    }

    async fn apply(&mut self, number: i16, given: &ColumnOptionDef, cx: &mut ExecContext<'_>) -> Result<()> {
        let column = self.column(number);
        match &given.option {
            ColumnOption::Null => {}
            option if is_not_null(option) => {
                // PostgreSQL 15 discards the name.
                let name = given.name.clone().filter(|_| cx.info.behavior().has_not_null_constraints);
                let no_inherit = *option != ColumnOption::NotNull;
                let clause = NotNullClause { name, no_inherit, ..NotNullClause::of(&column.name) };
                self.not_nulls.push(clause);
            }
            option if let Some(hint) = column_hint(option) => {
                let name = column.name.clone();
                crate::ddl::hint::set(cx, &mut self.table, &name, &hint)?;
            }
            ColumnOption::Default(expr) => {
                column.default = stored::default_text(cx, expr, column.ty)?;
                self.with_default.push(number);
            }
            ColumnOption::Collation(collation) => {
                column.ty = binding::collated(cx, column.ty, Some(collation))?
            }
            ColumnOption::Generated {
                generation_expr: Some(expr),
                sequence_options: None,
                generation_expr_mode,
                ..
            } => {
                column.is_virtual = *generation_expr_mode == Some(GeneratedExpressionMode::Virtual);
                column.is_computed_on_read = column.is_virtual;
                column.generated = Some(expr.to_string());
                self.with_default.push(number);
            }
            option @ ColumnOption::Generated { generated_as, sequence_options, .. } => {
                let always = matches!(generated_as, GeneratedAs::Always);
                column.identity = Some(if always { Identity::Always } else { Identity::ByDefault });
                column.not_null = true;
                let ty = require_integer(column.ty.oid)?;
                let mut options = sequence::of_column(sequence_options.as_deref().unwrap_or(&[]))?;
                options.extend(sequence_name(option).map(SequenceOption::Name));
                self.add_sequence(number, ty, &options, cx).await?;
            }
            option => {
                let constraint = constraint::of_column(option, &column.name, given.name.as_ref())
                    .ok_or_else(|| SqlError::not_built(format!("column option {option}")))?;
                self.constraints.push(constraint);
            }
        }
        Ok(())
    }

    /// Plans the sequence of a serial or identity column; its OID.
    pub(in crate::ddl) async fn add_sequence(
        &mut self,
        number: i16,
        ty: Oid,
        options: &[SequenceOption],
        cx: &mut ExecContext<'_>,
    ) -> Result<Oid> {
        let (table, column) = (&self.table, self.table.columns[number as usize - 1].name.clone());
        let planned = &self.sequences;
        let catalog = cx.txn.catalog().snapshot();
        let taken = |name: &str| planned.iter().any(|s| s.name == name);
        let name = made_up(catalog, table.schema, &table.name, &[&column], "seq", taken);
        let oid = cx.node.next_oid().await?;
        let mut sequence = SequenceDescriptor {
            oid,
            database: self.table.database,
            name,
            schema: self.table.schema,
            owner: self.table.owner,
            owned_by: Some((self.table.oid, number)),
            temporary: self.table.persistence == Persistence::Temporary,
            unlogged: self.table.persistence == Persistence::Unlogged,
            ..sequence::of_type(ty)
        };
        sequence::apply(&mut sequence, options, Purpose::New, cx).await?;
        self.sequences.push(sequence);
        self.not_nulls.push(NotNullClause::of(&column));
        Ok(oid)
    }
}

/// Fails with 54011 if a table or a view cannot have that many columns.
pub(in crate::ddl) fn check_count(columns: usize) -> Result<()> {
    if columns > MAX_COLUMNS {
        let message = format!("tables can have at most {MAX_COLUMNS} columns");
        return Err(SqlError::new(SqlState::TOO_MANY_COLUMNS, message));
    }
    Ok(())
}

/// Puts a column behind the others; the number that it gets.
pub(in crate::ddl) fn push(table: &mut TableDescriptor, column: Column) -> Result<i16> {
    check_count(table.columns.len() + 1)?;
    let number = table.columns.len() as i16 + 1;
    table.columns.push(Column { number, ..column });
    Ok(number)
}

/// A column as the children of its table get it. Only partitions can share an identity.
pub(in crate::ddl) fn handed_down(
    cx: &ExecContext<'_>,
    parent: &TableDescriptor,
    column: &Column,
) -> Result<Column> {
    Ok(Column {
        not_null: column.hands_down_not_null(),
        default: column.default.clone(),
        generated: column.generated.as_ref().map(|text| for_children(cx, parent, text)).transpose()?,
        hints: ColumnHints { statistics_target: None, ..column.hints },
        inherited: true,
        identity: column.identity.filter(|_| super::identity::reaches_partitions(cx, parent)),
        is_virtual: column.is_virtual,
        is_computed_on_read: column.is_computed_on_read,
        ..Column::new(0, column.name.clone(), column.ty)
    })
}

/// A child's column is generated in the same way as its parent's, or neither is.
pub(in crate::ddl) fn require_same_generation(
    inherited: &Column,
    own: &Column,
    code: SqlState,
) -> Result<()> {
    let fault = match (&inherited.generated, &own.generated) {
        (None, Some(_)) if code == SqlState::INVALID_COLUMN_DEFINITION => {
            let message = format!("child column \"{}\" specifies generation expression", own.name);
            return Err(SqlError::new(code, message));
        }
        (None, Some(_)) => "in child table must not be a generated column",
        (Some(_), Some(_)) if inherited.is_virtual != own.is_virtual => {
            "inherits from generated column of different kind"
        }
        _ => return Ok(()),
    };
    Err(SqlError::new(code, format!("column \"{}\" {fault}", own.name)))
}

fn twice(name: &str) -> SqlError {
    SqlError::new(SqlState::DUPLICATE_COLUMN, format!("column \"{name}\" specified more than once"))
}

/// Reports 42701 for a name that every table has a column of.
pub(in crate::ddl) fn reject_system_name(name: &str) -> Result<()> {
    if system_column_number(name).is_none() {
        return Ok(());
    }
    let message = format!("column name \"{name}\" conflicts with a system column name");
    Err(SqlError::new(SqlState::DUPLICATE_COLUMN, message))
}

/// The source of a value that a statement omits.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum ValueSource {
    Default,
    Identity,
    Generation,
}

fn source_of(option: &ColumnOption) -> Option<ValueSource> {
    match option {
        ColumnOption::Default(_) => Some(ValueSource::Default),
        ColumnOption::Generated { generation_expr: Some(_), sequence_options: None, .. } => {
            Some(ValueSource::Generation)
        }
        ColumnOption::Generated { .. } => Some(ValueSource::Identity),
        _ => None,
    }
}

/// Reports 42601 for options of a column that exclude each other.
fn reject_contradictions(table: &TableDescriptor, given: &ColumnDef, is_serial: bool) -> Result<()> {
    let options = || given.options.iter().map(|given| &given.option);
    let mut sources: Vec<ValueSource> =
        options().filter_map(source_of).chain(is_serial.then_some(ValueSource::Default)).collect();
    sources.sort_unstable();
    let not_null = is_serial || sources.contains(&ValueSource::Identity) || options().any(is_not_null);
    let fault = match sources[..] {
        [ValueSource::Default, ValueSource::Default, ..] => "multiple default values specified",
        [ValueSource::Default, ValueSource::Identity, ..] => "both default and identity specified",
        [ValueSource::Default, ValueSource::Generation, ..] => {
            "both default and generation expression specified"
        }
        [ValueSource::Identity, ValueSource::Identity, ..] => "multiple identity specifications",
        [ValueSource::Identity, _, ..] => "both identity and generation expression specified",
        [ValueSource::Generation, _, ..] => "multiple generation clauses specified",
        _ if not_null && options().any(|it| matches!(it, ColumnOption::Null)) => {
            "conflicting NULL/NOT NULL declarations"
        }
        _ => return Ok(()),
    };
    let message = format!("{fault} for column \"{}\" of table \"{}\"", fold(&given.name), table.name);
    Err(SqlError::new(SqlState::SYNTAX_ERROR, message))
}

/// A generated column is made of the row's own values, and always the same.
pub(in crate::ddl) fn settle_generated(
    table: &mut TableDescriptor,
    at: usize,
    cx: &ExecContext<'_>,
) -> Result<()> {
    let Some(text) = table.columns[at].generated.clone() else { return Ok(()) };
    let text = stored::stored_value_text(cx, text, Some(&*table), table.columns[at].ty)?;
    let written = check_place(cx, ExprSite::Generated, &text, Some(&*table))?;
    let read = columns_read(&written);
    let rejected = |message: &str| SqlError::new(SqlState::INVALID_OBJECT_DEFINITION, message);
    if read.contains(&0) {
        return Err(rejected("cannot use whole-row variable in column generation expression")
            .with_detail("This would cause the generated column to depend on its own value."));
    }
    if let Some(other) =
        read.iter().filter_map(|number| table.column(*number)).find(|it| it.generated.is_some())
    {
        let message =
            format!("cannot use generated column \"{}\" in column generation expression", other.name);
        return Err(
            rejected(&message).with_detail("A generated column cannot reference another generated column.")
        );
    }
    super::virtuals::reject_user_defined(&table.columns[at], &written)?;
    let expr = bind_text(cx, &text, Some(&*table), table.columns[at].ty)?;
    check_constants(cx, &text, Some(&*table))?;
    if volatility::stored_may_change(cx, table, &text, &expr)? {
        return Err(rejected("generation expression is not immutable"));
    }
    table.columns[at].generated =
        Some(StoredText::new(&text).unqualified(cx.txn.catalog().snapshot(), table));
    Ok(())
}

/// The integer type behind serial, or `None`.
fn serial_type(ty: &DataType) -> Option<Oid> {
    let DataType::Custom(name, modifiers) = ty else { return None };
    if !modifiers.is_empty() {
        return None;
    }
    match name.to_string().to_lowercase().as_str() {
        "smallserial" | "serial2" => Some(Oid::INT2),
        "serial" | "serial4" => Some(Oid::INT4),
        "bigserial" | "serial8" => Some(Oid::INT8),
        _ => None,
    }
}
