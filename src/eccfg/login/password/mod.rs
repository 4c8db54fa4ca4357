//! Where passwords come from, and how they are kept out of the process list.

mod account_name;
mod caller;
mod login_memory;
mod process_list;
mod service_account;

pub(crate) use self::caller::{CallingUser, is_account_given};
pub use self::process_list::hide_from_process_list;
pub use self::service_account::{load_service_credentials, store_service_password};

/// The environment variable that may hold the password.
pub const PASSWORD_VARIABLE: &str = "ECCFG_PASSWORD";

/// A file holds the password in its first line.
pub(crate) fn first_line(text: &str) -> &str {
    text.lines().next().unwrap_or_default()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_first_line_is_the_password_with_its_spaces() {
        for text in [" a b ", " a b \n", " a b \r\n", " a b \nmore\n"] {
            assert_eq!(first_line(text), " a b ");
        }
        assert_eq!(first_line(""), "");
    }
}
