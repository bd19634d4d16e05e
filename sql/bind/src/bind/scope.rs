//! Name scopes: resolves columns and relations in a query level and its outer levels.

use super::Binder;
use super::NameConflict;
use super::coerce::place;
use super::row_key::record_of;
use super::subfield::AssignedParts;
use sql_catalog::catalog::{Descriptor, SCHEMA_KEY, virtual_named, virtual_table_by_oid};
use sql_catalog::ir::{ColumnRef, Expr, ExprKind, FromEntry, FromIndex, FromKind, Offset, Query};
use sql_catalog::privilege::object::{denied, require_schema};
use sql_syntax::lexer::offset_of;
use sql_syntax::plpgsql::program::qualified;
use sql_syntax::words::{ObjectKind, Privileges};
use sql_types::oid::derived::row_type;
use sql_types::types::{TypeRef, record};
use sql_types::{Oid, Result, SqlError, SqlState};
use sqlparser::ast::{Ident, ObjectName};
use std::cell::Cell;
use std::sync::Arc;

/// The clause that contains an expression, which decides what is allowed in it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Clause {
    Select,
    Where,
    Having,
    JoinOn,
    From,
    GroupBy,
    OrderBy,
    DistinctOn,
    Limit,
    Offset,
    Values,
    Update,
    Returning,
    Default,
    Filter,
    Window,
    Aggregate,
    MergeWhen,
    TriggerWhen,
    Execute,
    Call,
}

impl Clause {
    /// How messages name the place where aggregates are not allowed; `None`: they are.
    pub(super) fn rejects_aggregates(self) -> Option<&'static str> {
        Some(match self {
            Clause::Select | Clause::Having | Clause::OrderBy | Clause::DistinctOn | Clause::Window => {
                return None;
            }
            Clause::Where => "WHERE",
            Clause::JoinOn => "JOIN conditions",
            Clause::From => "functions in FROM",
            Clause::GroupBy => "GROUP BY",
            Clause::Limit => "LIMIT",
            Clause::Offset => "OFFSET",
            Clause::Values => "VALUES",
            Clause::Update => "UPDATE",
            Clause::Returning => "RETURNING",
            Clause::Default => "DEFAULT expressions",
            Clause::Filter => "FILTER",
            Clause::MergeWhen => "MERGE WHEN conditions",
            Clause::TriggerWhen => "trigger WHEN conditions",
            Clause::Execute => "EXECUTE parameters",
            Clause::Call => "CALL arguments",
            Clause::Aggregate => return None,
        })
    }

    /// How messages name the place where functions that return sets are not allowed; `None`: they are.
    pub(super) fn rejects_sets(self) -> Option<&'static str> {
        match self {
            Clause::Having => Some("HAVING"),
            Clause::From | Clause::GroupBy | Clause::Values | Clause::Window => None,
            other => other.rejects_aggregates(),
        }
    }

    pub(super) fn allows_windows(self) -> bool {
        matches!(self, Clause::Select | Clause::OrderBy | Clause::DistinctOn)
    }

    /// How messages name it.
    pub(super) fn label(self) -> &'static str {
        match self {
            Clause::Select => "SELECT",
            Clause::Having => "HAVING",
            Clause::OrderBy => "ORDER BY",
            Clause::DistinctOn => "DISTINCT ON",
            Clause::Window => "window definitions",
            Clause::Aggregate => "aggregate function calls",
            other => other.rejects_aggregates().unwrap_or("this clause"),
        }
    }
}

/// One query level while it is being bound.
#[derive(Default)]
pub(super) struct Level {
    pub(super) query: Query,
    pub(super) items: Vec<Item>,
    /// The first item of the join with an alias that is being bound: its names do not clash with earlier ones.
    pub(super) namespace_start: usize,
    pub(super) ctes: Vec<CteName>,
    /// WINDOW names and their index in `query.windows`.
    pub(super) windows: Vec<(String, u32)>,
    pub(super) assigned_parts: AssignedParts,
    pub(super) has_aggregates: bool,
    /// Its GROUP BY has grouping sets. This is known before the select list is bound.
    pub(super) has_grouping_sets: bool,
    /// The positions of the outputs that are keys of its grouping sets.
    pub(super) key_outputs: Vec<usize>,
    /// One of its aggregates is written inside a subquery.
    pub(super) has_aggregates_in_subqueries: bool,
    /// The clause of the expression whose subquery is being bound.
    pub(super) subquery_clause: Option<Clause>,
    /// In RETURNING, these names mean the target's old or new row.
    pub(super) row_aliases: Vec<(String, Oid)>,
    /// The RETURNING of a MERGE is being bound.
    pub(super) returns_merged: bool,
}

/// A CTE as later names see it.
pub(super) struct CteName {
    pub(super) name: String,
    pub(super) columns: Vec<(String, TypeRef)>,
    pub(super) index: u32,
    pub(super) meaning: CteMeaning,
    /// How many of the last columns SEARCH and CYCLE have added.
    pub(super) added: usize,
    /// References to the working table, or to a query that is not bound yet.
    pub(super) references: Cell<u32>,
}

impl CteName {
    pub(super) fn new(
        name: &str,
        columns: Vec<(String, TypeRef)>,
        index: u32,
        meaning: CteMeaning,
    ) -> CteName {
        CteName { name: name.to_owned(), columns, index, meaning, added: 0, references: Cell::new(0) }
    }
}

/// What reading a CTE gives.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum CteMeaning {
    Rows,
    /// The working table, while its own recursive term is bound.
    Working,
    /// An error: its non-recursive term is being bound.
    TooEarly,
    /// An error: its body is no UNION.
    NotRecursive,
    /// An error: the CTE is a modification. Holds the position of its name.
    Modifying(Offset),
    /// The CTE comes later in a WITH RECURSIVE and must be bound first.
    Later,
    /// A modification without RETURNING cannot be read.
    Nothing,
}

/// A named FROM item.
pub(super) struct Item {
    pub(super) alias: String,
    pub(super) range: FromIndex,
    pub(super) columns: Vec<ItemColumn>,
    /// Its columns are found without qualification (a merged join hides its sides' columns).
    pub(super) columns_visible: bool,
    /// It is found by its name.
    pub(super) named: bool,
    /// Already in FROM but only LATERAL items may look at it.
    pub(super) lateral_only: bool,
    /// Hidden by an intervening RIGHT or FULL JOIN.
    pub(super) wrong_join: bool,
    pub(super) table: Option<Arc<Descriptor>>,
    pub(super) has_system_columns: bool,
}

#[derive(Clone)]
pub(super) struct ItemColumn {
    pub(super) name: String,
    /// What the name stands for, in terms of this level.
    pub(super) expr: Expr,
}

/// System columns of a table: name, number and type.
const SYSTEM_COLUMNS: [(&str, i16, Oid); 6] = [
    ("ctid", -1, Oid::TID),
    ("xmin", -2, Oid::XID),
    ("cmin", -3, Oid::CID),
    ("xmax", -4, Oid::XID),
    ("cmax", -5, Oid::CID),
    ("tableoid", -6, Oid::OID),
];

/// The type of a system column by its number; `None` for an ordinary column.
pub fn system_column_type(number: i16) -> Option<TypeRef> {
    SYSTEM_COLUMNS.iter().find(|c| c.1 == number).map(|c| TypeRef::of(c.2))
}

pub fn system_column_number(name: &str) -> Option<i16> {
    SYSTEM_COLUMNS.iter().find(|c| c.0 == name).map(|c| c.1)
}

pub fn system_column_name(number: i16) -> Option<&'static str> {
    SYSTEM_COLUMNS.iter().find(|c| c.1 == number).map(|c| c.0)
}

impl Binder<'_> {
    pub(super) fn push_level(&mut self) {
        self.levels.push(Level::default());
    }

    pub(super) fn pop_level(&mut self) -> Query {
        self.levels.pop().map(|level| level.query).unwrap_or_default()
    }

    pub(super) fn level(&mut self) -> &mut Level {
        if self.levels.is_empty() {
            self.push_level();
        }
        let last = self.levels.len() - 1;
        &mut self.levels[last]
    }

    /// Adds a range to the level, and its item; gives its index.
    pub(super) fn add_range(&mut self, entry: FromEntry, table: Option<Arc<Descriptor>>) -> FromIndex {
        let level = self.level();
        let range = FromIndex(level.query.ranges.len() as u32);
        let columns = entry
            .columns
            .iter()
            .map(|c| {
                let column = ColumnRef { levels_up: 0, range, column: c.number };
                ItemColumn { name: c.name.clone(), expr: Expr::new(ExprKind::Column(column), c.ty) }
            })
            .collect();
        let has_system_columns = matches!(table.as_deref(), Some(Descriptor::Table(_)))
            || matches!(entry.kind, FromKind::Virtual(_));
        level.items.push(Item {
            alias: entry.alias.clone(),
            range,
            columns,
            columns_visible: true,
            named: true,
            lateral_only: false,
            wrong_join: false,
            table,
            has_system_columns,
        });
        level.query.ranges.push(entry);
        range
    }

    /// Adds a table as a range; without `visible`, its columns need qualification.
    pub(super) fn add_table(
        &mut self,
        descriptor: &Arc<Descriptor>,
        alias: String,
        visible: bool,
    ) -> Result<FromIndex> {
        let Descriptor::Table(table) = &**descriptor else {
            return Err(SqlError::internal("not a table"));
        };
        let columns = self.table_columns("", table);
        let is_view = self.catalog.view(table.oid).is_some();
        let entry = FromEntry { kind: FromKind::Table(descriptor.clone()), alias, columns };
        let range = self.add_range(entry, Some(descriptor.clone()));
        if let Some(item) = self.level().items.last_mut() {
            item.columns_visible = visible;
            item.has_system_columns = !is_view;
        }
        Ok(range)
    }

    /// A column by its unqualified name.
    pub(super) fn column(&mut self, name: &Ident) -> Result<Expr> {
        self.unqualified(name).map(|column| self.handed_out(column))
    }

    fn unqualified(&mut self, name: &Ident) -> Result<Expr> {
        let at = offset_of(name.span);
        match (self.find_column(&name.value, at)?, self.variable(&name.value, at)) {
            (Some(found), Some(_)) if self.params.conflict == NameConflict::Column => return Ok(found),
            (Some(_), Some(found)) if self.params.conflict == NameConflict::Variable => return Ok(found),
            (Some(_), Some(_)) => {
                return Err(ambiguous(&name.value, at)
                    .with_detail("It could refer to either a PL/pgSQL variable or a table column."));
            }
            (Some(found), None) | (None, Some(found)) => return Ok(found),
            (None, None) => {}
        }
        // The name of a table stands for its row.
        if let Some((up, item)) = self.find_item(&name.value) {
            return self.in_row_version(&name.value, up, self.whole_row(up, item, at));
        }
        Err(self.missing_column(None, &name.value, at))
    }

    /// A parameter that has a name; for a record its whole row.
    fn variable(&mut self, name: &str, at: Offset) -> Option<Expr> {
        let n = self.params.find(name)?;
        Some(self.named_param(n).with_at(at))
    }

    fn named_param(&mut self, n: u16) -> Expr {
        let oid = self.params.get(n);
        let ty = self.param_type(n, oid);
        let ty = match oid {
            Oid::RECORD => ty.with_typmod(record::shape(self.params.fields(n).map(|(name, _)| name))),
            _ => ty,
        };
        Expr::new(ExprKind::Param(n), ty)
    }

    /// The fields of a record that is a parameter; none for any other.
    pub(super) fn param_fields(&self, n: u16) -> Vec<(String, Expr)> {
        let field = |(name, n): (&str, u16)| {
            let ty = self.params.types.get(usize::from(n) - 1).copied().unwrap_or(Oid::UNKNOWN);
            (name.to_owned(), Expr::new(ExprKind::Param(n), self.param_type(n, ty)))
        };
        self.params.fields(n).map(field).collect()
    }

    /// `record.field` of a variable; `None`: no variable has that name.
    fn variable_field(&mut self, name: &str, field: &str, at: Offset) -> Option<Result<Expr>> {
        let variable = self.params.find(name)?;
        let row = self.named_param(variable);
        let fields = match self.param_fields(variable) {
            fields if !fields.is_empty() => fields,
            _ if row.ty.oid == Oid::RECORD => return Some(Err(not_assigned(name))),
            _ => self.fields_of(&row)?,
        };
        let found = fields.into_iter().find(|(known, _)| known == field).map(|(_, value)| value);
        let found = found.or_else(|| self.variable(&super::system_field(name, field), at));
        Some(found.map(|value| value.with_at(at)).ok_or_else(|| {
            let message = format!("record \"{name}\" has no field \"{field}\"");
            place(SqlError::new(SqlState::UNDEFINED_COLUMN, message), at)
        }))
    }

    /// What `record.*` stands for, when a variable has that name.
    pub(super) fn variable_star(&mut self, name: &str) -> Option<Vec<(String, Expr)>> {
        let variable = self.params.find(name)?;
        let fields = self.param_fields(variable);
        if !fields.is_empty() {
            return Some(fields);
        }
        let row = self.named_param(variable);
        self.fields_of(&row)
    }

    /// `name.*` as one value: the row itself.
    pub(super) fn row_named(&mut self, name: &ObjectName) -> Result<Expr> {
        let ident = name.0.last().and_then(|part| part.as_ident());
        let ident = ident.ok_or_else(|| SqlError::internal("a name is empty"))?;
        let at = offset_of(ident.span);
        if let Some((up, item)) = self.find_item(&ident.value) {
            let row = self.handed_out(self.whole_row(up, item, at));
            return self.in_row_version(&ident.value, up, row);
        }
        let variable = self.variable(&ident.value, at);
        variable.ok_or_else(|| self.missing_from(&ident.value, at))
    }

    fn whole_row(&self, up: usize, item: usize, at: Offset) -> Expr {
        let level = &self.levels[self.levels.len() - 1 - up];
        let item = &level.items[item];
        // A function that gives plain values has no rows of its own.
        let plain = match level.query.ranges.get(item.range.0 as usize).map(|range| &range.kind) {
            Some(FromKind::Functions { calls, ordinality: false }) => !calls.iter().any(|f| f.spread),
            _ => false,
        };
        if let ([only], true) = (item.columns.as_slice(), plain) {
            return shift(&only.expr, up as u16).with_at(at);
        }
        let column = ColumnRef { levels_up: up as u16, range: item.range, column: 0 };
        let record = || record_of(self.catalog, item.columns.iter().map(|c| c.expr.ty));
        let ty = item.table.as_ref().map_or_else(record, |table| TypeRef::of(row_type(table.oid())));
        // Column aliases do not rename the fields of a table's row type.
        let shape = match self
            .catalog
            .row_shape(ty.oid)
            .filter(|own| !self.is_stored() && own.names.len() == item.columns.len())
        {
            Some(own) => own.modifier(),
            None => record::shape(item.columns.iter().map(|c| c.name.as_str())),
        };
        Expr::new(ExprKind::Column(column), ty.with_typmod(shape)).with_at(at)
    }

    /// `table.column`, `schema.table.column`.
    pub(super) fn qualified_column(&mut self, parts: &[Ident]) -> Result<Expr> {
        let at = parts.first().and_then(|p| offset_of(p.span));
        let [.., table, name] = parts else { return Err(SqlError::internal("a name is empty")) };
        if parts.len() > 4 {
            let dotted: Vec<&str> = parts.iter().map(|p| p.value.as_str()).collect();
            let message = format!("improper qualified name (too many dotted names): {}", dotted.join("."));
            return Err(place(SqlError::new(SqlState::SYNTAX_ERROR, message), at));
        }
        let schema = parts.len().checked_sub(3).map(|at| &*parts[at].value);
        let in_schema = schema.and_then(|schema| self.item_in_schema(schema, &table.value));
        let Some((up, index)) = in_schema.or_else(|| self.find_item(&table.value)) else {
            let labelled = qualified(&parts[0].value, &parts[1].value);
            let variable = match parts.len() {
                2 => self.variable(&labelled, at).map(Ok),
                _ => self.variable_field(&labelled, &name.value, at),
            };
            let variable = variable.or_else(|| self.variable_field(&table.value, &name.value, at));
            return variable.unwrap_or_else(|| Err(self.missing_from(&table.value, at)));
        };
        if parts.len() > 2 && !self.schema_matches(up, index, &parts[parts.len() - 3].value) {
            return Err(self.missing_from(&table.value, at));
        }
        let item = &self.levels[self.levels.len() - 1 - up].items[index];
        let mut found = item.columns.iter().filter(|c| c.name == name.value);
        let value = match (found.next(), found.next()) {
            (Some(column), None) => Ok(shift(&column.expr, up as u16).with_at(at)),
            (Some(_), Some(_)) => Err(ambiguous(&name.value, at)),
            (None, _) => match system_column(item, &name.value) {
                Some(expr) => Ok(self.handed_out(shift(&expr, up as u16).with_at(at))),
                None => {
                    let row = self.handed_out(self.whole_row(up, index, at));
                    self.attribute_call(name, &row)
                        .unwrap_or_else(|| Err(self.missing_column(Some(&table.value), &name.value, at)))
                }
            },
        };
        self.in_row_version(&table.value, up, value?)
    }

    /// Among items of one name, the nearest that is a relation of the schema.
    fn item_in_schema(&self, schema: &str, name: &str) -> Option<(usize, usize)> {
        let stored = self.stored_relation_oid(&format!("{schema}.{name}"));
        let wanted =
            stored.or_else(|| Some(self.catalog.relation(self.schema_named(schema)?, name)?.oid()))?;
        let is_it = |i: &Item| {
            i.named
                && !i.lateral_only
                && i.alias == name
                && i.table.as_ref().is_some_and(|it| it.oid() == wanted)
        };
        self.levels
            .iter()
            .rev()
            .enumerate()
            .find_map(|(up, level)| Some((up, level.items.iter().position(is_it)?)))
    }

    fn schema_matches(&self, up: usize, item: usize, schema: &str) -> bool {
        let level = &self.levels[self.levels.len() - 1 - up];
        let item = &level.items[item];
        let of_range = match level.query.ranges.get(item.range.0 as usize).map(|range| &range.kind) {
            Some(FromKind::Virtual(oid)) => virtual_table_by_oid(*oid).map(|table| table.schema),
            _ => None,
        };
        let found = item.table.as_ref().and_then(|table| table.schema()).or(of_range);
        // In a definition it matched when that was created.
        found.is_some() && (self.is_stored() || self.catalog.schema(schema) == found)
    }

    /// The nearest item of that name: levels up and its place there.
    pub(super) fn find_item(&self, name: &str) -> Option<(usize, usize)> {
        self.levels.iter().rev().enumerate().find_map(|(up, level)| {
            let found = level.items.iter().position(|i| i.named && !i.lateral_only && i.alias == name);
            found
                .or_else(|| {
                    level.row_version(name).and_then(|_| level.items.iter().position(|i| i.range.0 == 0))
                })
                .map(|at| (up, at))
        })
    }

    fn find_column(&self, name: &str, at: Offset) -> Result<Option<Expr>> {
        for (up, level) in self.levels.iter().rev().enumerate() {
            let visible = || level.items.iter().filter(|i| i.columns_visible && !i.lateral_only);
            let mut found = visible().flat_map(|i| i.columns.iter().filter(|c| c.name == name));
            match (found.next(), found.next()) {
                (Some(column), None) => return Ok(Some(shift(&column.expr, up as u16).with_at(at))),
                (Some(_), Some(_)) => return Err(ambiguous(name, at)),
                (None, _) => {}
            }
            let mut system = visible().filter_map(|i| system_column(i, name));
            match (system.next(), system.next()) {
                (Some(expr), None) => return Ok(Some(shift(&expr, up as u16).with_at(at))),
                (Some(_), Some(_)) => return Err(ambiguous(name, at)),
                (None, _) => {}
            }
        }
        Ok(None)
    }

    /// A schema by name; `pg_temp` is the session's own.
    pub(super) fn schema_named(&self, name: &str) -> Option<Oid> {
        match name {
            "pg_temp" => self.session.temporary_schema(self.catalog),
            name if self.is_stored() => {
                self.stored_type(&format!("{SCHEMA_KEY}{name}")).or(self.catalog.schema(name))
            }
            name => self.catalog.schema(name),
        }
    }

    /// The relation of that name: the named schema, or the search path.
    pub(super) fn relation(&self, name: &ObjectName) -> Result<Arc<Descriptor>> {
        let parts: Vec<&Ident> = name.0.iter().filter_map(|p| p.as_ident()).collect();
        let at = parts.first().and_then(|p| offset_of(p.span));
        let values: Vec<&str> = parts.iter().map(|p| p.value.as_str()).collect();
        self.relation_named(&values, at)
    }

    pub(super) fn relation_named(&self, parts: &[&str], at: Offset) -> Result<Arc<Descriptor>> {
        let undefined = |shown: String| {
            let error = match virtual_named(parts) {
                // Queries that read these relations resolve them elsewhere.
                Some(_) if self.session.superuser => SqlError::not_built("changing a system catalog"),
                Some(table) => denied(ObjectKind::Table, table.name),
                None => {
                    SqlError::new(SqlState::UNDEFINED_TABLE, format!("relation \"{shown}\" does not exist"))
                }
            };
            place(error, at)
        };
        if let Some(oid) = self.stored_relation_oid(&parts.join(".")) {
            return self.catalog.get(oid).cloned().ok_or_else(|| super::stored::gone(&parts.join(".")));
        }
        // Of the stored expressions, only policies may read relations.
        let is_bound = !self.is_new() && (self.stored_query().is_some() || !self.guarded.is_empty());
        match parts {
            [name] if is_bound => {
                let found = self.unbound(|schema| Some(self.catalog.relation(schema, name)?.oid()));
                found
                    .and_then(|oid| self.catalog.get(oid))
                    .cloned()
                    .ok_or_else(|| undefined((*name).to_owned()))
            }
            [name] => self
                .session
                .searched(self.search_path, self.catalog)
                .into_iter()
                .find_map(|schema| self.catalog.relation(schema, name))
                .cloned()
                .ok_or_else(|| undefined((*name).to_owned())),
            [.., schema, name] => {
                if parts.len() > 3 {
                    let message =
                        format!("improper relation name (too many dotted names): {}", parts.join("."));
                    return Err(place(SqlError::new(SqlState::SYNTAX_ERROR, message), at));
                }
                if let [database, _, _] = parts
                    && *database != &*self.session.database_name
                {
                    let message =
                        format!("cross-database references are not implemented: \"{}\"", parts.join("."));
                    return Err(place(SqlError::new(SqlState::FEATURE_NOT_SUPPORTED, message), at));
                }
                let oid = self.schema_named(schema);
                if let Some(oid) = oid.filter(|_| *schema != "pg_temp") {
                    let role = self.session.role;
                    require_schema(self.catalog, role, oid, Privileges::USAGE).map_err(|e| place(e, at))?;
                }
                oid.and_then(|oid| self.catalog.relation(oid, name))
                    .cloned()
                    .ok_or_else(|| undefined(format!("{schema}.{name}")))
            }
            [] => Err(SqlError::internal("a relation name is empty")),
        }
    }
}

fn system_column(item: &Item, name: &str) -> Option<Expr> {
    if !item.has_system_columns {
        return None;
    }
    let (_, number, ty) = SYSTEM_COLUMNS.iter().find(|c| c.0 == name)?;
    let column = ColumnRef { levels_up: 0, range: item.range, column: *number };
    Some(Expr::new(ExprKind::Column(column), TypeRef::of(*ty)))
}

fn ambiguous(name: &str, at: Offset) -> SqlError {
    place(SqlError::new(SqlState::AMBIGUOUS_COLUMN, format!("column reference \"{name}\" is ambiguous")), at)
}

/// A name's meaning seen from `up` levels further in. Meanings are columns, and for merged columns
/// of outer joins COALESCE and casts over columns.
pub(super) fn shift(expr: &Expr, up: u16) -> Expr {
    if up == 0 {
        return expr.clone();
    }
    let kind = match &expr.kind {
        ExprKind::Column(c) => ExprKind::Column(ColumnRef { levels_up: c.levels_up + up, ..*c }),
        ExprKind::Coalesce(args) => ExprKind::Coalesce(args.iter().map(|a| shift(a, up)).collect()),
        ExprKind::Cast { kind, arg, explicit } => {
            ExprKind::Cast { kind: *kind, arg: Box::new(shift(arg, up)), explicit: *explicit }
        }
        other => other.clone(),
    };
    Expr { kind, ty: expr.ty, at: expr.at }
}

/// 55000 for a field of a record that is not assigned yet.
pub fn not_assigned(name: &str) -> SqlError {
    let message = format!("record \"{name}\" is not assigned yet");
    SqlError::new(SqlState::OBJECT_NOT_IN_PREREQUISITE_STATE, message)
        .with_detail("The tuple structure of a not-yet-assigned record is indeterminate.")
}
