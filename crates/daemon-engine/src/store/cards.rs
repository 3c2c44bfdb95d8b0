//! `cards` and `card_asks`: the contact cards that state what this person may send to others, and
//! when cards were requested.
//! Spec: §6.9 "Cards on the daemon"
//!
//! Each person's card is stored exactly as signed.

use messaging_core::consent::VerifiedCard;
use messaging_core::ids::PersonId;
use messaging_core::time::Ms;
use messaging_store::{Row, StoreError, StoreReader, StoreTx, params};

use super::columns::{ColumnReader, ColumnResult, to_db_integer};

/// The direction of a card request.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum CardRequestDirection {
    /// This device requested the other person's card.
    Out,
    /// The other person requested a card from this device.
    In,
}

impl CardRequestDirection {
    const fn as_str(self) -> &'static str {
        match self {
            Self::Out => "out",
            Self::In => "in",
        }
    }
}

fn read(row: &Row<'_>) -> ColumnResult<VerifiedCard> {
    ColumnReader::of(row).verified_json(VerifiedCard::held)
}

/// Returns a person's card.
pub(crate) fn get(
    view: &StoreReader<'_>,
    person: &PersonId,
) -> Result<Option<VerifiedCard>, StoreError> {
    view.row("SELECT card FROM cards WHERE person = ?1", params![person.as_str()], read)
}

/// Returns all cards, ordered by person.
pub(crate) fn all(view: &StoreReader<'_>) -> Result<Vec<VerifiedCard>, StoreError> {
    view.rows("SELECT card FROM cards ORDER BY person", (), read)
}

/// Stores a card, replacing its person's previous one.
pub(crate) fn put(tx: &mut StoreTx<'_>, card: &VerifiedCard, at: Ms) -> Result<(), StoreError> {
    tx.execute(
        "INSERT INTO cards (person, card, seq, at) VALUES (?1, ?2, ?3, ?4)
         ON CONFLICT (person) DO UPDATE SET card = excluded.card, seq = excluded.seq, at = excluded.at",
        params![card.from.as_str(), card.raw().to_string(), to_db_integer(card.seq.0), at.as_i64()],
    )?;
    Ok(())
}

/// Deletes a person's card.
pub(crate) fn delete(tx: &mut StoreTx<'_>, person: &PersonId) -> Result<(), StoreError> {
    tx.execute("DELETE FROM cards WHERE person = ?1", params![person.as_str()])?;
    Ok(())
}

/// Returns when a card was last requested in the given direction.
pub(crate) fn last_requested_at(
    view: &StoreReader<'_>,
    person: &PersonId,
    asks: CardRequestDirection,
) -> Result<Option<Ms>, StoreError> {
    view.row(
        "SELECT at FROM card_asks WHERE person = ?1 AND direction = ?2",
        params![person.as_str(), asks.as_str()],
        |row| ColumnReader::of(row).ms(),
    )
}

/// Records a card request.
pub(crate) fn record_request(
    tx: &mut StoreTx<'_>,
    person: &PersonId,
    asks: CardRequestDirection,
    at: Ms,
) -> Result<(), StoreError> {
    tx.execute(
        "INSERT INTO card_asks (person, direction, at) VALUES (?1, ?2, ?3)
         ON CONFLICT (person, direction) DO UPDATE SET at = excluded.at",
        params![person.as_str(), asks.as_str(), at.as_i64()],
    )?;
    Ok(())
}
