//! Types whose values are rows: composite types, and the row types of tables and views. None has a
//! descriptor of its own; their OIDs are computed from the relation's.

use super::{CatalogSnapshot, Column, CompositeDescriptor, Descriptor};
use crate::catalog::TableDescriptor;
use smol_str::SmolStr;
use sql_types::Oid;
use sql_types::oid::derived;
use sql_types::types::{EnumLabels, RowField, RowShape, TypeLookup, TypeRef};
use std::sync::Arc;

impl CatalogSnapshot {
    pub fn composite(&self, relation: Oid) -> Option<&CompositeDescriptor> {
        match self.get(relation).map(|d| &**d) {
            Some(Descriptor::Composite(composite)) => Some(composite),
            _ => None,
        }
    }

    /// The type of that name in a schema, row types included.
    pub fn type_named(&self, schema: Oid, name: &str) -> Option<Oid> {
        self.user_type(schema, name).or_else(|| {
            let relation = self.relation(schema, name)?;
            columns_of(relation).map(|_| derived::row_type(relation.oid()))
        })
    }

    /// The descriptor of an explicitly created type; `None` for the row types of tables.
    pub fn type_descriptor(&self, ty: Oid) -> Option<&Arc<Descriptor>> {
        let own = self.get(ty).filter(|d| matches!(***d, Descriptor::Type(_)));
        own.or_else(|| self.relation_of(ty).filter(|d| matches!(***d, Descriptor::Composite(_))))
    }

    /// The relation whose rows are the values of a type.
    pub fn relation_of(&self, row_type: Oid) -> Option<&Arc<Descriptor>> {
        self.get(derived::relation_of_row_type(row_type)?)
    }

    /// Whether the values of a type are rows of known fields.
    pub fn is_row_type(&self, ty: Oid) -> bool {
        self.row_columns(ty).is_some()
    }

    /// The attributes of a row type, dropped ones included.
    pub fn row_columns(&self, ty: Oid) -> Option<&[Column]> {
        columns_of(self.relation_of(ty)?)
    }

    /// The fields of a row type, made at most once.
    pub fn row_shape(&self, ty: Oid) -> Option<Arc<RowShape>> {
        let columns = self.row_columns(ty)?;
        if let Some(shape) = self.compiled.get(ty) {
            return Some(shape);
        }
        let live = || columns.iter().filter(|c| !c.dropped);
        let field = |c: &Column| RowField { number: c.number, ty: c.ty, base: self.base_type(c.ty) };
        let shape = Arc::new(RowShape {
            fields: live().map(field).collect(),
            names: live().map(|c| SmolStr::new(&c.name)).collect(),
            slots: columns.len(),
        });
        self.compiled.put(ty, shape.clone());
        Some(shape)
    }

    pub(super) fn row_of_array(&self, array: Oid) -> Option<Oid> {
        let row = derived::row_type(derived::relation_of_row_array(array)?);
        self.is_row_type(row).then_some(row)
    }

    pub(super) fn array_of_row(&self, row: Oid) -> Option<Oid> {
        let relation = derived::relation_of_row_type(row)?;
        self.is_row_type(row).then(|| derived::row_array(relation))
    }
}

/// The columns of a relation that has a row type.
fn columns_of(relation: &Descriptor) -> Option<&[Column]> {
    match relation {
        Descriptor::Table(table) => Some(&table.columns),
        Descriptor::View(view) => Some(&view.columns),
        Descriptor::Composite(composite) => Some(&composite.columns),
        _ => None,
    }
}

/// What a domain's check reads: a row with the value.
pub fn domain_row(base: TypeRef) -> TableDescriptor {
    let value = Column::new(1, "value".to_owned(), base);
    TableDescriptor { columns: vec![value], schema: Oid::PUBLIC, ..Default::default() }
}

/// For values that were checked before they were stored. What comes from outside is read through `expr::CallContext`.
impl TypeLookup for CatalogSnapshot {
    fn enum_labels(&self, ty: Oid) -> Option<EnumLabels<'_>> {
        self.type_by_oid(ty)?.enum_labels()
    }

    fn array_element(&self, ty: Oid) -> Option<Oid> {
        self.user_array_element(ty)
    }

    fn row_shape(&self, ty: Oid) -> Option<Arc<RowShape>> {
        self.row_shape(ty)
    }

    fn domain_base(&self, ty: Oid) -> Option<TypeRef> {
        self.domain(ty).map(|domain| self.base_type(domain.base))
    }
}
