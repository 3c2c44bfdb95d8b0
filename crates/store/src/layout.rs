//! What a store of ours looks like: its records, its baseline and how it grows.
//! Spec: §8.8

/// One kind of store: the relay's or the daemon's.
///
/// Its records stand in a table with the columns `key` and `value`: `generation` and `min_reader` always.
#[derive(Clone, Copy, Debug)]
pub struct Layout {
    /// The table of records (`meta`, `kv`).
    pub records: &'static str,
    /// Where the schema number stands.
    pub schema_at: SchemaAt,
    /// Stores of another generation are refused.
    pub generation: u32,
    /// The newest schema that this release knows.
    pub schema: u32,
    /// The lowest schema that can read a store made by this release.
    pub min_reader: u32,
    /// Further records that must be exactly so (`impl`, `kind`); a new store is given them.
    pub marks: &'static [(&'static str, &'static str)],
    /// The SQL of schema 1.
    pub baseline: &'static str,
    /// What came after schema 1, in order.
    pub growth: &'static [Growth],
    /// Tables whose names start so do not make a store old (`_litestream_`).
    pub ignored: &'static [&'static str],
    /// Its pages.
    pub pages: Pages,
}

#[cfg(test)]
impl Layout {
    /// A store with a table `t` of one column.
    pub(crate) const PLAIN: Self = Self {
        records: "meta",
        schema_at: SchemaAt::UserVersion,
        generation: 1,
        schema: 1,
        min_reader: 1,
        marks: &[],
        baseline: "CREATE TABLE meta(key TEXT PRIMARY KEY, value TEXT NOT NULL); CREATE TABLE t(x);",
        growth: &[],
        ignored: &[],
        pages: Pages::SMALL,
    };
}

/// How a store's rows lie in its file, and how much of it is kept in memory.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Pages {
    /// The size of a page, bytes, a power of two from 512 to 65,536. A store that exists keeps the size it was made with.
    pub bytes: u32,
    /// Pages in memory at most.
    pub kept: u32,
    /// Bytes of write-ahead log between two checkpoints, each of which costs two syncs. A log that a reader made larger than twice
    /// this is cut when it begins anew.
    pub log_bytes: u32,
}

impl Pages {
    /// Pages of 4 KiB, 2 MiB of them in memory and 4 MiB in the log: for rows of any kind.
    pub const SMALL: Self = Self { bytes: 4_096, kept: 512, log_bytes: 4 << 20 };
}

/// Where the schema number stands.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum SchemaAt {
    /// In `PRAGMA user_version`.
    UserVersion,
    /// In the record `schema`.
    Record,
}

/// One later schema. Its steps only add, and each may run again on a store that has it.
#[derive(Clone, Copy, Debug)]
pub struct Growth {
    /// The schema that the steps bring.
    pub schema: u32,
    /// What they do, in order.
    pub steps: &'static [Step],
}

/// One additive, repeatable change.
#[derive(Clone, Copy, Debug)]
pub enum Step {
    /// `CREATE TABLE IF NOT EXISTS` or `CREATE INDEX IF NOT EXISTS`.
    Create(&'static str),
    /// A nullable column, or one with a constant default; added only when it is missing.
    Column {
        /// The table that grows.
        table: &'static str,
        /// The column's name.
        name: &'static str,
        /// Its type and default.
        decl: &'static str,
    },
}
