//! Copies all rows from one store to another, and compares two stores. Either may be remote.
//! Spec: §8.8

use rusqlite::params_from_iter;
use rusqlite::types::Value;

use crate::error::{StoreError, StoreOpenError};
use crate::layout::StoreLayout;
use crate::open::SqlStore;
use crate::tx::StoreReader;

/// The number of rows kept in memory at once.
const PAGE: usize = 200;

type TableRows = Vec<Vec<Value>>;

struct TableDescription {
    name: String,
    /// The columns of the primary key come first.
    columns: Vec<String>,
    keys: usize,
}

impl SqlStore {
    /// Whether the store contains nothing but its metadata records.
    pub fn is_empty(&self, layout: &StoreLayout) -> Result<bool, StoreOpenError> {
        for table in tables(layout)?.iter().filter(|table| table.name != layout.records) {
            if !table.read_page(self.view(), None)?.is_empty() {
                return Ok(false);
            }
        }
        Ok(true)
    }

    /// Replaces all rows with those of `from`, in one transaction. Returns their number.
    pub fn replace_rows(
        &self,
        from: StoreReader<'_>,
        layout: &StoreLayout,
    ) -> Result<usize, StoreOpenError> {
        let tables = tables(layout)?;
        let mut count = 0;
        self.write(|tx| {
            for table in &tables {
                tx.execute(&format!("DELETE FROM {}", table.name), ())?;
                let insert = format!(
                    "INSERT INTO {}({}) VALUES ({})",
                    table.name,
                    table.columns.join(", "),
                    placeholders(table.columns.len())
                );
                let mut rows = table.read_page(from, None)?;
                while let Some(last) = rows.last() {
                    count += rows.len();
                    for row in &rows {
                        tx.execute_deferred(&insert, params_from_iter(row))?;
                    }
                    rows = table.read_page(from, Some(last))?;
                }
            }
            Ok(())
        })?;
        Ok(count)
    }

    /// Whether both stores have exactly the same rows.
    pub fn has_rows_of(
        &self,
        other: StoreReader<'_>,
        layout: &StoreLayout,
    ) -> Result<bool, StoreOpenError> {
        for table in tables(layout)? {
            let mut last_row: Option<Vec<Value>> = None;
            loop {
                let mut rows = table.read_page(other, last_row.as_deref())?;
                if rows != table.read_page(self.view(), last_row.as_deref())? {
                    return Ok(false);
                }
                last_row = rows.pop();
                if last_row.is_none() {
                    break;
                }
            }
        }
        Ok(true)
    }
}

impl TableDescription {
    /// Returns the rows that follow `after`, in the order of the primary key.
    fn read_page(
        &self,
        view: StoreReader<'_>,
        after: Option<&[Value]>,
    ) -> Result<TableRows, StoreError> {
        let columns = self.columns.join(", ");
        let keys = self.columns[..self.keys].join(", ");
        let filter = after
            .map_or(String::new(), |_| format!("WHERE ({keys}) > ({})", placeholders(self.keys)));
        view.rows(
            &format!("SELECT {columns} FROM {} {filter} ORDER BY {keys} LIMIT {PAGE}", self.name),
            params_from_iter(after.into_iter().flatten().take(self.keys)),
            |row| (0..self.columns.len()).map(|at| row.get(at)).collect(),
        )
    }
}

/// Lists the tables of a layout. Each must have a primary key.
fn tables(layout: &StoreLayout) -> Result<Vec<TableDescription>, StoreOpenError> {
    let template_store = SqlStore::open_in_memory(layout, &[])?;
    let names: Vec<String> = template_store.view().rows(
        "SELECT name FROM sqlite_schema WHERE type = 'table'",
        (),
        |row| row.get(0),
    )?;
    let describe = |name: String| {
        let sql = "SELECT name, pk > 0 FROM pragma_table_info(?1) ORDER BY pk = 0, pk, cid";
        let columns: Vec<(String, bool)> =
            template_store.view().rows(sql, [&name], |row| row.try_into())?;
        let keys = columns.iter().filter(|(_, is_key)| *is_key).count();
        Ok(TableDescription {
            name,
            keys,
            columns: columns.into_iter().map(|(name, _)| name).collect(),
        })
    };
    names.into_iter().map(describe).collect()
}

fn placeholders(count: usize) -> String {
    (1..=count).map(|n| format!("?{n}")).collect::<Vec<_>>().join(", ")
}
