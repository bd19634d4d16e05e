//! Values of user-defined types: as rows keep them, and as their types show them today.
//!
//! A row keeps an enum's label by its OID, and of a value of a row type one slot for each attribute that
//! there was, without names. So both outlive ALTER TYPE and ALTER TABLE.

use rustc_hash::FxHasher;
use sql_catalog::catalog::{CatalogSnapshot, Descriptor, TypeDefinition};
use sql_types::Oid;
use sql_types::types::{ArrayValue, Datum, EnumLabels, Record, RowShape, TypeRef};
use std::hash::{Hash, Hasher};
use std::sync::Arc;

/// The enums and row types that some types are, or have inside.
#[derive(Debug, Default)]
pub(super) struct UserTypes {
    enums: Vec<Arc<Descriptor>>,
    rows: Vec<(Oid, Arc<RowShape>)>,
    /// Domains that the arrays of older builds name, each with the element type that replaces it.
    elements: Vec<(Oid, Oid)>,
    /// A version number that changes for other type schemas.
    pub(super) version: u64,
}

impl UserTypes {
    pub(super) fn of(types: &[TypeRef], catalog: &CatalogSnapshot) -> UserTypes {
        let mut all = UserTypes::default();
        types.iter().for_each(|ty| all.add(ty.oid, catalog));
        let mut hasher = FxHasher::default();
        for label in all.all_labels().flat_map(|labels| labels.all().collect::<Vec<_>>()) {
            if let Datum::Enum(label) = label {
                (label.oid, &label.text).hash(&mut hasher);
            }
        }
        for (ty, shape) in &all.rows {
            (ty, shape.slots, &shape.names).hash(&mut hasher);
            shape.fields.iter().for_each(|field| field.number.hash(&mut hasher));
        }
        all.elements.iter().for_each(|pair| pair.hash(&mut hasher));
        all.version = hasher.finish();
        all
    }

    fn add(&mut self, ty: Oid, catalog: &CatalogSnapshot) {
        let known = self.shape(ty).is_some() || self.enums.iter().any(|known| known.oid() == ty);
        if ty < Oid::FIRST_USER || known {
            return;
        }
        if let Some(element) = catalog.user_array_element(ty) {
            let replacement = catalog.value_element(element);
            self.elements.extend((replacement != element).then_some((element, replacement)));
            return self.add(element, catalog);
        }
        if let Some(shape) = catalog.row_shape(ty) {
            self.rows.push((ty, shape.clone()));
            return shape.fields.iter().for_each(|field| self.add(field.ty.oid, catalog));
        }
        match (catalog.get(ty), catalog.type_by_oid(ty).map(|ty| &ty.definition)) {
            (Some(descriptor), Some(TypeDefinition::Enum { .. })) => self.enums.push(descriptor.clone()),
            (_, Some(TypeDefinition::Domain(domain))) => {
                self.add(domain.base.oid, catalog);
                // Arrays name their elements' type as declared.
                self.rows.extend(catalog.row_shape(domain.base.oid).map(|shape| (ty, shape)));
            }
            _ => {}
        }
    }

    fn shape(&self, ty: Oid) -> Option<&RowShape> {
        self.rows.iter().find(|(known, _)| *known == ty).map(|(_, shape)| &**shape)
    }

    fn all_labels(&self) -> impl Iterator<Item = EnumLabels<'_>> {
        self.enums.iter().filter_map(|descriptor| match &**descriptor {
            Descriptor::Type(ty) => ty.enum_labels(),
            _ => None,
        })
    }

    pub(super) fn labels(&self, ty: Oid) -> Option<EnumLabels<'_>> {
        match &**self.enums.iter().find(|descriptor| descriptor.oid() == ty)? {
            Descriptor::Type(ty) => ty.enum_labels(),
            _ => None,
        }
    }

    /// A value read from a row, as its type is now: new attributes are null.
    pub(super) fn shown(&self, ty: Oid, value: Datum) -> Datum {
        match value {
            Datum::Enum(stored) => {
                let current = self.all_labels().find_map(|labels| labels.with_oid(stored.oid));
                current.unwrap_or(Datum::Enum(stored))
            }
            Datum::Array(array) => {
                let items = array.items.iter().map(|item| self.shown(array.element, item.clone()));
                let replaced = self.elements.iter().find(|(domain, _)| *domain == array.element);
                let element = replaced.map_or(array.element, |(_, base)| *base);
                Datum::Array(Arc::new(ArrayValue {
                    element,
                    dims: array.dims.clone(),
                    items: items.collect(),
                }))
            }
            Datum::Record(record) => {
                let Some(shape) = self.shape(ty) else { return Datum::Record(record) };
                shape.row(shape.fields.iter().map(|field| {
                    let slot = record.get(field.number as usize - 1);
                    slot.map_or(Datum::Null, |(_, value)| self.shown(field.base.oid, value.clone()))
                }))
            }
            other => other,
        }
    }

    /// A value as a row keeps it; `None`: as it is.
    pub(super) fn stored(&self, ty: Oid, value: &Datum) -> Option<Datum> {
        if self.rows.is_empty() || ty < Oid::FIRST_USER {
            return None;
        }
        match value {
            Datum::Array(array) => {
                let item = |item: &Datum| self.stored(array.element, item).unwrap_or_else(|| item.clone());
                let items = array.items.iter().map(item).collect();
                Some(Datum::Array(Arc::new(ArrayValue { items, ..ArrayValue::clone(array) })))
            }
            Datum::Record(record) => {
                let shape = self.shape(ty)?;
                let mut slots = vec![(Oid::NONE, Datum::Null); shape.slots];
                for (field, (ty, value)) in shape.fields.iter().zip(record.iter()) {
                    let value = self.stored(field.base.oid, value).unwrap_or_else(|| value.clone());
                    slots[field.number as usize - 1] = (*ty, value);
                }
                Some(Datum::Record(Arc::new(Record { fields: slots, names: None })))
            }
            _ => None,
        }
    }
}
