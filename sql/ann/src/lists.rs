//! Lists in memory: the rows that have changed since a segment was written, or those of the next segment.

use crate::code::Code;
use crate::workers::ROWS_PER_TASK;
use crate::{Codebook, List, Part, Result, Workers, segment};
use rustc_hash::FxHashMap;
use std::io::Write;
use std::sync::Arc;

#[derive(Clone, Copy, Debug)]
pub struct Row<'a> {
    pub key: &'a [u8],
    /// Any number that helps [`Part::accepts`], such as a position in a bitmap, or a version.
    pub tag: u64,
    /// `None` for NULL.
    pub vector: Option<&'a [f32]>,
}

/// Rows are only added, and keys may repeat. A clone is a snapshot, which shares each list until one side adds to it.
#[derive(Clone, Debug)]
pub struct Lists {
    codebook: Arc<Codebook>,
    lists: FxHashMap<u32, Arc<List>>,
    rows: u64,
    memory: usize,
}

impl Lists {
    pub fn new(codebook: Arc<Codebook>) -> Lists {
        Lists { codebook, lists: FxHashMap::default(), rows: 0, memory: 0 }
    }

    pub fn insert(&mut self, row: Row<'_>) -> Result<()> {
        let (list, code) = self.codebook.encode(row.vector)?;
        self.push(list, row.key, row.tag, &code);
        Ok(())
    }

    /// Adds all of the rows, or none.
    pub fn extend(&mut self, rows: &[Row<'_>], workers: Workers<'_>) -> Result<()> {
        let codes = workers.map(rows, ROWS_PER_TASK, |row| self.codebook.encode(row.vector))?;
        for (row, (list, code)) in rows.iter().zip(codes) {
            self.push(list, row.key, row.tag, &code);
        }
        Ok(())
    }

    fn push(&mut self, number: u32, key: &[u8], tag: u64, code: &Code) {
        let list = self.lists.entry(number).and_modify(|list| self.memory -= list.memory());
        let list = list.or_insert_with(|| Arc::new(List::new(self.codebook.code_width(number))));
        Arc::make_mut(list).push(key, tag, code);
        self.memory += list.memory();
        self.rows += 1;
    }

    /// The bytes that the lists have allocated, without the codebook.
    pub fn memory(&self) -> usize {
        self.memory
    }

    /// Writes the rows as a [`Segment`](crate::Segment), and returns its size in bytes.
    pub fn write(&self, out: &mut dyn Write) -> Result<u64> {
        let lists: Vec<_> =
            (0..self.codebook.lists()).map(|list| self.lists.get(&list).map(Arc::as_ref)).collect();
        segment::write(self.codebook.id(), &lists, out)
    }
}

impl Part for Lists {
    fn codebook(&self) -> &Arc<Codebook> {
        &self.codebook
    }

    fn rows(&self) -> u64 {
        self.rows
    }

    fn list(&self, list: u32) -> Result<Option<Arc<List>>> {
        Ok(self.lists.get(&list).cloned())
    }
}
