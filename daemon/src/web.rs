//! Asks the account service for the engine: one task for each request, ended within 10 s.
//!
//! Spec: §2, §15.9
//!
//! It leaves this machine as the relay link does: past the same proxies, by the same certificates. Nothing of a request or
//! an answer is logged: both may hold what is worth a token.

use messaging_daemon_engine::In;
use messaging_directory_client::{WebAnswer, WebAsk, WebId};
use messaging_egress::{Request, Unanswered, WAIT};
use tokio::runtime::Handle;

use crate::connector::Connector;
use crate::owner::Inbox;

/// Carries requests out.
pub(crate) struct Web {
    runtime: Handle,
    inbox: Inbox,
    ways: Connector,
}

impl Web {
    pub(crate) fn new(runtime: Handle, inbox: Inbox, ways: Connector) -> Self {
        Self { runtime, inbox, ways }
    }

    /// Begins a request; its end comes as [`In::Answered`].
    pub(crate) fn begin(&self, id: WebId, ask: WebAsk) {
        let inbox = self.inbox.clone();
        let ways = self.ways.clone();
        self.runtime.spawn(async move {
            let answer = answer(&ask, &ways).await;
            // A daemon that is gone needs no word.
            let _ = inbox.put(In::Answered { id, answer }).await;
        });
    }
}

/// Carries one request out. None when no answer came in time.
pub(crate) async fn answer(ask: &WebAsk, ways: &Connector) -> Option<WebAnswer> {
    carry(ask, ways).await.ok()
}

async fn carry(ask: &WebAsk, ways: &Connector) -> Result<WebAnswer, Unanswered> {
    let request = match &ask.form {
        None => Request::get(&ask.url)?,
        Some(form) => Request::post(&ask.url, form.iter().map(|(name, value)| (name, value)))?,
    };
    let way = async {
        let stream = ways.connect(request.host(), request.port(), request.is_secure()).await;
        stream.map_err(|_| Unanswered::Unreachable)
    };
    let reply = request.ask(way, &ways.trust, WAIT).await?;
    let status = reply.status;
    let retry_after_ms = reply.retry_after_ms;
    let body = reply.body;
    Ok(WebAnswer { status, retry_after_ms, body })
}

#[cfg(test)]
mod tests;
