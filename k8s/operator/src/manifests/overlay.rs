//! Merges partial objects.

use serde_json::Value;

/// Objects merge by field. A list of named objects merges by `mountPath` or else by `name`, and any other value is replaced.
pub(super) fn merge(base: &mut Value, overlay: &Value) {
    match (base, overlay) {
        (_, Value::Null) => {}
        (Value::Object(base), Value::Object(overlay)) => {
            for (name, value) in overlay {
                merge(base.entry(name).or_insert(Value::Null), value);
            }
        }
        (Value::Array(base), Value::Array(overlay)) if overlay.iter().all(|item| key(item).is_some()) => {
            for item in overlay {
                match base.iter_mut().find(|other| key(other) == key(item)) {
                    Some(other) => merge(other, item),
                    None => base.push(item.clone()),
                }
            }
        }
        (base, overlay) => *base = overlay.clone(),
    }
}

/// The path of a value of `required` that `object` lacks or contradicts.
pub(super) fn difference(required: &Value, object: &Value) -> Option<String> {
    match (required, object) {
        (Value::Object(fields), _) => fields
            .iter()
            .find_map(|(name, value)| Some(format!(".{name}{}", difference(value, &object[name])?))),
        (Value::Array(required), Value::Array(items)) if required.iter().all(|item| key(item).is_some()) => {
            required.iter().find_map(|item| {
                let other = items.iter().find(|other| key(other) == key(item)).unwrap_or(&Value::Null);
                Some(format!("[{}]{}", key(item)?, difference(item, other)?))
            })
        }
        _ => (required != object).then(String::new),
    }
}

fn key(item: &Value) -> Option<&str> {
    item.get("mountPath").or(item.get("name"))?.as_str()
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::json;

    #[test]
    fn an_overlay_adds_and_replaces() {
        let base = json!({"env": [{"name": "a", "value": "1"}], "args": ["x"], "subPath": null});
        let changed_by = |overlay| {
            let mut merged = base.clone();
            merge(&mut merged, &overlay);
            assert_eq!(difference(&overlay, &merged), None);
            difference(&base, &merged)
        };
        assert_eq!(changed_by(json!({"env": [{"name": "b"}], "other": 1})), None);
        assert_eq!(changed_by(json!({"env": [{"name": "a", "value": "2"}]})).unwrap(), ".env[a].value");
        assert_eq!(changed_by(json!({"env": [{"value": "2"}]})).unwrap(), ".env[a].name");
        assert_eq!(changed_by(json!({"args": ["y"]})).unwrap(), ".args");
        assert_eq!(changed_by(json!({"subPath": "y"})).unwrap(), ".subPath");
    }
}
