//! The public card with a tau's name and keys, which its spine (mailbox server) serves.

use serde::Deserialize as _;
use serde_json::Value;

use crate::{Address, TauFormatError, TauPublicKey};

/// The URL path of a card, relative to a tau's address.
pub const CARD_PATH: &str = "/.well-known/tau.json";
/// The maximum size of a card, in bytes.
pub const CARD_BYTES: usize = 8 * 1_024;
/// The longest display name, in code points.
pub const NAME_CHARS: usize = 80;

/// The fields of a card that we use. The card's `inbox` URL is ignored.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct TauCard {
    /// The display name, which the card's owner chose.
    pub name: String,
    /// The key that verifies the tau's envelopes.
    pub sign_key: TauPublicKey,
    /// The key to seal to. A spine does not need it.
    pub box_key: Option<TauPublicKey>,
}

impl TauCard {
    /// Reads the card that was fetched from `address`.
    pub fn parse(body: &[u8], address: &Address) -> Result<Self, TauFormatError> {
        let card: Value =
            serde_json::from_slice(body).map_err(|_| TauFormatError("the card is not JSON"))?;
        if card["v"] != 1 {
            return Err(TauFormatError("the card's version is not 1"));
        }
        if card["address"] != address.as_str() {
            return Err(TauFormatError("the card names another address"));
        }
        Ok(Self {
            name: card["name"].as_str().unwrap_or_default().to_owned(),
            sign_key: TauPublicKey::deserialize(&card["sign_key"])
                .map_err(|_| TauFormatError("the card has no valid sign_key"))?,
            box_key: TauPublicKey::deserialize(&card["box_key"]).ok(),
        })
    }
}
