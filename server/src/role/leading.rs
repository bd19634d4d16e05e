//! Starts the `services` of the meta leader, which alone has jobs, sagas, backups and the balancer.

use super::Role;
use super::channels::Channels;
use super::resumption::Resumption;
use super::services::{MetaLeader, Services};
use super::view::{Source, sql_options};
use crate::backups::LeaderBackups;
use crate::config::Authentication;
use crate::password;
use crate::spread::Balancer;
use cluster::Leader;
use sql::node::SqlOptions;
use std::sync::Arc;
use txn::TxnDb;

/// Process ids of a term begin at a multiple of this, away from those of sessions that come from the terms before.
const PIDS_PER_TERM: u64 = 1_000_000;

pub(crate) struct LeaderServices {
    pub(crate) backups: Arc<LeaderBackups>,
    pub(crate) resumption: Arc<Resumption>,
    pub(crate) balancer: Arc<Balancer>,
}

pub(super) async fn start(role: &Arc<Role>, leader: Leader) -> Result<Arc<Services>, String> {
    let (config, lease) = (&role.config, leader.lease().clone());
    let (own, limits) = (leader.clone(), role.node.budget.txn.clone());
    let db = tokio::task::spawn_blocking(move || TxnDb::new(own, limits)).await.map_err(|e| e.to_string())?;
    let db = db.map_err(|e| format!("transactions: {e}"))?;
    role.channels.send_replace(Channels::Starting(db.clone()));
    let backups = LeaderBackups::open(&db, &config.data_dir).await;
    let backups = backups.map_err(|e| format!("backups: {e}"))?;
    let sessions = role.new_sessions();
    if leader.has_network() {
        let first = (lease.term().0 % (i32::MAX as u64 / PIDS_PER_TERM)) * PIDS_PER_TERM;
        sessions.begin_pids_at(i32::try_from(first).expect("below the greatest"));
    }
    let balancer = Balancer::new(role, leader.clone(), db.clone(), &sessions);
    role.finish_restore(&db, &balancer).await?;
    let options = sql_options(role, Source::MetaLeader(balancer.clone()));
    let options =
        SqlOptions { backups: Some(backups.clone()), locale: role.config.locale.clone(), ..options };
    let mock_secret = sql::shared::mock_secret(&db).await.map_err(|e| format!("the login secret: {e}"))?;
    let resumption = Resumption::load(&db).await.map_err(|e| format!("the record of ended sessions: {e}"))?;
    let sql = sql::start(db.clone(), options).await.map_err(|e| format!("the catalog: {e}"))?;
    let own = LeaderServices {
        backups: backups.clone(),
        resumption: resumption.clone(),
        balancer: balancer.clone(),
    };
    let services = Services::new(
        role,
        (sql, sessions),
        (lease.clone(), resumption.start),
        mock_secret,
        MetaLeader::Here(own),
    );
    services.configure(&role.configured.read());
    sql::adopt_gateways(&services.sql, &services.sessions);
    if let Err(error) = complete(&services, role).await {
        services.end().await;
        return Err(error);
    }
    backups.service.start();
    sql::subscriber::start(&services.sql, &services.sessions);
    super::low_disk::start(role, &db);
    sql::saga_runner::start(&services.sql, &services.sessions, role.saga_client.clone());
    if leader.has_network() {
        tokio::spawn(resumption.maintain(db, lease));
    }
    balancer.start(&services.sql, config.range_size);
    Ok(services)
}

/// What a first start has left to do.
async fn complete(services: &Services, role: &Role) -> Result<(), String> {
    // Only now does the directory hold a database: after an earlier crash, initialization starts over.
    role.node.store.complete().map_err(|e| e.to_string())?;
    if role.config.authentication == Authentication::Password
        && let Some(made) = password::ensure(&services.sql, &services.sessions, &role.config).await?
    {
        *role.password.lock() = Some(made);
    }
    Ok(())
}
