//! The settings that say what is counted for the `pg_stat_…` views.

/// Synchronized with the values by `apply`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Tracking {
    /// `track_counts`: rows of tables and indexes.
    pub counts: bool,
    pub statements: Track,
    pub utility: bool,
    pub planning: bool,
    /// Maximum number of tracked statements.
    pub max: usize,
}

/// `pg_stat_statements.track`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Track {
    None,
    /// What clients send.
    Top,
    /// Also the statements of functions.
    All,
}

impl Default for Tracking {
    fn default() -> Tracking {
        Tracking { counts: true, statements: Track::Top, utility: true, planning: true, max: 5000 }
    }
}

impl Tracking {
    /// Applies an accepted value, if it is one of these settings'.
    pub(super) fn apply(&mut self, name: &str, value: &str) {
        match (name, value) {
            ("track_counts", _) => self.counts = value == "on",
            ("pg_stat_statements.max", _) => self.max = value.parse().unwrap_or(self.max),
            ("pg_stat_statements.track", "none") => self.statements = Track::None,
            ("pg_stat_statements.track", "all") => self.statements = Track::All,
            ("pg_stat_statements.track", _) => self.statements = Track::Top,
            ("pg_stat_statements.track_planning", _) => self.planning = value == "on",
            ("pg_stat_statements.track_utility", _) => self.utility = value == "on",
            _ => {}
        }
    }
}
