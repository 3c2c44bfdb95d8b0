//! The client for this tau's spine. The person chooses its URL, so it may be a private address.

use std::time::{Duration, SystemTime};

use messaging_core::code::Code;
use messaging_core::input;
use messaging_egress::{
    EgressRequest, HttpRequestError, ProxySettings, TlsTrustStore, WAIT, connect,
};
use messaging_tau::{Address, CARD_PATH, ENVELOPE_BYTES, TauCard, TauIdentity, TauPublicKey};
use serde::Deserialize;
use serde_json::{Value, json};
use tokio::net::TcpStream;
use tokio_tungstenite::tungstenite::client::IntoClientRequest as _;
use tokio_tungstenite::tungstenite::protocol::WebSocketConfig;
use tokio_tungstenite::{
    Connector, MaybeTlsStream, WebSocketStream, client_async_tls_with_config, tungstenite,
};

use crate::{TauHubError, TauNode, store};

/// How many envelopes one fetch returns at most.
pub(crate) const BATCH: usize = 50;

pub(crate) type TauSpineWebSocket = WebSocketStream<MaybeTlsStream<TcpStream>>;

/// This tau's spine and its access token.
pub struct TauSpineClient {
    pub(crate) url: String,
    pub(crate) token: String,
    trust: TlsTrustStore,
    proxies: ProxySettings,
}

/// The spine's health report.
#[derive(Clone, Debug, Deserialize)]
pub struct TauSpineHealthReport {
    /// The tau's address.
    pub address: Address,
    /// Whether a card is published.
    pub card: bool,
    /// The spine's clock, from the `Date` header.
    #[serde(skip)]
    pub date: Option<SystemTime>,
}

/// An envelope in the spine's mailbox. Nothing in it is trusted.
#[derive(Debug, Deserialize)]
pub(crate) struct TauSpineMailboxEntry {
    pub(crate) seq: i64,
    #[serde(default)]
    pub(crate) envelope: Value,
}

impl TauSpineClient {
    /// Validates a URL as typed. Without a scheme it defaults to HTTPS, except for localhost.
    pub(crate) fn new(
        typed: &str,
        token: &str,
        trust: TlsTrustStore,
        proxies: ProxySettings,
    ) -> Result<Self, TauHubError> {
        let url_input = input::value(typed);
        let has_prefix = |prefix: &str| {
            url_input.get(..prefix.len()).is_some_and(|start| start.eq_ignore_ascii_case(prefix))
        };
        // Do not include the URL in the error, because an invalid one may contain a password.
        let invalid_url_error = |why: &str| {
            TauHubError::invalid(
                format!("the spine's URL {why}"),
                "use a URL such as https://tau.example.com.",
            )
        };
        let address = Address::from_user_input(url_input)
            .map_err(|_| invalid_url_error("is not a host name with an optional port"))?;
        if has_prefix("http://") && !address.is_local() {
            return Err(invalid_url_error("may use http only for localhost or 127.0.0.1"));
        }
        if token.is_empty() || !token.bytes().all(|byte| (b' '..=b'~').contains(&byte)) {
            return Err(TauHubError::invalid(
                "the spine's token is not one line of ASCII text",
                "use the value of the spine's HUB_TOKEN.",
            ));
        }
        Ok(Self {
            url: address.base_url(!has_prefix("https://")),
            token: token.to_owned(),
            trust,
            proxies,
        })
    }

    /// Asks for the spine's state.
    ///
    /// Errors, here and below: `forbidden` for a wrong token; `relay_unavailable` for anything else.
    pub async fn health(&self) -> Result<TauSpineHealthReport, TauHubError> {
        let (body, date) = self.call("GET", "/hub/health", None, WAIT).await?;
        Ok(TauSpineHealthReport { date, ..self.read(&body)? })
    }

    /// Returns the signing key of the card that is published, if there is one.
    pub async fn published_key(&self) -> Result<Option<TauPublicKey>, TauHubError> {
        let health = self.health().await?;
        if !health.card {
            return Ok(None);
        }
        let (card, _) = self.call("GET", CARD_PATH, None, WAIT).await?;
        let card = TauCard::parse(card.to_string().as_bytes(), &health.address);
        card.map(|card| Some(card.sign_key))
            .map_err(|_| self.unavailable_error("its card is invalid"))
    }

    /// Publishes the card, and stores this tau's address as the spine reports it.
    pub async fn publish_card(
        &self,
        node: &TauNode,
        name: &str,
        identity: &TauIdentity,
    ) -> Result<Address, TauHubError> {
        let address = self.health().await?.address;
        let card =
            json!({"name": name, "sign_key": identity.sign_key(), "box_key": identity.box_key()});
        self.call("PUT", "/hub/card", Some(card), WAIT).await?;
        node.write(|tx| Ok(store::set_address(tx, &address)?))?;
        Ok(address)
    }

    /// Fetches the oldest envelopes, and waits up to `seconds` for one.
    ///
    /// Always fetches from the start, because the spine deletes acknowledged envelopes and a new
    /// spine counts from 1 again.
    pub(crate) async fn fetch_updates(
        &self,
        seconds: u8,
    ) -> Result<Vec<TauSpineMailboxEntry>, TauHubError> {
        let path = format!("/hub/updates?after=0&timeout={seconds}&limit={BATCH}");
        let (body, _) =
            self.call("GET", &path, None, WAIT + Duration::from_secs(seconds.into())).await?;
        self.read(&body["updates"])
    }

    pub(crate) async fn ack(&self, seqs: &[i64]) -> Result<(), TauHubError> {
        self.call("POST", "/hub/ack", Some(json!({"seqs": seqs})), WAIT).await.map(drop)
    }

    /// Opens the WebSocket on which the spine announces mail. Returns `None` if the spine has none.
    pub(crate) async fn open_notification_socket(
        &self,
    ) -> Result<Option<TauSpineWebSocket>, TauHubError> {
        let target = EgressRequest::with_method_and_url("GET", &self.url)
            .map_err(|why| self.unavailable_error(why.description()))?;
        let open = async {
            let mut request =
                format!("{}/hub/ws", self.url.replacen("http", "ws", 1)).into_client_request()?;
            request
                .headers_mut()
                .insert("Authorization", format!("Bearer {}", self.token).parse()?);
            request.headers_mut().insert("User-Agent", messaging_egress::USER_AGENT.parse()?);
            let tls = if target.is_secure() {
                Connector::Rustls(
                    self.trust
                        .config()
                        .await
                        .map_err(|_| std::io::Error::other("no trusted certificates"))?,
                )
            } else {
                Connector::Plain
            };
            let socket_config = WebSocketConfig::default()
                .read_buffer_size(4_096)
                .max_message_size(Some(4_096))
                .max_frame_size(Some(4_096));
            client_async_tls_with_config(
                request,
                connect_to_spine(&self.proxies, &target).await?,
                Some(socket_config),
                Some(tls),
            )
            .await
        };
        match tokio::time::timeout(WAIT, open).await {
            Ok(Ok((socket, _))) => Ok(Some(socket)),
            Ok(Err(tungstenite::Error::Http(answer))) => match answer.status().as_u16() {
                404 | 426 => Ok(None),
                status => Err(self.status_error(status)),
            },
            _ => Err(self.unavailable_error("the doorbell could not be opened")),
        }
    }

    async fn call(
        &self,
        method: &str,
        path: &str,
        body: Option<Value>,
        wait: Duration,
    ) -> Result<(Value, Option<SystemTime>), TauHubError> {
        let send_request = async {
            let request =
                EgressRequest::with_method_and_url(method, &format!("{}{path}", self.url))?;
            let mut request = request
                .with_bearer_token(&self.token)?
                .with_response_limit((BATCH + 1) * (ENVELOPE_BYTES + 256));
            if let Some(body) = body {
                request = request.with_json_body(body.to_string());
            }
            let connection = async {
                connect_to_spine(&self.proxies, &request)
                    .await
                    .map_err(|_| HttpRequestError::Unreachable)
            };
            request.send(connection, &self.trust, wait).await
        };
        match send_request.await.map_err(|why| self.unavailable_error(why.description()))? {
            reply if reply.status == 200 => {
                Ok((serde_json::from_slice(&reply.body).unwrap_or_default(), reply.date))
            }
            reply => Err(self.status_error(reply.status)),
        }
    }

    fn read<T: for<'de> Deserialize<'de>>(&self, value: &Value) -> Result<T, TauHubError> {
        T::deserialize(value).map_err(|_| self.unavailable_error("its answer is not a tau spine's"))
    }

    fn status_error(&self, status: u16) -> TauHubError {
        match status {
            401 => TauHubError::new(
                Code::Forbidden,
                format!("the spine at {} refused the token", self.url),
            )
            .with_remedy("repeat `messaging tau init` with the spine's HUB_TOKEN in --token-file."),
            503 => self.unavailable_error("it answered with status 503; it may have no HUB_TOKEN"),
            _ => self.unavailable_error(&format!("it answered with status {status}")),
        }
    }

    fn unavailable_error(&self, why: &str) -> TauHubError {
        TauHubError::new(
            Code::RelayUnavailable,
            format!("cannot use the spine at {}: {why}", self.url),
        )
        .with_remedy("check the URL, any HTTPS_PROXY, and that the spine is running.")
    }
}

/// Connects to the spine, through the proxy unless that exempts it.
async fn connect_to_spine(
    proxies: &ProxySettings,
    to: &EgressRequest,
) -> std::io::Result<TcpStream> {
    match proxies.open_tunnel(to.host(), to.port()).await {
        Ok(Some(stream)) => Ok(stream),
        Ok(None) => connect(to.host(), to.port()).await,
        Err(_) => Err(std::io::ErrorKind::ConnectionRefused.into()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_url_is_read_as_typed_and_the_token_leaves_this_machine_only_over_tls() {
        let url = |typed| {
            TauSpineClient::new(typed, "token", TlsTrustStore::default(), ProxySettings::default())
                .map(|spine| spine.url)
                .ok()
        };
        for (typed, read) in [
            (" HTTPS://Tau.Example/ ", Some("https://tau.example")),
            ("tau.example:8443", Some("https://tau.example:8443")),
            ("127.0.0.1:8787", Some("http://127.0.0.1:8787")),
            ("https://localhost", Some("https://localhost")),
            ("http://tau.example", None),
            ("https://user:secret@tau.example", None),
        ] {
            assert_eq!(url(typed).as_deref(), read, "{typed}");
        }
    }
}
