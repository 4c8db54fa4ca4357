//! The authenticated sender of a request.

use std::net::IpAddr;
use std::sync::Arc;

use ecconfigd_accounts::{Account, Rights, Role};
use ecconfigd_base::time::unix_now;
use ecconfigd_changes::active_settings;
use ecconfigd_http::Requester;
use ecconfigd_policy::access::{self, Action, Actor};
use ecconfigd_replication::Submission;
use ecconfigd_repository::Author;
use ecconfigd_settings::ActiveSettings;
use ecconfigd_state::{AuditEvent, Authority, Command, Credential};

use crate::app::App;
use crate::error::Error;
use crate::login;
use crate::login::token::{AuthenticatedToken, limits_of};
use crate::node_identity::AuthenticatedNode;

/// The account or node that a request authenticated as, and the client's address.
#[derive(Clone, Debug)]
pub struct Caller {
    account: Account,
    /// The connection's remote address.
    pub client: IpAddr,
    node: Option<AuthenticatedNode>,
    token: Option<AuthenticatedToken>,
    /// The name of the login that a password [acts for](Self::acting_for).
    login_label: Option<String>,
    rules: Option<u64>,
}

impl Caller {
    /// A caller who has just authenticated.
    pub(crate) fn new(app: &App, account: Account, client: IpAddr) -> Self {
        Self {
            account,
            client,
            node: None,
            token: None,
            login_label: None,
            rules: Some(app.log.state().rules_generation()),
        }
    }

    /// A node that has just authenticated with its key.
    pub(crate) fn of_node(
        app: &App,
        account: Account,
        node: AuthenticatedNode,
        client: IpAddr,
    ) -> Self {
        let mut caller = Self { node: Some(node), ..Self::new(app, account, client) };
        // No rule can take its own subcluster away from a node.
        if !app.settings.borrow().settings.cluster.keys_access_all_subclusters {
            caller.rules = None;
        }
        caller
    }

    /// The holder of a valid API token. `account` must have the token's rights.
    pub(crate) fn of_token(
        app: &App,
        account: Account,
        token: AuthenticatedToken,
        client: IpAddr,
    ) -> Self {
        Self { token: Some(token), ..Self::new(app, account, client) }
    }

    /// The caller on whose behalf something takes effect that a password or an API token has created earlier; `None` if
    /// that [parent](ecconfigd_state::State::rights_as_parent) has ended. A login acts as its account's password.
    pub(crate) fn acting_for(app: &App, parent: &Credential, client: IpAddr) -> Option<Self> {
        let state = app.log.state();
        state.rights_as_parent(parent, app.log.time().latest)?;
        if let Credential::ApiToken(id) = parent
            && !state.api_tokens.get(id)?.is_login
        {
            return login::token::caller_of(app, id, client);
        }
        let name = state.account_of(parent)?;
        let caller = Self::new(app, state.accounts.get(name)?.authenticated(name), client);
        let login_label = state.api_token_of(parent).map(|token| limits_of(token).to_string());
        Some(Self { login_label, ..caller })
    }

    /// Waits for every change that any member has acknowledged. A request that decides what to change by reading the state
    /// calls this before it is authorized, so that it finds what was created through another member a moment ago.
    ///
    /// # Errors
    /// If there is no quorum, or the credential has ended.
    pub async fn catch_up(&mut self, app: &App) -> Result<(), Error> {
        app.log.require_quorum().await?;
        self.rules = Some(app.log.state().rules_generation());
        self.check_revocation(app)
    }

    /// For a node with a key, a pseudo-account named `node NAME` with the service role.
    pub fn account(&self) -> &Account {
        &self.account
    }

    /// The node, if it authenticated with its key.
    pub fn node(&self) -> Option<&AuthenticatedNode> {
        self.node.as_ref()
    }

    /// The API token, if the account authenticated with one. The rights in [`Self::account`] are then the token's.
    pub(crate) fn token(&self) -> Option<&AuthenticatedToken> {
        self.token.as_ref()
    }

    /// The generation of the rules before anything was authorized for this request; `None` if no rule applies.
    pub(crate) fn rules(&self) -> Option<u64> {
        self.rules
    }

    /// The role of the caller's account.
    pub fn role(&self) -> Role {
        self.account.role
    }

    /// Whether the caller has the administrator role.
    pub fn is_administrator(&self) -> bool {
        self.role() == Role::Administrator
    }

    fn rights(&self) -> Rights {
        Rights { role: self.role(), subclusters: self.account.subclusters.clone() }
    }

    /// The caller as the policy sees it.
    pub fn actor(&self) -> Actor<'_> {
        let Account { name, role, subclusters, .. } = &self.account;
        match (&self.node, &self.token) {
            (Some(node), _) => Actor::Node { name: &node.name, subcluster: &node.subcluster },
            (_, Some(token)) => {
                Actor::ApiToken { limits: token.limits(), role: *role, subclusters }
            }
            _ => Actor::Account { name, role: *role, subclusters },
        }
    }

    /// The caller's name in logs, audit records and the history: `token ACCOUNT/NAME`, or else the account's name.
    pub fn label(&self) -> String {
        let of_token = self.token.as_ref().map(|token| token.limits().to_string());
        of_token.or_else(|| self.login_label.clone()).unwrap_or_else(|| self.account.name.clone())
    }

    /// Whether lists may mention this subcluster. This is [`Action::SeeSubcluster`], without building an error.
    pub fn sees(&self, subcluster: &str) -> bool {
        self.actor().sees(subcluster)
    }

    /// Checks that the caller's credential is still valid and grants the same rights, as far as this member knows.
    ///
    /// # Errors
    /// The error that a new request would get.
    pub fn check_revocation(&self, app: &App) -> Result<(), Error> {
        match (&self.node, &self.token) {
            (Some(node), _) => node.check(app),
            (_, Some(token)) => {
                let current = app.log.state().rights_of(&token.credential(), app.log.time().latest);
                if current == Some(self.rights()) { Ok(()) } else { Err(Error::InvalidToken) }
            }
            _ => {
                app.accounts.unchanged(&self.account)?;
                login::check_shared_password(&app.settings(), &self.account)
            }
        }
    }

    /// Authorizes an action. This waits only if the settings decide on a change, because the copy of the settings in memory
    /// may not have the latest commit yet.
    ///
    /// # Errors
    /// The policy's reason for the denial, [`Error::InvalidToken`], or [`Error::Busy`].
    pub async fn authorize(&self, app: &App, action: Action<'_>) -> Result<(), Error> {
        // This member may have learned of a revocation since the request began.
        if self.token.is_some() {
            self.check_revocation(app)?;
        }
        let needs_latest = match self.role() {
            Role::Administrator => action.depends_on_rules(),
            _ => matches!(action, Action::Push(_)),
        };
        if !needs_latest {
            return app.authorize(self.actor(), action);
        }
        let settings = self.settings(app).await?;
        login::check_shared_password(&settings, &self.account)?;
        Ok(access::authorize(self.actor(), action, &settings)?)
    }

    /// The settings in the newest revision of `global`.
    pub(crate) async fn settings(&self, app: &App) -> Result<Arc<ActiveSettings>, Error> {
        let store = app.store.clone();
        // Boxed to keep the future of every request small.
        let active =
            Box::pin(app.pools.reads.run_for(self, move || active_settings(&store))).await?;
        Ok(active.unwrap_or_else(|_| ActiveSettings::unreadable().into()))
    }

    /// Whether the caller is an administrator whom neither a `writers` rule nor a limit to subclusters restricts.
    /// `false` if that cannot be determined.
    pub async fn is_unrestricted(&self, app: &App) -> bool {
        self.authorize(app, Action::ReadAllTokens).await.is_ok()
    }

    /// Whether to show the caller something that the action would give access to. Does not block.
    pub fn may(&self, app: &App, action: Action<'_>) -> bool {
        app.authorize(self.actor(), action).is_ok()
    }

    /// Whether the caller may read the branch `running` of a subcluster.
    pub fn sees_uncommitted(&self, app: &App, subcluster: &str) -> bool {
        self.may(app, Action::ReadUncommitted(subcluster))
    }

    pub(crate) fn credential(&self) -> Credential {
        match (&self.node, &self.token) {
            (Some(node), _) => node.credential(),
            (_, Some(token)) => token.credential(),
            _ => Credential::Password {
                account: self.account.name.clone(),
                id: self.account.password_id,
            },
        }
    }

    /// Names the caller in a log entry, which is rejected if the credential or the rules have changed by then.
    pub fn submission(&self) -> Submission {
        let authority = Authority::new(self.label(), self.client.to_string(), self.credential());
        let account = self.node.is_none().then(|| self.account.name.clone());
        Authority { account, rights: Some(self.rights()), rules: self.rules, ..authority }.into()
    }

    /// Appends a command that needs no pack, and returns when this member has applied it.
    pub(crate) async fn submit(&self, app: &App, command: Command) -> Result<(), Error> {
        self.submit_with(app, None, command).await
    }

    /// Like [`Self::submit`], with an audit event that replaces the command's own.
    pub(crate) async fn submit_with(
        &self,
        app: &App,
        intent: Option<AuditEvent>,
        command: Command,
    ) -> Result<(), Error> {
        let log = app.log.clone();
        let submission = Submission { intent: Vec::from_iter(intent), ..self.submission() };
        Ok(app
            .pools
            .pushes
            .run_for(self, move || log.submit_blocking(submission, command))
            .await??)
    }

    /// The caller as the submitter of a log entry. Unlike [`Self::author`], this names the token.
    pub fn submitter(&self) -> Author {
        Author { who: self.label(), ..self.author() }
    }

    /// The caller as the author of a change, timestamped now.
    pub fn author(&self) -> Author {
        Author { who: self.account.name.clone(), from: self.client.to_string(), when: unix_now() }
    }
}

impl Requester for Caller {
    fn address(&self) -> IpAddr {
        self.client
    }

    fn is_privileged(&self) -> bool {
        self.is_administrator()
    }
}
