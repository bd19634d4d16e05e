//! Logins, which exist only in this node's memory.
//!
//! A request names its login with two secrets. Scripts cannot read the cookie. Browsers send cookies to every port of a host, so the
//! token in a header proves that the request comes from our own page.

use super::connection::{Connection, Credentials};
use super::scram::Secret;
use super::session::Sessions;
use super::upload::Uploads;
use super::{Api, ApiError, JsonBody, random_token};
use crate::http::port::Client;
use crate::proxy::tunnel::Origin;
use axum::Json;
use axum::extract::{ConnectInfo, FromRequestParts, State};
use axum::http::StatusCode;
use axum::http::header::{COOKIE, SET_COOKIE};
use axum::http::request::Parts;
use axum::response::IntoResponse;
use parking_lot::Mutex;
use ring::digest;
use serde::Deserialize;
use serde_json::json;
use std::collections::HashMap;
use std::sync::Arc;
use std::time::{Duration, Instant};

const TOKEN_HEADER: &str = "x-phantomdb-token";
const APPLICATION: &str = "phantomdb console";
const IDLE_TIMEOUT: Duration = Duration::from_secs(30 * 60);
const MAX_AGE: Duration = Duration::from_secs(12 * 3600);
/// A login in use authenticates again this often, so that NOLOGIN, a new password or a new rule ends it.
const RECHECK_INTERVAL: Duration = Duration::from_secs(60);
const MAX_LOGINS: usize = 4096;
/// Beyond this, a role's new login ends its least recently used one.
const MAX_LOGINS_PER_ROLE: usize = 64;

/// The hash of both secrets. The time of a lookup by it reveals nothing about them.
type LoginId = Vec<u8>;

fn login_id(cookie: &str, token: &str) -> LoginId {
    digest::digest(&digest::SHA256, format!("{cookie};{token}").as_bytes()).as_ref().to_vec()
}

pub(super) struct Login {
    id: LoginId,
    credentials: Credentials,
    created: Instant,
    used: Mutex<Instant>,
    checked: Mutex<Instant>,
    pub(super) sessions: Sessions,
    pub(super) uploads: Uploads,
}

impl Login {
    fn new(id: LoginId, credentials: Credentials, now: Instant) -> Login {
        let (used, checked) = (Mutex::new(now), Mutex::new(now));
        Login {
            id,
            credentials,
            created: now,
            used,
            checked,
            sessions: Sessions::default(),
            uploads: Uploads::default(),
        }
    }

    fn is_expired(&self, now: Instant) -> bool {
        now - self.created >= MAX_AGE || now - *self.used.lock() >= IDLE_TIMEOUT
    }

    /// Records a request. True for one request in each recheck interval.
    fn touch(&self, now: Instant) -> bool {
        *self.used.lock() = now;
        let mut checked = self.checked.lock();
        let is_due = now - *checked >= RECHECK_INTERVAL;
        if is_due {
            *checked = now;
        }
        is_due
    }
}

#[derive(Default)]
pub(super) struct Logins(Mutex<HashMap<LoginId, Arc<Login>>>);

impl Logins {
    fn insert(&self, login: Login) -> Result<(), ApiError> {
        let mut all = self.0.lock();
        let of_role = || all.values().filter(|other| other.credentials.user == login.credentials.user);
        if of_role().count() >= MAX_LOGINS_PER_ROLE
            && let Some(oldest) = of_role().min_by_key(|other| *other.used.lock()).cloned()
        {
            all.remove(&oldest.id);
        }
        if all.len() >= MAX_LOGINS {
            return Err(ApiError::too_many("this node has too many logins"));
        }
        all.insert(login.id.clone(), Arc::new(login));
        Ok(())
    }

    fn remove(&self, login: &Login) {
        self.0.lock().remove(&login.id);
    }

    /// Ends expired logins and abandoned sessions.
    pub(super) fn expire(&self, now: Instant) {
        self.0.lock().retain(|_, login| {
            login.sessions.expire(now);
            !login.is_expired(now)
        });
    }
}

/// A request with a valid login.
pub(super) struct Authenticated {
    pub(super) api: Arc<Api>,
    pub(super) login: Arc<Login>,
    pub(super) origin: Origin,
}

impl Authenticated {
    /// Opens a connection from the request's origin. A rejection in the login's own database ends the login.
    pub(super) async fn connect(&self, database: Option<String>) -> Result<Connection, ApiError> {
        let own = &self.login.credentials;
        let credentials =
            Credentials { database: database.unwrap_or_else(|| own.database.clone()), ..own.clone() };
        let listener = self.api.listener()?;
        match Connection::open(&listener, self.origin.clone(), &credentials, APPLICATION).await {
            Ok((connection, _)) => Ok(connection),
            Err(error) if error.status.is_server_error() => Err(error),
            Err(error) if credentials.database == own.database => {
                self.api.logins.remove(&self.login);
                Err(ApiError { status: StatusCode::UNAUTHORIZED, ..error })
            }
            Err(error) => Err(ApiError { status: StatusCode::FORBIDDEN, ..error }),
        }
    }
}

impl FromRequestParts<Arc<Api>> for Authenticated {
    type Rejection = ApiError;

    async fn from_request_parts(parts: &mut Parts, api: &Arc<Api>) -> Result<Self, ApiError> {
        let ConnectInfo(client) =
            ConnectInfo::<Client>::from_request_parts(parts, api).await.map_err(ApiError::internal)?;
        let origin = client.origin();
        let login =
            find(&api.logins, parts, &origin).ok_or_else(|| ApiError::unauthorized("not logged in"))?;
        let request = Authenticated { api: api.clone(), login, origin };
        // A cluster that is unavailable or full says nothing about the login.
        if request.login.touch(Instant::now())
            && let Err(error) = request.connect(None).await
            && error.status == StatusCode::UNAUTHORIZED
        {
            return Err(error);
        }
        client.mark_authenticated();
        Ok(request)
    }
}

fn find(logins: &Logins, parts: &Parts, origin: &Origin) -> Option<Arc<Login>> {
    let (name, token) = (cookie_name(origin), parts.headers.get(TOKEN_HEADER)?.to_str().ok()?);
    // Other programs on this host may have set cookies that are not ASCII.
    let headers =
        parts.headers.get_all(COOKIE).iter().map(|header| String::from_utf8_lossy(header.as_bytes()));
    let cookies = headers.collect::<Vec<_>>().join(";");
    let values = cookies.split(';').filter_map(|pair| pair.trim().strip_prefix(&name)?.strip_prefix('='));
    values.map(|cookie| login_id(cookie, token)).find_map(|id| logins.0.lock().get(&id).cloned())
}

/// Nodes on one host need different names. So do both schemes: a plain response cannot replace a `Secure` cookie.
fn cookie_name(origin: &Origin) -> String {
    let prefix = if origin.is_tls { "__Secure-" } else { "" };
    format!("{prefix}phantomdb-{}", origin.own.map_or(0, |own| own.port()))
}

fn set_cookie(origin: &Origin, value: &str, max_age: Duration) -> String {
    let (name, secure) = (cookie_name(origin), if origin.is_tls { "; Secure" } else { "" });
    format!("{name}={value}; Path=/api/v1; Max-Age={}; HttpOnly; SameSite=Strict{secure}", max_age.as_secs())
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct LoginRequest {
    user: String,
    #[serde(default)]
    password: String,
    database: Option<String>,
}

pub(super) async fn create(
    State(api): State<Arc<Api>>,
    ConnectInfo(client): ConnectInfo<Client>,
    JsonBody(request): JsonBody<LoginRequest>,
) -> Result<impl IntoResponse, ApiError> {
    let mut credentials = Credentials::with_password(request.user, request.password, request.database);
    let (listener, origin) = (api.listener()?, client.origin());
    (_, credentials.secret) = Connection::open(&listener, origin.clone(), &credentials, APPLICATION).await?;
    let (cookie, token) = (random_token(), random_token());
    let (user, database, version) = (&credentials.user, &credentials.database, cluster::version::full());
    let body = json!({ "token": token, "user": user, "database": database, "version": version });
    api.logins.insert(Login::new(login_id(&cookie, &token), credentials, Instant::now()))?;
    client.mark_authenticated();
    Ok(([(SET_COOKIE, set_cookie(&origin, &cookie, MAX_AGE))], Json(body)))
}

pub(super) async fn delete(request: Authenticated) -> impl IntoResponse {
    request.api.logins.remove(&request.login);
    (StatusCode::NO_CONTENT, [(SET_COOKIE, set_cookie(&request.origin, "", Duration::ZERO))])
}

impl Credentials {
    pub(super) fn with_password(user: String, password: String, database: Option<String>) -> Credentials {
        let database = database.filter(|name| !name.is_empty()).unwrap_or_else(|| "postgres".to_owned());
        Credentials { user, database, secret: Secret::Password(password) }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn login(id: usize, user: &str, now: Instant) -> Login {
        let credentials = Credentials::with_password(user.to_owned(), String::new(), None);
        Login::new(id.to_be_bytes().to_vec(), credentials, now)
    }

    #[test]
    fn a_login_is_rechecked_and_expires_when_idle_or_old() {
        let start = Instant::now();
        let login = login(0, "ann", start);
        assert!(!login.is_expired(start + IDLE_TIMEOUT / 2) && login.is_expired(start + IDLE_TIMEOUT));
        let rechecks = [1, 60, 61, 120].map(|seconds| login.touch(start + Duration::from_secs(seconds)));
        assert_eq!(rechecks, [false, true, false, true]);
        assert!(!login.is_expired(start + IDLE_TIMEOUT));
        login.touch(start + MAX_AGE);
        assert!(login.is_expired(start + MAX_AGE));
    }

    #[test]
    fn a_role_evicts_only_its_own_logins() {
        let (logins, start) = (Logins::default(), Instant::now());
        logins.insert(login(0, "bob", start)).unwrap();
        for id in 1..=MAX_LOGINS_PER_ROLE + 1 {
            logins.insert(login(id, "ann", start + Duration::from_secs(id as u64))).unwrap();
        }
        let has = |id: usize| logins.0.lock().contains_key(id.to_be_bytes().as_slice());
        assert_eq!([has(0), has(1), has(2)], [true, false, true]);
        logins.expire(start + IDLE_TIMEOUT);
        assert_eq!([has(0), has(2)], [false, true]);
    }
}
