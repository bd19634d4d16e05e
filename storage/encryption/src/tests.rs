//! Stored bytes that every later version must read. They were made with Python's `cryptography`, from the tables of the formats.

use crate::key::from_hex;
use crate::{Cipher, Header, Keyring, MasterKeys};

const KEYS: &str = "50484b4559530001bcab905ce3076bd9020202020202020202020202020202020202020202020202\
    02020202020202028b00cd993f30d7db884400c992d0f77d625630cf3112e35f939d123bf2611516\
    bb5ce64d1aabccabd88455e31793f5c285ea5a9e6da8052cd83c9f1f8806851126";
const CTR_HEADER: &str = "895048454e4300010303030303030303020202020202020202020202020202020202020202020202\
    0202020202020202aeecd6989cf0528b8185b6ebd22ad5f7";
const XTS_HEADER: &str = "895048454e4300020303030303030303020202020202020202020202020202020202020202020202\
    02020202020202023a73d308e0acd7ecc6cbe8d1cde7f932";

#[test]
fn a_stored_keyring_and_header_give_the_same_ciphertext() {
    let masters = MasterKeys::parse(&"07".repeat(32)).unwrap();
    let keyring = Keyring::open(&from_hex::<113>(KEYS).unwrap(), &masters).unwrap();
    assert_eq!((keyring.active.created, keyring.may_have_plaintext), (5, false));
    for (header, expected) in
        [(CTR_HEADER, "510457d7305db0959732c760f1928246"), (XTS_HEADER, "8ab6335a37b2ca368ad429d314b862d2")]
    {
        let (header, mut sector) =
            (Header::decode(&from_hex(header).unwrap()).unwrap().unwrap(), [b'x'; 512]);
        match header.cipher(&keyring.active) {
            Cipher::Ctr(ctr) => ctr.apply(512, &mut sector),
            Cipher::Xts(xts) => xts.encrypt(512, &mut sector),
        }
        assert_eq!(sector[..16], from_hex::<16>(expected).unwrap());
    }
}
