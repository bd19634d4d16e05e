//! The choice of a function or a procedure for a call with `name => value` arguments.

use sql_types::Oid;
use sql_types::registry::{CastContext, ProcRow, Registry};
use sql_types::types::TypeRef;

use super::routine::{Ranked, Routine, unhidden};
use super::{Candidate, Found};
use crate::bind::Binder;
use crate::bind::call::Arguments;

impl<'a> Binder<'a> {
    /// Resolves a function in some schemas; with `None`, in those of an unqualified name.
    pub(in crate::bind) fn find_by_names(
        &self,
        schemas: Option<&[Oid]>,
        name: &str,
        args: &Arguments,
    ) -> Found<Routine<'a>> {
        let choose = |routines: Vec<Ranked<Routine<'a>>>| {
            let fit = |(rank, routine)| Some((rank, (routine, self.declared_for(routine, args)?)));
            self.best_by_name(args, routines.into_iter().filter_map(fit).collect())
        };
        let has_builtins = schemas.is_none_or(|it| it.contains(&Oid::PG_CATALOG));
        let newer = Registry::get().newer_procs_named(name).iter().filter(|_| has_builtins);
        let newer = newer.map(|row| (0, Routine::Own(row))).collect();
        let mut found = [self.routines_named(schemas, name), newer, self.unbound_routines(schemas, name)]
            .into_iter()
            .map(choose);
        found.find(|it| !matches!(it, Found::None)).unwrap_or(Found::None)
    }

    /// The types that a function declares for the values of a call; `None`: it does not take them.
    fn declared_for(&self, routine: Routine<'_>, args: &Arguments) -> Option<Vec<Oid>> {
        match routine {
            Routine::Own(row) => {
                let types = Vec::from_iter(positions(row, &args.names)?.into_iter().map(|at| row.args[at]));
                let mut pairs = args.values.iter().zip(&types);
                let fits = pairs.all(|(value, ty)| self.can_coerce(value.ty.oid, *ty, CastContext::Implicit));
                fits.then_some(types)
            }
            Routine::User(function) => {
                self.given(function, &args.values, &args.names)?;
                let declared = |(at, name): (usize, &Option<String>)| match name {
                    Some(name) => function.args.iter().find(|arg| arg.name == *name).map(|arg| arg.ty.oid),
                    None => function.args.get(at).map(|arg| arg.ty.oid),
                };
                args.names.iter().enumerate().map(declared).collect()
            }
        }
    }

    /// Chooses among the routines that take a call. Each comes with the types that it declares for the values.
    pub(in crate::bind) fn best_by_name<T: Clone>(
        &self,
        args: &Arguments,
        fitting: Vec<Ranked<(T, Vec<Oid>)>>,
    ) -> Found<T> {
        let visible = unhidden(fitting, |(_, a), (_, b)| a == b);
        let candidate = |(at, (_, declared)): (usize, &(T, Vec<Oid>))| {
            let args = declared.iter().map(|ty| self.base_type(TypeRef::of(*ty)).oid).collect();
            Candidate { row: at, args, variadic: 0, defaulted: 0 }
        };
        let mut candidates: Vec<_> = visible.iter().enumerate().map(candidate).collect();
        // Of two that differ only in domains, `best` takes the first.
        candidates.sort_by_key(|it| it.args != visible[it.row].1);
        let domains = self.domains_of(&args.values);
        let best = match candidates.iter().find(|it| visible[it.row].1 == domains).cloned() {
            Some(exact) => exact,
            None => match self.best(&Vec::from_iter(args.values.iter().map(|it| it.ty.oid)), candidates) {
                Found::Function(best) => best,
                Found::None => return Found::None,
                Found::Ambiguous => return Found::Ambiguous,
            },
        };
        match visible.iter().filter(|(_, declared)| *declared == visible[best.row].1).count() {
            1 => Found::Function(best.of(|at| visible[at].0.clone())),
            _ => Found::Ambiguous,
        }
    }
}

/// The position of each value among the arguments of a built-in function; `None`: it does not take values of these names.
pub(in crate::bind) fn positions(row: &ProcRow, names: &[Option<String>]) -> Option<Vec<usize>> {
    let mut all = vec![];
    for (at, name) in names.iter().enumerate() {
        let at = name.as_ref().map_or(Some(at), |name| row.arg_names.iter().position(|own| own == name))?;
        if at >= row.args.len() || all.contains(&at) {
            return None;
        }
        all.push(at);
    }
    (0..row.args.len() - usize::from(row.defaults)).all(|at| all.contains(&at)).then_some(all)
}
