//! Parsed arguments. A kernel is called for each row with the same path, query or filter, so every thread keeps the last few.

use crate::args::{bytes, text};
use sql_types::Result;
use sql_types::types::Datum;
use std::any::Any;
use std::cell::RefCell;
use std::rc::Rc;

const KEPT: usize = 16;
/// Of larger arguments only the newest is kept.
const LARGE_BYTES: usize = 64 << 10;

thread_local! {
    static RECENT: RefCell<Vec<(Datum, Rc<dyn Any>)>> = const { RefCell::new(Vec::new()) };
}

/// The result of `parse`, which may depend on nothing but `source`.
pub(crate) fn parsed<T: Any>(source: &Datum, parse: impl FnOnce() -> Result<T>) -> Result<Rc<T>> {
    let wanted = raw(source);
    let is_same = |known: &[u8]| std::ptr::eq(known, wanted) || known == wanted;
    let known = RECENT.with_borrow(|recent| {
        recent.iter().rev().find(|(own, it)| it.is::<T>() && is_same(raw(own))).map(|it| it.1.clone())
    });
    if let Some(Ok(known)) = known.map(Rc::downcast) {
        return Ok(known);
    }
    let parsed = Rc::new(parse()?);
    RECENT.with_borrow_mut(|recent| {
        if wanted.len() > LARGE_BYTES {
            recent.retain(|(own, _)| raw(own).len() <= LARGE_BYTES);
        }
        recent.drain(..recent.len().saturating_sub(KEPT - 1));
        recent.push((source.clone(), parsed.clone()));
    });
    Ok(parsed)
}

fn raw(source: &Datum) -> &[u8] {
    match source {
        Datum::Bytes(_) => bytes(source).unwrap_or_default(),
        _ => text(source).unwrap_or_default().as_bytes(),
    }
}
