//! CALL, and the transactions that end inside of it.

use super::deferred::check_waiting;
use super::function::call_function;
use super::{ExecContext, Progress, RowSink};
use crate::expr::EvalContext;
use crate::kernels::CallContext;
use crate::node::Ending;
use crate::plan::{Plan, ProcedurePlan};
use crate::saga::Sagas;
use crate::session::effects::Effect;
use crate::session::{Notification, SessionInfo};
use crate::types::Datum;
use crate::{Result, SqlError, SqlState};
use rustc_hash::FxHashSet;

/// Whether a running body may end the transaction.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum MayEnd {
    /// It is the client's block, or a function runs.
    #[default]
    No,
    /// Only procedures and DO are between the client and the body.
    Yes,
    /// A handler of errors wants to go back to its savepoint.
    InSubtransaction,
}

pub(super) async fn run(
    plan: &Plan,
    call: &ProcedurePlan,
    params: &[Datum],
    cx: &mut ExecContext<'_>,
    sink: &mut dyn RowSink,
) -> Result<Progress> {
    let info = cx.info.clone();
    let eval = EvalContext { call: CallContext::new(&info, &plan.catalog), params };
    let args = call.args.iter().map(|arg| arg.eval(&eval, &[])).collect::<Result<Vec<_>>>()?;
    let answer = call_function(call.procedure, &call.types, args, cx).await?.pop();
    match (call.answers.len(), answer) {
        (0, _) => {}
        (1, Some(value)) if !matches!(value, Datum::Record(_)) => sink.row(&[value])?,
        (_, Some(Datum::Record(row))) => {
            sink.row(&row.iter().map(|(_, value)| value.clone()).collect::<Vec<_>>())?;
        }
        (count, _) => sink.row(&vec![Datum::Null; count])?,
    }
    Ok(Progress::Done("CALL".to_owned()))
}

/// COMMIT or ROLLBACK in a body: the transaction ends, and the next one begins.
pub(crate) async fn end_transaction(cx: &mut ExecContext<'_>, ending: Ending) -> Result<()> {
    let refused = |message| Err(SqlError::new(SqlState::INVALID_TRANSACTION_TERMINATION, message));
    match (cx.txn.may_end, ending) {
        (MayEnd::Yes, _) => {}
        (MayEnd::No, _) => return refused("invalid transaction termination"),
        (MayEnd::InSubtransaction, Ending::Commit) => {
            return refused("cannot commit while a subtransaction is active");
        }
        (MayEnd::InSubtransaction, Ending::Rollback) => {
            return refused("cannot roll back while a subtransaction is active");
        }
    }
    if ending == Ending::Commit {
        check_waiting(cx, true).await?;
        if cx.info.temporary_schema(cx.txn.catalog().snapshot()).is_some() {
            crate::ddl::at_commit(cx).await?;
        }
    }
    cx.info.kept.close_since(0);
    let effects = cx.info.effects.end_transaction(ending);
    let ended = cx.txn.begin_next(cx.node, cx.info.database)?;
    match ending {
        Ending::Commit => {
            let _held_off = cx.cancel.hold_off();
            let (info, sagas) = (cx.info.clone(), cx.node.sagas.clone());
            ended.commit_then(cx.node, move || announce(effects, &info, &sagas)).await
        }
        Ending::Rollback => {
            ended.rollback();
            Ok(())
        }
    }
}

/// Tells others of a transaction that has committed; the same words once.
fn announce(effects: Vec<Effect>, info: &SessionInfo, sagas: &Sagas) {
    let mut sent = FxHashSet::default();
    for effect in effects {
        match effect {
            Effect::Notify { channel, payload } => {
                if sent.insert((channel.clone(), payload.clone())) {
                    let notification =
                        Notification { pid: info.pid, channel: channel.into(), payload: payload.into() };
                    info.sessions.notify(info.database.0, &notification);
                }
            }
            Effect::Sagas => sagas.ring(),
            Effect::Setting(_) | Effect::Warning(_) => {}
        }
    }
}
