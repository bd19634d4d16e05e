//! Every place where a descriptor has the OID of an object or of one of its own parts. Those of roles and tablespaces are in
//! `roles` and `tablespaces`.

use sql_catalog::catalog::stored_text::FUNCTION_OID_PREFIX;
use sql_catalog::catalog::{
    Bindings, CheckConstraint, Column, DatabaseDescriptor, Descriptor, FunctionDescriptor, IndexColumn,
    IndexDescriptor, StoredQuery, StoredRowType, TableDescriptor, Trigger, TypeDefinition, TypeDescriptor,
    UserCastMethod, literal_key, role_key, role_of_key,
};
use sql_types::Oid;
use sql_types::oid::derived;
use sql_types::types::TypeRef;
use std::collections::{BTreeSet, HashMap};

/// OIDs of the backup that are other ones here.
#[derive(Default)]
pub(super) struct Renumbering {
    oids: HashMap<Oid, Oid>,
    fields: FieldNumbers,
    /// The schemas of `regnamespace` literals, where they differ from those of objects.
    named_schemas: HashMap<Oid, Oid>,
}

/// The number here of an attribute, by row type and number in the backup.
type FieldNumbers = HashMap<(Oid, i16), i16>;

impl Renumbering {
    pub(super) fn add(&mut self, then: Oid, here: Oid) {
        self.oids.insert(then, here);
    }

    pub(super) fn add_field(&mut self, then: (Oid, i16), here: i16) {
        self.fields.insert(then, here);
    }

    pub(super) fn add_named_schema(&mut self, then: Oid, here: Oid) {
        self.named_schemas.insert(then, here);
    }

    pub(super) fn is_empty(&self) -> bool {
        self.oids.is_empty()
    }

    /// The row type of a relation follows the relation.
    pub(super) fn of(&self, then: Oid) -> Oid {
        let known = |oid: Oid| self.oids.get(&oid).copied();
        let of_row = || derived::relation_of_row_type(then).and_then(known).map(derived::row_type);
        let of_rows = || derived::relation_of_row_array(then).and_then(known).map(derived::row_array);
        known(then).or_else(of_row).or_else(of_rows).unwrap_or(then)
    }

    pub(super) fn apply(&self, object: &mut Descriptor) {
        let literal = &mut |ty, oid| match ty {
            Oid::REGNAMESPACE => self.named_schemas.get(&oid).copied().unwrap_or_else(|| self.of(oid)),
            _ => oid,
        };
        Visitor(&mut |oid| *oid = self.of(*oid), &self.fields, literal).object(object);
    }
}

/// The OIDs that are in some descriptors, except for that of their database.
pub(super) fn mentioned(objects: &[Descriptor]) -> BTreeSet<Oid> {
    let mut all = BTreeSet::new();
    let mut note = |oid: &mut Oid| {
        all.insert(*oid);
    };
    objects.iter().for_each(|object| {
        Visitor(&mut note, &FieldNumbers::new(), &mut |_, oid| oid).object(&mut object.clone())
    });
    all
}

/// Replaces the roles that the `regrole` literals of a definition are bound to.
pub(super) fn map_role_literals(object: &mut Descriptor, map: &mut dyn FnMut(Oid) -> Oid) {
    let literal = &mut |ty, oid| if ty == Oid::REGROLE { map(oid) } else { oid };
    Visitor(&mut |_| {}, &FieldNumbers::new(), literal).object(object);
}

/// Its parts change OIDs, the numbers of fields, and the objects of literals of the types `regrole` and `regnamespace`.
struct Visitor<'v>(&'v mut dyn FnMut(&mut Oid), &'v FieldNumbers, &'v mut dyn FnMut(Oid, Oid) -> Oid);

impl Visitor<'_> {
    fn all<'o>(&mut self, oids: impl IntoIterator<Item = &'o mut Oid>) {
        oids.into_iter().for_each(|oid| (self.0)(oid));
    }

    fn object(&mut self, object: &mut Descriptor) {
        match object {
            Descriptor::Database(database) => self.database(database),
            Descriptor::Table(table) => self.table(table),
            Descriptor::Index(index) => self.index(index),
            Descriptor::Type(ty) => self.user_type(ty),
            Descriptor::Function(function) => self.function(function),
            Descriptor::Schema(it) => {
                self.all([&mut it.oid]);
                self.all(it.publications.iter_mut().map(|member| &mut member.publication));
            }
            Descriptor::Builtin(it) => self.all([&mut it.oid]),
            Descriptor::Operator(it) => {
                self.all([&mut it.oid, &mut it.schema, &mut it.left, &mut it.right, &mut it.result]);
                self.all([&mut it.function, &mut it.commutator, &mut it.negator]);
            }
            Descriptor::OperatorFamily(it) => {
                self.all([&mut it.oid, &mut it.schema]);
                self.all(it.class.iter_mut().flat_map(|it| [&mut it.family, &mut it.input, &mut it.storage]));
                self.all(it.members.iter_mut().flat_map(|it| it.types.iter_mut().chain([&mut it.object])));
            }
            Descriptor::Rule(it) => {
                self.all([&mut it.oid, &mut it.relation]);
                it.queries.iter_mut().for_each(|query| self.query(query));
            }
            Descriptor::Foreign(it) => self.all(it.wrapper.iter_mut().chain([&mut it.oid])),
            Descriptor::EventTrigger(it) => self.all([&mut it.oid, &mut it.function]),
            Descriptor::Subscription(it) => self.all([&mut it.oid]),
            Descriptor::TextSearchConfiguration(it) => {
                self.all([&mut it.oid, &mut it.schema]);
                self.all(it.mappings.iter_mut().flat_map(|(_, dictionaries)| dictionaries));
            }
            Descriptor::TextSearchDictionary(it) => self.all([&mut it.oid, &mut it.schema]),
            Descriptor::Publication(it) => self.all([&mut it.oid]),
            Descriptor::Saga(it) => self.all([&mut it.oid, &mut it.schema]),
            Descriptor::Collation(it) => self.all([&mut it.oid, &mut it.schema]),
            Descriptor::Extension(it) => {
                self.all([&mut it.oid, &mut it.schema]);
                let Some(external) = &mut it.external else { return };
                let mut members = Vec::from_iter(external.members.iter().copied());
                self.all(members.iter_mut().chain(&mut external.requires));
                external.members = members.into_iter().collect();
                self.all(external.config.iter_mut().map(|(relation, _)| relation));
                self.all(external.initial_privileges.iter_mut().map(|(object, ..)| object));
            }
            Descriptor::Sequence(it) => {
                self.all([&mut it.oid, &mut it.schema]);
                self.all(it.owned_by.as_mut().map(|(table, _)| table));
            }
            Descriptor::View(it) => {
                self.all([&mut it.oid, &mut it.schema]);
                self.columns(&mut it.columns);
                self.query(&mut it.query);
                self.triggers(&mut it.triggers);
            }
            Descriptor::Composite(it) => {
                self.all([&mut it.oid, &mut it.schema]);
                self.columns(&mut it.columns);
            }
            // These are not restored.
            Descriptor::Role(_) | Descriptor::Tablespace(_) | Descriptor::ShadowTable(_) => {}
        }
    }

    fn database(&mut self, database: &mut DatabaseDescriptor) {
        for cast in &mut database.casts {
            self.all([&mut cast.source, &mut cast.target]);
            if let UserCastMethod::Function(function) = &mut cast.method {
                self.all([function]);
            }
        }
    }

    fn table(&mut self, table: &mut TableDescriptor) {
        self.all([&mut table.oid, &mut table.schema, &mut table.primary_key, &mut table.of_type]);
        self.all(table.partition.as_mut().map(|partition| &mut partition.of));
        self.all(&mut table.inherits);
        self.all(table.publications.iter_mut().map(|member| &mut member.publication));
        self.all(table.foreign.as_mut().map(|foreign| &mut foreign.server));
        if let Some(key) = &mut table.partitioned {
            self.key_columns(&mut key.columns);
        }
        self.columns(&mut table.columns);
        self.checks(&mut table.checks);
        if let Some(view) = &mut table.materialized {
            self.query(&mut view.query);
        }
        for key in &mut table.foreign_keys {
            self.all([&mut key.oid, &mut key.parent, &mut key.referenced_table, &mut key.referenced_index]);
        }
        self.triggers(&mut table.triggers);
        for policy in &mut table.row_security.policies {
            self.all([&mut policy.oid]);
            self.texts(policy.using.iter_mut().chain(&mut policy.check));
            let relations = policy.using_relations.iter_mut().chain(&mut policy.check_relations);
            self.all(relations.map(|relation| &mut relation.oid));
        }
        for statistics in &mut table.statistics {
            self.all([&mut statistics.oid, &mut statistics.schema]);
            self.texts(&mut statistics.expressions);
        }
    }

    fn triggers(&mut self, triggers: &mut [Trigger]) {
        for trigger in triggers {
            self.all([&mut trigger.oid, &mut trigger.parent, &mut trigger.function]);
            self.texts(&mut trigger.condition);
            if let Some(constraint) = &mut trigger.constraint {
                self.all([&mut constraint.oid].into_iter().chain(&mut constraint.referenced));
            }
        }
    }

    fn index(&mut self, index: &mut IndexDescriptor) {
        self.all([&mut index.oid, &mut index.schema, &mut index.table, &mut index.constraint]);
        self.all([&mut index.parent].into_iter().chain(&mut index.exclusion));
        self.texts(&mut index.predicate);
        self.key_columns(&mut index.columns);
    }

    fn key_columns(&mut self, columns: &mut [IndexColumn]) {
        for column in columns {
            self.all([&mut column.class, &mut column.collation]);
            self.types(&mut column.expr_type);
            self.texts(&mut column.expr);
        }
    }

    fn user_type(&mut self, ty: &mut TypeDescriptor) {
        self.all([&mut ty.oid, &mut ty.schema, &mut ty.array_oid]);
        match &mut ty.definition {
            TypeDefinition::Domain(domain) => {
                self.types([&mut domain.base]);
                self.texts(&mut domain.default);
                self.checks(&mut domain.checks);
            }
            TypeDefinition::Range { collation, difference } => {
                self.all([collation].into_iter().chain(difference))
            }
            TypeDefinition::Enum { .. } | TypeDefinition::Multirange => {}
        }
    }

    fn function(&mut self, function: &mut FunctionDescriptor) {
        self.all([&mut function.oid, &mut function.schema]);
        self.all(
            function.depends_on.iter_mut().chain(&mut function.extension).chain(&mut function.constructor_of),
        );
        self.types(function.columns.iter_mut().map(|column| &mut column.ty).chain([&mut function.returns]));
        for arg in &mut function.args {
            self.types([&mut arg.ty]);
            self.texts(&mut arg.default);
        }
        function.unquoted.iter_mut().flat_map(|body| &mut body.queries).for_each(|query| self.query(query));
        let Some(aggregate) = &mut function.aggregate else { return };
        self.all(aggregate.inverse.iter_mut().chain(&mut aggregate.combine));
        for mode in [&mut aggregate.plain].into_iter().chain(&mut aggregate.moving) {
            self.all([&mut mode.state, &mut mode.transition].into_iter().chain(&mut mode.finish));
        }
    }

    fn query(&mut self, query: &mut StoredQuery) {
        self.all(query.relations.iter_mut().map(|relation| &mut relation.oid));
        self.bindings(&mut query.types);
        self.all(query.functions.iter_mut().map(|(_, function)| function));
        self.row_types(&mut query.row_types);
    }

    fn bindings(&mut self, objects: &mut [(String, Oid)]) {
        for (key, oid) in objects {
            match role_of_key(key) {
                Some((role, literal)) => *key = role_key((self.2)(Oid::REGROLE, role), literal),
                None if key.starts_with(&literal_key(Oid::REGNAMESPACE, "")) => {
                    *oid = (self.2)(Oid::REGNAMESPACE, *oid);
                }
                None => self.all([oid]),
            }
        }
    }

    fn row_types(&mut self, all: &mut [StoredRowType]) {
        for StoredRowType { oid, fields, used } in all {
            if self.1.keys().any(|(ty, _)| ty == oid) {
                let renumber =
                    |number: &mut i16| self.1.get(&(*oid, *number)).map(|here| *number = *here).is_some();
                fields.retain_mut(|(number, _)| renumber(number));
                used.retain_mut(renumber);
            }
            self.all([oid]);
        }
    }

    fn columns(&mut self, columns: &mut [Column]) {
        for column in columns {
            self.types([&mut column.ty]);
            self.texts(column.default.iter_mut().chain(&mut column.generated));
        }
    }

    fn checks(&mut self, checks: &mut [CheckConstraint]) {
        for check in checks {
            self.all([&mut check.oid]);
            self.texts([&mut check.expr]);
        }
    }

    fn types<'t>(&mut self, types: impl IntoIterator<Item = &'t mut TypeRef>) {
        types.into_iter().for_each(|ty| self.all([&mut ty.oid, &mut ty.collation]));
    }

    /// Stored texts have bindings, name functions by OID, and a default its sequence (`StoredText::nextval`).
    fn texts<'t>(&mut self, texts: impl IntoIterator<Item = &'t mut String>) {
        for text in texts {
            let mut bindings = Bindings::of(text);
            self.bindings(&mut bindings.objects);
            self.row_types(&mut bindings.row_types);
            bindings.attach_to(text);
            self.between(text, &format!("pg_catalog.\"{FUNCTION_OID_PREFIX}"), "\"");
            self.between(text, "nextval('", "'::regclass)");
        }
    }

    fn between(&mut self, text: &mut String, before: &str, after: &str) {
        let mut parts = text.split(before);
        let mut new = parts.next().unwrap_or_default().to_owned();
        for part in parts {
            new.push_str(before);
            let number =
                part.split_once(after).and_then(|(digits, rest)| Some((Oid(digits.parse().ok()?), rest)));
            match number {
                Some((mut oid, rest)) => {
                    (self.0)(&mut oid);
                    new.extend([&*oid.0.to_string(), after, rest]);
                }
                None => new.push_str(part),
            }
        }
        *text = new;
    }
}
