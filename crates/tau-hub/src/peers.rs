//! Requests to other taus' hosts. Peers choose those hosts, so only public addresses are contacted.

use std::time::Duration;

use messaging_core::code::Code;
use messaging_egress::{EgressRequest, EgressResponse, HttpRequestError, WAIT};
use messaging_tau::{Address, CARD_BYTES, CARD_PATH, INBOX_PATH, TauCard};
use serde_json::Value;

use crate::{TauHubError, TauNode};

const CARD_TIME: Duration = Duration::from_secs(5);

/// Fetches a card that has both keys.
///
/// Errors: `unknown_address`, with the reason.
pub async fn fetch_card(node: &TauNode, address: &Address) -> Result<TauCard, TauHubError> {
    let fetch = async {
        let reply = send_request(node, address, CARD_PATH, None, CARD_TIME)
            .await
            .map_err(|why| why.description().to_owned())?;
        if reply.status != 200 {
            return Err(format!("its host answered with status {}", reply.status));
        }
        let card = TauCard::parse(&reply.body, address).map_err(|why| why.to_string())?;
        card.box_key.and(Some(card)).ok_or_else(|| "the card has no valid box_key".to_owned())
    };
    fetch.await.map_err(|why| {
        let remedy = if address.is_local() && !node.variables.insecure {
            "for a tau on this machine, set TAU_NET_ALLOW_INSECURE=1."
        } else {
            "check the address, and that its owner has published a card."
        };
        TauHubError::new(Code::UnknownAddress, format!("no tau was found at {address}: {why}"))
            .with_remedy(remedy)
    })
}

/// Posts an envelope to its recipient's spine.
pub(crate) async fn post(
    node: &TauNode,
    address: &Address,
    envelope: &Value,
) -> Result<EgressResponse, HttpRequestError> {
    send_request(node, address, INBOX_PATH, Some(envelope), WAIT).await
}

async fn send_request(
    node: &TauNode,
    address: &Address,
    path: &str,
    body: Option<&Value>,
    wait: Duration,
) -> Result<EgressResponse, HttpRequestError> {
    let insecure = node.variables.insecure;
    let url = address.base_url(insecure) + path;
    let request = match body {
        Some(body) => {
            EgressRequest::with_method_and_url("POST", &url)?.with_json_body(body.to_string())
        }
        None => EgressRequest::with_method_and_url("GET", &url)?,
    };
    request
        .with_response_limit(CARD_BYTES)
        .send_to_untrusted(insecure && address.is_local(), &node.trust, wait)
        .await
}
