//! Locks. Row locks are hints that make writers wait instead of failing: validation at commit is authoritative.
//!
//! `queue` is the lock of one key as a plain state machine: holders with their modes and a
//! queue; a released lock is granted to the next waiters, not merely signalled. `table`
//! is the sharded table of all keys with the wait-for graph, which finds a deadlock when somebody begins
//! to wait. `wait` is a wait with its policy, `observed` shows it to others. `object` names what is locked beside rows: tables and
//! advisory keys, in PostgreSQL's eight modes.
//!
//! Locks of tables and advisory locks protect what no validation sees. They are not replicated: they live in the memory of the
//! meta leader and of the sessions that hold them, which all end with its term. `acquire` is where transactions and sessions come in.

pub(crate) mod acquire;
pub(crate) mod object;
pub(crate) mod observed;
pub(crate) mod queue;
pub(crate) mod table;
pub(crate) mod wait;

pub(crate) use table::LockTable;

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
    pub fn conflicts(self, other: TableMode) -> bool {
        Modes::from(self).conflicts(other.into())
    }
}

/// Modes that one session holds of one key together: a set, since two of them may exclude more than
/// the stronger one. Bits 0 to 3 are the strengths of a row lock, 4 to 11 those of a table's.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct Modes(u16);

impl Modes {
    pub(crate) const NONE: Modes = Modes(0);
    pub(crate) const ALL: Modes = Modes((1 << Modes::EXCLUDES.len()) - 1);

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

    pub(crate) fn and(self, other: Modes) -> Modes {
        Modes(self.0 | other.0)
    }

    pub(crate) fn contains(self, other: Modes) -> bool {
        self.0 & other.0 == other.0
    }

    pub(crate) fn within(self, other: Modes) -> Modes {
        Modes(self.0 & other.0)
    }

    pub(crate) fn without(self, other: Modes) -> Modes {
        Modes(self.0 & !other.0)
    }

    pub(crate) fn bits(self) -> u16 {
        self.0
    }

    /// Bits that name no mode are left out.
    pub(crate) fn from_bits(bits: u16) -> Modes {
        Modes(bits).within(Modes::ALL)
    }

    pub(crate) fn is_none(self) -> bool {
        self.0 == 0
    }

    pub(crate) fn conflicts(self, other: Modes) -> bool {
        let (mut bits, mut excluded) = (self.0, 0);
        while bits != 0 {
            excluded |= Modes::EXCLUDES[bits.trailing_zeros() as usize];
            bits &= bits - 1;
        }
        excluded & other.0 != 0
    }

    /// The modes of the set that are of rows.
    pub(crate) fn of_row(self) -> u8 {
        self.0 as u8 & 0b1111
    }

    /// The table modes of the set, weakest first.
    pub(crate) fn of_table(self) -> impl Iterator<Item = TableMode> {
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

/// What to do about a lock that another transaction holds.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum WaitPolicy {
    /// Queue up; `None` waits without limit.
    Wait { timeout: Option<std::time::Duration> },
    /// `Error::LockNotAvailable`.
    NoWait,
    /// Leave the key out: its `Locked` says so.
    Skip,
}

/// Who holds locks: a transaction, or a session with all its transactions, one after the other, so that
/// what they hold together is one member of a deadlock. Never reused in a term: the top bits are the epoch of its node.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, PartialOrd, Ord)]
pub(crate) struct TxnId(pub(crate) u64);

impl TxnId {
    const EPOCH_SHIFT: u32 = 40;

    /// Clients see the low 32 bits, so the epochs begin apart there too.
    pub(crate) fn first_of(epoch: u32) -> TxnId {
        TxnId(u64::from(epoch) << TxnId::EPOCH_SHIFT | u64::from(epoch as u8) << 24 | 1)
    }

    pub(crate) fn epoch(self) -> u32 {
        (self.0 >> TxnId::EPOCH_SHIFT) as u32
    }
}
