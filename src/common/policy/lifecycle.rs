//! Authorizes the changes that replace a subcluster as a whole, and so bypass [`crate::ConfigChange`].

use ecconfigd_momentum::GLOBAL;
use ecconfigd_settings::ActiveSettings;

use crate::change::{check_unlocked, is_protected};
use crate::{PolicyRejection, approval, writers};

/// A request to create a subcluster from the templates, as a copy, or by undeleting it.
#[derive(Clone, Copy, Debug)]
pub struct NewSubcluster<'a> {
    /// The name of the new subcluster.
    pub name: &'a str,
    /// The requesting account.
    pub account: &'a str,
    /// The subcluster whose history it gets, or `None` for the templates.
    pub copied_from: Option<&'a str>,
    /// Whether a subcluster with this name has been deleted. Its nodes would follow the new one.
    pub was_deleted: bool,
}

impl NewSubcluster<'_> {
    /// Whether [`Self::authorize`] depends on its `paths`, which take time to collect.
    pub fn needs_paths(&self, active: &ActiveSettings) -> bool {
        self.copied_from.is_some() && is_protected(active, self.name, self.account)
    }

    /// Authorizes the creation. `paths` are the files that differ from the templates in any revision.
    ///
    /// # Errors
    /// If the name is protected and was in use before, or if the account could not have changed one of the files in
    /// the new subcluster as easily as in the original.
    pub fn authorize(
        &self,
        active: &ActiveSettings,
        paths: &[String],
    ) -> Result<(), PolicyRejection> {
        let Self { name, account, .. } = *self;
        if self.was_deleted || self.copied_from.is_some() {
            check_unlocked(active)?;
        }
        if self.was_deleted {
            check_unprotected(active, "restore or recreate deleted", name, account)?;
        }

        let Some(original) = self.copied_from else { return Ok(()) };
        let settings = &active.settings;
        writers::check(settings, name, account, paths)?;
        // Otherwise files could be committed where they need no approval, and then copied to where they do.
        let required = |subcluster, path| approval::required(settings, subcluster, path);
        match paths.iter().find(|path| required(name, path) > required(original, path)) {
            None => Ok(()),
            Some(path) => Err(PolicyRejection::UnapprovedCopy {
                original: original.to_owned(),
                subcluster: name.to_owned(),
                path: path.clone(),
            }),
        }
    }
}

/// Authorizes deleting a subcluster. This is restricted because its nodes would follow any new subcluster with the same
/// name.
///
/// # Errors
/// If any rule can protect a file of the subcluster from this account.
pub fn authorize_deletion(
    active: &ActiveSettings,
    subcluster: &str,
    account: &str,
) -> Result<(), PolicyRejection> {
    check_unlocked(active)?;
    check_unprotected(active, "delete", subcluster, account)
}

/// Authorizes importing revisions from Subversion. `writers` rules do not apply, because root runs the import and has
/// no account.
///
/// # Errors
/// If the subcluster requires approvals, which imported revisions do not have.
pub fn authorize_import(active: &ActiveSettings, subcluster: &str) -> Result<(), PolicyRejection> {
    if subcluster != GLOBAL {
        check_unlocked(active)?;
    }
    if approval::protects(&active.settings, subcluster) {
        Err(protected(active, "import into", subcluster))
    } else {
        Ok(())
    }
}

fn check_unprotected(
    active: &ActiveSettings,
    action: &'static str,
    subcluster: &str,
    account: &str,
) -> Result<(), PolicyRejection> {
    if is_protected(active, subcluster, account) {
        Err(protected(active, action, subcluster))
    } else {
        Ok(())
    }
}

fn protected(active: &ActiveSettings, action: &'static str, subcluster: &str) -> PolicyRejection {
    let remedy = if !approval::protects(&active.settings, subcluster) {
        "ask an administrator who may change all of its files".to_owned()
    } else if subcluster == GLOBAL {
        "first remove the `approval` stanzas".to_owned()
    } else {
        format!("first exempt it with `approval \"{subcluster}\" {{ required = 0 }}`")
    };
    PolicyRejection::ProtectedSubcluster { action, subcluster: subcluster.to_owned(), remedy }
}

#[cfg(test)]
mod tests {
    use ecconfigd_settings::Settings;

    use super::*;

    const RULES: &str = r#"approval { } approval "test" { required = 0 }"#;

    fn active(text: &str) -> ActiveSettings {
        ActiveSettings { settings: Settings::parse(text.as_bytes()).unwrap(), problem: None }
    }

    fn may_create(name: &str, copied_from: Option<&str>, was_deleted: bool) -> bool {
        let new = NewSubcluster { name, account: "admin", copied_from, was_deleted };
        new.authorize(&active(RULES), &["default/relay.conf".to_owned()]).is_ok()
    }

    #[test]
    fn protected_subcluster_starts_with_the_templates_or_with_approved_files() {
        assert!(may_create("west", None, false) && may_create("west", Some("default"), false));
        assert!(!may_create("west", Some("test"), false));
        assert!(may_create("test", Some("default"), false));
    }

    #[test]
    fn deleted_name_is_reused_only_while_it_is_exempt() {
        for (name, is_allowed) in [("west", false), ("test", true)] {
            for original in [None, Some(name), Some("default")] {
                assert_eq!(may_create(name, original, true), is_allowed, "{name} {original:?}");
            }
        }
    }

    #[test]
    fn import_is_subject_to_approval_but_not_to_writers() {
        let may_import = |text, name| authorize_import(&active(text), name).is_ok();
        assert!(may_import(RULES, "test") && !may_import(RULES, "west"));
        assert!(!may_import(r#"approval "west" { }"#, GLOBAL));
        assert!(may_import(r#"writers "*" { accounts = ( admin ) }"#, "west"));
    }
}
