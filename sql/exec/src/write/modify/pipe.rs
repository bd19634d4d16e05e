//! `WITH moved AS (DELETE … RETURNING *) INSERT … SELECT * FROM moved`: each returned row is inserted before the next one is
//! changed. The two parts alternate in one `ModifyExecutor`.

use super::ModifyExecutor;
use crate::write::Router;
use futures::future::BoxFuture;
use sql_plan::expr::EvalContext;
use sql_plan::plan::{ModifyAction, ModifyPlan, RowStage};
use sql_runtime::resources::RowStore;
use sql_types::types::Datum;
use sql_types::{Result, SqlError};
use std::mem::swap;

/// An INSERT that waits for the next row: its source, and the fields of `ModifyExecutor` that each part has for itself.
pub(super) struct PipedInsert<'e> {
    stage: &'e RowStage,
    statement: &'e ModifyPlan,
    eval: EvalContext<'e>,
    router: Router,
    affected: u64,
    returned: RowStore,
    returning: RowStore,
    reader: Option<Box<PipedInsert<'e>>>,
}

impl<'e> PipedInsert<'e> {
    pub(super) fn new(
        statement: &'e ModifyPlan,
        stage: &'e RowStage,
        eval: EvalContext<'e>,
        reader: Option<Box<PipedInsert<'e>>>,
    ) -> Box<PipedInsert<'e>> {
        let (router, affected, returned, returning) = Default::default();
        Box::new(PipedInsert { stage, statement, eval, router, affected, returned, returning, reader })
    }
}

impl<'e> ModifyExecutor<'e, '_> {
    /// Lets the reader insert a returned row.
    pub(super) fn pipe(
        &mut self,
        mut reader: Box<PipedInsert<'e>>,
        row: Vec<Datum>,
    ) -> BoxFuture<'_, Result<()>> {
        Box::pin(async move {
            let (insert, stages, in_hand) =
                (reader.statement, std::slice::from_ref(reader.stage), (self.modify, self.child_table));
            let ModifyAction::Insert { columns, on_conflict, .. } = &insert.action else {
                return Err(SqlError::internal("rows are piped into what is no INSERT"));
            };
            self.switch(&mut reader);
            self.insert_staged(row, stages, columns, on_conflict.as_ref()).await?;
            self.switch(&mut reader);
            (self.modify, self.child_table) = in_hand;
            self.reader = Some(reader);
            Ok(())
        })
    }

    /// After the last row: becomes the reader and ends it. `false`: there is none.
    pub(super) async fn finish_reader(&mut self) -> Result<bool> {
        let Some(mut reader) = self.reader.take() else { return Ok(false) };
        self.switch(&mut reader);
        let since = self.cx.now_if_measured();
        self.report(since, 1);
        self.finish_returning().await?;
        self.end_commands().await.map(|()| true)
    }

    fn switch(&mut self, other: &mut PipedInsert<'e>) {
        swap(&mut self.statement, &mut other.statement);
        swap(&mut self.eval, &mut other.eval);
        swap(&mut self.router, &mut other.router);
        swap(&mut self.affected, &mut other.affected);
        swap(&mut self.returned, &mut other.returned);
        swap(&mut self.returning, &mut other.returning);
        swap(&mut self.reader, &mut other.reader);
        self.leave();
    }
}
