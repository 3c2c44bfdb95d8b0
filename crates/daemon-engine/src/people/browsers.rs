//! Keeps the browsers that are paired with the phone page, and the code that pairs the next one.
//! Spec: §11 "The phone page"

use messaging_core::code::Code;
use messaging_core::ids::Ulid;
use messaging_core::random::{self, Random};
use messaging_core::time::{Mono, Ms};
use messaging_ipc::methods::web::{Browser, Subscription};
use messaging_ipc::shapes::TaskRole;
use messaging_store::{StoreError, StoreReader, StoreTx};
use serde::{Deserialize, Serialize};
use serde_json::json;

use crate::store::{kv, tasks};
use crate::turn::ctx::{CallError, CallResult, TurnContext};
use crate::turn::input::ConnId;

/// How long a pairing code is valid.
pub(crate) const CODE_MS: u64 = 120_000;
/// How many wrong codes end a pairing.
const TRIES: u8 = 5;
/// Crockford's base 32, which has no letters that look like digits.
const ALPHABET: &[u8; 32] = b"0123456789ABCDEFGHJKMNPQRSTVWXYZ";
/// How long a token lasts without use.
const UNUSED_MS: u64 = 30 * 86_400_000;

/// The page's state that is kept in memory only.
#[derive(Default)]
pub(crate) struct PhonePageState {
    /// The connection on which the server reported that it listens.
    pub(crate) server: Option<ConnId>,
    /// Why the server could not start.
    pub(crate) error: Option<String>,
    pairing: Option<BrowserPairingCode>,
}

impl std::fmt::Debug for PhonePageState {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("Page(…)")
    }
}

struct BrowserPairingCode {
    code: String,
    until: Mono,
    tries_left: u8,
}

impl PhonePageState {
    /// Replaces the pairing code with a new one of 50 bits, and returns it in two groups.
    pub(crate) fn new_code(&mut self, rng: &mut (impl Random + ?Sized), now: Mono) -> String {
        let mut random_group = || {
            let character =
                |byte: u8| ALPHABET.get(usize::from(byte % 32)).copied().map(char::from);
            random::bytes::<5>(rng).into_iter().filter_map(character).collect::<String>()
        };
        let display_code = format!("{}-{}", random_group(), random_group());
        let code = normalize_code(&display_code);
        self.pairing =
            Some(BrowserPairingCode { code, until: now.plus(CODE_MS), tries_left: TRIES });
        display_code
    }

    /// Uses up the code if it is right, and one try if it is not.
    pub(crate) fn redeem_code(&mut self, typed: &str, now: Mono) -> bool {
        let Some(mut pairing) = self.pairing.take().filter(|pairing| now < pairing.until) else {
            return false;
        };
        let is_right = pairing.code == normalize_code(typed);
        pairing.tries_left -= 1;
        self.pairing = Some(pairing).filter(|pairing| !is_right && pairing.tries_left > 0);
        is_right
    }
}

/// Drops separators, and corrects case and look-alike letters.
fn normalize_code(code: &str) -> String {
    let payloads = code.chars().filter(char::is_ascii_alphanumeric);
    let corrected = payloads.map(|character| match character.to_ascii_uppercase() {
        'O' => '0',
        'I' | 'L' => '1',
        other => other,
    });
    corrected.collect()
}

/// A stored browser.
#[derive(Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(crate) struct PairedBrowserRecord {
    pub(crate) view: Browser,
    pub(crate) token_hash: String,
    pub(crate) subscription: Option<Subscription>,
    /// The tasks that it gave. Those that have ended are dropped when it gives the next.
    #[serde(default)]
    pub(crate) tasks: Vec<Ulid>,
}

/// Returns the browsers whose token has not expired.
pub(crate) fn load(
    view: &StoreReader<'_>,
    now: Ms,
) -> Result<Vec<PairedBrowserRecord>, StoreError> {
    let Some(text) = kv::get(view, kv::BROWSERS)? else { return Ok(Vec::new()) };
    let mut browsers: Vec<PairedBrowserRecord> =
        serde_json::from_str(&text).map_err(|_| StoreError::Corrupt)?;
    browsers.retain(|browser| now < browser.view.used_at.plus(UNUSED_MS));
    Ok(browsers)
}

/// Replaces the list of browsers.
pub(crate) fn store(
    tx: &mut StoreTx<'_>,
    browsers: &[PairedBrowserRecord],
) -> Result<(), StoreError> {
    kv::set(tx, kv::BROWSERS, &json!(browsers).to_string())
}

/// Checks that a browser is still paired, because it may have been removed during its request.
///
/// Errors: `forbidden`.
pub(crate) fn check_still_paired(cx: &TurnContext<'_, '_>, token_hash: &str) -> CallResult<()> {
    if load(cx.tx, cx.wall())?.iter().any(|browser| browser.token_hash == token_hash) {
        Ok(())
    } else {
        Err(CallError::refused(Code::Forbidden, "this browser is no longer paired"))
    }
}

/// Records that a browser gave a task, so that unpairing it can cancel the task.
pub(crate) fn add_task(
    cx: &mut TurnContext<'_, '_>,
    token_hash: &str,
    task: Ulid,
) -> Result<(), StoreError> {
    let open_tasks = tasks::open(cx.tx, TaskRole::Requester)?;
    let mut browsers = load(cx.tx, cx.wall())?;
    for browser in browsers.iter_mut().filter(|browser| browser.token_hash == token_hash) {
        browser.tasks.retain(|id| open_tasks.iter().any(|row| row.id == *id));
        browser.tasks.push(task);
    }
    store(cx.tx, &browsers)
}
