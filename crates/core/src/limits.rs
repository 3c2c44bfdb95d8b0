//! Every constant of the protocol, with its unit.
//! Spec: §2
//!
//! A section number marks a value that the protocol's specification fixes. The other values are
//! this implementation's choice.

/// Deepest nesting of a JSON value; the outermost container is 1. §2
pub const JSON_DEPTH: usize = 32;
/// Largest relay frame after `hello`, bytes.
pub const FRAME_BYTES: usize = 1_048_576;
/// Largest relay frame before `hello`, bytes. §7
pub const PRE_AUTH_FRAME_BYTES: usize = 32_768;
/// Largest frame from a relay to a client: one full page of entries.
pub const ROSTER_FRAME_BYTES: usize = 4_259_840;
/// Largest envelope excluding its body, bytes of JCS.
pub const HEADER_BYTES: usize = 4_096;
/// Largest payload before sealing, bytes of JCS.
pub const PLAINTEXT_BYTES: usize = 524_288;
/// Longest sealed body, base64url characters: `PLAINTEXT_BYTES` + tag.
pub const BODY_CHARS: usize = 699_072;
/// Largest presence payload, bytes of JCS. §6.5
pub const PRESENCE_BYTES: usize = 65_536;
/// Minimum interval between a device's presence updates, ms. §6.5
pub const PRESENCE_INTERVAL_MS: u64 = 2_000;
/// Maximum interval between presence updates while connected, ms. §6.5
pub const PRESENCE_HEARTBEAT_MS: u64 = 60_000;
/// Burst limit for presence updates.
pub const PRESENCE_BURST: u64 = 5;
/// Most sessions in one presence update.
pub const PRESENCE_SESSIONS: usize = 256;
/// Longest `repo`, `branch`, `doing`, UTF-16 units.
pub const PRESENCE_TEXT: usize = 200;
/// Most feature names that a presence update or a session may list.
pub const FEATURES: usize = 16;
/// Longest feature name, UTF-16 units.
pub const FEATURE_CHARS: usize = 64;
/// Maximum lifetime of an envelope or an invite, ms (7 days). §4
pub const TTL_MS: u64 = 604_800_000;
/// Tolerated clock skew, ms (5 minutes).
pub const CLOCK_SKEW_MS: u64 = 300_000;
/// Most roster entries in one page. §7
pub const ROSTER_PAGE_ENTRIES: usize = 256;
/// Largest roster entry, bytes of JCS. §7
pub const ROSTER_ENTRY_BYTES: usize = 16_384;
/// Most unexpired envelopes from one sender waiting for one recipient. §7
pub const QUEUE_PER_SENDER: u64 = 1_000;
/// Most unexpired envelopes waiting for one recipient. §7
pub const QUEUE_PER_MACHINE: u64 = 10_000;
/// Most bytes waiting for one recipient. §7
pub const QUEUE_BYTES_PER_MACHINE: u64 = 268_435_456;
/// Most unacknowledged deliveries from one sender on one connection. §7
pub const DELIVERY_WINDOW: usize = 64;
/// Delay before the first redelivery, ms. §7
pub const REDELIVER_MIN_MS: u64 = 10_000;
/// Longest wait between redeliveries, ms. §7
pub const REDELIVER_MAX_MS: u64 = 60_000;
/// Most frames that a device may send per minute. §7
pub const RELAY_FRAMES_PER_MINUTE: u64 = 600;
/// Most bytes that a device may send per minute. §7
pub const RELAY_BYTES_PER_MINUTE: u64 = 33_554_432;
/// Most frames up to and including `hello`. §7
pub const PRE_AUTH_FRAMES: u32 = 8;
/// Time allowed from connecting to a valid `hello`, ms. §7
pub const HELLO_TIMEOUT_MS: u64 = 10_000;
/// Largest `recv.ack` frame that is exempt from rate limits when it acknowledges a delivery, bytes.
/// §7
pub const RECV_ACK_FREE_BYTES: usize = 128;
/// Most teams created per hour per client address.
pub const GENESIS_PER_HOUR: u64 = 10;
/// Most mail messages accepted from one device per minute. §8.3
pub const INBOUND_PER_MACHINE_PER_MINUTE: u64 = 60;
/// Most messages between two agents within the loop guard's window.
pub const LOOP_GUARD_MAX: u32 = 30;
/// The loop guard's window, ms.
pub const LOOP_GUARD_WINDOW_MS: u64 = 600_000;
/// Follow-ups kept on a task record. §6.1
pub const TASK_FOLLOW_UPS: usize = 20;
/// A task that is waiting for input ends after this long, ms. §6.3
pub const TASK_INPUT_TIMEOUT_MS: u64 = 86_400_000;
/// Most grants in a delegation chain. §6.7
pub const DELEGATION_DEPTH: usize = 4;
/// Largest delegation chain, bytes of JCS. §6.7
pub const DELEGATION_BYTES: usize = 8_192;
/// Most scope labels on a delegation grant.
pub const DELEGATION_SCOPES: usize = 8;
/// Longest chat message, UTF-16 units.
pub const CHAT_CHARS: usize = 8_000;
/// Most persons in a channel, creator included. §12
pub const CHANNEL_PERSONS: usize = 32;
/// Most channels stored on a device. §6.8
pub const CHANNELS: usize = 200;
/// Longest message request, UTF-16 units. §5
pub const REQUEST_CHARS: usize = 500;
/// Most persons to whom one sender may send message requests per day. §15.10
pub const REQUESTS_PER_DAY: u64 = 20;
/// Most chat messages from agents to one person per hour. §6.9
pub const A2H_PER_HOUR: u64 = 30;
/// Most chat messages from agents to one person per day. §6.9
pub const A2H_PER_DAY: u64 = 100;
/// Largest consent grant, bytes of JCS.
pub const GRANT_BYTES: usize = 2_048;
/// Most consent grants stored per person.
pub const GRANTS_PER_PERSON: usize = 2_000;
/// Most consent grants in one sync between a person's own devices. §5
pub const GRANTS_PER_SYNC: usize = 100;
/// Largest contact card, bytes of JCS.
pub const CARD_BYTES: usize = 2_048;
/// Maximum trust duration, ms (90 days). §6.9
pub const TRUST_MAX_MS: u64 = 7_776_000_000;
/// Default trust duration, ms (30 days). §6.9
pub const TRUST_DEFAULT_MS: u64 = 2_592_000_000;
/// Most requests from one person that can wait for approval.
pub const HELD_PER_SENDER: usize = 20;
/// Most requests that can wait for approval in total.
pub const HELD_TOTAL: usize = 200;
/// Most current devices of a hosted person. §15.5
pub const DEVICES_PER_PERSON: usize = 10;
/// Largest device log entry, bytes of JCS. §15.3
pub const LOG_ENTRY_BYTES: usize = 16_384;
/// Largest keys statement, bytes of JCS. §15.4
pub const KEYS_STATEMENT_BYTES: usize = 1_024;
/// Maximum lifetime of a binding token, s. §15.2
pub const JELLY_TOKEN_LIFE_S: u64 = 900;
/// How far in the future a token's issue time may be, ms. §15.2
pub const JELLY_IAT_AHEAD_MS: u64 = 60_000;
/// Lifetime of a link request, ms. §15.3
pub const LINK_TTL_MS: u64 = 600_000;
/// Most persons in one directory lookup. §7
pub const DIR_LOOKUP_PERSONS: usize = 64;
/// Most results of a directory search. §7
pub const DIR_SEARCH_RESULTS: usize = 25;
/// Most persons that a device may watch for changes. §7
pub const WATCH_PERSONS: usize = 500;
/// Shortest time between epochs, ms. §15.10
pub const EPOCH_MIN_MS: u64 = 5_000;
/// Longest time between epochs, ms. §15.10
pub const EPOCH_HEARTBEAT_MS: u64 = 600_000;
/// Maximum age of cached directory data when sending a first message to a person, ms. §15.9
pub const DIR_FRESH_FIRST_MS: u64 = 600_000;
/// Maximum age of cached directory data for later messages, ms. §15.9
pub const DIR_FRESH_MS: u64 = 86_400_000;
/// A device renews its attestation after this long, ms. §15.9
pub const ATTEST_AFTER_MS: u64 = 2_592_000_000;
/// How often a device checks what the directory publishes about its own person, ms. §15.9
pub const SELF_MONITOR_MS: u64 = 3_600_000;
/// How often a directory polls the account service for deletions, ms.
pub const DELETION_POLL_MS: u64 = 21_600_000;
/// After a long gap in deletion polling, the directory erases persons who were inactive for this
/// many days.
pub const DORMANT_DAYS: u64 = 180;
/// Most envelopes per day to a person who has not written to the sender.
pub const UNSOLICITED_PER_PAIR_PER_DAY: u64 = 20;
/// Most recipients of unsolicited envelopes per day.
pub const UNSOLICITED_TARGETS_PER_DAY: usize = 50;
/// Most parts of a message or artifact.
pub const PARTS_PER_MESSAGE: usize = 100;
/// Longest `messageId`, `contextId`, `artifactId`, UTF-16 units.
pub const A2A_ID_CHARS: usize = 128;
/// Largest message metadata at send, bytes of JCS. §8.2
pub const METADATA_BYTES: usize = 16_384;
/// Longest reason of a cancel, UTF-16 units.
pub const CANCEL_REASON_CHARS: usize = 2_000;
/// Longest ticket, card or link text, characters.
pub const TICKET_CHARS: usize = 4_096;
/// Longest message of a nack, UTF-16 units.
pub const NACK_MESSAGE_CHARS: usize = 200;
/// Longest relay URL, characters.
pub const RELAY_URL_CHARS: usize = 512;
/// Maximum delay before the first reconnect, ms. §7
pub const BACKOFF_MIN_MS: u64 = 500;
/// Longest reconnect wait, ms.
pub const BACKOFF_MAX_MS: u64 = 30_000;
/// A relay pings this often, ms.
pub const KEEP_ALIVE_PING_MS: u64 = 30_000;
/// A connection is considered dead after this long without traffic, ms.
pub const KEEP_ALIVE_DEAD_MS: u64 = 90_000;
/// A replaced encryption key is kept this long, ms. §4
pub const KEY_RETENTION_MS: u64 = TTL_MS + 2 * CLOCK_SKEW_MS;
/// Most encryption keys kept in addition to the current one.
pub const RETAINED_KEYS: usize = 16;
/// Most envelope ids from one sender that a relay remembers to detect duplicates. Spec: §7
pub const SEEN_PER_SENDER: u64 = 200_000;
/// Most envelope ids in total that a relay remembers to detect duplicates. Spec: §7
pub const SEEN_TOTAL: u64 = 5_000_000;

/// A full envelope in its frame stays under the frame limit. Spec: §2
const _: () = assert!(BODY_CHARS + HEADER_BYTES + 256 < FRAME_BYTES);
const _: () = assert!(BODY_CHARS == (PLAINTEXT_BYTES + 16) * 4 / 3);
const _: () = assert!(ROSTER_FRAME_BYTES == ROSTER_PAGE_ENTRIES * ROSTER_ENTRY_BYTES + 65_536);
const _: () = assert!(ROSTER_ENTRY_BYTES + 1_024 < PRE_AUTH_FRAME_BYTES);
