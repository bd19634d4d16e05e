//! The bytes of a large object: chunks of it, page by page.

use super::store::{PAGE, numbers_of, page_key, pages_from, remove_pages};
use crate::access::context::ExecContext;
use sql_catalog::txn_error;
use sql_types::{Oid, Result, SqlError, SqlState};
use storage::engine::Direction;
use txn::{KvBlock, LockMode, ReadView, WaitPolicy};

/// The maximum size of a large object: PostgreSQL numbers pages by 31 bits.
pub(super) const MAX: u64 = i32::MAX as u64 * PAGE as u64;

/// The page of a place below `MAX`, and the place in it.
fn split(at: u64) -> Result<(u32, usize)> {
    let page = u32::try_from(at / PAGE as u64);
    let page = page.map_err(|_| SqlError::internal("a place behind the end of every large object"))?;
    Ok((page, (at % PAGE as u64) as usize))
}

pub(super) async fn size(view: &ReadView, database: Oid, object: Oid) -> Result<u64> {
    let mut last = KvBlock::default();
    let mut scan = view.scan(pages_from(database, object, 0), Direction::Reverse);
    if !scan.next_block(1, 1, &mut last).await.map_err(txn_error)? {
        return Ok(0);
    }
    Ok(u64::from(numbers_of(last.key(0))?.1) * PAGE as u64 + last.row(0).len() as u64)
}

/// Up to `count` bytes from a place on. Pages that nobody wrote are zeros.
pub(super) async fn read(
    view: &ReadView,
    object: Oid,
    (from, count): (u64, usize),
    cx: &ExecContext<'_>,
) -> Result<Vec<u8>> {
    let mut out = Vec::new();
    if count == 0 || from >= MAX {
        return Ok(out);
    }
    let end = from.saturating_add(count as u64).min(MAX);
    let mut span = pages_from(cx.info.database, object, split(from)?.0);
    span.hi = page_key(cx.info.database, object, split(end.next_multiple_of(PAGE as u64))?.0).to_vec();
    let mut scan = view.scan(span, Direction::Forward);
    let mut block = KvBlock::default();
    while scan.next_block(512, 1 << 20, &mut block).await.map_err(txn_error)? {
        cx.cancel.check()?;
        for (key, page) in block.iter() {
            let start = u64::from(numbers_of(key)?.1) * PAGE as u64;
            let stop = end.min(start + page.len() as u64);
            if stop <= from {
                continue;
            }
            // Behind a page that was left out, or that is shorter than its place, there are zeros.
            let begin = from.max(start).min(stop);
            out.resize((begin - from) as usize, 0);
            out.extend_from_slice(&page[(begin - start) as usize..(stop - start) as usize]);
        }
    }
    if (out.len() as u64) < end - from {
        // Zeros again, up to where the object ends.
        let size = size(view, cx.info.database, object).await?;
        out.resize(out.len().max(end.min(size).saturating_sub(from) as usize), 0);
    }
    Ok(out)
}

/// Writes bytes at a place of an object that is locked. Each page that they touch is written once.
pub(super) async fn write(cx: &mut ExecContext<'_>, object: Oid, from: u64, bytes: &[u8]) -> Result<()> {
    if from + bytes.len() as u64 > MAX {
        let message = format!("invalid large object write request size: {}", bytes.len());
        return Err(SqlError::new(SqlState::INVALID_PARAMETER_VALUE, message));
    }
    let mut left = bytes;
    let mut at = from;
    while !left.is_empty() {
        cx.cancel.check()?;
        let (page, start) = split(at)?;
        let (chunk, rest) = left.split_at(left.len().min(PAGE - start));
        change_page(cx, object, page, |old| {
            if old.len() < start + chunk.len() {
                old.resize(start + chunk.len(), 0);
            }
            old[start..start + chunk.len()].copy_from_slice(chunk);
        })
        .await?;
        at += chunk.len() as u64;
        left = rest;
    }
    Ok(())
}

/// Ends an object that is locked at a place, which may lie behind its end. The page there stays, however little it holds: it
/// determines the size.
pub(super) async fn truncate(cx: &mut ExecContext<'_>, object: Oid, length: u64) -> Result<()> {
    let (page, start) = split(length)?;
    remove_pages(cx, object, page + 1).await?;
    change_page(cx, object, page, |old| old.resize(start, 0)).await
}

async fn change_page(
    cx: &mut ExecContext<'_>,
    object: Oid,
    page: u32,
    change: impl FnOnce(&mut Vec<u8>),
) -> Result<()> {
    let key = page_key(cx.info.database, object, page);
    let is_made = cx.txn.large_objects.is_made(object);
    let wait = WaitPolicy::Wait { timeout: cx.info.lock_timeout() };
    let txn = cx.txn.open(cx.node);
    let newest = match is_made {
        // Nobody else can know of it.
        true => txn.spill_if_needed().await.map(|()| None),
        false => txn.lock_row(&key, LockMode::Update, wait).await.map(|locked| locked.newest),
    };
    let own = txn.written(&key).await.map_err(txn_error)?;
    let old = own.map_or(newest.map_err(txn_error)?, |own| own.row);
    let mut bytes = old.map_or_else(Vec::new, |old| old.to_vec());
    change(&mut bytes);
    match is_made {
        true => txn.put_own(key, bytes.into()),
        false => txn.put(key, bytes.into()),
    }
    Ok(())
}
