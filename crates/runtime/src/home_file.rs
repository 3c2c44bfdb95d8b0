//! Reads and changes a private JSON file in the home, such as `offers.json`.

use std::io::{self, Read as _};
use std::path::Path;

use messaging_core::input;
use serde::Serialize;
use serde::de::DeserializeOwned;

use crate::files;

/// Says why a file cannot be read or written.
#[derive(Clone, Debug)]
pub struct HomeFileError(pub String);

/// Reads a file. A missing one has the default value.
pub fn read<File: DeserializeOwned + Default>(
    home: &Path,
    name: &str,
) -> Result<File, HomeFileError> {
    let path = home.join(name);
    let file = match std::fs::File::open(&path) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(File::default()),
        opened => opened.map_err(|error| unusable(&path, &error))?,
    };
    let mut bytes = Vec::new();
    file.take(MOST_BYTES + 1).read_to_end(&mut bytes).map_err(|error| unusable(&path, &error))?;
    if bytes.len() as u64 > MOST_BYTES {
        return Err(unusable(&path, &format!("it is larger than {} MiB", MOST_BYTES >> 20)));
    }

    let text = input::text(&bytes).map_err(|_| unusable(&path, &"it is not text"))?;
    // serde's own message could quote a key.
    serde_json::from_str(&text)
        .map_err(|error| unusable(&path, &format!("line {} is invalid", error.line())))
}

/// Changes a file under a lock, and deletes it if it then has the default value.
pub fn change<File: DeserializeOwned + Serialize + Default, T>(
    home: &Path,
    name: &str,
    change: impl FnOnce(&mut File) -> T,
) -> Result<T, HomeFileError> {
    let path = home.join(name);
    let lock_result =
        files::folder_lock(&home.join("run")).and_then(|file| file.lock().map(|()| file));
    let _lock = lock_result.map_err(|error| unusable(&path, &error))?;

    let mut contents = read(home, name)?;
    let outcome = change(&mut contents);
    let contents = serde_json::to_value(contents).map_err(|error| unusable(&path, &error))?;

    let write_result = if contents != serde_json::json!(File::default()) {
        files::replace(&path, format!("{contents:#}\n").as_bytes())
    } else if files::is_gone(&path) {
        Ok(())
    } else {
        std::fs::remove_file(&path)
    };
    write_result.map(|()| outcome).map_err(|error| unusable(&path, &error))
}

fn unusable(path: &Path, why: &dyn std::fmt::Display) -> HomeFileError {
    HomeFileError(format!("cannot use {}: {why}", path.display()))
}

/// The largest file that is read. A real one has a few kilobytes.
const MOST_BYTES: u64 = 16 << 20;

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn huge_file_is_refused_and_left_as_it_is() {
        let home = tempfile::tempdir().unwrap();
        files::create_private_folders(&home.path().join("run")).unwrap();
        let path = home.path().join("authors.json");
        let size = 4 * MOST_BYTES;
        std::fs::File::create(&path).unwrap().set_len(size).unwrap();

        let error = change(home.path(), "authors.json", |_: &mut Vec<String>| ()).unwrap_err();
        assert!(error.0.contains("authors.json: it is larger than 16 MiB"), "{error:?}");
        assert_eq!(path.metadata().unwrap().len(), size);
    }
}
