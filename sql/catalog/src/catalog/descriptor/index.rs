//! Indexes.

use super::TableDescriptor;
use crate::catalog::keys::{has_gist_terms, is_indexable_range, is_number_or_time, vector_distance};
use crate::catalog::migrate::IndexFormat;
use crate::catalog::{Bindings, CatalogSnapshot, Descriptor, stored_functions};
use serde::{Deserialize, Serialize};
use sql_syntax::words::Deferral;
use sql_types::Oid;
use sql_types::types::TypeRef;

#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub struct IndexDescriptor {
    pub oid: Oid,
    pub database: Oid,
    pub name: String,
    pub schema: Oid,
    pub table: Oid,
    /// Number within the table's storage; 0 is the primary index (the rows themselves). An index that was built concurrently
    /// uses its OID.
    pub number: u32,
    #[serde(default)]
    pub method: AccessMethod,
    pub columns: Vec<IndexColumn>,
    /// INCLUDE columns.
    #[serde(default)]
    pub include: Vec<i16>,
    pub unique: bool,
    pub primary: bool,
    /// OID of the constraint that owns it, `Oid::NONE`: a plain index.
    pub constraint: Oid,
    #[serde(default)]
    pub deferral: Deferral,
    /// EXCLUDE: the operator of each column that no two rows may meet together.
    #[serde(default)]
    pub exclusion: Vec<Oid>,
    /// WHERE of a partial index.
    #[serde(default)]
    pub predicate: Option<String>,
    pub state: IndexState,
    /// `NULLS NOT DISTINCT`: two nulls are one value to a unique index.
    #[serde(default)]
    pub nulls_not_distinct: bool,
    #[serde(default)]
    pub options: Vec<(String, String)>,
    #[serde(default)]
    pub comment: Option<String>,
    /// The comment on the constraint that owns it.
    #[serde(default)]
    pub constraint_comment: Option<String>,
    /// The index that its table was clustered on last.
    #[serde(default)]
    pub clustered: bool,
    /// Whether it is the table's replica identity.
    #[serde(default)]
    pub replica_identity: bool,
    /// SET STATISTICS of expressions, by their positions from 1. It is stored and shown.
    #[serde(default)]
    pub statistics_targets: Vec<(i16, i16)>,
    /// Of a partition: the index of the partitioned table that it is a part of.
    #[serde(default)]
    pub parent: Oid,
    #[serde(flatten)]
    pub format: IndexFormat,
    /// `None`: it is placed with its table, as a primary key always is.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub tablespace: Option<Oid>,
    /// It is a key WITHOUT OVERLAPS: an exclusion constraint whose last column must not be empty.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub without_overlaps: bool,
}

impl IndexDescriptor {
    /// The check that a key WITHOUT OVERLAPS implies.
    pub fn period_check(&self, table: &TableDescriptor) -> Option<super::CheckConstraint> {
        let period = table.column(self.columns.last().filter(|_| self.without_overlaps)?.column)?;
        let expr = format!("NOT pg_catalog.isempty(\"{}\")", period.name.replace('"', "\"\""));
        Some(super::CheckConstraint { name: self.name.clone(), expr, ..Default::default() })
    }

    /// Whether it has an entry for every row, so that queries may read it.
    pub fn is_valid(&self) -> bool {
        self.state == IndexState::Public
    }

    /// Whether the table's rows themselves are this index: they are stored under a primary key, unless it is
    /// deferrable.
    pub fn holds_rows(&self) -> bool {
        self.number == 0
    }

    pub fn kind(&self) -> IndexKind {
        self.format.kind(self.method)
    }

    /// Whether it has entries of its own. An exclusion constraint has sorted ones with any access method.
    pub fn has_entries(&self) -> bool {
        let is_exclusion = !self.exclusion.is_empty() && self.method != AccessMethod::Gin;
        !self.holds_rows() && (matches!(self.kind(), IndexKind::Sorted | IndexKind::Inverted) || is_exclusion)
    }

    /// Returns the same index, about to be filled from its table's rows. `table::for_build` adds the collation keys.
    pub fn rebuilt(self, table: &TableDescriptor, catalog: &CatalogSnapshot) -> IndexDescriptor {
        let base =
            |column: &IndexColumn| column.type_in(table).map_or(Oid::NONE, |ty| catalog.base_type(ty).oid);
        let has_terms = |it: &IndexColumn| has_gist_terms(it.class, base(it)) || is_indexable_range(base(it));
        let kind = match self.method {
            AccessMethod::Btree | AccessMethod::Hash => IndexKind::Sorted,
            AccessMethod::Gin => IndexKind::Inverted,
            AccessMethod::Gist | AccessMethod::SpGist
                if self.exclusion.is_empty() && self.columns.iter().any(has_terms) =>
            {
                IndexKind::Inverted
            }
            // Long values would make the entries as large as the table.
            AccessMethod::Brin
                if self.columns.iter().map(base).all(|ty| is_number_or_time(ty) || ty == Oid::UUID) =>
            {
                IndexKind::Sorted
            }
            AccessMethod::Hnsw | AccessMethod::IvfFlat
                if self.columns.iter().all(|column| vector_distance(column.class).is_some())
                    && !self.uses_alterable_objects(catalog) =>
            {
                IndexKind::Segments
            }
            _ => IndexKind::Unsearchable,
        };
        let is_covering = self.method == AccessMethod::Btree
            && !self.include.is_empty()
            && !self.holds_rows()
            && self.exclusion.is_empty();
        IndexDescriptor { format: IndexFormat::new(self.method, kind, is_covering), ..self }
    }

    /// Returns the texts of its expressions and of its predicate.
    pub fn expressions(&self) -> impl Iterator<Item = &String> {
        self.columns.iter().flat_map(|column| &column.expr).chain(&self.predicate)
    }

    /// Whether its expressions may come to have other values. A function can be replaced, or read settings though it is declared
    /// immutable. A text search configuration can be altered.
    pub fn uses_alterable_objects(&self, catalog: &CatalogSnapshot) -> bool {
        let can_change = |oid: Oid| match catalog.get(oid).map(|found| &**found) {
            Some(Descriptor::Function(function)) => function.constructor_of.is_none(),
            Some(
                Descriptor::Operator(_)
                | Descriptor::TextSearchConfiguration(_)
                | Descriptor::TextSearchDictionary(_),
            ) => true,
            _ => false,
        };
        self.expressions().any(|text| stored_functions(text).chain(Bindings::of(text).oids()).any(can_change))
    }

    /// Whether something is sorted by its columns: entries of its own, or the rows themselves.
    pub fn is_sorted(&self) -> bool {
        self.holds_rows() || self.has_entries()
    }

    /// What its columns are called: by column, by function, or `expr`; a number distinguishes equal ones.
    pub fn column_names(&self, table: &TableDescriptor) -> Vec<String> {
        let mut names: Vec<String> = vec![];
        let included =
            self.include.iter().map(|number| IndexColumn { column: *number, ..Default::default() });
        for column in self.columns.iter().cloned().chain(included) {
            let own = column.plain_name(table);
            let numbered = (0..).map(|n| if n == 0 { own.clone() } else { format!("{own}{n}") });
            names.extend(numbered.skip_while(|name| names.contains(name)).take(1).collect::<Vec<_>>());
        }
        names
    }
}

/// One column of an index.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct IndexColumn {
    /// Column number; 0: `expr`.
    pub column: i16,
    #[serde(default)]
    pub expr: Option<String>,
    /// Type of `expr`.
    #[serde(default)]
    pub expr_type: Option<TypeRef>,
    pub descending: bool,
    pub nulls_first: bool,
    /// OID of the operator class, `Oid::NONE`: the type's default one.
    #[serde(default)]
    pub class: Oid,
    /// The collation that was requested, `Oid::NONE`: the column's.
    #[serde(default)]
    pub collation: Oid,
    /// The parameters of the operator class, as `name=value`. They are only shown.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub class_options: Vec<String>,
}

/// The function or column of an expression, under any casts.
fn name_of(expr: sqlparser::ast::Expr) -> Option<String> {
    use sqlparser::ast::Expr;
    match expr {
        Expr::Function(call) => Some(call.name.0.last()?.as_ident()?.value.clone()),
        Expr::Identifier(column) => Some(column.value),
        Expr::Cast { expr, .. } | Expr::Nested(expr) => name_of(*expr),
        _ => None,
    }
}

impl IndexColumn {
    /// The type of its values, as declared.
    pub fn type_in(&self, table: &TableDescriptor) -> Option<TypeRef> {
        self.expr_type.or_else(|| table.column(self.column).map(|column| column.ty))
    }

    /// The name that it gives an index's column, and the index itself.
    pub fn plain_name(&self, table: &TableDescriptor) -> String {
        match &self.expr {
            None => table.column(self.column).map_or_else(String::new, |c| c.name.clone()),
            Some(text) => {
                sql_syntax::expression(text).ok().and_then(name_of).unwrap_or_else(|| "expr".to_owned())
            }
        }
    }
}

/// How an index finds rows.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum IndexKind {
    /// Its entries are sorted by its columns.
    Sorted,
    /// A row has an entry for each of its terms (`table::inverted`).
    Inverted,
    /// It has segments instead of entries, and gives approximate results (`table::vector_index`).
    Segments,
    /// Its access method is not implemented for its columns, so queries read the table.
    Unsearchable,
}

/// The access method that an index was created with. Together with the types of its columns, it decides the `IndexKind`.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub enum AccessMethod {
    #[default]
    Btree,
    /// Sorted here, too.
    Hash,
    Gist,
    Gin,
    SpGist,
    Brin,
    /// Of the extension.
    Bloom,
    /// Of the extension `vector`, as the next one.
    Hnsw,
    IvfFlat,
}

impl AccessMethod {
    /// All of them: name and OID in `pg_am`.
    pub const ALL: [(AccessMethod, &'static str, Oid); 9] = [
        (AccessMethod::Btree, "btree", Oid(403)),
        (AccessMethod::Hash, "hash", Oid(405)),
        (AccessMethod::Gist, "gist", Oid(783)),
        (AccessMethod::Gin, "gin", Oid(2742)),
        (AccessMethod::SpGist, "spgist", Oid(4000)),
        (AccessMethod::Brin, "brin", Oid(3580)),
        (AccessMethod::Bloom, "bloom", Oid(15_631)),
        (AccessMethod::Hnsw, "hnsw", Oid(16277)),
        (AccessMethod::IvfFlat, "ivfflat", Oid(16276)),
    ];

    pub fn name(self) -> &'static str {
        Self::ALL.iter().find(|(method, ..)| *method == self).map_or("", |(_, name, _)| name)
    }

    pub fn oid(self) -> Oid {
        Self::ALL.iter().find(|(method, ..)| *method == self).map_or(Oid::NONE, |(.., oid)| *oid)
    }
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub enum IndexState {
    /// Being built: the index receives writes but serves no reads.
    WriteOnly,
    #[default]
    Public,
}
