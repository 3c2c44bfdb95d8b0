//! Grants: single-use tokens that give a new endpoint its place in the tree of agents.

use std::collections::BTreeMap;

use messaging_core::output;
use messaging_ipc::params::worker::PROMPT_BYTES;
use messaging_runtime::clock::wall;
use serde::{Deserialize, Serialize};

use crate::audit::{Detail, Entry};
use crate::broker::Broker;
use crate::error::{Error, Kind, Result};
use crate::hello::Mode;
use crate::limits::WEEK_S;
use crate::methods::Call;
use crate::params::{self, Labels, Unsupported};
use crate::protocol::{hash, secret};
use crate::rules::{Preset, Selectors, standing};
use crate::store::{self, Endpoint, Grant};
use crate::titles::{self, TITLE_CHARS};
use crate::{groups, origin, peek};

/// The maximum number of unspent, still redeemable grants per issuing endpoint.
const MAX_UNSPENT: usize = 256;

#[derive(Deserialize)]
#[serde(untagged)]
enum PeekWish {
    Flag(bool),
    Level(peek::Level),
}

#[derive(Default, Deserialize)]
#[serde(default)]
pub(crate) struct Params {
    name: Option<String>,
    title: Option<String>,
    labels: Labels,
    under: Option<String>,
    scope: Option<Preset>,
    allow: Selectors,
    r#in: Unsupported,
    out: Unsupported,
    groups: groups::Names,
    ttl_s: Option<u64>,
    bind_process: Option<String>,
    spawn: bool,
    no_push: bool,
    prompt: Option<String>,
    peek: Option<PeekWish>,
}

impl Params {
    /// Checks the parameters, and returns the grant of `token`.
    fn grant(self, Call { broker, me, mode, .. }: &Call<'_>, token: &str) -> Result<Grant> {
        self.r#in.refuse("in")?;
        self.out.refuse("out")?;
        let under = self.under.map_or_else(|| Ok(me.clone()), |address| broker.find(&address))?;
        if under.id != me.id && (self.spawn || !broker.controls(me, &under.id)) {
            return Err(Kind::ScopeRefused.error(
                "a grant places an endpoint below its issuer, and a spawn directly below it",
            ));
        }

        params::check_labels(&self.labels)?;
        params::check_sizes(&self.bind_process)?;
        if self.bind_process.as_deref().is_some_and(|key| origin::pid(key).is_none()) {
            return Err(Error::invalid("bind_process has the form pid:<pid>:<start time>"));
        }
        let ttl_s = Some(self.ttl_s.unwrap_or(WEEK_S)).filter(|ttl| (1..=WEEK_S).contains(ttl));
        let ttl_s = ttl_s.ok_or_else(|| Error::invalid(format!("ttl_s is from 1 to {WEEK_S}")))?;

        let default =
            self.spawn.then(|| broker.options.protocol.pick(Preset::Parent, Preset::Open));
        let preset = Preset::with_allow(self.scope, &self.allow)?.or(default);
        let title =
            self.title.map(|title| params::one_line("title", &title, TITLE_CHARS)).transpose()?;
        let may_widen = *mode != Mode::Lineage;

        Ok(Grant {
            id: hash(token),
            issuer: me.id.clone(),
            under: under.id,
            name: self.name.as_deref().map(params::handle).transpose()?,
            title: title.filter(|title| !title.is_empty()),
            labels: self.labels,
            scope: preset.and_then(Preset::scope),
            preset,
            allow: if may_widen { self.allow.names()? } else { Vec::new() },
            patterns: if may_widen { self.allow.patterns()? } else { Vec::new() },
            groups: if may_widen { self.groups.into_vec() } else { Vec::new() },
            expires: wall().plus(ttl_s * 1_000),
            bind_process: self.bind_process,
            steer_key: self.spawn.then(|| format!("{:.6}", secret(""))),
            no_push: self.no_push,
            peek: self.peek.is_some_and(|wish| {
                matches!(wish, PeekWish::Flag(true) | PeekWish::Level(peek::Level::Local))
            }),
            ..Grant::default()
        })
    }
}

#[derive(Serialize)]
pub(crate) struct Granted {
    token: String,
    env: BTreeMap<String, String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    steer: Option<Steer>,
}

#[derive(Serialize)]
struct Steer {
    key: String,
    parent: String,
}

pub(crate) async fn grant(
    call @ Call { broker, me, .. }: &Call<'_>,
    mut params: Params,
) -> Result<Granted> {
    let token = secret("krt_");
    let prompt = params.prompt.take();
    let grant = params.grant(call, &token)?;
    groups::check_invite(broker, me, &grant.groups).await?;
    let unspent = broker
        .db
        .open_grants()?
        .iter()
        .filter(|other| other.issuer == me.id && other.is_redeemable(wall()))
        .count();
    if unspent >= MAX_UNSPENT {
        return Err(Kind::RateLimited
            .error(format!("you have {MAX_UNSPENT} unspent grants, which is the limit")));
    }
    let entry = Entry::new(
        "grant",
        me.address(),
        Detail { spawn: Some(grant.is_spawn()), ..Detail::default() },
    );
    broker.db.write(|tx| store::put_grant(tx, &grant).and(store::audit(tx, &entry)))?;
    if grant.is_spawn()
        && let Some(prompt) = prompt
    {
        let prompt = output::tail(&peek::without_messages(&prompt), PROMPT_BYTES).to_owned();
        broker.prompts.borrow_mut().insert(grant.id.clone(), prompt);
    }
    let prefix = broker.options.protocol.pick("KYORA_RELAY", "SCP");
    let mut env = BTreeMap::from([(format!("{prefix}_GRANT"), token.clone())]);
    env.extend(grant.name.map(|name| (format!("{prefix}_NAME"), name.to_string())));
    Ok(Granted {
        token,
        env,
        steer: grant.steer_key.map(|key| Steer { key, parent: me.address() }),
    })
}

/// Adds a new endpoint to its grant's groups. A spawn grant has otherwise been applied already. Any
/// other grant is marked as spent here, and its title and peek setting are applied.
pub(crate) async fn redeem(broker: &Broker, row: &Endpoint, grant: &Grant) -> Result<()> {
    if !grant.is_spawn() {
        broker.db.write(|tx| {
            store::put_grant(tx, &Grant { spender: Some(row.id.clone()), ..grant.clone() })
        })?;
        if let Some(title) = &grant.title {
            titles::write(broker, row, title).await?;
        }
        if grant.peek {
            peek::switch(broker, row, row.handle.clone(), Some(true)).await?;
        }
    }
    groups::join(broker, row, &grant.issuer, &grant.groups).await?;
    standing::give_groups(broker, row, &grant.issuer, &grant.groups)
}
