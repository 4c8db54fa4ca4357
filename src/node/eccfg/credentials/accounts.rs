//! Lists, creates, changes and removes accounts.

use ecconfigd_accounts::{self as accounts, Role, check_name, check_new_name, read_new_password};
use ecconfigd_api::output::{AccountResult, ChangedAccount};
use ecconfigd_api::{
    AccountRoleRequest, AccountStatus, AccountUpdate, NewAccountRequest, PasswordResetRequest,
};
use ecconfigd_base::message::Message;
use ecconfigd_base::time::format_utc;
use serde::Serialize;

use super::{
    CredentialService, clean, confirm_revocation, print_aftermath, print_facts,
    print_remaining_servers, print_table, require_confirmed,
};
use crate::Error;
use crate::cli::args::{AccountCommand, NewAccountOptions, PasswordOptions, RevocationOptions};
use crate::output::Output;
use crate::output::printer::{CommandReport, Printer};

impl AccountCommand {
    /// Runs the command and prints its result.
    ///
    /// # Errors
    /// Those of the service, or if the user declines or enters no password.
    pub fn run<S: CredentialService>(
        self,
        service: &mut S,
        is_quiet: bool,
        printer: &mut Printer,
    ) -> Result<(), S::Error> {
        let output = Output::new(is_quiet);
        let result = match self {
            Self::List => return Ok(printer.report(output, service.accounts()?)?),
            Self::Add(options) => add(service, output, options),
            Self::Role { name, role, subclusters, all_subclusters } => {
                let request =
                    AccountRoleRequest { role: role.to_string(), subclusters, all_subclusters };
                set_role(service, output, &name, request)
            }
            Self::Password(options) => set_password(service, output, options),
            Self::Remove { name, options } => remove(service, output, &name, options),
        };
        printer.set_result(result?);
        Ok(())
    }
}

impl CommandReport for Vec<AccountStatus> {
    fn document(&self) -> Result<impl Serialize, Error> {
        Ok(self)
    }

    fn print_text(&mut self, output: Output) -> Result<(), Error> {
        let row = |account: &AccountStatus| {
            vec![
                account.name.clone(),
                account.describe_role(),
                account
                    .last_login
                    .map_or("never".into(), |time| format_utc("%F %R", time.cast_signed())),
                account.last_login_from.map_or("-".into(), |address| address.to_string()),
            ]
        };
        let heading = ["NAME", "ROLE", "LAST LOGIN (UTC)", "FROM"];
        print_table(output, self, &heading, row, "There are no accounts.");
        let administrators =
            self.iter().filter(|account| account.role == Role::Administrator.as_str());
        for account in administrators.filter(|account| !account.password_known_to.is_empty()) {
            output.note(format_args!(
                "{} may know the password of {}, so they count as one person for approvals",
                clean(&account.password_known_to.join(" and ")),
                clean(&account.name),
            ));
        }
        Ok(())
    }
}

fn add<S: CredentialService>(
    service: &mut S,
    output: Output,
    options: NewAccountOptions,
) -> Result<AccountResult, S::Error> {
    let name = &options.name;
    check_new_name(name).map_err(usage)?;
    // Nobody should type a password for nothing.
    let is_root = service.own_account().is_none();
    if (options.if_missing || output.can_prompt() || is_root)
        && let Some(existing) = service.accounts()?.iter().find(|account| account.name == *name)
    {
        check_existing(existing, &options)?;
        output.info(format_args!("Account {name} already exists."));
        return Ok(AccountResult::default());
    }
    let request = NewAccountRequest {
        name: name.clone(),
        role: options.role.map(|role| role.to_string()),
        subclusters: options.subclusters,
        password: if options.no_password { None } else { Some(new_password(name)?) },
        no_password: options.no_password,
    };
    let update = service.create_account(request, options.force)?;
    output.info(format_args!(
        "Created account {name} with the role {}.",
        clean(&update.describe_role())
    ));
    if options.no_password {
        output.info(format_args!(
            "To create a token for it, run `eccfg token create deploy --account {name}`."
        ));
    } else if options.role.is_none() && update.role.as_deref() == Some(Role::Reader.as_str()) {
        output
            .info(format_args!("To let it commit, run `eccfg account role {name} administrator`."));
    }
    Ok(result_of(&update))
}

/// Accepts an existing account only with `--if-missing`, and only if it has the requested rights.
fn check_existing(existing: &AccountStatus, options: &NewAccountOptions) -> Result<(), Error> {
    let name = &options.name;
    if !options.if_missing {
        return Err(usage(accounts::Error::Exists(name.clone())));
    }
    // An option that was not given matches whatever the account has.
    let role = options.role.map_or(existing.role.clone(), |role| role.to_string());
    let wanted = accounts::SubclusterScope::from_list(options.subclusters.clone()).to_list();
    let subclusters = wanted.or(existing.subclusters.clone());
    if role == existing.role && subclusters == existing.subclusters {
        return Ok(());
    }
    let limits: String =
        options.subclusters.iter().map(|name| format!(" --subcluster {name}")).collect();
    let wanted = AccountStatus { role: role.clone(), subclusters, ..existing.clone() };
    Err(Error::usage(
        format!(
            "account \"{name}\" already exists with the role {}, not {}",
            clean(&existing.describe_role()),
            clean(&wanted.describe_role())
        ),
        [&format!("to change it, run `eccfg account role {name} {}{limits}`", clean(&role))],
    ))
}

fn set_role<S: CredentialService>(
    service: &mut S,
    output: Output,
    name: &str,
    request: AccountRoleRequest,
) -> Result<AccountResult, S::Error> {
    check_name(name).map_err(usage)?;
    let update = service.set_role(name, request)?;
    let role = clean(&update.describe_role());
    let summary = if !update.changed {
        format!("Account {name} already has the role {role}.")
    } else if let Some(previous) = &update.previous_role
        && update.previous_role != update.role
    {
        format!("Changed the role of {name} from {} to {role}.", clean(previous))
    } else if update.subclusters.is_none() {
        format!("Account {name} is now {role} of all subclusters.")
    } else {
        format!("Account {name} is now {role}.")
    };
    output.info(summary);
    warn_about_missed(output, &update);
    Ok(AccountResult { missed: Some(update.missed.clone()), ..result_of(&update) })
}

fn set_password<S: CredentialService>(
    service: &mut S,
    output: Output,
    options: PasswordOptions,
) -> Result<AccountResult, S::Error> {
    let PasswordOptions { name, role, force } = options;
    check_name(&name).map_err(usage)?;
    let request = PasswordResetRequest {
        password: new_password(&name)?,
        role: role.map(|role| role.to_string()),
    };
    let update = service.set_password(&name, request, force)?;
    let role = role.map(|role| format!(" and its role to {role}")).unwrap_or_default();
    output.info(format_args!("Set the password of account {name}{role}."));
    let impact = update.impact.clone().unwrap_or_default();
    print_facts(output, &[impact.ended(), impact.remaining()].concat());
    if !impact.nodes.is_empty() || !impact.accounts.is_empty() {
        output.info(
            "If the old password was stolen, remove the nodes and accounts that you do not know.",
        );
    }
    print_remaining_servers(output, &impact);
    Ok(AccountResult { impact: Some(impact), ..result_of(&update) })
}

fn remove<S: CredentialService>(
    service: &mut S,
    output: Output,
    name: &str,
    options: RevocationOptions,
) -> Result<AccountResult, S::Error> {
    check_name(name).map_err(usage)?;
    confirm_revocation(
        output,
        &format!("Removing account {name}"),
        &service.account_impact(name)?,
        options,
    )?;
    let update = service.remove_account(name, options.revoke_nodes)?;
    match update.previous_role {
        Some(_) => output.info(format_args!("Removed account {name}.")),
        None => output.info(format_args!("Account {name} was already removed.")),
    }
    warn_about_missed(output, &update);
    let impact = update.impact.clone().unwrap_or_default();
    print_aftermath(output, &impact, options);
    Ok(AccountResult {
        impact: Some(impact),
        missed: Some(update.missed.clone()),
        ..result_of(&update)
    })
}

/// Warns about the members that have not confirmed the change.
fn warn_about_missed(output: Output, update: &AccountUpdate) {
    if let Err(error) = require_confirmed(
        &format!("account {} has lost access", clean(&update.name)),
        &update.missed,
    ) {
        output.warn(error);
    }
}

fn result_of(update: &AccountUpdate) -> AccountResult {
    let account = ChangedAccount {
        name: update.name.clone(),
        role: update.role.clone(),
        previous_role: update.previous_role.clone(),
        subclusters: update.subclusters.clone(),
    };
    AccountResult { changed: update.changed, account: Some(account), impact: None, missed: None }
}

fn usage(error: accounts::Error) -> Error {
    Error::usage(error, [])
}

fn new_password(name: &str) -> Result<String, Error> {
    match read_new_password(name).map_err(Error::file("standard input".as_ref()))? {
        None => Err(Error::usage(
            Message::new("the passwords do not match").note("nothing was changed"),
            [],
        )),
        Some(password) if password.is_empty() => Err(Error::usage(
            "no new password was given",
            ["without a terminal, pass it on standard input"],
        )),
        Some(password) => Ok(password),
    }
}
