//! Queries all of the person's stored messages in time order, across `inbox`, `sent` and `lines`.
//! Spec: §8.8

use std::ops::RangeInclusive;

use messaging_core::ids::{Label, PersonId, SessionName, Ulid};
use messaging_core::time::Ms;
use messaging_store::{StoreError, StoreReader, params};
use serde::{Deserialize, Serialize};

use super::columns::ColumnReader;

/// The table that stores a message. The variant order breaks ties between equal timestamps.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub(crate) enum ArchiveTable {
    /// Received mail.
    #[serde(rename = "i")]
    Inbox,
    /// Sent mail.
    #[serde(rename = "s")]
    Sent,
    /// Chat messages.
    #[serde(rename = "l")]
    Lines,
    /// Chat messages from linked devices.
    #[serde(rename = "c")]
    Copies,
}

impl ArchiveTable {
    const fn name_and_time_column(self) -> (&'static str, &'static str) {
        match self {
            Self::Inbox => ("inbox", "arrived_at"),
            Self::Sent => ("sent", "ts"),
            Self::Lines => ("lines", "filed_at"),
            Self::Copies => ("copied_lines", "filed_at"),
        }
    }
}

/// A message's position in time order.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub(crate) struct ArchiveCursor {
    /// When the message was received, sent or stored.
    pub(crate) at: Ms,
    pub(crate) id: Ulid,
    pub(crate) table: ArchiveTable,
}

/// The tables of mail between agents.
pub(crate) const MAIL: &[ArchiveTable] = &[ArchiveTable::Inbox, ArchiveTable::Sent];
/// The tables of all messages but copies.
pub(crate) const ALL: &[ArchiveTable] =
    &[ArchiveTable::Inbox, ArchiveTable::Sent, ArchiveTable::Lines];

/// A filter on messages.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct ArchiveFilter<'a> {
    pub(crate) since: Ms,
    /// Selects only this channel's chat messages.
    pub(crate) channel: Option<Ulid>,
    pub(crate) person: Option<&'a PersonId>,
    pub(crate) agent: Option<&'a SessionName>,
    pub(crate) label: Option<&'a Label>,
    /// Only these ids, as a JSON array.
    pub(crate) ids: Option<&'a str>,
}

/// Returns the positions of at most `limit` messages from these tables, in the given time order,
/// starting after `from` if it is set.
pub(crate) fn list_cursors(
    view: &StoreReader<'_>,
    tables: &[ArchiveTable],
    filter: &ArchiveFilter<'_>,
    newest_first: bool,
    from: Option<&ArchiveCursor>,
    limit: usize,
) -> Result<Vec<ArchiveCursor>, StoreError> {
    let cursor_time = from.map(|place| place.at.as_i64());
    let since = filter.since.as_i64();
    let remaining = if newest_first {
        since..=cursor_time.unwrap_or(i64::MAX)
    } else {
        since.max(cursor_time.unwrap_or(since))..=i64::MAX
    };

    // The period grows until the page is full. Otherwise every page would scan the rest of a table that has few matches.
    let mut row_count = limit;
    let mut cursors = Vec::new();
    loop {
        let mut period = remaining.clone();
        if filter.ids.is_none() {
            for table in tables {
                period = shorten_period(view, *table, period, newest_first, row_count)?;
            }
        }
        for table in tables {
            cursors.extend(cursors_in_table(
                view,
                *table,
                filter,
                &period,
                newest_first,
                from,
                limit,
            )?);
        }
        if cursors.len() >= limit || period == remaining {
            break;
        }
        cursors.clear();
        row_count = row_count.saturating_mul(4);
    }

    cursors.sort();
    if newest_first {
        cursors.reverse();
    }
    cursors.truncate(limit);
    Ok(cursors)
}

/// Returns these ids and those of their replies, for [`ArchiveFilter::ids`].
pub(crate) fn ids_with_replies(view: &StoreReader<'_>, ids: &[Ulid]) -> Result<String, StoreError> {
    let sql = "SELECT json_group_array(id) FROM (SELECT value AS id FROM json_each(?1)
        UNION SELECT id FROM inbox WHERE reply_to IN (SELECT value FROM json_each(?1))
        UNION SELECT id FROM sent WHERE reply_to IN (SELECT value FROM json_each(?1)))";
    view.row(sql, [serde_json::json!(ids).to_string()], |row| row.get(0))?.ok_or(StoreError::Other)
}

/// Cuts a period off after the first `row_count` rows that a table has in it.
fn shorten_period(
    view: &StoreReader<'_>,
    table: ArchiveTable,
    period: RangeInclusive<i64>,
    newest_first: bool,
    row_count: usize,
) -> Result<RangeInclusive<i64>, StoreError> {
    let (name, at) = table.name_and_time_column();
    let (start, end) = period.into_inner();
    let order = if newest_first { "DESC" } else { "ASC" };
    let cut = view.row(
        &format!(
            "SELECT {at} FROM {name} WHERE {at} BETWEEN ?1 AND ?2 ORDER BY {at} {order} LIMIT 1 \
             OFFSET ?3"
        ),
        params![start, end, i64::try_from(row_count).unwrap_or(i64::MAX)],
        |row| row.get(0),
    )?;
    Ok(if newest_first { cut.unwrap_or(start)..=end } else { start..=cut.unwrap_or(end) })
}

fn cursors_in_table(
    view: &StoreReader<'_>,
    table: ArchiveTable,
    filter: &ArchiveFilter<'_>,
    period: &RangeInclusive<i64>,
    newest_first: bool,
    from: Option<&ArchiveCursor>,
    limit: usize,
) -> Result<Vec<ArchiveCursor>, StoreError> {
    let (name, at) = table.name_and_time_column();
    let (person, agent, label, more) = match table {
        ArchiveTable::Inbox => ("from_person", "from_agent", "from_label", "?8 IS NULL"),
        ArchiveTable::Sent => ("to_person", "to_agent", "to_label", SENT_BY_AGENTS),
        ArchiveTable::Lines | ArchiveTable::Copies => (DM_PERSON, THEIR_AGENT, "label", OF_A_ROOM),
    };

    let (order, beyond) = if newest_first { ("DESC", "<") } else { ("ASC", ">") };
    // Another table may hold a message with the cursor's exact time and id. Include it if that
    // table comes later in the paging order.
    let includes_equal_position = from
        .is_some_and(|place| if newest_first { table < place.table } else { table > place.table });
    let beyond = if includes_equal_position { format!("{beyond}=") } else { beyond.to_owned() };
    let cursor_condition = match from {
        Some(_) => format!("({at}, id) {beyond} (?5, ?6)"),
        None => "?5 IS NULL AND ?6 IS NULL".to_owned(),
    };
    let from_clause = match filter.ids {
        Some(_) => format!(
            "(SELECT value AS wanted FROM json_each(?9)) CROSS JOIN {name} ON id = wanted WHERE"
        ),
        None => format!("{name} WHERE ?9 IS NULL AND"),
    };

    view.rows(
        &format!(
            "SELECT {at}, id FROM {from_clause} {at} BETWEEN ?1 AND ?10 AND {more} AND {cursor_condition}
               AND (?2 IS NULL OR {person} = ?2) AND (?3 IS NULL OR {agent} = ?3) AND (?4 IS NULL OR {label} = ?4)
             ORDER BY {at} {order}, id {order} LIMIT ?7"
        ),
        params![
            period.start(),
            filter.person.map(PersonId::as_str),
            filter.agent.map(SessionName::as_str),
            filter.label.map(Label::as_str),
            from.map(|place| place.at.as_i64()),
            from.map(|place| place.id.as_str()),
            i64::try_from(limit).unwrap_or(i64::MAX),
            filter.channel.as_ref().map(Ulid::as_str),
            filter.ids,
            period.end()
        ],
        |row| {
            let mut columns = ColumnReader::of(row);
            Ok(ArchiveCursor { at: columns.ms()?, id: columns.parse_text()?, table })
        },
    )
}

/// Selects agents' sent mail. Task updates are not messages, and chat messages are stored in
/// `lines`.
const SENT_BY_AGENTS: &str =
    "type = 'message' AND to_agent IS NOT NULL AND session_name IS NOT NULL AND ?8 IS NULL
     AND (first_copy IS NULL OR first_copy = sent.id)";
/// Selects the other person of a direct message. NULL for a channel message.
const DM_PERSON: &str = "CASE room_kind WHEN 'dm' THEN room_id END";
/// Selects the other person's agent that wrote a chat message.
const THEIR_AGENT: &str = "CASE person WHEN room_id THEN agent END";
/// Excludes the messages of deleted channels, which remain in the table until they have been
/// removed in batches.
const OF_A_ROOM: &str = "CASE room_kind WHEN 'dm' THEN ?8 IS NULL
  ELSE (?8 IS NULL OR room_id = ?8) AND room_id IN (SELECT id FROM channels) END";
