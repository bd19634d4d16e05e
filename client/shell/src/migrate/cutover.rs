//! Moves the application to the target. Until `Phase::CutOver`, a failure gives the source back to it.

use super::command::Migration;
use super::handover::{self, Direction};
use super::state::{Phase, State};
use super::{detach, large_objects};
use crate::print::say;
use std::time::Instant;
use transfer::Result;

impl Migration<'_, '_> {
    pub(super) fn cut_over(&mut self) -> Result<()> {
        self.follow()?;
        self.require_equal_definitions()?;
        // The downtime then copies only the objects that have changed since.
        large_objects::copy(&mut self.source, &mut self.target)?;
        self.prepare_fallback()?;
        handover::await_no_sessions(&mut self.source, self.options)?;
        let start = Instant::now();
        if let Err(error) = self.complete_target() {
            // If this fails too, the message for the phase says that the source may be read-only.
            let _ = self.source.recover().and(self.target.recover()).and_then(|()| self.reopen_source());
            return Err(error);
        }
        self.state.enter(&mut self.target, Phase::CutOver)?;
        self.finish_cutover()?;
        Ok(say(&format!("the cutover took {:.1} s", start.elapsed().as_secs_f64()))?)
    }

    fn complete_target(&mut self) -> Result<()> {
        self.state.enter(&mut self.target, Phase::ReadOnly)?;
        handover::stop_writes(&mut self.source, self.options)?;
        let tables = self.catch_up()?;
        if self.options.keep_fallback {
            self.check_fallback_has(&tables)?;
        }
        self.equalize(Direction::Forward)
    }

    /// Undoes an unfinished cutover.
    pub(super) fn reopen_source(&mut self) -> Result<()> {
        if self.state.phase == Phase::ReadOnly {
            handover::make_writable(&mut self.source)?;
            self.state.enter(&mut self.target, Phase::Following)?;
            say("the cutover is undone, and the source takes writes again")?;
        }
        Ok(())
    }

    pub(super) fn finish_cutover(&mut self) -> Result<()> {
        detach::unsubscribe(&mut self.target, &self.state.name())?;
        detach::unpublish(&mut self.source, &self.state.name())?;
        if self.source.has_subscription(&self.state.fallback_name())? {
            self.start_fallback()?;
        } else {
            State::remove(&mut self.target)?;
        }
        Ok(say("the source is read-only; start the application on PhantomDB")?)
    }
}
