//! Names and messages of commits, which need not be UTF-8.

use encoding_rs::{Encoding, UTF_8};
use git2::Commit;

/// The author of a revision, with the account that pushed it if that is another: `jane (by admin)`.
pub fn with_account(author: &str, account: Option<&String>) -> String {
    account.map_or_else(|| author.to_owned(), |account| format!("{author} (by {account})"))
}

/// Decodes a text of a commit as its header `encoding` says (i18n.commitEncoding in git-config(1)).
pub fn decode(commit: &Commit<'_>, text: &[u8]) -> String {
    let name = commit.message_encoding().ok().flatten();
    let encoding = name.and_then(|name| Encoding::for_label(name.as_bytes())).unwrap_or(UTF_8);
    encoding.decode_without_bom_handling(text).0.into_owned()
}
