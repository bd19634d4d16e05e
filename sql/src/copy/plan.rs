//! COPY planned: the table or query, its columns, the checks of new rows.

use super::lenient::Leniency;
use super::options::{Format, encoding_of, format_of};
use sql_bind::bind::{self, BindContext, ParamTypes};
use sql_catalog::catalog::{Column, Descriptor, TableDescriptor, schema_name};
use sql_catalog::ir::{
    Bound, ColumnRef, Expr, ExprKind, FromColumn, FromEntry, FromIndex, FromItem, FromKind, InsertSource,
    Modify, ModifyKind, Overriding, Query, Target,
};
use sql_catalog::privilege::member::{
    EXECUTE_SERVER_PROGRAM, READ_SERVER_FILES, WRITE_SERVER_FILES, has_privileges_of,
};
use sql_catalog::privilege::{is_subject, need};
use sql_catalog::settings::ReadFrom;
use sql_plan::expr::{Compiled, compile};
use sql_plan::plan::{self, Around, Plan, PlanContext, PlanKind};
use sql_syntax::words::TriggerEvent;
use sql_syntax::{Copy, CopyEndpoint, CopyTarget, Statement};
use sql_types::quote::quote_identifier;
use sql_types::types::{Encoding, TypeRef};
use sql_types::{Oid, Result, SqlError, SqlState};
use std::borrow::Cow;
use std::sync::Arc;

/// The direction of the copy.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum CopyDirection {
    /// COPY FROM STDIN: the client sends.
    In,
    /// COPY TO STDOUT: the server sends.
    Out,
}

/// A COPY ready to run. Immutable; good for as long as its statement's plan is.
#[derive(Debug)]
pub struct CopyPlan {
    pub(super) format: Format,
    /// Of the text and csv formats. The texts of the binary format are in the client's encoding.
    pub(super) encoding: Encoding,
    pub(super) direction: CopyDirection,
    /// The table's name in error contexts; the target of a query has none.
    pub(super) table: String,
    pub(super) columns: Vec<CopyColumn>,
    /// In: the insertion, with the given columns as its input. Out: the query.
    pub(super) plan: Arc<Plan>,
    /// Out: what was planned, if it has a text.
    query: Option<Statement>,
    /// COPY FROM ... WHERE, over the table's row.
    pub(super) filter: Option<Compiled>,
    /// DEFAULT and ON_ERROR.
    pub(super) leniency: Option<Leniency>,
    /// A line `\.` ends the input.
    pub(super) has_end_marker: bool,
}

/// One column of the copied rows.
#[derive(Clone, Debug)]
pub(super) struct CopyColumn {
    pub(super) name: String,
    /// Its own type, or the base type of its domain.
    pub(super) ty: TypeRef,
    pub(super) domain: Option<Oid>,
    pub(super) force_quote: bool,
    pub(super) force_not_null: bool,
    pub(super) force_null: bool,
}

impl CopyPlan {
    pub fn direction(&self) -> CopyDirection {
        self.direction
    }

    /// Number of columns, for CopyInResponse and CopyOutResponse.
    pub fn columns(&self) -> usize {
        self.columns.len()
    }

    /// The format code of the whole and of every column: 0 text (csv as well), 1 binary.
    pub fn format_code(&self) -> i16 {
        i16::from(self.format == Format::Binary)
    }

    /// The insertion or the query below.
    pub(crate) fn statement(&self) -> &Arc<Plan> {
        &self.plan
    }

    /// The query below, if a follower could run it.
    pub(crate) fn follower_safe_query(&self) -> Option<&Statement> {
        self.query.as_ref().filter(|_| self.plan.follower_safe.is_some())
    }
}

/// Checks and plans a COPY. `statement` is the statement that `copy` is the body of: error positions
/// and the WHERE clause refer to its text.
pub fn plan_copy(cx: &PlanContext, copy: &Copy, statement: &Statement) -> Result<Arc<CopyPlan>> {
    check_endpoint(cx, copy)?;
    let format = format_of(copy)?;
    let encoding = encoding_of(&copy.options)?.unwrap_or(cx.info.format.client_encoding);
    let planned = match &copy.target {
        CopyTarget::Query(query) => plan_query(cx, query)?,
        CopyTarget::Table { name, columns, .. } => {
            let descriptor = bind::relation_named(&mut cx.bind_context(&mut ParamTypes::default()), name)?;
            let table = &*table_of(cx, &descriptor, copy.from)?;
            let chosen = chosen_columns(table, columns)?;
            match copy.from {
                true => plan_in(cx, copy, statement, &descriptor, table, chosen)?,
                false => plan_out(cx, &descriptor, table, &chosen)?,
            }
        }
    };
    let Planned { table, known, columns, plan, query, filter } = planned;
    let columns = forced(cx, copy, table.as_deref(), &known, columns)?;
    let direction = if copy.from { CopyDirection::In } else { CopyDirection::Out };
    let table = table.unwrap_or_default();
    let leniency = Leniency::of(cx, &copy.options, &plan, &columns)?;
    let has_end_marker =
        cx.info.behavior().csv_has_end_marker || matches!(&format, Format::Text(text) if text.csv.is_none());
    Ok(Arc::new(CopyPlan {
        leniency,
        has_end_marker,
        format,
        encoding,
        direction,
        table,
        columns,
        plan,
        query,
        filter,
    }))
}

struct Planned {
    table: Option<String>,
    /// Names of all columns that the table has, copied or not; empty for a query.
    known: Vec<String>,
    columns: Vec<(String, TypeRef)>,
    plan: Arc<Plan>,
    query: Option<Statement>,
    filter: Option<Compiled>,
}

/// Server-side files and programs are not supported, only STDIN and STDOUT.
fn check_endpoint(cx: &PlanContext, copy: &Copy) -> Result<()> {
    let (role, name, preposition, what) = match (&copy.endpoint, copy.from) {
        (CopyEndpoint::Client, _) => return Ok(()),
        (CopyEndpoint::Program(_), _) => {
            let name = "pg_execute_server_program";
            (EXECUTE_SERVER_PROGRAM, name, "to or from an external program", "COPY with a program")
        }
        (CopyEndpoint::File(_), true) => {
            (READ_SERVER_FILES, "pg_read_server_files", "from a file", "COPY from a file of the server")
        }
        (CopyEndpoint::File(_), false) => {
            (WRITE_SERVER_FILES, "pg_write_server_files", "to a file", "COPY to a file of the server")
        }
    };
    if has_privileges_of(&cx.catalog, cx.info.role, role) {
        return Err(SqlError::not_built(what));
    }
    let message = format!("must be superuser or have privileges of the {name} role to COPY {preposition}");
    Err(SqlError::new(SqlState::INSUFFICIENT_PRIVILEGE, message)
        .with_hint("Anyone can COPY to stdout or from stdin. psql's \\copy command also works for anyone."))
}

fn table_of<'d>(
    cx: &PlanContext,
    descriptor: &'d Descriptor,
    from: bool,
) -> Result<Cow<'d, TableDescriptor>> {
    let name = descriptor.name();
    let preposition = if from { "to" } else { "from" };
    let wrong = |message: String| SqlError::new(SqlState::WRONG_OBJECT_TYPE, message);
    match descriptor {
        Descriptor::Table(table)
            if let Some(view) = &table.materialized
                && !from
                && cx.info.behavior().copies_materialized_views =>
        {
            match view.populated {
                true => Ok(Cow::Borrowed(table)),
                false => Err(SqlError::new(
                    SqlState::FEATURE_NOT_SUPPORTED,
                    format!("cannot copy from unpopulated materialized view \"{name}\""),
                )),
            }
        }
        Descriptor::Table(table) if table.materialized.is_some() => {
            let error = wrong(format!("cannot copy {preposition} materialized view \"{name}\""));
            Err(if from { error } else { error.with_hint("Try the COPY (SELECT ...) TO variant.") })
        }
        Descriptor::Table(table) if table.partitioned.is_some() && !from => {
            Err(wrong(format!("cannot copy from partitioned table \"{name}\""))
                .with_hint("Try the COPY (SELECT ...) TO variant."))
        }
        Descriptor::Table(table) if table.foreign.is_some() && !from => {
            Err(wrong(format!("cannot copy from foreign table \"{name}\""))
                .with_hint("Try the COPY (SELECT ...) TO variant."))
        }
        Descriptor::Table(table) => cx.catalog.require_local_rows(table).map(|()| Cow::Borrowed(table)),
        Descriptor::View(view) if from && view.has_instead_of(TriggerEvent::Insert) => {
            Ok(Cow::Owned(view.as_table()))
        }
        Descriptor::Index(_) => Err(wrong(format!("\"{name}\" is an index"))),
        Descriptor::Sequence(_) => Err(wrong(format!("cannot copy {preposition} sequence \"{name}\""))),
        Descriptor::View(_) => {
            Err(wrong(format!("cannot copy {preposition} view \"{name}\"")).with_hint(match from {
                true => "To enable copying to a view, provide an INSTEAD OF INSERT trigger.",
                false => "Try the COPY (SELECT ...) TO variant.",
            }))
        }
        _ => Err(wrong(format!("cannot copy {preposition} non-table relation \"{name}\""))),
    }
}

/// The columns of a list, or all that can be copied.
fn chosen_columns<'t>(table: &'t TableDescriptor, names: &[String]) -> Result<Vec<&'t Column>> {
    if names.is_empty() {
        return Ok(table.live_columns().filter(|c| c.generated.is_none()).collect());
    }
    let mut chosen: Vec<&Column> = vec![];
    for name in names {
        let column = table.column_named(name).ok_or_else(|| unknown_column(name, Some(&table.name)))?;
        if column.generated.is_some() {
            let message = format!("column \"{name}\" is a generated column");
            return Err(SqlError::new(SqlState::INVALID_COLUMN_REFERENCE, message)
                .with_detail("Generated columns cannot be used in COPY."));
        }
        if chosen.iter().any(|c| c.number == column.number) {
            let message = format!("column \"{name}\" specified more than once");
            return Err(SqlError::new(SqlState::DUPLICATE_COLUMN, message));
        }
        chosen.push(column);
    }
    Ok(chosen)
}

fn unknown_column(name: &str, table: Option<&str>) -> SqlError {
    let message = match table {
        Some(table) => format!("column \"{name}\" of relation \"{table}\" does not exist"),
        None => format!("column \"{name}\" does not exist"),
    };
    SqlError::new(SqlState::UNDEFINED_COLUMN, message)
}

/// Marks the columns that the FORCE_ options name.
fn forced(
    cx: &PlanContext,
    copy: &Copy,
    table: Option<&str>,
    known: &[String],
    columns: Vec<(String, TypeRef)>,
) -> Result<Vec<CopyColumn>> {
    let options = &copy.options;
    let covers = |list: &Option<Vec<String>>, name: &String| {
        list.as_ref().is_some_and(|list| list.is_empty() || list.contains(name))
    };
    let quoted = options.force_quote.as_deref().unwrap_or_default();
    let copied = |name: &String| columns.iter().any(|(column, _)| column == name);
    let lists = [
        ("FORCE_QUOTE", quoted),
        ("FORCE_NOT_NULL", options.force_not_null.as_deref().unwrap_or_default()),
        ("FORCE_NULL", options.force_null.as_deref().unwrap_or_default()),
    ];
    for (option, names) in lists {
        for name in names {
            if !copied(name) && !known.contains(name) {
                return Err(unknown_column(name, table));
            }
            if !copied(name) {
                let message = format!("{option} column \"{name}\" not referenced by COPY");
                return Err(SqlError::new(SqlState::INVALID_COLUMN_REFERENCE, message));
            }
        }
    }
    let marked = |(name, ty): (String, TypeRef)| CopyColumn {
        force_quote: covers(&options.force_quote, &name),
        force_not_null: covers(&options.force_not_null, &name),
        force_null: covers(&options.force_null, &name),
        name,
        ty: cx.catalog.base_type(ty),
        domain: cx.catalog.domain(ty.oid).map(|_| ty.oid),
    };
    Ok(columns.into_iter().map(marked).collect())
}

fn known_names(table: &TableDescriptor) -> Vec<String> {
    table.live_columns().map(|c| c.name.clone()).collect()
}

fn names_and_types(columns: &[&Column]) -> Vec<(String, TypeRef)> {
    columns.iter().map(|c| (c.name.clone(), c.ty)).collect()
}

/// COPY (query) TO.
fn plan_query(cx: &PlanContext, query: &Statement) -> Result<Planned> {
    let plan = plan::prepare(cx, query, &[])?;
    // The client is notified before the copy begins.
    if let PlanKind::Denied(error) = &plan.kind {
        return Err(error.clone());
    }
    let Some(output) = &plan.columns else {
        let message = "COPY query must have a RETURNING clause";
        return Err(SqlError::new(SqlState::FEATURE_NOT_SUPPORTED, message));
    };
    let columns = output.iter().map(|c| (c.name.clone(), c.ty)).collect();
    Ok(Planned { table: None, known: vec![], columns, plan, query: Some(query.clone()), filter: None })
}

/// COPY table TO: a SELECT of the chosen columns.
fn plan_out(
    cx: &PlanContext,
    descriptor: &Arc<Descriptor>,
    table: &TableDescriptor,
    chosen: &[&Column],
) -> Result<Planned> {
    let may_travel = cx.info.read_from != ReadFrom::Leader;
    if may_travel || is_subject(&cx.catalog, cx.info.role, table) {
        return plan_as_text(cx, table, chosen);
    }
    let range_column = |c: &Column| FromColumn { name: c.name.clone(), ty: c.ty, number: c.number };
    let target = |c: &&Column| Target {
        expr: Expr::new(
            ExprKind::Column(ColumnRef { levels_up: 0, range: FromIndex(0), column: c.number }),
            c.ty,
        ),
        name: c.name.clone(),
        origin: Some((table.oid, c.number)),
        junk: false,
    };
    let query = Query {
        ranges: vec![FromEntry {
            kind: FromKind::Table(descriptor.clone()),
            alias: table.name.clone(),
            columns: table.live_columns().map(range_column).collect(),
        }],
        from: vec![FromItem::Range(FromIndex(0))],
        targets: chosen.iter().map(target).collect(),
        ..Query::default()
    };
    let bound = Bound::Query(query);
    need::check(&cx.catalog, cx.info.role, &bound)?;
    let Bound::Query(query) = &bound else { return Err(SqlError::internal("a query changed")) };
    let select = plan::plan_select(query, &cx.catalog)?;
    let select = select.ok_or_else(|| SqlError::internal("COPY of a table that cannot be read"))?;
    let plan = plan_of(cx, PlanKind::Select(select), plan::locks_of(&bound));
    let columns = names_and_types(chosen);
    Ok(Planned {
        table: Some(table.name.clone()),
        known: known_names(table),
        columns,
        plan: Arc::new(plan),
        query: None,
        filter: None,
    })
}

/// COPY table TO as a written query: for the rows that policies allow, or for a follower.
fn plan_as_text(cx: &PlanContext, table: &TableDescriptor, chosen: &[&Column]) -> Result<Planned> {
    let columns: Vec<String> = chosen.iter().map(|c| quote_identifier(&c.name)).collect();
    let schema = quote_identifier(&schema_name(&cx.catalog, table.schema));
    let text = format!("SELECT {} FROM ONLY {schema}.{}", columns.join(", "), quote_identifier(&table.name));
    let statements = sql_syntax::parse(&text)?;
    let statement = statements.first().ok_or_else(|| SqlError::internal("a statement vanished"))?;
    let planned = plan_query(cx, statement)?;
    Ok(Planned { table: Some(table.name.clone()), known: known_names(table), ..planned })
}

/// COPY table FROM: an INSERT that takes the chosen columns; a value for an identity column is taken
/// as OVERRIDING SYSTEM VALUE would.
fn plan_in(
    cx: &PlanContext,
    copy: &Copy,
    statement: &Statement,
    descriptor: &Arc<Descriptor>,
    table: &TableDescriptor,
    chosen: Vec<&Column>,
) -> Result<Planned> {
    let modify = Modify {
        table: descriptor.clone(),
        kind: ModifyKind::Insert {
            columns: chosen.iter().map(|c| c.number).collect(),
            source: InsertSource::Values(vec![]),
            on_conflict: None,
            overriding: Some(Overriding::System),
        },
        query: Query::default(),
        returning: vec![],
        row_checks: vec![],
        uses: vec![],
        current_of: None,
    };
    let bound = Bound::Modify(modify);
    need::check(&cx.catalog, cx.info.role, &bound)?;
    if is_subject(&cx.catalog, cx.info.role, table) {
        bind::reject_silence(&cx.catalog, &cx.info, cx.info.role, table)?;
        let message = "COPY FROM not supported with row-level security";
        return Err(SqlError::new(SqlState::FEATURE_NOT_SUPPORTED, message)
            .with_hint("Use INSERT statements instead."));
    }
    let Bound::Modify(modify) = &bound else { return Err(SqlError::internal("a change changed")) };
    let (modify, _) = plan::plan_modify(cx, modify, Around::default())?;
    let filter = copy.filter.as_ref().map(|tree| filter_of(cx, tree, statement, table)).transpose()?;
    let kind = PlanKind::Modify(Box::new(modify));
    let locks = plan::locks_of(&bound).with_references(&kind);
    let plan = plan_of(cx, kind, locks);
    let columns = names_and_types(&chosen);
    Ok(Planned {
        table: Some(table.name.clone()),
        known: known_names(table),
        columns,
        plan: Arc::new(plan),
        query: None,
        filter,
    })
}

fn plan_of(cx: &PlanContext, kind: PlanKind, locks: plan::Locks) -> Plan {
    Plan {
        params: vec![],
        columns: None,
        kind,
        catalog: cx.catalog.clone(),
        role: cx.info.role,
        locks,
        cost_class: plan::CostClass::Any,
        follower_safe: None,
        shows_snapshot: false,
        only_reads: false,
    }
}

fn filter_of(
    cx: &PlanContext,
    tree: &sqlparser::ast::Expr,
    statement: &Statement,
    table: &TableDescriptor,
) -> Result<Compiled> {
    let mut params = ParamTypes::default();
    let mut bind_cx = BindContext {
        catalog: &cx.catalog,
        search_path: &cx.info.search_path,
        session: &cx.info,
        params: &mut params,
    };
    let expr = bind::bind_expr(&mut bind_cx, &statement.text, tree, Some(table), None)?;
    if expr.ty.oid != Oid::BOOL {
        let ty = sql_types::types::format_type(expr.ty.oid, -1);
        let message = format!("argument of WHERE must be type boolean, not type {ty}");
        let error = SqlError::new(SqlState::DATATYPE_MISMATCH, message);
        return Err(expr.at.map_or(error.clone(), |at| error.at(at)));
    }
    let mut expr = expr;
    sql_catalog::ir::expand::expand_own_row(&mut expr, table, &cx.catalog)?;
    let mut generated = None;
    expr.walk(&mut |e| {
        if let ExprKind::Column(c) = &e.kind {
            let column = table.column(c.column).filter(|c| c.generated.is_some());
            generated = generated.or(column);
        }
    });
    if let Some(column) = generated {
        let message = "generated columns are not supported in COPY FROM WHERE conditions";
        return Err(SqlError::new(SqlState::INVALID_COLUMN_REFERENCE, message)
            .with_detail(format!("Column \"{}\" is a generated column.", column.name)));
    }
    let width = table.columns.len();
    compile(&expr, &|c| {
        usize::try_from(c.column - 1).ok().filter(|slot| c.range == FromIndex(0) && *slot < width)
    })
}
