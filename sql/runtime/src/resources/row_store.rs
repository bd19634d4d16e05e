//! Rows that are appended once and read in any order, like PostgreSQL's tuplestore: those of a cursor, of RETURNING, or of a function.
//! They move to a temporary file when they are many, or when the pool refuses their memory.
//!
//! A page of the file is one array in the format of `types::opaque`, with the values of whole rows.

use super::{Engine, Extent, HeldBytes, PageFile, bytes_of};
use sql_state::info::SessionInfo;
use sql_types::types::{Datum, opaque};
use sql_types::{Oid, Result, SqlError};
use std::borrow::Borrow;
use std::ops::Range;
use std::sync::Arc;

/// A store keeps this many bytes in memory by default, which is PostgreSQL's default `work_mem`.
const DEFAULT_MEMORY: usize = 4 << 20;
/// A page ends at this size in memory. A store holds one page without asking the pool.
const PAGE_BYTES: usize = 128 << 10;

/// All rows of a store have the same number of values.
pub struct RowStore {
    rows: usize,
    width: usize,
    /// These are the values of the rows after those in the file. The last row is always among them.
    values: Vec<Datum>,
    bytes: usize,
    max_bytes: usize,
    /// Most stores never exceed one page.
    overflow: Option<Box<Overflow>>,
}

#[derive(Default)]
struct Overflow {
    held: HeldBytes,
    file: Option<PageFile>,
    /// Each page has the numbers of its rows.
    pages: Vec<(Range<usize>, Extent)>,
}

impl Default for RowStore {
    #[inline]
    fn default() -> RowStore {
        RowStore::with_memory(DEFAULT_MEMORY)
    }
}

impl RowStore {
    #[inline]
    pub fn with_memory(max_bytes: usize) -> RowStore {
        RowStore { rows: 0, width: 0, values: vec![], bytes: 0, max_bytes, overflow: None }
    }

    #[inline]
    pub fn rows(&self) -> usize {
        self.rows
    }

    /// Fails with 53400, 53100 or 53200 if earlier rows cannot be written to the file. The store still has those then.
    pub fn push(
        &mut self,
        engine: &Engine,
        info: &SessionInfo,
        row: impl IntoIterator<Item = Datum>,
    ) -> Result<()> {
        if self.bytes >= PAGE_BYTES {
            self.reserve_or_spill(engine, info)?;
        }
        self.append(row);
        Ok(())
    }

    fn append(&mut self, row: impl IntoIterator<Item = Datum>) {
        let before = self.values.len();
        self.values.extend(row);
        let row = &self.values[before..];
        assert!(self.rows == 0 || row.len() == self.width, "the rows of a store differ in width");
        (self.rows, self.width) = (self.rows + 1, row.len());
        self.bytes += row.iter().map(bytes_of).sum::<usize>();
    }

    fn reserve_or_spill(&mut self, engine: &Engine, info: &SessionInfo) -> Result<()> {
        let mut first = self.rows_in_file();
        let Overflow { held, file, pages } = &mut **self.overflow.get_or_insert_default();
        let file = match file {
            Some(file) => file,
            None if self.bytes < self.max_bytes && held.set(engine, self.bytes).is_ok() => return Ok(()),
            none => none.insert(PageFile::create(&engine.temp_files.of_session(info))?),
        };
        let (mut written, mut values, mut bytes) = (vec![], vec![], 0);
        for (row, end) in self.values.chunks(self.width).zip(first + 1..) {
            values.extend_from_slice(row);
            bytes += row.iter().map(bytes_of).sum::<usize>();
            if bytes >= PAGE_BYTES || end == self.rows {
                let mut page = vec![];
                opaque::try_encode(&Datum::array(Oid::RECORD, std::mem::take(&mut values)), &mut page)?;
                written.push((first..end, file.append(&page)?));
                (first, bytes) = (end, 0);
            }
        }
        pages.extend(written);
        (self.values, self.bytes, *held) = (vec![], 0, HeldBytes::default());
        Ok(())
    }

    #[inline]
    fn rows_in_file(&self) -> usize {
        self.overflow.as_ref().and_then(|overflow| overflow.pages.last()).map_or(0, |(rows, _)| rows.end)
    }

    /// Reads the page that has a row.
    fn page_of(&self, row: usize) -> Result<Box<Page>> {
        if let Some(Overflow { file: Some(file), pages, .. }) = self.overflow.as_deref()
            && let Some((rows, extent)) = pages.get(pages.partition_point(|(rows, _)| rows.end <= row))
            && let Datum::Array(array) = opaque::decode(&file.read(*extent)?)?
            && array.items.len() == rows.len() * self.width
        {
            return Ok(Box::new(Page { rows: rows.clone(), values: Arc::unwrap_or_clone(array).items }));
        }
        Err(SqlError::internal("a temporary file has lost a row"))
    }
}

/// This is for rows that are in memory already, and leaves them there.
impl<Row: IntoIterator<Item = Datum>> FromIterator<Row> for RowStore {
    fn from_iter<I: IntoIterator<Item = Row>>(rows: I) -> RowStore {
        let mut store = RowStore::default();
        rows.into_iter().for_each(|row| store.append(row));
        store
    }
}

impl std::fmt::Debug for RowStore {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "RowStore({} rows)", self.rows)
    }
}

struct Page {
    rows: Range<usize>,
    values: Vec<Datum>,
}

/// Reads a store that it owns, borrows or shares. It caches one page.
#[derive(Default)]
pub struct StoreReader<S = RowStore> {
    pub store: S,
    page: Option<Box<Page>>,
    next: usize,
}

impl<S: Borrow<RowStore>> StoreReader<S> {
    pub fn new(store: S) -> StoreReader<S> {
        StoreReader { store, page: None, next: 0 }
    }

    pub fn is_at_end(&self) -> bool {
        self.next >= self.store.borrow().rows
    }

    pub fn next_row(&mut self) -> Result<Option<&[Datum]>> {
        self.next += 1;
        self.get(self.next - 1)
    }

    /// Rows are numbered from 0. Returns `None` after the last one.
    pub fn get(&mut self, row: usize) -> Result<Option<&[Datum]>> {
        let store: &RowStore = self.store.borrow();
        let (values, at) = match row.checked_sub(store.rows_in_file()) {
            _ if row >= store.rows => return Ok(None),
            Some(at) => (&store.values, at),
            None => {
                let cached = self.page.take().filter(|page| page.rows.contains(&row));
                let page = self.page.insert(cached.map_or_else(|| store.page_of(row), Ok)?);
                (&page.values, row - page.rows.start)
            }
        };
        Ok(Some(&values[at * store.width..][..store.width]))
    }
}
