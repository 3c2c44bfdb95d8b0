//! Requests to the account service, sent directly without a proxy.
//! Spec: §2, §15.2, §7, §15.10

use std::time::Duration;

use messaging_egress::{Reply, Request, Trust, Unanswered, WAIT};

/// The HTTP client for the account service. It verifies the server against the system's
/// certificates.
#[derive(Debug, Default)]
pub(crate) struct Egress {
    trust: Trust,
}

impl Egress {
    /// Sends a `GET`.
    pub(crate) async fn get(&self, url: &str) -> Result<Reply, Unanswered> {
        self.get_within(url, WAIT).await
    }

    /// Sends a `GET` with the timeout `wait`.
    pub(crate) async fn get_within(&self, url: &str, wait: Duration) -> Result<Reply, Unanswered> {
        self.ask(&Request::get(url)?, wait).await
    }

    /// Sends a form with `POST`.
    pub(crate) async fn post(&self, url: &str, form: &[(&str, &str)]) -> Result<Reply, Unanswered> {
        self.ask(&Request::post(url, form.iter().copied())?, WAIT).await
    }

    async fn ask(&self, request: &Request, wait: Duration) -> Result<Reply, Unanswered> {
        let way = async {
            let stream = messaging_egress::connect(request.host(), request.port()).await;
            stream.map_err(|_| Unanswered::Unreachable)
        };
        request.ask(way, &self.trust, wait).await
    }
}
