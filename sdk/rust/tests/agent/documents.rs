//! The collection steps.

use crate::text;
use phantomdb_client::Error;
use phantomdb_client::documents::{
    Bytes, Collection, CreateOptions, Date, Document, Executor, Filter, FindOptions, IndexOptions, Key,
    ModifyOptions, Stage, Update, Uuid, Write, field, int_id,
};
use serde_json::{Value, json};
use std::time::{Duration, UNIX_EPOCH};

fn list(value: &Value) -> &[Value] {
    value.as_array().map_or(&[], Vec::as_slice)
}

fn filter(spec: &Value) -> Filter {
    let Some(method) = spec[0].as_str() else {
        return Filter::all(
            spec.as_object().into_iter().flatten().map(|(path, value)| field(path).eq(value)),
        );
    };
    let (field, arg) = (field(spec[1].as_str().unwrap_or_default()), &spec[2]);
    match method {
        "trusted" => Filter::trusted(&spec[1]),
        "and" => Filter::all(list(spec)[1..].iter().map(filter)),
        "or" => filter(&spec[1]).or(filter(&spec[2])),
        "not" => !filter(&spec[1]),
        "eq" => field.eq(arg),
        "ne" => field.ne(arg),
        "gt" => field.gt(arg),
        "gte" => field.gte(arg),
        "lt" => field.lt(arg),
        "lte" => field.lte(arg),
        "in" => field.is_in(list(arg)),
        "nin" => field.nin(list(arg)),
        "all" => field.all(list(arg)),
        "exists" => field.exists(arg == true),
        "type" => field.has_type(text(arg)),
        "regex" => field.regex(text(arg), text(&spec[3])),
        "size" => field.size(arg.as_u64().unwrap() as usize),
        "mod" => field.modulo(arg.as_i64().unwrap(), spec[3].as_i64().unwrap()),
        "elem_match" => field.elem_match(filter(arg)),
        _ => panic!("unknown filter {spec}"),
    }
}

fn update(spec: &Value) -> Update {
    let (field, arg) = (field(spec[1].as_str().unwrap_or_default()), &spec[2]);
    match text(&spec[0]) {
        "trusted" => Update::trusted(&spec[1]),
        "set" => field.set(arg),
        "set_on_insert" => field.set_on_insert(arg),
        "unset" => field.unset(),
        "inc" => field.inc(arg.as_number().unwrap().as_i128()),
        "mul" => field.mul(arg),
        "min" => field.min(arg),
        "max" => field.max(arg),
        "rename" => field.rename(text(arg)),
        "push" => field.push(list(arg)),
        "add_to_set" => field.add_to_set(list(arg)),
        "pull" => field.pull(arg),
        "pull_where" => field.pull_where(filter(arg)),
        "pop_first" => field.pop_first(),
        "pop_last" => field.pop_last(),
        "current_date" => field.current_date(),
        "update_matched" => field.update_matched(updates(arg)),
        "update_each" => field.update_each(updates(arg)),
        "update_where" => field.update_where(text(arg), filter(&spec[3]), updates(&spec[4])),
        _ => panic!("unknown update {spec}"),
    }
}

fn updates(specs: &Value) -> Update {
    list(specs).iter().map(update).fold(Update::default(), Update::and)
}

fn stage(spec: &Value) -> Stage {
    let (name, operand) = spec.as_object().unwrap().iter().next().unwrap();
    match name.as_str() {
        "$match" => Stage::filter(filter(operand)),
        "$sort" => Stage::sort(&keys(operand)),
        "$skip" => Stage::skip(operand.as_u64().unwrap()),
        "$limit" => Stage::limit(operand.as_u64().unwrap()),
        _ => Stage::trusted(spec),
    }
}

fn write(spec: &Value) -> Write<Value> {
    let (filter, update) = (filter(&spec["filter"]), updates(&spec["update"]));
    let (document, upsert) = (spec["document"].clone(), spec["upsert"] == true);
    match text(&spec["call"]) {
        "insert_one" => Write::InsertOne(document),
        "replace_one" => Write::ReplaceOne { filter, document, upsert },
        "update_one" => Write::UpdateOne { filter, update, upsert },
        "update_many" => Write::UpdateMany { filter, update, upsert },
        "delete_one" => Write::DeleteOne(filter),
        _ => Write::DeleteMany(filter),
    }
}

#[derive(Debug, PartialEq, serde::Serialize, serde::Deserialize)]
struct Event<I> {
    #[serde(rename = "_id")]
    id: I,
    at: Date,
    data: Bytes,
}

async fn round_trip<I>(db: &impl Executor, name: &str, id: I, key: String) -> Result<bool, Error>
where
    I: PartialEq + serde::Serialize + serde::de::DeserializeOwned + Send + Sync + 'static,
{
    let (events, at) = (Collection::new(name)?, Date(UNIX_EPOCH + Duration::from_millis(1_709_208_000_123)));
    let event = Event { id, at, data: Bytes(vec![0, 255]) };
    let inserted = events.insert_one(db, &event).await?;
    let changed =
        events.upsert(db, field("_id").eq(&event.id).and(field("at").gte(at)), field("at").max(at)).await?;
    let found = events.get(db, &key).await?.map(|found| found.value);
    Ok(inserted == key && changed.id == key && found == Some(event))
}

fn keys(specs: &Value) -> Vec<Key> {
    let key = |spec: &Value| {
        if spec[0] == "asc" { field(text(&spec[1])).asc() } else { field(text(&spec[1])).desc() }
    };
    list(specs).iter().map(key).collect()
}

pub fn show(document: Document<Value>) -> Value {
    json!({ "id": document.id, "version": document.version, "value": document.value })
}

pub async fn call(db: &impl Executor, step: &Value) -> Result<Value, Error> {
    let (c, args) = (Collection::<Value>::new(text(&step["collection"]))?, &step["args"]);
    let filter = filter(&args["filter"]);
    let update = updates(&args["update"]);
    let [include, exclude] = ["include", "exclude"]
        .map(|name| list(&args[name]).iter().map(|path| text(path).to_owned()).collect());
    let limit = args["limit"].as_u64().map(|limit| limit as u32);
    let options = FindOptions { sort: keys(&args["sort"]), limit, include, exclude };
    Ok(match text(&step["call"]) {
        "create" => {
            let schema = args["schema"].is_object().then(|| args["schema"].clone());
            c.create(db, CreateOptions { schema, if_not_exists: args["if_not_exists"] == true }).await?.into()
        }
        "create_index" => {
            let options = IndexOptions { unique: args["unique"] == true, name: None };
            c.create_index(db, &keys(&args["keys"]), options).await?.into()
        }
        "drop" => c.drop(db).await?.into(),
        "insert_one" => c.insert_one(db, &args["document"]).await?.into(),
        "insert_many" => c.insert_many(db, list(&args["documents"])).await?.into(),
        "get" => c.get(db, text(&args["id"])).await?.map(show).into(),
        "find" if args["skip"].is_u64() => c
            .find_skipping(db, filter, options, args["skip"].as_u64().unwrap())
            .await?
            .into_iter()
            .map(show)
            .collect(),
        "find" => c.find(db, filter, options).await?.into_iter().map(show).collect(),
        "find_one" => c.find_one(db, filter, options).await?.map(show).into(),
        "find_page" => {
            let page = c.find_page(db, filter, options, args["after"].as_str()).await?;
            json!({ "documents": page.documents.into_iter().map(show).collect::<Value>(), "next": page.next })
        }
        "count" => c.count(db, filter).await?.into(),
        "update_one" => c.update_one(db, filter, update).await?.into(),
        "update_many" => c.update_many(db, filter, update).await?.into(),
        "replace" => {
            c.replace(db, text(&args["id"]), &args["document"], args["version"].as_i64()).await?.into()
        }
        "upsert" => show(c.upsert(db, filter, update).await?),
        "find_and_modify" => {
            let change = c
                .find_and_modify(db, filter, update, ModifyOptions { sort: options.sort, upsert: false })
                .await?;
            change.map(|change| json!({ "before": change.before, "after": show(change.after) })).into()
        }
        "delete_one" => c.delete_one(db, filter).await?.into(),
        "delete_many" => c.delete_many(db, filter).await?.into(),
        "find_and_delete" => c.find_and_delete(db, filter, &options.sort).await?.map(show).into(),
        "distinct" => c.distinct::<Value>(db, text(&args["path"]), filter).await?.into(),
        "aggregate" => {
            let pipeline: Vec<Stage> = list(&args["pipeline"]).iter().map(stage).collect();
            c.aggregate::<Value>(db, &pipeline).await?.into()
        }
        "bulk_write" => {
            let it = c.bulk_write(db, list(&args["writes"]).iter().map(write).collect()).await?;
            json!({ "inserted": it.inserted, "matched": it.matched, "upserted": it.upserted, "deleted": it.deleted })
        }
        "round_trip" => {
            let (name, uuid) = (text(&step["collection"]), Uuid([0xab; 16]));
            let low = round_trip(db, name, -7, int_id(-7)).await?;
            let high = round_trip(db, name, i64::MAX, int_id(i64::MAX)).await?;
            vec![low, high, round_trip(db, name, uuid, uuid.id()).await?].into()
        }
        other => panic!("unknown call {other}"),
    })
}
