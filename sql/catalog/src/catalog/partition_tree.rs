//! Partition trees and inheritance trees: a table with all its descendants.
//!
//! Each table of a tree has storage, indexes and column numbers of its own. It has all columns of its parents, under the same
//! names. A partitioned table has storage too, which stays empty.

use super::{CatalogSnapshot, TableDescriptor};
use rustc_hash::FxHashSet;
use sql_types::types::Datum;
use sql_types::{Oid, Result, SqlError};

impl TableDescriptor {
    /// The table that it is a partition of, or those that it inherits from.
    pub fn parents(&self) -> impl Iterator<Item = Oid> {
        self.partition.iter().map(|partition| partition.of).chain(self.inherits.iter().copied())
    }
}

impl CatalogSnapshot {
    /// The partitions of a table, or the tables that inherit from it, oldest first.
    pub fn children(&self, table: Oid) -> impl Iterator<Item = &TableDescriptor> {
        self.children.get(&table).into_iter().flatten().filter_map(|oid| self.table(*oid))
    }

    /// Whether the table's name stands for other rows than its own.
    pub fn heads_partition_tree(&self, table: &TableDescriptor) -> bool {
        table.partitioned.is_some() || self.children.contains_key(&table.oid)
    }

    /// A table and its descendants, each once, breadth first.
    pub fn partition_tree(&self, table: Oid) -> Vec<&TableDescriptor> {
        let mut all: Vec<&TableDescriptor> = self.table(table).into_iter().collect();
        let mut seen = FxHashSet::default();
        let mut at = 0;
        while let Some(parent) = all.get(at).map(|table| table.oid) {
            all.extend(self.children(parent).filter(|child| seen.insert(child.oid)));
            at += 1;
        }
        all
    }

    /// The partitioned tables above a partition, the nearest first.
    pub fn partitioned_above(&self, table: &TableDescriptor) -> impl Iterator<Item = &TableDescriptor> {
        let above = |table: &TableDescriptor| self.table(table.partition.as_ref()?.of);
        std::iter::successors(above(table), move |table| above(table))
    }
}

/// Maps the columns of a table to those of a descendant. Positions are indexes into rows of values.
#[derive(Clone, Debug)]
pub struct ColumnMap {
    /// Indexed by the ancestor's position; `None` for a column dropped there.
    below: Vec<Option<usize>>,
    /// The width of the descendant's rows.
    width: usize,
    same: bool,
}

impl ColumnMap {
    pub fn between(above: &TableDescriptor, below: &TableDescriptor) -> Result<ColumnMap> {
        let mut positions = vec![None; above.columns.len()];
        for (at, column) in above.columns.iter().enumerate().filter(|(_, column)| !column.dropped) {
            let beside = below.columns.get(at).filter(|own| !own.dropped && own.name == column.name);
            let own = beside.or_else(|| below.column_named(&column.name)).ok_or_else(|| {
                SqlError::internal(format!(
                    "\"{}\" lacks the inherited column \"{}\"",
                    below.name, column.name
                ))
            })?;
            positions[at] = Some(own.number as usize - 1);
        }
        let stays =
            |(at, own): (usize, &Option<usize>)| own.map_or(below.columns[at].dropped, |own| own == at);
        let same = positions.len() == below.columns.len() && positions.iter().enumerate().all(stays);
        Ok(ColumnMap { below: positions, width: below.columns.len(), same })
    }

    /// Whether the ancestor and the descendant have the same row layout.
    pub fn is_same(&self) -> bool {
        self.same
    }

    /// Maps a position in the ancestor to one in the descendant.
    pub fn position(&self, above: usize) -> Option<usize> {
        *self.below.get(above)?
    }

    /// Maps an ancestor's column number to the descendant's. System columns and the whole row keep their numbers.
    pub fn number(&self, above: i16) -> Option<i16> {
        match above {
            ..=0 => Some(above),
            _ => self.position(above as usize - 1).map(|at| at as i16 + 1),
        }
    }

    /// Maps columns of the descendant to positions in the ancestor, skipping those that the ancestor lacks.
    pub fn above(&self, below: &[usize]) -> Vec<usize> {
        let is_one = |above: &usize| self.below[*above].is_some_and(|at| below.contains(&at));
        (0..self.below.len()).filter(is_one).collect()
    }

    /// Converts an ancestor's row to the descendant's layout. The descendant's additional columns are null.
    pub fn down(&self, row: Vec<Datum>) -> Vec<Datum> {
        if self.same {
            return row;
        }
        let mut below = vec![Datum::Null; self.width];
        self.set(row, &mut below);
        below
    }

    /// Copies the values of an ancestor's row into a descendant's row.
    pub fn set(&self, row: Vec<Datum>, below: &mut [Datum]) {
        for (value, at) in row.into_iter().zip(&self.below) {
            if let Some(at) = at {
                below[*at] = value;
            }
        }
    }

    /// Converts a descendant's row to the ancestor's layout.
    pub fn up(&self, row: &[Datum]) -> Vec<Datum> {
        self.below.iter().map(|at| at.map_or(Datum::Null, |at| row[at].clone())).collect()
    }
}
