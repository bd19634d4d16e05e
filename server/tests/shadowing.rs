//! An ordinary role hides every kind of name (`shadowing/names.txt`) from every kind of code that another role has stored
//! (`shadowing/code.txt`), and the code must go on meaning what it did.
//!
//! A seed chooses the order of the names, the intruder's search path and settings, and which of its objects are temporary.
//! `SEED` is the first one, and `ROUNDS` their number.

use crate::support::{connect, one, options, query_rows, start};
use rand::prelude::*;
use server::start::Server;
use std::collections::BTreeMap;
use tokio_postgres::Client;

/// Code that is created for one name at a time gets this many names in a round.
const SINGLE_NAMES: usize = 8;

/// A section of one of the two files: its fields, and its heading as `title`.
struct Section(BTreeMap<&'static str, &'static str>);

impl Section {
    fn all(file: &'static str) -> Vec<Section> {
        let section = |text: &'static str| {
            let (title, rest) = text.split_once('\n').unwrap();
            let fields = rest.lines().filter_map(|line| line.split_once(": "));
            Section(fields.chain([("title", title)]).collect())
        };
        file.split("\n== ").skip(1).map(section).collect()
    }

    fn get(&self, field: &str) -> &'static str {
        self.0.get(field).copied().unwrap_or_default()
    }

    fn lists(&self, field: &str, word: &str) -> bool {
        self.get(field).split(' ').any(|own| own == word)
    }
}

/// A kind of name, and the value of its probe for the owner.
struct Name {
    kind: Section,
    value: String,
}

/// A kind of code around the probes of some names.
struct Trial<'a> {
    code: &'a Section,
    names: Vec<&'a Name>,
    number: usize,
}

impl Trial<'_> {
    fn value(&self) -> String {
        Vec::from_iter(self.names.iter().map(|name| name.value.as_str())).join("|")
    }

    fn sql(&self, field: &str) -> String {
        let probes = Vec::from_iter(self.names.iter().map(|name| format!("({})", name.kind.get("probe"))));
        (self.code.get(field))
            .replace("{n}", &self.number.to_string())
            .replace("{concurrently}", if self.number.is_multiple_of(2) { "concurrently" } else { "" })
            .replace("{value}", &format!("'{}'", self.value().replace('\'', "''")))
            .replace("{probe}", &format!("({})", probes.join(" || '|' || ")))
    }

    /// Runs the intruder's statements one by one, since some cannot share a transaction.
    async fn run(&self, intruder: &Client) -> Result<Vec<String>, String> {
        let mut rows = vec![];
        for statement in self.sql("run").split("; ") {
            rows = query_rows(intruder, statement).await?;
        }
        Ok(rows)
    }
}

async fn run(client: &Client, sql: &str) {
    query_rows(client, sql).await.unwrap_or_else(|error| panic!("{sql}: {error}"));
}

/// Creates the owner's objects, and evaluates the probes.
async fn own_names(owner: &Client, random: &mut StdRng) -> Vec<Name> {
    let mut names = vec![];
    for kind in Section::all(include_str!("shadowing/names.txt")) {
        run(owner, kind.get("owner")).await;
        names.push(Name { value: one(owner, &format!("select {}", kind.get("probe"))).await, kind });
    }
    names.shuffle(random);
    names
}

fn trials<'a>(code: &'a Section, names: &'a [Name]) -> Vec<Trial<'a>> {
    let fits = |name: &&Name| !name.kind.get("is").split_whitespace().any(|word| code.lists("refuses", word));
    let names = Vec::from_iter(names.iter().filter(fits));
    if !code.lists("each", "yes") {
        return vec![Trial { code, names, number: 0 }];
    }
    let single = |(number, name)| Trial { code, names: vec![name], number };
    names.into_iter().take(SINGLE_NAMES).enumerate().map(single).collect()
}

/// A session of the intruder, in which each probe has another value than the owner's.
async fn intrude(server: &Server, names: &[Name], random: &mut StdRng) -> Client {
    let intruder = connect(server).await;
    run(&intruder, "set session authorization intruder").await;
    for Name { kind, .. } in names {
        run(&intruder, &kind.get("shadow").replace("{temp}", ["mine", "pg_temp"].choose(random).unwrap()))
            .await;
    }
    let mut path = ["pg_catalog", "app", "public"];
    path.shuffle(random);
    run(&intruder, &format!("set search_path = mine, {}", path.join(", "))).await;
    for Name { kind, value } in names {
        let found = query_rows(&intruder, &format!("select {}", kind.get("probe"))).await;
        let is_unchanged = found == Ok(vec![value.clone()]);
        assert_eq!(is_unchanged, kind.lists("is", "qualified"), "{}: {found:?}", kind.get("title"));
    }
    intruder
}

async fn round(server: &Server, owner: &Client, seed: u64) {
    let random = &mut StdRng::seed_from_u64(seed);
    let schemas = "create schema app; grant usage on schema app to intruder; set search_path = app, public;
                   create schema mine authorization intruder";
    run(owner, schemas).await;
    let (names, code) = (own_names(owner, random).await, Section::all(include_str!("shadowing/code.txt")));
    let trials = Vec::from_iter(code.iter().flat_map(|code| trials(code, &names)));
    for trial in &trials {
        run(owner, &trial.sql("owner")).await;
    }
    // Only under 18 does ALL include MAINTAIN.
    let grants = "set phantom.postgres_version = 18; grant all on all tables in schema app to intruder;
                  grant all on all sequences in schema app to intruder; reset phantom.postgres_version";
    run(owner, grants).await;

    let intruder = intrude(server, &names, random).await;
    let (version, executor) =
        (if seed.is_multiple_of(2) { 15 } else { 18 }, ["default", "batch"].choose(random).unwrap());
    run(&intruder, &format!("set phantom.postgres_version = {version}; set phantom.executor = {executor}"))
        .await;
    for trial in &trials {
        let found = trial.run(&intruder).await;
        let is_missing =
            |error: &String| ["42883", "42704", "42P01"].iter().any(|code| error.starts_with(code));
        if !(trial.code.lists("each", "yes") && found.as_ref().is_err_and(is_missing)) {
            let titles = Vec::from_iter(trial.names.iter().map(|name| name.kind.get("title")));
            assert_eq!(
                found,
                Ok(vec![trial.value()]),
                "SEED={seed}: {} with {titles:?}",
                trial.code.get("title")
            );
        }
    }
    run(&intruder, "discard temp").await;
    run(owner, "drop schema app, mine cascade; drop function if exists public.initcap, public.metaphone(varchar, int)").await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_role_gains_nothing_by_hiding_names() {
    let setting = |name, default| std::env::var(name).map_or(default, |value| value.parse::<u64>().unwrap());
    let dir = tempfile::tempdir().unwrap();
    let server = start(options(dir.path())).await;
    let owner = connect(&server).await;
    let rights = "create role intruder; grant create on database postgres to intruder;
                  grant create on schema public to intruder; create extension fuzzystrmatch";
    run(&owner, rights).await;
    let first = setting("SEED", 0);
    for seed in first..first + setting("ROUNDS", 2) {
        round(&server, &owner, seed).await;
    }
    drop(owner);
    server.shutdown().await.unwrap();
}
