//! Diesel: migrations there and back, and what it does with the rows of their tables.

mod models;

use diesel::prelude::*;
use diesel::result::{DatabaseErrorKind, Error};
use diesel::upsert::excluded;
use diesel::{delete, dsl, insert_into, update};
use diesel_migrations::{EmbeddedMigrations, MigrationHarness, embed_migrations};
use models::{Customer, Order, Status, columns, customers, orders};
use serde_json::json;

const MIGRATIONS: EmbeddedMigrations = embed_migrations!();

fn main() -> Result<(), Box<dyn std::error::Error + Send + Sync>> {
    // libpq finds the server in its environment variables.
    let db = &mut PgConnection::establish("")?;
    assert_eq!(db.run_pending_migrations(MIGRATIONS)?.len(), 3);
    let ann = relations(db)?;
    upserts(db)?;
    transactions(db, &ann)?;

    assert_eq!(types_of_orders(db)?, ["int4", "int4", "order_status", "_text", "int4", "text"]);
    db.revert_last_migration(MIGRATIONS)?;
    assert_eq!(types_of_orders(db)?.len(), 5);
    delete(&ann).execute(db)?;
    assert_eq!(orders::table.count().get_result::<i64>(db)?, 0);
    db.revert_all_migrations(MIGRATIONS)?;
    assert!(types_of_orders(db)?.is_empty());
    println!("Diesel: three migrations there and back");
    Ok(())
}

/// Relations, JSON, arrays and an enum; gives a customer with two orders.
fn relations(db: &mut PgConnection) -> QueryResult<Customer> {
    use customers::{email, name, settings};
    use orders::{cents, customer_id, labels, status};

    let row = (email.eq("ann@example.org"), name.eq("Ann"), settings.eq(json!({"langs": ["en", "pl"]})));
    let ann: Customer = insert_into(customers::table).values(row).get_result(db)?;
    let gift = Some(labels.eq(vec!["gift", "fragile"]));
    let rows = vec![
        (customer_id.eq(ann.id), status.eq(Status::Paid), gift, cents.eq(3499)),
        (customer_id.eq(ann.id), status.eq(Status::Open), None, cents.eq(500)),
    ];
    insert_into(orders::table).values(rows).execute(db)?;

    let (customer, order): (Customer, Order) = customers::table
        .inner_join(orders::table)
        .filter(settings.contains(json!({"langs": ["pl"]})))
        .filter(labels.overlaps_with(vec!["gift", "heavy"]))
        .select((customers::all_columns, Order::as_select()))
        .first(db)?;
    assert_eq!(customer, ann);
    assert_eq!(order.labels, ["gift", "fragile"]);
    let open = Order::belonging_to(&ann).filter(status.eq_any(vec![Status::Open]));
    assert_eq!(open.select(dsl::sum(cents)).first::<Option<i64>>(db)?, Some(500));
    Ok(ann)
}

/// Diesel's trigger marks only the upsert that changes the row.
fn upserts(db: &mut PgConnection) -> QueryResult<()> {
    use customers::{email, name};

    for (called, marked) in [("Bob", false), ("Bob", false), ("Rob", true)] {
        let bob: Customer = insert_into(customers::table)
            .values((email.eq("bob@example.org"), name.eq(called)))
            .on_conflict(email)
            .do_update()
            .set(name.eq(excluded(name)))
            .get_result(db)?;
        assert_eq!((bob.name.as_str(), bob.updated_at.is_some()), (called, marked));
    }
    Ok(())
}

/// A violated constraint takes the inner transaction back, and the outer one commits.
fn transactions(db: &mut PgConnection, ann: &Customer) -> QueryResult<()> {
    use customers::{email, name};

    db.build_transaction().serializable().run(|db| {
        let locked: Customer = customers::table.find(ann.id).for_update().skip_locked().first(db)?;
        update(&locked).set(name.eq("Anna")).execute(db)?;
        let inner = db.transaction(|db| {
            update(ann).set(name.eq("Second Bob")).execute(db)?;
            update(ann).set(email.eq("bob@example.org")).execute(db)
        });
        let Err(Error::DatabaseError(DatabaseErrorKind::UniqueViolation, error)) = inner else {
            panic!("no unique violation: {inner:?}");
        };
        assert_eq!(error.constraint_name(), Some("customers_email_key"));
        QueryResult::Ok(())
    })?;
    assert_eq!(customers::table.select(name).order(name).load::<String>(db)?, ["Anna", "Rob"]);
    Ok(())
}

/// The types of the columns of `orders`, from where `diesel print-schema` reads them.
fn types_of_orders(db: &mut PgConnection) -> QueryResult<Vec<String>> {
    columns::table
        .filter(columns::table_schema.eq("public").and(columns::table_name.eq("orders")))
        .order(columns::ordinal_position)
        .select(columns::udt_name)
        .load(db)
}
