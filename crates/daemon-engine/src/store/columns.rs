//! Reads a row's columns in the order of the SELECT list, converting each to its type.

use std::str::FromStr;

use messaging_core::code::Failure;
use messaging_core::time::Ms;
use messaging_store::Row;
use messaging_store::types::Type;
use serde::de::DeserializeOwned;
use serde_json::Value;

use super::rooms::RoomKey;

/// The result of reading one column.
pub(super) type ColumnResult<T> = rusqlite::Result<T>;

/// A cursor over a row's columns.
pub(super) struct ColumnReader<'r, 's> {
    row: &'r Row<'s>,
    next: usize,
}

impl<'r, 's> ColumnReader<'r, 's> {
    pub(super) fn of(row: &'r Row<'s>) -> Self {
        Self { row, next: 0 }
    }

    fn next_column<T: rusqlite::types::FromSql>(&mut self) -> ColumnResult<T> {
        let column_index = self.next;
        self.next += 1;
        self.row.get(column_index)
    }

    fn invalid_column_error(&self) -> rusqlite::Error {
        let column_index = self.next.saturating_sub(1);
        rusqlite::Error::InvalidColumnType(column_index, String::new(), Type::Text)
    }

    /// Reads a text column.
    pub(super) fn text(&mut self) -> ColumnResult<String> {
        self.next_column()
    }

    /// Reads a nullable text column.
    pub(super) fn text_or_none(&mut self) -> ColumnResult<Option<String>> {
        self.next_column()
    }

    /// Reads and parses a text column.
    pub(super) fn parse_text<T: FromStr>(&mut self) -> ColumnResult<T> {
        let text = self.next_column::<String>()?;
        text.parse().map_err(|_| self.invalid_column_error())
    }

    /// Reads and parses a nullable text column.
    pub(super) fn parse_text_or_none<T: FromStr>(&mut self) -> ColumnResult<Option<T>> {
        match self.next_column::<Option<String>>()? {
            Some(text) => text.parse().map(Some).map_err(|_| self.invalid_column_error()),
            None => Ok(None),
        }
    }

    /// Reads an enum value stored by name.
    pub(super) fn variant<T>(&mut self, read: impl FnOnce(&str) -> Option<T>) -> ColumnResult<T> {
        let text = self.next_column::<String>()?;
        read(&text).ok_or_else(|| self.invalid_column_error())
    }

    /// Reads a nullable enum value stored by name.
    pub(super) fn variant_or_none<T>(
        &mut self,
        read: impl FnOnce(&str) -> Option<T>,
    ) -> ColumnResult<Option<T>> {
        match self.next_column::<Option<String>>()? {
            Some(text) => read(&text).map(Some).ok_or_else(|| self.invalid_column_error()),
            None => Ok(None),
        }
    }

    /// Reads a room from two columns.
    pub(super) fn room(&mut self) -> ColumnResult<RoomKey> {
        let kind = self.next_column::<String>()?;
        let id = self.next_column::<String>()?;
        format!("{kind}:{id}").parse().map_err(|_| self.invalid_column_error())
    }

    /// Deserializes a JSON column.
    pub(super) fn json<T: DeserializeOwned>(&mut self) -> ColumnResult<T> {
        let text = self.next_column::<String>()?;
        serde_json::from_str(&text).map_err(|_| self.invalid_column_error())
    }

    /// Deserializes a nullable JSON column.
    pub(super) fn json_or_none<T: DeserializeOwned>(&mut self) -> ColumnResult<Option<T>> {
        match self.next_column::<Option<String>>()? {
            Some(text) => {
                serde_json::from_str(&text).map(Some).map_err(|_| self.invalid_column_error())
            }
            None => Ok(None),
        }
    }

    /// Deserializes a JSON column. Returns `None` if the JSON is damaged or `null`.
    pub(super) fn json_if_valid<T: DeserializeOwned>(&mut self) -> ColumnResult<Option<T>> {
        let text = self.next_column::<String>()?;
        Ok(serde_json::from_str(&text).ok().flatten())
    }

    /// Reads a column of arbitrary JSON.
    pub(super) fn any_json(&mut self) -> ColumnResult<Value> {
        self.json()
    }

    /// Reads JSON that was verified before it was stored.
    pub(super) fn verified_json<T>(
        &mut self,
        read: impl FnOnce(Value) -> Result<T, Failure>,
    ) -> ColumnResult<T> {
        let value = self.any_json()?;
        read(value).map_err(|_| self.invalid_column_error())
    }

    /// Reads a count. A negative number means that the database is damaged.
    pub(super) fn count(&mut self) -> ColumnResult<u64> {
        let number = self.next_column::<i64>()?;
        u64::try_from(number).map_err(|_| self.invalid_column_error())
    }

    /// Reads a row id.
    pub(super) fn row_id(&mut self) -> ColumnResult<i64> {
        self.next_column()
    }

    /// Reads a nullable row id.
    pub(super) fn row_id_or_none(&mut self) -> ColumnResult<Option<i64>> {
        self.next_column()
    }

    /// Reads a boolean.
    pub(super) fn flag(&mut self) -> ColumnResult<bool> {
        self.next_column()
    }

    /// Reads a timestamp.
    pub(super) fn ms(&mut self) -> ColumnResult<Ms> {
        self.count().map(Ms)
    }

    /// Reads a nullable timestamp.
    pub(super) fn ms_or_none(&mut self) -> ColumnResult<Option<Ms>> {
        match self.next_column::<Option<i64>>()? {
            Some(number) => u64::try_from(number)
                .map(|ms| Some(Ms(ms)))
                .map_err(|_| self.invalid_column_error()),
            None => Ok(None),
        }
    }
}

/// Converts a count to a database integer, saturating.
pub(super) fn to_db_integer(count: u64) -> i64 {
    i64::try_from(count).unwrap_or(i64::MAX)
}

/// Returns the condition that `id` ends with a parameter of at least four characters. Each large table has an index for it.
pub(super) fn id_ends_with(parameter: &str) -> String {
    format!(
        "substr(id, -4) = substr({parameter}, -4) AND substr(id, -length({parameter})) = {parameter}"
    )
}

/// Selects the rows of `inbox` or `sent` whose id, or whose task's id, ends with `?1`.
pub(super) fn mail_with_id_suffix(table: &str) -> String {
    let matches = id_ends_with("?1");
    format!(
        "rowid IN (SELECT rowid FROM {table} WHERE {matches}
           UNION ALL SELECT rowid FROM {table} WHERE task_id IN (SELECT id FROM tasks WHERE {matches}))"
    )
}
