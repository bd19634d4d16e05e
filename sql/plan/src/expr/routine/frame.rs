//! The variables of a running body, and what is put into them.

use super::convert::with_names;
use super::fragment::EvalMode;
use super::{Env, Value};
use crate::expr::EvalContext;
use smol_str::SmolStr;
use sql_bind::bind::{self, BindContext, ParamTypes, not_assigned};
use sql_catalog::catalog::{CatalogSnapshot, VirtualColumn, virtual_tables_in};
use sql_syntax::plpgsql::program::{Declared, FragmentId, Part, Slot, Target};
use sql_types::oid::derived::row_type;
use sql_types::types::array::MAX_ITEMS;
use sql_types::types::{Datum, Record, RowField, RowShape, TypeRef};
use sql_types::{Oid, Result, SqlError, SqlState};
use std::sync::Arc;

/// What the values of a variable are.
#[derive(Clone, Debug)]
pub struct Typed {
    /// The base type of `domain`, where there is one.
    pub ty: TypeRef,
    pub(super) domain: Option<Oid>,
    /// The fields of rows. A record that nothing was put into has none.
    pub(super) row: Option<Arc<RowShape>>,
    /// It takes the type and the fields of what is put into it.
    pub(super) is_record: bool,
}

#[derive(Debug)]
pub struct Frame {
    pub values: Vec<Datum>,
    pub types: Vec<Typed>,
    /// What a trigger's function finds as tables and system columns, by the names of their parameters.
    pub tables: Vec<(String, Slot)>,
}

impl Typed {
    /// Of a type that is neither a domain nor a named row.
    pub fn plain(ty: TypeRef) -> Typed {
        Typed { ty, domain: None, row: None, is_record: ty.oid == Oid::RECORD }
    }

    pub(super) fn of(catalog: &CatalogSnapshot, ty: TypeRef) -> Typed {
        let base = catalog.base_type(ty);
        let domain = catalog.domain(ty.oid).map(|_| ty.oid);
        Typed { domain, row: catalog.row_shape(base.oid), ..Typed::plain(base) }
    }

    /// As `of`, for fields and elements, which are checked at every assignment.
    pub(super) fn of_part(catalog: &CatalogSnapshot, ty: TypeRef) -> Typed {
        if ty.oid < Oid::FIRST_USER { Typed::plain(ty) } else { Typed::of(catalog, ty) }
    }

    /// The rows of a system catalog are records with fixed fields, because the columns depend on the session's version.
    fn catalog_row(columns: &[VirtualColumn]) -> Typed {
        let field =
            |(number, column): (i16, &VirtualColumn)| RowField { number, ty: column.ty, base: column.ty };
        let names = columns.iter().map(|column| SmolStr::new_static(column.name)).collect();
        let shape = RowShape { fields: (1..).zip(columns).map(field).collect(), names, slots: columns.len() };
        Typed { is_record: false, ..Typed::record(Oid::RECORD, Some(Arc::new(shape))) }
    }

    /// A record that holds rows of a type.
    pub fn record(ty: Oid, row: Option<Arc<RowShape>>) -> Typed {
        Typed { ty: TypeRef::of(ty), domain: None, row, is_record: true }
    }

    pub(super) fn is_row(&self) -> bool {
        self.is_record || self.row.is_some()
    }

    /// The place of a field in the rows of the variable `name`.
    pub(super) fn field(&self, name: &str, field: &str) -> Result<(usize, &Arc<RowShape>)> {
        let shape = match &self.row {
            Some(shape) => shape,
            None if self.is_record => return Err(not_assigned(name)),
            None => {
                let message = format!("\"{name}.{field}\" is not a known variable");
                return Err(SqlError::new(SqlState::SYNTAX_ERROR, message));
            }
        };
        let at = shape.names.iter().position(|known| known == field).ok_or_else(|| {
            SqlError::new(SqlState::UNDEFINED_COLUMN, format!("record \"{name}\" has no field \"{field}\""))
        })?;
        Ok((at, shape))
    }
}

/// The fields of a row that no type names; `known` where it has just these.
fn shape_of_row(row: &Record, known: Option<&Arc<RowShape>>) -> Arc<RowShape> {
    let fits = |shape: &&Arc<RowShape>| {
        shape.fields.iter().map(|field| field.base.oid).eq(row.iter().map(|(ty, _)| *ty))
            && shape.names.iter().enumerate().all(|(at, name)| *name == row.name(at))
    };
    known.filter(fits).cloned().unwrap_or_else(|| {
        let field = |(number, (ty, _)): (i16, &(Oid, Datum))| RowField {
            number,
            ty: TypeRef::of(*ty),
            base: TypeRef::of(*ty),
        };
        let names = (0..row.len()).map(|at| row.name(at)).collect();
        Arc::new(RowShape { fields: (1..).zip(row.iter()).map(field).collect(), names, slots: row.len() })
    })
}

impl Frame {
    pub(super) fn new(types: &[Typed]) -> Frame {
        Frame { values: vec![Datum::Null; types.len()], types: types.to_vec(), tables: vec![] }
    }

    /// Gives a variable a value of its own type.
    #[inline]
    pub(super) fn give(&mut self, slot: Slot, value: Datum) {
        let typed = &mut self.types[slot];
        if let (Datum::Record(row), true) = (&value, typed.is_record) {
            typed.row = Some(shape_of_row(row, typed.row.as_ref()));
        }
        self.values[slot] = match &typed.row {
            Some(shape) => with_names(value, shape),
            None => value,
        };
    }

    fn declared_type(&self, env: &Env<'_>, slot: Slot, declared: &Declared) -> Result<Typed> {
        Ok(match declared {
            Declared::ArrayOf(element) => array_of(env, self.declared_type(env, slot, element)?)?,
            Declared::Like(other, None) if self.types[*other].is_record => Typed::record(Oid::RECORD, None),
            Declared::Like(other, None) => self.types[*other].clone(),
            Declared::Like(other, Some(field)) => {
                let (at, shape) = self.types[*other].field(env.name_of(*other), field)?;
                Typed::of(env.call.catalog, shape.fields[at].ty)
            }
            named => match env.routine.declared[slot].get() {
                Some(typed) => typed.clone(),
                None => {
                    let typed = with_binder(env, |cx| type_named(cx, named))?;
                    env.routine.declared[slot].get_or_init(|| typed).clone()
                }
            },
        })
    }

    /// Resets a variable.
    pub(super) fn declare(&mut self, env: &Env<'_>, slot: Slot, value: Option<Value>) -> Result<()> {
        let variable = &env.routine.program.variables[slot];
        self.types[slot] = self.declared_type(env, slot, &variable.ty)?;
        if let Some(collation) = &variable.collation {
            let ty = &mut self.types[slot].ty;
            ty.collation = with_binder(env, |cx| bind::collated(cx, *ty, collation))?.collation;
        }
        self.values[slot] = match variable.ty {
            Declared::Cursor => Datum::text(&variable.name),
            _ => Datum::Null,
        };
        match value {
            Some(value) => self.set(env, slot, value),
            None => env.check_domain(self.types[slot].domain, &Datum::Null),
        }
    }

    /// Assigns to a variable as a whole.
    #[inline]
    pub(super) fn set(&mut self, env: &Env<'_>, slot: Slot, (value, from): Value) -> Result<()> {
        if value.is_null() && env.routine.program.variables[slot].not_null {
            let name = env.name_of(slot);
            let message = format!("null value cannot be assigned to variable \"{name}\" declared NOT NULL");
            return Err(SqlError::new(SqlState::NULL_VALUE_NOT_ALLOWED, message));
        }
        if self.types[slot].is_record {
            return self.set_record(env, slot, (value, env.call.catalog.base_type(from)));
        }
        self.values[slot] = env.converted((value, from), &self.types[slot])?;
        Ok(())
    }

    fn set_record(&mut self, env: &Env<'_>, slot: Slot, (value, from): Value) -> Result<()> {
        let named = if from.oid == Oid::RECORD { None } else { env.call.catalog.row_shape(from.oid) };
        let (value, typed) = match (value, named) {
            (value, Some(shape)) => (with_names(value, &shape), Typed::record(from.oid, Some(shape))),
            (Datum::Record(row), None) => {
                let shape = shape_of_row(&row, self.types[slot].row.as_ref());
                (Datum::Record(row), Typed::record(Oid::RECORD, Some(shape)))
            }
            (value, None) => {
                let typed = Typed::record(Oid::RECORD, None);
                (env.converted((value, from), &typed)?, typed)
            }
        };
        (self.values[slot], self.types[slot]) = (value, typed);
        Ok(())
    }

    /// Assigns to a variable or to a part of it, whose subscripts have these values.
    #[inline]
    pub(super) fn assign(
        &mut self,
        env: &Env<'_>,
        target: &Target,
        subscripts: &[Value],
        value: Value,
    ) -> Result<()> {
        match &target.path[..] {
            [] => self.set(env, target.slot, value),
            path => self.store(env, (target.slot, path), subscripts, value),
        }
    }

    /// Runs `a := a || x` without a copy of the array. `false`: the assignment is of another form, and is still to be made.
    pub(super) fn append(&mut self, env: &Env<'_>, target: &Target, fragment: FragmentId) -> Result<bool> {
        let (bound, typed) = (self.bound(env, fragment)?, &self.types[target.slot]);
        let EvalMode::Computed { append: Some(append), ty, .. } = &bound.eval_mode else { return Ok(false) };
        let is_plain = typed.domain.is_none() && typed.ty.typmod < 0 && typed.ty.oid == ty.oid;
        let Datum::Array(array) = &self.values[target.slot] else { return Ok(false) };
        let ([dim], true) =
            (&array.dims[..], is_plain && append.slot == target.slot && target.path.is_empty())
        else {
            return Ok(false);
        };
        let operand = append.operand.eval(&EvalContext { call: env.call, params: &self.values }, &[])?;
        let items = match &operand {
            item if !append.is_array => std::slice::from_ref(item),
            Datum::Array(other) if other.dims.len() <= 1 => &other.items,
            _ => return Ok(false),
        };
        let len = i64::from(dim.len) + items.len() as i64;
        if len > MAX_ITEMS || i64::from(dim.lower) + len >= i64::from(i32::MAX) {
            return Ok(false);
        }
        let _memory = sql_types::memory::reserve(size_of_val(items))?;
        let Datum::Array(array) = &mut self.values[target.slot] else { unreachable!("it was just read") };
        let array = Arc::make_mut(array);
        array.items.extend_from_slice(items);
        array.dims[0].len = len as i32;
        Ok(true)
    }

    fn store(
        &mut self,
        env: &Env<'_>,
        (slot, path): (Slot, &[Part]),
        subscripts: &[Value],
        value: Value,
    ) -> Result<()> {
        let typed = &self.types[slot];
        // An element of a list, or the one behind its end: filling an array does not copy it each time.
        if let ([Part::Subscripts(shape)], [(Datum::Int4(index), _)], None) = (path, subscripts, typed.domain)
            && shape == "i"
            && let Datum::Array(array) = &mut self.values[slot]
            && let [dim] = array.dims[..]
            && let Some(at) = index.checked_sub(dim.lower).and_then(|at| usize::try_from(at).ok())
            && at <= array.items.len()
            && i64::from(dim.len) < MAX_ITEMS
            && *index < i32::MAX
            && let Some(element) = env.element_of(typed.ty)
        {
            let value = env.converted(value, &Typed::of_part(env.call.catalog, element))?;
            let array = Arc::make_mut(array);
            match array.items.get_mut(at) {
                Some(item) => *item = value,
                None => {
                    array.items.push(value);
                    array.dims[0].len += 1;
                }
            }
            return Ok(());
        }
        let whole = (self.values[slot].clone(), typed);
        self.values[slot] = env.stored(env.name_of(slot), whole, (path, subscripts), value)?;
        Ok(())
    }

    /// The type of a variable, or of a field of it.
    pub(super) fn type_of(&self, env: &Env<'_>, target: &Target) -> Result<Typed> {
        let mut typed = self.types[target.slot].clone();
        for part in &target.path {
            let Part::Field(field) = part else { break };
            let (at, shape) = typed.field(env.name_of(target.slot), field)?;
            typed = Typed::of_part(env.call.catalog, shape.fields[at].ty);
        }
        Ok(typed)
    }
}

fn with_binder<T>(env: &Env<'_>, bind: impl FnOnce(&mut BindContext<'_>) -> T) -> T {
    let (catalog, session, mut params) = (env.call.catalog, env.call.session, ParamTypes::default());
    bind(&mut BindContext { catalog, search_path: &session.search_path, session, params: &mut params })
}

/// The type that a declaration names.
fn type_named(cx: &mut BindContext<'_>, declared: &Declared) -> Result<Typed> {
    let version = cx.session.postgres_version();
    let ty = match declared {
        Declared::Builtin(oid) => TypeRef::of(*oid),
        Declared::Cursor => TypeRef::of(Oid::REFCURSOR),
        Declared::Type(name) => bind::resolve_type(cx, name)?,
        Declared::RowOf(table) => match bind::resolve_system_catalog(cx, table) {
            Some(catalog) => return Ok(Typed::catalog_row(catalog.columns_in(version))),
            None => TypeRef::of(row_type(bind::resolve_relation(cx, table)?.oid())),
        },
        Declared::LikeColumn(column) => bind::resolve_column_type(cx, column)?,
        Declared::ArrayOf(_) | Declared::Like(..) | Declared::Given => {
            return Err(SqlError::internal("a declaration that names no type"));
        }
    };
    Ok(match virtual_tables_in(version).iter().find(|catalog| catalog.row_type == ty.oid) {
        Some(catalog) => Typed::catalog_row(catalog.columns_in(version)),
        None => Typed::of(cx.catalog, ty),
    })
}

/// The array type of a type, or the type itself if it is one.
fn array_of(env: &Env<'_>, element: Typed) -> Result<Typed> {
    let (catalog, ty) = (env.call.catalog, element.domain.map_or(element.ty, TypeRef::of));
    match sql_types::registry::Registry::get().array_of(ty.oid).or_else(|| catalog.user_array_of(ty.oid)) {
        Some(oid) => Ok(Typed::of(catalog, TypeRef { oid, ..ty })),
        None if env.call.io().array_element(ty.oid).is_some() => Ok(element),
        None => Err(SqlError::new(SqlState::UNDEFINED_OBJECT, "could not find array type for data type")),
    }
}
