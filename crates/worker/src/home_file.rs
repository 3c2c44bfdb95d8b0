//! Reads and changes a private JSON file in the home that holds keys, such as `offers.json`.

use std::io;
use std::path::Path;

use messaging_core::input;
use messaging_runtime::files;
use serde::Serialize;
use serde::de::DeserializeOwned;

/// Says why a file cannot be read or written.
#[derive(Clone, Debug)]
pub struct HomeFileError(pub String);

/// Reads a file. A missing one has the default value.
pub fn read<File: DeserializeOwned + Default>(
    home: &Path,
    name: &str,
) -> Result<File, HomeFileError> {
    let path = home.join(name);
    let bytes = match std::fs::read(&path) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(File::default()),
        read => read.map_err(|error| unusable(&path, &error))?,
    };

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
