//! The search path and main file of this node.

use ecconfigd_base::service_files::SHARED;
use ecconfigd_evaluate::{NO_MAIN_FILE, NodeProfile};
use ecconfigd_momentum::Environment;
use ecconfigd_momentum::assumptions::{CONSOLE_PROGRAM, MAIN_FILE_VARIABLE, SEARCH_PATH_VARIABLE};

use crate::mail_server::services::installed_names;
use crate::mail_server::shell::has_program;
use crate::report::node_name;
use crate::{Context, Error};

/// The variables that determine which files the mail server reads.
const VARIABLES: [&str; 2] = [SEARCH_PATH_VARIABLE, MAIN_FILE_VARIABLE];

/// This node, as its `environment` file and services describe it. The caller's environment is not the mail server's.
pub fn own_profile(context: Context<'_>) -> Result<NodeProfile, Error> {
    let [search_path, main_file] =
        own_variables(context)?.map(|variable| variable.filter(|value| !needs_shell(value)));
    let name = node_name(context)?.unwrap_or_default();
    let installed_names = installed_names(context);
    let mut profile = NodeProfile::new(&name, search_path.as_deref(), main_file.as_deref());
    // The subcluster may have Momentum's files, such as the templates, although this node has no Momentum.
    if !installed_names.is_empty() && !has_program(context, CONSOLE_PROGRAM) {
        profile = NodeProfile::new(&name, Some(&format!("{name}:{SHARED}")), Some(NO_MAIN_FILE));
    }
    Ok(NodeProfile { installed_names, ..profile })
}

/// The variables that [`own_profile`] ignores, because only a shell could expand their values.
pub fn ignored_variables(context: Context<'_>) -> Result<Vec<&'static str>, Error> {
    unexpanded_variables(context, &VARIABLES)
}

/// Those of `names` whose value in the `environment` file only a shell could expand.
pub fn unexpanded_variables(
    context: Context<'_>,
    names: &[&'static str],
) -> Result<Vec<&'static str>, Error> {
    let file = context.layout.environment();
    let environment = Environment::read(&file).map_err(Error::file(&file))?;
    let is_ignored = |name: &&str| {
        let assignment = format!("{name}=");
        environment.variables.get(*name).is_some_and(|value| needs_shell(value))
            || environment.bad_lines.iter().any(|line| line.text.contains(&assignment))
    };
    Ok(names.iter().copied().filter(is_ignored).collect())
}

fn needs_shell(value: &str) -> bool {
    value.contains(['$', '`'])
}

/// The values of [`VARIABLES`], without the directory of `--root`.
fn own_variables(context: Context<'_>) -> Result<[Option<String>; 2], Error> {
    let file = context.layout.environment();
    let mut variables = Environment::read(&file).map_err(Error::file(&file))?.variables;
    let root = context.layout.root().to_string_lossy();
    let without_root = |value: String| {
        let paths = value.split(':').map(|path| {
            let rest = path.strip_prefix(root.trim_end_matches('/'));
            rest.filter(|rest| rest.starts_with('/')).unwrap_or(path)
        });
        paths.collect::<Vec<_>>().join(":")
    };
    Ok(VARIABLES.map(|name| variables.remove(name).map(without_root)))
}

/// The search path and the main file to report, unless servers would derive them from the reported name.
pub fn custom_profile(own: &NodeProfile, reported_name: &str) -> (Option<String>, Option<String>) {
    let usual = NodeProfile::new(&reported_name.to_ascii_lowercase(), None, None);
    (
        (own.search_path != usual.search_path).then(|| own.search_path.join(":")),
        (own.main_file != usual.main_file).then(|| own.main_file.clone()),
    )
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_differences_from_the_defaults_are_reported() {
        let custom = |name, path, file| custom_profile(&NodeProfile::new(name, path, file), name);
        let spelled_out =
            "/opt/msys/ecelerity/etc:global/:mta1:/opt/msys/ecelerity/etc/conf/default";
        assert_eq!(custom("mta1", Some(spelled_out), Some("ecelerity.conf")), (None, None));
        assert_eq!(custom("mta1", None, Some("edge.conf")), (None, Some("edge.conf".into())));
        assert_eq!(custom("mta1", Some("/a:/b"), None), (Some("/a:/b".into()), None));
        // Reported names are in lower case, but the directory is not.
        assert!(custom("MTA1", None, None).0.unwrap().contains("/MTA1:"));
    }
}
