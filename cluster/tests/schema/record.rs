//! The record of all numbers that the schemas have ever used, and the rules for changing them.
//!
//! | line | example |
//! |---|---|
//! | a type | `shop.Order - message` |
//! | a field | `shop.Order 2 items repeated shop.Item` |
//! | an enum value | `shop.State 1 STATE_PAID` |
//! | a number that was in use | `shop.Order 3 reserved` |

use std::collections::BTreeMap;

use protox::prost_reflect::{DescriptorPool, FieldDescriptor, Kind};

const RESERVED: &str = "reserved";

/// Definitions by the full name of their type, and by their number. The type itself has none.
#[derive(Debug, Default, PartialEq, Eq)]
pub(crate) struct Record(BTreeMap<(String, Option<i64>), String>);

impl Record {
    pub(crate) fn parse(text: &str) -> Record {
        let mut record = Record::default();
        for line in text.lines() {
            let [name, number, definition] = line.splitn(3, ' ').collect::<Vec<_>>()[..] else {
                panic!("a malformed line in the record: {line:?}");
            };
            let number = (number != "-").then(|| number.parse().expect("a number in the record"));
            let earlier = record.0.insert((name.to_owned(), number), definition.to_owned());
            assert_eq!(earlier, None, "the record has this number twice: {line:?}");
        }
        record
    }

    pub(crate) fn text(&self) -> String {
        self.0.iter().map(|(key, definition)| format!("{} {definition}\n", place(key))).collect()
    }

    /// The record with the additions and reservations of the schemas, or all of their incompatible changes.
    pub(crate) fn updated(&self, schemas: &DescriptorPool) -> Result<Record, Vec<String>> {
        let (mut now, mut violations) = (Record::of(schemas), vec![]);
        for (key, was) in &self.0 {
            let place = place(key);
            match (now.0.get(key), key) {
                (Some(is), _) if is == was => {}
                (Some(is), _) => violations.push(format!("{place} was `{was}` and is reused as `{is}`")),
                (None, (name, Some(number))) if is_reserved(schemas, name, *number) => {
                    now.0.insert(key.clone(), RESERVED.to_owned());
                }
                (None, (_, Some(_))) => violations.push(format!("{place} was `{was}` and must be reserved")),
                (None, (name, None)) => {
                    violations.push(format!("{name} is gone: keep it, with its numbers reserved"));
                }
            }
        }
        if violations.is_empty() { Ok(now) } else { Err(violations) }
    }

    fn of(schemas: &DescriptorPool) -> Record {
        let mut record = Record::default();
        let mut add = |name: &str, number, definition| record.0.insert((name.to_owned(), number), definition);
        for message in schemas.all_messages().filter(|message| !message.is_map_entry()) {
            add(message.full_name(), None, "message".to_owned());
            for field in message.fields() {
                let definition = format!("{} {} {}", field.name(), label(&field), type_name(&field.kind()));
                add(message.full_name(), Some(field.number().into()), definition);
            }
        }
        for enumeration in schemas.all_enums() {
            add(enumeration.full_name(), None, "enum".to_owned());
            for value in enumeration.values() {
                add(enumeration.full_name(), Some(value.number().into()), value.name().to_owned());
            }
        }
        record
    }
}

fn place((name, number): &(String, Option<i64>)) -> String {
    format!("{name} {}", number.map_or("-".to_owned(), |number| number.to_string()))
}

fn label(field: &FieldDescriptor) -> String {
    match field.containing_oneof() {
        _ if field.field_descriptor_proto().proto3_optional() => "optional".to_owned(),
        Some(oneof) => format!("oneof({})", oneof.name()),
        None if field.is_list() || field.is_map() => "repeated".to_owned(),
        None => "singular".to_owned(),
    }
}

fn type_name(kind: &Kind) -> String {
    match kind {
        Kind::Message(entry) if entry.is_map_entry() => {
            let (key, value) = (entry.map_entry_key_field(), entry.map_entry_value_field());
            format!("map<{}, {}>", type_name(&key.kind()), type_name(&value.kind()))
        }
        // The name as a schema spells it.
        other => format!("{other:?}"),
    }
}

fn is_reserved(schemas: &DescriptorPool, name: &str, number: i64) -> bool {
    let in_message = schemas.get_message_by_name(name).zip(u32::try_from(number).ok());
    let in_enum = schemas.get_enum_by_name(name).zip(i32::try_from(number).ok());
    in_message.is_some_and(|(it, number)| it.reserved_ranges().any(|range| range.contains(&number)))
        || in_enum.is_some_and(|(it, number)| it.reserved_ranges().any(|range| range.contains(&number)))
}
