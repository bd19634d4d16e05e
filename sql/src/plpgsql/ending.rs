//! Transactions that end inside a body.

use rustc_hash::FxHashSet;
use sql_exec::write::check_waiting;
use sql_runtime::access::{ExecContext, MayEnd};
use sql_runtime::node::Sagas;
use sql_state::info::SessionInfo;
use sql_state::info::effects::Effect;
use sql_state::shared::Notification;
use sql_syntax::words::Ending;
use sql_types::{Result, SqlError, SqlState};
use std::collections::BTreeSet;
use std::pin::pin;

/// COMMIT or ROLLBACK in a body: the transaction ends, and the next one begins.
pub(crate) async fn end_transaction(cx: &mut ExecContext<'_>, ending: Ending) -> Result<()> {
    let rejected = |message| Err(SqlError::new(SqlState::INVALID_TRANSACTION_TERMINATION, message));
    match (cx.txn.may_end, ending) {
        (MayEnd::Yes, _) => {}
        (MayEnd::No, _) => return rejected("invalid transaction termination"),
        (MayEnd::InSubtransaction, Ending::Commit) => {
            return rejected("cannot commit while a subtransaction is active");
        }
        (MayEnd::InSubtransaction, Ending::Rollback) => {
            return rejected("cannot roll back while a subtransaction is active");
        }
    }
    if ending == Ending::Commit {
        check_waiting(cx, true).await?;
        if cx.info.temporary_schema(cx.txn.catalog().snapshot()).is_some() {
            sql_ddl::ddl::at_commit(cx).await?;
        }
        // A cancel may have cut short a function's wait for another node.
        cx.cancel.check()?;
    }
    cx.info.objects.close_since(0);
    let effects = cx.info.effects.end_transaction(ending);
    let mut ended = cx.txn.begin_next(cx.node, cx.info.database)?;
    cx.cancel.begin_next_transaction();
    match ending {
        Ending::Commit => {
            let _held_off = cx.cancel.hold_off();
            let (info, sagas) = (cx.info.clone(), cx.node.sagas.clone());
            ended.notify_intent = info.sessions.intend_notify(info.database.0, notified_channels(&effects));
            let commit = pin!(ended.commit_then(cx.node, move || announce(effects, &info, &sagas)));
            match cx.info.sessions.find(cx.info.pid) {
                Some(session) => {
                    cx.node.await_commit(&session, None, commit).await?;
                    session.await_delivery().await;
                }
                None => commit.await?,
            }
            // The next transaction began before the commit, and has to see what that has defined.
            if let Some(catalog) = cx.node.catalog.snapshot(cx.info.database) {
                cx.txn.refresh_catalog(&catalog);
            }
            Ok(())
        }
        Ending::Rollback => {
            ended.rollback();
            Ok(())
        }
    }
}

fn notified_channels(effects: &[Effect]) -> BTreeSet<&str> {
    let channels = effects.iter().filter_map(|effect| match effect {
        Effect::Notify { channel, .. } => Some(&**channel),
        _ => None,
    });
    channels.collect()
}

/// Sends the notifications of a committed transaction, without duplicates.
fn announce(effects: Vec<Effect>, info: &SessionInfo, sagas: &Sagas) {
    let (mut sent, mut notifications) = (FxHashSet::default(), vec![]);
    for effect in effects {
        match effect {
            Effect::Notify { channel, payload } => {
                if sent.insert((channel.clone(), payload.clone())) {
                    notifications.push(Notification {
                        pid: info.pid,
                        channel: channel.into(),
                        payload: payload.into(),
                    });
                }
            }
            Effect::Sagas => sagas.ring(),
            Effect::Setting(_) | Effect::Listen(_) | Effect::Unlisten(_) | Effect::Warning(_) => {}
        }
    }
    info.sessions.notify(info.database.0, info.pid, notifications);
}
