//! What can be called: one statement with parameters for each function, operator, cast and aggregate of `pg_catalog`.
//!
//! Left out, because their result is not a value of their arguments: volatile functions, the ones about the server, its objects
//! and privileges, and the internal ones (types that SQL cannot write).

use launcher::wire::{Wire, WireError};

/// One thing to call.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Callable {
    /// `function abs(int4)`: what the report calls it.
    pub name: String,
    /// The statement, with a parameter for each argument.
    pub sql: String,
    /// Type OIDs of the parameters.
    pub types: Vec<u32>,
    /// Where the parameters' values come from.
    pub places: Vec<ArgumentSource>,
}

/// A parameter's source of values.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum ArgumentSource {
    /// An argument of a function: its name, the type of its first argument, the place and the type.
    Argument(String, String, usize, String),
    /// An array of values of a type, that an aggregate runs over.
    Column(String),
    /// Any text, for an input function.
    Literal,
}

/// Concrete types for PostgreSQL's polymorphic ones: each set is tried.
const INSTANCES: [[(&str, &str); 12]; 3] = [
    instances("int4", "_int4", "int4range", "int4multirange"),
    instances("numeric", "_numeric", "numrange", "nummultirange"),
    instances("text", "_text", "", ""),
];

const fn instances(
    element: &'static str,
    array: &'static str,
    range: &'static str,
    multirange: &'static str,
) -> [(&'static str, &'static str); 12] {
    [
        ("anyelement", element),
        ("anynonarray", element),
        ("anycompatible", element),
        ("anycompatiblenonarray", element),
        ("any", element),
        ("anyarray", array),
        ("anycompatiblearray", array),
        ("anyrange", range),
        ("anycompatiblerange", range),
        ("anymultirange", multirange),
        ("anycompatiblemultirange", multirange),
        ("_any", array),
    ]
}

/// Functions whose result is about the server or its objects.
const LEFT_OUT: &str = "^(pg_(?!size_|typeof|lsn|column_size)|has_|txid_|lo_|lo[a-z]*$|binary_upgrade|current_|inet_(client|server)|col_description|\
    obj_description|shobj_description|format_type|gin_|brin_|hash|amvalidate|to_reg|set_config|currval|nextval|setval|ts_(debug|stat|parse|token|lexize|rewrite$)|\
    row_security|satisfies_|schema_to|table_to|database_to|query_to|cursor_to|xml|xpath|to_ascii|getdatabase|cash_words|\
    acl|make_?acl|in_range|_pg|nameconcatoid|unique_key|postgresql_fdw|spg_|gtsvector|btequal|btvarstr|currtid|mxid_age|age$|jsonb?_(to|populate)_record|\
    statement_timestamp|transaction_timestamp|now$|version|session_user|oidvectortypes|similar_escape|ri_|tsvector_update|tsm_|range_typ|multirange_typ|int8_avg$|elem_contained_by_.*sel)";

const FUNCTIONS: &str = "SELECT p.oid::int8, p.proname, p.prokind, p.proretset, t.typname, p.prorettype::int8, p.pronargs, \
       coalesce((SELECT string_agg(a.typname, ' ' ORDER BY n) FROM unnest(p.proargtypes) WITH ORDINALITY u(o, n) \
                 JOIN pg_type a ON a.oid = u.o), ''), coalesce(g.aggkind, 'n'), coalesce(g.aggnumdirectargs, 0), \
       p.provariadic <> 0, p.proallargtypes IS NULL \
    FROM pg_proc p JOIN pg_type t ON t.oid = p.prorettype LEFT JOIN pg_aggregate g ON g.aggfnoid = p.oid \
    WHERE p.pronamespace = 'pg_catalog'::regnamespace AND p.prokind IN ('f', 'a') AND p.provolatile <> 'v' \
      AND p.proname !~ $1 AND t.typname !~ '(internal|trigger|cstring|handler|void)' AND p.oid < 16384 \
    ORDER BY p.proname, 8, p.oid";

const OPERATORS: &str = "SELECT o.oprname, coalesce(l.typname, ''), r.typname \
    FROM pg_operator o LEFT JOIN pg_type l ON l.oid = o.oprleft JOIN pg_type r ON r.oid = o.oprright \
    WHERE o.oprcode <> 0 AND o.oid < 16384 ORDER BY 1, 2, 3";

const CASTS: &str = "SELECT s.typname, t.typname, format_type(t.oid, NULL) \
    FROM pg_cast c JOIN pg_type s ON s.oid = c.castsource JOIN pg_type t ON t.oid = c.casttarget \
    WHERE c.oid < 16384 AND s.oid <> t.oid ORDER BY 1, 2";

/// Types whose input functions are tried on any text.
const INPUTS: &str = "SELECT typname, format_type(oid, NULL) FROM pg_type WHERE typtype IN ('b', 'r', 'm') \
    AND typnamespace = 'pg_catalog'::regnamespace AND oid < 16384 \
    AND (typcategory <> 'A' OR typname IN ('_int4', '_text', '_numeric', '_timestamp', '_bool')) \
    AND typname !~ '^(reg|pg_(?!lsn)|aclitem|gtsvector|xml|refcursor|unknown)' ORDER BY 1";

/// Everything that can be called, read from PostgreSQL's catalogs.
pub fn all(postgres: &mut Wire) -> Result<Vec<Callable>, WireError> {
    let types = rows(postgres, "SELECT typname, oid::int8 FROM pg_type WHERE oid < 16384", &[])?;
    let oids = Oids(types.into_iter().map(|row| (row[0].clone(), row[1].parse().unwrap_or(0))).collect());
    let mut found = Vec::new();
    for row in rows(postgres, FUNCTIONS, &[Some(&LEFT_OUT.replace("    ", ""))])? {
        found.extend(function(&row, &oids));
    }
    for row in rows(postgres, OPERATORS, &[])? {
        found.extend(operator(&row, &oids));
    }
    for row in rows(postgres, CASTS, &[])? {
        let place = ArgumentSource::Argument(String::new(), row[0].clone(), 0, row[0].clone());
        found.extend(oids.callable(
            &format!("cast {} to {}", row[0], row[1]),
            format!("SELECT $1::{}", row[2]),
            vec![(place, row[0].clone())],
        ));
    }
    for row in rows(postgres, INPUTS, &[])? {
        let sql = format!("SELECT $1::{}", row[1]);
        found.extend(oids.callable(
            &format!("input {}", row[0]),
            sql,
            vec![(ArgumentSource::Literal, "text".to_owned())],
        ));
    }
    found.dedup_by(|a, b| a.name == b.name);
    Ok(found)
}

fn rows(wire: &mut Wire, sql: &str, values: &[Option<&str>]) -> Result<Vec<Vec<String>>, WireError> {
    let result = wire.extended(sql, values)?;
    Ok(result.rows.into_iter().map(|row| row.into_iter().map(Option::unwrap_or_default).collect()).collect())
}

/// Type names and OIDs.
struct Oids(Vec<(String, u32)>);

impl Oids {
    fn of(&self, name: &str) -> Option<u32> {
        self.0.iter().find(|(own, _)| own == name).map(|(_, oid)| *oid)
    }

    /// `None` when a parameter's type has no values or no OID.
    fn callable(
        &self,
        name: &str,
        sql: String,
        arguments: Vec<(ArgumentSource, String)>,
    ) -> Option<Callable> {
        let types = arguments.iter().map(|(_, ty)| self.of(ty)).collect::<Option<Vec<_>>>()?;
        let places: Vec<ArgumentSource> = arguments.into_iter().map(|(place, _)| place).collect();
        let known = places.iter().all(|place| !place.values().is_empty());
        known.then(|| Callable { name: name.to_owned(), sql, types, places })
    }
}

impl ArgumentSource {
    /// The edge values; for a column those of its elements.
    pub fn values(&self) -> Vec<String> {
        match self {
            ArgumentSource::Argument(function, first, at, ty) => {
                super::values::of_argument(function, first, *at, ty)
            }
            ArgumentSource::Column(ty) => super::values::of_type(ty),
            ArgumentSource::Literal => super::values::literals(),
        }
    }
}

/// The argument lists with concrete types: one, or one an instance of the polymorphic types.
fn concrete(types: &str) -> Vec<Vec<String>> {
    let words: Vec<&str> = types.split(' ').filter(|word| !word.is_empty()).collect();
    let polymorphic = words.iter().any(|word| word.starts_with("any") || *word == "_any");
    if !polymorphic {
        return vec![words.iter().map(|word| (*word).to_owned()).collect()];
    }
    let with = |set: &[(&str, &str)]| -> Vec<String> {
        let name =
            |word: &&str| set.iter().find(|(own, _)| own == word).map_or(*word, |(_, ty)| *ty).to_owned();
        words.iter().map(name).collect()
    };
    INSTANCES.iter().map(|set| with(set)).filter(|list| list.iter().all(|ty| !ty.is_empty())).collect()
}

fn function(row: &[String], oids: &Oids) -> Vec<Callable> {
    let [_, name, kind, set, returns, _, _, types, aggregate, direct, _, plain] = row else {
        return Vec::new();
    };
    let direct: usize = direct.parse().unwrap_or(0);
    let build = |types: Vec<String>| {
        let shown = format!("{}({})", name, types.join(","));
        if kind == "a" {
            return self::aggregate(name, &shown, &types, aggregate, direct, oids);
        }
        let marks: Vec<String> = (1..=types.len()).map(|n| format!("${n}")).collect();
        let call = format!("pg_catalog.\"{name}\"({})", marks.join(", "));
        let sql = match (set.as_str(), returns.as_str(), plain.as_str()) {
            (_, "record", "t") => return None,
            ("t", ..) | (_, "record", _) => format!("SELECT * FROM {call}"),
            _ => format!("SELECT {call}"),
        };
        let first = types.first().cloned().unwrap_or_default();
        let place = |(at, ty): (usize, &String)| {
            (ArgumentSource::Argument(name.clone(), first.clone(), at, ty.clone()), ty.clone())
        };
        oids.callable(&format!("function {shown}"), sql, types.iter().enumerate().map(place).collect())
    };
    concrete(types).into_iter().filter_map(build).collect()
}

/// An aggregate over arrays of values, side by side; the direct arguments of an ordered-set aggregate are parameters.
fn aggregate(
    name: &str,
    shown: &str,
    types: &[String],
    kind: &str,
    direct: usize,
    oids: &Oids,
) -> Option<Callable> {
    let (given, columns) =
        if kind == "n" { (&types[..0], types) } else { types.split_at(direct.min(types.len())) };
    if columns.is_empty() && kind != "n" {
        return None;
    }
    let mut arguments: Vec<(ArgumentSource, String)> = given
        .iter()
        .enumerate()
        .map(|(at, ty)| (ArgumentSource::Argument(name.to_owned(), ty.clone(), at, ty.clone()), ty.clone()))
        .collect();
    let letters: Vec<String> = (0..columns.len()).map(|at| format!("c{at}")).collect();
    let marks: Vec<String> = (0..columns.len()).map(|at| format!("${}", at + 1 + given.len())).collect();
    arguments.extend(columns.iter().map(|ty| (ArgumentSource::Column(ty.clone()), format!("_{ty}"))));
    let from = format!("FROM unnest({}) AS v({})", marks.join(", "), letters.join(", "));
    let direct_marks: Vec<String> = (1..=given.len()).map(|n| format!("${n}")).collect();
    let sql = match kind {
        "n" if columns.is_empty() => format!("SELECT {name}(*)"),
        "n" => format!("SELECT {name}({}) {from}", letters.join(", ")),
        _ => format!(
            "SELECT {name}({}) WITHIN GROUP (ORDER BY {}) {from}",
            direct_marks.join(", "),
            letters.join(", ")
        ),
    };
    oids.callable(&format!("aggregate {shown}"), sql, arguments)
}

fn operator(row: &[String], oids: &Oids) -> Vec<Callable> {
    let [name, left, right] = row else { return Vec::new() };
    let build = |types: Vec<String>| {
        let shown = format!(
            "operator {}{name} {}",
            if types.len() == 2 { types[0].clone() + " " } else { String::new() },
            types.last()?
        );
        let sql = match types.len() {
            1 => format!("SELECT {name} $1"),
            _ => format!("SELECT $1 OPERATOR(pg_catalog.{name}) $2"),
        };
        let patterns = ["~", "~*", "!~", "!~*"].contains(&name.as_str());
        let likes = ["~~", "~~*", "!~~", "!~~*"].contains(&name.as_str());
        let source = if patterns {
            "textregexeq"
        } else if likes {
            "textlike"
        } else {
            ""
        };
        let place = |(at, ty): (usize, &String)| {
            (ArgumentSource::Argument(source.to_owned(), types[0].clone(), at, ty.clone()), ty.clone())
        };
        oids.callable(&shown, sql, types.iter().enumerate().map(place).collect())
    };
    concrete(format!("{left} {right}").trim()).into_iter().filter_map(build).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn polymorphic_types_get_concrete_ones() {
        assert_eq!(concrete("int4 text"), vec![vec!["int4".to_owned(), "text".to_owned()]]);
        let arrays = concrete("anyarray anyelement");
        assert!(arrays.contains(&vec!["_text".to_owned(), "text".to_owned()]));
        // No range of texts.
        assert_eq!(concrete("anyrange anyelement").len(), 2);
    }
}
