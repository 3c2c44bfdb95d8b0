//! `hello`: binds a connection to an endpoint, using the first mode that applies.

use std::collections::BTreeMap;
use std::rc::Rc;

use messaging_core::time::Ms;
use serde::{Deserialize, Serialize};

use crate::broker::{ScpBroker, ScpBrokerInfo};
use crate::claim::{self, ScpEndpointClaim};
use crate::connection::ScpConnection;
use crate::error::{ScpError, ScpResult};
use crate::origin::{self, ScpClientProcess};
use crate::params::ScpUnsupportedParam;
use crate::protocol::{CAPABILITIES, ScpTimestamp, generate_secret, hash};
use crate::rules::native;
use crate::store::{HUMAN, ScpParticipant};
use crate::view::{self, ScpEndpointView};
use crate::{limits, link};

#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum ScpConnectionMode {
    /// The endpoint itself, its tool shell, or the person.
    Full,
    /// A descendant process of the endpoint. It can only narrow scopes.
    Lineage,
    /// The person's endpoint without a terminal. It has none of the person's exemptions or authority.
    Script,
    Hook,
    /// A hook that runs for a different process than the one that holds the endpoint. It gets empty
    /// results.
    ForeignHook,
    /// It sees all endpoints, and acts as none.
    Observer,
}

#[derive(Clone)]
pub(crate) struct ScpEndpointBinding {
    pub(crate) endpoint: String,
    pub(crate) mode: ScpConnectionMode,
    /// Whether the connection keeps its endpoint present.
    pub(crate) is_counted: bool,
}

impl ScpEndpointBinding {
    /// Returns the endpoint as this connection acts for it.
    pub(crate) fn caller(&self, broker: &ScpBroker) -> ScpResult<ScpParticipant> {
        Ok(ScpParticipant {
            is_script: self.mode == ScpConnectionMode::Script,
            ..broker.endpoint(&self.endpoint)?
        })
    }

    fn uncounted(endpoint: String, mode: ScpConnectionMode) -> Self {
        Self { endpoint, mode, is_counted: false }
    }
}

#[derive(Default, Deserialize)]
#[serde(default)]
pub(crate) struct ScpHelloParams {
    protocol: String,
    claim: Option<ScpEndpointClaim>,
    resume: Option<String>,
    human: bool,
    tty: Option<bool>,
    transient: bool,
    brief: bool,
    observe: bool,
    lineage: Vec<String>,
    #[serde(rename = "self")]
    harness_lineage: Vec<String>,
    grant: Option<String>,
    cwd: Option<String>,
    join: ScpUnsupportedParam,
    live: ScpUnsupportedParam,
}

#[derive(Serialize)]
pub(crate) struct ScpHelloResult {
    endpoint: Option<ScpEndpointView>,
    capabilities: &'static [&'static str],
    server_time: ScpTimestamp,
    limits: BTreeMap<&'static str, Option<u64>>,
    preamble: String,
    broker: ScpBrokerInfo,
    #[serde(skip_serializing_if = "Option::is_none")]
    token: Option<String>,
}

pub(crate) async fn hello(
    broker: &Rc<ScpBroker>,
    connection: &ScpConnection,
    params: ScpHelloParams,
) -> ScpResult<ScpHelloResult> {
    let protocol = broker.options.protocol;
    if params.protocol != protocol.name() {
        return Err(ScpError::invalid(format!("protocol must be {}", protocol.name())));
    }
    params.join.refuse_if_set("join")?;
    params.live.refuse_if_set("live")?;

    let claim_lock = broker.claiming.lock().await;
    if broker.policy.exists() {
        // The file may have changed, and decides which processes are confined.
        native::sync_session_files(broker).await?;
    }
    let client = ScpClientProcess::of(broker, connection.pid);
    let (binding, token) = bind(broker, &client, params).await?;
    let ScpEndpointBinding { endpoint: id, mode, is_counted } = binding.clone();
    if mode == ScpConnectionMode::Full {
        client.record_connection(&broker.endpoint(&id)?)?;
    }
    if mode != ScpConnectionMode::Observer {
        link::register(broker, &id).await?;
        broker.touch(&id);
        if let Some(token) = &token {
            broker.update_endpoint(&id, |row| row.token = Some(hash(token)))?;
        }
        broker.with_live_state(&id, |live| {
            live.connections += u32::from(is_counted);
            live.grace = Ms(0);
        });
    }
    *connection.binding.borrow_mut() = Some(binding);
    drop(claim_lock);

    let endpoint = if mode == ScpConnectionMode::Observer {
        None
    } else {
        Some(view::fetch(broker, &id).await?)
    };
    if is_counted || mode == ScpConnectionMode::Hook {
        link::sync_presence(broker, &id).await?;
    }
    Ok(ScpHelloResult {
        endpoint,
        capabilities: &CAPABILITIES,
        server_time: ScpTimestamp::now(),
        limits: limits::advertised_limits(protocol),
        preamble: protocol.preamble(),
        broker: broker.about.clone(),
        token,
    })
}

/// Returns the binding, and the resume token of a new session.
async fn bind(
    broker: &Rc<ScpBroker>,
    origin: &ScpClientProcess<'_>,
    params: ScpHelloParams,
) -> ScpResult<(ScpEndpointBinding, Option<String>)> {
    let is_counted = !params.brief;
    let session =
        |endpoint| ScpEndpointBinding { endpoint, mode: ScpConnectionMode::Full, is_counted };

    if params.transient
        && let Some(claim) = params.claim.as_ref()
    {
        let claimed = claim::claim(broker, origin, claim, true).await?;
        let mode = if claimed.is_foreign {
            ScpConnectionMode::ForeignHook
        } else {
            ScpConnectionMode::Hook
        };
        return Ok((ScpEndpointBinding::uncounted(claimed.id, mode), None));
    }
    if params.observe {
        return Ok((bind_observer(broker, origin, params).await?, None));
    }

    if params.human
        && let Some(row) = origin::first_lineage_endpoint(broker, &params.lineage)
    {
        origin.check_asserted(&row)?;
        return Ok((ScpEndpointBinding::uncounted(row.id, ScpConnectionMode::Lineage), None));
    }
    if let Some(token) = params.resume.as_deref().map(hash) {
        let row = broker.endpoints(|row| row.token.as_ref() == Some(&token)).pop();
        let row = row.ok_or_else(|| ScpError::unauthorized("the resume token is unknown"))?;
        origin.check(&row)?;
        return Ok((session(row.id), None));
    }
    if params.human {
        if !origin.is_person() {
            let refusal_message = "this process runs below an agent, or its parent is hidden, so it cannot act as the person";
            return Err(ScpError::unauthorized(refusal_message));
        }
        origin.check(&broker.human_endpoint()?)?;
        let mode = if params.tty == Some(false) {
            ScpConnectionMode::Script
        } else {
            ScpConnectionMode::Full
        };
        return Ok((ScpEndpointBinding { mode, ..session(HUMAN.to_owned()) }, None));
    }

    let claim = params
        .claim
        .ok_or_else(|| ScpError::invalid("hello needs claim, resume, human or observe"))?;
    let claimed = claim::claim(broker, origin, &claim, false).await?;
    Ok((session(claimed.id), (!claim.exact).then(|| generate_secret("kre_"))))
}

/// Binds an agent's shell to its endpoint, which is found by the grant or by the harness's process.
/// Binds any other client as an observer.
async fn bind_observer(
    broker: &Rc<ScpBroker>,
    origin: &ScpClientProcess<'_>,
    params: ScpHelloParams,
) -> ScpResult<ScpEndpointBinding> {
    let Some(token) = params.grant else {
        let Some(row) = origin::first_lineage_endpoint(broker, &params.harness_lineage) else {
            return Ok(ScpEndpointBinding::uncounted(
                HUMAN.to_owned(),
                ScpConnectionMode::Observer,
            ));
        };
        origin.check_asserted(&row)?;
        return Ok(ScpEndpointBinding::uncounted(row.id, ScpConnectionMode::Full));
    };
    let grant = broker.db.grant(&hash(&token))?.filter(|grant| !grant.is_over);
    let grant =
        grant.ok_or_else(|| ScpError::unauthorized("grant refused: it is unknown or over"))?;
    let id = match grant.spender {
        Some(id) => origin.check(&broker.endpoint(&id)?).map(|()| id)?,
        None => {
            // A worker whose harness has no integration joins with its first command.
            let claim = ScpEndpointClaim::of_shell(token, params.lineage, params.cwd);
            claim::claim(broker, origin, &claim, false).await?.id
        }
    };
    Ok(ScpEndpointBinding::uncounted(id, ScpConnectionMode::Full))
}
