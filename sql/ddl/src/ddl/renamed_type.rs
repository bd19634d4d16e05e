//! Updates stored expressions and queries after a rename. Those that name the object are bound in the catalog as it was, and record
//! what the old name means. An enum's label is a part of values: literals and partition bounds get the new one. Row literals follow
//! their type's attributes in the same way, and qualified calls follow an extension to its new schema.

use super::composite::holds;
use super::respell::Edits;
use super::stored::{for_each_text, queries_of};
use sql_bind::bind::{Mentions, TextKind, mentions, stored_mentions};
use sql_catalog::catalog::store::encode;
use sql_catalog::catalog::stored_text::may_have_row_literal;
use sql_catalog::catalog::{
    Bindings, CatalogSnapshot, Column, Descriptor, EXTENSION_KEY, FunctionDescriptor, Partition,
    PartitionBound, RangeEdge, SCHEMA_KEY, StoredQuery, schema_name,
};
use sql_state::info::SessionInfo;
use sql_syntax::lexer::tokens;
use sql_types::oid::derived;
use sql_types::registry::extension;
use sql_types::types::{Datum, Io, TypeRef};
use sql_types::{Oid, Result};
use sqlparser::tokenizer::Token;
use std::cell::RefCell;
use std::collections::BTreeSet;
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
    /// A row type gains or loses attributes.
    Attributes {
        row_type: Oid,
    },
    /// An extension, identified by its first object, leaves a schema.
    Extension {
        object: Oid,
        schema: Oid,
    },
}

/// The types of the literals in an object's definition.
pub(super) fn literal_types(
    object: &Descriptor,
    catalog: &CatalogSnapshot,
    session: &SessionInfo,
) -> BTreeSet<Oid> {
    // No value has this label, so the pass only visits them.
    let nothing = Renamed::Label { oid: Oid::NONE, to: String::new() };
    let renaming = Renaming::new(nothing, catalog, catalog, session);
    renaming.object(&mut object.clone());
    renaming.literal_types.into_inner()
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
        let dropped =
            |object: &Descriptor| attributes(object).iter().map(|it| it.dropped).collect::<Vec<_>>();
        if dropped(old) != dropped(new) {
            return Some(Renamed::Attributes { row_type: derived::row_type(old.oid()) });
        }
        if let (Descriptor::Extension(old), Descriptor::Extension(new)) = (old, new)
            && old.schema != new.schema
        {
            let object = extension::named(&old.name)?.objects()?.start;
            return Some(Renamed::Extension { object, schema: old.schema });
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
        let candidates: Vec<&Descriptor> = match self {
            Renamed::Attributes { row_type } if !before.is_row_type_used(row_type) => {
                after.with_row_literals().collect()
            }
            _ => after.objects().map(|object| &**object).collect(),
        };
        let renaming = Renaming::new(self, before, after, session);
        let mut changed = vec![];
        for old in candidates.into_iter().filter(|object| renaming.may_concern(object)) {
            let mut new = old.clone();
            renaming.object(&mut new);
            if encode(old)? != encode(&new)? {
                changed.push(new);
            }
        }
        Ok(changed)
    }
}

/// Whether a text may have a name, in any case and with any quotes.
pub(super) fn may_contain_name(text: &str, name: &str) -> bool {
    let text = text.to_ascii_lowercase();
    name.to_ascii_lowercase().split(['"', '\'']).all(|part| text.contains(part))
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
    after: &'c CatalogSnapshot,
    session: SessionInfo,
    /// The types of the literals that it has visited.
    literal_types: RefCell<BTreeSet<Oid>>,
}

impl<'c> Renaming<'c> {
    fn new(
        what: Renamed,
        before: &'c CatalogSnapshot,
        after: &'c CatalogSnapshot,
        session: &SessionInfo,
    ) -> Renaming<'c> {
        // Nothing is run, and no text may be missed for lack of privileges.
        let session = SessionInfo { role: Oid::BOOTSTRAP_ROLE, superuser: true, ..session.clone() };
        Renaming { what, before, after, session, literal_types: RefCell::default() }
    }

    /// Spares binding most texts.
    fn may_name(&self, text: &str) -> bool {
        let name = match &self.what {
            Renamed::Object { name, .. } => name,
            Renamed::Label { .. } => return text.contains(['\'', '$']),
            Renamed::Attributes { .. } => return may_have_row_literal(text),
            Renamed::Extension { .. } => return text.contains('.'),
        };
        may_contain_name(text, name)
    }

    fn may_concern(&self, object: &Descriptor) -> bool {
        let has_values = match (&self.what, object) {
            (Renamed::Label { .. }, _) => true,
            (Renamed::Attributes { row_type }, Descriptor::Table(table)) => {
                table.columns.iter().any(|column| holds(self.before, column.ty.oid, *row_type))
            }
            _ => false,
        };
        has_values
            || object.any_expression(|text| self.may_name(text))
            || object.stored_queries().iter().any(|query| self.may_name(&query.text))
    }

    fn object(&self, object: &mut Descriptor) {
        let home = self.before.get(object.oid()).and_then(|old| old.schema()).unwrap_or(Oid::PUBLIC);
        let function = self.before.function(object.oid());
        queries_of(object).iter_mut().for_each(|query| self.query(query, home, function));
        for_each_text(object, self.before, &mut |text, kind| self.text(text, home, kind));
        if let Descriptor::Table(table) = object
            && self.before.table(table.oid).is_some()
        {
            for column in &mut table.columns {
                column.missing.iter_mut().for_each(|text| self.value(column.ty, text));
            }
            table.partition.iter_mut().for_each(|partition| self.bounds(partition));
        }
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
            Renamed::Label { .. } | Renamed::Attributes { .. } => {
                self.new_literals(&query.text, &found).apply_to_query(query)
            }
            Renamed::Extension { .. } => {
                if let Some(bindings) = self.moved(&query.text, TextKind::Query(query, function), found) {
                    query.types = bindings.objects;
                }
            }
            Renamed::Object { oid, .. } if self.refers_to(&found, oid) => {
                (query.types, query.row_types) = (found.bindings.objects, found.bindings.row_types);
            }
            Renamed::Object { .. } => {}
        }
    }

    fn text(&self, text: &mut String, home: Oid, kind: TextKind<'_>) {
        if !self.may_name(text) {
            return;
        }
        let mut found = self.mentions(text, home, kind);
        let Renamed::Object { oid, name } = &self.what else {
            self.new_literals(text, &found).apply(text);
            if let Some(bindings) = self.moved(text, kind, found) {
                bindings.attach_to(text);
            }
            return;
        };
        let own = kind.table().filter(|table| table.oid == *oid && table.name == *name);
        let names_own_table = found.is_whole && own.is_some() && has_word(text, name);
        if names_own_table {
            found.bindings.table.get_or_insert_with(|| name.clone());
        }
        if names_own_table || self.refers_to(&found, *oid) {
            found.bindings.renamed = true;
            found.bindings.attach_to(text);
        }
    }

    /// Whether a text is bound to an object, or to one in that schema.
    fn refers_to(&self, found: &Mentions, renamed: Oid) -> bool {
        let schema =
            |oid| self.before.get(oid).and_then(|it| it.schema()).or(self.before.schema_by_extension(oid));
        let mut objects = found.bindings.oids().map(|oid| self.before.defining_object(oid));
        found.is_whole && objects.any(|oid| oid == renamed || schema(oid) == Some(renamed))
    }

    /// The new bindings of a text that no longer binds because an extension has moved.
    fn moved(&self, text: &str, kind: TextKind<'_>, found: Mentions) -> Option<Bindings> {
        let Renamed::Extension { object, schema } = self.what else { return None };
        if !found.is_whole || stored_mentions(self.after, text, kind).is_whole {
            return None;
        }
        let mut bindings = Bindings { renamed: true, ..found.bindings };
        let bound = bindings.objects.iter().filter(|(_, oid)| *oid == schema);
        let former = bound.filter_map(|(key, _)| key.strip_prefix(SCHEMA_KEY)).map(str::to_owned);
        let names: Vec<String> = former.chain([schema_name(self.before, schema)]).collect();
        bindings.objects.extend(names.iter().map(|name| (format!("{EXTENSION_KEY}{name}"), object)));
        Some(bindings)
    }

    fn new_literals(&self, text: &str, found: &Mentions) -> Edits {
        Edits::of_literals(text, found, |ty, old| self.respelled(ty, old))
    }

    /// `home`: the schema of the object that keeps the text.
    fn mentions(&self, text: &str, home: Oid, kind: TextKind<'_>) -> Mentions {
        let session = SessionInfo { search_path: [home, Oid::PUBLIC].into(), ..self.session.clone() };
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
        if let Some(new) = self.respelled(self.before.base_type(ty).oid, text) {
            *text = new;
        }
    }

    /// The new text of a value that has the label or a row of the type in it.
    fn respelled(&self, ty: Oid, text: &str) -> Option<String> {
        self.literal_types.borrow_mut().insert(ty);
        let io = Io { fmt: &Default::default(), lookup: self.before, now: None };
        let mut value = io.input(TypeRef::of(ty), text).ok()?;
        match &self.what {
            Renamed::Label { oid, to } => {
                (relabel(&mut value, *oid, to) > 0).then(|| io.to_text(ty, &value))?
            }
            Renamed::Attributes { row_type } if holds(self.before, ty, *row_type) => {
                io.to_text(ty, &self.reshaped(ty, &value)?)
            }
            _ => None,
        }
    }

    /// A value whose rows have the attributes that their types have afterwards.
    fn reshaped(&self, ty: Oid, value: &Datum) -> Option<Datum> {
        let ty = self.before.base_type(TypeRef::of(ty)).oid;
        match (value, self.before.user_array_element(ty)) {
            (Datum::Array(array), Some(element)) => {
                let mut array = array.clone();
                for item in &mut Arc::make_mut(&mut array).items {
                    *item = self.reshaped(element, item)?;
                }
                Some(Datum::Array(array))
            }
            (Datum::Record(row), _) => {
                let (old, new) = (self.before.row_shape(ty)?, self.after.row_shape(ty)?);
                let fields = new.fields.iter().map(|field| {
                    match old.fields.iter().position(|it| it.number == field.number) {
                        Some(at) => self.reshaped(field.ty.oid, &row.fields.get(at)?.1),
                        None => Some(Datum::Null),
                    }
                });
                Some(new.row(fields.collect::<Option<Vec<_>>>()?))
            }
            _ => Some(value.clone()),
        }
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
