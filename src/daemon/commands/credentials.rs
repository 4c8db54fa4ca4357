//! `ecconfigd users`, `ecconfigd passwd` and `ecconfigd token`: eccfg's commands, which here act as root on this host's
//! log instead of over HTTP.

use std::fs;
use std::io::ErrorKind;
use std::path::Path;

use ecconfigd_accounts::{self as accounts, ADMIN, AccountEdit, AccountsFile, SERVICE};
use ecconfigd_api::{
    AccountRoleRequest, AccountStatus, AccountUpdate, CreatedJoinToken, CreatedToken,
    JoinTokenRequest, JoinTokenStatus, NewAccountRequest, PasswordResetRequest, RevocationImpact,
    TokenRequest, TokenRevocation, TokenStatus,
};
use ecconfigd_base::audit::operator_name;
use ecconfigd_base::files::{ActingAsOwner, act_as_owner_of};
use ecconfigd_base::layout::Layout;
use ecconfigd_base::message::{Message, ToMessage};
use ecconfigd_base::print;
use ecconfigd_base::time::unix_now;
use ecconfigd_changes::settings_on_disk;
use ecconfigd_control::Error;
use ecconfigd_control::credentials::accounts::{self as account_plans, NewPassword};
use ecconfigd_control::credentials::{
    Committed, CredentialPlan, CredentialPlanner, api_tokens, join_tokens,
};
use ecconfigd_eccfg::{
    AccountCommand, CredentialService, NewAccountOptions, Output, PasswordOptions, Printer,
    ServerIdentity,
};
use ecconfigd_policy::access::Actor;
use ecconfigd_replication::is_new_installation;
use ecconfigd_settings::ActiveSettings;
use ecconfigd_state::{Command, Credential, Outcome, State, apply_command};
use ecconfigd_tls::{KeyId, Pair};

use super::audit;
use super::local_server::{self, LocalLog};
use crate::daemon::args::Args;
use crate::daemon::failure::Failure;
use crate::daemon::start::initial_accounts::supplied_accounts;
use crate::daemon::start::lock::ServerLock;
use crate::daemon::start::system_limits;

/// Carries out each request with its own lock, because the server must be able to start while a password is typed.
pub(super) struct HostService<'a> {
    pub(super) args: &'a Args,
}

/// Where a request reads and changes the credentials.
enum CredentialStore {
    Log(Box<LocalLog>),
    /// The accounts file, from which the first start creates the log.
    File {
        layout: Layout,
        _lock: ServerLock,
    },
}

impl CredentialStore {
    fn open(args: &Args) -> Result<Self, Failure> {
        let layout = args.layout();
        Ok(match local_server::lock_if_stopped(args)? {
            Some(lock) if is_new_installation(&layout) => Self::File { layout, _lock: lock },
            lock => Self::Log(LocalLog::open(args, lock)?.into()),
        })
    }

    fn state(&self) -> Result<State, Failure> {
        match self {
            Self::Log(log) => Ok(log.client.state()?),
            Self::File { layout, .. } => {
                let mut state = State::default();
                state.accounts = supplied_accounts(layout)?.into();
                Ok(state)
            }
        }
    }

    fn now(&self) -> Result<i64, Failure> {
        match self {
            Self::Log(log) => Ok(log.client.now()?),
            Self::File { .. } => Ok(unix_now()),
        }
    }

    /// Returns the members that did not confirm a revocation.
    fn submit(&self, before: &State, command: Command) -> Result<Vec<String>, Failure> {
        match self {
            Self::Log(log) => {
                let is_revocation = command.is_revocation();
                log.client.submit(command)?;
                Ok(if is_revocation { log.client.propagate()? } else { Vec::new() })
            }
            Self::File { layout, .. } => {
                write_accounts(layout, before, &command).map(|()| Vec::new())
            }
        }
    }
}

/// Applies a command to the accounts file, on a server that has never started and so has no log.
fn write_accounts(layout: &Layout, before: &State, command: &Command) -> Result<(), Failure> {
    const HINT: &str = "first run `systemctl start ecconfigd`";
    let Command::ChangeAccount(change) = command else {
        return Err(Failure::unavailable(
            Message::new("cannot create a token before the server's first start").hint(HINT),
        ));
    };
    let name = change.name.as_str();
    if matches!(change.edit, AccountEdit::Delete { .. }) && [ADMIN, SERVICE].contains(&name) {
        return Err(Failure::usage(
            Message::new(format!(
                "cannot delete account {name} before the first start, which would create it again"
            ))
            .hint(HINT),
        ));
    }
    let (after, outcome, _) = apply_command(before, 0, command);
    if let Outcome::Rejected(rejection) = outcome {
        return Err(Failure::usage(rejection));
    }
    AccountsFile::of(layout).write(&after.accounts.into())?;
    audit::note(layout, change);
    Ok(())
}

impl HostService<'_> {
    /// Runs `work` on the current credentials, without changing them.
    fn query<T>(
        &self,
        work: impl FnOnce(&CredentialPlanner<'_>) -> Result<T, Error>,
    ) -> Result<T, Failure> {
        let _owner = act_as_owner(self.args)?;
        let store = CredentialStore::open(self.args)?;
        self.with_planner(&store, &store.state()?, work)
    }

    /// Plans a change, submits its command if it has one, and builds the response from the resulting state.
    fn execute<T>(
        &self,
        plan: impl FnOnce(&CredentialPlanner<'_>) -> Result<CredentialPlan<T>, Error>,
    ) -> Result<T, Failure> {
        let _owner = act_as_owner(self.args)?;
        let store = CredentialStore::open(self.args)?;
        let before = store.state()?;
        let mut plan = self.with_planner(&store, &before, plan)?;
        let missed = match plan.command.take() {
            Some(command) => store.submit(&before, command)?,
            None => Vec::new(),
        };
        // The change is committed, so the response must not be lost if the quorum is.
        let after = store.state().unwrap_or(before);
        Ok(plan.finish(Committed { state: &after, missed }))
    }

    /// Calls `work` with a planner that acts as root on this host.
    fn with_planner<T>(
        &self,
        store: &CredentialStore,
        state: &State,
        work: impl FnOnce(&CredentialPlanner<'_>) -> Result<T, Error>,
    ) -> Result<T, Failure> {
        let repositories = self.args.layout().repositories();
        let settings =
            settings_on_disk(&repositories).unwrap_or_else(|_| ActiveSettings::unreadable());
        Ok(work(&CredentialPlanner {
            state,
            now: store.now()?,
            settings: &settings,
            repositories: &repositories,
            actor: Actor::Root,
            credential: Credential::Host,
            label: operator_name().to_owned(),
        })?)
    }
}

impl CredentialService for HostService<'_> {
    type Error = Failure;

    fn own_account(&self) -> Option<&str> {
        None
    }

    /// What a client needs to reach this server and to verify its certificate.
    fn server(&self) -> Result<ServerIdentity, Failure> {
        let pair = Pair::load(&self.args.layout().certificates())
            .map_err(|error| Failure::unavailable(error.to_string()))?;
        let key = pair.chain().first().and_then(|certificate| KeyId::of(certificate).ok());
        Ok(ServerIdentity {
            address: local_server::public_address(self.args),
            fingerprint: pair.fingerprint().to_string(),
            key: key.map(|key| key.to_string()),
        })
    }

    /// Reads the copy in the accounts file, which needs neither a running server nor a quorum.
    fn accounts(&mut self) -> Result<Vec<AccountStatus>, Failure> {
        let layout = self.args.layout();
        let path = layout.logins();
        let logins = accounts::read_last_logins(&path).unwrap_or_else(|error| {
            print::warning(format_args!(
                "cannot read the last logins from {}: {error}",
                path.display()
            ));
            Default::default()
        });
        let accounts = supplied_accounts(&layout)?;
        let status = |(name, account): (&String, _)| {
            account_plans::status_of(name, account, logins.get(name).copied())
        };
        Ok(accounts.iter().map(status).collect())
    }

    fn create_account(
        &mut self,
        request: NewAccountRequest,
        allows_weak: bool,
    ) -> Result<AccountUpdate, Failure> {
        let hash = |password: &String| NewPassword::new(&request.name, password, allows_weak);
        let password = request.password.as_ref().map(hash).transpose()?;
        self.execute(|planner| account_plans::create(planner, request, password))
    }

    fn set_role(
        &mut self,
        name: &str,
        request: AccountRoleRequest,
    ) -> Result<AccountUpdate, Failure> {
        self.execute(|planner| account_plans::set_role(planner, name, request))
    }

    fn set_password(
        &mut self,
        name: &str,
        request: PasswordResetRequest,
        allows_weak: bool,
    ) -> Result<AccountUpdate, Failure> {
        let password = NewPassword::new(name, &request.password, allows_weak)?;
        self.execute(|planner| account_plans::set_password(planner, name, &request, password))
    }

    fn account_impact(&mut self, name: &str) -> Result<RevocationImpact, Failure> {
        self.query(|planner| account_plans::impact(planner, name))
    }

    fn remove_account(
        &mut self,
        name: &str,
        revokes_nodes: bool,
    ) -> Result<AccountUpdate, Failure> {
        self.execute(|planner| account_plans::remove(planner, name, revokes_nodes))
    }

    fn tokens(&mut self) -> Result<Vec<TokenStatus>, Failure> {
        self.query(|planner| Ok(api_tokens::list(planner)))
    }

    fn create_token(&mut self, request: TokenRequest) -> Result<CreatedToken, Failure> {
        self.execute(|planner| api_tokens::create(planner, request))
    }

    fn token_impact(&mut self, id: &str) -> Result<RevocationImpact, Failure> {
        self.query(|planner| api_tokens::impact(planner, id))
    }

    fn revoke_token(&mut self, id: &str, revokes_nodes: bool) -> Result<TokenRevocation, Failure> {
        self.execute(|planner| api_tokens::revoke(planner, id, revokes_nodes))
    }

    fn join_tokens(&mut self) -> Result<Vec<JoinTokenStatus>, Failure> {
        self.query(|planner| Ok(join_tokens::list(planner)))
    }

    fn create_join_token(
        &mut self,
        request: JoinTokenRequest,
    ) -> Result<CreatedJoinToken, Failure> {
        self.execute(|planner| join_tokens::create(planner, &request))
    }

    fn revoke_join_tokens(&mut self, node: &str) -> Result<(), Failure> {
        self.execute(|planner| join_tokens::revoke(planner, node)).map(drop)
    }
}

/// Sets an account's password. Creates the account only with `may_create` or after confirmation.
pub(crate) fn passwd(
    args: &Args,
    options: PasswordOptions,
    may_create: bool,
    printer: &mut Printer,
) -> Result<(), Failure> {
    let is_quiet = false;
    let mut service = HostService { args };
    accounts::check_name(&options.name)?;
    let accounts = service.query(|planner| Ok(planner.state.accounts.clone()))?;
    if accounts.contains_key(&options.name) {
        return AccountCommand::Password(options).run(&mut service, is_quiet, printer);
    }
    let PasswordOptions { role, force, name } = options;
    // A new installation has no account whose name could have been mistyped.
    let question = format!("Account {name} does not exist. Create it?");
    if !accounts.is_empty() && !may_create && Output::new(false).confirm(question) != Some(true) {
        let missing = accounts::Error::NoAccount(name.clone()).to_message();
        let hint = format!("to create it, run `ecconfigd users add {name}`");
        return Err(Failure::usage(missing.hint(hint)));
    }
    let options = NewAccountOptions { role, force, name, ..Default::default() };
    AccountCommand::Add(options).run(&mut service, is_quiet, printer)
}

/// The server must be able to change whatever file the command creates.
fn act_as_owner(args: &Args) -> Result<Option<ActingAsOwner>, Failure> {
    system_limits::set_umask();
    let state = args.layout().state();
    check_state(&state)?;
    act_as_owner_of(&state).map_err(|error| Failure::cannot_write(&state, &error))
}

/// Rejects a missing state directory, because `--root` may be mistyped.
fn check_state(dir: &Path) -> Result<(), Failure> {
    match fs::metadata(dir) {
        Ok(_) => Ok(()),
        Err(error) if error.kind() == ErrorKind::PermissionDenied => {
            Err(Failure::cannot_write(dir, &error))
        }
        Err(_) => Err(Failure::config(
            Message::new(format!("directory {} does not exist", dir.display()))
                .hint("to create it, run `systemctl start ecconfigd`")
                .hint("if the server's files are elsewhere, add `--root DIR`"),
        )),
    }
}
