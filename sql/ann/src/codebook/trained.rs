//! A trained codebook, and its bytes:
//!
//! | Bytes | Contents |
//! |---|---|
//! | 8 | `PHANNCB1` |
//! | 4 + 4 + 8 + 8 | metric, dimensions, the rotation's seed, the rows at training |
//! | 4 × dimensions | the centre |
//! | 4 + 4 × branches | the number of branches, and where the lists of each end |
//! | 4 × width × (branches + lists) | their centroids |
//! | 4 + 4 × 8 | the calibration's number of points, and its curve |
//! | 8 | a checksum with seed 0, which is also the codebook's id |

use super::calibration::Calibration;
use super::space::Space;
use super::tree::Tree;
use crate::code::Code;
use crate::format::{Reader, append_checksum, append_floats};
use crate::{Error, Metric, Result};
use std::fmt;

const MAGIC: [u8; 8] = *b"PHANNCB1";

/// The lists of an index, and how a vector becomes a code in one of them.
pub struct Codebook {
    id: u64,
    trained_rows: u64,
    space: Space,
    tree: Tree,
    calibration: Calibration,
}

impl Codebook {
    pub(super) fn new(space: Space, tree: Tree, calibration: Calibration, trained_rows: u64) -> Codebook {
        let codebook = Codebook { id: 0, trained_rows, space, tree, calibration };
        Codebook { id: checksum(&codebook.to_bytes()), ..codebook }
    }

    /// A hash of its contents.
    pub fn id(&self) -> u64 {
        self.id
    }

    pub fn metric(&self) -> Metric {
        self.space.metric
    }

    pub fn dimensions(&self) -> usize {
        self.space.dimensions
    }

    /// The bytes that it has allocated.
    pub fn memory(&self) -> usize {
        self.space.memory() + self.tree.memory()
    }

    /// The number of lists: one for each centroid, one for vectors without a cosine, and one for NULLs.
    pub fn lists(&self) -> u32 {
        self.null_list() + 1
    }

    pub(crate) fn zero_list(&self) -> u32 {
        self.tree.lists() as u32
    }

    pub(crate) fn null_list(&self) -> u32 {
        self.zero_list() + 1
    }

    pub(crate) fn code_width(&self, list: u32) -> usize {
        if list < self.zero_list() { self.space.width() } else { 0 }
    }

    /// A row's list and code.
    pub(crate) fn encode(&self, vector: Option<&[f32]>) -> Result<(u32, Code)> {
        let Some(vector) = vector else { return Ok((self.null_list(), Code::default())) };
        if !self.space.has_distance(vector)? {
            return Ok((self.zero_list(), Code::default()));
        }
        let point = self.space.point(vector);
        let list = self.tree.list_of(&point);
        Ok((list as u32, Code::new(self.metric(), self.tree.centroid(list), &point)))
    }

    /// A query's point, and the score of each centroid. For a query without distances any order is right.
    pub(crate) fn locate(&self, query: &[f32]) -> Result<(Vec<f32>, Vec<f32>)> {
        self.space.has_distance(query)?;
        let point = self.space.point(query);
        let scores = self.metric().scores(&point, self.tree.centroids());
        Ok((point, scores))
    }

    pub(crate) fn centroid(&self, list: usize) -> &[f32] {
        self.tree.centroid(list)
    }

    /// The lists to probe for the nearest `count` of `rows` rows. Rows that came after training never lower it.
    pub(crate) fn probes(&self, count: usize, rows: u64) -> f32 {
        self.calibration.probes(count as f32 / rows.min(self.trained_rows).max(1) as f32)
    }

    pub fn to_bytes(&self) -> Vec<u8> {
        let mut bytes = Vec::with_capacity(self.memory());
        bytes.extend(MAGIC);
        bytes.extend([self.metric() as u32, self.dimensions() as u32].map(u32::to_le_bytes).as_flattened());
        bytes.extend([self.space.seed, self.trained_rows].map(u64::to_le_bytes).as_flattened());
        append_floats(&mut bytes, &self.space.centre);
        self.tree.write(&mut bytes);
        self.calibration.write(&mut bytes);
        append_checksum(&mut bytes, 0);
        bytes
    }

    pub fn from_bytes(bytes: &[u8]) -> Result<Codebook> {
        let mut reader = Reader::verify(bytes, 0)?;
        reader.magic(MAGIC)?;
        let (metric, dimensions, seed, trained_rows) =
            (reader.u32()?, reader.u32()?, reader.u64()?, reader.u64()?);
        let metric = [Metric::L2, Metric::Cosine, Metric::InnerProduct]
            .into_iter()
            .find(|known| *known as u32 == metric);
        let space = Space::new(
            metric.ok_or(Error::Corrupt("unknown metric"))?,
            seed,
            reader.floats(dimensions as usize)?,
        );
        let tree = Tree::read(&mut reader, space.width())?;
        let calibration = Calibration::read(&mut reader)?;
        Ok(Codebook { id: checksum(bytes), trained_rows, space, tree, calibration })
    }
}

fn checksum(record: &[u8]) -> u64 {
    u64::from_le_bytes(*record.last_chunk().expect("a record ends with its checksum"))
}

impl fmt::Debug for Codebook {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Codebook").field("id", &self.id).field("lists", &self.lists()).finish_non_exhaustive()
    }
}
