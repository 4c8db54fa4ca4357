//! Query and form parameters, and URLs that contain them.

use std::collections::BTreeMap;
use std::fmt::Display;

use ecconfigd_control::Error;
use ecconfigd_control::limits::BODY_IDLE_TIMEOUT;
use ecconfigd_http::RequestBody;
use http_body_util::{BodyExt, Limited};
use hyper::{Request, Uri};
use tokio::time::timeout;

use crate::PREFIX;

/// No page needs more parameters than this.
const MAX_VALUES: usize = 16;

#[derive(Clone)]
pub(crate) struct Parameters(BTreeMap<String, String>);

impl Parameters {
    pub(crate) fn of_query(uri: &Uri) -> Self {
        Self::parse(uri.query().unwrap_or_default().as_bytes())
    }

    /// # Errors
    /// If the body exceeds `limit` or times out.
    pub(crate) async fn of_form(
        request: &mut Request<RequestBody>,
        limit: usize,
    ) -> Result<Self, Error> {
        let body =
            timeout(BODY_IDLE_TIMEOUT, Limited::new(request.body_mut(), limit).collect()).await;
        let body = body.map_err(|_| Error::TooSlow)?.map_err(|_| Error::TooLarge(limit as u64))?;
        Ok(Self::parse(&body.to_bytes()))
    }

    fn parse(encoded: &[u8]) -> Self {
        Self(form_urlencoded::parse(encoded).into_owned().take(MAX_VALUES).collect())
    }

    /// The value of a parameter, or an empty string if it is missing.
    pub(crate) fn get(&self, name: &str) -> &str {
        self.0.get(name).map_or("", String::as_str)
    }

    /// The trimmed value of a parameter, unless that is empty.
    pub(crate) fn text(&self, name: &str) -> Option<&str> {
        Some(self.get(name).trim()).filter(|text| !text.is_empty())
    }

    /// # Errors
    /// [`Error::BadRequest`] if the value is not a number.
    pub(crate) fn number(&self, name: &str) -> Result<Option<u64>, Error> {
        let text = self.get(name);
        if text.is_empty() {
            return Ok(None);
        }
        // Limited to 32 bits, so that the callers' arithmetic cannot overflow.
        let number = text.parse::<u32>().map(|number| Some(number.into()));
        number.map_err(|_| Error::BadRequest(format!("{name} must be a number").into()))
    }

    /// The URL of the same page with one parameter changed.
    pub(crate) fn with(&self, name: &str, value: impl Display) -> String {
        let mut values = self.0.clone();
        values.insert(name.to_owned(), value.to_string());
        format!(
            "?{}",
            form_urlencoded::Serializer::new(String::new()).extend_pairs(values).finish()
        )
    }
}

/// The URL of a page. Empty parameters are omitted.
pub(crate) fn url(page: &str, values: &[(&str, &dyn Display)]) -> String {
    let values = values
        .iter()
        .map(|(name, value)| (name, value.to_string()))
        .filter(|(_, value)| !value.is_empty());
    let query = form_urlencoded::Serializer::new(String::new()).extend_pairs(values).finish();
    format!("{PREFIX}{page}{}{query}", if query.is_empty() { "" } else { "?" })
}
