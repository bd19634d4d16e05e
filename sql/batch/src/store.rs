//! Rows that are appended once and read in any order, like PostgreSQL's tuplestore. They move to a temporary file when the pool
//! refuses more memory. In the file, each batch is one Arrow IPC stream.

use super::size::{BATCH_BYTES, compacted, held_bytes, split_by};
use datafusion::arrow::array::RecordBatch;
use datafusion::arrow::buffer::Buffer;
use datafusion::arrow::ipc::reader::StreamDecoder;
use datafusion::arrow::ipc::writer::StreamWriter;
use datafusion::common::{Result as DfResult, internal_datafusion_err};
use datafusion::execution::TaskContext;
use datafusion::execution::memory_pool::{MemoryConsumer, MemoryReservation};
use sql_runtime::resources::error::to_df;
use sql_runtime::resources::{Extent, PageFile};
use std::collections::VecDeque;
use std::ops::Range;
use std::sync::Arc;

/// A store holds this much without asking the pool.
const FREE_BYTES: usize = 2 * BATCH_BYTES;
const PAGE_BYTES: usize = 512 << 10;
/// This many pages of the file stay in memory, since a window reads at several places at once.
const CACHED_PAGES: usize = 8;

pub(super) struct BatchStore {
    context: Arc<TaskContext>,
    pages: VecDeque<Page>,
    /// Rows are numbered from the first one that was ever appended.
    rows: usize,
    /// This counts the pages that are not in a file.
    bytes: usize,
    memory: Option<MemoryReservation>,
    file: Option<Arc<PageFile>>,
    /// Each page has the number of its first row. The one that was read last is in front.
    cached: VecDeque<(usize, RecordBatch)>,
}

struct Page {
    rows: Range<usize>,
    place: Place,
}

enum Place {
    Memory { batch: RecordBatch, bytes: usize },
    File { file: Arc<PageFile>, extent: Extent },
}

impl BatchStore {
    pub(super) fn new(context: &Arc<TaskContext>) -> BatchStore {
        let (pages, cached) = Default::default();
        BatchStore { context: context.clone(), pages, rows: 0, bytes: 0, memory: None, file: None, cached }
    }

    pub(super) fn rows(&self) -> usize {
        self.rows
    }

    pub(super) fn push(&mut self, batch: &RecordBatch) -> DfResult<()> {
        if batch.num_rows() == 0 {
            return Ok(());
        }
        let (batch, first) = (compacted(batch)?, self.rows);
        self.rows += batch.num_rows();
        if self.file.is_some() {
            return self.write(first, batch);
        }
        let bytes = held_bytes(&batch);
        self.bytes += bytes;
        self.pages.push_back(Page { rows: first..self.rows, place: Place::Memory { batch, bytes } });
        if self.bytes <= FREE_BYTES {
            return Ok(());
        }
        let memory = self.memory.get_or_insert_with(|| {
            MemoryConsumer::new("stored rows").with_can_spill(true).register(self.context.memory_pool())
        });
        memory.try_resize(self.bytes).or_else(|_| self.spill())
    }

    fn spill(&mut self) -> DfResult<()> {
        for page in std::mem::take(&mut self.pages) {
            match page.place {
                Place::Memory { batch, .. } => self.write(page.rows.start, batch)?,
                Place::File { .. } => self.pages.push_back(page),
            }
        }
        (self.bytes, self.memory) = (0, None);
        Ok(())
    }

    /// Returns the file, to which all later rows go.
    pub(super) fn open_file(&mut self) -> DfResult<Arc<PageFile>> {
        if let Some(file) = &self.file {
            return Ok(file.clone());
        }
        let file = PageFile::create(&self.context.runtime_env().disk_manager).map_err(to_df)?;
        Ok(self.file.insert(Arc::new(file)).clone())
    }

    fn write(&mut self, mut first: usize, batch: RecordBatch) -> DfResult<()> {
        let file = self.open_file()?;
        for part in split_by(batch, PAGE_BYTES, held_bytes) {
            let rows = first..first + part.num_rows();
            first = rows.end;
            let extent = file.append(&to_ipc(&part)?).map_err(to_df)?;
            self.pages.push_back(Page { rows, place: Place::File { file: file.clone(), extent } });
        }
        Ok(())
    }

    /// Lets go of the rows before this one. A file that has lost a page is not appended to, so that it can be removed.
    pub(super) fn release_before(&mut self, row: usize) {
        while let Some(page) = self.pages.pop_front_if(|page| page.rows.end <= row) {
            match page.place {
                Place::Memory { bytes, .. } => self.bytes -= bytes,
                Place::File { .. } => self.file = None,
            }
        }
        if let Some(memory) = &self.memory {
            memory.resize(self.bytes);
        }
    }

    /// Returns the batch that has a row, and the row's position in it.
    pub(super) fn find(&mut self, row: usize) -> DfResult<(&RecordBatch, usize)> {
        let page = self.pages.get(self.pages.partition_point(|page| page.rows.end <= row));
        let page = page.filter(|page| page.rows.start <= row);
        let Page { rows, place } = page.ok_or_else(|| internal_datafusion_err!("row {row} is not stored"))?;
        let (file, extent) = match place {
            Place::Memory { batch, .. } => return Ok((batch, row - rows.start)),
            Place::File { file, extent } => (file, *extent),
        };
        let cached = self.cached.iter().position(|(first, _)| *first == rows.start);
        let batch = match cached.and_then(|at| self.cached.remove(at)) {
            Some((_, batch)) => batch,
            None => {
                self.cached.truncate(CACHED_PAGES - 1);
                from_ipc(Buffer::from_vec(file.read(extent).map_err(to_df)?))?
            }
        };
        self.cached.push_front((rows.start, batch));
        Ok((&self.cached[0].1, row - rows.start))
    }

    /// Returns some rows from this one on, or `None` at the end.
    pub(super) fn batch_from(&mut self, row: usize) -> DfResult<Option<RecordBatch>> {
        if row >= self.rows {
            return Ok(None);
        }
        self.find(row).map(|(batch, at)| Some(batch.slice(at, batch.num_rows() - at)))
    }
}

impl std::fmt::Debug for BatchStore {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("BatchStore")
    }
}

pub(super) fn to_ipc(batch: &RecordBatch) -> DfResult<Vec<u8>> {
    let mut writer = StreamWriter::try_new(vec![], batch.schema_ref())?;
    writer.write(&compacted(batch)?)?;
    Ok(writer.into_inner()?)
}

pub(super) fn from_ipc(mut bytes: Buffer) -> DfResult<RecordBatch> {
    StreamDecoder::new()
        .decode(&mut bytes)?
        .ok_or_else(|| internal_datafusion_err!("a stream without a batch"))
}
