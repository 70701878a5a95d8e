//! The `ureq` that the client of 7d59e481's `event_store` example is compiled against.
//!
//! That client sends an empty POST without a length, so `ureq` uses chunked encoding. The example's
//! axum server can respond before the final chunk arrives. It then closes the connection, and the
//! client's next request fails. The race does not involve tachometer, and 820434d fixed it in the
//! example. The frozen copy cannot be fixed, so this wrapper gives each POST a length.

use http::{Method, Request, Response};
use ureq::config::{Config, ConfigBuilder};
pub use ureq::http;
use ureq::typestate::AgentScope;

pub struct Agent(ureq::Agent);

impl Agent {
    pub fn config_builder() -> ConfigBuilder<AgentScope> {
        ureq::Agent::config_builder()
    }

    pub fn run(&self, request: Request<impl Body>) -> Result<Response<ureq::Body>, ureq::Error> {
        if request.method() == Method::POST {
            self.0.run(request.map(Body::into_string))
        } else {
            self.0.run(request)
        }
    }
}

impl From<Config> for Agent {
    fn from(config: Config) -> Self {
        Self(config.into())
    }
}

/// The request bodies that the client sends.
pub trait Body: ureq::AsSendBody {
    fn into_string(self) -> String;
}

impl Body for () {
    fn into_string(self) -> String {
        String::new()
    }
}

impl Body for String {
    fn into_string(self) -> String {
        self
    }
}

pub fn an_empty_post_has_a_length() -> super::Result {
    let server = released::server::Server::start(|_| (200, "", Vec::new()))?;
    let agent = Agent::from(Agent::config_builder().proxy(None).build());
    agent.run(Request::post(server.url("/")).body(())?)?;
    let request = &server.requests()[0];
    assert_eq!(request.header("content-length"), Some("0"));
    assert_eq!(request.header("transfer-encoding"), None);
    Ok(())
}
