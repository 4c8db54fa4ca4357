//! The rows of one machine. Several machines can report under the same node name.

use ecconfigd_base::print::printable;
use ecconfigd_control::Error;
use ecconfigd_control::fleet::FleetRow;
use ecconfigd_control::rollouts::SubclusterRollout;
use ecconfigd_momentum::GLOBAL;
use ecconfigd_repository as repository;

use crate::visit::Visit;

/// A machine's status in its own subcluster and in `global`.
pub(super) struct NodeMachine<'a> {
    /// The `global` row if the machine has no other.
    pub(super) own: FleetRow<'a>,
    pub(super) global: Option<FleetRow<'a>>,
}

impl<'a> NodeMachine<'a> {
    /// The machines that report as `name`, and at least one. The one with the node's key comes first.
    ///
    /// # Errors
    /// `not-found` if there is none.
    pub(super) fn named(visit: &'a Visit, name: &str) -> Result<Vec<Self>, Error> {
        let mut rows = visit.fleet();
        rows.retain(|row| row.node().eq_ignore_ascii_case(name));
        let machines = rows.chunk_by(|one, next| std::ptr::eq(one.received, next.received));
        let mut machines = Vec::from_iter(machines.map(|rows| Self {
            own: rows.iter().find(|row| row.part.subcluster != GLOBAL).unwrap_or(&rows[0]).clone(),
            global: rows.iter().find(|row| row.part.subcluster == GLOBAL).cloned(),
        }));
        if machines.is_empty() {
            let message = format!("node \"{}\" has not reported yet", printable(name.as_bytes()));
            return Err(repository::Error::NotFound(message).into());
        }
        machines
            .sort_by_key(|it| std::cmp::Reverse((it.own.received.has_key, it.own.received.seen)));
        Ok(machines)
    }

    pub(super) fn name(&self) -> &'a str {
        self.own.node()
    }

    pub(super) fn subcluster(&self) -> &'a str {
        &self.own.part.subcluster
    }

    pub(super) fn rows(&self) -> impl Iterator<Item = &FleetRow<'a>> {
        let global = self.global.iter().filter(|_| self.subcluster() != GLOBAL);
        [&self.own].into_iter().chain(global)
    }

    /// The row with the worst state.
    pub(super) fn worst(&self) -> &FleetRow<'a> {
        self.rows().min_by_key(|row| row.state()).unwrap_or(&self.own)
    }

    pub(super) fn rollout(&self, visit: &Visit) -> Option<SubclusterRollout> {
        SubclusterRollout::of(&visit.app, self.subcluster())
    }

    /// Whether the node is held, even if a worse state hides that.
    pub(super) fn is_held(&self, visit: &Visit) -> bool {
        self.rollout(visit).is_some_and(|rollout| rollout.state.is_held(self.name()))
    }
}
