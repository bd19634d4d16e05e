//! Updates stored expressions and queries after a rename. Those that name the object are bound in the catalog as it was: they
//! get the bindings that they lack because an older build stored them, and a flag that keeps such builds from reading them. An
//! enum's label is a part of values: literals and partition bounds get the new one.

use super::respell::{Edits, attach};
use crate::bind::{Mentions, TextKind, mentions};
use crate::catalog::store::encode;
use crate::catalog::{
    CatalogSnapshot, Column, Descriptor, FunctionDescriptor, Partition, PartitionBound, RangeEdge,
    SCHEMA_KEY, StoredQuery, TableDescriptor, TypeDefinition, TypeDescriptor, domain_row,
};
use crate::info::SessionInfo;
use crate::syntax::lexer::tokens;
use crate::types::{Datum, Io, TypeRef};
use crate::{Oid, Result};
use sqlparser::tokenizer::Token;
use std::sync::Arc;

/// What gets another name.
pub(super) enum Renamed {
    /// An object, or one of its columns. `name` is the old one.
    Object {
        oid: Oid,
        name: String,
    },
    Label {
        oid: Oid,
        to: String,
    },
}

impl Renamed {
    pub(super) fn between(old: &Descriptor, new: &Descriptor) -> Option<Renamed> {
        let object = |name: &str| Some(Renamed::Object { oid: old.oid(), name: name.to_owned() });
        if (old.schema(), old.name()) != (new.schema(), new.name()) {
            return object(old.name());
        }
        let mut columns = attributes(old).iter().zip(attributes(new));
        if let Some((old, _)) = columns.find(|(old, new)| old.name != new.name && !new.dropped) {
            return object(&old.name);
        }
        let (Descriptor::Type(old), Descriptor::Type(new)) = (old, new) else { return None };
        let (old, new) = (old.enum_labels()?, new.enum_labels()?);
        let mut pairs = old.values.iter().zip(old.labels).zip(new.values.iter().zip(new.labels));
        let (_, (value, to)) = pairs.find(|(old, new)| old.0.oid == new.0.oid && old.1 != new.1)?;
        Some(Renamed::Label { oid: value.oid, to: to.clone() })
    }

    /// The objects whose texts change with it, as they have to be.
    pub(super) fn followers(
        self,
        before: &CatalogSnapshot,
        after: &CatalogSnapshot,
        session: &SessionInfo,
    ) -> Result<Vec<Descriptor>> {
        // Nothing is run, and no text may be missed for lack of privileges.
        let session = SessionInfo { role: Oid::BOOTSTRAP_ROLE, superuser: true, ..session.clone() };
        let renaming = Renaming { what: self, before, session };
        let mut changed = vec![];
        for old in after.objects().filter(|object| renaming.may_concern(object)) {
            let mut new = Descriptor::clone(old);
            renaming.object(&mut new);
            if encode(old)? != encode(&new)? {
                changed.push(new);
            }
        }
        changed.sort_by_key(Descriptor::oid);
        Ok(changed)
    }
}

/// The columns of a relation. None of a partition: a rename would search the catalog once for each.
fn attributes(object: &Descriptor) -> &[Column] {
    match object {
        Descriptor::Table(table) if table.partition.is_none() => &table.columns,
        Descriptor::View(view) => &view.columns,
        Descriptor::Composite(ty) => &ty.columns,
        _ => &[],
    }
}

struct Renaming<'c> {
    what: Renamed,
    before: &'c CatalogSnapshot,
    session: SessionInfo,
}

impl Renaming<'_> {
    /// Spares binding most texts.
    fn may_name(&self, text: &str) -> bool {
        let Renamed::Object { name, .. } = &self.what else { return true };
        let text = text.to_ascii_lowercase();
        name.to_ascii_lowercase().split(['"', '\'']).all(|part| text.contains(part))
    }

    fn may_concern(&self, object: &Descriptor) -> bool {
        matches!(self.what, Renamed::Label { .. })
            || object.any_expression(|text| self.may_name(text))
            || object.stored_queries().iter().any(|query| self.may_name(&query.text))
    }

    fn object(&self, object: &mut Descriptor) {
        let home = self.before.get(object.oid()).and_then(|old| old.schema()).unwrap_or(Oid::PUBLIC);
        match object {
            Descriptor::Table(table) => self.table(table),
            Descriptor::View(view) => {
                self.query(&mut view.query, home, None);
                let as_table = view.as_table();
                let conditions = view.triggers.iter_mut().filter_map(|trigger| trigger.condition.as_mut());
                self.texts(conditions, home, TextKind::Trigger(&as_table));
                for column in &mut view.columns {
                    self.texts(&mut column.default, home, TextKind::Value(None, Some(column.ty)));
                }
            }
            Descriptor::Index(index) => {
                let kind = TextKind::Value(self.before.table(index.table), None);
                let keys = index.columns.iter_mut().filter_map(|column| column.expr.as_mut());
                self.texts(keys.chain(&mut index.predicate), home, kind);
            }
            Descriptor::Type(TypeDescriptor { definition: TypeDefinition::Domain(domain), .. }) => {
                self.texts(&mut domain.default, home, TextKind::Value(None, Some(domain.base)));
                let row = domain_row(domain.base);
                let checks = domain.checks.iter_mut().map(|check| &mut check.expr);
                self.texts(checks, row.schema, TextKind::Value(Some(&row), None));
            }
            Descriptor::Rule(rule) => rule.queries.iter_mut().for_each(|it| self.query(it, home, None)),
            Descriptor::Function(function) => {
                for arg in &mut function.args {
                    self.texts(&mut arg.default, home, TextKind::Value(None, Some(arg.ty)));
                }
                for query in function.unquoted.iter_mut().flat_map(|body| &mut body.queries) {
                    self.query(query, home, self.before.function(function.oid));
                }
            }
            _ => {}
        }
    }

    fn table(&self, table: &mut TableDescriptor) {
        let Some(old) = self.before.table(table.oid) else { return };
        let home = old.schema;
        for column in &mut table.columns {
            let texts = column.default.iter_mut().chain(&mut column.generated);
            self.texts(texts, home, TextKind::Value(Some(old), Some(column.ty)));
            column.missing.iter_mut().for_each(|text| self.value(column.ty, text));
        }
        let checks = table.checks.iter_mut().map(|check| &mut check.expr);
        let counted = table.statistics.iter_mut().flat_map(|statistics| &mut statistics.expressions);
        let key = table
            .partitioned
            .iter_mut()
            .flat_map(|key| &mut key.columns)
            .filter_map(|part| part.expr.as_mut());
        self.texts(checks.chain(counted).chain(key), home, TextKind::Value(Some(old), None));
        for policy in &mut table.row_security.policies {
            self.texts(&mut policy.using, home, TextKind::Policy(old, &policy.using_relations));
            self.texts(&mut policy.check, home, TextKind::Policy(old, &policy.check_relations));
        }
        let conditions = table.triggers.iter_mut().filter_map(|trigger| trigger.condition.as_mut());
        self.texts(conditions, home, TextKind::Trigger(old));
        table.materialized.iter_mut().for_each(|view| self.query(&mut view.query, home, None));
        table.partition.iter_mut().for_each(|partition| self.bounds(partition));
    }

    fn bounds(&self, partition: &mut Partition) {
        let Some(whole) = self.before.table(partition.of) else { return };
        let key = whole.partitioned.iter().flat_map(|key| &key.columns);
        for (at, ty) in key.filter_map(|part| part.type_in(whole)).enumerate() {
            match &mut partition.bound {
                PartitionBound::Default | PartitionBound::Hash { .. } => {}
                PartitionBound::List(values) => {
                    values.iter_mut().flatten().for_each(|text| self.value(ty, text));
                }
                PartitionBound::Range { from, to } => {
                    for edge in [from.get_mut(at), to.get_mut(at)] {
                        if let Some(RangeEdge::Value(text)) = edge {
                            self.value(ty, text);
                        }
                    }
                }
            }
        }
    }

    fn query(&self, query: &mut StoredQuery, home: Oid, function: Option<&FunctionDescriptor>) {
        let found = self.mentions(&query.text, home, TextKind::Query(query, function));
        match self.what {
            Renamed::Label { .. } => self.new_labels(&query.text, &found).apply_to_query(query),
            Renamed::Object { oid, .. } if self.refers_to(&found, oid) => {
                (query.types, query.row_types) = (found.bindings.objects, found.bindings.row_types);
            }
            Renamed::Object { .. } => {}
        }
    }

    fn texts<'t>(&self, texts: impl IntoIterator<Item = &'t mut String>, home: Oid, kind: TextKind<'_>) {
        for text in texts.into_iter().filter(|text| self.may_name(text)) {
            let mut found = self.mentions(text, home, kind);
            let Renamed::Object { oid, name } = &self.what else {
                self.new_labels(text, &found).apply(text);
                continue;
            };
            let own = kind.table().filter(|table| table.oid == *oid && table.name == *name);
            let names_own_table = found.is_whole && own.is_some() && has_word(text, name);
            if names_own_table {
                found.bindings.table.get_or_insert_with(|| name.clone());
            }
            if names_own_table || self.refers_to(&found, *oid) {
                found.bindings.renamed = true;
                attach(found.bindings, text);
            }
        }
    }

    /// Whether a text is bound to an object, or to one in that schema.
    fn refers_to(&self, found: &Mentions, renamed: Oid) -> bool {
        let schema =
            |oid| self.before.get(oid).and_then(|it| it.schema()).or(self.before.schema_by_extension(oid));
        let mut objects = found.bindings.oids().map(|oid| self.before.defining_object(oid));
        found.is_whole && objects.any(|oid| oid == renamed || schema(oid) == Some(renamed))
    }

    fn new_labels(&self, text: &str, found: &Mentions) -> Edits {
        Edits::of_literals(text, found, |ty, old| self.relabelled(ty, old))
    }

    /// `home`: the schema of the object that keeps the text.
    fn mentions(&self, text: &str, home: Oid, kind: TextKind<'_>) -> Mentions {
        // Older builds stored a name without its schema. In a default it most likely means its column's type.
        let of_column = match kind {
            TextKind::Value(_, Some(ty)) => self.before.type_by_oid(ty.oid).map(|ty| ty.schema),
            _ => None,
        };
        let mut path: Vec<Oid> = of_column.into_iter().chain([home, Oid::PUBLIC]).collect();
        path.extend_from_slice(&self.session.search_path);
        let session = SessionInfo { search_path: path.into(), ..self.session.clone() };
        let mut found = mentions(self.before, &session, &session.search_path, text, kind);
        if let Renamed::Object { oid, name } = &self.what
            && self.before.extensions().any(|extension| extension.schema == *oid)
            && has_word(text, name)
        {
            found.bindings.objects.push((format!("{SCHEMA_KEY}{name}"), *oid));
        }
        found
    }

    fn value(&self, ty: TypeRef, text: &mut String) {
        if let Some(new) = self.relabelled(self.before.base_type(ty).oid, text) {
            *text = new;
        }
    }

    /// The new text of a value that has the label in it.
    fn relabelled(&self, ty: Oid, text: &str) -> Option<String> {
        let Renamed::Label { oid, to } = &self.what else { return None };
        let io = Io { fmt: &Default::default(), lookup: self.before, now: None };
        let mut value = io.input(TypeRef::of(ty), text).ok()?;
        (relabel(&mut value, *oid, to) > 0).then(|| io.to_text(ty, &value))?
    }
}

fn has_word(text: &str, name: &str) -> bool {
    tokens(text)
        .is_ok_and(|all| all.iter().any(|it| matches!(&it.token, Token::Word(word) if word.value == name)))
}

/// Gives a label another text; how often the value has it.
fn relabel(value: &mut Datum, label: Oid, to: &str) -> usize {
    let inner = |value: &mut Datum| relabel(value, label, to);
    match value {
        Datum::Enum(value) if value.oid == label => {
            value.text = to.into();
            1
        }
        Datum::Array(array) => Arc::make_mut(array).items.iter_mut().map(inner).sum(),
        Datum::Record(record) => Arc::make_mut(record).fields.iter_mut().map(|(_, field)| inner(field)).sum(),
        _ => 0,
    }
}
