//! Parsed filters, updates and schemas. A kernel is called for each row with the same argument, so every thread keeps the last few.

use super::within_limits;
use crate::args::{bytes, text};
use sql_types::Result;
use sql_types::types::Datum;
use std::any::Any;
use std::cell::RefCell;
use std::rc::Rc;

const KEPT: usize = 8;
/// Of larger arguments only the newest is kept.
const LARGE_BYTES: usize = 64 << 10;

/// What is parsed from a jsonb or json argument.
pub trait Compiled: Any + Sized {
    /// What errors call it.
    const NAME: &'static str;

    /// `source` is within the limits.
    fn parse(source: &Datum) -> Result<Self>;

    fn of(source: &Datum) -> Result<Rc<Self>> {
        thread_local! {
            static RECENT: RefCell<Vec<(Datum, Rc<dyn Any>)>> = const { RefCell::new(Vec::new()) };
        }
        let wanted = raw(source);
        let is_same = |known: &[u8]| std::ptr::eq(known, wanted) || known == wanted;
        let known = RECENT.with_borrow(|recent| {
            recent.iter().rev().find(|(own, it)| it.is::<Self>() && is_same(raw(own))).map(|it| it.1.clone())
        });
        if let Some(Ok(known)) = known.map(Rc::downcast) {
            return Ok(known);
        }
        if let Datum::Bytes(stored) = source {
            within_limits(Self::NAME, stored)?;
        }
        let parsed = Rc::new(Self::parse(source)?);
        RECENT.with_borrow_mut(|recent| {
            if wanted.len() > LARGE_BYTES {
                recent.retain(|(own, _)| raw(own).len() <= LARGE_BYTES);
            }
            recent.drain(..recent.len().saturating_sub(KEPT - 1));
            recent.push((source.clone(), parsed.clone()));
        });
        Ok(parsed)
    }
}

fn raw(source: &Datum) -> &[u8] {
    match source {
        Datum::Bytes(_) => bytes(source).unwrap_or_default(),
        _ => text(source).unwrap_or_default().as_bytes(),
    }
}
