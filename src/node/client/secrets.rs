//! The keys of a subcluster's secrets, and their plaintexts.

use data_encoding::BASE64;
use ecconfigd_api::{
    Done, ErrorCode, SecretKeyRequest, SecretKeyStatus, SecretsRequest, SecretsResponse,
};
use ecconfigd_git::protocol::Id;
use hyper::Method;

use crate::http::problem::not_an_ecconfigd;
use crate::http::request::{HttpRequest, RequestContent, percent_encode};
use crate::remote::read_json;
use crate::{Error, Remote};

/// Maximum size of the paths in one request, as JSON. The server limits the whole body to 4 KiB.
const MAX_PATHS_BYTES: usize = 3_900;

impl Remote {
    /// Lists the keys of a subcluster, the current one first. Empty if it has never had a key.
    pub fn secret_keys(&mut self, subcluster: &str) -> Result<Vec<SecretKeyStatus>, Error> {
        self.get(&url(subcluster, "secret-keys"))
    }

    /// Creates a new current key, provided that `replaces` is the recipient of the current one.
    ///
    /// # Errors
    /// If the request fails or is rejected, with [`ErrorCode::SecretKeyChanged`] if another key is current.
    pub fn create_secret_key(
        &mut self,
        subcluster: &str,
        replaces: Option<&str>,
    ) -> Result<SecretKeyStatus, Error> {
        let request = SecretKeyRequest { replaces: replaces.map(str::to_owned) };
        self.send(Method::POST, &url(subcluster, "secret-keys"), &request)
    }

    /// Destroys an old key.
    ///
    /// # Errors
    /// If the request fails or is rejected, with [`ErrorCode::SecretKeyInUse`] if the key is still needed.
    pub fn destroy_secret_key(&mut self, subcluster: &str, recipient: &str) -> Result<(), Error> {
        let path = url(subcluster, &format!("secret-keys/{}", percent_encode(recipient)));
        self.call(Method::DELETE, &path).map(|Done {}| ())
    }

    /// Fetches the plaintexts of secrets in a revision, and passes each to `receive` with its index in `paths`. The
    /// paths are relative to the subcluster and lack `.age`. Only a few megabytes are in memory at a time.
    ///
    /// Returns false if the subcluster has never had a key or the server does not support secrets. Its `*.age` files
    /// are then ordinary files.
    ///
    /// # Errors
    /// If a request fails or is rejected, or the error from `receive`.
    pub fn fetch_secrets<E: From<Error>>(
        &mut self,
        subcluster: &str,
        commit: Id,
        paths: &[String],
        mut receive: impl FnMut(usize, Vec<u8>) -> Result<(), E>,
    ) -> Result<bool, E> {
        let mut done = 0;
        while done < paths.len() {
            let plaintexts = match self.fetch_batch(subcluster, commit, batch(&paths[done..])) {
                Err(error) if done == 0 && has_no_secrets(&error) => return Ok(false),
                plaintexts => plaintexts?,
            };
            for plaintext in plaintexts {
                receive(done, plaintext)?;
                done += 1;
            }
        }
        Ok(true)
    }

    /// Returns the plaintexts of at least the first path.
    fn fetch_batch(
        &mut self,
        subcluster: &str,
        commit: Id,
        paths: &[String],
    ) -> Result<Vec<Vec<u8>>, Error> {
        let body = serde_json::to_vec(&SecretsRequest { commit, paths: paths.to_vec() });
        let request = HttpRequest {
            method: Method::POST,
            headers: &[("content-type", "application/json")],
            content: RequestContent::Memory(body.expect("request types serialize to JSON").into()),
            ..HttpRequest::get(url(subcluster, "secrets"))
        };
        let SecretsResponse { plaintexts } =
            read_json(self.client.execute(&request, &mut |_| {})?)?;
        let decoded = plaintexts.iter().map(|text| BASE64.decode(text.as_bytes()).ok());
        let decoded = decoded.collect::<Option<Vec<_>>>();
        // An empty response would make the caller loop forever, and surplus plaintexts would belong to no path.
        let complete = decoded.filter(|decoded| (1..=paths.len()).contains(&decoded.len()));
        complete.ok_or_else(|| not_an_ecconfigd(self.address()))
    }
}

fn url(subcluster: &str, resource: &str) -> String {
    format!("/subclusters/{}/{resource}", percent_encode(subcluster))
}

fn has_no_secrets(error: &Error) -> bool {
    error.code() == ErrorCode::NoSecretKey
}

/// The first paths that fit into one request, and at least one.
fn batch(paths: &[String]) -> &[String] {
    let mut bytes = 0;
    let fitting = paths.iter().take_while(|path| {
        bytes += serde_json::to_string(path).map_or(0, |json| json.len()) + 1;
        bytes <= MAX_PATHS_BYTES
    });
    &paths[..fitting.count().max(1)]
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn batch_fits_into_a_request_and_is_never_empty() {
        let paths = vec!["dkim/\"example.com\".key".to_owned(); 1000];
        let request = SecretsRequest { commit: Id::ZERO, paths: batch(&paths).to_vec() };
        assert!((3 << 10..4 << 10).contains(&serde_json::to_vec(&request).unwrap().len()));
        assert_eq!(batch(&["a".repeat(5000)]).len(), 1);
    }
}
