//! `messaging_search`: searches the chat messages in channels.
//! Spec: §11 "search"

use messaging_core::code::Code;
use messaging_core::random::Random;
use messaging_ipc::call::Search as Find;
use messaging_ipc::methods::conv::Search as FindParams;
use messaging_ipc::scalars::{Count, Room as Chat};
use messaging_ipc::shapes::ChatLine;

use crate::AgentTools;
use crate::address::ResolvedToolAddress;
use crate::arguments::SearchToolArgs;
use crate::conversation::OMITTED_COPIES;
use crate::error::ToolError;
use crate::link::{AgentLink, ToolSession};
use crate::output_budget::OutputBudget;
use crate::results::conversation::SearchOutput;

impl<L: AgentLink, R: Random + Send> AgentTools<L, R> {
    pub(crate) async fn search(
        &self,
        session: &ToolSession,
        args: SearchToolArgs,
    ) -> Result<SearchOutput, ToolError> {
        let search_targets = match args.with {
            Some(with) => {
                let resolved_address = self.resolve_address(with, session).await?;
                self.check_access(&resolved_address)?;
                vec![resolved_address]
            }
            None if self.options().persons => Vec::new(),
            None => {
                self.options().channels.iter().cloned().map(ResolvedToolAddress::Channel).collect()
            }
        };
        if search_targets.is_empty() && !self.options().persons {
            return Err(ToolError::new(Code::Forbidden, "this agent has no access to any channel"));
        }

        let mut rooms = Vec::new();
        for place in &search_targets {
            rooms.push(Some(match place {
                ResolvedToolAddress::Own(person) | ResolvedToolAddress::Person(person) => {
                    Chat::Dm(person.clone())
                }
                ResolvedToolAddress::Channel(name) => Chat::Channel(name.clone()),
                ResolvedToolAddress::Agent(_) => {
                    return Err(ToolError::invalid_field(
                        "with",
                        "a channel; agents' mail is not searched",
                    ));
                }
            }));
        }
        if rooms.is_empty() {
            rooms.push(None);
        }

        let mut has_more = false;
        let mut omits_copies = false;
        let mut hits: Vec<ChatLine> = Vec::new();
        for (at, conversation) in rooms.into_iter().enumerate() {
            let params = FindParams {
                query: args.query.clone(),
                conversation,
                limit: Count::clamped(args.limit.value()),
                copies: false,
            };
            let search_result = match search_targets.get(at) {
                Some(place) => self.call_for_address::<Find>(&params, place, false).await?,
                None => self.call_daemon::<Find>(&params).await?,
            };
            has_more |= search_result.more;
            omits_copies |= search_result.omits_copies;
            hits.extend(search_result.hits);
        }
        hits.sort_by(|a, b| b.at.cmp(&a.at).then_with(|| b.id.cmp(&a.id)));

        let mut output_budget = OutputBudget::new(self.max_answer_bytes());
        let mut rendered_hits = Vec::new();
        for line in &hits {
            let hit = self.render_search_hit(line);
            if rendered_hits.len() >= args.limit.as_usize() || !output_budget.reserve(&hit) {
                has_more = true;
                break;
            }
            rendered_hits.push(hit);
        }

        let omitted =
            omits_copies.then(|| format!("Some messages were not searched, {OMITTED_COPIES}"));
        Ok(SearchOutput { hits: rendered_hits, more: has_more, omitted })
    }
}
