//! The table of settings. The daemon's reader, `messaging config` and `docs/reference/settings.md` all follow from it.
//! Spec: §8.5

use AllowedSettingValues::{Membership, Number, Other, Switch, Words};
use messaging_core::file;

/// One key of `config.json`.
#[derive(Clone, Copy, Debug)]
pub struct SettingSpec {
    /// The key, as a dotted path.
    pub key: &'static str,
    /// The value that applies while the file has none, as JSON; `null` if there is none.
    pub default: &'static str,
    /// The valid values.
    pub values: AllowedSettingValues,
    /// What the setting does, as Markdown for the manual.
    pub meaning: &'static str,
}

/// The valid values of a setting.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum AllowedSettingValues {
    /// Written when the device joins. `messaging config set` refuses it.
    Membership,
    /// `true` or `false`.
    Switch,
    /// A whole number.
    Number {
        /// The words after "a number", such as " of days".
        unit: &'static str,
        /// The smallest valid value, apart from 0 if that has a special meaning.
        min: u64,
        /// The greatest value.
        max: u64,
        /// What 0 is for, if it is special.
        zero: Option<&'static str>,
    },
    /// One of these words, in any case.
    Words(&'static [&'static str]),
    /// A value that the reader checks itself, described in words.
    Other(&'static str),
}

impl AllowedSettingValues {
    /// Describes the valid values, as a phrase that follows "expected" in an error message.
    #[must_use]
    pub fn describe(self) -> String {
        match self {
            Membership => "the value that was written when this device joined".to_owned(),
            Switch => "true or false".to_owned(),
            Number { unit, min, max, zero } => {
                let range = match (min, max) {
                    (0, u64::MAX) => String::new(),
                    (0, _) => format!(" up to {max}"),
                    _ => format!(" from {min} to {max}"),
                };
                let zero_meaning_suffix =
                    zero.map(|meaning| format!(", or 0 {meaning}")).unwrap_or_default();
                format!("a number{unit}{range}{zero_meaning_suffix}")
            }
            Words([others @ .., last]) => format!("{} or {last}", others.join(", ")),
            Words([]) => "no value".to_owned(),
            Other(words) => words.to_owned(),
        }
    }
}

const fn number_range(unit: &'static str, min: u64, max: u64) -> AllowedSettingValues {
    Number { unit, min, max, zero: None }
}

const fn optional_limit(unit: &'static str, max: u64) -> AllowedSettingValues {
    Number { unit, min: 0, max, zero: Some("for no limit") }
}

const fn day_range(min: u64) -> AllowedSettingValues {
    number_range(" of days", min, 365)
}

/// Declares a constant for each row, and the lists of all rows and keys. A row's comment is its text in the manual.
macro_rules! settings {
    ($($(#[doc = $meaning:literal])+ $name:ident = $key:literal, $default:literal, $values:expr;)*) => {
        $(pub(super) const $name: SettingSpec =
            SettingSpec { key: $key, default: $default, values: $values, meaning: concat!($($meaning),+) };)*

        /// Every setting that this version reads.
        pub const SETTINGS: &[SettingSpec] = &[$($name),*];
        pub(super) const KEYS: &[&str] = &[$($key),*];
    };
}

settings! {
    /// The team's relay; none for a personal team. `messaging team relay` changes it.
    RELAY = "relay", "null", Membership;
    /// The [pin](../teams/hosting.md) of the only key to accept from the relay.
    RELAY_KEY = "relayKey", "null", Membership;
    /// The [route](networks.md#routes) by which to reach the relay. It needs `relayKey`.
    RELAY_ROUTE = "relayRoute", "null", Membership;
    /// The name of this device's person.
    PERSON = "person", "null", Membership;
    /// This device's name.
    LABEL = "label", "null", Membership;
    /// The team to [recover](../users/backup.md#restore-without-the-database) when the database is lost. It is written when
    /// the device joins.
    TEAM_ID = "teamId", "null", Other("the id that a teammate's `messaging status --verbose` shows");
    /// `directory` in a home that permanently belongs to a key directory. A home with `relay` or `person` is in a
    /// team instead.
    REALM_KIND = "realm.kind", "null", Membership;
    /// The key directory's relay.
    REALM_URL = "realm.url", "null", Membership;
    /// The issuer of the directory's sign-in tokens.
    REALM_ISSUER = "realm.issuer", "null", Membership;
    /// The audience of those tokens.
    REALM_RESOURCE = "realm.resource", "null", Membership;
    /// The directory's pinned key.
    REALM_KEY = "realm.key", "null", Membership;
    /// The organisation's email domains.
    REALM_ORG_DOMAINS = "realm.orgDomains", "null", Membership;
    /// `jelly` if a [supervising host](../implementers/supervising.md) runs this home.
    DEPLOYMENT = "deployment", "null", Membership;
    /// The most unread messages from one other device that the inbox holds. Between sessions of this daemon: the most unread
    /// messages that one session may have from one sender.
    QUOTA_ITEMS = "inbound.quota.items", "1000", optional_limit("", 100_000);
    /// The most that those messages may total. Another device's read messages count too, for `retention.readDays`.
    QUOTA_BYTES = "inbound.quota.bytes", "67108864", optional_limit(" of bytes", 1 << 40);
    /// What the team and the relay may read about a session.
    SHARE = "presence.share", "[]", Other(r#"a list of "repo", "branch" and "doing", such as '["repo"]'"#);
    /// Whether to wake an agent through an OpenCode service that `service.json` names. Leave it: our
    /// OpenCode plugin wakes its agent by itself, and OpenCode 1.19.5 has no such service.
    WAKE_BRIDGE = "wake.bridge", "true", Switch;
    /// The [commands that start agents](../users/daemon.md#start-an-agent-when-mail-arrives) when mail arrives.
    WAKE_HOSTS = "wake.hosts", "{}", Other(r#"for each agent name, {"kind": "command", "argv": ["/absolute/path", …]}"#);
    /// Whether to refuse messages that contain a credential. This device's own keys are always refused.
    REFUSE_SECRETS = "outbound.refuseSecrets", "true", Switch;
    /// How many messages this device's agents may send in one message chain without human input. It [stops
    /// loops](../decisions/0012-loop-protection.md).
    CAUSAL_LIMIT = "outbound.causalLimit", "200", optional_limit("", 100_000);
    /// How many messages and task requests one session may send in a minute to sessions of the same daemon; more is
    /// `rate_limited`. Task updates and cancellations are not counted.
    PER_MINUTE = "local.perMinute", "240", optional_limit("", 1_000_000);
    /// How many messages one agent may send in ten minutes to one other agent of the same daemon; more is
    /// `loop_guard`. The default is enough for 200 messages a minute among 50 agents.
    /// `outbound.causalLimit` applies too, so raise it for agents that work for long without a prompt.
    PAIR_LIMIT = "local.pairLimit", "60", optional_limit("", 1_000_000);
    /// How many [workers](../users/workers.md) may run at once.
    MAX_WORKERS = "workers.max", "16", Number { unit: "", min: 0, max: 100, zero: Some("to forbid workers") };
    /// How long an agent without a terminal waits for your answer to a [permission prompt](../users/approvals.md).
    APPROVAL_WAIT = "approvals.waitSeconds", "300", number_range(" of seconds", 0, 3_600);
    /// What happens before an agent changes [another's uncommitted work](../users/groups.md#stop-agents-from-overwriting-each-other): `stop` refuses the call
    /// once, and `tell` only informs both.
    COLLISIONS = "collisions", r#""stop""#, Words(&["stop", "tell", "off"]);
    /// Whether an agent's window shows [a line](window.md#the-line) for each request and follow-up.
    WINDOW_LINE = "window.line", "true", Switch;
    /// Whether you can allow a question in [a form](window.md#the-form) in Claude Code.
    WINDOW_FORM = "window.form", "true", Switch;
    /// The largest [file](../users/files.md) that this device sends.
    MAX_FILE_BYTES = "files.maxBytes", "2147483648", optional_limit(" of bytes", file::MAX_BYTES);
    /// The most that `files/` in the home may hold.
    LOCAL_FILE_BYTES = "files.localBytes", "21474836480", optional_limit(" of bytes", u64::MAX);
    /// How much space your messages' [files](../users/files.md) may take in the home. One person's files may take a quarter of it.
    KEEP_FILE_BYTES = "files.keepBytes", "1073741824", Number { unit: " of bytes", min: 0, max: u64::MAX, zero: Some("to keep none") };
    /// The command of the [judge](../teams/judge.md) of mail to and from other people. Without one, a
    /// [flag](../teams/judge.md#read-the-flags) that suggests prompt injection means `hold`. The judge is off until the file
    /// has a `judge` object; setting any of its keys creates one.
    JUDGE_ARGV = "judge.argv", "null", Other(r#"a program's absolute path and its arguments, such as '["/opt/judge"]'"#);
    /// `shadow` only logs each verdict; `enforce` applies it.
    JUDGE_MODE = "judge.mode", r#""shadow""#, Words(&["shadow", "enforce"]);
    /// What a timeout, a failure or an invalid answer means: `pass` with `open`, `hold` with `closed`.
    JUDGE_FAIL = "judge.fail", r#""open""#, Words(&["open", "closed"]);
    /// When the command's process group is killed.
    JUDGE_TIMEOUT = "judge.timeoutSeconds", "12", number_range(" of seconds", 1, 300);
    /// Whether the command's verdict is reused for the same text between the same addresses.
    JUDGE_CACHE = "judge.cache", "false", Switch;
    /// Whether the judge also reads what your own agents send to an agent of this device.
    JUDGE_OWN = "judge.own", "false", Switch;
    /// Whether an outgoing message with the verdict `hold` waits for your approval. Otherwise it is refused.
    JUDGE_HOLD_OUTGOING = "judge.holdOutgoing", "false", Switch;
    /// Whether to show [notifications](../users/notifications.md) on the desktop. Not on Windows.
    NOTIFY_DESKTOP = "notify.desktop", "false", Switch;
    /// A command that gets each notification as a line of JSON.
    NOTIFY_COMMAND = "notify.command", "null", Other(r#"a program's absolute path and its arguments, such as '["/opt/notify"]'"#);
    /// Whether a notification has the start of its message.
    NOTIFY_PREVIEW = "notify.preview", "false", Switch;
    /// The channels in which `@here` does not notify you. Your `@name` still does.
    MUTED_CHANNELS = "notify.mutedChannels", "[]", Other(r#"a list of channels, such as '["random"]'"#);
    /// Whether TLS to the relay offers the post-quantum key exchange. Turn it off only on a network that
    /// [drops large handshakes](../users/daemon.md#a-network-that-drops-large-handshakes).
    TLS_POST_QUANTUM = "tls.postQuantum", "true", Switch;
    /// Whether the [phone page](../users/phone.md) sends pushes to loopback addresses instead of public ones. For tests.
    WEB_PUSH_LOCAL = "web.pushLocal", "false", Switch;
    /// The protocol of the [SCP server](../users/scp.md) that the daemon runs.
    SCP_SERVE = "scp.serve", r#""off""#, Words(&["off", "kyora-relay/1", "scp/1"]);
    /// How long to keep read items. This and the next periods each delete only if you set them.
    /// Otherwise the items [last as long as your chats](../users/deleting.md#how-long-agents-mail-is-kept).
    READ_DAYS = "retention.readDays", "14", day_range(1);
    /// How long to keep items without a session.
    ORPHANED_DAYS = "retention.orphanedDays", "14", day_range(1);
    /// How long to keep the records of sent messages. A record must outlive its envelope, which lives seven days.
    SENT_DAYS = "retention.sentDays", "30", day_range(8);
    /// Whether to [keep the text that agents send](../decisions/0013-sent-text-is-kept.md), so that you can read it.
    SENT_TEXT = "retention.sentText", "true", Switch;
    /// How long to keep the records of tasks.
    TASK_DAYS = "retention.taskDays", "30", day_range(1);
    /// How long to [keep chat messages](../users/chat.md#how-long-chats-are-kept). Under a supervising host, the default is 30.
    TRANSCRIPT_DAYS = "retention.transcriptDays", "0", Number { unit: " of days", min: 1, max: 365, zero: Some("for no limit") };
    /// Where a new identity's private keys are stored. Unless you set it, a typed `init` moves them to your desktop's keyring. See [your keys](../users/access.md#your-keys).
    IDENTITY_STORE = "identity.store", r#""file""#, Other("file, or keychain on macOS and Linux");
    /// Whether the keychain asks before every read.
    IDENTITY_PROMPT = "identity.prompt", "false", Switch;
    /// The keychain to use instead of the default one. It is read only while `identity.store` is
    /// `keychain`.
    IDENTITY_KEYCHAIN = "identity.keychain", "null", Other("the absolute path of a keychain file");
    /// How often to [rotate the encryption key](../users/daemon.md#encryption-key-rotation).
    ROTATE_DAYS = "identity.rotateEncDays", "7", Number { unit: " of days", min: 2, max: 90, zero: Some("for never") };
    /// A group whose members may use the agent socket. The daemon's user must be in it. The group can then traverse
    /// the home and `run/`, but not list them. Not on Windows.
    AGENT_GROUP = "ipc.agentGroup", "null", Other("a numeric group id");
    /// The least important events to log. `MESSAGING_LOG` overrides it.
    LOG_LEVEL = "log.level", r#""info""#, Other("error, warn, info or debug");
}
