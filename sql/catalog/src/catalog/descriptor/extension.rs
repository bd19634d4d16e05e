//! Extensions.

use super::AclItem;
use crate::catalog::CatalogSnapshot;
use parking_lot::Mutex;
use serde::{Deserialize, Serialize};
use sql_types::Oid;
use std::collections::BTreeSet;
use std::sync::Arc;

/// An extension that a database has. The functions and views of a built-in one name it.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct ExtensionDescriptor {
    pub oid: Oid,
    pub database: Oid,
    pub name: String,
    pub version: String,
    /// The schema of its functions.
    pub schema: Oid,
    pub owner: Oid,
    #[serde(default)]
    pub comment: Option<String>,
    /// `None` for a built-in extension.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub external: Option<ExternalExtension>,
}

/// What the database keeps of an extension from a control file. The files are not needed to use it.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub struct ExternalExtension {
    pub relocatable: bool,
    pub requires: Vec<Oid>,
    /// The OIDs of descriptors and casts.
    pub members: BTreeSet<Oid>,
    /// The relations whose rows `pg_dump` writes, each with its WHERE clause.
    pub config: Vec<(Oid, String)>,
    /// The privileges that scripts gave to members, by object and column (0 for none). `pg_dump` writes only later changes.
    pub initial_privileges: Vec<(Oid, i16, Vec<AclItem>)>,
    /// This is set while a script runs, and only in the catalog of that transaction.
    #[serde(skip)]
    pub running: Option<Arc<Mutex<ScriptChanges>>>,
}

/// What a running script has added. The descriptor gets it at the end, so that it is not rewritten for each object.
#[derive(Debug, Default)]
pub struct ScriptChanges {
    pub created: BTreeSet<Oid>,
    pub config: Vec<(Oid, String)>,
}

impl CatalogSnapshot {
    pub fn external_extensions(&self) -> impl Iterator<Item = (&ExtensionDescriptor, &ExternalExtension)> {
        self.extensions().filter_map(|extension| Some((extension, extension.external.as_ref()?)))
    }

    /// Returns the external extension that an object is a member of.
    pub fn owning_extension(&self, object: Oid) -> Option<&ExtensionDescriptor> {
        let has = |it: &ExternalExtension| {
            it.members.contains(&object)
                || it.running.as_ref().is_some_and(|script| script.lock().created.contains(&object))
        };
        self.external_extensions().find(|(_, external)| has(external)).map(|(extension, _)| extension)
    }

    /// Returns the extension whose script the transaction is running.
    pub fn running_script(&self) -> Option<(&ExtensionDescriptor, &Mutex<ScriptChanges>)> {
        self.external_extensions()
            .find_map(|(extension, external)| Some((extension, external.running.as_deref()?)))
    }
}
