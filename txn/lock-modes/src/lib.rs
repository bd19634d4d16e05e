//! PostgreSQL's lock modes and their conflicts. They are apart from `txn` so that the parser can name them without depending on it.

/// Strength of a row lock, weakest first.
///
/// See <https://www.postgresql.org/docs/15/explicit-locking.html#LOCKING-ROWS>.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum LockMode {
    /// The row exists and keeps its key: what a foreign key needs of its parent.
    KeyShare,
    /// The row does not change.
    Share,
    /// The holder may change the row, but not its key.
    NoKeyUpdate,
    /// The holder may change or delete the row.
    Update,
}

impl LockMode {
    /// Whether two transactions cannot hold these together.
    #[inline]
    pub fn conflicts(self, other: LockMode) -> bool {
        Modes::from(self).conflicts(other.into())
    }
}

/// Strength of a lock on a table or an advisory key, weakest first.
///
/// See <https://www.postgresql.org/docs/15/explicit-locking.html#LOCKING-TABLES>.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum TableMode {
    AccessShare,
    RowShare,
    RowExclusive,
    ShareUpdateExclusive,
    Share,
    ShareRowExclusive,
    Exclusive,
    AccessExclusive,
}

impl TableMode {
    pub const ALL: [TableMode; 8] = [
        TableMode::AccessShare,
        TableMode::RowShare,
        TableMode::RowExclusive,
        TableMode::ShareUpdateExclusive,
        TableMode::Share,
        TableMode::ShareRowExclusive,
        TableMode::Exclusive,
        TableMode::AccessExclusive,
    ];

    /// Whether two sessions cannot hold these together.
    #[inline]
    pub fn conflicts(self, other: TableMode) -> bool {
        Modes::from(self).conflicts(other.into())
    }
}

/// Modes that one session holds of one key together: a set, since two of them may exclude more than
/// the stronger one. Bits 0 to 3 are the strengths of a row lock, 4 to 11 those of a table's.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Modes(u16);

impl Modes {
    pub const NONE: Modes = Modes(0);
    pub const ALL: Modes = Modes((1 << Modes::EXCLUDES.len()) - 1);

    /// What each bit excludes.
    const EXCLUDES: [u16; 12] = [
        0b1000,
        0b1100,
        0b1110,
        0b1111,
        0b1000_0000 << 4,
        0b1100_0000 << 4,
        0b1111_0000 << 4,
        0b1111_1000 << 4,
        0b1110_1100 << 4,
        0b1111_1100 << 4,
        0b1111_1110 << 4,
        0b1111_1111 << 4,
    ];

    pub fn and(self, other: Modes) -> Modes {
        Modes(self.0 | other.0)
    }

    pub fn contains(self, other: Modes) -> bool {
        self.0 & other.0 == other.0
    }

    pub fn within(self, other: Modes) -> Modes {
        Modes(self.0 & other.0)
    }

    pub fn without(self, other: Modes) -> Modes {
        Modes(self.0 & !other.0)
    }

    pub fn bits(self) -> u16 {
        self.0
    }

    /// Bits that name no mode are left out.
    pub fn from_bits(bits: u16) -> Modes {
        Modes(bits).within(Modes::ALL)
    }

    pub fn is_none(self) -> bool {
        self.0 == 0
    }

    #[inline]
    pub fn conflicts(self, other: Modes) -> bool {
        let (mut bits, mut excluded) = (self.0, 0);
        while bits != 0 {
            excluded |= Modes::EXCLUDES[bits.trailing_zeros() as usize];
            bits &= bits - 1;
        }
        excluded & other.0 != 0
    }

    /// The modes of the set that are of rows.
    pub fn of_row(self) -> u8 {
        self.0 as u8 & 0b1111
    }

    /// The table modes of the set, weakest first.
    pub fn of_table(self) -> impl Iterator<Item = TableMode> {
        TableMode::ALL.into_iter().filter(move |mode| self.contains((*mode).into()))
    }
}

impl From<LockMode> for Modes {
    fn from(mode: LockMode) -> Modes {
        Modes(1 << mode as u16)
    }
}

impl From<TableMode> for Modes {
    fn from(mode: TableMode) -> Modes {
        Modes(16 << mode as u16)
    }
}
