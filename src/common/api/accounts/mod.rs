//! Accounts, their tokens, and what they may do.

mod access;
mod audit;
mod impact;
mod management;
mod tokens;

pub use self::access::{AccessExplanation, AccessVerdict, DecidingRule};
pub use self::audit::{AuditAction, AuditPage, AuditQuery, AuditRecord, MAX_AUDIT_PAGE};
pub use self::impact::{REVOKE_NODES, ReadableSecrets, RevocationImpact};
pub use self::management::{
    AccountRoleRequest, AccountStatus, AccountUpdate, NewAccountRequest, PasswordResetRequest,
};
pub use self::tokens::{
    CreatedJoinToken, CreatedToken, JoinTokenRequest, JoinTokenStatus, MAX_JOIN_TOKEN_DAYS,
    MAX_TOKEN_DAYS, MAX_TOKEN_NAME, OWN_TOKEN, TokenPermission, TokenRequest, TokenRevocation,
    TokenStatus, is_api_token,
};
