//! inet, cidr, macaddr, macaddr8.
//!
//! A value is bytes that compare as PostgreSQL orders the type:
//!
//! | type | bytes |
//! |---|---|
//! | inet, cidr | family (2, 3), address without its host part, length of the mask, address |
//! | macaddr, macaddr8 | the 6 or 8 octets |
//!
//! Binary format of inet: family, mask length, whether it is a cidr, length of the address, address.

use super::Datum;
use super::family::TypeFamily;
use super::io::{invalid_syntax, is_space};
use crate::{Oid, Result, SqlError, SqlState};
use bytes::Bytes;
use std::net::Ipv6Addr;

pub(super) const FAMILY: TypeFamily = TypeFamily {
    types: &[Oid::INET, Oid::CIDR, Oid::MACADDR, Oid::MACADDR8],
    input: |_, ty, text| match ty {
        Oid::MACADDR => mac_in(text).map(|octets| Datum::Bytes(Bytes::copy_from_slice(&octets))),
        Oid::MACADDR8 => mac8_in(text).map(|octets| Datum::Bytes(Bytes::copy_from_slice(&octets))),
        _ => Inet::parse(text, ty == Oid::CIDR).map(|inet| inet.datum()),
    },
    output: |_, ty, value, out| {
        let Datum::Bytes(bytes) = value else { return };
        let shown = match ty {
            Oid::MACADDR | Oid::MACADDR8 => mac_out(bytes),
            _ => Inet::of(bytes).show(ty == Oid::CIDR),
        };
        out.extend_from_slice(shown.as_bytes());
    },
    recv: |_, ty, bytes| recv(ty, bytes),
    send: |_, ty, value, out| {
        let Datum::Bytes(bytes) = value else { return };
        if matches!(ty, Oid::MACADDR | Oid::MACADDR8) {
            return out.extend_from_slice(bytes);
        }
        let inet = Inet::of(bytes);
        let address = inet.octets();
        out.extend([inet.family(), inet.bits, u8::from(ty == Oid::CIDR), address.len() as u8]);
        out.extend(address);
    },
};

/// An address with the length of its network's mask.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Inet {
    pub v6: bool,
    /// The address as a number; 32 bits of it for IPv4.
    pub address: u128,
    pub bits: u8,
}

impl Inet {
    /// 32 or 128.
    pub fn width(&self) -> u8 {
        if self.v6 { 128 } else { 32 }
    }

    fn family(&self) -> u8 {
        if self.v6 { 3 } else { 2 }
    }

    /// The bits of the network, set.
    pub fn mask(&self) -> u128 {
        let width = u32::from(self.width());
        let all = if self.v6 { u128::MAX } else { u128::from(u32::MAX) };
        let host = width - u32::from(self.bits);
        if host >= 128 { 0 } else { all >> host << host }
    }

    /// All bits of an address of this family, set.
    pub fn all(&self) -> u128 {
        if self.v6 { u128::MAX } else { u128::from(u32::MAX) }
    }

    pub fn octets(&self) -> Vec<u8> {
        self.address.to_be_bytes()[if self.v6 { 0 } else { 12 }..].to_vec()
    }

    /// The value's bytes, as the module's header lays them out.
    pub fn datum(&self) -> Datum {
        let network = Inet { address: self.address & self.mask(), ..*self };
        let mut out = vec![self.family()];
        out.extend(network.octets());
        out.push(self.bits);
        out.extend(self.octets());
        Datum::Bytes(out.into())
    }

    pub fn of(bytes: &[u8]) -> Inet {
        let v6 = bytes.first() == Some(&3);
        let width = if v6 { 16 } else { 4 };
        let number = |octets: &[u8]| octets.iter().fold(0u128, |sum, octet| sum << 8 | u128::from(*octet));
        let address = bytes.get(width + 2..).map_or(0, number);
        Inet { v6, address, bits: bytes.get(width + 1).copied().unwrap_or_default() }
    }

    /// Reads `address[/bits]`. A cidr may leave out trailing octets, and must have no bits behind its mask.
    pub fn parse(text: &str, cidr: bool) -> Result<Inet> {
        let ty = if cidr { "cidr" } else { "inet" };
        let invalid = || invalid_syntax(ty, text);
        let found = if text.contains(':') { parse_v6(text) } else { parse_v4(text, cidr) };
        let inet = found.ok_or_else(invalid)?;
        if cidr && inet.address & !inet.mask() & inet.all() != 0 {
            return Err(SqlError::new(
                SqlState::INVALID_TEXT_REPRESENTATION,
                format!("invalid cidr value: \"{text}\""),
            )
            .with_detail("Value has bits set to right of mask."));
        }
        Ok(inet)
    }

    /// The address alone.
    pub fn host(&self) -> String {
        if !self.v6 {
            return std::net::Ipv4Addr::from(self.address as u32).to_string();
        }
        // The old form of an IPv4 address inside IPv6: only the last 32 bits are set, and not only the last 16.
        if self.address >> 32 == 0 && self.address >> 16 != 0 {
            return format!("::{}", std::net::Ipv4Addr::from(self.address as u32));
        }
        Ipv6Addr::from(self.address).to_string()
    }

    /// The text format; an inet leaves out a full mask.
    pub fn show(&self, with_bits: bool) -> String {
        if with_bits || self.bits != self.width() {
            return format!("{}/{}", self.host(), self.bits);
        }
        self.host()
    }
}

fn mask_length(text: &str, max: u8) -> Option<u8> {
    let digits = !text.is_empty() && text.bytes().all(|b| b.is_ascii_digit());
    text.parse::<u8>().ok().filter(|bits| digits && *bits <= max)
}

fn parse_v6(text: &str) -> Option<Inet> {
    let (address, bits) = match text.split_once('/') {
        Some((address, bits)) => (address, mask_length(bits, 128)?),
        None => (text, 128),
    };
    Some(Inet { v6: true, address: address.parse::<Ipv6Addr>().ok()?.into(), bits })
}

fn parse_v4(text: &str, cidr: bool) -> Option<Inet> {
    let (address, mask) = match text.split_once('/') {
        Some((address, bits)) => (address, Some(mask_length(bits, 32)?)),
        None => (text, None),
    };
    let octets = match address.strip_prefix("0x").or_else(|| address.strip_prefix("0X")) {
        Some(digits) if cidr => hex_octets(digits)?,
        _ => address.split('.').map(decimal_octet).collect::<Option<Vec<u8>>>()?,
    };
    if octets.len() > 4 {
        return None;
    }
    let written = octets.len() as u8 * 8;
    let bits = match mask {
        Some(bits) if !cidr && bits / 8 > octets.len() as u8 => return None,
        Some(bits) => bits,
        None if octets.len() == 4 => 32,
        None if cidr => written.max(class_bits(octets[0], octets.len())),
        None => return None,
    };
    let address = (0..4).fold(0u128, |sum, at| sum << 8 | u128::from(octets.get(at).copied().unwrap_or(0)));
    Some(Inet { v6: false, address, bits })
}

fn decimal_octet(text: &str) -> Option<u8> {
    let digits = !text.is_empty() && text.bytes().all(|b| b.is_ascii_digit());
    text.parse().ok().filter(|_| digits)
}

/// The octets of a network in hexadecimal digits; half an octet is the upper one.
fn hex_octets(digits: &str) -> Option<Vec<u8>> {
    let whole = digits.bytes().all(|b| b.is_ascii_hexdigit()) && !digits.is_empty();
    let octet = |pair: &[u8]| {
        let text = std::str::from_utf8(pair).ok()?;
        u8::from_str_radix(text, 16).ok().map(|octet| if pair.len() == 1 { octet << 4 } else { octet })
    };
    digits.as_bytes().chunks(2).map(octet).collect::<Option<Vec<u8>>>().filter(|_| whole)
}

/// The mask that an address had by its class, before there were masks.
fn class_bits(first: u8, octets: usize) -> u8 {
    match first {
        240.. => 32,
        224 if octets == 1 => 4,
        224.. => 8,
        192.. => 24,
        128.. => 16,
        _ => 8,
    }
}

fn recv(ty: Oid, bytes: &[u8]) -> Result<Datum> {
    let invalid = |what: &str| {
        let name = if ty == Oid::CIDR { "cidr" } else { "inet" };
        SqlError::new(
            SqlState::INVALID_BINARY_REPRESENTATION,
            format!("invalid {what} in external \"{name}\" value"),
        )
    };
    if matches!(ty, Oid::MACADDR | Oid::MACADDR8) {
        let length = if ty == Oid::MACADDR { 6 } else { 8 };
        return match bytes.len() {
            found if found == length => Ok(Datum::Bytes(Bytes::copy_from_slice(bytes))),
            6 if ty == Oid::MACADDR8 => Ok(Datum::Bytes(Bytes::copy_from_slice(&widen(bytes)))),
            _ => Err(SqlError::new(SqlState::PROTOCOL_VIOLATION, "insufficient data left in message")),
        };
    }
    let [family @ (2 | 3), bits, _, length, address @ ..] = bytes else {
        return Err(invalid("address family"));
    };
    let v6 = *family == 3;
    let width = if v6 { 16 } else { 4 };
    if usize::from(*length) != width || address.len() != width {
        return Err(invalid("length"));
    }
    if usize::from(*bits) > width * 8 {
        return Err(invalid("bits"));
    }
    let address = address.iter().fold(0u128, |sum, octet| sum << 8 | u128::from(*octet));
    let inet = Inet { v6, address, bits: *bits };
    if ty == Oid::CIDR && inet.address & !inet.mask() & inet.all() != 0 {
        return Err(SqlError::new(
            SqlState::INVALID_BINARY_REPRESENTATION,
            "invalid external \"cidr\" value",
        )
        .with_detail("Value has bits set to right of mask."));
    }
    Ok(inet.datum())
}

/// Six octets in any of the usual notations; parts that colons or hyphens separate may have one digit.
fn mac_in(text: &str) -> Result<[u8; 6]> {
    let invalid = || invalid_syntax("macaddr", text);
    let word = text.trim_matches(is_space);
    let hex = |part: &str| -> Option<Vec<u8>> {
        let digits =
            part.bytes().map(|b| char::from(b).to_digit(16).map(|d| d as u8)).collect::<Option<Vec<_>>>()?;
        digits.len().is_multiple_of(2).then(|| digits.chunks(2).map(|pair| pair[0] << 4 | pair[1]).collect())
    };
    let separator = word.chars().find(|c| matches!(c, ':' | '-' | '.'));
    let parts: Vec<&str> = separator.map_or_else(|| vec![word], |c| word.split(c).collect());
    let octets: Vec<u8> = match (parts.len(), separator) {
        (6, Some(':' | '-')) => {
            let octet = |part: &&str| {
                let value = u32::from_str_radix(part, 16).map_err(|_| invalid())?;
                u8::try_from(value).map_err(|_| {
                    SqlError::new(
                        SqlState::NUMERIC_VALUE_OUT_OF_RANGE,
                        format!("invalid octet value in \"macaddr\" value: \"{text}\""),
                    )
                })
            };
            parts.iter().map(octet).collect::<Result<_>>()?
        }
        (2, Some(':' | '-')) | (3, Some('.' | '-')) | (1, None) => {
            let even = parts.iter().all(|part| part.len() == 12 / parts.len());
            let octets = parts.iter().map(|part| hex(part)).collect::<Option<Vec<_>>>();
            octets.filter(|_| even).ok_or_else(invalid)?.concat()
        }
        _ => return Err(invalid()),
    };
    octets.try_into().map_err(|_| invalid())
}

/// Eight octets, or six that are widened; any one separator between groups of whole octets.
fn mac8_in(text: &str) -> Result<[u8; 8]> {
    let invalid = || invalid_syntax("macaddr8", text);
    let mut octets = Vec::with_capacity(8);
    let mut separator = None;
    let mut rest = text.trim_matches(is_space);
    while !rest.is_empty() {
        let pair =
            rest.get(..2).filter(|pair| pair.bytes().all(|b| b.is_ascii_hexdigit())).ok_or_else(invalid)?;
        octets.push(u8::from_str_radix(pair, 16).map_err(|_| invalid())?);
        rest = &rest[2..];
        if let Some(c) = rest.chars().next().filter(|c| matches!(c, ':' | '-' | '.')) {
            if separator.replace(c).is_some_and(|own| own != c) || rest.len() == 1 {
                return Err(invalid());
            }
            rest = &rest[1..];
        }
    }
    match octets.len() {
        6 => Ok(widen(&octets)),
        _ => octets.try_into().map_err(|_| invalid()),
    }
}

/// EUI-48 as EUI-64: `ff:fe` in the middle.
pub fn widen(octets: &[u8]) -> [u8; 8] {
    let at = |i: usize| octets.get(i).copied().unwrap_or_default();
    [at(0), at(1), at(2), 0xff, 0xfe, at(3), at(4), at(5)]
}

fn mac_out(octets: &[u8]) -> String {
    let pairs: Vec<String> = octets.iter().map(|octet| format!("{octet:02x}")).collect();
    pairs.join(":")
}

#[cfg(test)]
mod tests {
    use super::*;

    fn shown(text: &str, cidr: bool) -> String {
        match Inet::parse(text, cidr) {
            Ok(inet) => {
                let Datum::Bytes(bytes) = inet.datum() else { unreachable!() };
                assert_eq!(Inet::of(&bytes), inet);
                inet.show(cidr)
            }
            Err(error) => error.message().to_owned(),
        }
    }

    #[test]
    fn reads_and_prints_addresses() {
        for (text, cidr, expected) in [
            ("192.168.1.5/24", false, "192.168.1.5/24"),
            ("192.168.1.5", false, "192.168.1.5"),
            ("10.1/16", false, "10.1.0.0/16"),
            ("10.1", false, "invalid input syntax for type inet: \"10.1\""),
            ("10.1", true, "10.1.0.0/16"),
            ("192.168", true, "192.168.0.0/24"),
            ("0x1F2", true, "31.32.0.0/16"),
            ("0x1F", false, "invalid input syntax for type inet: \"0x1F\""),
            ("192.168.1.5/24", true, "invalid cidr value: \"192.168.1.5/24\""),
            ("::ffff:1.2.3.4", false, "::ffff:1.2.3.4"),
            ("2001:DB8::1/64", false, "2001:db8::1/64"),
            ("1.2.3.256", false, "invalid input syntax for type inet: \"1.2.3.256\""),
        ] {
            assert_eq!(shown(text, cidr), expected, "{text}");
        }
    }

    #[test]
    fn bytes_order_by_network_first() {
        let bytes = |text: &str| match Inet::parse(text, false).unwrap().datum() {
            Datum::Bytes(bytes) => bytes,
            _ => unreachable!(),
        };
        let sorted = ["10.0.0.0/8", "10.0.0.5/8", "10.0.0.0/16", "10.1.0.0/16", "11.0.0.0/8", "::1"];
        for pair in sorted.windows(2) {
            assert!(bytes(pair[0]) < bytes(pair[1]), "{pair:?}");
        }
    }

    #[test]
    fn reads_hardware_addresses() {
        let octets = [8, 0, 0x2b, 1, 2, 3];
        for text in ["08:00:2b:01:02:03", "8:0:2b:1:2:3", "08002b:010203", "0800.2b01.0203", "08002b010203"] {
            assert_eq!(mac_in(text).unwrap(), octets, "{text}");
        }
        assert!(mac_in("08:00:2b:01:02").is_err());
        assert_eq!(mac8_in("08:00:2b:01:02:03").unwrap(), [8, 0, 0x2b, 0xff, 0xfe, 1, 2, 3]);
    }
}
