//! `\watch`, which repeats a statement.

use super::execute::CopyFile;
use super::session::{Flow, Session, Stop};
use super::source::Source;
use crate::Exit;
use std::time::{Duration, Instant};
use transfer::{Error, Result};

const DEFAULT_INTERVAL: Duration = Duration::from_secs(2);
/// A pause notices Ctrl-C within this time.
const TICK: Duration = Duration::from_millis(100);

pub(super) struct Watch {
    interval: Duration,
    count: u64,
}

impl Watch {
    pub(super) fn parse(arguments: &[&str]) -> Result<Watch> {
        let mut watch = Watch { interval: DEFAULT_INTERVAL, count: u64::MAX };
        for argument in arguments {
            let invalid =
                || Error::input(format!("\\watch takes [i=]SECONDS and c=TIMES, and not \"{argument}\""));
            match argument.split_once('=').unwrap_or(("i", argument)) {
                ("i" | "interval", seconds) => {
                    let interval =
                        seconds.parse().ok().and_then(|seconds| Duration::try_from_secs_f64(seconds).ok());
                    watch.interval = interval.ok_or_else(invalid)?;
                }
                ("c" | "count", times) => {
                    watch.count = times.parse::<u64>().ok().filter(|times| *times > 0).ok_or_else(invalid)?
                }
                _ => return Err(invalid()),
            }
        }
        Ok(watch)
    }
}

impl Session<'_, '_> {
    /// Repeats the last statement until it fails, or until Ctrl-C.
    pub(super) fn watch(&mut self, watch: &Watch, source: &mut Source) -> Flow {
        let had_pager = std::mem::replace(&mut self.has_pager, false);
        let flow = self.repeat(watch, source);
        self.has_pager = had_pager;
        flow
    }

    fn repeat(&mut self, watch: &Watch, source: &mut Source) -> Flow {
        let (sql, start) = (self.last_statement.clone(), Instant::now());
        for run in 1..=watch.count {
            let (began, every) = (Instant::now(), watch.interval.as_secs_f64());
            let titled = self.inform(&format!("After {} s (every {every} s)\n", start.elapsed().as_secs()));
            self.settle(titled, source)?;
            self.run_with(&sql, CopyFile::Inline { is_unread: false }, source)?;
            if self.last_has_failed || run == watch.count {
                break;
            }
            while let Some(rest) = watch.interval.checked_sub(began.elapsed()) {
                std::thread::sleep(rest.min(TICK));
                self.connection.check_interrupt().map_err(|_| Stop::Failed(Exit::ScriptStopped))?;
            }
        }
        Ok(())
    }
}
