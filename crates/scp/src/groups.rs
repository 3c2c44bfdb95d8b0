//! `group`: the daemon has the members. This server adds an owner, and groups that are still empty.

use serde_json::{Value, json};

use crate::broker::HUMAN;
use crate::error::{Error, Result};
use crate::fleet::{self, Address};
use crate::methods::Call;
use crate::params::{Members as _, items, text};
use crate::{claim, store};

pub(crate) async fn group(Call { broker, me, params, .. }: &Call<'_>) -> Result {
    params.refuse(&["rules", "in", "out", "allow", "scope", "pin", "pinned"])?;
    let action = params
        .word("action", &["create", "add", "remove", "show", "ls", "drop"])?
        .ok_or_else(|| Error::invalid("action is required"))?;
    let mut groups: Vec<Value> = broker.db.docs("SELECT doc FROM groups", &[])?;
    for native in items(&broker.call_as(me, "group.list", json!({})).await?["groups"]) {
        match groups.iter_mut().find(|group| group["name"] == native["name"]) {
            Some(group) => group["members"] = native["members"].clone(),
            None => groups.push(
                json!({"name": native["name"], "owner": HUMAN, "members": native["members"]}),
            ),
        }
    }
    let owner = |group: &Value| broker.endpoint(text(&group["owner"])).unwrap_or_default();
    let is_steward = |group: &Value| {
        me.id == HUMAN
            || group["owner"] == me.id
            || broker.ancestors(&owner(group)).contains(&me.id)
    };
    let is_visible = |group: &&Value| {
        is_steward(group)
            || items(&group["members"]).contains(&json!(me.handle))
            || broker.ancestors(me).contains(&owner(group).id)
    };
    let summary = |group: &Value| json!({"name": group["name"], "owner": fleet::local(&owner(group).handle), "members": items(&group["members"]).len(), "pinned": false, "policy": false});
    let view = |group: &Value| {
        let mut view = summary(group);
        view["members"] =
            items(&group["members"]).iter().map(|name| fleet::local(text(name))).collect();
        (view["tree"], view["rules"]) =
            (if group["owner"] == HUMAN { Value::Null } else { view["owner"].clone() }, json!({}));
        view
    };
    if action == "ls" {
        return Ok(groups.iter().filter(is_visible).map(summary).collect());
    }
    let name: String = params.need("name")?;
    let found = groups.iter().find(|group| group["name"] == name);
    let change = async |action: &str, agents: Value| {
        broker
            .call_as(me, "group.change", json!({"action": action, "group": name, "agents": agents}))
            .await
    };
    if action == "create" {
        if found.is_some()
            || claim::check_handle(&name).is_err()
            || ["self", "all"].contains(&&*name)
        {
            return Err(Error::invalid("this group exists, or its name is not allowed"));
        }
        let group = json!({"name": name, "owner": me.id});
        return Ok(broker
            .db
            .write(|tx| store::put(tx, "groups", &name, &group))
            .map(|()| view(&group))?);
    }
    let group = found.filter(is_visible).ok_or_else(|| Error::new("not_found", "no such group"))?;
    match &*action {
        "show" => Ok(view(group)),
        "drop" if !is_steward(group) => Err(Error::new(
            "scope_refused",
            "only its owner, their ancestors and the person drop a group",
        )),
        "drop" => {
            if !items(&group["members"]).is_empty() {
                change("remove", group["members"].clone()).await?;
            }
            broker.db.write(|tx| tx.execute("DELETE FROM groups WHERE id = ?1", [&name]))?;
            Ok(json!({"name": name, "dropped": true}))
        }
        action => {
            let address = Address::parse(
                broker,
                &params.opt("endpoint")?.unwrap_or_else(|| me.handle.clone()),
            )?;
            change(
                action,
                json!([Some(&address.name)
                    .filter(|_| address.is_local(broker))
                    .ok_or_else(Error::not_found)?]),
            )
            .await?;
            Ok(
                json!({"name": name, "endpoint": fleet::local(&address.name), "member": action == "add"}),
            )
        }
    }
}
