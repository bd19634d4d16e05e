//! A historical catalog with the latest privileges and code: a role does not regain a revoked privilege, or a replaced function, by
//! reading an old snapshot.

use super::older::OlderSnapshot;
use super::{CatalogSnapshot, Column, Descriptor, FunctionDescriptor};
use rustc_hash::FxHashMap;
use sql_types::Oid;
use std::sync::Arc;

impl CatalogSnapshot {
    /// The schema of this catalog's snapshot, with the roles, owners, privileges, policies, rules and functions of `now`.
    /// `changed` has the descriptors that were replaced after the snapshot, newest first: a dropped object keeps the privileges
    /// that it had last.
    pub fn with_rights_of(
        self: &Arc<Self>,
        now: &Arc<CatalogSnapshot>,
        changed: &[Arc<Descriptor>],
    ) -> CatalogSnapshot {
        let then = self.shared_at_snapshot();
        let mut mixed = CatalogSnapshot::clone(&then);
        let is_here = |it: &&Arc<Descriptor>| [Oid::NONE, now.database].contains(&it.database());
        let last: FxHashMap<Oid, _> = changed.iter().rev().filter(is_here).map(|it| (it.oid(), it)).collect();
        for old in then.objects() {
            match now.get(old.oid()) {
                Some(new) if Arc::ptr_eq(old, new) => {}
                _ if is_always_latest(old) => mixed.remove(old.oid()),
                Some(new) => mixed.put(with_latest_rights(Descriptor::clone(old), new)),
                None => mixed.put(dropped(old, last.get(&old.oid()).copied().unwrap_or(old))),
            }
        }
        for new in now.objects() {
            match &**new {
                _ if mixed.get(new.oid()).is_some() => {}
                Descriptor::Function(function) => mixed.add_function(function),
                other if is_always_latest(other) => mixed.put(new.clone()),
                _ => {}
            }
        }
        mixed.local_version = super::overlay::next_version();
        mixed.older = Some(OlderSnapshot { then, now: now.clone(), is_historical: true });
        mixed
    }

    /// Adds a function that the latest policies and bodies may call. An earlier one with its signature stays for the definitions
    /// that are bound to it, under a name of its own.
    fn add_function(&mut self, new: &FunctionDescriptor) {
        let earlier =
            self.functions_named(new.schema, &new.name).find(|it| it.arg_types() == new.arg_types());
        if let Some(mut earlier) = earlier.cloned() {
            earlier.name = format!("function {}", earlier.oid);
            self.put(Descriptor::Function(earlier));
        }
        self.put(Descriptor::Function(new.clone()));
    }
}

/// These objects are no part of the schema by which old rows are read.
fn is_always_latest(object: &Descriptor) -> bool {
    matches!(
        object,
        Descriptor::Role(_) | Descriptor::Builtin(_) | Descriptor::Rule(_) | Descriptor::EventTrigger(_)
    )
}

/// An object that was dropped when its descriptor was `last`.
fn dropped(old: &Descriptor, last: &Descriptor) -> Descriptor {
    let mut object = with_latest_rights(old.clone(), last);
    if let Descriptor::Function(function) = &mut object {
        // Its owner no longer lends any privilege.
        function.for_owner = false;
    }
    object
}

/// An object with the owner, the privileges, the policies and the body that it has in `now`.
pub(super) fn with_latest_rights(mut then: Descriptor, now: &Descriptor) -> Descriptor {
    let mut now = now.clone();
    then.owner_mut().into_iter().zip(now.owner_mut()).for_each(|(then, now)| *then = *now);
    then.acl_mut().into_iter().zip(now.acl_mut()).for_each(|(then, now)| then.clone_from(now));
    match (&mut then, now) {
        (Descriptor::Table(then), Descriptor::Table(now)) => {
            take_lists(&mut then.columns, now.columns);
            then.system_columns = now.system_columns;
            then.row_security = now.row_security;
        }
        (Descriptor::View(then), Descriptor::View(now)) => {
            take_lists(&mut then.columns, now.columns);
            (then.options, then.triggers) = (now.options, now.triggers);
        }
        (Descriptor::Function(then), Descriptor::Function(now)) => {
            *then = FunctionDescriptor { name: then.name.clone(), schema: then.schema, ..now };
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
