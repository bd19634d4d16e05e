//! The HTTP API: what `sessions` and `scripts` return, who has the `rights` to use it, and what the `node` serves without a login.

mod node;
mod rights;
mod scripts;
mod sessions;

use crate::support;
use reqwest::{Method, RequestBuilder, Response};
use serde_json::{Value, json};
use server::config::Options;
use server::start::Server;
use std::time::Duration;
use tempfile::TempDir;

const POLL_INTERVAL: Duration = Duration::from_millis(20);

struct Node {
    server: Server,
    http: reqwest::Client,
    scheme: &'static str,
    dir: TempDir,
}

impl Node {
    async fn start(change: impl FnOnce(&mut Options)) -> Node {
        let dir = tempfile::tempdir().unwrap();
        let mut options = support::options(&dir.path().join("data"));
        change(&mut options);
        let http = reqwest::Client::builder().no_proxy().build().unwrap();
        Node { server: support::start(options).await, http, scheme: "http", dir }
    }

    async fn insecure() -> Node {
        Node::start(|_| {}).await
    }

    async fn secure() -> Node {
        Node::start(|options| options.insecure = None).await
    }

    fn request(&self, method: Method, path: &str) -> RequestBuilder {
        self.http.request(method, format!("{}://{}{path}", self.scheme, self.server.http_addr))
    }

    fn get(&self, path: &str) -> RequestBuilder {
        self.request(Method::GET, path)
    }

    fn api(&self, method: Method, path: &str, body: &Value) -> RequestBuilder {
        let request = self.request(method, &format!("/api/v1/{path}"));
        request.header("content-type", "application/json").body(body.to_string())
    }

    /// `POST sql` as `postgres`.
    fn script(&self, body: &Value) -> RequestBuilder {
        self.api(Method::POST, "sql", body).basic_auth("postgres", self.server.password.as_deref())
    }

    async fn execute(&self, sql: &str) {
        assert_eq!(outcome(self.script(&json!({ "sql": sql }))).await, "200", "{sql}");
    }

    async fn log_in(&self, user: &str, password: &str) -> Login<'_> {
        let response =
            send(self.api(Method::POST, "login", &json!({ "user": user, "password": password }))).await;
        assert_eq!(response.status(), 200);
        let set_cookie = response.headers()["set-cookie"].to_str().unwrap().to_owned();
        Login { node: self, set_cookie, token: body(response).await["token"].as_str().unwrap().to_owned() }
    }

    /// Waits until the query gives this value.
    async fn until(&self, sql: &str, expected: &str) {
        let client = support::connect(&self.server).await;
        while support::one(&client, sql).await != expected {
            tokio::time::sleep(POLL_INTERVAL).await;
        }
    }

    async fn stop(self) {
        self.server.shutdown().await.unwrap();
    }
}

struct Login<'n> {
    node: &'n Node,
    set_cookie: String,
    token: String,
}

impl Login<'_> {
    fn cookie(&self) -> &str {
        self.set_cookie.split(';').next().unwrap()
    }

    fn api(&self, method: Method, path: &str, body: &Value) -> RequestBuilder {
        self.node
            .api(method, path, body)
            .header("cookie", self.cookie())
            .header("x-phantomdb-token", &self.token)
    }

    async fn post(&self, path: &str, request: &Value) -> Value {
        let response = body(send(self.api(Method::POST, path, request)).await).await;
        assert_eq!(response["error"], Value::Null, "{path}");
        response
    }

    /// The path of a new session.
    async fn session(&self) -> String {
        format!("sessions/{}", self.post("sessions", &json!({})).await["id"].as_str().unwrap())
    }

    /// All events of a query.
    async fn run(&self, session: &str, query: &Value) -> Vec<Value> {
        self.finish(session, self.post(&format!("{session}/run"), query).await).await
    }

    async fn finish(&self, session: &str, mut batch: Value) -> Vec<Value> {
        let mut events = vec![];
        loop {
            events.append(batch["events"].as_array_mut().unwrap());
            if batch["pending"] == false {
                return events;
            }
            batch = self.post(&format!("{session}/next"), &json!({})).await;
        }
    }
}

async fn send(request: RequestBuilder) -> Response {
    request.send().await.unwrap()
}

async fn body(response: Response) -> Value {
    serde_json::from_slice(&response.bytes().await.unwrap()).unwrap()
}

/// The status, and the SQLSTATE of an error.
async fn outcome(request: RequestBuilder) -> String {
    let response = send(request).await;
    let status = response.status().as_u16();
    let body: Value = serde_json::from_slice(&response.bytes().await.unwrap()).unwrap_or_default();
    body["error"]["code"].as_str().map_or(status.to_string(), |code| format!("{status} {code}"))
}

/// The type of each event, or the SQLSTATE of an error, or the state at the end.
fn outline(events: &[Value]) -> String {
    let word = |event: &Value| match event["type"].as_str().unwrap() {
        "error" => event["code"].as_str().unwrap().to_owned(),
        "done" => event["transaction"].as_str().unwrap().to_owned(),
        other => other.to_owned(),
    };
    events.iter().map(word).collect::<Vec<_>>().join(" ")
}
