//! Which bytes make one character, whether or not it is assigned.

use std::ops::RangeInclusive;

const EUC_BYTE: RangeInclusive<u8> = 0xa1..=0xfe;
const KATAKANA: RangeInclusive<u8> = 0xa1..=0xdf;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Form {
    SingleByte,
    /// A byte above 127 and any other.
    DoubleByte,
    /// Two bytes above 160.
    Euc,
    /// The same, and the sets that 0x8e and 0x8f select.
    EucJp,
    ShiftJis,
    Gb18030,
}

impl Form {
    /// The length of the first character, as far as its first bytes tell.
    pub(super) fn length(self, bytes: &[u8]) -> usize {
        match (self, bytes) {
            (Form::SingleByte, _) | (_, [] | [0..0x80, ..]) | (Form::ShiftJis, [0xa1..=0xdf, ..]) => 1,
            (Form::EucJp, [0x8f, ..]) => 3,
            (Form::Gb18030, [_, b'0'..=b'9', ..]) => 4,
            _ => 2,
        }
    }

    pub(super) fn is_valid(self, character: &[u8]) -> bool {
        match (self, character) {
            _ if character.contains(&0) => false,
            (_, [_]) => true,
            (Form::EucJp, [0x8e, second]) => KATAKANA.contains(second),
            (Form::EucJp, [0x8f, rest @ ..]) | (Form::Euc | Form::EucJp, rest) => {
                rest.iter().all(|byte| EUC_BYTE.contains(byte))
            }
            (Form::ShiftJis, _) => {
                matches!(character, [0x81..=0x9f | 0xe0..=0xfc, 0x40..=0x7e | 0x80..=0xfc])
            }
            (Form::Gb18030, _) => matches!(
                character,
                [0x81..=0xfe, 0x40..=0x7e | 0x80..=0xfe] | [0x81..=0xfe, _, 0x81..=0xfe, b'0'..=b'9']
            ),
            (Form::SingleByte | Form::DoubleByte, _) => true,
        }
    }

    /// The characters beyond ASCII that may be in Unicode's basic plane.
    pub(super) fn characters(self) -> Vec<Vec<u8>> {
        let pairs = || (0x80..=0xff).flat_map(|first| (0x40..=0xff).map(move |second| vec![first, second]));
        let mut all: Vec<Vec<u8>> = (0x80..=0xff).map(|byte| vec![byte]).collect();
        match self {
            Form::SingleByte => {}
            Form::EucJp => all.extend(pairs().chain(pairs().map(|pair| [&[0x8f], &pair[..]].concat()))),
            Form::Gb18030 => {
                let halves = |firsts: RangeInclusive<u8>| {
                    firsts.flat_map(|first| (b'0'..=b'9').map(move |digit| [first, digit]))
                };
                let with = |head| halves(0x81..=0xfe).map(move |tail| [head, tail].concat());
                all.extend(pairs().chain(halves(0x81..=0x84).flat_map(with)));
            }
            Form::DoubleByte | Form::Euc | Form::ShiftJis => all.extend(pairs()),
        }
        all.retain(|bytes| self.length(bytes) == bytes.len() && self.is_valid(bytes));
        all
    }
}
