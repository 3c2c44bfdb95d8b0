//! Grants: single-use tokens that give a new endpoint its place in the tree of agents.

use std::collections::BTreeMap;

use messaging_core::output;
use messaging_ipc::methods::worker::PROMPT_BYTES;
use messaging_runtime::clock::wall;
use serde::{Deserialize, Serialize};

use crate::audit::{ScpAuditDetail, ScpAuditEntry};
use crate::broker::ScpBroker;
use crate::error::{ScpError, ScpErrorKind, ScpResult};
use crate::hello::ScpConnectionMode;
use crate::limits::WEEK_S;
use crate::methods::ScpCallContext;
use crate::params::{self, ScpLabels};
use crate::protocol::{generate_secret, hash};
use crate::rules::{
    ScpRuleLists, ScpRuleParams, ScpScopePreset, ScpSelectorList, persistent_selectors, split_names,
};
use crate::store::{self, ScpEndpointGrant, ScpParticipant};
use crate::titles::{self, TITLE_CHARS};
use crate::{groups, origin, peek};

/// The maximum number of unspent, still redeemable grants per issuing endpoint.
const MAX_UNSPENT: usize = 256;

#[derive(Deserialize)]
#[serde(untagged)]
enum ScpPeekOption {
    Flag(bool),
    Level(peek::ScpPeekLevel),
}

#[derive(Default, Deserialize)]
#[serde(default)]
pub(crate) struct ScpGrantParams {
    name: Option<String>,
    title: Option<String>,
    labels: ScpLabels,
    under: Option<String>,
    scope: Option<ScpScopePreset>,
    allow: ScpSelectorList,
    r#in: Option<ScpSelectorList>,
    out: Option<ScpSelectorList>,
    groups: groups::ScpGroupNames,
    ttl_s: Option<u64>,
    bind_process: Option<String>,
    spawn: bool,
    no_push: bool,
    prompt: Option<String>,
    peek: Option<ScpPeekOption>,
}

impl ScpGrantParams {
    /// Checks the parameters, and returns the grant of `token`.
    fn build_grant(
        self,
        ScpCallContext { broker, me, mode, .. }: &ScpCallContext<'_>,
        token: &str,
    ) -> ScpResult<ScpEndpointGrant> {
        let parent_endpoint =
            self.under.map_or_else(|| Ok(me.clone()), |address| broker.find_endpoint(&address))?;
        if parent_endpoint.id != me.id && (self.spawn || !broker.controls(me, &parent_endpoint.id))
        {
            return Err(ScpErrorKind::ScopeRefused.error(
                "a grant places an endpoint below its issuer, and a spawn directly below it",
            ));
        }

        params::check_labels(&self.labels)?;
        params::check_sizes(&self.bind_process)?;
        if self.bind_process.as_deref().is_some_and(|key| origin::parse_pid(key).is_none()) {
            return Err(ScpError::invalid("bind_process has the form pid:<pid>:<start time>"));
        }
        let ttl_s = Some(self.ttl_s.unwrap_or(WEEK_S)).filter(|ttl| (1..=WEEK_S).contains(ttl));
        let ttl_s =
            ttl_s.ok_or_else(|| ScpError::invalid(format!("ttl_s is from 1 to {WEEK_S}")))?;

        let default_preset = self
            .spawn
            .then(|| broker.options.protocol.pick(ScpScopePreset::Parent, ScpScopePreset::Open));
        let default_lists = default_preset
            .and_then(ScpScopePreset::selectors)
            .map(|selectors| ScpRuleLists::symmetric(selectors.to_vec()));
        let rule_params = ScpRuleParams {
            scope: self.scope,
            allow: &self.allow,
            r#in: self.r#in.as_ref(),
            out: self.out.as_ref(),
        };
        let mut rules = rule_params.parse(default_lists)?;
        rules.preset = rules.preset.or(default_preset);

        let title =
            self.title.map(|title| params::one_line("title", &title, TITLE_CHARS)).transpose()?;
        let may_widen = *mode != ScpConnectionMode::Lineage;
        let (allow, patterns) = split_names(if may_widen { &rules.selectors } else { &[] });

        Ok(ScpEndpointGrant {
            id: hash(token),
            issuer: me.id.clone(),
            under: parent_endpoint.id,
            name: self.name.as_deref().map(params::parse_handle).transpose()?,
            title: title.filter(|title| !title.is_empty()),
            labels: self.labels,
            scope: rules.to_cap(&me.id).map(|cap| cap.scope),
            preset: rules.preset,
            lists: rules.lists,
            allow,
            patterns,
            groups: if may_widen { self.groups.into_vec() } else { Vec::new() },
            expires: wall().plus(ttl_s * 1_000),
            bind_process: self.bind_process,
            steer_key: self.spawn.then(|| format!("{:.6}", generate_secret(""))),
            no_push: self.no_push,
            peek: self.peek.is_some_and(|requested| {
                matches!(
                    requested,
                    ScpPeekOption::Flag(true) | ScpPeekOption::Level(peek::ScpPeekLevel::Local)
                )
            }),
            ..ScpEndpointGrant::default()
        })
    }
}

#[derive(Serialize)]
pub(crate) struct ScpGrantResult {
    token: String,
    env: BTreeMap<String, String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    steer: Option<ScpSteerKey>,
}

#[derive(Serialize)]
struct ScpSteerKey {
    key: String,
    parent: String,
}

pub(crate) async fn grant(
    call @ ScpCallContext { broker, me, .. }: &ScpCallContext<'_>,
    mut params: ScpGrantParams,
) -> ScpResult<ScpGrantResult> {
    let token = generate_secret("krt_");
    let prompt = params.prompt.take();
    let grant = params.build_grant(call, &token)?;
    groups::check_invite(broker, me, &grant.groups).await?;
    groups::reserve_for_person(broker, me, grant.lists.iter().flat_map(ScpRuleLists::selectors))?;
    let unspent_count = broker
        .db
        .open_grants()?
        .iter()
        .filter(|other| other.issuer == me.id && other.is_redeemable(wall()))
        .count();
    if unspent_count >= MAX_UNSPENT {
        return Err(ScpErrorKind::RateLimited
            .error(format!("you have {MAX_UNSPENT} unspent grants, which is the limit")));
    }
    let entry = ScpAuditEntry::new(
        "grant",
        me.address(),
        ScpAuditDetail { spawn: Some(grant.is_spawn()), ..ScpAuditDetail::default() },
    );
    broker
        .db
        .write(|tx| store::put_grant(tx, &grant).and(store::append_audit_entry(tx, &entry)))?;
    if grant.is_spawn()
        && let Some(prompt) = prompt
    {
        let prompt = output::tail(&peek::without_messages(&prompt), PROMPT_BYTES).to_owned();
        broker.prompts.borrow_mut().insert(grant.id.clone(), prompt);
    }
    let env_prefix = broker.options.protocol.pick("KYORA_RELAY", "SCP");
    let mut env = BTreeMap::from([(format!("{env_prefix}_GRANT"), token.clone())]);
    env.extend(grant.name.map(|name| (format!("{env_prefix}_NAME"), name.to_string())));
    Ok(ScpGrantResult {
        token,
        env,
        steer: grant.steer_key.map(|key| ScpSteerKey { key, parent: me.address() }),
    })
}

/// Adds a new endpoint to its grant's groups. A spawn grant has otherwise been applied already. Any
/// other grant is marked as spent here, and its title and peek setting are applied.
pub(crate) async fn redeem(
    broker: &ScpBroker,
    row: &ScpParticipant,
    grant: &ScpEndpointGrant,
) -> ScpResult<()> {
    if !grant.is_spawn() {
        broker.db.write(|tx| {
            store::put_grant(
                tx,
                &ScpEndpointGrant { spender: Some(row.id.clone()), ..grant.clone() },
            )
        })?;
        if let Some(title) = &grant.title {
            titles::write(broker, row, title).await?;
        }
        if grant.peek {
            peek::set_peek_enabled(broker, row, row.handle.clone(), Some(true)).await?;
        }
    }
    groups::join(broker, row, &grant.issuer, &grant.groups).await?;
    persistent_selectors::add_group_selectors(broker, row, &grant.issuer, &grant.groups)
}
