//! Edge values in text format: by type (`types`), by a function's argument (`places`), for input functions (`literals`).

mod literals;
mod places;
mod types;

use literals::LITERALS;
use places::BY_PLACE;
use types::{BY_TYPE, RANGES};

/// The edge values of a type by its catalog name; none for a type that the lists do not know.
pub fn of_type(ty: &str) -> Vec<String> {
    if let Some((_, values)) = BY_TYPE.iter().find(|(name, _)| *name == ty) {
        return values.iter().map(|v| (*v).to_owned()).collect();
    }
    if let Some(element) = ty.strip_prefix('_') {
        return arrays(&of_type(element));
    }
    if let Some((.., p)) = RANGES.iter().find(|(range, ..)| *range == ty) {
        return ranges(p);
    }
    if let Some((.., p)) = RANGES.iter().find(|(_, multi, _)| *multi == ty) {
        return multiranges(p);
    }
    Vec::new()
}

/// The values for one argument of a function. `first` is the type of its first argument: it distinguishes overloads whose
/// arguments mean different things.
pub fn of_argument(function: &str, first: &str, at: usize, ty: &str) -> Vec<String> {
    let overload = format!("{function}/{first}");
    let named = |name: &str| BY_PLACE.iter().find(|(own, place, _)| *own == name && *place == at);
    match named(&overload).or_else(|| named(function)) {
        Some((.., values)) => values.iter().map(|v| (*v).to_owned()).collect(),
        None => of_type(ty),
    }
}

/// Texts that input functions meet: good ones of every type, and bad ones.
pub fn literals() -> Vec<String> {
    let typed =
        BY_TYPE.iter().filter(|(name, _)| *name != "text").flat_map(|(_, values)| values.iter().take(6));
    typed.chain(LITERALS).map(|v| (*v).to_owned()).collect()
}

fn element(value: &str) -> String {
    format!("\"{}\"", value.replace('\\', "\\\\").replace('"', "\\\""))
}

/// Empty, of one and three elements, with NULL, two-dimensional, with another lower bound.
fn arrays(values: &[String]) -> Vec<String> {
    let at = |i: usize| values.get(i % values.len().max(1)).map(|v| element(v)).unwrap_or_default();
    if values.is_empty() {
        return Vec::new();
    }
    vec![
        "{}".to_owned(),
        format!("{{{}}}", at(0)),
        format!("{{{},{},{}}}", at(1), at(2), at(1)),
        format!("{{{},NULL,{}}}", at(2), at(3)),
        "{NULL}".to_owned(),
        format!("{{{{{},{}}},{{{},{}}}}}", at(1), at(2), at(3), at(4)),
        format!("[0:1]={{{},{}}}", at(1), at(3)),
        format!("{{{},{}}}", at(2), at(1)),
    ]
}

fn ranges([a, b, c, d]: &[&str; 4]) -> Vec<String> {
    vec![
        "empty".to_owned(),
        format!("[\"{a}\",\"{b}\")"),
        format!("[\"{b}\",\"{d}\"]"),
        format!("(\"{a}\",\"{c}\"]"),
        format!("(,\"{b}\")"),
        format!("[\"{c}\",)"),
        "(,)".to_owned(),
        format!("[\"{b}\",\"{b}\"]"),
        format!("(\"{b}\",\"{b}\")"),
        format!("(\"{c}\",\"{d}\")"),
    ]
}

fn multiranges(p: &[&str; 4]) -> Vec<String> {
    let r = ranges(p);
    vec![
        "{}".to_owned(),
        format!("{{{}}}", r[1]),
        format!("{{{},{}}}", r[1], r[9]),
        format!("{{{},{}}}", r[4], r[5]),
        "{(,)}".to_owned(),
        format!("{{{},{}}}", r[1], r[2]),
        format!("{{{}}}", r[7]),
    ]
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn arrays_and_ranges_come_from_their_elements() {
        assert!(of_type("_text").contains(&"{NULL}".to_owned()));
        assert!(of_type("int4range").contains(&"[\"1\",\"5\")".to_owned()));
        assert!(of_type("nummultirange").iter().all(|v| v.starts_with('{')));
        assert!(of_type("nonesuch").is_empty());
    }

    #[test]
    fn places_have_their_own_values() {
        assert!(of_argument("date_trunc", "text", 0, "text").contains(&"decade".to_owned()));
        assert!(of_argument("abs", "int4", 0, "int4").contains(&"-2147483648".to_owned()));
        assert!(of_argument("generate_series", "timestamp", 2, "interval").contains(&"1 day".to_owned()));
    }
}
