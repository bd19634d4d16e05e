//! Routines: bodies with what has been bound of them. They are cached with the catalog snapshot, for each plan cache key on it.

use super::signature::Signature;
use super::{BoundSql, Typed};
use crate::expr::{CallContext, Compiled};
use parking_lot::Mutex;
use rustc_hash::FxHashMap;
use sql_bind::bind::body::{as_read, program_of, with_escapes};
use sql_catalog::catalog::{CatalogSnapshot, FunctionDescriptor};
use sql_catalog::settings::SettingsSnapshot;
use sql_state::info::PlanCacheKey;
use sql_syntax::plpgsql::program::Program;
use sql_syntax::plpgsql::program::Reading;
use sql_syntax::words::FunctionLanguage;
use sql_types::{Oid, Result};
use std::borrow::Cow;
use std::cell::RefCell;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, OnceLock, Weak};

/// Plan cache keys on one snapshot whose routines are cached; a new one beyond them ends the oldest.
const MAX_CACHE_ENTRIES: usize = 64;

/// The maximum number of cached specializations: of a function for its argument types, of a fragment for its variable types.
const MAX_SPECIALIZATIONS: usize = 64;

#[derive(Debug)]
pub struct Routine {
    pub program: Arc<Program>,
    pub signature: Arc<Signature>,
    /// The number of the `CacheEntry` whose plan cache key it is bound with.
    pub(super) cache_entry: u64,
    pub(super) fragments: Box<[Specializations<BoundSql>]>,
    /// The types that declarations name.
    pub(super) declared: Box<[OnceLock<Typed>]>,
    /// From a type to a type.
    pub(super) casts: Specializations<(Oid, Oid, Compiled)>,
}

/// A list that only grows, and is read without a lock.
#[derive(Debug)]
pub(super) struct Specializations<T>(OnceLock<Box<(Arc<T>, Specializations<T>)>>);

/// The routines of one plan cache key.
struct CacheEntry {
    number: u64,
    plan_cache_key: PlanCacheKey,
    routines: Mutex<FxHashMap<Oid, Vec<(Vec<Oid>, Arc<Routine>)>>>,
}

#[derive(Default)]
struct CacheEntries(Mutex<Vec<Arc<CacheEntry>>>);

/// What a call in an expression has found.
#[derive(Clone, Debug, Default)]
pub(in crate::expr) struct Site {
    /// For its first caller, when that is a statement.
    outer: OnceLock<(Caller, Arc<Routine>)>,
    /// When it is in a routine, which may be the one that it calls.
    inner: OnceLock<Weak<Routine>>,
}

/// What a plan cache key is made from: quick to compare.
#[derive(Clone, Debug)]
struct Caller {
    numbers: (i32, Oid, u32),
    catalog: Weak<sql_catalog::memo::Memo<Oid>>,
    search_path: Arc<[Oid]>,
    settings: Arc<SettingsSnapshot>,
}

impl<T> Specializations<T> {
    fn new() -> Specializations<T> {
        Specializations(OnceLock::new())
    }

    /// The first one that fits, or a new one.
    #[inline]
    pub(super) fn get(
        &self,
        fits: impl Fn(&T) -> bool,
        make: impl FnOnce() -> Result<T>,
    ) -> Result<Cow<'_, Arc<T>>> {
        let (mut last, mut count) = (self, 0);
        while let Some(link) = last.0.get() {
            if fits(&link.0) {
                return Ok(Cow::Borrowed(&link.0));
            }
            (last, count) = (&link.1, count + 1);
        }
        let made = Arc::new(make()?);
        if count < MAX_SPECIALIZATIONS {
            // Of two threads that come here at once, one keeps its own to itself.
            let _ = last.0.set(Box::new((made.clone(), Specializations::new())));
        }
        Ok(Cow::Owned(made))
    }
}

fn cache_entry(cx: &CallContext<'_>) -> Result<Arc<CacheEntry>> {
    static NEXT: AtomicU64 = AtomicU64::new(0);
    let cache_entries: Arc<CacheEntries> =
        cx.catalog.compiled.get_or_make(Oid::NONE, || Ok(Arc::default()))?;
    let plan_cache_key = PlanCacheKey::of(cx.session, cx.catalog);
    let mut cache_entries = cache_entries.0.lock();
    if let Some(cache_entry) =
        cache_entries.iter().find(|cache_entry| cache_entry.plan_cache_key == plan_cache_key)
    {
        return Ok(cache_entry.clone());
    }
    if cache_entries.len() >= MAX_CACHE_ENTRIES {
        cache_entries.remove(0);
    }
    let number = NEXT.fetch_add(1, Ordering::Relaxed);
    let cache_entry = Arc::new(CacheEntry { number, plan_cache_key, routines: Mutex::default() });
    cache_entries.push(cache_entry.clone());
    Ok(cache_entry)
}

impl Routine {
    fn new(program: Arc<Program>, signature: Arc<Signature>, cache_entry: u64) -> Arc<Routine> {
        let fragments = program.fragments.iter().map(|_| Specializations::new()).collect();
        let declared = program.variables.iter().map(|_| OnceLock::new()).collect();
        Arc::new(Routine {
            program,
            signature,
            cache_entry,
            fragments,
            declared,
            casts: Specializations::new(),
        })
    }

    /// That of a function which is called with values of these types.
    pub fn of(function: &FunctionDescriptor, types: &[Oid], cx: &CallContext<'_>) -> Result<Arc<Routine>> {
        let cache_entry = cache_entry(cx)?;
        let cached = cache_entry.routines.lock().get(&function.oid).and_then(|specializations| {
            specializations.iter().find(|(known, _)| known == types).map(|(_, routine)| routine.clone())
        });
        if let Some(routine) = cached {
            return Ok(routine);
        }
        let program = program_of(&*as_read(function, cx.session)?, Reading::ToRun)?;
        let signature = Signature::of(function, types, &program, cx.catalog)?;
        let routine = Routine::new(Arc::new(program), Arc::new(signature), cache_entry.number);
        let mut routines = cache_entry.routines.lock();
        let specializations = routines.entry(function.oid).or_default();
        if specializations.len() < MAX_SPECIALIZATIONS {
            specializations.push((types.to_vec(), routine.clone()));
        }
        Ok(routine)
    }

    /// That of a DO.
    pub fn of_block(body: &str, cx: &CallContext<'_>) -> Result<Arc<Routine>> {
        let (program, signature) = Signature::of_block(&with_escapes(body, cx.session)?)?;
        Ok(Routine::new(Arc::new(program), Arc::new(signature), cache_entry(cx)?.number))
    }

    /// The same program, to go on with after one of its statements has changed the catalog or the session.
    pub fn rebound(self: &Arc<Routine>, cx: &CallContext<'_>) -> Result<Arc<Routine>> {
        Ok(match cache_entry(cx)?.number {
            number if number == self.cache_entry => self.clone(),
            number => Routine::new(self.program.clone(), self.signature.clone(), number),
        })
    }
}

impl Caller {
    fn numbers(cx: &CallContext<'_>) -> (i32, Oid, u32) {
        (cx.session.pid, cx.session.role, cx.catalog.local_version)
    }

    fn of(cx: &CallContext<'_>) -> Caller {
        Caller {
            numbers: Caller::numbers(cx),
            catalog: Arc::downgrade(&cx.catalog.compiled),
            search_path: cx.session.search_path.clone(),
            settings: cx.session.settings.clone(),
        }
    }

    fn is(&self, cx: &CallContext<'_>) -> bool {
        self.numbers == Caller::numbers(cx)
            && std::ptr::eq(self.catalog.as_ptr(), Arc::as_ptr(&cx.catalog.compiled))
            && Arc::ptr_eq(&self.settings, &cx.session.settings)
            && self.search_path == cx.session.search_path
    }
}

/// The number of the caller's `CacheEntry`. Sessions share plans, so a `Site` has other callers than its first, and each asks
/// for every row: the thread remembers its last answer.
fn cache_entry_number(cx: &CallContext<'_>) -> Result<u64> {
    thread_local! {
        static LAST: RefCell<Option<(Caller, u64)>> = const { RefCell::new(None) };
    }
    let known = LAST.with_borrow(|last| last.as_ref().filter(|(caller, _)| caller.is(cx)).map(|last| last.1));
    if let Some(number) = known {
        return Ok(number);
    }
    let number = cache_entry(cx)?.number;
    LAST.set(Some((Caller::of(cx), number)));
    Ok(number)
}

/// A function that has a body.
fn with_body(catalog: &CatalogSnapshot, function: Oid) -> Option<&FunctionDescriptor> {
    catalog.function(function).filter(|function| function.language != FunctionLanguage::Internal)
}

impl Site {
    /// The routine that is called; `None`: the server does the function's work.
    pub(super) fn routine(
        &self,
        function: Oid,
        types: &[Oid],
        cx: &CallContext<'_>,
    ) -> Result<Option<Cow<'_, Arc<Routine>>>> {
        let known = match cx.around {
            Some(calls) => {
                let routine = self.inner.get().and_then(Weak::upgrade);
                routine.filter(|routine| routine.cache_entry == calls.cache_entry).map(Cow::Owned)
            }
            None => match self.outer.get() {
                Some((first, routine)) if first.is(cx) || routine.cache_entry == cache_entry_number(cx)? => {
                    Some(Cow::Borrowed(routine))
                }
                _ => None,
            },
        };
        if known.is_some() {
            return Ok(known);
        }
        let Some(function) = with_body(cx.catalog, function) else { return Ok(None) };
        let routine = Routine::of(function, types, cx)?;
        if cx.around.is_some() {
            self.inner.get_or_init(|| Arc::downgrade(&routine));
        } else {
            self.outer.get_or_init(|| (Caller::of(cx), routine.clone()));
        }
        Ok(Some(Cow::Owned(routine)))
    }
}
