//! `eccfg account`: lists, creates, changes and removes accounts.

use ecconfigd_accounts::{check_name, read_new_password};
use ecconfigd_api::{
    AccountRoleRequest, AccountStatus, AccountUpdate, NewAccountRequest, PasswordRequest,
};
use ecconfigd_base::json;
use ecconfigd_base::time::format_utc;
use ecconfigd_client::{percent_encode, sanitize};
use hyper::Method;

use crate::Error;
use crate::cli::args::AccountCommand;
use crate::commands::nodes::lines;
use crate::login::LoginAs;
use crate::session::Session;

pub fn run(session: &Session, command: &AccountCommand) -> Result<(), Error> {
    let connect = |name: &str| {
        check_name(name).map_err(|error| Error::usage(error.to_string(), []))?;
        let (remote, _) = session.connect_to_any(LoginAs::Password)?;
        Ok::<_, Error>((remote, format!("/accounts/{}", percent_encode(name))))
    };
    let (update, message): (AccountUpdate, _) = match command {
        AccountCommand::List => return list(session),
        AccountCommand::Add { role, name } => {
            let (mut remote, _) = connect(name)?;
            let password = new_password(name)?;
            let request =
                NewAccountRequest { name: name.clone(), role: Some(role.to_string()), password };
            let update = remote.send(Method::POST, "/accounts", &request)?;
            (update, format!("Created account {name} with the role {role}."))
        }
        AccountCommand::Role { name, role } => {
            let (mut remote, url) = connect(name)?;
            let request = AccountRoleRequest { role: role.to_string() };
            let update: AccountUpdate =
                remote.send(Method::PUT, &format!("{url}/role"), &request)?;
            let previous = sanitize(update.previous_role.as_deref().unwrap_or_default().as_bytes());
            let message = match update.changed {
                true => format!("Changed the role of {name} from {previous} to {role}."),
                false => format!("Account {name} already has the role {role}."),
            };
            (update, message)
        }
        AccountCommand::Password { name } => {
            let (mut remote, url) = connect(name)?;
            let request = PasswordRequest { password: new_password(name)? };
            let update = remote.send(Method::PUT, &format!("{url}/password"), &request)?;
            (update, format!("Set the password of account {name}."))
        }
        AccountCommand::Remove { name } => {
            let (mut remote, url) = connect(name)?;
            (remote.call(Method::DELETE, &url)?, format!("Removed account {name}."))
        }
    };
    json::changed(update.changed);
    json::set("name", update.name);
    json::set("role", update.role);
    json::set("previous_role", update.previous_role);
    session.output.info(message);
    Ok(())
}

fn list(session: &Session) -> Result<(), Error> {
    let (mut remote, _) = session.connect_to_any(LoginAs::Caller)?;
    let accounts: Vec<AccountStatus> = remote.get("/accounts")?;
    if json::is_requested() {
        json::print(&accounts);
        return Ok(());
    }
    let mut rows = vec![["NAME", "ROLE", "LAST LOGIN (UTC)", "FROM"].map(String::from)];
    rows.extend(accounts.iter().map(|account| {
        [
            sanitize(account.name.as_bytes()),
            sanitize(account.role.as_bytes()),
            account.last_login.map_or("never".into(), |it| format_utc("%F %R", it.cast_signed())),
            account.last_login_from.map_or("-".into(), |address| address.to_string()),
        ]
    }));
    session.output.print(lines(&rows).join("\n"));
    Ok(())
}

fn new_password(name: &str) -> Result<String, Error> {
    match read_new_password(name).map_err(Error::file("standard input".as_ref()))? {
        None => Err(Error::usage("the passwords do not match\nnote: nothing was changed", [])),
        Some(password) if password.is_empty() => Err(Error::usage(
            "no new password was given",
            ["without a terminal, pass it on standard input"],
        )),
        Some(password) => Ok(password),
    }
}
