//! Creates a client's session on this node: a new one after authentication, or one that migrates from another node.

use super::admit::Admission;
use super::auth::Rejection;
use super::connection::Connection;
use super::keepalive::TcpKeepalive;
use super::listener::{Shared, evicted};
use super::startup::Startup;
use super::{admit, auth, connection_log, encode};
use crate::config::Config;
use crate::proxy::client_connection::{ClientConnection, FINAL_MESSAGE_TIMEOUT, no_leader_yet, terminated};
use crate::proxy::tunnel::{ClientRequest, Origin, parse_session_state};
use crate::role::{Services, until};
use cluster::net::ConnectionPermit;
use pgwire::messages::startup::Authentication;
use sql::resources::BlockingTask;
use sql::session::run::Login;
use sql::session::{Session, SessionStart};
use sql::settings::SettingSource;
use sql::shared::SessionHandle;
use sql::shared::session_registry::{Client, Rank, Rejected};
use sql::{SqlError, SqlState};
use std::io;
use std::sync::Arc;
use tokio::runtime::Handle;

/// The outcome of a login.
#[expect(clippy::large_enum_variant, reason = "it is taken apart at once")]
pub(crate) enum Admitted {
    Session(Box<Connection>),
    /// Not on this node. The client has heard nothing of it.
    Elsewhere(ClientConnection),
    /// No session starts.
    No,
}

/// Runs up to the first ReadyForQuery, within the login timeout.
pub(crate) async fn in_time(
    client_conn: ClientConnection,
    shared: &Shared,
    services: &Arc<Services>,
    pass: &ConnectionPermit,
    elsewhere: &Handle,
) -> io::Result<Admitted> {
    let Some(_login) = services.begin_login() else { return Ok(Admitted::Elsewhere(client_conn)) };
    let admitted = shared.while_unknown(pass, begin(client_conn, shared, services, pass, elsewhere)).await?;
    if !matches!(admitted, Admitted::Elsewhere(_)) {
        pass.is_known();
    }
    Ok(admitted)
}

async fn begin(
    mut client_conn: ClientConnection,
    shared: &Shared,
    services: &Arc<Services>,
    pass: &ConnectionPermit,
    elsewhere: &Handle,
) -> io::Result<Admitted> {
    let (origin, want) = (client_conn.handshake.origin.clone(), client_conn.handshake.want.clone());
    let session = match &want {
        ClientRequest::Cancel(key) => {
            services.sessions.cancel(key.pid, &key.secret);
            return Ok(Admitted::No);
        }
        ClientRequest::Resume(serialized) => match resume(services, &origin, serialized).await {
            Ok(session) => Ok((session, None)),
            // The session may yet resume where it would be without this migration, or after this epoch.
            Err(_) if client_conn.handshake.is_directed => return Ok(Admitted::Elsewhere(client_conn)),
            Err(None) => return Ok(Admitted::Elsewhere(client_conn)),
            Err(Some(error)) => Err(error.into()),
        },
        ClientRequest::Start(startup) => {
            let login = tokio::select! {
                biased;
                () = evicted(pass) => Err(SqlError::from(Rejected::TooMany).into()),
                login = log_in(&mut client_conn, shared, services, startup) => login?,
            };
            let started = async {
                let Admission { login, method, system_user } = login?;
                check_cluster_slots(services, &shared.role.config, &login)?;
                let mut session = start(services, &origin, startup, &login)?;
                if services.is_cut_off && !session.accepts_staleness() {
                    return Err(no_leader_yet().into());
                }
                if let Some(identity) = system_user {
                    session.handle().system_user.get_or_init(|| identity);
                }
                if session.has_login_triggers()? {
                    session = Box::pin(fire_triggers(session, elsewhere)).await?;
                }
                Ok::<_, Rejection>((session, Some(method)))
            };
            started.await
        }
    };
    let (session, method) = match session {
        Ok(begun) => begun,
        Err(rejection) => {
            let trace =
                connection_log::rejected(&connection_log::stranger(&client_conn.handshake), &rejection);
            let reported =
                auth::reject(&mut client_conn.socket, &mut client_conn.out, &rejection.error, trace);
            return tokio::time::timeout(FINAL_MESSAGE_TIMEOUT, reported).await?.map(|()| Admitted::No);
        }
    };
    session.handle().set_server(origin.own);
    if origin.is_tls {
        session.handle().set_encrypted();
    }
    let mut connection = Connection::new(client_conn, session, services.clone());
    if let Some(method) = method {
        encode::authentication(&mut connection.out, &Authentication::Ok);
        connection.greet().await?;
        connection_log::logged_in(&connection.session, method.name(), origin.is_tls);
    } else {
        connection.go_on().await?;
    }
    Ok(Admitted::Session(Box::new(connection)))
}

/// Terminates a session whose login is given up, as at `authentication_timeout`.
struct PendingLogin(Option<Arc<SessionHandle>>);

impl Drop for PendingLogin {
    fn drop(&mut self) {
        self.0.iter().for_each(|session| session.terminate());
    }
}

/// Runs the login triggers where long statements run, since the acceptor must not compute.
async fn fire_triggers(mut session: Session, elsewhere: &Handle) -> Result<Session, SqlError> {
    let handle = session.handle().clone();
    let work = handle.cancel.charge(async move {
        let fired = session.fire_login_triggers().await;
        if fired.is_err() {
            session.close().await;
        }
        fired.map(|()| session)
    });
    let mut pending = PendingLogin(Some(handle));
    let fired = elsewhere.spawn(BlockingTask::new(work)).await;
    pending.0.take();
    fired.map_err(|error| SqlError::internal(format!("login triggers: {error}")))?
}

async fn log_in(
    client_conn: &mut ClientConnection,
    shared: &Shared,
    services: &Services,
    startup: &Startup,
) -> io::Result<Result<Admission, Rejection>> {
    if let Some(unknown) = &startup.unknown_options {
        encode::negotiate_version(&mut client_conn.out, unknown);
    }
    admit::admit(client_conn, shared, services, startup).await
}

/// `max_connections` holds for all nodes together, so that their sessions fit on any one. The others' counts are those of their
/// last reports.
fn check_cluster_slots(services: &Services, config: &Config, login: &Login) -> Result<(), SqlError> {
    match services.sessions.clients() + services.directory.other_sessions() {
        taken if taken >= config.max_connections => Err(Rejected::TooMany.into()),
        taken if !login.superuser && taken + config.reserved_connections >= config.max_connections => {
            Err(Rejected::Reserved.into())
        }
        _ => Ok(()),
    }
}

fn start(
    services: &Services,
    origin: &Origin,
    startup: &Startup,
    login: &Login,
) -> Result<Session, SqlError> {
    let rank = if login.superuser { Rank::Superuser } else { Rank::Other };
    let mut entry = services.sessions.enter(Some(Client { address: origin.peer, rank }))?;
    login.count(&mut entry, &startup.database, &startup.user)?;
    let mut session = Session::new(SessionStart {
        node: services.sql.clone(),
        entry,
        database: login.database,
        database_name: Arc::from(startup.database.as_str()),
        role: login.role,
        role_name: Arc::from(startup.user.as_str()),
        superuser: login.superuser,
    });
    for (name, value) in TcpKeepalive::of(origin.keepalive).settings() {
        if !session.settings().has_default(name) {
            session.settings_mut().set_base(name, &value.to_string(), SettingSource::Server)?;
        }
    }
    session.apply_startup(&login.settings, &startup.settings)?;
    Ok(session)
}

/// Resumes a session. After an error the client has to reconnect; a failure without one says that the session has to wait for another node.
async fn resume(services: &Services, origin: &Origin, serialized: &str) -> Result<Session, Option<SqlError>> {
    let lost = |error: SqlError| {
        SqlError::new(SqlState::ADMIN_SHUTDOWN, "terminating connection due to a change of the leader")
            .with_detail(format!("The session cannot go on there: {error}."))
    };
    let (serialized, lease) = parse_session_state(serialized)
        .map_err(|_| lost(SqlError::internal("its serialized state is of another version")))?;
    // A session that another node has refused can be back before its end here.
    until(FINAL_MESSAGE_TIMEOUT, || services.sessions.find(serialized.pid()).is_none()).await;
    let session = Session::resume(services.sql.clone(), &services.sessions, origin.peer, &serialized)
        .map_err(|error| (!services.lease.is_over() && !services.is_cut_off).then(|| lost(error)))?;
    // The next meta leader checks what follows.
    if services.is_cut_off {
        return Some(session).filter(Session::accepts_staleness).ok_or(None);
    }
    // In this order: a session is revoked before its process id becomes free.
    match services.refusal(serialized.pid(), lease).await.map_err(|_| None)? {
        Some(why) => Err(Some(terminated().with_detail(why))),
        None => Ok(session),
    }
}
