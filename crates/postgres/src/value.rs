//! Converts between SQLite's values and PostgreSQL's types.

use std::borrow::Cow;

use bytes::BytesMut;
use messaging_store::types::Value;
use tokio_postgres::types::{FromSql, IsNull, ToSql, Type, to_sql_checked};

type SqlConversionResult<T> = Result<T, Box<dyn std::error::Error + Send + Sync>>;

/// A parameter or a column.
#[derive(Debug)]
pub(crate) struct PostgresValue(pub(crate) Value);

impl ToSql for PostgresValue {
    fn to_sql(&self, kind: &Type, out: &mut BytesMut) -> SqlConversionResult<IsNull> {
        match &self.0 {
            Value::Null => Ok(IsNull::Yes),
            Value::Integer(number) => number.to_sql_checked(kind, out),
            Value::Real(number) => number.to_sql_checked(kind, out),
            Value::Text(text) => escape(text).as_ref().to_sql_checked(kind, out),
            Value::Blob(bytes) => bytes.to_sql_checked(kind, out),
        }
    }

    fn accepts(_: &Type) -> bool {
        true
    }

    to_sql_checked!();
}

impl FromSql<'_> for PostgresValue {
    fn from_sql(kind: &Type, raw: &[u8]) -> SqlConversionResult<Self> {
        Ok(Self(match *kind {
            Type::BOOL => bool::from_sql(kind, raw)?.into(),
            Type::INT4 => i32::from_sql(kind, raw)?.into(),
            Type::INT8 => i64::from_sql(kind, raw)?.into(),
            Type::TEXT => unescape(std::str::from_utf8(raw)?).into(),
            Type::BYTEA => raw.to_vec().into(),
            _ => return Err("a type that SQLite lacks".into()),
        }))
    }

    fn from_sql_null(_: &Type) -> SqlConversionResult<Self> {
        Ok(Self(Value::Null))
    }

    fn accepts(_: &Type) -> bool {
        true
    }
}

/// Escapes U+0000, which PostgreSQL refuses but a user can put into a name or a search. The
/// escaping preserves sort order.
fn escape(text: &str) -> Cow<'_, str> {
    if text.contains('\0') || text.contains('\u{1}') {
        text.replace('\u{1}', "\u{1}\u{3}").replace('\0', "\u{1}\u{2}").into()
    } else {
        text.into()
    }
}

fn unescape(text: &str) -> String {
    if text.contains('\u{1}') {
        text.replace("\u{1}\u{2}", "\0").replace("\u{1}\u{3}", "\u{1}")
    } else {
        text.to_owned()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn escaping_is_reversible_and_keeps_the_order() {
        let characters = ["", "\0", "\u{1}", "\u{2}", "\u{3}", "a"];
        let texts: Vec<String> = (0..216)
            .map(|n| [characters[n % 6], characters[n / 6 % 6], characters[n / 36]].concat())
            .collect();
        for one in &texts {
            assert!(!escape(one).contains('\0'));
            assert_eq!(unescape(&escape(one)), *one);
            assert!(texts.iter().all(|two| escape(one).cmp(&escape(two)) == one.cmp(two)));
        }
    }
}
