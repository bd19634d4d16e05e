use super::*;

fn key(text: &str) -> Key {
    Key::copy_from_slice(text.as_bytes())
}

fn see(buffer: &Buffer, k: &str, limit: Position) -> String {
    match buffer.get(k.as_bytes(), limit) {
        None => "-".into(),
        Some(Write { row: None, .. }) => "deleted".into(),
        Some(Write { row: Some(row), .. }) => String::from_utf8_lossy(row).into_owned(),
    }
}

#[test]
fn a_statement_sees_the_writes_before_it_and_not_its_own() {
    let mut buffer = Buffer::default();
    buffer.put(key("a"), "1".into());
    let first = buffer.freeze();
    buffer.put(key("a"), "2".into());
    buffer.delete(key("b"));
    assert_eq!((see(&buffer, "a", first), see(&buffer, "b", first)), ("1".into(), "-".into()));
    let second = buffer.freeze();
    assert_eq!((see(&buffer, "a", second), see(&buffer, "b", second)), ("2".into(), "deleted".into()));
    assert_eq!(see(&buffer, "a", first), "1");
}

#[test]
fn rewriting_a_row_in_one_statement_keeps_one_copy() {
    let mut buffer = Buffer::default();
    buffer.put(key("a"), "1".into());
    let bytes = buffer.bytes();
    for _ in 0..100 {
        buffer.put(key("a"), "2".into());
    }
    assert_eq!(buffer.bytes(), bytes);
    assert_eq!(buffer.iter().next().unwrap().1.len(), 1);
}

#[test]
fn rolling_back_restores_what_the_savepoint_saw() {
    let mut buffer = Buffer::default();
    buffer.put(key("a"), "1".into());
    let outer = buffer.savepoint();
    buffer.put(key("a"), "2".into());
    let inner = buffer.savepoint();
    buffer.put(key("b"), "3".into());
    buffer.delete(key("a"));
    let all = buffer.freeze();
    buffer.rollback_to(inner);
    assert_eq!((see(&buffer, "a", all), see(&buffer, "b", all)), ("2".into(), "-".into()));
    buffer.put(key("c"), "4".into());
    assert_eq!(see(&buffer, "c", all), "-", "an old view sees nothing that came later");
    buffer.rollback_to(outer);
    let all = buffer.freeze();
    assert_eq!((see(&buffer, "a", all), see(&buffer, "c", all)), ("1".into(), "-".into()));
    buffer.release(outer);
    buffer.put(key("a"), "5".into());
    assert_eq!(buffer.log.len(), 0);
    assert_eq!(buffer.keys.len(), 1);
}

#[test]
fn bytes_are_given_back() {
    let mut buffer = Buffer::default();
    let start = buffer.savepoint();
    for n in 0..10 {
        buffer.put(key(&n.to_string()), "row".into());
        buffer.freeze();
        buffer.put(key("same"), "row".into());
    }
    assert!(buffer.bytes() > 0);
    buffer.rollback_to(start);
    assert_eq!((buffer.bytes(), buffer.keys.len()), (0, 0));
}

#[test]
fn an_insert_remembers_what_it_expects() {
    let mut buffer = Buffer::default();
    buffer.insert(key("new"), "1".into(), 7);
    buffer.delete(key("new"));
    buffer.insert(key("new"), "2".into(), 8);
    assert_eq!(buffer.newest(b"new").unwrap().expect, Expect::Absent { constraint: 7 });
    buffer.delete(key("old"));
    buffer.insert(key("old"), "1".into(), 7);
    assert_eq!(buffer.newest(b"old").unwrap().expect, Expect::Any);
    buffer.insert(key("old"), "2".into(), 9);
    assert_eq!(buffer.newest(b"old").unwrap().expect, Expect::Never { constraint: 9 });
}

#[test]
fn pages_stay_within_the_span_in_both_directions() {
    let mut buffer = Buffer::default();
    for k in ["a", "b", "c", "d"] {
        buffer.put(key(k), k.to_uppercase().into());
    }
    let limit = buffer.freeze();
    buffer.put(key("bb"), "later".into());
    let span = Span { lo: b"b".to_vec(), hi: b"d".to_vec() };
    let keys = |direction, after: Option<&Key>, n| {
        let page = buffer.page(&span, direction, after, limit, n);
        page.iter().map(|(key, _)| String::from_utf8_lossy(key).into_owned()).collect::<String>()
    };
    assert_eq!(keys(Direction::Forward, None, 9), "bc");
    assert_eq!(keys(Direction::Reverse, None, 9), "cb");
    assert_eq!(keys(Direction::Forward, Some(&key("b")), 9), "c");
    assert_eq!(keys(Direction::Reverse, Some(&key("b")), 9), "");
    assert_eq!(keys(Direction::Forward, None, 1), "b");
    let empty = Span { lo: b"x".to_vec(), hi: b"b".to_vec() };
    assert!(buffer.page(&empty, Direction::Forward, None, limit, 9).is_empty());
}
