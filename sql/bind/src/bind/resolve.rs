//! Overload resolution: which function or operator a call means (PostgreSQL 15, sections 10.2 and
//! 10.3), and what its polymorphic types stand for. `routine` lists the functions of a name by schema, `named` chooses for calls with
//! named arguments, and `operator` adds the user-defined operators.

mod named;
mod operator;
mod routine;

pub(super) use named::positions;
pub(super) use routine::{Positional, Routine, unhidden};

use sql_catalog::ir::{Expr, Offset};
use sql_types::registry::{CastContext, OperatorKind, OperatorRow, ProcRow, RangeRow, Registry};
use sql_types::types::TypeRef;
use sql_types::{Oid, Result, SqlError, SqlState};

use super::Binder;
use super::coerce::{is_any_family, is_compatible_family, is_polymorphic, place};

/// A statement remembers this many operators, which are searched one by one.
const MAX_RESOLVED_OPERATORS: usize = 16;

/// An operator whose operands need casts, as in `varchar = unknown`. Finding it tries each operator of its name.
pub(super) struct ResolvedOperator {
    name: String,
    operands: Vec<Oid>,
    row: &'static OperatorRow,
}

/// A function that fits a call by number of arguments: its argument types as called, with a
/// variadic one repeated.
#[derive(Clone)]
pub(super) struct Candidate<T: Clone> {
    pub(super) row: T,
    pub(super) args: Vec<Oid>,
    /// Number of trailing actual arguments that form the variadic array.
    pub(super) variadic: usize,
    /// Number of arguments left to their defaults.
    pub(super) defaulted: usize,
}

/// The outcome for a function name.
pub(super) enum Found<T: Clone> {
    Function(Candidate<T>),
    None,
    Ambiguous,
}

impl Binder<'_> {
    /// The operators of a name, which may be schema-qualified.
    fn operators(&self, name: &str) -> impl Iterator<Item = &'static OperatorRow> {
        let (schema, name) = match name.rsplit_once('.') {
            Some(("pg_catalog", name)) => (None, name),
            Some((schema, name)) => (Some(self.qualified_schemas(schema)), name),
            None => (None, name),
        };
        let own = if schema.is_none() { Registry::get().operators_named(name) } else { &[] };
        let brought =
            Registry::get().extension_operators_named(name).iter().filter(move |row| match &schema {
                Some(schemas) => {
                    self.catalog.schema_by_extension(row.oid).is_some_and(|own| schemas.contains(&own))
                }
                None => self.finds(row.oid),
            });
        own.iter().chain(brought).copied()
    }

    /// The candidate that a call means, by PostgreSQL's rules. If two have the same argument types, the first wins.
    pub(super) fn best<T: Clone>(&self, types: &[Oid], candidates: Vec<Candidate<T>>) -> Found<T> {
        if let Some(exact) =
            candidates.iter().filter(|c| c.args == types).min_by_key(|c| (c.variadic, c.defaulted))
        {
            return Found::Function(exact.clone());
        }
        let matching: Vec<_> = candidates
            .into_iter()
            .filter(|c| {
                types
                    .iter()
                    .zip(&c.args)
                    .all(|(have, want)| self.can_coerce(*have, *want, CastContext::Implicit))
                    && self.is_consistent(types, &c.args)
            })
            .collect();
        // A variadic form that expands to the same types as another loses to it.
        let remaining: Vec<_> = matching
            .iter()
            .enumerate()
            .filter(|(i, c)| {
                !matching.iter().enumerate().any(|(j, d)| {
                    d.args == c.args && (d.variadic, d.defaulted, j) < (c.variadic, c.defaulted, *i)
                })
            })
            .map(|(_, c)| c.clone())
            .collect();
        self.choose(types, remaining)
            .map_or_else(|none| if none { Found::None } else { Found::Ambiguous }, Found::Function)
    }

    /// The rules that choose among several that fit (`Err(true)`: none, `Err(false)`: ambiguous).
    fn choose<T: Clone>(
        &self,
        types: &[Oid],
        mut candidates: Vec<Candidate<T>>,
    ) -> Result<Candidate<T>, bool> {
        if candidates.is_empty() {
            return Err(true);
        }
        if candidates.len() == 1 {
            return Ok(candidates.remove(0));
        }
        keep_best(&mut candidates, |c| {
            types.iter().zip(&c.args).filter(|(have, want)| have == want && **have != Oid::UNKNOWN).count()
        });
        if candidates.len() == 1 {
            return Ok(candidates.remove(0));
        }
        keep_best(&mut candidates, |c| {
            types
                .iter()
                .zip(&c.args)
                .filter(|(have, want)| {
                    **have != Oid::UNKNOWN && (have == want || self.is_preferred_for(**have, **want))
                })
                .count()
        });
        if candidates.len() == 1 {
            return Ok(candidates.remove(0));
        }
        if !types.contains(&Oid::UNKNOWN) {
            return Err(false);
        }
        self.by_category_of_unknowns(types, &mut candidates);
        if candidates.len() == 1 {
            return Ok(candidates.remove(0));
        }
        self.by_known_type(types, candidates)
    }

    fn is_preferred_for(&self, have: Oid, want: Oid) -> bool {
        let (category, preferred) = self.category(want);
        preferred && self.category(have).0 == category
    }

    /// Unknown arguments: a string category if any candidate takes one, else the category that all
    /// agree on; within it the preferred type.
    fn by_category_of_unknowns<T: Clone>(&self, types: &[Oid], candidates: &mut Vec<Candidate<T>>) {
        let mut wanted = Vec::new();
        for (i, _) in types.iter().enumerate().filter(|(_, t)| **t == Oid::UNKNOWN) {
            let categories: Vec<(char, bool)> = candidates.iter().map(|c| self.category(c.args[i])).collect();
            let category = if categories.iter().any(|c| c.0 == 'S') {
                'S'
            } else {
                let first = categories[0].0;
                if categories.iter().any(|c| c.0 != first) {
                    return;
                }
                first
            };
            let preferred = categories.contains(&(category, true));
            wanted.push((i, category, preferred));
        }
        let fits = |c: &Candidate<T>| {
            wanted.iter().all(|(i, category, preferred)| {
                let (its, is_preferred) = self.category(c.args[*i]);
                its == *category && (!preferred || is_preferred)
            })
        };
        if candidates.iter().any(fits) {
            candidates.retain(fits);
        }
    }

    /// When all known arguments have one type, unknown ones are taken to have it too.
    fn by_known_type<T: Clone>(
        &self,
        types: &[Oid],
        candidates: Vec<Candidate<T>>,
    ) -> Result<Candidate<T>, bool> {
        let mut known = types.iter().filter(|t| **t != Oid::UNKNOWN);
        let Some(first) = known.next() else { return Err(false) };
        if known.any(|t| t != first) {
            return Err(false);
        }
        let all = vec![*first; types.len()];
        let mut fitting = candidates.into_iter().filter(|c| {
            c.args.iter().all(|want| self.can_coerce(*first, *want, CastContext::Implicit))
                && self.is_consistent(&all, &c.args)
        });
        match (fitting.next(), fitting.next()) {
            (Some(only), None) => Ok(only),
            _ => Err(false),
        }
    }

    /// Finds an operator; its row and the types its polymorphic arguments stand for follow.
    pub(super) fn find_operator(
        &self,
        name: &str,
        left: Option<Oid>,
        right: Oid,
        at: Offset,
    ) -> Result<&'static OperatorRow> {
        let types: Vec<Oid> = left.into_iter().chain([right]).collect();
        let tried = with_unknown_as_other(types.clone());
        let is_exact = |row: &&OperatorRow| match tried[..] {
            [left, right] => row.kind == OperatorKind::Infix && (row.left, row.right) == (left, right),
            _ => row.kind == OperatorKind::Prefix && [row.right] == tried[..],
        };
        let is_same = |known: &&ResolvedOperator| known.name == name && known.operands == types;
        let known = self.resolved_operators.borrow().iter().find(is_same).map(|known| known.row);
        if let Some(row) = known.or_else(|| self.operators(name).find(is_exact)) {
            return Ok(row);
        }
        self.note_unseen_operators(name, &types);
        let row = self.choose_operator(name, &types, self.builtin_operators(name, types.len()), at)?;
        let mut resolved = self.resolved_operators.borrow_mut();
        if resolved.len() < MAX_RESOLVED_OPERATORS {
            resolved.push(ResolvedOperator { name: name.to_owned(), operands: types, row });
        }
        Ok(row)
    }

    fn note_unseen_operators(&self, name: &str, types: &[Oid]) {
        for row in Registry::get().extension_operators_named(name).iter().filter(|_| self.records_new_text())
        {
            match (row.kind, types.len()) {
                (OperatorKind::Infix, 2) => self.note_unseen(row.oid, types, &[row.left, row.right]),
                (OperatorKind::Prefix, 1) => self.note_unseen(row.oid, types, &[row.right]),
                _ => {}
            }
        }
    }

    fn builtin_operators(&self, name: &str, operands: usize) -> Vec<Candidate<&'static OperatorRow>> {
        let kind = if operands == 2 { OperatorKind::Infix } else { OperatorKind::Prefix };
        let rows = self.operators(name).filter(|r| r.kind == kind);
        rows.map(|row| Candidate {
            args: if kind == OperatorKind::Infix { vec![row.left, row.right] } else { vec![row.right] },
            row,
            variadic: 0,
            defaulted: 0,
        })
        .collect()
    }

    fn choose_operator<T: Clone>(
        &self,
        name: &str,
        types: &[Oid],
        candidates: Vec<Candidate<T>>,
        at: Offset,
    ) -> Result<T> {
        let (left, right) = match *types {
            [left, right] => (Some(left), right),
            [right] => (None, right),
            _ => return Err(SqlError::internal("an operator takes one or two operands")),
        };
        let tried = with_unknown_as_other(types.to_vec());
        for wanted in [types, &tried] {
            if let Some(exact) = candidates.iter().find(|c| c.args == wanted) {
                return Ok(exact.row.clone());
            }
        }
        let fitting: Vec<_> = candidates
            .into_iter()
            .filter(|c| {
                types
                    .iter()
                    .zip(&c.args)
                    .all(|(have, want)| self.can_coerce(*have, *want, CastContext::Implicit))
                    && self.is_consistent(types, &c.args)
            })
            .collect();
        self.choose(types, fitting).map(|c| c.row).map_err(|none| {
            let shown = match left {
                Some(left) => format!("{} {name} {}", self.type_label(left), self.type_label(right)),
                None => format!("{name} {}", self.type_label(right)),
            };
            let error = if none {
                let plural = if left.is_some() { "types" } else { "type" };
                SqlError::new(SqlState::UNDEFINED_FUNCTION, format!("operator does not exist: {shown}"))
                    .with_hint(format!(
                        "No operator matches the given name and argument {plural}. You might need to add explicit type casts."
                    ))
            } else {
                SqlError::new(SqlState::AMBIGUOUS_FUNCTION, format!("operator is not unique: {shown}")).with_hint(
                    "Could not choose a best candidate operator. You might need to add explicit type casts.",
                )
            };
            place(error, at)
        })
    }

    /// Whether the polymorphic arguments can all stand for one type.
    fn is_consistent(&self, have: &[Oid], want: &[Oid]) -> bool {
        !want.iter().any(|w| is_polymorphic(*w)) || self.polymorphic(have, want).is_some()
    }

    /// What polymorphic arguments stand for; `None` when they contradict each other.
    pub(super) fn polymorphic(&self, have: &[Oid], want: &[Oid]) -> Option<Bindings> {
        let mut bindings = Bindings::default();
        for (have, want) in have.iter().zip(want).filter(|(h, _)| **h != Oid::UNKNOWN) {
            let element = match *want {
                Oid::ANYARRAY | Oid::ANYCOMPATIBLEARRAY => {
                    if *have == Oid::ANYARRAY {
                        Some(Oid::ANYELEMENT)
                    } else {
                        Some(self.element_of(*have)?)
                    }
                }
                Oid::ANYRANGE
                | Oid::ANYCOMPATIBLERANGE
                | Oid::ANYMULTIRANGE
                | Oid::ANYCOMPATIBLEMULTIRANGE => {
                    let row = Registry::get().range(*have)?;
                    let known = if is_any_family(*want) {
                        &mut bindings.any_range
                    } else {
                        &mut bindings.compatible_range
                    };
                    if *known.get_or_insert(row) != row {
                        return None;
                    }
                    Some(row.element)
                }
                Oid::ANYELEMENT
                | Oid::ANYNONARRAY
                | Oid::ANYENUM
                | Oid::ANYCOMPATIBLE
                | Oid::ANYCOMPATIBLENONARRAY => Some(*have),
                _ => None,
            };
            let Some(mut element) = element else { continue };
            // Values of a domain have its base type, so an array of the domain meets them as one of the base type.
            let known = if is_any_family(*want) { &mut bindings.any } else { &mut bindings.compatible };
            if let Some(known) = known.as_mut().filter(|known| **known != element) {
                [*known, element] = [*known, element].map(|ty| self.base_type(TypeRef::of(ty)).oid);
            }
            if is_any_family(*want) {
                if bindings.any.is_some_and(|known| known != element) {
                    return None;
                }
                bindings.any = Some(element);
            } else {
                bindings.compatible = Some(match bindings.compatible {
                    None => element,
                    Some(known) if known == element => known,
                    Some(known) if self.can_coerce(element, known, CastContext::Implicit) => known,
                    Some(known) if self.can_coerce(known, element, CastContext::Implicit) => element,
                    Some(_) => return None,
                });
            }
        }
        // No cast widens a range, so its subtype must be the common type.
        bindings
            .compatible_range
            .is_none_or(|row| bindings.compatible == Some(row.element))
            .then_some(bindings)
    }

    /// The concrete type of a declared one.
    pub(super) fn concrete(&self, declared: Oid, bindings: &Bindings) -> Option<Oid> {
        let element = if is_any_family(declared) {
            bindings.any
        } else if is_compatible_family(declared) {
            Some(bindings.compatible.unwrap_or(Oid::TEXT))
        } else {
            return Some(declared);
        };
        let element = element?;
        match declared {
            Oid::ANYARRAY if element == Oid::ANYELEMENT => Some(Oid::ANYARRAY),
            Oid::ANYARRAY | Oid::ANYCOMPATIBLEARRAY => self.array_of(element),
            Oid::ANYRANGE => bindings.any_range.map(|row| row.range),
            Oid::ANYMULTIRANGE => bindings.any_range.map(|row| row.multirange),
            Oid::ANYCOMPATIBLERANGE => bindings.compatible_range.map(|row| row.range),
            Oid::ANYCOMPATIBLEMULTIRANGE => bindings.compatible_range.map(|row| row.multirange),
            _ => Some(element),
        }
    }

    /// Coerces actual arguments to declared types and says what the result type is.
    pub(super) fn coerce_args(
        &mut self,
        args: Vec<Expr>,
        declared: &[Oid],
        result: Oid,
        at: Offset,
    ) -> Result<(Vec<Expr>, Oid)> {
        let have: Vec<Oid> = args.iter().map(|a| a.ty.oid).collect();
        let bindings = self.polymorphic(&have, declared).unwrap_or_default();
        let undetermined = || {
            place(
                SqlError::new(
                    SqlState::DATATYPE_MISMATCH,
                    "could not determine polymorphic type because input has type unknown",
                ),
                at,
            )
        };
        let mut coerced = Vec::with_capacity(args.len());
        for (arg, want) in args.into_iter().zip(declared) {
            let to = self.concrete(*want, &bindings).ok_or_else(undetermined)?;
            // A row is a record as it is, and a null one still has field types.
            if to == Oid::RECORD && self.catalog.is_row_type(arg.ty.oid) {
                coerced.push(arg);
                continue;
            }
            coerced.push(self.coerce(arg, to, CastContext::Implicit)?);
        }
        let result = self.concrete(result, &bindings).ok_or_else(undetermined)?;
        Ok((coerced, result))
    }
}

/// What the two families of polymorphic types stand for, as element types.
#[derive(Clone, Copy, Default)]
pub(super) struct Bindings {
    any: Option<Oid>,
    compatible: Option<Oid>,
    /// An element type does not determine its range type: there may be several.
    any_range: Option<RangeRow>,
    compatible_range: Option<RangeRow>,
}

impl<T: Clone> Candidate<T> {
    pub(super) fn of<U: Clone>(self, wrap: impl FnOnce(T) -> U) -> Candidate<U> {
        let Candidate { row, args, variadic, defaulted } = self;
        Candidate { row: wrap(row), args, variadic, defaulted }
    }
}

/// A function as called with `count` arguments.
pub(super) fn fit_arguments(
    row: &'static ProcRow,
    count: usize,
    variadic_array: bool,
) -> Option<Candidate<&'static ProcRow>> {
    let declared = row.args.len();
    if count == declared && (variadic_array || row.variadic == Oid::NONE || row.variadic == Oid::ANY) {
        return Some(Candidate { row, args: row.args.to_vec(), variadic: 0, defaulted: 0 });
    }
    if !variadic_array && row.variadic != Oid::NONE && count >= declared {
        let mut args = row.args[..declared - 1].to_vec();
        let extra = count - (declared - 1);
        args.extend(std::iter::repeat_n(row.variadic, extra));
        let variadic = if row.variadic == Oid::ANY { 0 } else { extra };
        return Some(Candidate { row, args, variadic, defaulted: 0 });
    }
    if count < declared && declared - count <= usize::from(row.defaults) {
        let args = row.args[..count].to_vec();
        return Some(Candidate { row, args, variadic: 0, defaulted: declared - count });
    }
    None
}

/// An unknown operand is first tried as the other's type.
fn with_unknown_as_other(types: Vec<Oid>) -> Vec<Oid> {
    match types[..] {
        [Oid::UNKNOWN, known] | [known, Oid::UNKNOWN] => vec![known, known],
        _ => types,
    }
}

fn keep_best<T: Clone>(candidates: &mut Vec<Candidate<T>>, score: impl Fn(&Candidate<T>) -> usize) {
    let best = candidates.iter().map(&score).max().unwrap_or(0);
    candidates.retain(|c| score(c) == best);
}
