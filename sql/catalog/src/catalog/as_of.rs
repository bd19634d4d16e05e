//! A historical catalog with the current privileges: a role does not regain a revoked privilege by reading an old snapshot.

use super::{CatalogSnapshot, Column, Descriptor};
use crate::Oid;
use std::sync::Arc;

/// The two catalogs that a historical catalog combines.
#[derive(Debug)]
pub struct AsOfCatalog {
    /// With the roles and privileges at that timestamp.
    pub then: Arc<CatalogSnapshot>,
    now: CatalogSnapshot,
}

impl AsOfCatalog {
    /// Whether a column has been dropped since, alone or with its relation, or its view has another query now.
    pub(crate) fn is_removed(&self, relation: Oid, column: i16) -> bool {
        match self.now.get(relation).map(|now| &**now) {
            Some(Descriptor::Table(now)) => now.columns.iter().any(|it| it.number == column && it.dropped),
            Some(Descriptor::View(now)) => {
                self.then.view(relation).is_some_and(|then| then.query.text != now.query.text)
            }
            Some(_) => false,
            None => true,
        }
    }
}

impl CatalogSnapshot {
    /// This catalog with the roles of `now`, and its owners, privileges and policies for the objects that are still there.
    pub fn with_privileges_of(self: Arc<Self>, now: &CatalogSnapshot) -> Arc<CatalogSnapshot> {
        if self.objects.ptr_eq(&now.objects) {
            return self;
        }
        let mut mixed = CatalogSnapshot::clone(&self);
        for then in self.objects() {
            match (&**then, now.get(then.oid())) {
                (Descriptor::Role(_) | Descriptor::Builtin(_), _) => mixed.remove(then.oid()),
                (_, Some(current)) if Arc::ptr_eq(then, current) => {}
                (_, current) => mixed.put(with_privileges(then, current.map(|current| &**current))),
            }
        }
        for current in
            now.objects().filter(|it| matches!(***it, Descriptor::Role(_) | Descriptor::Builtin(_)))
        {
            mixed.put(Descriptor::clone(current));
        }
        mixed.local_version = super::overlay::next_version();
        // A historical transaction can export its snapshot.
        let then = self.as_of.as_ref().map_or(&self, |as_of| &as_of.then).clone();
        mixed.as_of = Some(Arc::new(AsOfCatalog { then, now: now.clone() }));
        Arc::new(mixed)
    }
}

fn with_privileges(then: &Descriptor, now: Option<&Descriptor>) -> Descriptor {
    let (mut then, mut now) = (then.clone(), now.cloned());
    if let Some(now) = &mut now {
        then.owner_mut().into_iter().zip(now.owner_mut()).for_each(|(then, now)| *then = *now);
        then.acl_mut().into_iter().zip(now.acl_mut()).for_each(|(then, now)| *then = now.take());
    }
    match (&mut then, now) {
        (Descriptor::Table(then), Some(Descriptor::Table(now))) => {
            take_lists(&mut then.columns, now.columns);
            then.system_columns = now.system_columns;
            then.row_security = now.row_security;
        }
        (Descriptor::View(then), Some(Descriptor::View(now))) => take_lists(&mut then.columns, now.columns),
        // This body no longer runs with its owner's privileges.
        (Descriptor::Function(then), now) => {
            then.for_owner &=
                matches!(now, Some(Descriptor::Function(now)) if now.for_owner && now.body == then.body);
        }
        _ => {}
    }
    then
}

fn take_lists(then: &mut [Column], now: Vec<Column>) {
    for current in now {
        if let Some(column) = then.iter_mut().find(|column| column.number == current.number) {
            column.acl = current.acl;
        }
    }
}
