//! PostgreSQL's dependency graph, computed from the descriptors.
//!
//! An automatic dependent, such as a table's index, is dropped silently with its object. A normal dependent prevents the drop,
//! unless CASCADE drops both. `all_of` finds all dependents of some objects, in drop order. `keys` searches keys and triggers,
//! `texts` stored expressions and `bound` their bindings, and `message` reports the result.

mod bound;
mod keys;
mod message;
mod operator_family;
mod texts;

pub(super) use bound::readers_of_column;
pub(super) use message::{confirm, describe, kind_word, required_by};
pub(super) use operator_family::partitioned_by;
use sql_catalog::catalog::sagas::SAGA_SCHEMA;
use texts::{of_call, of_cast, of_collation, of_extension};

use super::extension::member::{as_object, holder};
use super::partition::is_in_key;
use super::stored::StoredText;
use rustc_hash::FxHashMap;
use sql_catalog::catalog::{
    CatalogSnapshot, Descriptor, PLPGSQL_EXTENSION, PLPGSQL_LANGUAGE, StoredQuery, TableDescriptor,
    TypeDefinition, UserCast, UserCastMethod,
};
use sql_syntax::words::FunctionLanguage;
use sql_system::pgcatalog::class_of;
use sql_types::Oid;
use sql_types::oid::derived;
use sql_types::registry::RangeRow;
use sql_types::registry::extension::{self, Known};

/// Something that can be dropped.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub(super) enum Object {
    /// A relation, a type or a schema.
    Whole(Oid),
    /// By table and column number.
    Column(Oid, i16),
    Default(Oid, i16),
    /// A foreign key or CHECK, by table and constraint; the CHECK of a domain, by type.
    Constraint(Oid, Oid),
    Trigger(Oid, Oid),
    Policy(Oid, Oid),
    Statistics(Oid, Oid),
    /// The membership of a table or a schema in a publication.
    Published(Oid, Oid),
    Cast(Oid),
}

impl Object {
    /// Itself, or what it is a part of.
    pub(super) fn home(self) -> Oid {
        use Object::{Cast, Column, Constraint, Default, Policy, Published, Statistics, Trigger, Whole};
        let (Whole(oid)
        | Cast(oid)
        | Column(oid, _)
        | Default(oid, _)
        | Constraint(oid, _)
        | Trigger(oid, _)
        | Statistics(oid, _)
        | Published(oid, _)
        | Policy(oid, _)) = self;
        oid
    }

    fn whole(self) -> Option<Oid> {
        match self {
            Object::Whole(oid) => Some(oid),
            _ => None,
        }
    }
}

/// How an object depends on another.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum DependencyKind {
    /// Part of the object: dropped with it automatically.
    Part,
    /// A user of it: needs CASCADE.
    Use,
}

/// One object that must be dropped, and why.
#[derive(Clone, Copy, Debug)]
pub(super) struct Dependent {
    pub(super) object: Object,
    /// What it depends on; `None`: it was requested.
    on: Option<Object>,
    dependency_kind: DependencyKind,
}

impl Dependent {
    pub(super) fn needs_cascade(&self) -> bool {
        self.dependency_kind == DependencyKind::Use && self.on.is_some()
    }
}

/// Everything that is dropped with `objects`: dependents before what they depend on.
pub(super) fn all_of(catalog: &CatalogSnapshot, objects: &[Object]) -> Vec<Dependent> {
    if objects.is_empty() {
        return vec![];
    }
    let mut search = Search { catalog, open: vec![], found: vec![], places: FxHashMap::default() };
    for object in objects {
        search.visit(Dependent { object: *object, on: None, dependency_kind: DependencyKind::Use });
    }
    // The members of a dropped extension, and their columns and triggers, go with it however they were reached.
    for dependent in &mut search.found {
        let extension = catalog.owning_extension(dependent.object.home());
        if extension.is_some_and(|it| search.places.contains_key(&Object::Whole(it.oid))) {
            dependent.dependency_kind = DependencyKind::Part;
        }
    }
    search.found
}

struct Search<'c> {
    catalog: &'c CatalogSnapshot,
    /// Objects whose dependents are being looked for: views and keys may form cycles.
    open: Vec<Object>,
    found: Vec<Dependent>,
    /// Where an object is in `found`.
    places: FxHashMap<Object, usize>,
}

impl Search<'_> {
    fn visit(&mut self, one: Dependent) {
        if let Some(known) = self.places.get(&one.object).map(|at| &mut self.found[*at]) {
            if one.dependency_kind == DependencyKind::Part {
                known.dependency_kind = DependencyKind::Part;
            }
            if one.on.is_none() {
                known.on = None;
            }
            return;
        }
        if self.open.contains(&one.object) {
            return;
        }
        self.open.push(one.object);
        let mut next = dependents(self.catalog, one.object);
        next.sort_by_key(|(object, _)| (through_array(self.catalog, *object, one.object), order(*object)));
        for (object, dependency_kind) in next {
            self.visit(Dependent { object, on: Some(one.object), dependency_kind });
        }
        self.open.pop();
        self.places.insert(one.object, self.found.len());
        self.found.push(one);
    }
}

/// Whether a column uses a type as the element of an array: the array type is an object between them, and older
/// than what uses either.
fn through_array(catalog: &CatalogSnapshot, user: Object, used: Object) -> bool {
    let (Object::Column(relation, number), Object::Whole(used)) = (user, used) else { return false };
    let arrays = [used, derived::row_type(used)].map(|of| catalog.user_array_of(of));
    column_type(catalog, relation, number).is_some_and(|ty| arrays.contains(&Some(ty)))
}

fn column_type(catalog: &CatalogSnapshot, relation: Oid, number: i16) -> Option<Oid> {
    let columns = catalog.row_columns(derived::row_type(relation))?;
    columns.iter().find(|column| column.number == number).map(|column| column.ty.oid)
}

/// PostgreSQL goes through dependents by OID, newest first, and through columns by number.
fn order(object: Object) -> (std::cmp::Reverse<Oid>, i16) {
    let (oid, number) = match object {
        Object::Whole(oid)
        | Object::Constraint(_, oid)
        | Object::Trigger(_, oid)
        | Object::Policy(_, oid)
        | Object::Published(_, oid)
        | Object::Statistics(_, oid)
        | Object::Cast(oid) => (oid, 0),
        Object::Column(table, number) | Object::Default(table, number) => (table, number),
    };
    (std::cmp::Reverse(oid), number)
}

/// The direct dependents of an object.
fn dependents(catalog: &CatalogSnapshot, object: Object) -> Vec<(Object, DependencyKind)> {
    let mut found = vec![];
    let mut add = |object, dependency_kind| found.push((object, dependency_kind));
    keys::dependents(catalog, object, &mut add);
    of_external_extensions(catalog, object, &mut add);
    if let Object::Whole(oid) = object {
        operator_family::dependents(catalog, oid, &mut add);
        of_publication(catalog, oid, &mut add);
        catalog.rules_of(oid).for_each(|rule| add(Object::Whole(rule.oid), DependencyKind::Part));
        bound::of_object(catalog, oid, &mut add);
        if let Some(key) = catalog.index(oid).filter(|index| index.primary) {
            bound::of_primary_key(catalog, key, &mut add);
        }
    }
    match object {
        Object::Whole(oid) => match catalog.get(oid).map(|d| &**d) {
            Some(Descriptor::Table(table)) => {
                of_relation(catalog, oid, &mut add);
                of_type(catalog, derived::row_type(oid), &mut add);
                catalog.owned_sequences(oid).for_each(|it| add(Object::Whole(it.oid), DependencyKind::Part));
                let indexes = catalog.indexes_of(oid).map(|i| Object::Whole(i.oid));
                let keys = table.foreign_keys.iter().map(|k| Object::Constraint(oid, k.oid));
                let defaults = table.live_columns().filter(|c| c.default.is_some());
                let defaults = defaults.map(|c| Object::Default(oid, c.number));
                let policies = table.row_security.policies.iter().map(|p| Object::Policy(oid, p.oid));
                indexes
                    .chain(keys)
                    .chain(defaults)
                    .chain(policies)
                    .for_each(|part| add(part, DependencyKind::Part));
                table
                    .statistics
                    .iter()
                    .for_each(|it| add(Object::Statistics(oid, it.oid), DependencyKind::Part));
                let dependency_kind =
                    if table.partitioned.is_some() { DependencyKind::Part } else { DependencyKind::Use };
                catalog.children(oid).for_each(|child| add(Object::Whole(child.oid), dependency_kind));
            }
            Some(Descriptor::View(view)) => {
                let defaults = view.columns.iter().filter(|c| c.default.is_some());
                defaults.for_each(|c| add(Object::Default(oid, c.number), DependencyKind::Part));
                view.triggers
                    .iter()
                    .for_each(|trigger| add(Object::Trigger(oid, trigger.oid), DependencyKind::Part));
                of_relation(catalog, oid, &mut add);
                of_type(catalog, derived::row_type(oid), &mut add);
            }
            Some(Descriptor::Composite(_)) => {
                of_type(catalog, derived::row_type(oid), &mut add);
                let typed = tables(catalog).filter(|table| table.of_type == oid);
                typed.for_each(|table| add(Object::Whole(table.oid), DependencyKind::Use));
            }
            Some(Descriptor::Sequence(_)) => {
                of_relation(catalog, oid, &mut add);
                texts::of_sequence(catalog, oid, &mut add);
            }
            Some(Descriptor::Type(_)) => {
                of_type(catalog, oid, &mut add);
                if let Some(row) = RangeRow::of_user(oid) {
                    // Neither is without the other.
                    add(
                        Object::Whole(if oid == row.range { row.multirange } else { row.range }),
                        DependencyKind::Part,
                    );
                }
            }
            Some(Descriptor::TextSearchDictionary(_)) => {
                of_text_search(catalog, |used| used == oid, &mut add)
            }
            Some(Descriptor::Foreign(_)) => {
                let users = catalog.objects().filter(|it| it.foreign_parent() == Some(oid));
                users.for_each(|it| add(Object::Whole(it.oid()), DependencyKind::Use));
            }
            Some(Descriptor::Collation(_)) => of_collation(catalog, oid, &mut add),
            Some(Descriptor::Function(_)) => {
                of_trigger_functions(catalog, |function| function == oid, &mut add);
                let users = stored_queries(catalog)
                    .filter(|(_, query)| query.functions.iter().any(|(_, called)| *called == oid));
                users.for_each(|(view, _)| add(Object::Whole(view), DependencyKind::Use));
                of_function(catalog, oid, &mut add);
            }
            Some(Descriptor::Schema(_)) => {
                let is_standalone = |object: &Descriptor| match object {
                    Descriptor::Index(_) => false,
                    _ if catalog.owning_extension(object.oid()).is_some_and(|it| it.schema == oid) => false,
                    Descriptor::Function(function) => {
                        function.extension.or(function.constructor_of).is_none()
                    }
                    Descriptor::View(view) => view.extension.is_none(),
                    _ => true,
                };
                for object in catalog.objects() {
                    let is_inside = match &**object {
                        Descriptor::Extension(extension) => extension.schema == oid,
                        // Its steps are rows in there.
                        Descriptor::Saga(_) if catalog.schema(SAGA_SCHEMA) == Some(oid) => true,
                        other => other.schema() == Some(oid) && is_standalone(other),
                    };
                    if is_inside {
                        add(Object::Whole(object.oid()), DependencyKind::Use);
                    }
                }
                for table in tables(catalog) {
                    let inside = table.statistics.iter().filter(|it| it.schema == oid);
                    inside.for_each(|it| add(Object::Statistics(table.oid, it.oid), DependencyKind::Use));
                }
            }
            Some(Descriptor::Extension(extension)) => {
                let users = extension::ALL.iter().filter(|it| it.requires() == Some(&extension.name));
                for user in users.filter_map(|it| catalog.extension(it.name)) {
                    add(Object::Whole(user.oid), DependencyKind::Use);
                }
                let types = extension::named(&extension.name).into_iter().flat_map(Known::types);
                let elements = types.filter(|ty| ty.elem == Oid::NONE);
                elements.for_each(|ty| add(Object::Whole(ty.oid), DependencyKind::Part));
                let classes = extension::named(&extension.name).into_iter();
                let classes = classes.flat_map(|known| known.objects_in("pg_opclass"));
                classes.for_each(|class| add(Object::Whole(class), DependencyKind::Part));
                of_extension(catalog, oid, &mut add);
                let is_own =
                    |object| extension::bringing(object).is_some_and(|known| known.name == extension.name);
                let over_own = catalog.operators().filter(|operator| is_own(operator.function));
                over_own.for_each(|operator| add(Object::Whole(operator.oid), DependencyKind::Use));
                of_text_search(catalog, is_own, &mut add);
                of_trigger_functions(catalog, is_own, &mut add);
                let changed = catalog.changed_builtins().filter(|it| is_own(it.object));
                changed.for_each(|record| add(Object::Whole(record.oid), DependencyKind::Part));
                for object in catalog.objects() {
                    if matches!(&**object, Descriptor::Function(f) if f.extension == Some(oid) || f.depends_on.contains(&oid))
                        || matches!(&**object, Descriptor::View(view) if view.extension == Some(oid))
                    {
                        add(Object::Whole(object.oid()), DependencyKind::Part);
                    }
                }
            }
            None if oid == PLPGSQL_EXTENSION => of_plpgsql(catalog, &mut add),
            // A type or an operator class of an extension.
            None if catalog.schema_by_extension(oid).is_some() => {
                of_type(catalog, oid, &mut add);
                of_class(catalog, oid, &mut add);
            }
            _ => {}
        },
        Object::Column(table, number) => of_column(catalog, table, number, &mut add),
        Object::Default(..)
        | Object::Constraint(..)
        | Object::Trigger(..)
        | Object::Policy(..)
        | Object::Published(..)
        | Object::Statistics(..) => {}
        Object::Cast(cast) => of_cast(catalog, cast, &mut add),
    }
    if let Object::Whole(oid) = object {
        let needs = |cast: &&UserCast| {
            [cast.source, cast.target].iter().any(|ty| [oid, derived::row_type(oid)].contains(ty))
                || cast.method == UserCastMethod::Function(oid)
        };
        let casts = catalog.casts().iter().filter(needs);
        found.extend(casts.map(|cast| (Object::Cast(cast.oid), DependencyKind::Use)));
    }
    // A partitioned table cannot be without a column of its key.
    for (user, _) in &mut found {
        if let Object::Column(table, number) = *user
            && catalog.table(table).is_some_and(|table| is_in_key(catalog, table, number))
        {
            *user = Object::Whole(table);
        }
    }
    found
}

/// A membership goes with its publication, and with its table or schema.
fn of_publication(catalog: &CatalogSnapshot, oid: Oid, add: &mut dyn FnMut(Object, DependencyKind)) {
    let members = match catalog.get(oid).map(|found| &**found) {
        Some(Descriptor::Publication(_)) => catalog.publication_members(oid),
        Some(holder) => holder.publications().iter().map(|member| (holder, member)).collect(),
        None => vec![],
    };
    for (holder, member) in members {
        add(Object::Published(holder.oid(), member.oid), DependencyKind::Part);
    }
}

/// An external extension takes its members along, and cannot exist without any of them or an extension that it requires.
fn of_external_extensions(
    catalog: &CatalogSnapshot,
    object: Object,
    add: &mut dyn FnMut(Object, DependencyKind),
) {
    if let Some(extension) = holder(object, catalog) {
        add(Object::Whole(extension.oid), DependencyKind::Use);
    }
    let Object::Whole(oid) = object else { return };
    for (extension, external) in catalog.external_extensions() {
        if extension.oid == oid {
            external.members.iter().for_each(|member| add(as_object(*member, catalog), DependencyKind::Part));
        } else if external.requires.contains(&oid) {
            add(Object::Whole(extension.oid), DependencyKind::Use);
        }
    }
}

fn tables(catalog: &CatalogSnapshot) -> impl Iterator<Item = &TableDescriptor> {
    catalog.objects().filter_map(|d| match &**d {
        Descriptor::Table(table) => Some(table),
        _ => None,
    })
}

/// Views, materialized views, functions and rules with their queries.
fn stored_queries(catalog: &CatalogSnapshot) -> impl Iterator<Item = (Oid, &StoredQuery)> {
    catalog.objects().flat_map(|object| object.stored_queries().iter().map(|query| (object.oid(), query)))
}

/// As `stored_queries`, of the `referrers` of an object.
fn referring_queries(catalog: &CatalogSnapshot, oid: Oid) -> impl Iterator<Item = (Oid, &StoredQuery)> {
    catalog
        .referrers(oid)
        .flat_map(|object| object.stored_queries().iter().map(|query| (object.oid(), query)))
}

fn referring_tables(catalog: &CatalogSnapshot, oid: Oid) -> impl Iterator<Item = &TableDescriptor> {
    catalog.referrers(oid).filter_map(|object| catalog.table(object.oid()))
}

fn of_relation(catalog: &CatalogSnapshot, oid: Oid, add: &mut dyn FnMut(Object, DependencyKind)) {
    for (view, query) in referring_queries(catalog, oid) {
        if query.relations.iter().any(|r| r.oid == oid) {
            add(Object::Whole(view), DependencyKind::Use);
        }
    }
    for table in referring_tables(catalog, oid) {
        for policy in &table.row_security.policies {
            if policy.using_relations.iter().chain(&policy.check_relations).any(|r| r.oid == oid) {
                add(Object::Policy(table.oid, policy.oid), DependencyKind::Use);
            }
        }
        for trigger in &table.triggers {
            if trigger.constraint.as_ref().is_some_and(|constraint| constraint.referenced == Some(oid)) {
                add(Object::Trigger(table.oid, trigger.oid), DependencyKind::Part);
            }
        }
    }
}

fn of_type(catalog: &CatalogSnapshot, ty: Oid, add: &mut dyn FnMut(Object, DependencyKind)) {
    let array = catalog.user_array_of(ty);
    let uses = |oid: Oid| oid == ty || Some(oid) == array;
    for object in catalog.referrers(ty) {
        match object {
            Descriptor::Table(table) => {
                let users = table.live_columns().filter(|c| uses(c.ty.oid));
                users.for_each(|c| add(Object::Column(table.oid, c.number), DependencyKind::Use));
            }
            Descriptor::Type(other) => {
                let base = match &other.definition {
                    TypeDefinition::Domain(domain) => Some(domain.base.oid),
                    TypeDefinition::Range { .. } => RangeRow::of_user(other.oid).map(|row| row.element),
                    TypeDefinition::Enum { .. } | TypeDefinition::Multirange => None,
                };
                if base.is_some_and(uses) {
                    add(Object::Whole(other.oid), DependencyKind::Use);
                }
            }
            Descriptor::Composite(other) => {
                let users = other.columns.iter().filter(|c| !c.dropped && uses(c.ty.oid));
                users.for_each(|c| add(Object::Column(other.oid, c.number), DependencyKind::Use));
            }
            Descriptor::Operator(it) if [it.left, it.right, it.result].into_iter().any(uses) => {
                add(Object::Whole(it.oid), DependencyKind::Use)
            }
            Descriptor::Function(function) if function.types().any(uses) => {
                add(
                    Object::Whole(function.oid),
                    if function.constructor_of.is_some() {
                        DependencyKind::Part
                    } else {
                        DependencyKind::Use
                    },
                );
            }
            _ => {}
        }
    }
}

/// The configurations that map to some dictionaries, and the dictionaries of some templates.
fn of_text_search(
    catalog: &CatalogSnapshot,
    is_used: impl Fn(Oid) -> bool,
    add: &mut dyn FnMut(Object, DependencyKind),
) {
    let users = catalog.objects().filter(|object| match &***object {
        Descriptor::TextSearchConfiguration(it) => it.dictionaries().any(&is_used),
        Descriptor::TextSearchDictionary(it) => is_used(it.template),
        _ => false,
    });
    users.for_each(|user| add(Object::Whole(user.oid()), DependencyKind::Use));
}

/// The triggers that call one of some functions.
fn of_trigger_functions(
    catalog: &CatalogSnapshot,
    is_among: impl Fn(Oid) -> bool,
    add: &mut dyn FnMut(Object, DependencyKind),
) {
    for relation in catalog.objects() {
        let users = relation.triggers().iter().filter(|trigger| is_among(trigger.function));
        users.for_each(|trigger| add(Object::Trigger(relation.oid(), trigger.oid), DependencyKind::Use));
    }
}

fn of_plpgsql(catalog: &CatalogSnapshot, add: &mut dyn FnMut(Object, DependencyKind)) {
    for object in catalog.objects() {
        match &**object {
            Descriptor::Function(it)
                if it.language == FunctionLanguage::PlPgSql && it.extension.is_none() =>
            {
                add(Object::Whole(it.oid), DependencyKind::Use)
            }
            Descriptor::Builtin(it) if it.object == PLPGSQL_LANGUAGE => {
                add(Object::Whole(it.oid), DependencyKind::Part)
            }
            _ => {}
        }
    }
}

/// The indexes that an operator class sorts.
fn of_class(catalog: &CatalogSnapshot, class: Oid, add: &mut dyn FnMut(Object, DependencyKind)) {
    for object in catalog.objects() {
        if let Descriptor::Index(index) = &**object
            && let Some(table) = catalog.table(index.table)
            && index
                .columns
                .iter()
                .any(|column| class_of(catalog, index.method, column, table) == Some(class))
        {
            add(Object::Whole(index.oid), DependencyKind::Use);
        }
    }
}

/// What is made of a function, or calls it in an expression that it keeps.
fn of_function(catalog: &CatalogSnapshot, oid: Oid, add: &mut dyn FnMut(Object, DependencyKind)) {
    let is_made_of = |object: &Descriptor| match object {
        Descriptor::Function(function) => {
            function.aggregate.iter().any(|it| it.functions().any(|part| part == oid))
        }
        Descriptor::Operator(operator) => operator.function == oid,
        Descriptor::EventTrigger(trigger) => trigger.function == oid,
        Descriptor::Type(ty) => {
            matches!(ty.definition, TypeDefinition::Range { difference, .. } if difference == Some(oid))
        }
        _ => false,
    };
    catalog
        .objects()
        .filter(|object| is_made_of(object))
        .for_each(|user| add(Object::Whole(user.oid()), DependencyKind::Use));
    of_call(catalog, oid, add);
}

fn of_column(
    catalog: &CatalogSnapshot,
    table: Oid,
    number: i16,
    add: &mut dyn FnMut(Object, DependencyKind),
) {
    for sequence in catalog.sequences_of_column(table, number) {
        add(Object::Whole(sequence), DependencyKind::Part);
    }
    readers_of_column(catalog, table, number).into_iter().for_each(|reader| add(reader, DependencyKind::Use));
    let Some(descriptor) = catalog.table(table) else { return };
    if descriptor.column(number).is_some_and(|column| column.default.is_some()) {
        add(Object::Default(table, number), DependencyKind::Part);
    }
    for index in catalog.indexes_of(table) {
        let read = |text: &String| StoredText::new(text).reads(catalog, descriptor, number);
        let over = index.columns.iter().any(|c| c.column == number || c.expr.as_ref().is_some_and(read))
            || index.include.contains(&number)
            || index.predicate.as_ref().is_some_and(read);
        if over {
            add(Object::Whole(index.oid), DependencyKind::Part);
        }
    }
    for key in descriptor.foreign_keys.iter().filter(|key| key.columns.contains(&number)) {
        add(Object::Constraint(table, key.oid), DependencyKind::Part);
    }
    for check in &descriptor.checks {
        if StoredText::new(&check.expr).reads(catalog, descriptor, number) {
            add(Object::Constraint(table, check.oid), DependencyKind::Part);
        }
    }
    for column in descriptor.live_columns() {
        let generated = column.generated.as_ref();
        if generated.is_some_and(|text| StoredText::new(text).reads(catalog, descriptor, number)) {
            add(Object::Column(table, column.number), DependencyKind::Use);
        }
    }
    for trigger in &descriptor.triggers {
        let when = trigger.condition.as_ref().map(|text| StoredText::of_trigger(text));
        if trigger.columns.contains(&number)
            || when.is_some_and(|text| text.reads(catalog, descriptor, number))
        {
            add(Object::Trigger(table, trigger.oid), DependencyKind::Use);
        }
    }
    for statistics in &descriptor.statistics {
        let reads = |text: &String| StoredText::new(text).reads(catalog, descriptor, number);
        if statistics.columns.contains(&number) || statistics.expressions.iter().any(reads) {
            add(Object::Statistics(table, statistics.oid), DependencyKind::Part);
        }
    }
}
