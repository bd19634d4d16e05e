//! The tables of the migrations, and their rows.

use std::io::Write;
use std::time::SystemTime;

use diesel::expression::AsExpression;
use diesel::pg::Pg;
use diesel::prelude::*;
use diesel::query_builder::QueryId;
use diesel::serialize::{self, IsNull, Output, ToSql};
use diesel::sql_types::SqlType;

diesel::table! {
    customers {
        id -> Integer,
        email -> Text,
        name -> Text,
        settings -> Jsonb,
        updated_at -> Nullable<Timestamp>,
    }
}
diesel::table! {
    orders {
        id -> Integer,
        customer_id -> Integer,
        status -> crate::models::OrderStatus,
        labels -> Array<Text>,
        cents -> Integer,
    }
}
diesel::table! {
    information_schema.columns (table_schema, table_name, column_name) {
        table_schema -> Text,
        table_name -> Text,
        column_name -> Text,
        ordinal_position -> Integer,
        udt_name -> Text,
    }
}
diesel::joinable!(orders -> customers (customer_id));
diesel::allow_tables_to_appear_in_same_query!(customers, orders);

/// The enum in SQL: Diesel queries the catalog for its OID.
#[derive(QueryId, SqlType)]
#[diesel(postgres_type(name = "order_status"))]
pub struct OrderStatus;

/// A value of [`OrderStatus`].
#[derive(AsExpression, Debug)]
#[diesel(sql_type = OrderStatus)]
pub enum Status {
    Open,
    Paid,
}

impl ToSql<OrderStatus, Pg> for Status {
    fn to_sql<'b>(&'b self, out: &mut Output<'b, '_, Pg>) -> serialize::Result {
        out.write_all(match self {
            Status::Open => b"open",
            Status::Paid => b"paid",
        })?;
        Ok(IsNull::No)
    }
}

/// A row of `customers`; a trigger sets `updated_at`.
#[derive(Debug, Identifiable, PartialEq, Queryable)]
pub struct Customer {
    pub id: i32,
    pub email: String,
    pub name: String,
    pub settings: serde_json::Value,
    pub updated_at: Option<SystemTime>,
}

/// What the application reads of a row of `orders`.
#[derive(Associations, Identifiable, Queryable, Selectable)]
#[diesel(belongs_to(Customer))]
pub struct Order {
    pub id: i32,
    pub customer_id: i32,
    pub labels: Vec<String>,
}
