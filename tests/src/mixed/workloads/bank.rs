//! Transfers between accounts in several ranges: plain, with commit marks, and prepared. The balances must match the ledger.

use super::{ROWS, Workload, hot_key};
use crate::mixed::clients::Client;
use crate::mixed::outcomes::Outcomes;
use crate::mixed::session::{Attempt, Failure, Session};

const HOT_ACCOUNTS: usize = 30;
/// Another `COMMIT PREPARED` has finished the transaction, or is doing so.
const ALREADY_FINISHING: [&str; 2] = ["42704", "55000"];

#[derive(Default)]
pub(super) struct Bank {
    transfers: Outcomes,
}

impl Workload for Bank {
    fn schema(&self) -> String {
        format!("CREATE TABLE account (id int PRIMARY KEY, balance bigint) WITH (columnar = on, segment_rows = 256);
             INSERT INTO account SELECT generate_series(0, {ROWS} - 1), 0;
             CREATE TABLE transfer (payer int REFERENCES account, key int, payee int, PRIMARY KEY (payer, key))")
    }

    fn split_tables(&self) -> &'static [&'static str] {
        &["account"]
    }

    fn published_tables(&self) -> &'static [&'static str] {
        &["account", "transfer"]
    }

    fn contents(&self) -> &'static [&'static str] {
        &["account", "transfer"]
    }

    fn clients(&self) -> Vec<Client<'_>> {
        let mut unresolved = None;
        vec![
            Client::new("transfer", |session| self.transfer(session)),
            Client::new("transfer", |session| self.transfer(session)),
            Client::new("mark", move |session| self.transfer_with_mark(session, &mut unresolved)),
            Client::new("prepare", |session| self.prepare_transfer(session)).every(5),
            Client::new("commit prepared", |session| self.settle(session)),
        ]
    }

    fn invariants(&self) -> Vec<String> {
        vec![
            format!("SELECT sum(balance) = 0 AND count(*) = {ROWS} FROM account"),
            "SELECT NOT EXISTS (
               SELECT FROM (SELECT * FROM account UNION ALL SELECT payer, 1 FROM transfer
                            UNION ALL SELECT payee, -1 FROM transfer) entries
               GROUP BY id HAVING sum(balance) <> 0)"
                .into(),
        ]
    }

    fn settle(&self, session: &mut Session) -> Attempt {
        for gid in session.column::<String>("SELECT gid FROM pg_prepared_xacts")? {
            match session.execute(&format!("COMMIT PREPARED '{gid}'")) {
                Err(failure) if failure.has_sqlstate(&ALREADY_FINISHING) => {
                    return Err(Failure::Pending(format!("the end of transaction {gid}")));
                }
                other => other?,
            }
        }
        Ok(())
    }

    fn verify(&self, session: &mut Session) -> Attempt {
        self.transfers.verify(&session.column::<usize>("SELECT key FROM transfer")?)
    }
}

impl Bank {
    fn transfer(&self, session: &mut Session) -> Attempt {
        let key = self.begin_transfer(session)?;
        self.transfers.commit(session, key, "COMMIT")
    }

    /// Resolves the mark of the previous transfer first, whatever its outcome was.
    fn transfer_with_mark(&self, session: &mut Session, unresolved: &mut Option<usize>) -> Attempt {
        if let Some(key) = *unresolved {
            let is_committed =
                session.is_true(&format!("SELECT pg_commit_resolve('pg_local:transfer {key}')"))?;
            self.transfers.resolve(key, is_committed)?;
        }
        let key = *unresolved.insert(self.begin_transfer(session)?);
        session.execute(&format!("SELECT pg_commit_mark('pg_local:transfer {key}')"))?;
        self.transfers.commit(session, key, "COMMIT")
    }

    fn prepare_transfer(&self, session: &mut Session) -> Attempt {
        let key = self.begin_transfer(session)?;
        self.transfers.commit(session, key, &format!("PREPARE TRANSACTION '{key}'"))
    }

    fn begin_transfer(&self, session: &mut Session) -> Attempt<usize> {
        let (payer, payee) = (hot_key(session, HOT_ACCOUNTS), hot_key(session, HOT_ACCOUNTS));
        let key = self.transfers.begin();
        session.begin()?;
        session.execute(&format!(
            "UPDATE account SET balance = balance - 1 WHERE id = {payer};
             UPDATE account SET balance = balance + 1 WHERE id = {payee};
             INSERT INTO transfer VALUES ({payer}, {key}, {payee})"
        ))?;
        Ok(key)
    }
}
