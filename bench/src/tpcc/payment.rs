//! Payment (clause 2.5): a customer, sometimes one of another warehouse, pays.

use rand::RngExt;
use rand::rngs::StdRng;
use tokio_postgres::{Client, Error, Statement};

use super::decimal::Decimal;
use super::new_order::other_warehouse;
use super::random;
use super::{DISTRICTS, Scale};

/// How a customer is found: three in five say their last name.
#[derive(Clone, Debug)]
pub enum Customer {
    Number(i32),
    LastName(String),
}

impl Customer {
    pub fn draw(random: &mut StdRng, scale: Scale) -> Customer {
        match random.random_range(0..100) {
            0..60 => Customer::LastName(random::last_name(random, random::LAST_NAME_RUN, scale.customers)),
            _ => Customer::Number(random::customer(random, scale.customers)),
        }
    }

    /// The number; of several with the same last name the one in the middle, by first names.
    pub async fn number(
        &self,
        client: &Client,
        by_name: &Statement,
        warehouse: i32,
        district: i32,
    ) -> Result<i32, Error> {
        match self {
            Customer::Number(number) => Ok(*number),
            Customer::LastName(name) => {
                let rows = client.query(by_name, &[&warehouse, &district, name]).await?;
                Ok(rows[rows.len().div_ceil(2) - 1].get(0))
            }
        }
    }
}

/// Customers with a last name.
pub const BY_NAME: &str =
    "SELECT c_id FROM customer WHERE c_w_id = $1 AND c_d_id = $2 AND c_last = $3 ORDER BY c_first";

/// Who pays what where.
#[derive(Clone, Debug)]
pub struct Input {
    warehouse: i32,
    district: i32,
    home: (i32, i32),
    customer: Customer,
    amount: Decimal,
}

impl Input {
    pub fn draw(random: &mut StdRng, scale: Scale, warehouse: i32) -> Input {
        let district = random.random_range(1..=DISTRICTS);
        let is_remote = scale.warehouses > 1 && random.random_range(0..100) < 15;
        let home = match is_remote {
            true => (other_warehouse(random, scale, warehouse), random.random_range(1..=DISTRICTS)),
            false => (warehouse, district),
        };
        let amount = Decimal::cents(random.random_range(100..=500_000));
        Input { warehouse, district, home, customer: Customer::draw(random, scale), amount }
    }
}

/// Its statements.
pub struct Payment {
    warehouse: Statement,
    district: Statement,
    by_name: Statement,
    customer: Statement,
    pay: Statement,
    pay_bad: Statement,
    history: Statement,
}

impl Payment {
    pub async fn prepare(client: &Client) -> Result<Payment, Error> {
        Ok(Payment {
            warehouse: client
                .prepare(
                    "UPDATE warehouse SET w_ytd = w_ytd + $2 WHERE w_id = $1 \
                     RETURNING w_name, w_street_1, w_street_2, w_city, w_state, w_zip",
                )
                .await?,
            district: client
                .prepare(
                    "UPDATE district SET d_ytd = d_ytd + $3 WHERE d_w_id = $1 AND d_id = $2 \
                     RETURNING d_name, d_street_1, d_street_2, d_city, d_state, d_zip",
                )
                .await?,
            by_name: client.prepare(BY_NAME).await?,
            customer: client
                .prepare(
                    "SELECT c_first, c_middle, c_last, c_street_1, c_street_2, c_city, c_state, c_zip, c_phone, \
                     c_since, c_credit, c_credit_lim, c_discount, c_balance FROM customer \
                     WHERE c_w_id = $1 AND c_d_id = $2 AND c_id = $3 FOR UPDATE",
                )
                .await?,
            pay: client
                .prepare(
                    "UPDATE customer SET c_balance = c_balance - $4, c_ytd_payment = c_ytd_payment + $4, \
                     c_payment_cnt = c_payment_cnt + 1 WHERE c_w_id = $1 AND c_d_id = $2 AND c_id = $3",
                )
                .await?,
            pay_bad: client
                .prepare(
                    "UPDATE customer SET c_balance = c_balance - $4, c_ytd_payment = c_ytd_payment + $4, \
                     c_payment_cnt = c_payment_cnt + 1, c_data = substr($5 || c_data, 1, 500) \
                     WHERE c_w_id = $1 AND c_d_id = $2 AND c_id = $3",
                )
                .await?,
            history: client
                .prepare(
                    "INSERT INTO history (h_c_id, h_c_d_id, h_c_w_id, h_d_id, h_w_id, h_date, h_amount, h_data) \
                     VALUES ($1, $2, $3, $4, $5, now(), $6, $7)",
                )
                .await?,
        })
    }

    pub async fn run(&self, client: &Client, input: &Input) -> Result<(), Error> {
        let Input { warehouse, district, home: (home, home_district), customer, amount } = input;
        let at = client.query_one(&self.warehouse, &[warehouse, amount]).await?;
        let of = client.query_one(&self.district, &[warehouse, district, amount]).await?;
        let number = customer.number(client, &self.by_name, *home, *home_district).await?;
        let found = client.query_one(&self.customer, &[home, home_district, &number]).await?;
        if found.get::<_, &str>("c_credit") == "BC" {
            let note = format!("{number} {home_district} {home} {district} {warehouse} {}|", amount.0);
            client.execute(&self.pay_bad, &[home, home_district, &number, amount, &note]).await?;
        } else {
            client.execute(&self.pay, &[home, home_district, &number, amount]).await?;
        }
        let places = format!("{}    {}", at.get::<_, &str>(0), of.get::<_, &str>(0));
        client
            .execute(&self.history, &[&number, home_district, home, district, warehouse, amount, &places])
            .await?;
        Ok(())
    }
}
