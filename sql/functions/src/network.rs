//! inet, cidr, macaddr, macaddr8 functions.

use super::args::{bytes, int4, int8, invalid};
use super::{KernelContext, Table};
use bytes::Bytes;
use sql_types::types::network::{Inet, widen};
use sql_types::types::{Datum, order};
use sql_types::{Oid, Result, SqlError, SqlState};

fn inet(value: &Datum) -> Result<Inet> {
    Ok(Inet::of(bytes(value)?))
}

/// An address as text, with the length of its mask also where that is full.
pub(super) fn with_length(value: &Datum) -> Result<String> {
    Ok(inet(value)?.show(true))
}

/// An address of the same family and mask.
fn with_address(of: Inet, address: u128) -> Datum {
    Inet { address: address & of.all(), ..of }.datum()
}

/// Operations on addresses of one family.
fn combine(args: &[Datum], name: &str, op: fn(u128, u128) -> u128) -> Result<Datum> {
    let (a, b) = (inet(&args[0])?, inet(&args[1])?);
    if a.v6 != b.v6 {
        return Err(invalid(format!("cannot {name} inet values of different sizes")));
    }
    Ok(with_address(Inet { bits: a.bits.max(b.bits), ..a }, op(a.address, b.address)))
}

fn plus(value: Inet, by: i64) -> Result<Datum> {
    let sum = if by >= 0 {
        value.address.checked_add(by.unsigned_abs().into())
    } else {
        value.address.checked_sub(by.unsigned_abs().into())
    };
    match sum.filter(|sum| *sum <= value.all()) {
        Some(sum) => Ok(with_address(value, sum)),
        None => Err(SqlError::new(SqlState::NUMERIC_VALUE_OUT_OF_RANGE, "result is out of range")),
    }
}

fn minus(_: &KernelContext<'_>, args: &[Datum]) -> Result<Datum> {
    let (a, b) = (inet(&args[0])?, inet(&args[1])?);
    if a.v6 != b.v6 {
        return Err(invalid("cannot subtract inet values of different sizes"));
    }
    let apart = i128::try_from(a.address.abs_diff(b.address)).ok();
    let signed =
        apart.and_then(|apart| i64::try_from(if a.address < b.address { -apart } else { apart }).ok());
    let range = || SqlError::new(SqlState::NUMERIC_VALUE_OUT_OF_RANGE, "result is out of range");
    signed.map(Datum::Int8).ok_or_else(range)
}

/// Whether the first network lies inside the second; `strict`: and is smaller.
fn inside(a: Inet, b: Inet, strict: bool) -> bool {
    let longer = if strict { a.bits > b.bits } else { a.bits >= b.bits };
    a.v6 == b.v6 && longer && (a.address ^ b.address) & b.mask() == 0
}

fn overlaps(a: Inet, b: Inet) -> bool {
    inside(a, b, false) || inside(b, a, false)
}

fn mask_length(value: Inet, bits: i32) -> Result<u8> {
    let bits = if bits == -1 { i32::from(value.width()) } else { bits };
    let fits = (0..=i32::from(value.width())).contains(&bits);
    if fits { Ok(bits as u8) } else { Err(invalid(format!("invalid mask length: {bits}"))) }
}

fn set_mask(args: &[Datum], cidr: bool) -> Result<Datum> {
    let value = inet(&args[0])?;
    let masked = Inet { bits: mask_length(value, int4(&args[1])?)?, ..value };
    Ok(if cidr { with_address(masked, masked.address & masked.mask()) } else { masked.datum() })
}

/// The smallest network that holds both.
fn merge(_: &KernelContext<'_>, args: &[Datum]) -> Result<Datum> {
    let (a, b) = (inet(&args[0])?, inet(&args[1])?);
    if a.v6 != b.v6 {
        return Err(invalid("cannot merge addresses from different families"));
    }
    let same = (a.address ^ b.address).leading_zeros() as u8 - (128 - a.width());
    let merged = Inet { bits: same.min(a.bits).min(b.bits), ..a };
    Ok(with_address(merged, merged.address & merged.mask()))
}

/// A cidr with the zeros at its end left out; an inet as it is.
fn abbreviate(value: Inet, cidr: bool) -> String {
    if !cidr || value.v6 {
        return if cidr { abbreviate_v6(value) } else { value.show(false) };
    }
    let octets = value.octets();
    let shown = usize::from(value.bits).div_ceil(8).max(1);
    let parts: Vec<String> = octets[..shown].iter().map(u8::to_string).collect();
    format!("{}/{}", parts.join("."), value.bits)
}

/// Only the 16-bit groups that the mask reaches, at least two.
fn abbreviate_v6(value: Inet) -> String {
    if value.bits == 0 {
        return "::/0".to_owned();
    }
    let shown = usize::from(value.bits).div_ceil(16).max(2);
    let groups: Vec<u16> = (0..shown).map(|at| (value.address >> (112 - 16 * at)) as u16).collect();
    let mut gap = (0, 0);
    let mut at = 0;
    while at < shown {
        let zeros = groups[at..].iter().take_while(|group| **group == 0).count();
        if zeros > gap.1 {
            gap = (at, zeros);
        }
        at += zeros.max(1);
    }
    let part = |groups: &[u16]| groups.iter().map(|group| format!("{group:x}")).collect::<Vec<_>>().join(":");
    let address = match gap {
        (_, 0) => part(&groups),
        (start, length) => format!("{}::{}", part(&groups[..start]), part(&groups[start + length..])),
    };
    format!("{address}/{}", value.bits)
}

fn octets(value: &Datum) -> Result<Vec<u8>> {
    bytes(value).map(<[u8]>::to_vec)
}

fn mac_combine(args: &[Datum], op: fn(u8, u8) -> u8) -> Result<Datum> {
    let (a, b) = (octets(&args[0])?, octets(&args[1])?);
    Ok(Datum::Bytes(a.iter().zip(&b).map(|(a, b)| op(*a, *b)).collect()))
}

/// Clears the last octets: what is left names the manufacturer.
fn mac_trunc(args: &[Datum]) -> Result<Datum> {
    let mut octets = octets(&args[0])?;
    octets.iter_mut().skip(3).for_each(|octet| *octet = 0);
    Ok(Datum::Bytes(octets.into()))
}

fn mac8_to_mac(_: &KernelContext<'_>, args: &[Datum]) -> Result<Datum> {
    let octets = octets(&args[0])?;
    match octets[..] {
        [a, b, c, 0xff, 0xfe, d, e, f] => Ok(Datum::Bytes(Bytes::copy_from_slice(&[a, b, c, d, e, f]))),
        _ => Err(SqlError::new(
            SqlState::NUMERIC_VALUE_OUT_OF_RANGE,
            "macaddr8 data out of range to convert to macaddr",
        )
        .with_hint("Only addresses that have FF and FE as values in the 4th and 5th bytes from the left, for example xx:xx:xx:ff:fe:xx:xx:xx, are eligible to be converted from macaddr8 to macaddr.")),
    }
}

/// Operators over the order of a type's bytes.
macro_rules! operators {
    ($eq:literal, $ne:literal, $lt:literal, $le:literal, $gt:literal, $ge:literal) => {
        [
            ($eq, |_, args| Ok(Datum::Bool(order::compare(Oid::INET, &args[0], &args[1]).is_eq()))),
            ($ne, |_, args| Ok(Datum::Bool(order::compare(Oid::INET, &args[0], &args[1]).is_ne()))),
            ($lt, |_, args| Ok(Datum::Bool(order::compare(Oid::INET, &args[0], &args[1]).is_lt()))),
            ($le, |_, args| Ok(Datum::Bool(order::compare(Oid::INET, &args[0], &args[1]).is_le()))),
            ($gt, |_, args| Ok(Datum::Bool(order::compare(Oid::INET, &args[0], &args[1]).is_gt()))),
            ($ge, |_, args| Ok(Datum::Bool(order::compare(Oid::INET, &args[0], &args[1]).is_ge()))),
        ]
    };
}

/// The comparisons of each type.
pub(crate) const ORDERS: [[(&str, super::ScalarFn); 6]; 4] = [
    operators!("network_eq", "network_ne", "network_lt", "network_le", "network_gt", "network_ge"),
    operators!("macaddr_eq", "macaddr_ne", "macaddr_lt", "macaddr_le", "macaddr_gt", "macaddr_ge"),
    operators!("macaddr8_eq", "macaddr8_ne", "macaddr8_lt", "macaddr8_le", "macaddr8_gt", "macaddr8_ge"),
    operators!("pg_lsn_eq", "pg_lsn_ne", "pg_lsn_lt", "pg_lsn_le", "pg_lsn_gt", "pg_lsn_ge"),
];

fn three_way(args: &[Datum]) -> Result<Datum> {
    Ok(Datum::Int4(order::compare(Oid::INET, &args[0], &args[1]) as i32))
}

/// `number + address`.
pub(super) fn int8pl_inet(_: &KernelContext<'_>, args: &[Datum]) -> Result<Datum> {
    plus(inet(&args[1])?, int8(&args[0])?)
}

pub(crate) const TABLE: Table = &[
    ("macaddr_cmp", |_, args| three_way(args)),
    ("macaddr8_cmp", |_, args| three_way(args)),
    ("pg_lsn_cmp", |_, args| three_way(args)),
    ("inetand", |_, args| combine(args, "AND", |a, b| a & b)),
    ("inetor", |_, args| combine(args, "OR", |a, b| a | b)),
    ("inetnot", |_, args| {
        let value = inet(&args[0])?;
        Ok(with_address(value, !value.address))
    }),
    ("inetpl", |_, args| plus(inet(&args[0])?, int8(&args[1])?)),
    ("inetmi_int8", |_, args| plus(inet(&args[0])?, int8(&args[1])?.wrapping_neg())),
    ("inetmi", minus),
    ("network_sub", |_, args| Ok(Datum::Bool(inside(inet(&args[0])?, inet(&args[1])?, true)))),
    ("network_subeq", |_, args| Ok(Datum::Bool(inside(inet(&args[0])?, inet(&args[1])?, false)))),
    ("network_sup", |_, args| Ok(Datum::Bool(inside(inet(&args[1])?, inet(&args[0])?, true)))),
    ("network_supeq", |_, args| Ok(Datum::Bool(inside(inet(&args[1])?, inet(&args[0])?, false)))),
    ("network_overlap", |_, args| Ok(Datum::Bool(overlaps(inet(&args[0])?, inet(&args[1])?)))),
    ("network_larger", |_, args| Ok(super::compare::pick(Oid::INET, args, std::cmp::Ordering::Greater))),
    ("network_smaller", |_, args| Ok(super::compare::pick(Oid::INET, args, std::cmp::Ordering::Less))),
    ("network_family", |_, args| Ok(Datum::Int4(if inet(&args[0])?.v6 { 6 } else { 4 }))),
    ("network_host", |_, args| Ok(Datum::text(inet(&args[0])?.host()))),
    ("network_show", |_, args| Ok(Datum::text(inet(&args[0])?.show(true)))),
    ("network_masklen", |_, args| Ok(Datum::Int4(inet(&args[0])?.bits.into()))),
    ("network_broadcast", |_, args| {
        let value = inet(&args[0])?;
        Ok(with_address(value, value.address | !value.mask()))
    }),
    ("network_network", |_, args| {
        let value = inet(&args[0])?;
        Ok(with_address(value, value.address & value.mask()))
    }),
    ("network_netmask", |_, args| {
        let value = inet(&args[0])?;
        Ok(with_address(Inet { bits: value.width(), ..value }, value.mask()))
    }),
    ("network_hostmask", |_, args| {
        let value = inet(&args[0])?;
        Ok(with_address(Inet { bits: value.width(), ..value }, !value.mask()))
    }),
    ("inet_abbrev", |_, args| Ok(Datum::text(abbreviate(inet(&args[0])?, false)))),
    ("cidr_abbrev", |_, args| Ok(Datum::text(abbreviate(inet(&args[0])?, true)))),
    ("inet_to_cidr", |_, args| {
        let value = inet(&args[0])?;
        Ok(with_address(value, value.address & value.mask()))
    }),
    ("inet_set_masklen", |_, args| set_mask(args, false)),
    ("cidr_set_masklen", |_, args| set_mask(args, true)),
    ("inet_merge", merge),
    ("inet_same_family", |_, args| Ok(Datum::Bool(inet(&args[0])?.v6 == inet(&args[1])?.v6))),
    ("macaddr_and", |_, args| mac_combine(args, |a, b| a & b)),
    ("macaddr_or", |_, args| mac_combine(args, |a, b| a | b)),
    ("macaddr_not", |_, args| Ok(Datum::Bytes(octets(&args[0])?.iter().map(|octet| !octet).collect()))),
    ("macaddr_trunc", |_, args| mac_trunc(args)),
    ("macaddr8_and", |_, args| mac_combine(args, |a, b| a & b)),
    ("macaddr8_or", |_, args| mac_combine(args, |a, b| a | b)),
    ("macaddr8_not", |_, args| Ok(Datum::Bytes(octets(&args[0])?.iter().map(|octet| !octet).collect()))),
    ("macaddr8_trunc", |_, args| mac_trunc(args)),
    ("macaddr8_set7bit", |_, args| {
        let mut octets = octets(&args[0])?;
        octets.iter_mut().take(1).for_each(|octet| *octet |= 2);
        Ok(Datum::Bytes(octets.into()))
    }),
    ("macaddrtomacaddr8", |_, args| Ok(Datum::Bytes(Bytes::copy_from_slice(&widen(bytes(&args[0])?))))),
    ("macaddr8tomacaddr", mac8_to_mac),
];
