//! The functions that a name can mean, in the order of their schemas, and the choice among them.

use sql_catalog::catalog::FunctionDescriptor;
use sql_types::Oid;
use sql_types::registry::{ProcRow, Registry};

use super::{Candidate, Found, fit_arguments};
use crate::bind::Binder;
use crate::bind::versions::newer_functions;

/// A built-in, extension or user-defined function.
#[derive(Clone, Copy)]
pub(in crate::bind) enum Routine<'a> {
    Own(&'static ProcRow),
    User(&'a FunctionDescriptor),
}

/// Something that a name means, after the position of its schema among those that are searched.
pub(in crate::bind) type Ranked<T> = (usize, T);

/// The arguments of a call without names.
#[derive(Clone, Copy)]
pub(in crate::bind) struct Positional<'t> {
    pub(in crate::bind) types: &'t [Oid],
    /// The same types, with the domain of each argument that has one.
    pub(in crate::bind) domains: &'t dyn Fn() -> Vec<Oid>,
    /// The last argument has VARIADIC before it.
    pub(in crate::bind) variadic_array: bool,
}

impl<'a> Binder<'a> {
    /// Resolves a built-in or extension function by name and argument types.
    pub(in crate::bind) fn find_function(&self, name: &str, types: &[Oid]) -> Found<&'static ProcRow> {
        self.note_unseen_functions(name, types, false);
        self.best(
            types,
            self.own_functions(name).filter_map(|row| fit_arguments(row, types.len(), false)).collect(),
        )
    }

    /// Resolves a function in some schemas; with `None`, in those of an unqualified name.
    pub(in crate::bind) fn find_routine(
        &self,
        schemas: Option<&[Oid]>,
        name: &str,
        types: &[Oid],
        variadic_array: bool,
    ) -> Found<Routine<'a>> {
        self.find_called(schemas, name, Positional { types, domains: &|| types.to_vec(), variadic_array })
    }

    /// The same, for arguments that may have domains.
    pub(in crate::bind) fn find_called(
        &self,
        schemas: Option<&[Oid]>,
        name: &str,
        call: Positional<'_>,
    ) -> Found<Routine<'a>> {
        if schemas.is_none() {
            self.note_unseen_functions(name, call.types, call.variadic_array);
        }
        match self.best_routine(self.routines_named(schemas, name), call) {
            Found::None if schemas.is_none_or(|it| it.contains(&Oid::PG_CATALOG)) => {
                let newer = newer_functions(name, call.types.len(), call.variadic_array).into_iter();
                self.best(call.types, newer.map(|it| it.of(Routine::Own)).collect())
            }
            found => found,
        }
    }

    /// The functions of a name. A stored text has recorded its user-defined ones, so here it sees none.
    pub(in crate::bind) fn routines_named(
        &self,
        schemas: Option<&[Oid]>,
        name: &str,
    ) -> Vec<Ranked<Routine<'a>>> {
        let path = match schemas {
            Some(schemas) => schemas.to_vec(),
            None if self.is_new() => self.routine_path(),
            None => return self.own_functions(name).map(|row| (0, Routine::Own(row))).collect(),
        };
        let (brought, mut all) = (Registry::get().extension_procs_named(name), vec![]);
        for (rank, schema) in path.iter().copied().enumerate() {
            let own = self.builtin_functions(name);
            let own = own.filter(|row| schema == Oid::PG_CATALOG || row.namespace == schema);
            let brought =
                brought.iter().filter(|row| self.catalog.schema_by_extension(row.oid) == Some(schema));
            all.extend(own.chain(brought.copied()).map(|row| (rank, Routine::Own(row))));
        }
        if self.is_new() {
            all.extend(self.user_routines(&path, name));
        }
        all
    }

    /// The user-defined functions that a stored call without a binding may mean, if nothing else takes it.
    pub(in crate::bind) fn unbound_routines(
        &self,
        schemas: Option<&[Oid]>,
        name: &str,
    ) -> Vec<Ranked<Routine<'a>>> {
        match schemas {
            _ if self.is_new() => vec![],
            Some(schemas) => self.user_routines(schemas, name),
            None => self.user_routines(&self.home_path(), name),
        }
    }

    fn user_routines(&self, schemas: &[Oid], name: &str) -> Vec<Ranked<Routine<'a>>> {
        let (catalog, mut all) = (self.catalog, vec![]);
        for (rank, schema) in schemas.iter().enumerate() {
            let functions = catalog.functions_named(*schema, name).filter(|it| !it.is_procedure);
            all.extend(functions.map(|it| (rank, Routine::User(it))));
        }
        all
    }

    fn builtin_functions(&self, name: &str) -> impl Iterator<Item = &'static ProcRow> {
        let newer = Registry::get().newer_procs_named(name).iter().filter(move |row| self.competes(row));
        Registry::get().procs_named(name).iter().chain(newer).copied()
    }

    /// PostgreSQL's own functions of a name, and those of the extensions that the text sees.
    fn own_functions(&self, name: &str) -> impl Iterator<Item = &'static ProcRow> {
        let brought = Registry::get().extension_procs_named(name).iter();
        self.builtin_functions(name).chain(brought.filter(move |row| self.finds(row.oid)).copied())
    }

    fn note_unseen_functions(&self, name: &str, types: &[Oid], variadic_array: bool) {
        let brought = Registry::get().extension_procs_named(name).iter().filter(|_| self.records_new_text());
        for candidate in brought.filter_map(|row| fit_arguments(row, types.len(), variadic_array)) {
            self.note_unseen(candidate.row.oid, types, &candidate.args);
        }
    }

    /// The function that a call means. `best` sees only base types, so domains decide among those that it cannot tell apart.
    pub(in crate::bind) fn best_routine(
        &self,
        routines: Vec<Ranked<Routine<'a>>>,
        Positional { types, domains, variadic_array }: Positional<'_>,
    ) -> Found<Routine<'a>> {
        let fit = |routine| match routine {
            Routine::Own(row) => Some(fit_arguments(row, types.len(), variadic_array)?.of(Routine::Own)),
            Routine::User(own) => Some(self.as_called(own, types.len(), variadic_array)?.of(Routine::User)),
        };
        let fitting = routines.into_iter().filter_map(|(rank, routine)| Some((rank, fit(routine)?)));
        let visible = unhidden(fitting.collect(), |a, b| declared(a) == declared(b));
        if !visible.iter().any(is_users) {
            return self.best(types, visible);
        }
        let winner = match self.best(types, visible.clone()) {
            Found::Function(winner) => winner,
            other => return other,
        };
        let is_twin =
            |it: &Candidate<_>| it.args == winner.args && (it.variadic > 0) == (winner.variadic > 0);
        let twins = Vec::from_iter(visible.into_iter().filter(is_twin));
        if twins.len() < 2 {
            return Found::Function(winner);
        }
        let domains = domains();
        let distance = |it: &&Candidate<Routine<'a>>| {
            let declared = declared(it);
            (declared != domains, declared.iter().zip(&it.args).filter(|(a, b)| a != b).count())
        };
        let best = twins.iter().min_by_key(distance).unwrap_or(&winner);
        match twins.iter().filter(|it| is_users(it) && declared(it) == declared(best)).count() {
            0 | 1 => Found::Function(best.clone()),
            _ => Found::Ambiguous,
        }
    }
}

/// Leaves out each one that an earlier schema has too.
pub(in crate::bind) fn unhidden<T>(mut all: Vec<Ranked<T>>, is_same: impl Fn(&T, &T) -> bool) -> Vec<T> {
    all.sort_by_key(|(rank, _)| *rank);
    let mut visible: Vec<Ranked<T>> = Vec::with_capacity(all.len());
    for (rank, one) in all {
        if !visible.iter().any(|(earlier, other)| *earlier < rank && is_same(other, &one)) {
            visible.push((rank, one));
        }
    }
    visible.into_iter().map(|(_, one)| one).collect()
}

fn is_users(candidate: &Candidate<Routine<'_>>) -> bool {
    matches!(candidate.row, Routine::User(_))
}

/// The types of a candidate's arguments, with their domains.
fn declared(candidate: &Candidate<Routine<'_>>) -> Vec<Oid> {
    let mut types = candidate.args.clone();
    if let Routine::User(function) = candidate.row {
        let fixed = types.len() - candidate.variadic;
        types[..fixed].iter_mut().zip(&function.args).for_each(|(ty, arg)| *ty = arg.ty.oid);
    }
    types
}
