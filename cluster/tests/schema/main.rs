//! The schemas in `proto` stay compatible with every earlier version of them, of which `fields.txt` is the `record`.
//! `UPDATE_GOLDEN=1` records compatible changes, and no others.

mod record;

use std::fs;
use std::path::Path;

use protox::Compiler;
use protox::prost_reflect::DescriptorPool;
use record::Record;
use tempfile::TempDir;

const RECORD: &str = "fields.txt";

#[derive(Clone, Copy, PartialEq, Eq)]
enum Mode {
    Check,
    Update,
}

fn compile(dir: &Path) -> DescriptorPool {
    let files = fs::read_dir(dir).unwrap().map(|entry| entry.unwrap().path());
    let schemas = files.filter(|path| path.extension().is_some_and(|extension| extension == "proto"));
    Compiler::new([dir]).unwrap().open_files(schemas).unwrap().descriptor_pool()
}

fn check(schemas: &Path, record: &Path, mode: Mode) -> Result<(), String> {
    let recorded = Record::parse(&fs::read_to_string(record).unwrap());
    let updated = recorded.updated(&compile(schemas)).map_err(|violations| violations.join("\n"))?;
    match mode {
        _ if updated == recorded => Ok(()),
        Mode::Update => fs::write(record, updated.text()).map_err(|error| error.to_string()),
        Mode::Check => Err(format!("{RECORD} is out of date: run this test with UPDATE_GOLDEN=1")),
    }
}

#[test]
fn the_schemas_are_compatible_with_their_record() {
    let mode = if std::env::var_os("UPDATE_GOLDEN").is_some() { Mode::Update } else { Mode::Check };
    let root = Path::new(env!("CARGO_MANIFEST_DIR"));
    check(&root.join("proto"), &root.join("tests/schema").join(RECORD), mode)
        .unwrap_or_else(|why| panic!("{why}"));
}

const SHOP: &str = "syntax = 'proto3'; package shop;
    message Order {
        uint64 id = 1; repeated Item items = 2; optional string note = 3; map<string, State> parcels = 4;
        oneof payment { string card = 5; }
        message Item { bytes name = 1; }
    }
    message Ping {}
    enum State { STATE_OPEN = 0; STATE_PAID = 1; }";

/// A directory with `SHOP` and its record.
struct Shop(TempDir);

impl Shop {
    fn recorded() -> Shop {
        let shop = Shop(tempfile::tempdir().unwrap());
        fs::write(shop.0.path().join(RECORD), "").unwrap();
        fs::write(shop.0.path().join("shop.proto"), SHOP).unwrap();
        shop.check(Mode::Update).unwrap();
        shop
    }

    fn plant(&self, old: &str, new: &str) {
        assert!(SHOP.contains(old), "{old}");
        fs::write(self.0.path().join("shop.proto"), SHOP.replace(old, new)).unwrap();
    }

    fn check(&self, mode: Mode) -> Result<(), String> {
        check(self.0.path(), &self.0.path().join(RECORD), mode)
    }

    fn record(&self) -> String {
        fs::read_to_string(self.0.path().join(RECORD)).unwrap()
    }

    fn assert_refused(&self, expected: &str) {
        let before = self.record();
        for mode in [Mode::Check, Mode::Update] {
            let why = self.check(mode).expect_err(expected);
            assert!(why.contains(expected), "{why}");
        }
        assert_eq!(self.record(), before);
    }
}

#[test]
fn the_record_has_every_type_field_and_value() {
    let expected = "\
shop.Order - message
shop.Order 1 id singular uint64
shop.Order 2 items repeated shop.Order.Item
shop.Order 3 note optional string
shop.Order 4 parcels repeated map<string, shop.State>
shop.Order 5 card oneof(payment) string
shop.Order.Item - message
shop.Order.Item 1 name singular bytes
shop.Ping - message
shop.State - enum
shop.State 0 STATE_OPEN
shop.State 1 STATE_PAID
";
    assert_eq!(Shop::recorded().record(), expected);
}

#[test]
fn an_incompatible_change_fails_and_cannot_be_recorded() {
    for (old, new, expected) in [
        ("uint64 id", "uint64 total", "shop.Order 1 was `id singular uint64` and is reused as `total"),
        ("uint64 id", "sint64 id", "reused as `id singular sint64`"),
        ("uint64 id", "repeated uint64 id", "reused as `id repeated uint64`"),
        ("optional string", "string", "reused as `note singular string`"),
        ("repeated Item", "repeated Ping", "reused as `items repeated shop.Ping`"),
        ("string, State", "string, bool", "reused as `parcels repeated map<string, bool>`"),
        ("oneof payment { string card = 5; }", "string card = 5;", "reused as `card singular string`"),
        ("bytes name", "string name", "shop.Order.Item 1 was"),
        ("id = 1", "id = 9", "shop.Order 1 was `id singular uint64` and must be reserved"),
        ("uint64 id = 1;", "reserved 'id';", "shop.Order 1 was `id singular uint64` and must be reserved"),
        ("STATE_PAID", "STATE_LOST", "shop.State 1 was `STATE_PAID` and is reused"),
        ("STATE_PAID = 1;", "", "shop.State 1 was `STATE_PAID` and must be reserved"),
        ("message Ping {}", "", "shop.Ping is gone"),
        ("message Ping {}", "enum Ping { PING = 0; }", "was `message` and is reused as `enum`"),
    ] {
        let shop = Shop::recorded();
        shop.plant(old, new);
        shop.assert_refused(expected);
    }
}

#[test]
fn an_addition_fails_until_it_is_recorded() {
    for (old, new) in [
        ("Ping {}", "Ping { bool loud = 1; }"),
        ("Ping {}", "Ping {} message Pong {}"),
        ("card = 5;", "card = 5; bool cash = 6;"),
        ("PAID = 1;", "PAID = 1; STATE_SENT = 2;"),
    ] {
        let shop = Shop::recorded();
        shop.plant(old, new);
        assert!(shop.check(Mode::Check).unwrap_err().contains("UPDATE_GOLDEN"));
        assert_eq!((shop.check(Mode::Update), shop.check(Mode::Check)), (Ok(()), Ok(())));
    }
}

#[test]
fn a_reserved_number_stays_reserved() {
    for (old, number) in
        [("uint64 id = 1;", 1), ("map<string, State> parcels = 4;", 4), ("STATE_PAID = 1;", 1)]
    {
        let shop = Shop::recorded();
        shop.plant(old, &format!("reserved {number};"));
        assert_eq!((shop.check(Mode::Update), shop.check(Mode::Check)), (Ok(()), Ok(())));
        shop.plant(old, old);
        shop.assert_refused("was `reserved` and is reused");
        shop.plant(old, "");
        shop.assert_refused("was `reserved` and must be reserved");
    }
}
