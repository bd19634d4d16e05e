//! Creates a client's session on this node: a new one after authentication, or one that migrates from another node.

use super::auth::Rejection;
use super::connection::Connection;
use super::keepalive::TcpKeepalive;
use super::listener::Shared;
use super::startup::Startup;
use super::{admit, auth, connection_log, encode};
use crate::access::Method;
use crate::proxy::client_connection::{ClientConnection, FINAL_MESSAGE_TIMEOUT, terminated};
use crate::proxy::tunnel::{ClientRequest, Origin, keepalive, parse_session_state};
use crate::role::Leading;
use cluster::net::ConnectionPermit;
use pgwire::messages::startup::Authentication;
use sql::session::run::Login;
use sql::session::{Session, SessionStart};
use sql::settings::SettingSource;
use sql::shared::session_registry::{Client, Rank};
use sql::{SqlError, SqlState};
use std::io;
use std::sync::Arc;

/// Runs up to the first ReadyForQuery, within the login timeout. `None`: no session starts.
pub(crate) async fn in_time(
    client_conn: ClientConnection,
    shared: &Shared,
    leading: &Arc<Leading>,
    pass: &ConnectionPermit,
) -> io::Result<Option<Connection>> {
    let connection = shared.while_unknown(pass, begin(client_conn, shared, leading)).await?;
    pass.is_known();
    Ok(connection)
}

async fn begin(
    mut client_conn: ClientConnection,
    shared: &Shared,
    leading: &Arc<Leading>,
) -> io::Result<Option<Connection>> {
    let (origin, want) = (client_conn.handshake.origin.clone(), client_conn.handshake.want.clone());
    let session = match &want {
        ClientRequest::Cancel(key) => {
            leading.sessions.cancel(key.pid, &key.secret);
            return Ok(None);
        }
        ClientRequest::Resume(serialized) => {
            resume(leading, &origin, serialized).map(|session| (session, None)).map_err(Rejection::from)
        }
        ClientRequest::Start(startup) => {
            let login = log_in(&mut client_conn, shared, leading, startup).await?;
            login.and_then(|(login, method)| Ok((start(leading, &origin, startup, &login)?, Some(method))))
        }
    };
    let (session, method) = match session {
        Ok(begun) => begun,
        Err(rejection) => {
            let trace =
                connection_log::rejected(&connection_log::stranger(&client_conn.handshake), &rejection);
            let reported =
                auth::reject(&mut client_conn.socket, &mut client_conn.out, &rejection.error, trace);
            return tokio::time::timeout(FINAL_MESSAGE_TIMEOUT, reported).await?.map(|()| None);
        }
    };
    session.handle().set_server(origin.own);
    if origin.is_tls {
        session.handle().set_encrypted();
    }
    let mut connection = Connection::new(client_conn, session, leading.clone());
    if let Some(method) = method {
        encode::authentication(&mut connection.out, &Authentication::Ok);
        connection.greet().await?;
        connection_log::logged_in(&connection.session, method.name(), origin.is_tls);
    } else {
        connection.go_on().await?;
    }
    Ok(Some(connection))
}

async fn log_in(
    client_conn: &mut ClientConnection,
    shared: &Shared,
    leading: &Leading,
    startup: &Startup,
) -> io::Result<Result<(Login, Method), Rejection>> {
    if let Some(unknown) = &startup.unknown_options {
        encode::negotiate_version(&mut client_conn.out, unknown);
    }
    admit::admit(client_conn, shared, leading, startup).await
}

fn start(leading: &Leading, origin: &Origin, startup: &Startup, login: &Login) -> Result<Session, SqlError> {
    leading.sessions.check_limit(login.role, &startup.user, login.connection_limit)?;
    let rank = if login.superuser { Rank::Superuser } else { Rank::Other };
    let mut session = Session::new(SessionStart {
        node: leading.sql.clone(),
        entry: leading.sessions.enter(Some(Client { address: origin.peer, rank }))?,
        database: login.database,
        database_name: Arc::from(startup.database.as_str()),
        role: login.role,
        role_name: Arc::from(startup.user.as_str()),
        superuser: login.superuser,
    });
    for (name, value) in TcpKeepalive::of(keepalive(origin.keepalive)).settings() {
        if !session.settings().has_default(name) {
            session.settings_mut().set_base(name, &value.to_string(), SettingSource::Server)?;
        }
    }
    session.apply_startup(&login.settings, &startup.settings)?;
    Ok(session)
}

/// Resumes a session. After any failure the client has to reconnect.
fn resume(leading: &Leading, origin: &Origin, serialized: &str) -> Result<Session, SqlError> {
    let lost = |error: SqlError| {
        SqlError::new(SqlState::ADMIN_SHUTDOWN, "terminating connection due to a change of the leader")
            .with_detail(format!("The session cannot go on there: {error}."))
    };
    let (serialized, lease) = parse_session_state(serialized)
        .map_err(|_| lost(SqlError::internal("its serialized state is of another version")))?;
    let session =
        Session::resume(leading.sql.clone(), &leading.sessions, origin.peer, &serialized).map_err(lost)?;
    // In this order: a session is revoked before its process id becomes free.
    leading.resumption.check(serialized.pid(), lease).map_err(|why| terminated().with_detail(why))?;
    Ok(session)
}
