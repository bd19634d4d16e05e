//! A search, which makes one pass over the nearest lists for each batch of rows.

use super::nearest::{Found, Nearest, Position};
use super::query::{Estimate, Estimator, Query};
use crate::kernels::BLOCK_ROWS;
use crate::rank::{Ranked, lowest};
use crate::{Codebook, List, Part, Result};
use rustc_hash::FxHashSet;

/// A search for fewer rows probes as many lists as one for this many.
const MIN_RANK: usize = 10;
/// A search probes lists for at least this many rows. That costs less than fetching its results, and protects small indexes,
/// whose calibration rests on few rows.
const MIN_CODES: f32 = 4096.0;
/// A list counts for at most this many of them. One full of duplicates says nothing about the rows of the others.
const MAX_COUNTED_ROWS: usize = 512;
/// This many rows are scanned before any of them is refined, so that their 4-bit codes load meanwhile.
const ROWS_PER_STEP: usize = 16 * BLOCK_ROWS;
/// The margins of the 1-bit and the 4-bit estimates at the default effort, in standard deviations.
const COARSE_MARGIN: f32 = 1.8;
const FINE_MARGIN: f32 = 0.8;
/// From this effort on, only the number of lists grows.
const MAX_MARGIN_EFFORT: f32 = 64.0;
/// At the default effort a batch has at most four times the requested rows, and this many more. It bounds the cost of near-duplicates.
const MAX_EXTRA_ROWS: f32 = 512.0;

#[derive(Clone, Copy, Debug, PartialEq)]
pub enum Effort {
    /// A multiple of the lists that give a recall of at least 0.95 for queries that resemble the rows.
    Scaled(f32),
    /// Every list, with wide margins. Scores are still estimates, so only an exhausted search is sure to have returned the nearest row.
    AllLists,
}

#[derive(Clone, Debug, PartialEq)]
pub struct Candidate {
    /// The position of the row's part among those that were searched.
    pub part: usize,
    pub key: Vec<u8>,
    pub tag: u64,
    /// An estimate of the Euclidean distance, the cosine distance or the negative inner product; infinite if the row has none.
    pub distance: f32,
}

/// The work of a search so far.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Stats {
    /// Lists probed; each counts once for all parts.
    pub lists: u64,
    /// 1-bit codes scanned.
    pub codes: u64,
    /// 4-bit codes read.
    pub refined: u64,
}

/// Returns the rows of an index in batches, the nearest first.
#[derive(Debug)]
pub struct Search {
    query: Vec<f32>,
    effort: f32,
    /// Standard deviations that the effort adds to both margins.
    extra_margin: f32,
    returned: FxHashSet<Position>,
    /// The rows of one step that their 1-bit codes do not exclude.
    promising: Vec<usize>,
    stats: Stats,
}

impl Search {
    pub fn new(query: &[f32], effort: Effort) -> Search {
        let effort = match effort {
            Effort::Scaled(factor) => factor.max(0.0),
            Effort::AllLists => f32::INFINITY,
        };
        let extra_margin = effort.clamp(1.0, MAX_MARGIN_EFFORT).log2() / 2.0;
        Search {
            query: query.to_vec(),
            effort,
            extra_margin,
            returned: FxHashSet::default(),
            promising: vec![],
            stats: Stats::default(),
        }
    }

    pub fn stats(&self) -> Stats {
        self.stats
    }

    /// The next `count` rows, and those that the codes cannot tell from them, by ascending estimate.
    ///
    /// No row comes twice, and a batch is short only when every accepted row has come. Zero vectors under the cosine, and then NULLs,
    /// come last. Each call scans again and more widely, so `count` should grow by a factor, and a later batch can hold a nearer row.
    /// All calls need the same parts in the same order, though they may have grown or become empty. A call that fails can be repeated.
    pub fn next(&mut self, parts: &[&dyn Part], count: usize) -> Result<Vec<Candidate>> {
        if count == 0 {
            return Ok(vec![]);
        }
        let extra_rows = (MAX_EXTRA_ROWS * self.effort.clamp(1.0, MAX_MARGIN_EFFORT)) as usize;
        let max_count = count.saturating_mul(4).saturating_add(extra_rows);
        let mut nearest = Nearest::new(count, max_count, FINE_MARGIN + self.extra_margin);
        let mut numbered: Vec<(u32, &dyn Part)> = (0..).zip(parts.iter().copied()).collect();
        numbered.sort_by_key(|(_, part)| part.codebook().id());
        for parts in numbered.chunk_by(|(_, one), (_, other)| one.codebook().id() == other.codebook().id()) {
            self.probe(parts, &mut nearest)?;
        }

        let mut found = nearest.finish();
        for list_of in [Codebook::zero_list, Codebook::null_list] {
            for &(number, part) in &numbered {
                self.fill(
                    part,
                    Position { part: number, list: list_of(part.codebook()), row: 0 },
                    count,
                    &mut found,
                )?;
            }
        }
        self.returned.extend(found.iter().map(|row| row.position));
        let candidate = |Found { position, estimate, key, tag }| {
            let part = position.part as usize;
            Candidate { part, key, tag, distance: parts[part].codebook().metric().distance(estimate.score) }
        };
        Ok(found.into_iter().map(candidate).collect())
    }

    /// Scans the nearest lists of parts that share a codebook. Rejected rows put the wanted ones farther out, which asks for more lists.
    fn probe(&mut self, parts: &[(u32, &dyn Part)], nearest: &mut Nearest) -> Result<()> {
        let codebook = parts[0].1.codebook();
        let rows = parts.iter().map(|(_, part)| part.rows()).sum();
        let (point, scores) = codebook.locate(&self.query)?;
        let (query, mut centroids) = (Query::new(point), Ranked::all(&scores));
        let (mut probed, mut counted) = (0, 0_usize);
        while probed < centroids.len() {
            let rank = nearest.rank().saturating_add(self.returned.len()).max(MIN_RANK);
            let calibrated =
                codebook.probes(rank, rows).max(MIN_CODES * centroids.len() as f32 / rows.max(1) as f32);
            let wanted = (calibrated * self.effort).ceil() as usize;
            // `calibrated` takes the lists to be of equal size.
            let has_enough = nearest.is_full() && 2.0 * counted as f32 >= MIN_CODES * self.effort;
            let more = if has_enough { wanted.saturating_sub(probed) } else { wanted.max(probed).max(1) };
            if more == 0 {
                break;
            }
            for centroid in lowest(&mut centroids[probed..], more) {
                let number = centroid.position();
                let estimator =
                    query.estimator(codebook.metric(), codebook.centroid(number), centroid.score());
                for &(part_number, part) in parts {
                    let start = Position { part: part_number, list: number as u32, row: 0 };
                    if let Some(list) = part.list(start.list)? {
                        self.scan(part, &list, start, &estimator, nearest);
                        counted += list.rows().min(MAX_COUNTED_ROWS);
                    }
                }
                probed += 1;
            }
        }
        self.stats.lists += probed as u64;
        Ok(())
    }

    fn scan(
        &mut self,
        part: &dyn Part,
        list: &List,
        start: Position,
        estimator: &Estimator<'_>,
        nearest: &mut Nearest,
    ) {
        let margin = COARSE_MARGIN + self.extra_margin;
        list.prefetch_block(0);
        list.prefetch_block(BLOCK_ROWS);
        self.stats.codes += list.rows() as u64;
        for first in (0..list.rows()).step_by(ROWS_PER_STEP) {
            self.promising.clear();
            for first in (first..list.rows().min(first + ROWS_PER_STEP)).step_by(BLOCK_ROWS) {
                list.prefetch_block(first + 2 * BLOCK_ROWS);
                let slots = estimator.promising(&list.block(first), margin, nearest.threshold());
                for row in slots.map(|slot| first + slot).take_while(|&row| row < list.rows()) {
                    list.prefetch_fine_code(row);
                    self.promising.push(row);
                }
            }
            self.stats.refined += self.promising.len() as u64;
            for &row in &self.promising {
                let (estimate, position) =
                    (estimator.fine(list.fine_code(row)), Position { row: row as u32, ..start });
                if nearest.excludes(estimate) || self.returned.contains(&position) {
                    continue;
                }
                if part.accepts(list.key(row), list.tag(row)) {
                    nearest.add(Found::new(list, position, estimate));
                } else {
                    nearest.reject(estimate.score);
                }
            }
        }
    }

    /// Fills a short batch from a list whose rows have no distance.
    fn fill(&self, part: &dyn Part, start: Position, count: usize, found: &mut Vec<Found>) -> Result<()> {
        if found.len() < count
            && let Some(list) = part.list(start.list)?
        {
            let accepted = (0..list.rows()).filter(|&row| part.accepts(list.key(row), list.tag(row)));
            let new = accepted
                .map(|row| Position { row: row as u32, ..start })
                .filter(|at| !self.returned.contains(at));
            let last = Estimate { score: f32::INFINITY, error: 0.0 };
            found.extend(new.take(count - found.len()).map(|position| Found::new(&list, position, last)));
        }
        Ok(())
    }
}
