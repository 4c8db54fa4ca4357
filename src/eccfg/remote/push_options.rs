//! What a person says to the server with a push, as `git push -o` does.

use std::io::Read;

use ecconfigd_git::protocol::{PUSH_OPTIONS, read_capabilities};

use super::limits::MAX_REPORT_BYTES;
use super::request::{HttpRequest, percent_encode};
use super::response::protocol_error;
use super::{Error, Remote};

impl Remote {
    /// Sends these options with the following pushes. Returns whether the server knows such options. Older ones do
    /// not: they check nothing, and have no waves.
    ///
    /// # Errors
    /// The error that the server reports.
    pub fn set_push_options(
        &mut self,
        subcluster: &str,
        options: Vec<String>,
    ) -> Result<bool, Error> {
        let name = percent_encode(subcluster);
        let path = format!("/config/{name}/info/refs?service=git-receive-pack");
        let request = HttpRequest::get(path);
        let response = self.client.execute(&request, &mut |_| {})?;
        let address = response.address().clone();
        let body = response.body_of_type("application/x-git-receive-pack-advertisement")?;
        let capabilities = read_capabilities(body.take(MAX_REPORT_BYTES))
            .map_err(|error| protocol_error(&address, error))?;
        let is_known = capabilities.iter().any(|word| word == PUSH_OPTIONS);
        if is_known {
            self.push_options = options;
        }
        Ok(is_known)
    }
}
